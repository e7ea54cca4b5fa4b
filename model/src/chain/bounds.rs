//! Validation of a chain's incoming messages.
//!
//! `chain/wire.rs` gives each message its check. Actors drop those with oversized keys or values,
//! unordered pages of rows, empty views or absurdly large indexes. Handlers may rely on that.

use super::{Key, Row, View};
use crate::chain::msg::{Changes, Fetch, Redirect, Request, Rows, Scan, ScanFor, Update};
use crate::coordinator;
use crate::coordinator::msg::Install;
use crate::kv::{self, Op, Refusal};

/// Exclusive limit for received log indexes, so that adding to them cannot overflow.
const BEYOND: u64 = u64::MAX / 2;

pub(super) fn is_request(request: &Request) -> bool {
    check_request(&request.key, &request.op).is_ok()
}

pub(super) fn is_update(Update { entry, .. }: &Update) -> bool {
    match entry.op.effects() {
        Some(effects) => entry.key.is_empty() && effects.fits(),
        None => entry.op.check(&entry.key).is_ok(),
    }
}

pub(super) fn is_scan(scan: &Scan) -> bool {
    scan.after.iter().all(fits)
}

pub(super) fn is_scan_for(scan: &ScanFor) -> bool {
    scan.after.iter().all(fits)
}

pub(super) fn is_fetch(fetch: &Fetch) -> bool {
    fetch.after.iter().all(is_transferable)
}

pub(super) fn is_changes(Changes { changes, .. }: &Changes) -> bool {
    !changes.is_empty() && changes.iter().flatten().all(is_change)
}

pub(super) fn has_members(redirect: &Redirect) -> bool {
    !redirect.view.chain.is_empty()
}

pub(super) fn is_view_message(msg: &coordinator::MsgOf<View>) -> bool {
    !matches!(msg, coordinator::Msg::Install(Install { view }) if view.chain.is_empty())
}

/// Returns an error if an operation or a batch exceeds the size limits.
pub(super) fn check_request(key: &kv::Key, op: &Op) -> Result<(), Refusal> {
    match op.batch() {
        Some(batch) if *key == kv::Key::from("") && batch.fits() => Ok(()),
        Some(_) | None => op.check(key),
    }
}

fn fits(key: &kv::Key) -> bool {
    kv::is_storable(key, None)
}

/// Returns whether a state transfer may carry this key: a key of the deduplication table (`Lane`),
/// or a data or tombstone key of a valid size.
fn is_transferable(key: &Key) -> bool {
    match key {
        Key::Lane(..) => true,
        Key::Data(key) | Key::Tombstone(key) => fits(key),
        Key::View
        | Key::Committed
        | Key::Started
        | Key::Log(_)
        | Key::Views(_)
        | Key::Transfer
        | Key::Term => false,
    }
}

/// Returns whether a state-transfer page is well formed. It may hold only deduplication and data
/// rows, in ascending order after the key `after`. Only the last page may be empty.
pub(super) fn is_part(Rows { after, rows, last, committed, .. }: &Rows) -> bool {
    let keys = || after.iter().chain(rows.iter().map(|(key, _)| key));
    keys().all(|key| is_transferable(key) && !matches!(key, Key::Tombstone(_)))
        && keys().is_sorted_by(|one, next| one < next)
        && (*last || !rows.is_empty())
        && *committed < BEYOND
}

