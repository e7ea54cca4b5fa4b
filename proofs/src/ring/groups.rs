//! A ring's systems with the actors that a node runs: clients write in groups, and nodes keep their
//! promises in memory.
//!
//! Any [`Setup`] can be run this way. The properties are those of the released actors, which see a
//! group as its keys' messages. The reductions that are special to rings do not apply.

pub(crate) mod properties;

pub(crate) use super::actor::Actor;

use super::actor;
use super::model::{note_listing, note_views};
use super::pipeline::Pipeline;
use super::reductions::scope::is_local;
use super::setup::Setup;
use super::walk::LENGTHS;
use super::world::ProofActor;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::CheckedState;
use crate::checker::walk::Walked;
use crate::history::History;
use chainring_model::Without;
use chainring_model::extension::{Extension, Packet};
use chainring_model::grouping::Grouping;
use chainring_model::ring::MemoryRule;
use stateright::actor::{Envelope, Id};

pub(crate) type Model = Checked<Actor, History>;

/// A state of a [`Model`].
pub(crate) type Searched = CheckedState<Actor, History>;

/// Builds the model of a configuration, without properties. The clients in `single` send no groups,
/// like a node that has yet to learn of the feature level.
pub(crate) fn model(setup: &Setup, single: &[usize], without: Option<MemoryRule>) -> Model {
    let in_flight = setup.in_flight().into_iter();
    let mut model = Checked::new(setup.history())
        .crashes(setup.crashes, setup.mortal())
        .processes(setup.processes())
        .in_flight(in_flight.map(|Envelope { src, dst, msg }| Envelope {
            src,
            dst,
            msg: Packet::Released(msg),
        }))
        .local(|envelope| match envelope.msg {
            Packet::Released(msg) => is_local(msg),
            Packet::Extension(msg) => matches!(msg, Extension::InvokeKeys(_)),
        });
    let mut clients = 0..;
    for (id, (actor, store)) in setup.actors(Without(None)).into_iter().enumerate() {
        // The gateways follow the nodes, and the nth of each share a process.
        let own = Id::from(id % setup.nodes);
        let actor = match actor {
            ProofActor::Script(script)
                if clients.next().is_some_and(|it| !single.contains(&it))
                    && script.lists.is_none() =>
            {
                Actor::Pipeline(Pipeline::of(&script))
            }
            actor => Actor::Ring(Grouping { actor, own, without }),
        };
        model = model.actor(actor, store);
    }
    model.refining(actor::map, Without(None))
}

/// Prepares a random walk of a configuration without bounds.
pub(crate) fn walked(setup: &Setup, without: Option<MemoryRule>) -> Walked<Actor> {
    let single: &[usize] = if setup.clients.len() > 3 { &[3] } else { &[] };
    let model = model(setup, single, without).slow_disks_everywhere().pruning(Pruning::Off);
    Walked {
        invariants: properties::of_walk(setup, model.actors()),
        model,
        note_views,
        note_state: |history, id, before, now| note_listing(history, id, before.ring(), now.ring()),
        is_finished: Actor::is_finished,
        lengths: &LENGTHS,
        bounds: None,
    }
}

#[cfg(test)]
mod tests;
