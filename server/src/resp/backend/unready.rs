//! The one notion of a ready node, which `/health/ready`, `INFO`, `SENTINEL` and `CLUSTER` share.

/// Why a node is not ready. A ready node is a full member, and can serve every command.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Unready {
    /// See [`Service::is_cut_off`](crate::resp::Service::is_cut_off).
    CutOff,
    /// It was told to leave its chain, and has.
    Left,
    /// It waits to join its chain.
    Outside,
    /// It is its chain's learner.
    Copying,
    /// It takes itself for a member of its chain, but no coordinator has confirmed that.
    WithoutLease,
    /// Too few members of its chain answer it, or the head does not.
    WithoutMembers,
    /// A health probe's log entry has not committed.
    Stalled,
    OutsideRing,
    Fetching,
    WithoutMajority,
}

impl Unready {
    /// Returns the reason for an operator.
    pub fn why(self) -> &'static str {
        match self {
            Unready::CutOff => "the node cannot reach a majority of the cluster",
            Unready::Left | Unready::Outside => "the node is not a member of its chain",
            Unready::Copying => "the node is still copying the data of its chain",
            Unready::WithoutLease => "the node has no lease from the coordinators of its chain",
            Unready::WithoutMembers => "its chain lacks members, or the head does not answer",
            Unready::Stalled => "its chain did not commit an entry in time",
            Unready::OutsideRing => "the node is not a member of the ring",
            Unready::Fetching => "the node is still fetching its token ranges",
            Unready::WithoutMajority => "no majority of the ring's members answered in time",
        }
    }

    /// Returns whether clients are sent to this node if no other is ready. It then serves as much
    /// as the others do, such as the reads of a chain that cannot write.
    pub fn is_last_resort(self) -> bool {
        !matches!(self, Unready::CutOff | Unready::Left | Unready::Outside | Unready::Copying)
    }

    /// Returns whether a node of a chain cannot confirm a subscription in this state.
    pub fn delays_subscriptions(self) -> bool {
        !self.is_last_resort() || self == Unready::WithoutLease
    }
}
