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
    let lacks_slots = executor.slot_ranges().is_some_and(|ranges| {
        scope != Scope::Cluster && ranges.iter().all(|range| scope != Scope::Chain(range.2))
    });
    let is_load = call.words[1].eq_ignore_ascii_case(b"load");
    let item = encoded(|run| run.command(0, call.words.to_vec(), false, 0));
    Action::exclusive(move |_, _| async move {
        match shared_rows::change(&executor, scope, Content::All, &item).await {
            Ok(reply) if lacks_slots => as_if_done(&reply, is_load),
            Ok(reply) => Reply::encoded(&reply),
            Err(failure) => failure,
        }
    })
}

/// Turns the refusal of a change that is made already into its success. A master without slots gets
/// functions from other chains, and the masters with slots refuse a change that is wrong.
fn as_if_done(reply: &[u8], is_load: bool) -> Reply {
    let library = reply.strip_prefix(b"-ERR Library '");
    match library.and_then(|rest| rest.strip_suffix(b"' already exists\r\n")) {
        Some(name) if is_load => Reply::bulk(name),
        Some(_) => Reply::OK,
        None if reply == b"-ERR Library not found\r\n" => Reply::OK,
        None => Reply::encoded(reply),
    }
}
