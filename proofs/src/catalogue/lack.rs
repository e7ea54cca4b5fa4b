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
use chainring_model::chain::{Actor as ChainRole, Message as ChainMsg};
use chainring_model::coordinator::Msg::Accepted;
use chainring_model::internal::{Mutable, Rule, mechanisms_without};
use chainring_model::prune::Prune;
use chainring_model::ring::{Message as RingMsg, Script};
use chainring_model::{Mechanism, Without};
use stateright::actor::Actor;

/// The rule that a mutant lacks, or none for the real protocol.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lack(pub Option<Rule>);

/// A function that turns a model into the mutant that breaks a rule. It ignores the rules of other
/// protocols.
type Break<A, H> = fn(Checked<A, H>, Rule) -> Checked<A, H>;

impl Lack {
    /// Returns the argument of the actors' constructors.
    pub fn mechanisms(self) -> Without {
        mechanisms_without(self.0)
    }

    /// Builds a chain model with this defect.
    pub fn chain(self, setup: &chain::Setup, pruning: Pruning) -> ChainModel {
        self.apply(setup.node_model(self.mechanisms(), pruning), break_in_chain)
    }

    /// Builds a ring model with this defect.
    pub fn ring(self, setup: &ring::Setup, traffic: Traffic, pruning: Pruning) -> RingModel {
        self.apply(setup.node_model(traffic, self.mechanisms(), pruning), break_in_ring)
    }

    /// Makes a model's actors break the rule that this mutant lacks. Returns the model unchanged if
    /// there is none, or if the actors were constructed without it.
    pub fn apply<A, H>(self, model: Checked<A, H>, break_in: Break<A, H>) -> Checked<A, H>
    where
        A: Prune + Internable,
        H: Recorder<A::Msg>,
    {
        match self.0.filter(|_| self.mechanisms().0.is_none()) {
            Some(rule) => break_in(model, rule).checking_refinement(false),
            None => model,
        }
    }
}

impl From<Option<Mechanism>> for Lack {
    fn from(mechanism: Option<Mechanism>) -> Self {
        Lack(mechanism.map(Rule::from))
    }
}

/// Turns a chain model into the mutant that breaks `rule`.
pub(super) fn break_in_chain(model: ChainModel, rule: Rule) -> ChainModel {
    if rule == Rule::VoteSynced {
        return model.sending_early(|_, it| matches!(it.msg, ChainMsg::Views(Accepted(_))));
    }
    model.each_actor(|actor| {
        *actor = actor.clone().keeping(Some(rule).into());
        if let (ChainRole::Replica(replica), Some(machine)) = (actor, machine::breaking(rule)) {
            *replica = replica.clone().executing(machine);
        }
    })
}

/// Turns a model of the rollback detectors into the mutant that breaks `rule`.
pub(super) fn break_in_witness<H: Recorder<<Node as Actor>::Msg>>(
    model: Checked<Node, H>,
    rule: Rule,
) -> Checked<Node, H> {
    model.each_actor(|node| node.witness = node.witness.clone().keeping(Some(rule).into()))
}

/// Turns a ring model into the mutant that breaks `rule`.
pub(super) fn break_in_ring(model: RingModel, rule: Rule) -> RingModel {
    if rule == Rule::PromiseSynced {
        return model.sending_early(|_, it| matches!(it.msg, RingMsg::Promise(_)));
    }
    model.each_actor(|actor| {
        let actor = &mut actor.node;
        *actor = actor.clone().keeping(Some(rule).into());
        // The client uses `QuorumJoint` only to merge the pages of a key listing, so removing that
        // mechanism from the client breaks only `ListedJointly`.
        if let NodeActor::Script(Script { lists: Some(lists), .. }) = actor
            && rule == Rule::ListedJointly
        {
            lists.mechanisms = mechanisms_without(Some(Rule::QuorumJoint));
        }
    })
}
