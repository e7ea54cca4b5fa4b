//! Builders for the actors in their production configuration.
//!
//! Nodes, models and simulations all get their actors from here, so none of them can leave a
//! [`Feature`] out by accident. A model may shrink sizes and times. To switch a feature off it has
//! to call `without`, and `switched_off` then names the feature.

use crate::chain::wire::PARTIAL_FAILURES;
use crate::chain::{self, Replica};
use crate::coordinator::{self, Coordinator};
use crate::machine::Machine;
use crate::mechanism::Mechanisms;
use crate::nested::Nested;
use crate::ring::{self, Node};
use crate::store::Store;
use stateright::actor::Id;

/// A protocol feature that is enabled in production, and that a model may disable.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
#[non_exhaustive]
pub enum Feature {
    /// Gateways give up an operation that takes too long.
    Deadlines,
    /// A node that was removed or fell silent waits before it joins again.
    RejoinDelay,
    /// Chain: a write is acknowledged only if at least two members have it.
    MinCopies,
    /// Chain: committed log entries are retained so that rejoining members can catch up.
    Retention,
    /// Chain: the sole member of a chain accepts writes only while it has a lease.
    LeaseWhenAlone,
    /// Chain: at startup, a member asks the other members for their commit indexes.
    Probes,
    /// Chain: a replica reports an unresponsive neighbour to the coordinators.
    Complaints,
    /// Chain: timeouts double after a retransmission, and after a node is wrongly suspected.
    Backoff,
    /// Ring: an `Accept` piggybacks the next ballot, so the next write takes one round.
    Riders,
    /// Ring: tombstones are purged.
    Sweeps,
    /// Ring: replicas copy missed writes from each other.
    Repairs,
    /// Ring: a key that cannot be repaired or purged is rewritten under a new ballot.
    Rewrites,
    /// Ring: clients send their writes in groups, and replicas then keep promises in memory. The
    /// released [`RingActor`](ring::RingActor) cannot do that.
    Groups,
    /// Ring: a gateway skips the ballots that a replica refuses, even after the attempt has ended.
    LateRefusals,
    /// Ring: the write of an absent key waits a moment for the promises of all replicas.
    AwaitedPromises,
    /// Chain: a tail sends pages before its learner asks, and the learner refuses stale ones. The
    /// feature needs a node's traffic shaping, so it has no effect in other programs.
    ReadAhead,
    /// Chain: actors work around cut links, lossy links and slow disks, and a tail slows writes
    /// down for its learner. It needs feature level 4, so it has no effect in other programs than a
    /// node.
    PartialFailures,
}

impl Feature {
    /// The features of a chain.
    pub const OF_CHAIN: &[Feature] = &[
        Feature::Deadlines,
        Feature::RejoinDelay,
        Feature::MinCopies,
        Feature::Retention,
        Feature::LeaseWhenAlone,
        Feature::Probes,
        Feature::Complaints,
        Feature::Backoff,
        Feature::ReadAhead,
        Feature::PartialFailures,
    ];

    /// The features of a ring.
    pub const OF_RING: &[Feature] = &[
        Feature::Deadlines,
        Feature::RejoinDelay,
        Feature::Riders,
        Feature::Sweeps,
        Feature::Repairs,
        Feature::Rewrites,
        Feature::Groups,
        Feature::LateRefusals,
        Feature::AwaitedPromises,
    ];

    /// Returns the name that `chainring check --list` prints.
    pub fn name(self) -> &'static str {
        match self {
            Feature::Deadlines => "deadlines",
            Feature::RejoinDelay => "rejoin delay",
            Feature::MinCopies => "min-copies",
            Feature::Retention => "retention",
            Feature::LeaseWhenAlone => "lease when alone",
            Feature::Probes => "probes",
            Feature::Complaints => "complaints",
            Feature::Backoff => "backoff",
            Feature::ReadAhead => "read-ahead",
            Feature::PartialFailures => "partial failures",
            Feature::Riders => "one-round writes",
            Feature::Sweeps => "purges",
            Feature::Repairs => "repairs",
            Feature::Rewrites => "rewrites",
            Feature::Groups => "groups",
            Feature::LateRefusals => "late refusals",
            Feature::AwaitedPromises => "awaited promises",
        }
    }
}

