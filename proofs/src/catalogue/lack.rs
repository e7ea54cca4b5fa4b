//! Applies a mutant's defect to the actors of a model.

use crate::chain::access::ChainModel;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::Internable;
use crate::history::Recorder;
use crate::ring::actor::{Model as RingModel, NodeActor};
use crate::ring::traffic::Traffic;
use crate::witness::world::Node;
use crate::{chain, machine, ring};
use chainring_model::chain::{Actor as ChainRole, Message as ChainMsg, Replica};
use chainring_model::coordinator::Msg::Accepted;
use chainring_model::prune::Prune;
use chainring_model::ring::{Message as RingMsg, Script};
use chainring_model::{Mechanism, Rule, Without};
use stateright::actor::Actor;

/// The mechanism or rule that a mutant lacks. Empty for the real protocol.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lack {
    pub mechanisms: Without,
    rule: Option<Rule>,
}

/// A function that turns a model into the mutant that breaks a rule. It ignores the rules of other
/// protocols.
type Break<A, H> = fn(Checked<A, H>, Rule) -> Checked<A, H>;

impl Lack {
    /// Tells whether this is the real protocol.
    pub fn is_none(self) -> bool {
        self.mechanisms.0.is_none() && self.rule.is_none()
    }

    /// Builds a chain model with this defect.
    pub fn chain(self, setup: &chain::Setup, pruning: Pruning) -> ChainModel {
        self.apply(setup.node_model(self.mechanisms, pruning), break_in_chain)
    }

    /// Builds a ring model with this defect.
    pub fn ring(self, setup: &ring::Setup, traffic: Traffic, pruning: Pruning) -> RingModel {
        self.apply(setup.node_model(traffic, self.mechanisms, pruning), break_in_ring)
    }

    /// Makes a model's actors break the rule that this mutant lacks. Returns the model unchanged if
    /// no rule is selected.
    pub fn apply<A, H>(self, model: Checked<A, H>, break_in: Break<A, H>) -> Checked<A, H>
    where
        A: Prune + Internable,
        H: Recorder<A::Msg>,
    {
        match self.rule {
            Some(rule) => break_in(model, rule).checking_refinement(false),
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

/// Turns a chain model into the mutant that breaks `rule`.
pub(super) fn break_in_chain(model: ChainModel, rule: Rule) -> ChainModel {
    if rule == Rule::VoteSynced {
        return model.sending_early(|_, it| matches!(it.msg, ChainMsg::Views(Accepted(_))));
    }
    model.each_actor(|actor| {
        if let ChainRole::Replica(replica) = actor {
            let broken = replica.clone().breaking(rule);
            *replica = machine::breaking(rule).into_iter().fold(broken, Replica::executing);
        }
        if let ChainRole::Coordinator(coordinator) = actor {
            *coordinator = coordinator.clone().breaking(rule);
        }
    })
}

/// Turns a model of the rollback detectors into the mutant that breaks `rule`.
pub(super) fn break_in_witness<H: Recorder<<Node as Actor>::Msg>>(
    model: Checked<Node, H>,
    rule: Rule,
) -> Checked<Node, H> {
    model.each_actor(|node| node.witness = node.witness.clone().breaking(rule))
}

/// Turns a ring model into the mutant that breaks `rule`.
pub(super) fn break_in_ring(model: RingModel, rule: Rule) -> RingModel {
    if rule == Rule::PromiseSynced {
        return model.sending_early(|_, it| matches!(it.msg, RingMsg::Promise(_)));
    }
    model.each_actor(|actor| {
        let actor = &mut actor.node;
        if let NodeActor::Node(node) = actor {
            *node = node.clone().breaking(rule);
        }
        if let NodeActor::Gateway(gateway) = actor {
            *gateway = gateway.clone().breaking(rule);
        }
        // The client uses `QuorumJoint` only to merge the pages of a key listing, so removing that
        // mechanism from the client breaks only `ListedJointly`.
        if let NodeActor::Script(Script { lists: Some(lists), .. }) = actor
            && rule == Rule::ListedJointly
        {
            lists.mechanisms = Without(Some(Mechanism::QuorumJoint));
        }
    })
}
