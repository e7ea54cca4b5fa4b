//! A ring's systems whose clients write several keys in one group.
//!
//! Any [`Setup`] can be run this way. Its nodes start without a ceiling, as after an upgrade. The
//! reductions that are special to rings do not apply.

use super::actor::{self, Actor, Model};
use super::pipeline::Pipeline;
use super::setup::Setup;
use super::traffic::Traffic;
use super::walk;
use super::world::ProofActor;
use super::world::access::AnyActor;
use crate::checker::reduce::Pruning;
use crate::checker::walk::Walked;
use chainring_model::Without;
use chainring_model::ring::MemoryRule;

/// Builds the model of a configuration, without properties. The clients in `single` send no groups,
/// like a node that has yet to learn of the feature level.
pub(crate) fn model(setup: &Setup, single: &[usize], without: Option<MemoryRule>) -> Model {
    let mut model = setup.network();
    let mut clients = 0..;
    for (mut actor, store) in setup.node_actors(Without(None), Traffic::Grouped) {
        actor.node.without = without;
        if let ProofActor::Script(script) = actor.role() {
            let is_single = clients.next().is_some_and(|it| single.contains(&it));
            actor.pipeline = (!is_single && script.lists.is_none()).then(|| Pipeline::of(script));
            if actor.pipeline.is_none() {
                actor.traffic = Traffic::Single;
            }
        }
        model = model.actor(actor, store);
    }
    model.refining(actor::map, Without(None))
}

/// Prepares a random walk of a configuration without bounds.
pub(crate) fn walked(setup: &Setup, without: Option<MemoryRule>) -> Walked<Actor> {
    let single: &[usize] = if setup.clients.len() > 3 { &[3] } else { &[] };
    walk::walked(setup, model(setup, single, without).slow_disks_everywhere().pruning(Pruning::Off))
}

#[cfg(test)]
mod tests;
