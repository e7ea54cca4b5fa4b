//! The check that models take every kind of step that real nodes take.
//!
//! `torture --coverage` collects the [`Kind`]s in its nodes' traces. [`missing`] then looks
//! for each in the fixed walks and the default models, so there is no list to keep up to date.
//!
//! Each output of a step counts as a kind of its own. Which outputs occur together depends on
//! timing, so a test of whole sets would fail at random.

mod kind;

pub use kind::{Classified, Kind, note};

use crate::checker::intern::fingerprint;
use crate::checker::reduce::Pruning;
use crate::components::{group_writes, partial};
use crate::models::{self, ActorSystem, Config, Effort};
use crate::refinement::{Call, Steps, Verdict};
use crate::simulate::dice::SeededRng;
use crate::walk::Protocol;
use crate::{chain, ring};
use chainring_model::Without;
use stateright::Model;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashSet};
use std::hash::Hash;

/// The number of walks that come before the models. They usually take every kind that is wanted.
const FIRST_SEEDS: u64 = 200;

/// Maximum number of states that are visited of each model.
const MAX_STATES: usize = 1_000;

const INTACT: Without = Without(None);

thread_local! {
    /// The kinds that this thread's walk or model has taken.
    static TAKEN: RefCell<BTreeSet<Kind>> = RefCell::default();
}

/// Returns those of the `wanted` kinds that no fixed walk or default model of a protocol takes.
pub fn missing(protocol: Protocol, mut wanted: BTreeSet<Kind>) -> BTreeSet<Kind> {
    let mut sources = taken(protocol);
    while !wanted.is_empty()
        && let Some(kinds) = sources.next()
    {
        wanted.retain(|kind| !kinds.contains(kind));
    }
    wanted
}

/// Runs the fixed walks and the default models one by one, and yields the kinds that each takes.
pub fn taken(protocol: Protocol) -> impl Iterator<Item = BTreeSet<Kind>> {
    let models = models::systems().iter().filter(|it| it.effort == Effort::Default);
    let models = models.filter(|it| it.steps != models::Steps::Fair);
    let models = models.map(move |entry| search(protocol, entry));
    let walk = move |seed| walk(protocol, seed);
    let later = (FIRST_SEEDS..protocol.fixed_seeds().end).map(walk);
    let components = std::iter::once_with(move || match protocol {
        Protocol::Chain => search_partial_failures(),
        Protocol::Ring => search_orders(),
    });
    (0..FIRST_SEEDS).map(walk).chain(components).chain(models).chain(later)
}

/// Stands in for a model's mapping to its specification, and records the call's kinds.
fn record<A: Classified>(call: &Call<'_, A>, _: &mut Steps) -> Verdict {
    TAKEN.with_borrow_mut(|kinds| note(call, kinds));
    Ok(())
}

fn record_node(call: &Call<'_, ring::actor::Actor>, steps: &mut Steps) -> Verdict {
    call.of_node().map_or(Ok(()), |call| record(&call, steps))
}

/// Visits the models in which a ring's actors get rare messages, such as orders from their node.
fn search_orders() -> BTreeSet<Kind> {
    use group_writes::{reads, repair, stop, upgrade};
    for model in [stop, repair, upgrade, reads].map(|model| model(None)) {
        visit(&model.refining(record_node, INTACT), usize::MAX);
    }
    TAKEN.take()
}

/// Visits the models in which a chain's links and disks fail in part.
fn search_partial_failures() -> BTreeSet<Kind> {
    let watcher: partial::Watcher = |call| TAKEN.with_borrow_mut(|kinds| note(call, kinds));
    visit(&partial::disk::watched(watcher), usize::MAX);
    visit(&partial::links::watched(watcher), usize::MAX);
    visit(&partial::relay::watched(watcher), usize::MAX);
    TAKEN.take()
}

/// Takes the moves of a seed's walk, without checking its invariants.
fn walk(protocol: Protocol, seed: u64) -> BTreeSet<Kind> {
    let (config, rng) = (protocol.config(seed), SeededRng::new(!seed));
    if let Config::Chain(config) = &config {
        let model = config.node_model(INTACT, Pruning::Off).refining(record, INTACT);
        let mut walked = chain::walk::walked(config, model);
        walked.invariants.clear();
        walked.run(rng);
    } else if let Config::Ring(config) = &config {
        let model = config.node_model(INTACT, Pruning::Off);
        let mut walked = ring::walk::walked(config, model.refining(record_node, INTACT));
        walked.invariants.clear();
        walked.run(rng);
        let mut walked = ring::groups::walked(config, None);
        walked.model = walked.model.refining(record_node, INTACT);
        walked.invariants.clear();
        walked.run(SeededRng::new(!seed));
    }
    TAKEN.take()
}

/// Visits the first states of a model, if it has actors of this protocol.
fn search(protocol: Protocol, entry: &ActorSystem) -> BTreeSet<Kind> {
    match (protocol, &entry.config) {
        (Protocol::Chain, Config::Chain(config)) => {
            visit(&config.node_model(INTACT, Pruning::On).refining(record, INTACT), MAX_STATES);
        }
        (Protocol::Ring, Config::Ring(config)) => {
            let model = config.node_model(INTACT, Pruning::On);
            visit(&model.refining(record_node, INTACT), MAX_STATES);
        }
        (Protocol::Ring, Config::Membership(config)) => {
            visit(&config.model(INTACT, Pruning::On).refining(record, INTACT), MAX_STATES);
        }
        _ => {}
    }
    TAKEN.take()
}

fn visit(model: &impl Model<State: Hash>, most: usize) {
    let (mut stack, mut seen) = (model.init_states(), HashSet::new());
    while let Some(state) = stack.pop().filter(|_| seen.len() < most) {
        let next = model.next_states(&state).into_iter();
        stack.extend(next.filter(|next| seen.insert(fingerprint(next))));
    }
}