/// Builds the actors of a chain.
#[derive(Clone, Debug)]
pub struct ChainActors<M> {
    timeouts: chain::Timeouts,
    copies: usize,
    retain_bytes: usize,
    lease_when_alone: bool,
    probes: bool,
    reads_ahead: bool,
    partial_failures: bool,
    /// The feature level at the start, if the replica runs behind a node's shaper.
    pub(crate) level: Option<u32>,
    machine: Option<&'static dyn Machine>,
    mechanisms: M,
}

impl<M: Mechanisms> ChainActors<M> {
    /// Creates a builder with all features on, and a cluster file's `min-copies` and
    /// `retain-bytes`.
    pub fn new(
        timeouts: chain::Timeouts,
        copies: usize,
        retain_bytes: usize,
        mechanisms: M,
    ) -> Self {
        ChainActors {
            timeouts,
            copies,
            retain_bytes,
            lease_when_alone: true,
            probes: true,
            reads_ahead: true,
            partial_failures: true,
            level: None,
            machine: None,
            mechanisms,
        }
    }

    /// Sets the state machine with which replicas execute batches.
    pub fn executing(self, machine: &'static dyn Machine) -> Self {
        ChainActors { machine: Some(machine), ..self }
    }

    /// Switches a feature off.
    pub fn without(mut self, feature: Feature) -> Self {
        match feature {
            Feature::Deadlines => self.timeouts.deadline = None,
            Feature::RejoinDelay => self.timeouts.views.pause = 0,
            Feature::MinCopies => self.copies = 1,
            Feature::Retention => self.retain_bytes = 0,
            Feature::LeaseWhenAlone => self.lease_when_alone = false,
            Feature::Probes => self.probes = false,
            Feature::ReadAhead => self.reads_ahead = false,
            Feature::PartialFailures => self.partial_failures = false,
            Feature::Complaints => self.timeouts.unheard = None,
            Feature::Backoff => {
                (self.timeouts.resend_doublings, self.timeouts.views.doublings) = (0, 0);
            }
            Feature::Riders
            | Feature::Sweeps
            | Feature::Repairs
            | Feature::Rewrites
            | Feature::Groups
            | Feature::LateRefusals
            | Feature::AwaitedPromises => {}
        }
        self
    }

    /// Returns the features that are disabled, either by `without` or by a configuration value.
    pub fn switched_off(&self) -> Vec<Feature> {
        let chain::Timeouts { deadline, unheard, resend_doublings, views, .. } = &self.timeouts;
        let is_off = |feature: &Feature| match feature {
            Feature::Deadlines => deadline.is_none(),
            Feature::RejoinDelay => views.pause == 0,
            Feature::MinCopies => self.copies < 2,
            Feature::Retention => self.retain_bytes == 0,
            Feature::LeaseWhenAlone => !self.lease_when_alone,
            Feature::Probes => !self.probes,
            Feature::ReadAhead => !self.reads_ahead,
            Feature::PartialFailures => !self.partial_failures,
            Feature::Complaints => unheard.is_none(),
            Feature::Backoff => *resend_doublings == 0 || views.doublings == 0,
            Feature::Riders
            | Feature::Sweeps
            | Feature::Repairs
            | Feature::Rewrites
            | Feature::Groups
            | Feature::LateRefusals
            | Feature::AwaitedPromises => false,
        };
        Feature::OF_CHAIN.iter().copied().filter(is_off).collect()
    }

    /// Returns the feature level with which the actors start.
    fn first_level(&self) -> u32 {
        let level = self.level.unwrap_or(1);
        if self.partial_failures { level } else { level.min(PARTIAL_FAILURES - 1) }
    }

    /// Builds a replica.
    pub fn replica<S: Store<chain::Key, chain::Row>>(&self) -> Replica<S, M> {
        let replica = Replica::with(self.timeouts.clone(), self.mechanisms.clone());
        let replica = replica.copies(self.copies).retaining(self.retain_bytes);
        let replica = replica.reading_ahead(self.reads_ahead && self.level.is_some());
        let replica = replica.at_level(self.first_level());
        let replica = if self.lease_when_alone { replica.alone_with_lease() } else { replica };
        let replica = self.machine.into_iter().fold(replica, Replica::executing);
        if self.probes { replica.probing() } else { replica }
    }

