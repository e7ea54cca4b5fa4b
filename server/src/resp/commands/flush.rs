//! `FLUSHALL` and `FLUSHDB`: delete all keys, a page at a time.
//!
//! No operation empties a cluster atomically. A flush lists the keys page by page, and deletes each
//! page's keys with bounded concurrency. It therefore deletes every key whose write was
//! acknowledged before the flush began. Other operations continue meanwhile, and a key that they
//! write may or may not be deleted. A flush takes as long as the individual deletes, and stops if
//! its connection closes. If a delete fails, the flush stops after that page and reports how many
//! keys were deleted. A chain deletes a whole page in one log entry.

use crate::resp::backend::Failure;
use crate::resp::command::{Action, Call, Command, CommandResult, Flags};
use crate::resp::executor::Executor;
use crate::resp::item::UNAVAILABLE;
use crate::resp::mode::Mode;
use crate::resp::scope::Scope;
use crate::resp::service::DynService;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::wire::Words;
use crate::resp::words::SYNTAX;
use crate::resp::{Position, keyspace};
use chainring_commands::{Reply, register};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome, Refusal};
use futures_util::stream::{FuturesUnordered, StreamExt};

pub(super) const FLUSHALL: Command = Command {
    name: "FLUSHALL",
    arity: -1,
    flags: FLUSH,
    group: "server",
    summary: "Deletes all existing keys, a slice at a time. It is not atomic: a key written \
        meanwhile may remain. ASYNC and SYNC are the same.",
    differs: Some((
        "FLUSHALL, FLUSHDB",
        "atomic only in a transaction or a script, which is refused whole if the keys exceed the \
         limits of one command",
    )),
    arguments: &[FLUSH_MODE],
    run: |call| start(call, None),
    ..Command::NEW
};

pub(super) const FLUSHDB: Command = Command {
    name: "FLUSHDB",
    arity: -1,
    flags: FLUSH,
    group: "server",
    summary: "The same as FLUSHALL, for the current database.",
    arguments: &[FLUSH_MODE],
    run: |call| start(call, Some(call.settings.db)),
    ..Command::NEW
};

/// A flush needs `admin`, even for a user who may write every key.
const FLUSH: Flags =
    Flags::new(&["write"], Rights::WRITE.and(Rights::ADMIN).and(Rights::EVERY_KEY));

pub(super) const FLUSH_MODE: Argument = Argument::new(
    "flush-type",
    Kind::OneOf(&[Argument::word("async", "ASYNC"), Argument::word("sync", "SYNC")]),
)
.optional();

/// Maximum number of concurrent deletes.
const CONCURRENCY: usize = 64;

/// Counts of the deletes so far, by outcome.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    deleted: u64,
    refused: u64,
    unknown: u64,
}

/// Returns whether the arguments are `ASYNC`, `SYNC` or nothing.
pub(super) fn is_flush_mode(words: &Words<'_>) -> bool {
    let is_known =
        |how: &[u8]| how.eq_ignore_ascii_case(b"async") || how.eq_ignore_ascii_case(b"sync");
    words.len() <= 1 && words.iter().all(|how| is_known(how))
}

/// Flushes database `db`, or all databases if `None`.
fn start(call: &Call<'_>, db: Option<u8>) -> CommandResult {
    if !is_flush_mode(&call.words[1..]) {
        return Err(SYNTAX);
    }
    let scope = call.scope()?;
    Action::exclusive(move |service, shared| async move {
        match &shared.mode {
            Mode::Chains(executor) => flush_chains(executor, scope, db).await,
            Mode::Ring(_) => flush(&*service, db, shared.limits.scan_page).await,
            Mode::Service => flush(&*service, None, shared.limits.scan_page).await,
        }
    })
}

/// Deletes the keys of database `db`, or of all databases if `None`, one batch at a time.
async fn flush_chains(executor: &Executor, scope: Scope, db: Option<u8>) -> Reply {
    let mut from = Position::default();
    loop {
        let is_first = from == Position::default();
        match keyspace::flush(executor, (scope, db), from).await {
            Ok(Some(next)) => from = next,
            Ok(None) => return Reply::OK,
            Err(Failure::Unavailable) if is_first => return UNAVAILABLE,
            Err(_) => return Reply::error("UNKNOWN the flush stopped early: flush again"),
        }
    }
}

/// Deletes all keys, page by page. On a ring, `db` restricts the flush to one database.
async fn flush(service: &dyn DynService, db: Option<u8>, page: usize) -> Reply {
    let (mut tally, mut from) = (Tally::default(), Position::default());
    loop {
        let Some(listed) = service.scan(from, page).await else {
            return tally.stopped();
        };
        let is_meant = move |key: &Key| db.is_none_or(|db| register::name(key).0 == db);
        let mut keys = listed.keys.into_iter().filter(is_meant);
        let delete = |key| service.call(key, Op::Delete, Reads::Any);
        let mut running: FuturesUnordered<_> =
            keys.by_ref().take(CONCURRENCY).map(delete).collect();
        while let Some(outcome) = running.next().await {
            tally.count(&outcome);
            running.extend(keys.next().map(delete));
        }
        if tally.refused + tally.unknown > 0 {
            return tally.stopped();
        }
        match listed.next {
            Some(next) => from = next,
            None => return Reply::OK,
        }
    }
}

impl Tally {
    fn count(&mut self, outcome: &Outcome) {
        match outcome {
            // A key that another client deleted first counts as deleted.
            Outcome::Done | Outcome::Refused(Refusal::Absent) => self.deleted += 1,
            Outcome::Unknown => self.unknown += 1,
            _ => self.refused += 1,
        }
    }

    /// Builds the error for a flush that stopped early.
    fn stopped(self) -> Reply {
        let Tally { deleted, refused, unknown } = self;
        if deleted + unknown == 0 {
            return UNAVAILABLE;
        }
        Reply::Error(
            format!(
                "UNKNOWN the flush stopped early: {deleted} keys were deleted, {refused} were \
                 not, and the outcome for {unknown} is unknown; flush again"
            )
            .into(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn try_again_means_that_no_key_was_deleted() {
        let reply_to = |deleted, refused, unknown| {
            let Reply::Error(error) = (Tally { deleted, refused, unknown }).stopped() else {
                panic!("it stopped");
            };
            error.split(' ').next().unwrap_or_default().to_string()
        };
        assert_eq!(reply_to(0, 3, 0), "TRYAGAIN");
        for (deleted, refused, unknown) in [(500, 3, 0), (0, 3, 1), (500, 0, 1), (500, 0, 0)] {
            assert_eq!(reply_to(deleted, refused, unknown), "UNKNOWN");
        }
    }

    #[test]
    fn how_it_is_done_is_all_the_same() {
        for line in ["FLUSHALL", "FLUSHALL async", "FLUSHDB SYNC"] {
            assert_eq!(reply_to(line), "alone", "{line}");
        }
        for line in ["FLUSHALL now", "FLUSHDB SYNC SYNC"] {
            assert_eq!(reply_to(line), "ERR syntax error", "{line}");
        }
    }
}
