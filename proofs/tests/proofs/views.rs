//! Tests of the chain's reductions under view changes, and of consensus among three coordinators.

use chainring_model::Without;
use chainring_model::chain::{ChainState, Reads};
use chainring_model::kv::Op;
use chainring_proofs::catalogue;
use chainring_proofs::chain::world::{ProofActor, ProofStore};
use chainring_proofs::chain::{Client, CrashTargets, Reached, Setup};
use chainring_proofs::checker::crash_points::Order;
use chainring_proofs::checker::graph::Graph;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::checker::run::{Options, Report, run};
use chainring_proofs::checker::state::CheckedState;
use chainring_proofs::checker::state::System;
use chainring_proofs::claim::Claim;
use chainring_proofs::coordinators;
use chainring_proofs::history::History;
use stateright::Property;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

fn small() -> Setup {
    Setup::new(2, [Client::new([Op::Increment(1)])])
        .views(1, 1)
        .suspects([1])
        .crashes(1, CrashTargets::Members)
}

fn verdicts(report: &Report) -> Vec<(&'static str, bool)> {
    report.properties.iter().map(|verdict| (verdict.property, verdict.stands)).collect()
}

/// Returns an actor's state without its unobservable part: the index from a `Durable` message that
/// arrived before the replica can use it.
fn visible((id, state): (usize, &ChainState<ProofStore>)) -> ChainState<ProofStore> {
    let mut state = state.clone();
    if let ChainState::Replica(replica) = &mut state {
        let is_last = replica.view.successor(Id::from(id)).is_none();
        let heard = if is_last { replica.progress.said } else { 0 };
        replica.progress.claimed = replica.progress.claimed.min(heard);
    }
    state
}

/// Returns the digests of a model's states, ignoring in-flight messages.
fn reachable(setup: &Setup, pruning: Pruning) -> BTreeSet<u64> {
    let graph = Graph::of(&setup.model(Without(None), pruning));
    let digest = |state: &CheckedState<ProofActor, History>| {
        let System { actor_states, timers_set, crashed, history, actor_storages, .. } =
            &state.system;
        let mut hasher = DefaultHasher::new();
        let actor_states = actor_states.iter().map(|state| &**state).enumerate().map(visible);
        actor_states.for_each(|state| state.hash(&mut hasher));
        (timers_set, crashed, history, actor_storages).hash(&mut hasher);
        state.crashes.hash(&mut hasher);
        hasher.finish()
    };
    graph.states().map(digest).collect()
}

/// The reductions preserve the reachable actor states, disks, timers, histories and dead ends, with
/// and without crashes and view changes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn whatever_is_pruned_the_same_is_reached() {
    let put = |value: &str| Op::Put(value.into());
    let reader = || Client::new([put("a"), Op::Get]).near(0);
    for setup in [
        Setup::new(2, [reader(), Client::new([Op::Increment(1)])]),
        Setup::new(2, [reader()]).crashes(1, CrashTargets::All),
        Setup::new(2, [reader()]).views(1, 1),
        small(),
        Setup::new(3, [reader()]).views(1, 1),
        Setup::new(2, [Client::new([put("a")]), Client::new([Op::Increment(1)])]).views(1, 1),
        Setup::new(2, [Client::new([Op::Increment(1)])]).views(3, 1).suspects([1]),
        Setup::new(2, [Client::new([put("a"), Op::Get]).near(1)])
            .views(1, 1)
            .suspects([1])
            .slow_leases(0)
            .crashes(1, CrashTargets::Members),
        Setup::new(2, [reader()]).views(1, 2).crashes(1, CrashTargets::All),
    ] {
        let (all, steps) = (reachable(&setup, Pruning::On), reachable(&setup, Pruning::Steps));
        assert_eq!(all, steps, "{setup}");
        assert!(all.len() > 20, "{} states in {setup}", all.len());
    }
}

/// A message classed as obsolete stays a no-op when a chain grows or loses its head.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn obsolete_messages_stay_obsolete_where_chains_grow() {
    let increments = || Client::new([Op::Increment(1), Op::Increment(1)]);
    let increment = || Client::new([Op::Increment(1)]);
    for setup in [
        Setup::new(1, [increment()]).teaching(1).views(1, 3).suspects([1]),
        Setup::new(2, [increments()]).views(1, 1).suspects([0]),
        Setup::new(2, [increment()]).views(1, 2).suspects([0, 1]),
        Setup { complaints: true, ..Setup::new(1, [increment()]) }
            .teaching(1)
            .views(1, 1)
            .without_suspects(),
    ] {
        let model = setup.model(Without(None), Pruning::Audit);
        let graph = Graph::of(&model);
        assert!(graph.states().all(|state| model.audit(state)), "{setup}");
        assert!(graph.states().any(|state| !state.retired.is_empty()), "{setup}");
    }
}

