//! `FLUSHALL`: every key is deleted, each by an operation of its own.
//!
//! No operation empties a cluster at one moment. A flush lists the keys page by page, and deletes
//! the keys of a page side by side, a few at a time. So it deletes each key that was acknowledged
//! before it began. A key that is written meanwhile may be deleted or stay. Other operations go on
//! in between. A flush takes as long as so many deletes, and ends with its connection. If a delete
//! fails, the flush stops after that page, and says how many keys were deleted.

use crate::resp::Position;
use crate::resp::command::{Call, Command, Does, Done, Flags};
use crate::resp::fold::UNAVAILABLE;
use crate::resp::service::DynService;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::wire::Reply;
use crate::resp::words::SYNTAX;
use chainring_model::chain::Reads;
use chainring_model::kv::{Op, Outcome, Refusal};
use futures_util::stream::{FuturesUnordered, StreamExt};

pub(super) const FLUSHALL: Command = Command {
    name: "FLUSHALL",
    arity: -1,
    flags: FLUSH,
    group: "server",
    summary: "Deletes all existing keys one by one. It is not atomic and takes as long as one DEL \
        for each key; a key written meanwhile may remain. ASYNC and SYNC are the same. If it \
        stops early, the error says how many keys were deleted.",
    arguments: &[FLUSH_HOW],
    run: start,
    ..Command::NEW
};

pub(super) const FLUSHDB: Command = Command {
    name: "FLUSHDB",
    arity: -1,
    flags: FLUSH,
    group: "server",
    summary: "The same as FLUSHALL: there is one database.",
    arguments: &[FLUSH_HOW],
    run: start,
    ..Command::NEW
};

/// One word that empties a cluster is an operator's, also where every key may be written.
const FLUSH: Flags =
    Flags::new(&["write"], Rights::WRITE.and(Rights::ADMIN).and(Rights::EVERY_KEY));

const FLUSH_HOW: Argument = Argument::new(
    "flush-type",
    Kind::OneOf(&[Argument::word("async", "ASYNC"), Argument::word("sync", "SYNC")]),
)
.optional();

/// How many keys are deleted side by side.
const SIDE_BY_SIDE: usize = 64;

/// What became of the keys so far.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    deleted: u64,
    refused: u64,
    unknown: u64,
}

fn start(call: &mut Call<'_>) -> Done {
    let is_known =
        |how: &[u8]| how.eq_ignore_ascii_case(b"async") || how.eq_ignore_ascii_case(b"sync");
    match &call.words[1..] {
        [] => {}
        [how] if is_known(how) => {}
        _ => return Err(SYNTAX),
    }
    Does::alone(|service, shared| async move { flush(&*service, shared.limits.scan_page).await })
}

/// Deletes every key that there is, page by page.
async fn flush(service: &dyn DynService, page: usize) -> Reply {
    let (mut tally, mut from) = (Tally::default(), Position::default());
    loop {
        let Some(listed) = service.scan(from, page).await else {
            return tally.stopped();
        };
        let mut keys = listed.keys.into_iter();
        let delete = |key| service.call(key, Op::Delete, Reads::Any);
        let mut running: FuturesUnordered<_> =
            keys.by_ref().take(SIDE_BY_SIDE).map(delete).collect();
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
            // One that another client deleted first is gone as well.
            Outcome::Done | Outcome::Refused(Refusal::Absent) => self.deleted += 1,
            Outcome::Unknown => self.unknown += 1,
            _ => self.refused += 1,
        }
    }

    /// The reply where not all is done.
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
    use crate::resp::commands::tests::said;

    #[test]
    fn try_again_means_that_no_key_was_deleted() {
        let said = |deleted, refused, unknown| {
            let Reply::Error(error) = (Tally { deleted, refused, unknown }).stopped() else {
                panic!("it stopped");
            };
            error.split(' ').next().unwrap_or_default().to_string()
        };
        assert_eq!(said(0, 3, 0), "TRYAGAIN");
        for (deleted, refused, unknown) in [(500, 3, 0), (0, 3, 1), (500, 0, 1), (500, 0, 0)] {
            assert_eq!(said(deleted, refused, unknown), "UNKNOWN");
        }
    }

    #[test]
    fn how_it_is_done_is_all_the_same() {
        for line in ["FLUSHALL", "FLUSHALL async", "FLUSHDB SYNC"] {
            assert_eq!(said(line), "alone", "{line}");
        }
        for line in ["FLUSHALL now", "FLUSHDB SYNC SYNC"] {
            assert_eq!(said(line), "ERR syntax error", "{line}");
        }
    }
}
