//! Checks that every mutant violates its expected property.

mod bars;

use chainring_model::{Mechanism, Rule};
use chainring_proofs::catalogue::{self, Effort, Entry, Steps};
use chainring_proofs::checker::crash_points::Order;
use chainring_proofs::checker::run::{Options, Search};
use chainring_proofs::claim::Claim;
use chainring_proofs::mutants::{self, MutantResult};
use chainring_proofs::picture::Ending;
use chainring_proofs::rules::{self, RuleMutant};
use chainring_proofs::runs::{AnyMutant, Variant};
use chainring_proofs::threads::side_by_side;

/// Returns an error message if a mutant is not caught or its diagram is wrong.
fn wrong(mutant: &AnyMutant) -> Option<String> {
    let MutantResult { mutant: name, property, caught, stuck, report, .. } = mutant.hunt(None);
    let trace = report.verdict(property).and_then(|verdict| verdict.trace.as_ref());
    let Some(trace) = trace.filter(|_| caught) else {
        return Some(format!("{name} escaped `{property}`: {report}{}", stuck.unwrap_or_default()));
    };
    // A liveness counterexample may have no steps.
    if trace.steps.is_empty() && mutant.entry().steps != Steps::Fair {
        return Some(format!("{name} violates `{property}` before its first step"));
    }
    let why = wrong_picture(mutant, &trace.path)?;
    Some(format!("the picture of {name} ({}) is wrong: {why}", report.name))
}

/// Checks a counterexample's diagram, and returns an error message if it is wrong. The client
/// operations drawn must show the violation, and replaying the steps one at a time must violate the
/// same property.
fn wrong_picture(mutant: &AnyMutant, path: &str) -> Option<String> {
    let (variant, claim) = (Variant::from(mutant.clone()), mutant.violates());
    let picture = match variant.picture(&variant.shortened(path, claim), None) {
        Ok(picture) => picture,
        Err(error) => return Some(error),
    };
    let is_violated = |claim: &str| match &picture.ending {
        Some(Ending::Falls(names, _)) => names.split("; ").any(|name| name == claim),
        Some(Ending::Reached(_)) | None => false,
    };
    let is_linearizable = !bars::OF_HISTORIES.into_iter().any(is_violated);
    if let Some(why) = bars::mistake(&picture, claim, is_linearizable) {
        return Some(why);
    }
    let steps = picture.steps().collect::<Vec<_>>().join("\n");
    // Liveness and "can always finish" concern whole graphs, so here the steps only need to be
    // enabled.
    let is_of_state = matches!(mutant.entry().steps, Steps::Whole | Steps::CrashPoints(_));
    let until = is_of_state.then_some(claim);
    let followed = variant.retrace(&steps, until);
    if until.is_none() && followed.stuck.is_none() {
        return None;
    }
    let why = followed.stuck.unwrap_or_else(|| format!("`{claim}` is not violated"));
    followed.fell.is_none().then(|| format!("{why}\n{steps}"))
}

/// Runs the mutants' searches in parallel. Each search is single-threaded, so that its
/// counterexample is reproducible.
#[test]
#[ignore = "takes minutes; .ci/run runs it"]
fn every_mutant_is_caught_by_the_property_that_names_it() {
    let all = AnyMutant::all();
    let wrong: Vec<_> = side_by_side(&all, wrong).into_iter().flatten().collect();
    assert!(wrong.is_empty(), "{} of {}:\n\n{}", wrong.len(), all.len(), wrong.join("\n\n"));
}

/// The real protocol passes each mutant's model, so the missing mechanism causes the violation.
/// `agreement.rs` and `liveness.rs` search every default model, so it suffices that the model is a
/// default one. On the real protocol, a mutant's scripted counterexample must either reach a
/// disabled step or end without a violation.
#[test]
fn the_intact_protocol_passes_where_its_mutants_fail() {
    for mutant in mutants::all() {
        let name = mutant.lacks.mutant();
        let Some(schedule) = mutant.schedule else {
            assert_eq!(
                mutant.entry.effort,
                Effort::Default,
                "no test explores the model of {name}"
            );
            continue;
        };
        let driven = mutant.entry.follow(None, schedule, Some(mutant.falls.name()));
        assert!(driven.fell.is_none(), "{name}: {:?}", driven.trace.steps);
    }
}

/// Each rule has exactly one mutant, and the real protocol passes that mutant's model.
#[test]
fn every_broken_rule_is_caught_where_the_intact_protocol_passes() {
    let all = rules::all();
    let mut controlled: Vec<_> = all.iter().map(|breach| breach.rule).collect();
    controlled.sort();
    assert_eq!(controlled, Rule::ALL);
    for RuleMutant { rule, entry, falls, schedule, .. } in all {
        match schedule {
            None => assert_eq!(entry.effort, Effort::Default, "no test explores {}", entry.name),
            Some(schedule) => {
                let driven = entry.follow(None, schedule, Some(falls.name()));
                assert!(driven.fell.is_none(), "{rule:?}: {:?}", driven.trace.steps);
            }
        }
    }
}

