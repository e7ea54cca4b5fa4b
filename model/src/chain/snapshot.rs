//! When a snapshot of a replica's committed rows is new enough for a backup or a large read.
//!
//! Such a reader runs beside the replica, and may read any key. So it does not test for dirty keys,
//! but waits for a snapshot that has every result that a client had got when the reader began.
//! There are two ways to know which snapshot that is, and each is a step of the specification.

use super::{Key, Row, replica};
pub use crate::compat::chain::is_readable;
use crate::store::Store;
use stateright::actor::Id;

/// Returns whether a replica's rows are the result of its committed entries. Those of a learner may
/// be incomplete.
pub fn has_committed_rows<S: Store<Key, Row>>(id: Id, replica: &replica::State<S>) -> bool {
    replica.view.chain.contains(&id) && !replica.has_diverged()
}

/// A backup waits until the replica has committed all that it had received. With a lease, that
/// includes every acknowledged write.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Received(u64);

impl Received {
    /// Notes the end of a replica's log. Both arguments must be from one view, and from after the
    /// reader began.
    pub fn new(last: u64, has_lease: bool) -> Option<Self> {
        has_lease.then_some(Received(last))
    }

    /// Returns whether a later snapshot of that replica is new enough. If its log has become
    /// shorter, the dropped entries were never committed.
    pub fn is_in(self, committed: u64, last: u64) -> bool {
        committed >= self.0.min(last)
    }
}

/// A large read first commits an empty entry, and has its index here. Every earlier result is below
/// that index, so the read needs no lease.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct BeforeWrite(pub u64);

impl BeforeWrite {
    /// Returns whether a snapshot of any replica is new enough.
    pub fn is_in(self, committed: u64) -> bool {
        committed >= self.0.saturating_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::encoding::DIVERGED;
    use crate::chain::replica::tests::{replica, started, view};

    #[test]
    fn only_a_member_with_sound_rows_is_read() {
        let diverged = || Some((Key::Transfer, Row::Transfer(DIVERGED)));
        for (own, row, expected) in [(0, None, true), (0, diverged(), false), (2, None, false)] {
            let node = started(replica(), own, view(5, &[0, 1], Some((2, 5))), row);
            assert_eq!(has_committed_rows(own.into(), node.knows()), expected);
        }
    }

    #[test]
    fn a_backup_waits_for_what_was_received_unless_it_is_dropped() {
        assert_eq!(Received::new(5, false), None);
        let received = Received::new(5, true).unwrap();
        assert!(received.is_in(5, 9) && !received.is_in(4, 9));
        assert!(received.is_in(3, 3) && !received.is_in(2, 3));
    }

    #[test]
    fn a_large_read_does_not_wait_for_its_own_entry() {
        assert!(BeforeWrite(5).is_in(4) && !BeforeWrite(5).is_in(3));
    }
}
