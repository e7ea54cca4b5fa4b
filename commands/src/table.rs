//! The table of all commands: those of [`families`], and the commands that call them.

use crate::args::{is, shown};
use crate::context::Context;
use crate::error::Result;
use crate::invoke::invoke;
use crate::reply::Reply;
use crate::spec::Spec;
use crate::{families, functions, import, scripts};

/// Every command, family by family.
pub fn all() -> impl Iterator<Item = &'static Spec> {
    families::all().chain(callers())
}

fn callers() -> impl Iterator<Item = &'static Spec> {
    [scripts::COMMANDS, functions::COMMANDS, import::COMMANDS].into_iter().flatten()
}

/// The command with this name, in any case.
pub fn lookup(name: &[u8]) -> Option<&'static Spec> {
    families::lookup(name).or_else(|| callers().find(|spec| is(name, spec.name())))
}

/// Runs a client's command. An error reply is `Ok`.
pub(crate) fn dispatch(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(spec) = lookup(words[0]) else { return Ok(unknown_command(words)) };
    match spec.resolve(words) {
        Ok(spec) => invoke(context, spec, words, false),
        Err(text) => Ok(Reply::Error(text.into())),
    }
}

fn unknown_command(words: &[&[u8]]) -> Reply {
    let mut arguments = String::new();
    for word in &words[1..] {
        let Some(left @ 1..) = 128_usize.checked_sub(arguments.len()) else { break };
        arguments += &format!("'{}' ", shown(&word[..word.len().min(left)]));
    }
    let name = shown(words[0]);
    Reply::Error(
        format!("ERR unknown command '{name}', with args beginning with: {arguments}").into(),
    )
}
