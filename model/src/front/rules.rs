//! The rules of connection handling that a mutant can disable.

/// A rule of command queueing, resending or pub/sub delivery that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[non_exhaustive]
pub enum Rule {
    /// A queue has at most one group of commands in flight.
    OneRunInFlight,
    /// Reads that are sent together have the same read policy.
    OnePolicy,
    /// A read that has to go through the log stays first in its queue.
    RetryStaysFirst,
    /// The parts of a split command take the original command's position in the queue.
    PartsStayFirst,
    /// If a request's outcome is unknown, each write in it is reported to the client as unknown.
    UnknownReported,
    /// A blocking pop that goes through the log has no deadline.
    PopPersists,
    /// A blocking pop goes through the log on its own, because other commands have a deadline.
    PopGoesAlone,
    /// A blocking command is not cancelled while an attempt to execute it is in flight.
    CancelWaits,
    /// Commands with an unknown outcome are not resent under a new operation id.
    UnknownNotResent,
    /// Commands that are skipped even though they are first in their batch are rejected as too
    /// large.
    OversizeRefused,
    /// Subscribers are disconnected when the replica commits a log entry out of sequence.
    GapCloses,
    /// Subscribers are disconnected when the replica has skipped log entries, even if no further
    /// entry is committed.
    SkipCloses,
    /// Subscribers are disconnected when the replica is not a member of the chain.
    RemovalCloses,
    /// Subscribers stay connected when the replica's lease expires.
    LapseTolerated,
    /// A subscription changes only after the entries that the replica had received are delivered.
    BarrierAwaitsLog,
    /// The log index that a subscription change waits for is read while the replica holds a lease.
    BarrierNeedsLease,
    /// A subscription that starts immediately gets no messages from entries already in the log.
    BarrierFilters,
    /// A connection with unanswered commands keeps its map of the keys.
    MapStays,
    /// Commands change their queues only while none is in flight.
    SwitchWaits,
}

/// The set of enabled rules. By default, all rules are enabled.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Rules(Option<Rule>);

impl Rules {
    /// Returns the rules of the mutant that lacks `rule`.
    pub fn without(rule: Rule) -> Self {
        Rules(Some(rule))
    }

    #[inline]
    pub(super) fn keeps(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mutant_lacks_one_rule() {
        let mutant = Rules::without(Rule::GapCloses);
        assert!(!mutant.keeps(Rule::GapCloses) && mutant.keeps(Rule::OnePolicy));
        assert!(Rules::default().keeps(Rule::GapCloses));
    }
}
