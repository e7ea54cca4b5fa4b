//! Checks chains in which one entry is larger than the whole window.
//!
//! The window has a few bytes here. One client's entry exceeds them, and the other's does not. The
//! pieces in which a transport carries an entry are not modelled: a message arrives whole or not at
//! all.

use chainring_model::Without;
use chainring_proofs::chain::world::{ChainModel, ProofActor, World, members};
use chainring_proofs::chain::{Client, CrashTargets, Reached, Setup};
use chainring_proofs::checker::graph;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::machine::writing;
use stateright::{Model, Property};

const WINDOW_BYTES: usize = 8;

fn clients() -> [Client; 2] {
    ["incr x, incr y, incr x, incr y, incr x", "incr x"]
        .map(|run| Client { lanes: vec![vec![writing(run)]], ..Client::new([]) })
}

/// Returns whether the sizes of some member's uncommitted entries satisfy `holds`.
fn has_log(state: &<ChainModel as Model>::State, holds: fn(&[usize]) -> bool) -> bool {
    let members = members(ChainModel::system(state));
    members.iter().any(|it| holds(&Vec::from_iter(it.log.values().map(|entry| entry.op.bytes()))))
}

/// Checks the usual properties, the window's bound, and that the clients can finish from any state.
fn check(setup: &Setup) {
    let narrow = |actor: &mut ProofActor| {
        if let ProofActor::Replica(replica) = actor {
            *replica = replica.clone().window_bytes(WINDOW_BYTES);
        }
    };
    let model = (setup.model(Without(None), Pruning::Steps).each_actor(narrow))
        .property(Property::always("only the last entry exceeds the window", |_, state| {
            !has_log(state, |sizes| sizes.iter().rev().skip(1).sum::<usize>() >= WINDOW_BYTES)
        }))
        .property(Property::sometimes("a larger entry follows a small one", |_, state| {
            has_log(state, |sizes| matches!(sizes, [_, large] if *large > WINDOW_BYTES))
        }));
    let report = graph::run(&model, |model, state| setup.is_finished(model, state));
    println!("{} states", report.unique_states);
    let failed: Vec<_> = report.properties.iter().filter(|it| !it.stands).collect();
    assert!(report.exhaustive && failed.is_empty(), "{failed:#?}");
}

#[test]
fn an_entry_larger_than_the_window_survives_a_crash() {
    let setup = Setup::new(2, clients()).crashes(1, CrashTargets::Replicas);
    check(&setup.reached([Reached::AllAgree, Reached::RecoveredAndServed]));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_entry_larger_than_the_window_reaches_a_learner() {
    let setup = Setup::new(1, clients()).teaching(8).views(1, 1).without_suspects();
    check(&setup.reached([Reached::HandedOver, Reached::Appended]));
}
