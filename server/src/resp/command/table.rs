//! The table in which a server looks up every command.

use super::{Call, Command};
use crate::resp::left_out;
use crate::resp::wire::Words;
use crate::resp::words::printable;
use chainring_commands::Reply;
use std::fmt::Write;

/// The size of the hash table, which is several times the number of commands.
const BUCKETS: usize = 1024;

/// A hook that runs before each command's handler. Returns a reply if the command follows `MULTI`
/// and must not be executed now.
type Intercept = fn(&mut Call<'_>) -> Option<Reply>;

/// The commands of one kind of server.
pub(in crate::resp) struct Table {
    /// The supported commands, in the order of `COMMAND` and the manual.
    pub commands: Vec<&'static Command>,
    pub intercept: Intercept,
    /// The supported commands, by the hash of their names.
    buckets: Vec<Vec<&'static Command>>,
    /// The commands that this server refuses because they need a chain.
    lacking: Vec<&'static Command>,
}

impl Table {
    pub fn new(
        commands: Vec<&'static Command>,
        lacking: Vec<&'static Command>,
        intercept: Intercept,
    ) -> Self {
        let mut buckets = vec![Vec::new(); BUCKETS];
        for command in &commands {
            buckets[bucket(command.name.as_bytes())].push(*command);
        }
        Table { commands, intercept, buckets, lacking }
    }

    /// Finds a command by its name, ignoring case.
    pub fn find(&self, name: &[u8]) -> Option<&'static Command> {
        self.buckets[bucket(name)].iter().copied().find(|command| command.is_called(name))
    }

    /// Finds the command that `words` name, or returns the error for an unknown one.
    pub fn resolve(&self, words: &Words<'_>) -> Result<&'static Command, Reply> {
        let name = words[0];
        self.find(name).ok_or_else(|| match self.lacking.iter().find(|it| it.is_called(name)) {
            Some(command) => left_out::needs_chain(command.name),
            None => left_out::reply(name, None).unwrap_or_else(|| unknown(name, &words[1..])),
        })
    }

    /// Lists every command and subcommand with its full name, such as `client|id`.
    pub fn rows(&self) -> impl Iterator<Item = (String, &'static Command)> {
        self.commands.iter().copied().flat_map(|command| {
            let subs = command.subcommands.iter();
            let subs = subs.map(|sub| (sub.full_name(Some(command.name)), sub));
            std::iter::once((command.full_name(None), command)).chain(subs)
        })
    }
}

fn bucket(name: &[u8]) -> usize {
    name.iter().take(32).fold(0, |hash, byte| (hash * 33 + usize::from(byte | 0x20)) % BUCKETS)
}

fn unknown(name: &[u8], rest: &Words<'_>) -> Reply {
    let mut shown = String::new();
    for argument in rest {
        if shown.len() >= 128 {
            break;
        }
        let longest = 128 - shown.len();
        // Writing to a string cannot fail.
        let _ = write!(shown, "'{}' ", printable(argument, longest));
    }
    if name.contains(&b'.') {
        shown += "(there are no modules: keep their data in Redis)";
    }
    let name = printable(name, 128);
    let text = format!("ERR unknown command '{name}', with args beginning with: {shown}");
    Reply::Error(text.into())
}
