//! Clients, and what they see of one key.
//!
//! An operation's *result* is a chosen ballot, from whose value its gateway takes the outcome. That
//! is the same for a read, for a write, and for a retry that finds its own effect in the value.
//! `docs/proofs.md` derives a linear order of the operations from the claims.

use super::*;

/// # Claims
impl State {
    /// A value that a client gets, or that a ballot is built on, comes from a write that has begun.
    /// No higher ballot skips a client's result.
    pub fn results_are_real(&self, op: Op, ballot: Ballot) -> bool {
        let is_result = self.result[(op, self.watched)];
        let has_begun = !self.is_write[self.watched] || self.invoked[self.op_of[self.watched]];
        let is_used = is_result || self.shown[(ballot, self.watched)];
        implies(is_used, self.proposed[self.watched] && has_begun)
            && implies(is_result, !self.is_skipped)
    }

    /// A write that begins after any client has got a result is never chosen at or below that
    /// result. The same holds after a purge, for the ballot of its tombstone.
    pub fn later_writes_go_later(&self, epoch: Epoch, voters: Set) -> bool {
        !(self.is_late && self.is_chosen(self.watched, epoch, voters))
    }

    /// An operation that begins after any client has got a result gets no older one, and finds the
    /// key absent only after a purge. That purge is of a tombstone at or above the result. The same
    /// holds for an operation that begins after a purge, with the tombstone as the result.
    pub fn later_reads_see_it(&self, op: Op, ballot: Ballot) -> bool {
        let is_gone = ballot == Ballot::ZERO && self.is_deleted(self.ends_in[op]);
        implies(self.is_later[op] && self.result[(op, ballot)], self.watched <= ballot || is_gone)
    }
}

/// # Steps of a client
impl State {
    /// Begins an operation. Its id is new, or an old reply could pass for its own.
    pub fn invoke(&mut self, op: Op) -> Step {
        self.need("new operation", !self.invoked[op])?;
        self.invoked[op] = true;
        self.request[op] = true;
        self.note_invoked(op);
        Ok(())
    }

    /// Tells an operation that has begun which ballot the node stores. A node of another epoch may
    /// have forgotten its value. Whether the reply is also a vote is up to `answer`.
    pub fn send_reply(&mut self, node: Node, op: Op) -> Step {
        self.need("reply to a request", self.request[op])?;
        self.need("reply in the epoch", self.ends_in[op] == self.epoch[node])?;
        self.reply[(op, node, self.accepted[node])] = true;
        self.note_reply(node, op);
        Ok(())
    }

    /// Ends an operation with a chosen ballot. Each voter has reported it to that very operation,
    /// since an earlier vote may be for a value that is overwritten by now.
    pub fn finish(&mut self, op: Op, epoch: Epoch, ballot: Ballot, voters: Set) -> Step {
        let have_replied = self.all(|node: Node| {
            implies(self.contains[(voters, node)], self.reply[(op, node, ballot)])
        });
        self.need("result is chosen", self.is_chosen(ballot, epoch, voters))?;
        self.need("its own replies", epoch == self.ends_in[op] && have_replied)?;
        self.result[(op, ballot)] = true;
        self.note_finished(ballot);
        Ok(())
    }
}

/// # Definitions
impl State {
    /// Tells whether a gateway may send the `Accept` of `ballot`.
    pub fn is_requested(&self, ballot: Ballot) -> bool {
        implies(self.is_write[ballot], self.request[self.op_of[ballot]])
    }

    fn note_invoked(&mut self, op: Op) {
        let is_purged = self.deleted_by != Ballot::ZERO;
        let is_watched = self.is_write[self.watched] && self.op_of[self.watched] == op;
        self.is_later[op] = self.is_seen || is_purged;
        self.is_late |= is_watched && (self.is_passed || is_purged);
    }

    fn note_finished(&mut self, ballot: Ballot) {
        self.is_seen |= self.watched == ballot;
        self.is_passed |= self.watched <= ballot;
    }
}
