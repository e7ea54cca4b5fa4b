//! Tests of the checker itself: pinned state counts, and searches that must agree.

use chainring_model::Without;
use chainring_model::kv::Op;
use chainring_proofs::catalogue::{self, Effort};
use chainring_proofs::chain::{Client, CrashTargets, Setup};
use chainring_proofs::checker::graph::Graph;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::checker::run::{Options, Search};
use chainring_proofs::record;
use chainring_proofs::threads::side_by_side;
use std::collections::BTreeSet;

/// Checks that each default model passes with exactly the number of unique states pinned in
/// `data/models.tsv`. A different number means that the protocol or the model changed: review the
/// change and explain it in the commit message.
#[test]
#[ignore = "takes minutes; .ci/run runs it"]
fn every_model_holds_with_its_pinned_number_of_states() {
    let mut models = catalogue::all();
    models.retain(|entry| entry.effort == Effort::Default);
    // Run single-threaded searches in parallel, which is faster than using two threads for each
    // search.
    let others = side_by_side(&models, |entry| {
        let report = entry.run(None, &Options { threads: 1, ..Options::default() });
        assert!(report.stands(), "{report}");
        let (name, found) = (entry.name, report.unique_states);
        let pinned = record::of(name).map(|record| record.unique_states);
        (pinned != Some(found)).then(|| format!("{name}: {found}, not {pinned:?}\n"))
    });
    let others: String = others.into_iter().flatten().collect();
    assert!(others.is_empty(), "other numbers of states (`cargo xtask regen models`):\n{others}");
}

/// Checks the pinned state counts with stateright's own checker, on a sample of models from
/// different families and with different `Steps` settings.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_checker_of_stateright_finds_the_pinned_numbers_too() {
    for name in [
        "chain-reads",
        "chain-lossy",
        "chain-return-tail",
        "sync-all",
        "ring-read",
        "ring-torn",
        "ring-shipped-join",
        "members-join",
        "disks-new",
        "front-order",
    ] {
        let entry = catalogue::find(name).expect("a model");
        let report = entry.run_in_stateright(&Options::default()).expect("a model of states");
        assert!(report.stands(), "{report}");
        let pinned = record::of(name).map(|record| record.unique_states);
        assert_eq!(Some(report.unique_states), pinned, "{name}");
    }
}

/// Returns systems with crashes that are small enough to search without reductions.
fn small() -> Vec<Setup> {
    let put = |value: &str| Op::Put(value.into());
    vec![
        Setup::new(2, [Client::new([put("a"), Op::Get]).near(0)]).crashes(1, CrashTargets::All),
        Setup::new(2, [Client::new([Op::Increment(1)]), Client::new([Op::Get]).near(0)])
            .crashes(1, CrashTargets::Replicas),
        Setup::new(1, [Client::new([put("a"), Op::Get]), Client::new([Op::Delete])])
            .crashes(1, CrashTargets::Gateways),
    ]
}

#[test]
fn breadth_first_and_depth_first_and_our_own_graph_agree() {
    for setup in small() {
        let model = || setup.model(Without(None), Pruning::On);
        let search =
            |search| setup.check(None, Pruning::On, &Options { search, ..Options::default() });
        let (breadth, depth) = (search(Search::Breadth), search(Search::Depth));
        assert!(breadth.stands() && depth.stands(), "{breadth}{depth}");
        assert_eq!(breadth.unique_states, depth.unique_states, "{setup}");
        assert_eq!(breadth.states, depth.states, "{setup}");
        assert_eq!(Graph::of(&model()).states().count(), depth.unique_states, "{setup}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn pruned_and_unpruned_agree_on_verdicts_and_on_the_set_of_histories() {
    let (mut pruned_states, mut unpruned_states) = (0, 0);
    for setup in small() {
        let explored = |pruning| {
            let report = setup.check(None, pruning, &Options::default());
            let graph = Graph::of(&setup.model(Without(None), pruning));
            let histories = graph.states().map(|state| state.system.history.digest());
            (report, histories.collect::<BTreeSet<_>>())
        };
        let (pruned, pruned_histories) = explored(Pruning::On);
        let (unpruned, unpruned_histories) = explored(Pruning::Off);
        assert!(pruned.stands() && unpruned.stands(), "{pruned}{unpruned}");
        assert_eq!(pruned_histories, unpruned_histories, "{setup}");
        assert!(pruned_histories.len() > 3, "something has happened in {setup}");
        pruned_states += pruned.unique_states;
        unpruned_states += unpruned.unique_states;
    }
    // Pruning reduces the total, but not necessarily each model's count: a pruned message can be
    // resent to a receiver that is down, which adds states.
    assert!(pruned_states < unpruned_states, "{pruned_states} and {unpruned_states}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_was_called_obsolete_stays_obsolete() {
    // A crash makes a middle replica forget the `Durable` message from its predecessor.
    let middle =
        Setup::new(3, [Client::new([Op::Increment(1)])]).crashes(1, CrashTargets::Replica(1));
    for setup in small().into_iter().chain([middle]) {
        let model = setup.model(Without(None), Pruning::Audit);
        let graph = Graph::of(&model);
        assert!(graph.states().all(|state| model.audit(state)), "{setup}");
        assert!(graph.states().any(|state| !state.retired.is_empty()), "{setup}");
    }
}

/// Delivering the messages between a client and its gateway immediately adds no history and changes
/// no verdict.
#[test]
fn clients_that_hear_at_once_stand_for_those_that_hear_later() {
    for setup in small() {
        let explored = |slow_clients| {
            let setup = Setup { slow_clients, ..setup.clone() };
            let report = setup.check(None, Pruning::On, &Options::default());
            let graph = Graph::of(&setup.model(Without(None), Pruning::On));
            let histories = graph.states().map(|state| state.system.history.digest());
            (report, histories.collect::<BTreeSet<_>>())
        };
        let (at_once, at_once_histories) = explored(false);
        let (slow, slow_histories) = explored(true);
        assert!(at_once.stands() && slow.stands(), "{at_once}{slow}");
        assert!(at_once_histories.is_subset(&slow_histories), "{setup}");
        assert!(at_once.unique_states < slow.unique_states, "{at_once}{slow}");
    }
}
