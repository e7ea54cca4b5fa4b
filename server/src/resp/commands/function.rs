//! Changes of functions in a cluster of several chains.

use crate::resp::backend::encoded;
use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::scope::Scope;
use crate::resp::span::shared_rows;
use chainring_commands::Reply;
use chainring_commands::internal::shared::Content;

/// Makes the change in the chains of the connection's scope.
pub(super) fn change(call: &Call<'_>) -> CommandResult {
    let executor = call.executor()?.clone();
    let scope = call.scope()?;
    // A master without slots gets functions from other chains, and so may have the change already.
    let lacks_slots = executor.slot_ranges().is_some_and(|ranges| {
        scope != Scope::Cluster && ranges.iter().all(|range| scope != Scope::Chain(range.2))
    });
    let words = if lacks_slots { replacing(call.words) } else { call.words.to_vec() };
    let item = encoded(|run| run.command(0, words, false, 0));
    Action::exclusive(move |_, _| async move {
        match shared_rows::change(&executor, scope, Content::All, &item).await {
            Ok(reply) if lacks_slots && reply == b"-ERR Library not found\r\n" => Reply::OK,
            Ok(reply) => Reply::encoded(&reply),
            Err(failure) => failure,
        }
    })
}

/// Returns a command that replaces the libraries that it brings.
fn replacing<'a>(words: &[&'a [u8]]) -> Vec<&'a [u8]> {
    let is = |word: &[u8], name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    match *words {
        [function, name, code] if is(name, "load") => vec![function, name, b"REPLACE", code],
        [function, name, payload] if is(name, "restore") => {
            vec![function, name, payload, b"REPLACE"]
        }
        _ => words.to_vec(),
    }
}
