//! Checks that searches with and without reductions agree, on systems that combine several features
//! and on their mutants.

use chainring_model::kv::Op;
use chainring_model::{Mechanism, Without};
use chainring_proofs::catalogue::Subject;
use chainring_proofs::checker::graph::Graph;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::checker::run::{Expectation, Options, Report, Search};
use chainring_proofs::threads::side_by_side;
use chainring_proofs::{chain, mutants, ring};
use std::collections::BTreeSet;

/// Returns whether a search has found no invariant violated.
fn is_safe(report: &Report) -> bool {
    report.properties.iter().all(|it| it.expectation != Expectation::Always || it.stands)
}

/// Compares reduced and unreduced searches of the protocol and each mutant. Returns the number of
/// mutants that violate an invariant.
fn compare(
    mutants: &[Mechanism],
    check: impl Fn(Option<Mechanism>, Pruning, &Options) -> Report + Sync,
) -> usize {
    let all: Vec<_> = mutants.iter().copied().map(Some).chain([None]).collect();
    let options = Options { threads: 1, search: Search::Breadth, ..Options::default() };
    let verdicts = side_by_side(&all, |lacks| {
        let [reduced, whole] = [Pruning::On, Pruning::Off].map(|it| check(*lacks, it, &options));
        assert_eq!(is_safe(&reduced), is_safe(&whole), "without {lacks:?}:\n{reduced}{whole}");
        assert!(lacks.is_some() || reduced.stands() && whole.stands(), "{reduced}{whole}");
        is_safe(&whole)
    });
    verdicts.iter().filter(|is_safe| !**is_safe).count()
}

fn mutants_of(is_of: fn(&Subject) -> bool) -> Vec<Mechanism> {
    let all = mutants::all().into_iter();
    all.filter(|it| is_of(&it.entry.subject)).map(|it| it.lacks).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn reductions_hide_no_mutant_of_a_ring() {
    use ring::{Client, InitialRegister, Setup};
    let mutants = mutants_of(|subject| matches!(subject, Subject::Ring(_)));
    let together = |clients: Vec<Client>| {
        Setup::new(clients).of_two().attempts(1).riders().sweeps().repairs([1])
    };
    let (deleted, value) = (InitialRegister::tombstone(2), InitialRegister::value(1, "1"));
    let found = [
        (
            together(vec![]).planted([0], deleted).planted([1], value).late(0, 1, value),
            &mutants[..],
        ),
        (together(vec![]).planted([0], value).planted([1], deleted), &mutants),
        (together(vec![Client::new(0, [Op::Delete])]).planted([0, 1], value), &[]),
    ]
    .map(|(setup, mutants)| compare(mutants, |lacks, with, how| setup.check(lacks, with, how)));
    assert!(found.iter().sum::<usize>() >= 3, "{found:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn reductions_hide_no_mutant_of_a_chain() {
    use chain::{Client, CrashTargets, Setup};
    let mutants = mutants_of(|subject| matches!(subject, Subject::Chain(_)));
    let together = Setup::new(2, [Client::new([Op::Increment(1)])]).copies(2).retaining(8);
    let setup = together.crashes(1, CrashTargets::Replicas);
    let found = compare(&mutants, |lacks, pruning, options| setup.check(lacks, pruning, options));
    assert!(found >= 5, "{found}");
}

/// Letting every disk sync at any moment reaches no history or saved store that the reduced model
/// misses.
#[test]
fn disks_that_sync_at_any_moment_show_nothing_more() {
    macro_rules! seen {
        ($setup:expr) => {{
            let graph = Graph::of(&$setup.model(Without(None), Pruning::Steps));
            let seen = graph.states().map(|state| &state.system).flat_map(|system| {
                let stores = system.minds().map(|(.., saved)| saved.map(|it| it.digest()));
                [vec![Some(system.history.digest())], stores.collect()]
            });
            (graph.states().count(), seen.collect::<BTreeSet<_>>())
        }};
    }
    let compare = |(fewer, reduced): (usize, BTreeSet<_>), (more, whole), name: String| {
        assert!(fewer < more, "{name}");
        let unseen = BTreeSet::difference(&whole, &reduced).count();
        assert_eq!((unseen, reduced.len()), (0, whole.len()), "{name}");
    };
    let (count, get) = (|| Op::Increment(1), Op::Get);
    let client = || chain::Client::new([count(), get.clone()]);
    for setup in [
        chain::Setup::new(2, [client()]).crashes(1, chain::CrashTargets::Replicas),
        chain::Setup::new(3, [client()]).crashes(1, chain::CrashTargets::Replica(1)),
        chain::Setup::new(2, [client()]).crashes(2, chain::CrashTargets::Replicas),
    ] {
        let slow = chain::Setup { slow_council: true, ..setup.clone() };
        compare(seen!(setup), seen!(slow), setup.to_string());
    }
    let setup = ring::Setup::new([ring::Client::new(0, [count(), Op::Get])]).attempts(1).of_two();
    let setup = setup.crashes(1, ring::CrashTargets::All);
    compare(seen!(setup), seen!(setup.clone().syncs()), setup.to_string());
}

/// A lease grant that waits for a coordinator's sync does not cause endless heartbeats within one
/// step.
#[test]
fn slow_coordinators_grant_leases_at_once_without_hanging() {
    let setup = chain::Setup::new(2, []).views(3, 1).suspects([1]).rounds(1);
    let setup = setup.crashes(1, chain::CrashTargets::Coordinators);
    let setup = chain::Setup { slow_council: true, ends_early: true, ..setup };
    let report = setup.check(None, Pruning::On, &Options::default());
    assert!(report.stands(), "{report}");
}
