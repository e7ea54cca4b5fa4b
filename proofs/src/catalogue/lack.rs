//! What the protocol of a model lacks, and how its actors are made to lack it.

use crate::checker::model::Checked;
use crate::checker::state::Internable;
use crate::history::Recorder;
use crate::{chain, ring, witness};
use chainring_model::chain::ChainActor;
use chainring_model::prune::Prune;
use chainring_model::ring::{RingActor, Script};
use chainring_model::{Mechanism, Rule, Without};

/// What a protocol lacks: nothing, a mechanism, or a rule.
#[derive(Clone, Copy)]
pub(crate) struct Lack {
    pub mechanisms: Without,
    rule: Option<Rule>,
}

impl Lack {
    /// Makes the actors of a model break the rule, if there is one.
    pub fn apply<A, H>(self, model: Checked<A, H>, break_in: fn(&mut A, Rule)) -> Checked<A, H>
    where
        A: Prune + Internable,
        H: Recorder<A::Msg>,
    {
        match self.rule {
            Some(rule) => model.each_actor(|actor| break_in(actor, rule)),
            None => model,
        }
    }
}

impl From<Option<Mechanism>> for Lack {
    fn from(mechanism: Option<Mechanism>) -> Self {
        Lack { mechanisms: Without(mechanism), rule: None }
    }
}

impl From<Rule> for Lack {
    fn from(rule: Rule) -> Self {
        Lack { mechanisms: Without(None), rule: Some(rule) }
    }
}

/// Makes an actor of a chain break a rule, if the rule is one of its own.
pub(super) fn break_in_chain(actor: &mut chain::world::ProofActor, rule: Rule) {
    if let ChainActor::Replica(replica) = actor {
        *replica = replica.clone().breaking(rule);
    }
}

/// Makes the witness of a node break a rule, if the rule is one of its own.
pub(super) fn break_in_witness(node: &mut witness::world::Node, rule: Rule) {
    node.witness = node.witness.clone().breaking(rule);
}

/// Makes an actor of a ring break a rule, if the rule is one of its own.
pub(super) fn break_in_ring(actor: &mut ring::world::ProofActor, rule: Rule) {
    if let RingActor::Node(node) = actor {
        *node = node.clone().breaking(rule);
    }
    // Pages are merged by the client, which asks for this mechanism there and nowhere else.
    if let RingActor::Script(Script { lists: Some(lists), .. }) = actor
        && rule == Rule::ListedJointly
    {
        lists.mechanisms = Without(Some(Mechanism::QuorumJoint));
    }
}