    /// Builds a gateway that begins in `view`, and reads from the `nearest` replica.
    pub fn gateway<S: Store<chain::Key, chain::Row>>(
        &self,
        client: Id,
        nearest: Option<Id>,
        view: chain::View,
    ) -> chain::Gateway<S, M> {
        let (timeouts, mechanisms) = (self.timeouts.clone(), self.mechanisms.clone());
        let mut gateway = chain::Gateway::with(client, nearest, view, timeouts, mechanisms);
        gateway.level = self.first_level();
        gateway.copies(self.copies)
    }

    /// Builds a coordinator for the node of `replica`. It announces views to `gateways`, and
    /// assumes that the other coordinators' `min-copies` is `usual`.
    pub fn coordinator<S: Store<chain::Key, chain::Row>>(
        &self,
        gateways: Vec<Id>,
        replica: Option<Id>,
        usual: usize,
    ) -> Coordinator<chain::View, Nested<S>, M> {
        let timeouts = self.timeouts.views.clone();
        let mut coordinator = Coordinator::with(gateways, timeouts, self.mechanisms.clone());
        coordinator.level = self.first_level();
        replica.into_iter().fold(coordinator.copies(self.copies).usual(usual), Coordinator::beside)
    }
}

/// Builds the actors of a ring.
#[derive(Clone, Debug)]
pub struct RingActors<M> {
    timeouts: ring::Timeouts,
    recent: usize,
    attempts: Option<u32>,
    rewrites: bool,
    groups: bool,
    late_refusals: bool,
    awaited_promises: bool,
    level: u32,
    mechanisms: M,
}

impl<M: Mechanisms> RingActors<M> {
    /// Creates a builder with all features on. Registers remember `recent` operations.
    pub fn new(timeouts: ring::Timeouts, recent: usize, mechanisms: M) -> Self {
        RingActors {
            timeouts,
            recent,
            attempts: None,
            rewrites: true,
            groups: true,
            late_refusals: true,
            awaited_promises: true,
            level: 1,
            mechanisms,
        }
    }

    /// Sets the feature level with which replicas and gateways start, in place of 1. A process that
    /// can run beside earlier releases sends them [`ring::Message::Level`] instead.
    pub fn at_level(self, level: u32) -> Self {
        RingActors { level, ..self }
    }

    /// Limits the number of ballots that a gateway tries for one operation.
    pub fn attempts(self, attempts: u32) -> Self {
        RingActors { attempts: Some(attempts), ..self }
    }

    /// Switches a feature off.
    pub fn without(mut self, feature: Feature) -> Self {
        match feature {
            Feature::Deadlines => self.timeouts.deadline = None,
            Feature::RejoinDelay => self.timeouts.views.pause = 0,
            Feature::Riders => self.timeouts.keep = None,
            Feature::Sweeps => self.timeouts.sweep = None,
            Feature::Repairs => self.timeouts.repair = None,
            Feature::Rewrites => self.rewrites = false,
            Feature::Groups => self.groups = false,
            Feature::LateRefusals => self.late_refusals = false,
            Feature::AwaitedPromises => self.awaited_promises = false,
            Feature::MinCopies
            | Feature::Retention
            | Feature::LeaseWhenAlone
            | Feature::Probes
            | Feature::Complaints
            | Feature::Backoff
            | Feature::ReadAhead
            | Feature::PartialFailures => {}
        }
        self
    }

    /// Returns the features that are disabled, either by `without` or by a configuration value.
    pub fn switched_off(&self) -> Vec<Feature> {
        let is_off = |feature: &Feature| match feature {
            Feature::Deadlines => self.timeouts.deadline.is_none(),
            Feature::RejoinDelay => self.timeouts.views.pause == 0,
            Feature::Riders => self.timeouts.keep.is_none(),
            Feature::Sweeps => self.timeouts.sweep.is_none(),
            Feature::Repairs => self.timeouts.repair.is_none(),
            Feature::Rewrites => !self.rewrites,
            Feature::Groups => !self.groups,
            Feature::LateRefusals => !self.late_refusals,
            Feature::AwaitedPromises => !self.awaited_promises,
            Feature::MinCopies
            | Feature::Retention
            | Feature::LeaseWhenAlone
            | Feature::Probes
            | Feature::Complaints
            | Feature::Backoff
            | Feature::ReadAhead
            | Feature::PartialFailures => false,
        };
        Feature::OF_RING.iter().copied().filter(is_off).collect()
    }