/// Returns whether a row may appear in `Changes`: a written row, a log row, or the tail's commit
/// index.
fn is_change((key, row): &(Key, Row)) -> bool {
    match (key, row) {
        (Key::Log(_), Row::Touched { key, .. }) => fits(key),
        (Key::Log(_), Row::Entry(entry)) => entry.op.written().is_some() && entry.keys().all(fits),
        (Key::Committed, Row::Committed { index, .. }) => *index < BEYOND,
        (key, _) => is_transferable(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::{Entry, Message, Reads, Term};
    use crate::kv::{Batch, Effects, LARGE_BATCH_BYTES, MAX_KEY_BYTES, OpId, Outcome};
    use stateright::actor::Id;

    fn key(length: usize) -> kv::Key {
        kv::Key::from(vec![b'k'; length])
    }

    #[test]
    fn messages_with_oversized_keys_are_invalid() {
        let id = OpId { gateway: Id::from(9), incarnation: 1, lane: 0, seq: 1 };
        let of = |length: usize| {
            let (op, reads) = (Op::Get, Reads::Any);
            let entry = Entry { id, key: key(length), op: Op::Delete };
            let touched = (Key::Log(1), Row::Touched { id, key: key(length) });
            [
                Message::Request(Request { id, key: key(length), op, reads }),
                Message::Update(Update { term: Term::default(), index: 1, entry }),
                Message::Scan(Scan { ticket: 1, after: Some(key(length)), limit: 1 }),
                Message::Fetch(Fetch { since: 1, after: Some(Key::Data(key(length))) }),
                Message::Changes(Changes { since: 1, from: 1, changes: vec![vec![touched]] }),
            ]
        };
        assert!(of(MAX_KEY_BYTES).iter().all(Message::is_within_bound));
        assert!(!of(MAX_KEY_BYTES + 1).iter().any(Message::is_within_bound));
    }

    #[test]
    fn a_part_is_in_order_and_of_rows_that_are_transferred() {
        let lane = (Key::Lane(Id::from(1), 0), {
            let outcome = Outcome::Done;
            Row::Lane { incarnation: 1, seq: 1, outcome }
        });
        let data = |name: &str| (Key::Data(name.into()), Row::Data { index: 1, value: "v".into() });
        let part = |after: Option<&str>, rows: &[(Key, Row)], last, committed| {
            let after = after.map(|name| Key::Data(name.into()));
            let rows = rows.to_vec();
            Message::is_within_bound(&Message::Rows(Rows {
                since: 1,
                after,
                rows,
                last,
                committed,
            }))
        };
        assert!(part(None, &[lane.clone(), data("a"), data("b")], false, 1));
        assert!(part(Some("a"), &[data("b")], false, 1) && part(Some("a"), &[], true, 1));
        assert!(!part(Some("a"), &[], false, 1), "nothing, and more to come");
        assert!(!part(None, &[data("b"), data("a")], true, 1), "out of order");
        assert!(!part(Some("b"), &[data("b")], true, 1), "again");
        assert!(!part(Some("a"), &[lane], true, 1), "behind the data");
        let committed = (Key::Committed, Row::Committed { index: 1, keys: 1 });
        assert!(!part(None, &[committed], true, 1), "a row of its own");
        let grave = (Key::Tombstone("a".into()), Row::Tombstone { index: 1 });
        assert!(!part(None, &[grave], true, 1), "a scan has no tombstones");
        assert!(!part(None, &[data("a")], true, BEYOND));
    }

    #[test]
    fn a_view_has_a_member() {
        let redirect = |chain| Message::Redirect(Redirect { view: View::new(1, chain) });
        assert!(
            Message::is_within_bound(&redirect(vec![Id::from(0)]))
                && !Message::is_within_bound(&redirect(vec![]))
        );
    }

    #[test]
    fn a_batch_is_valid_in_a_request_and_its_effects_in_an_update() {
        let id = OpId { gateway: Id::from(9), incarnation: 1, lane: 0, seq: 1 };
        let believed = |length: usize, op: Op| {
            let entry = Entry { id, key: key(length), op: op.clone() };
            let own = (Key::Log(1), Row::Entry(entry.clone()));
            [
                Message::Request(Request { id, key: key(length), op, reads: Reads::Any }),
                Message::Update(Update { term: Term::default(), index: 1, entry }),
                Message::Changes(Changes { since: 1, from: 1, changes: vec![vec![own]] }),
            ]
            .map(|msg| Message::is_within_bound(&msg))
        };
        let batch = |bytes| Op::of_batch(Batch::reading(kv::batch::tests::values_of(bytes)));
        let effects = |length| Op::of_effects(Effects::new(vec![(key(length), None)], 0, vec![]));
        assert_eq!(believed(0, batch(1)), [true, false, false]);
        assert_eq!(believed(0, effects(1)), [false, true, false]);
        assert_eq!(believed(0, Op::of_written(vec![key(1)])), [false, false, true]);
        for (length, op) in [
            (1, batch(1)),
            (1, effects(1)),
            (0, batch(LARGE_BATCH_BYTES + 1)),
            (0, effects(MAX_KEY_BYTES + 1)),
            (0, Op::of_written(vec![key(MAX_KEY_BYTES + 1)])),
        ] {
            assert_eq!(believed(length, op), [false; 3]);
        }
    }

    #[test]
    fn a_change_may_say_how_far_the_tail_is() {
        let says = |index| is_change(&(Key::Committed, Row::Committed { index, keys: 0 }));
        assert!(says(BEYOND - 1) && !says(BEYOND));
    }
}
