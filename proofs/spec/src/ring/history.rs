//! The ghost state that the ring's claims refer to. No step can read it.

use super::*;

/// # Definitions
impl State {
    pub(super) fn note_base(&mut self, ballot: Ballot, base: Ballot) {
        let starts_anew = base == Ballot::ZERO && self.follows_purge(ballot);
        self.is_skipped |= base < self.watched && self.watched < ballot && !starts_anew;
    }

    pub(super) fn note_purge(&mut self, epoch: Epoch, ballot: Ballot) {
        let is_between = ballot < self.watched && self.epoch_of[self.watched] < epoch;
        self.missed_in[epoch] |= is_between && !self.is_deleted(epoch);
        if self.is_tombstone[ballot] && self.watched <= ballot && !self.is_deleted(epoch) {
            self.deleted_in = epoch;
            self.deleted_by = ballot;
        }
    }

    /// Returns whether a tombstone at or above `watched` was purged in `epoch` or an earlier one.
    pub(super) fn is_deleted(&self, epoch: Epoch) -> bool {
        self.deleted_by != Ballot::ZERO && self.deleted_in <= epoch
    }

    pub(super) fn follows_purge(&self, ballot: Ballot) -> bool {
        self.is_deleted(self.epoch_of[ballot]) && self.deleted_by < ballot
    }

    pub(super) fn is_behind(&self, node: Node) -> bool {
        self.accepted[node] < self.watched && !self.is_deleted(self.epoch[node])
    }

    pub(super) fn is_older_value(&self, ballot: Ballot) -> bool {
        ballot != Ballot::ZERO && ballot < self.watched
    }
}
