//! Tests of the catalogue of models. (As unit tests of the library, they would compile all models
//! a second time.)

use chainring_model::Without;
use chainring_proofs::catalogue::{self, Effort, Entry, Subject, select};
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::{claim, mutants, record};
use stateright::{Expectation, Model, Property};

fn names(pattern: &str, effort: Effort) -> Vec<&'static str> {
    let chosen = select(&[pattern.to_string()], effort).expect("it names models");
    chosen.iter().map(|entry| entry.name).collect()
}

#[test]
fn a_whole_name_is_one_model_and_a_first_part_is_a_family() {
    assert_eq!(names("chain-reads", Effort::Default), ["chain-reads"]);
    assert_eq!(names("chain-reads*", Effort::Default), ["chain-reads", "chain-reads-tail"]);
    assert_eq!(names("ring-recent", Effort::Default).len(), 4);
    assert_eq!(names("coordinators", Effort::Default), ["coordinators"]);
    let (family, star) = (names("chain", Effort::Default), names("chain-*", Effort::Default));
    assert!(family.len() > 20 && family == star, "{family:?}");
    // A slow model is selected by its full name, but by default not by its family's prefix.
    assert_eq!(names("chain-four", Effort::Default), ["chain-four"]);
    assert!(!family.contains(&"chain-four"));
    assert!(names("chain", Effort::Deep).contains(&"chain-four"));
}

#[test]
fn a_mistyped_name_gets_the_nearest_ones() {
    for (mistyped, meant) in
        [("chian", "`chain`"), ("chain-raeds", "`chain-reads`"), ("ring-mvoe", "`ring-move`")]
    {
        let said = select(&[mistyped.to_string()], Effort::Default).expect_err(mistyped);
        assert!(said.starts_with(&format!("there is no model `{mistyped}`")), "{said}");
        assert!(said.contains(meant) && said.len() < 200, "{said}");
    }
}

#[test]
fn every_mutant_names_a_model_that_makes_its_claim() {
    for mutant in mutants::all() {
        let (model, falls) = (mutant.entry.name, mutant.falls);
        assert!(mutant.entry.claims().contains(&falls.name()), "{model} does not claim {falls}");
    }
}

fn lacks(entry: &Entry, feature: &str) -> bool {
    entry.switched_off().is_some_and(|off| off.contains(&feature))
}

#[test]
fn three_quarters_of_the_default_states_of_each_protocol_are_of_models_with_batches() {
    let is_chain = |entry: &Entry| matches!(entry.subject, Subject::Chain(_));
    let is_ring = |entry: &Entry| matches!(entry.subject, Subject::Ring(_));
    let states = |entry: &Entry| record::of(entry.name).expect("it is pinned").unique_states;
    for is_of_protocol in [is_chain, is_ring] {
        let mut models = select(&[], Effort::Default).expect("models");
        models.retain(is_of_protocol);
        let all: usize = models.iter().map(states).sum();
        let batched: usize = models.iter().filter(|it| !lacks(it, "batches")).map(states).sum();
        assert!(4 * batched >= 3 * all, "{batched} of {all}");
    }
}

#[test]
fn walks_and_liveness_models_send_batches_and_have_changeable_coordinators() {
    let walks = (0..200).flat_map(|seed| ["chain", "ring"].map(|it| format!("walk-{it}-{seed}")));
    let walks = walks.map(|name| catalogue::find(&name).expect("a walk"));
    for entry in walks.chain(catalogue::endings()) {
        let has_clients = match &entry.subject {
            Subject::Chain(setup) => !setup.clients.is_empty(),
            Subject::Ring(setup) => !setup.clients.is_empty(),
            _ => continue,
        };
        assert_eq!(lacks(&entry, "batches"), !has_clients, "{}", entry.name);
        assert!(!lacks(&entry, "changeable coordinators"), "{}", entry.name);
    }
}

#[test]
fn a_model_of_single_operations_names_both_features_as_off() {
    let entry = catalogue::find("grow-one").expect("a model");
    assert!(lacks(&entry, "batches") && lacks(&entry, "changeable coordinators"));
}

struct Claimed {
    name: &'static str,
    /// Whether it is a *sometimes* property.
    is_goal: bool,
    is_reached_at_start: bool,
}

/// Lists the properties of an entry's model.
fn claimed(entry: &Entry) -> Vec<Claimed> {
    fn of<M: Model>(model: &M) -> Vec<Claimed> {
        let starts = model.init_states();
        let describe = |it: Property<M>| {
            let is_goal = it.expectation == Expectation::Sometimes;
            let holds = |start| (it.condition)(model, start);
            let is_reached_at_start = is_goal && starts.iter().any(holds);
            Claimed { name: it.name, is_goal, is_reached_at_start }
        };
        model.properties().into_iter().map(describe).collect()
    }
    let (intact, pruning) = (Without(None), Pruning::On);
    match &entry.subject {
        Subject::Chain(setup) => of(&setup.model(intact, pruning)),
        Subject::Ring(setup) => of(&setup.model(intact, pruning)),
        Subject::Coordinators(setup) => of(&setup.model(intact, pruning)),
        Subject::Membership(setup) => of(&setup.model(intact, pruning)),
        Subject::Witnesses(setup) => of(&setup.model(intact, pruning)),
        Subject::Front(setup) => of(&setup.model(intact, pruning)),
    }
}

#[test]
fn every_invariant_has_a_sentence() {
    let walks = (0..50).flat_map(|seed| ["chain", "ring"].map(|it| format!("walk-{it}-{seed}")));
    let walks = walks.map(|name| catalogue::find(&name).expect("a walk"));
    for entry in catalogue::all().into_iter().chain(walks) {
        for Claimed { name, .. } in claimed(&entry).into_iter().filter(|it| !it.is_goal) {
            assert!(claim::sentence(name).is_some(), "{}: {name}", entry.name);
        }
    }
}

/// Goals that some models are set up to begin in: those without clients, with a lease, in the
/// middle of a move, or with a client that sends two commands at once.
const STARTS: [&str; 4] = [
    "every operation returned",
    "the tail has a lease",
    "a copy is no vote",
    "two commands of a connection are under way",
];

#[test]
fn no_model_reaches_a_goal_before_its_first_step() {
    let mut vacuous = Vec::new();
    for entry in catalogue::all() {
        let mut goals = claimed(&entry);
        goals.retain(|it| it.is_reached_at_start && !STARTS.contains(&it.name));
        vacuous.extend(goals.iter().map(|it| format!("{}: {}", entry.name, it.name)));
    }
    assert!(vacuous.is_empty(), "these cannot fail: {vacuous:#?}");
}
