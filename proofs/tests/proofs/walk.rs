//! Random walks: the protocols pass them, and their mutants do not.

use chainring_proofs::catalogue::find;
use chainring_proofs::runs::{AnyMutant, Variant};
use chainring_proofs::walk::{Protocol, Report, Walk};
use std::ops::Range;

fn passes(protocol: Protocol, seeds: Range<u64>) -> Report {
    let report = Walk::new(protocol, seeds.clone()).run(&|_| {});
    assert!(report.failure.is_none() && report.seeds == seeds, "{report:#?}");
    let runs = seeds.end - seeds.start;
    assert!(report.finished > runs / 5 && report.steps > runs * 100, "{report:?}");
    report
}

/// Asserts that a random walk with one of the first `seeds` seeds catches the mutant. The
/// counterexample must be short, and must also violate the property when it is replayed in the
/// model and drawn.
fn finds(protocol: Protocol, mutant: &str, seeds: u64) {
    finds_within(120, protocol, mutant, seeds);
}

/// Works like [`finds`], for a counterexample of fewer than `steps` steps.
fn finds_within(steps: usize, protocol: Protocol, mutant: &str, seeds: u64) {
    let mutant = AnyMutant::named(mutant).expect("a mutant");
    let report = Walk::new(protocol, 0..seeds).of_mutant(&mutant).run(&|_| {});
    let failure = report.failure.unwrap_or_else(|| panic!("{} escaped", mutant.name()));
    assert!(failure.is_confirmed && failure.trace.steps.len() < steps, "{failure:#?}");
    let entry = find(&failure.model).expect("the model of a seed");
    let intact = Variant::new(entry.clone(), None).picture(&failure.trace.path, None);
    assert!(intact.is_err() || intact.is_ok_and(|picture| picture.ending.is_none()));
    let picture = Variant::new(entry, Some(mutant)).picture(&failure.trace.path, None);
    let ending = format!("{:?}", picture.expect("a path of the model").ending);
    assert!(ending.contains(failure.property), "{ending} of {failure:#?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_first_seeds_pass_and_a_seed_is_a_run() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let once = passes(protocol, 0..100);
        let again = Walk::new(protocol, 0..100).threads(1).run(&|_| {});
        assert_eq!((once.steps, once.finished), (again.steps, again.finished));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_failure_is_a_short_run_of_a_model() {
    finds(Protocol::Chain, "no lease wait", 200);
    finds(Protocol::Chain, "handover not synced", 2_000);
    finds(Protocol::Chain, "a batch sees committed rows only", 200);
    finds(Protocol::Chain, "a message is delivered before its commit", 200);
    finds(Protocol::Ring, "a promise leaves before the sync", 20_000);
}

#[test]
#[ignore = "takes a minute; .ci/run runs it"]
fn further_seeds_pass() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        passes(protocol, 100..protocol.fixed_seeds().end);
    }
}

/// Random walks catch two mutants that are hard to catch by exhaustive search: the first needs a
/// model too large to search, and the second needs a purpose-built model.
#[test]
#[ignore = "takes a minute; .ci/run runs it"]
fn the_rarest_bugs_of_a_ring_are_found_with_random_clients() {
    finds_within(150, Protocol::Ring, "a copy below a promise counts as held", 40_000);
    finds_within(150, Protocol::Ring, "a fetched copy counts as a vote in a listing", 40_000);
}
