//! Decides when a node's subscribers have missed a message, and when a subscription may change.
//!
//! Messages are part of log entries, and a node delivers them when its replica commits. A member
//! commits every entry, with or without a lease. So subscribers are disconnected only if the
//! replica is not a chain member, or has skipped entries as a learner.
//!
//! The tail acknowledges a `PUBLISH` before the other members learn of the commit. But a member
//! with a lease has *received* every acknowledged entry. So `SUBSCRIBE` and `UNSUBSCRIBE` wait at a
//! [`Barrier`] until the entries that the replica had received are delivered.
//!
//! Some client libraries publish on another connection without waiting for the reply to
//! `SUBSCRIBE`. So when possible, a subscription starts immediately, for the entries after its
//! barrier. Only the reply waits, because a read that follows the reply must see the writes whose
//! messages the subscriber did not get.

use crate::rule::{Keeps, Rule, Rules};

/// The state of a replica that is a member of the newest view that it knows.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Member {
    /// The index of the last committed entry.
    pub committed: u64,
    /// The index of the last entry in the log.
    pub received: u64,
    /// Whether the replica may answer reads.
    pub has_lease: bool,
}

/// A node's progress in delivering pub/sub messages from the log.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Delivery {
    /// The index of the last entry that was delivered or skipped.
    delivered: u64,
    /// The replica's commit index at the last poll. The commit notices up to this index arrive
    /// before the next poll.
    polled: u64,
    rules: Rules,
}

/// The log index up to which messages must be delivered before a `SUBSCRIBE` or `UNSUBSCRIBE`
/// completes. It is `None` until the index is known.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Barrier(Option<u64>);

impl Delivery {
    /// Creates the state of a node that has just started.
    pub fn new(rules: Rules) -> Self {
        Delivery { delivered: 0, polled: 0, rules }
    }

    /// Records that the entry at `index` is committed. Returns whether all subscribers must be
    /// disconnected before it is delivered, because it is out of sequence.
    pub fn on_commit(&mut self, index: u64) -> bool {
        let before = std::mem::replace(&mut self.delivered, index);
        index != before + 1 && self.rules.keeps(Rule::GapCloses)
    }

    /// Handles a periodic poll of the replica. Returns whether to disconnect all subscribers.
    pub fn on_poll(&mut self, member: Option<Member>) -> bool {
        let Some(member) = member else {
            // The replica may rejoin the chain with a shorter log.
            *self = Delivery::new(self.rules);
            return self.rules.keeps(Rule::RemovalCloses);
        };
        let due = std::mem::replace(&mut self.polled, member.committed);
        if self.delivered < due && self.rules.keeps(Rule::SkipCloses) {
            self.delivered = due;
            return true;
        }
        !self.rules.keeps(Rule::LapseTolerated) && !member.has_lease
    }

    /// Returns the log position after which a new subscription receives messages. Returns `None` if
    /// it cannot start immediately, because the next poll might disconnect all subscribers.
    pub fn start(&self, member: Member) -> Option<Barrier> {
        let is_current = member.has_lease && member.committed <= self.delivered;
        is_current.then_some(Barrier(Some(member.received)))
    }

    /// Returns whether a subscription that began at `start` gets the entry just committed.
    pub fn reaches(&self, start: Barrier) -> bool {
        start.0 < Some(self.delivered) || !self.rules.keeps(Rule::BarrierFilters)
    }

    /// Returns whether all log entries acknowledged before `barrier` was created have been
    /// delivered.
    pub fn has_passed(&self, barrier: &mut Barrier, member: Member) -> bool {
        if member.has_lease || !self.rules.keeps(Rule::BarrierNeedsLease) {
            // A new head may drop entries, but none that was acknowledged.
            barrier.0 = Some(barrier.0.unwrap_or(u64::MAX).min(member.received));
        }
        let awaits = self.rules.keeps(Rule::BarrierAwaitsLog);
        barrier.0.is_some_and(|index| index <= self.delivered || !awaits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(committed: u64, received: u64, has_lease: bool) -> Member {
        Member { committed, received, has_lease }
    }

    #[test]
    fn a_commit_out_of_sequence_closes_subscribers() {
        let mut delivery = Delivery::new(Rules::default());
        let closes = [1, 2, 4, 5, 3].map(|index| delivery.on_commit(index));
        assert_eq!(closes, [false, false, true, false, true]);
    }

    #[test]
    fn a_poll_closes_subscribers_after_a_removal_or_a_skip() {
        let mut delivery = Delivery::new(Rules::default());
        assert!(!delivery.on_poll(Some(member(1, 1, false))), "the notice may be on its way");
        assert!(!delivery.on_commit(1) && !delivery.on_commit(2));
        let closes = [(); 3].map(|()| delivery.on_poll(Some(member(3, 4, true))));
        assert_eq!(closes, [false, true, false]);
        assert!(!delivery.on_commit(4) && delivery.on_poll(None));
        assert_eq!(delivery, Delivery::default());
    }

    #[test]
    fn a_subscription_starts_after_the_log_of_a_current_replica() {
        let mut delivery = Delivery::default();
        delivery.on_commit(1);
        let members =
            [member(0, 3, true), member(1, 3, true), member(2, 3, true), member(1, 3, false)];
        let start = Barrier(Some(3));
        assert_eq!(members.map(|it| delivery.start(it)), [Some(start), Some(start), None, None]);
        for index in 2..=4 {
            delivery.on_commit(index);
            assert_eq!(delivery.reaches(start), index == 4);
        }
    }

    #[test]
    fn a_barrier_waits_for_the_shortest_log_that_it_saw_under_a_lease() {
        let (mut delivery, barrier) = (Delivery::default(), &mut Barrier::default());
        assert!(!delivery.has_passed(barrier, member(0, 0, false)));
        assert!(!delivery.has_passed(barrier, member(0, 2, true)));
        delivery.on_commit(1);
        assert!(!delivery.has_passed(barrier, member(2, 3, true)));
        assert!(delivery.has_passed(&mut barrier.clone(), member(1, 1, true)));
        for index in [2, 3] {
            delivery.on_commit(index);
            assert!(delivery.has_passed(barrier, member(index, 9, false)));
        }
    }
}