/// Across a crash and a view change, an obsolete message stays a no-op, and dropping it changes no
/// verdict.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn obsolete_messages_stay_obsolete_across_views_and_crashes() {
    let options = Options { threads: 1, ..Options::default() };
    let pruned = run(|| small().model(Without(None), Pruning::On), &options);
    let audited = || {
        let audit = Property::always("audit", |model, state| {
            chainring_proofs::chain::world::ChainModel::audit(model, state)
        });
        small().model(Without(None), Pruning::Audit).property(audit)
    };
    let audited = run(audited, &options);
    assert!(pruned.stands(), "{pruned}");
    assert!(audited.stands(), "{audited}");
    assert!(pruned.unique_states < audited.unique_states);
    let graph = Graph::of(&small().model(Without(None), Pruning::Audit));
    assert!(graph.states().any(|state| !state.retired.is_empty()));
    assert!(verdicts(&audited).starts_with(&verdicts(&pruned)));
}

/// The state count is pinned: a different count means that the protocol changed.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn three_coordinators_decide_one_view() {
    let council = coordinators::Setup { epochs: 2, ..coordinators::Setup::of(3, 2) };
    let options = Options { threads: 1, ..Options::default() };
    let report = run(|| council.model(Without(None), Pruning::On), &options);
    assert!(report.stands(), "{report}");
    assert_eq!(report.unique_states, 79_902);
}

/// A coordinator saves promises and votes before it sends them, so a crash between any two commands
/// is safe.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn coordinators_keep_their_word_across_crash_points() {
    let setup = coordinators::Setup { crashes: 1, ..coordinators::Setup::of(3, 1) };
    let model = || setup.model(Without(None), Pruning::Off).crash_points(Order::SaveFirst);
    let report = run(model, &Options { threads: 1, ..Options::default() });
    for claim in [Claim::OneView, Claim::EpochsAdvance, Claim::Durable] {
        assert!(report.verdict(claim).is_some_and(|verdict| verdict.stands), "{report}");
    }
    assert!(report.exhaustive);
    assert_eq!(report.unique_states, 93_852);
}

/// Returns the digests of a model's states, ignoring the coordinators' internal state.
fn beside_coordinators(setup: &Setup) -> BTreeSet<u64> {
    let graph = Graph::of(&setup.model(Without(None), Pruning::On));
    let digest = |state: &CheckedState<ProofActor, History>| {
        let System { actor_states, history, actor_storages, .. } = &state.system;
        let others = actor_states.len() - setup.coordinators;
        let mut hasher = DefaultHasher::new();
        (&actor_states[..others], history, &actor_storages[..others]).hash(&mut hasher);
        hasher.finish()
    };
    graph.states().map(digest).collect()
}

/// Allowing a coordinator to suspect members and start new ballots while its own proposal is in
/// progress adds no reachable state of the replicas, gateways or clients.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn coordinators_that_wait_for_their_proposals_stand_for_those_that_do_not() {
    let put = |value: &str| Op::Put(value.into());
    let increment = || Client::new([Op::Increment(1)]);
    for setup in [
        Setup::new(2, [increment()]).views(1, 1),
        Setup::new(3, [increment()]).views(1, 1),
        Setup::new(2, [Client::new([put("a"), Op::Get]).near(0)]).views(1, 2),
    ] {
        let impatient = setup.clone().impatient();
        let report = impatient.check(None, Pruning::On, &Options::default());
        assert!(report.stands(), "{report}");
        let (patient, all) = (beside_coordinators(&setup), beside_coordinators(&impatient));
        assert_eq!(patient, all, "{setup}");
        assert!(patient.len() > 50, "{} in {setup}", patient.len());
    }
}

/// An eventually consistent read can miss an acknowledged write, and the checker detects that.
#[test]
fn eventual_reads_are_not_linearizable() {
    let reads = |reads| {
        let setup =
            Setup::new(2, [Client::new([Op::Put("a".into()), Op::Get]).near(0).reading(reads)]);
        setup.check(None, Pruning::On, &Options { threads: 1, ..Options::default() })
    };
    assert!(reads(Reads::Any).stands() && reads(Reads::Tail).stands());
    let weak = reads(Reads::Eventual);
    let verdict = weak.verdict(Claim::Linearizable).expect("it is claimed");
    assert!(!verdict.stands, "{weak}");
    assert!(verdict.trace.is_some());
}

/// The README says of its first model that it has a crash and a failover.
#[test]
fn a_write_commits_at_the_new_head_while_the_old_one_is_down() {
    let schedule = "
        r0: crash; c0: Suspect(r0); c0: Drive; c0: Expire(r0)
        c0 > r1, r2, g0: Install
        g0 > r1: WriteBatch
        r1 > r2: Update epoch: 3; r1 > r2: Durable; r2 > g0: Reply +OK
        g0 > r2: ReadBatch; r2 > g0: Reply #2
    ";
    let entry = catalogue::find("chain-new-head").expect("a model");
    let followed = entry.follow(None, schedule, Some(Reached::HeadLost.name()));
    assert_eq!(followed.stuck, None);
    assert!(followed.fell.is_some(), "{:?}", followed.trace.steps);
}