/// The batch models are small, so their mutants are tested by default.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_mutant_of_batches_is_caught_and_its_picture_shows_why() {
    let mut all = AnyMutant::all();
    all.retain(|mutant| mutant.entry().name.starts_with("batch-"));
    let wrong: Vec<_> = side_by_side(&all, wrong).into_iter().flatten().collect();
    assert!(wrong.is_empty() && !all.is_empty(), "{}", wrong.join("\n\n"));
}

/// Batches of several commands also catch these mutants, which are normally tested with batches of
/// one.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn batches_need_what_operations_need() {
    for (lacks, model, property) in [
        (Mechanism::Deduplication, "batch-crash", "strictly serializable"),
        (Mechanism::DirtyForwarded, "batch-reads", "strictly serializable"),
        (Mechanism::LeaseForReads, "batch-lease", "strictly serializable"),
        (Mechanism::DoubtOnStart, "batch-sync", "strictly serializable"),
        (Mechanism::TombstonesKept, "batch-grow-crash", "agreement"),
    ] {
        assert_falls(lacks, model, property);
    }
}

/// Chain and ring models with crash points fail if actors send before they save. `agreement.rs`
/// shows that they pass in the right order.
#[test]
fn torn_steps_pass_save_first_and_fail_send_first() {
    let all = catalogue::all().into_iter();
    let torn = all.filter(|entry| matches!(entry.steps, Steps::CrashPoints(_)));
    let mut names = Vec::new();
    for entry in torn {
        let is_explored = entry.effort == Effort::Default;
        assert!(is_explored && entry.steps == Steps::CrashPoints(Order::SaveFirst), "{entry:?}");
        names.push(entry.name);
        let send_first = Entry { steps: Steps::CrashPoints(Order::SendFirst), ..entry };
        let report = send_first.run(None, &hunt(None));
        assert!(!report.stands(), "{report}");
    }
    assert_eq!(names, ["chain-torn", "batch-torn", "ring-torn"]);
}

/// The models with key listings also catch the mutants that break reads.
#[test]
fn a_listing_needs_what_a_read_needs() {
    for (lacks, model) in [
        (Mechanism::DirtyForwarded, "chain-list"),
        (Mechanism::StretchClean, "chain-list-size"),
        (Mechanism::LeaseForReads, "chain-list-lease"),
        (Mechanism::LearnerSilent, "grow-list"),
        (Mechanism::HandedOverWaits, "grow-list"),
    ] {
        assert_falls(lacks, model, Claim::Linearizable.name());
    }
}

/// Models with three coordinators, one of which may fail, also catch the lease mutants.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn leases_of_three_coordinators_need_what_those_of_one_need() {
    for (lacks, model) in [
        (Mechanism::GrantsAssumed, "chain-lease-acceptor"),
        (Mechanism::EveryVoteWaits, "chain-lease-rivals-crash"),
        (Mechanism::EveryVoteWaits, "chain-lease-each"),
        (Mechanism::LeaseWait, "chain-lease-each"),
        (Mechanism::LeaseFromSending, "chain-lease-each"),
        (Mechanism::LeaseShorter, "chain-lease-each"),
    ] {
        assert_falls(lacks, model, Claim::LeasesEnd.name());
    }
}

/// Shows that two models with no mutant assigned to them can still detect bugs: the model of
/// whole-node crashes, and the model of two writers on a ring that is moving keys.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn crashes_of_nodes_and_writers_of_a_moving_ring_have_controls() {
    assert_falls(Mechanism::InstallSynced, "chain-views-node", Claim::Held.name());
    assert_falls(Mechanism::PromiseKept, "ring-pair-writers", Claim::Linearizable.name());
}

/// Asserts that a mutant violates a property in a model.
fn assert_falls(lacks: Mechanism, model: &str, property: &'static str) {
    let entry = catalogue::find(model).expect("a model of the catalogue");
    let report = entry.run(Some(lacks), &hunt(Some(property)));
    let verdict = report.verdict(property).expect("the model claims it");
    assert!(!verdict.stands, "{model} stands although it has {}", lacks.mutant());
}

/// Returns search options for a mutant, whose state space may be infinite. Breadth first reaches
/// any counterexample, and one thread takes the same steps every time.
fn hunt(until: Option<&'static str>) -> Options {
    Options { search: Search::Breadth, threads: 1, until, ..Options::default() }
}
