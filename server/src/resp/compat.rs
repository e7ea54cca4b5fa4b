//! Supports a custom [`Service`](super::Service), which executes single-key operations instead of
//! batches of commands.
//!
//! This module is needed by `chainring reproduce` and by programs written against the first
//! release. Its only entry point is [`TABLE`], in which a connection looks up commands.

mod commands;
mod operation;

use super::command::{Call, Table};
use super::commands::{COMMANDS, OF_CHAINS};
use super::words::printable;
use chainring_commands::Reply;
use std::sync::LazyLock;

/// The command table of a server without chains or a ring.
pub(super) static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let commands = commands::ROWS.iter().chain(COMMANDS.iter().copied()).collect();
    Table::new(commands, OF_CHAINS.commands.clone(), refuse_transaction)
});

const NO_TRANSACTIONS: &str = "ERR transactions are not supported: commands are refused until \
    EXEC or DISCARD; for a conditional write of one key, use SET with IFEQ";
const ABORTED: &str = "EXECABORT Transaction discarded because of previous errors: transactions \
    are not supported, nothing was executed";
const NO_WATCH: &str = "ERR WATCH and UNWATCH are not supported, as there are no transactions; \
    for a conditional write of one key, use SET with IFEQ";

/// Refuses `MULTI`, and every command up to `EXEC` or `DISCARD`. A client may pipeline these
/// commands before it sees the refusal, and relies on all or none being executed.
fn refuse_transaction(call: &mut Call<'_>) -> Option<Reply> {
    let is = |name: &str| call.words[0].eq_ignore_ascii_case(name.as_bytes());
    let is_just = |name: &str| call.words.len() == 1 && is(name);
    let follows_multi = &mut call.settings.transaction.is_refused;
    if is("QUIT") || is_just("RESET") {
        None
    } else if is_just("EXEC") || is_just("DISCARD") {
        Some(match (std::mem::take(follows_multi), is("EXEC")) {
            (true, true) => Reply::error(ABORTED),
            (true, false) => Reply::OK,
            (false, true) => Reply::error("ERR EXEC without MULTI"),
            (false, false) => Reply::error("ERR DISCARD without MULTI"),
        })
    } else if *follows_multi {
        let name = printable(call.words[0], 128);
        let text = format!(
            "ERR '{name}' was not executed: it follows MULTI, and transactions are not supported; \
             send EXEC or DISCARD to continue"
        );
        Some(Reply::Error(text.into()))
    } else if is_just("MULTI") {
        *follows_multi = true;
        Some(Reply::error(NO_TRANSACTIONS))
    } else {
        (call.words.len() > 1 && is("WATCH") || is_just("UNWATCH"))
            .then_some(Reply::error(NO_WATCH))
    }
}
