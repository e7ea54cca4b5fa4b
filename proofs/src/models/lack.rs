//! Applies a mutant's defect to the actors of a model.

use crate::chain::access::ChainModel;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::Internable;
use crate::coordinators::world::CoordinatorsModel;
use crate::history::Recorder;
use crate::ring::actor::{Model as RingModel, NodeActor};
use crate::witness::world::Node;
use crate::{chain, machine, ring};
use chainring_model::chain::{Actor as ChainRole, Message as ChainMsg};
use chainring_model::coordinator::Msg::Accepted;
use chainring_model::internal::{Mutable, Rule, mechanisms_without};
use chainring_model::prune::Prune;
use chainring_model::ring::{Message as RingMsg, Script};
use stateright::actor::Actor;

/// A function that turns a model into the mutant that breaks a rule. It ignores the rules of other
/// protocols.
type Break<A, H> = fn(Checked<A, H>, Rule) -> Checked<A, H>;

/// Builds a chain model, or its mutant without the rule `lacks`.
pub(crate) fn chain(lacks: Option<Rule>, config: &chain::Config, pruning: Pruning) -> ChainModel {
    apply(lacks, config.node_model(mechanisms_without(lacks), pruning), break_in_chain)
}

/// Builds a ring model, or its mutant without the rule `lacks`.
pub(crate) fn ring(lacks: Option<Rule>, config: &ring::Config, pruning: Pruning) -> RingModel {
    apply(lacks, config.node_model(mechanisms_without(lacks), pruning), break_in_ring)
}

/// Makes a model's actors break the rule `lacks`, unless they were constructed without it.
pub(super) fn apply<A, H>(
    lacks: Option<Rule>,
    model: Checked<A, H>,
    break_in: Break<A, H>,
) -> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    match lacks.filter(|_| mechanisms_without(lacks).0.is_none()) {
        Some(rule) => break_in(model, rule).checking_refinement(false),
        None => model,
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

/// Turns a model of coordinators into the mutant that breaks `rule`.
pub(super) fn break_in_coordinators(model: CoordinatorsModel, rule: Rule) -> CoordinatorsModel {
    model.each_actor(|actor| *actor = actor.clone().keeping(Some(rule).into()))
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
