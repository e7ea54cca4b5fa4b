//! Compares the reduced models with groups to those that keep every step.

use crate::checker::graph::Graph;
use crate::checker::intern::fingerprint;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, run};
use crate::history::History;
use crate::ring::actor::{Actor, Model};
use crate::ring::world::Access;
use crate::ring::world::access::{StateOf, SystemOf, pending};
use crate::ring::{Client, Config, CrashTargets, InitialRegister};
use crate::simulate::dice::Dice;
use chainring_model::Without;
use chainring_model::kv::Op;
use chainring_model::ring::Phase;
use stateright::{Model as _, Property};
use std::collections::BTreeSet;

const COUNT: Op = Op::Increment(1);

fn small() -> Vec<Config> {
    let writer = || Config::new([Client::new(0, [COUNT])]).attempts(1);
    let rivals = Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT]))).attempts(1);
    let alone = |config| Config { nodes: 1, ring: vec![0], ..config };
    let configs = [
        writer(),
        writer().of_two().crashes(1, CrashTargets::Nodes),
        writer().of_two().planted([0], InitialRegister::value(0, "1")).repairs([1]),
        Config::new([Client::new(0, [COUNT, COUNT])]).attempts(1).of_two(),
        alone(writer().attempts(2)).plan(&[(&[0], &[1]), (&[1], &[1])]),
        alone(rivals.attempts(2)),
    ];
    configs.map(Config::in_batches).into()
}

/// Returns whether a gateway is counting replies or awaiting a retry.
fn is_in_between(state: &StateOf<Actor>) -> bool {
    pending(&state.system).any(|(_, pending)| match &pending.phase {
        Phase::Reading { votes } => !votes.is_empty(),
        Phase::Preparing { promised, .. } => !promised.is_empty(),
        Phase::Accepting { accepted, .. } => !accepted.is_empty(),
        Phase::Waiting => true,
    })
}

/// Returns the states of actors, disks and histories, up to the order of symmetric nodes. Each
/// state counts once for every history that `histories` derives from it.
fn reachable(
    config: &Config,
    pruning: Pruning,
    histories: fn(&SystemOf<Actor>) -> Vec<History>,
) -> BTreeSet<Option<u64>> {
    let model = config.node_model(Without(None), pruning);
    let mut digests = BTreeSet::new();
    for state in Graph::of(&model).states().filter(|state| !is_in_between(state)) {
        let images = config.images_of(model.actors(), &state.system);
        digests.extend(histories(&state.system).iter().map(|history| {
            images
                .iter()
                .map(|it| fingerprint((&it.actor_states, history, &it.actor_storages)))
                .min()
        }));
    }
    digests
}

/// A request that only a view answers is spent, so its operation begins later: see *Spent messages*
/// in `checker/reduce.rs`.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_reductions_reach_the_same_states_with_groups() {
    let own = |system: &SystemOf<Actor>| vec![system.history().clone()];
    let begun = |system: &SystemOf<Actor>| {
        pending(system).filter_map(|(id, _)| system.history.begin(id)).collect()
    };
    for config in small() {
        let [reduced, all] = [Pruning::On, Pruning::Steps].map(|it| reachable(&config, it, own));
        assert!(reduced.len() > 5 && reduced.is_subset(&all), "{config}");
        let missing = &all - &reduced;
        assert!(missing.is_empty() || !config.plan.is_empty(), "{config}");
        assert!(missing.is_subset(&reachable(&config, Pruning::On, begun)), "{config}");
    }
}

/// An audit keeps every message, so only the smallest systems can be searched whole.
#[test]
fn a_dropped_message_never_has_an_effect_at_one_node_with_groups() {
    let writer = Config::new([Client::new(0, [COUNT])]).attempts(2).in_batches();
    let config = Config { nodes: 1, ring: vec![0], ..writer }.crashes(1, CrashTargets::Nodes);
    let model = || {
        let model = config.node_model(Without(None), Pruning::Audit);
        model.property(Property::always("audit", Model::audit))
    };
    let report = run(model, &Options::default());
    assert!(report.exhaustive && report.stands(), "{report}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_dropped_message_has_no_effect_in_random_runs_with_groups() {
    for config in small() {
        let model = config.node_model(Without(None), Pruning::Audit);
        let mut dropped = 0;
        for seed in 0..100 {
            let mut dice = Dice::new(seed);
            let mut next = model.init_states();
            for _ in 0..100 {
                if next.is_empty() {
                    break;
                }
                let state = dice.pick(&next);
                assert!(model.audit(&state), "{config}, seed {seed}");
                dropped += state.retired.len() + state.spent.len();
                next = model.next_states(&state);
            }
        }
        assert!(dropped > 0, "{config}");
    }
}

#[test]
fn without_groups_a_node_has_as_many_states_as_the_released_actor() {
    let rivals = Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT])));
    let config = rivals.attempts(1).in_batches();
    let setup = crate::ring::Setup::from(config.clone());
    let released = Graph::of(&setup.model(Without(None), Pruning::On)).states().count();
    let model = config.without_groups().node_model(Without(None), Pruning::On);
    assert_eq!(Graph::of(&model).states().count(), released);
}
