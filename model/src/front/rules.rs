//! The rules of a connection that a mutant can lack.

/// One rule between a socket and a batch.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[non_exhaustive]
pub enum Rule {
    /// A queue sends no run while it has one in flight.
    OneRunInFlight,
    /// A run of reads has one read policy.
    OnePolicy,
    /// A read that has to go through the log stays first in its queue.
    RetryStaysFirst,
    /// The parts of a split command take its position in the queue.
    PartsStayFirst,
    /// A write in a run with an unknown outcome is reported as unknown.
    UnknownReported,
    /// A blocking pop that goes through the log has no deadline.
    PopPersists,
    /// A blocking pop shares no logged run with other commands, which have a deadline.
    PopGoesAlone,
    /// A blocking command is not cancelled while a try is in flight.
    CancelWaits,
    /// A run with an unknown outcome is not sent under a new identity.
    UnknownNotResent,
    /// A run that is left out although it is first in its batch is refused.
    OversizeRefused,
    /// Subscribers are closed when the replica commits an entry after a gap.
    GapCloses,
    /// Subscribers are closed when the replica has skipped entries and commits no further one.
    SkipCloses,
    /// Subscribers are closed when the replica is no member.
    RemovalCloses,
    /// A lapsed lease closes no subscriber.
    LapseTolerated,
    /// A subscription changes only after the entries that the replica had received are delivered.
    BarrierAwaitsLog,
    /// The end of that log is read under a lease.
    BarrierNeedsLease,
    /// A subscription that starts before its barrier has passed gets only later entries.
    BarrierFilters,
}

/// The rules that are kept. The default keeps all.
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
