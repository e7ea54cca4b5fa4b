//! What other crates of this workspace need of this one. Any release may change it.

pub use crate::busy::policy::BusyPolicy;
pub use crate::chain::obsolete::without_partial_failures;
pub use crate::chain::replica::views::INDEX_BITS;
pub use crate::chain::stores::with_store;
pub use crate::chain::wire::{PARTIAL_FAILURES, READS_AHEAD};
pub use crate::clocks::actor::{ClockActor, NextRound};
pub use crate::compat::chain::meaning;
pub use crate::ring::limits::Limits;
pub use crate::ring::obsolete::is_obsolete_until_restart;
pub use crate::ring::singles::{KeyStep, singles};
pub use crate::ring::wire::GROUPS;
pub use crate::rule::{Keeps, Mutable, Rule, Rules};
pub use crate::shaping::chain::ChainShaper;
pub use crate::shaping::ring::{RingShaper, promised_by_quorum};
pub use crate::shaping::shaper::{Received, Shaper};
pub use crate::shaping::turns::{Rivals, Turns};
pub use crate::trust::Trust;

/// What all nodes of a cluster agree on, apart from views and data.
pub mod metadata {
    pub use crate::metadata::*;
}

/// Which numbers a new node may have.
pub mod numbers {
    pub use crate::roster::numbers::{is_unused, overtaken, reused};
}

use crate::chain::{self, Replica};
use crate::mechanism::{Mechanism, Mechanisms, Without};
use crate::ring::{Actor, ActorState, Key, Message, Row};
use crate::shipped::ChainActors;
use crate::store::Store;

/// Returns a ring's actor with other limits.
pub fn limited<S, M>(actor: Actor<S, M>, limits: Limits) -> Actor<S, M> {
    match actor {
        Actor::Node(node) => Actor::Node(node.limited(limits)),
        Actor::Gateway(gateway) => Actor::Gateway(gateway.limited(limits)),
        other => other,
    }
}

impl<S, M> Mutable for Actor<S, M> {
    fn keeping(self, rules: Rules) -> Self {
        match self {
            Actor::Node(node) => Actor::Node(node.keeping(rules)),
            Actor::Gateway(gateway) => Actor::Gateway(gateway.keeping(rules)),
            Actor::Coordinator(coordinator) => Actor::Coordinator(coordinator.keeping(rules)),
            Actor::Member(member) => Actor::Member(member.keeping(rules)),
            Actor::Script(_) | Actor::Oracle(_) => self,
        }
    }
}

impl<S, M> Mutable for chain::Actor<S, M> {
    fn keeping(self, rules: Rules) -> Self {
        match self {
            Self::Replica(replica) => Self::Replica(replica.keeping(rules)),
            Self::Gateway(gateway) => Self::Gateway(gateway.keeping(rules)),
            Self::Coordinator(coordinator) => Self::Coordinator(coordinator.keeping(rules)),
            Self::Script(_) => self,
        }
    }
}

/// Returns the mechanisms of the mutant that lacks a rule, for the actors' constructors.
pub fn mechanisms_without(rule: Option<Rule>) -> Without {
    Without(rule.and_then(Mechanism::of))
}

/// Returns whether a ring's replica takes a message for one of another epoch.
pub fn is_of_other_epoch<S: Store<Key, Row>, M: Mechanisms>(
    actor: &Actor<S, M>,
    state: &ActorState<S>,
    msg: &Message,
) -> bool {
    let (Actor::Node(node), ActorState::Node(state)) = (actor, state) else { return false };
    node.foreign_epoch(state, msg).is_some()
}

/// Returns the builder of a chain whose replicas start at this feature level, and may read ahead.
/// Each needs a [`ChainShaper`]. Without it, changes can overtake every page, which a learner then
/// refuses.
pub fn shaped<M>(mut actors: ChainActors<M>, level: u32) -> ChainActors<M> {
    actors.level = Some(level);
    actors
}

/// Returns whether a chain's replica may be sent pages that were read ahead.
pub fn reads_ahead<S, M>(replica: &Replica<S, M>) -> bool {
    replica.reads_ahead
}