    /// Builds a replica. `client` runs in the same process, and rewrites keys for it.
    pub fn node<S: Store<ring::Key, ring::Row>>(&self, client: Option<Id>) -> Node<S, M> {
        let node = Node::with(self.recent, self.timeouts.clone(), self.mechanisms.clone());
        let node = if self.groups { node.at_level(self.level) } else { node.without_memory() };
        client.into_iter().filter(|_| self.rewrites).fold(node, Node::rewriting)
    }

    /// Builds a gateway for these clients.
    pub fn gateway<S: Store<ring::Key, ring::Row>>(&self, clients: Vec<Id>) -> ring::Gateway<S, M> {
        let timeouts = self.timeouts.clone();
        let mechanisms = self.mechanisms.clone();
        let mut gateway =
            ring::Gateway::with(clients, self.recent, self.attempts, timeouts, mechanisms);
        if self.groups {
            gateway = gateway.at_level(self.level);
        }
        if !self.late_refusals {
            gateway = gateway.ignoring_late_refusals();
        }
        if !self.awaited_promises {
            gateway = gateway.awaiting_only_a_quorum();
        }
        gateway
    }

    /// Builds a coordinator that announces views to `gateways`. It consents to force-removing nodes
    /// when keys have lacked a majority for the time `give_up`.
    pub fn coordinator<S: Store<ring::Key, ring::Row>>(
        &self,
        gateways: Vec<Id>,
        give_up: Option<std::time::Duration>,
    ) -> Coordinator<ring::View, Nested<S>, M> {
        let timeouts = coordinator::Timeouts { give_up, ..self.timeouts.views.clone() };
        Coordinator::with(gateways, timeouts, self.mechanisms.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mechanism::Intact;
    use crate::store::MapStore;

    /// An actor's `Debug` output shows all its settings, so the test compares that.
    #[test]
    fn each_feature_of_a_chain_is_on_until_it_is_switched_off() {
        type Disk = MapStore<chain::Key, chain::Row>;
        let all = crate::internal::shaped(
            ChainActors::new(chain::Timeouts::default(), 2, 1000, Intact),
            PARTIAL_FAILURES,
        );
        assert_eq!(all.switched_off(), []);
        for feature in Feature::OF_CHAIN {
            let less = all.clone().without(*feature);
            assert_eq!(less.switched_off(), [*feature]);
            let [before, after] = [&all, &less].map(|it| format!("{:?}", it.replica::<Disk>()));
            assert_ne!(before, after, "{feature:?}");
        }
    }

    #[test]
    fn each_feature_of_a_ring_is_on_until_it_is_switched_off() {
        type Disk = MapStore<ring::Key, ring::Row>;
        let all = RingActors::new(ring::Timeouts::default(), ring::RECENT, Intact);
        assert_eq!(all.switched_off(), []);
        for feature in Feature::OF_RING {
            let less = all.clone().without(*feature);
            assert_eq!(less.switched_off(), [*feature]);
            let actors = |it: &RingActors<_>| {
                format!("{:?}", (it.node::<Disk>(Some(7.into())), it.gateway::<Disk>(Vec::new())))
            };
            assert_ne!(actors(&all), actors(&less), "{feature:?}");
        }
    }

    #[test]
    fn only_actors_with_groups_start_at_a_higher_level() {
        type Disk = MapStore<ring::Key, ring::Row>;
        let all = RingActors::new(ring::Timeouts::default(), ring::RECENT, Intact).at_level(3);
        for (actors, has_groups) in [(all.clone(), true), (all.without(Feature::Groups), false)] {
            let node = format!("{:?}", actors.node::<Disk>(None));
            let gateway = format!("{:?}", actors.gateway::<Disk>(Vec::new()));
            assert_eq!([node, gateway].map(|it| it.contains("level: 3")), [has_groups; 2]);
        }
    }
}
