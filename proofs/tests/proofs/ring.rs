//! Tests of the ring's reductions, and of the data loss that force-removing nodes may cause.

use chainring_model::Without;
use chainring_model::kv::Op;
use chainring_model::ring::{Msg, Phase, RingState};
use chainring_proofs::catalogue::{Subject, find};
use chainring_proofs::checker::graph::Graph;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::checker::run::{Options, Search};
use chainring_proofs::history::History;
use chainring_proofs::mutants;
use chainring_proofs::ring::{Client, CrashTargets, InitialRegister, RingModel, Setup, State};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

fn put(value: &str) -> Op {
    Op::Put(value.into())
}

/// Returns systems small enough to search without reductions.
fn smallest() -> Vec<Setup> {
    vec![
        Setup::new([Client::new(0, [put("a")]), Client::new(1, [Op::Get])]).attempts(1).of_two(),
        Setup::new([Client::new(0, [Op::Increment(1)])])
            .attempts(1)
            .of_two()
            .crashes(1, CrashTargets::All),
        Setup::new([Client::new(0, [Op::Increment(1)])])
            .attempts(1)
            .of_two()
            .crashes(1, CrashTargets::Nodes)
            .syncs(),
        Setup::new([Client::new(0, [Op::Get, put("a"), Op::Get])])
            .attempts(1)
            .of_two()
            .crashes(1, CrashTargets::Gateways),
        Setup::new([Client::new(0, [Op::Delete])])
            .attempts(1)
            .sweeps()
            .of_two()
            .planted([0, 1], InitialRegister::value(1, "1")),
        Setup::new([Client::new(0, [Op::Get])])
            .attempts(1)
            .of_two()
            .planted([0], InitialRegister::value(1, "1"))
            .repairs([1]),
        outbid(),
        Setup::new([]).of_two().plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])]),
        Setup::new([])
            .sweeps()
            .of_two()
            .planted([0, 1], InitialRegister::tombstone(1))
            .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])]),
    ]
}

/// Returns a system in which a one-round write competes with another gateway's write.
fn twice_and_once() -> Setup {
    Setup::new([Client::new(0, [put("a"), put("b")]), Client::new(1, [put("c")])]).riders()
}

/// Returns a one-node system in which a competitor's higher ballot supersedes a piggybacked
/// `Prepare`.
fn outbid() -> Setup {
    let mut setup = Setup { nodes: 1, ring: vec![0], ..twice_and_once() }.attempts(1);
    setup.clients[1].ops.insert(0, ("y".into(), put("z")));
    setup
}

/// Returns a system with a reader and two nodes, one of which is replaced.
fn moving(planted: [usize; 2]) -> Setup {
    Setup::new([Client::new(0, [Op::Get])])
        .attempts(1)
        .of_two()
        .planted(planted, InitialRegister::value(1, "1"))
        .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])])
}

/// Returns systems small enough to search under [`Pruning::Steps`].
fn small() -> Vec<Setup> {
    let mut small = smallest();
    small.push(Setup::new([Client::new(0, [Op::Increment(1)])]).attempts(1));
    small
        .push(Setup::new([Client::new(0, [Op::Get])]).planted([0], InitialRegister::value(1, "1")));
    small.push(moving([0, 1]));
    small.push(twice_and_once().attempts(1).of_two());
    small.push(Setup { nodes: 1, ring: vec![0], ..twice_and_once() });
    small.push(Setup::new([Client::new(0, [put("a"), put("b")])]).riders().attempts(1));
    small
}

/// Returns whether an actor is counting replies or awaiting a retry. The reductions skip some such
/// states.
fn is_in_between(state: &State) -> bool {
    state.system.actor_states.iter().any(|state| match &**state {
        RingState::Gateway(gateway) => gateway.lanes.values().any(|lane| {
            lane.pending.as_ref().is_some_and(|pending| match &pending.phase {
                Phase::Reading { votes } => !votes.is_empty(),
                Phase::Preparing { promised, .. } => !promised.is_empty(),
                Phase::Accepting { accepted, .. } => !accepted.is_empty(),
                Phase::Waiting => true,
            })
        }),
        RingState::Node(node) => {
            node.sweeping.values().any(|(_, held)| !held.is_empty())
                || node.transfers.values().any(|transfer| !transfer.done.is_empty())
        }
        _ => false,
    })
}

/// Hashes a state with `history` substituted for its own, ignoring in-flight messages and the order
/// of symmetric nodes.
fn digest(setup: &Setup, model: &RingModel, state: &State, history: &History) -> Option<u64> {
    let images = setup.images(model, &state.system).into_iter().map(|system| {
        let mut hasher = DefaultHasher::new();
        (system.actor_states, system.crashed, history, system.actor_storages).hash(&mut hasher);
        state.crashes.hash(&mut hasher);
        hasher.finish()
    });
    images.min()
}

/// Returns the digests of a model's states, skipping states for which `is_in_between` holds. Each
/// state is hashed once for every history that `histories` derives from its own.
fn reachable_with(
    setup: &Setup,
    pruning: Pruning,
    histories: fn(&History) -> Vec<History>,
) -> BTreeSet<u64> {
    let model = setup.model(Without(None), pruning);
    let graph = Graph::of(&model);
    let mut digests = BTreeSet::new();
    for state in graph.states().filter(|state| !is_in_between(state)) {
        let histories = histories(&state.system.history);
        digests.extend(histories.iter().filter_map(|it| digest(setup, &model, state, it)));
    }
    digests
}

/// Returns the digests of a model's states, skipping states for which `is_in_between` holds.
fn reachable(setup: &Setup, pruning: Pruning) -> BTreeSet<u64> {
    reachable_with(setup, pruning, |history| vec![history.clone()])
}

/// The reductions preserve the reachable states of actors, disks and histories.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn whatever_is_left_out_the_same_is_reached() {
    for setup in small() {
        let (all, steps) = (reachable(&setup, Pruning::On), reachable(&setup, Pruning::Steps));
        assert_eq!(all, steps, "{setup}");
        assert!(all.len() > 5, "{} states in {setup}", all.len());
    }
}

/// Checks the only case in which the reductions change a history. After a gateway crash or timeout,
/// the client writes again before any node has received its first write. The first write's message
/// is later pruned as having no effect, so the history never records that write's invocation.
#[test]
fn a_write_whose_messages_are_all_spent_never_begins() {
    let twice = || Setup::new([Client::new(0, [put("a"), put("b")])]).attempts(1).of_two();
    let crashing = |setup: Setup| setup.crashes(1, CrashTargets::Gateways);
    let giving_up = Setup { deadlines: true, ..twice() };
    for setup in [crashing(twice()), crashing(twice().riders()), giving_up] {
        let (all, steps) = (reachable(&setup, Pruning::On), reachable(&setup, Pruning::Steps));
        let begun_late = reachable_with(&setup, Pruning::On, |history| {
            history.unknown().union(history.denied()).filter_map(|id| history.begin(*id)).collect()
        });
        assert!(all.is_subset(&steps) && all != steps, "{setup}");
        assert!((&steps - &all).is_subset(&begun_late), "{setup}");
    }
}

/// A message that the reductions would prune never has an effect later, even after crashes and view
/// changes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_was_dropped_would_lead_to_nothing() {
    for setup in smallest() {
        let report = setup.check(None, Pruning::Audit, &Options::default());
        let verdict = report.verdict("audit").expect("it is claimed");
        let steps = verdict.trace.as_ref().map(|trace| &trace.steps);
        assert!(verdict.stands, "{setup}: {report}{steps:#?}");
        assert!(report.exhaustive, "{report}");
    }
}

/// The checker panics if a reduction prunes a message that would still have an effect.
#[test]
#[should_panic(expected = "is not spent")]
fn a_message_that_leads_to_something_is_not_spent() {
    let setup = Setup::new([Client::new(0, [put("a")])]).attempts(1).of_two();
    let model = setup.model(Without(None), Pruning::On);
    let model =
        model.spent(|_, msg| matches!(msg, Msg::Accept(_)).then(|| msg.clone()), |_, _| true);
    Graph::of(&model);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn breadth_first_and_depth_first_and_our_own_graph_agree() {
    for setup in small() {
        let search =
            |search| setup.check(None, Pruning::On, &Options { search, ..Options::default() });
        let (breadth, depth) = (search(Search::Breadth), search(Search::Depth));
        assert_eq!(breadth.unique_states, depth.unique_states, "{setup}");
        let graph = Graph::of(&setup.model(Without(None), Pruning::On));
        assert_eq!(graph.states().count(), depth.unique_states, "{setup}");
    }
}

/// Each scripted counterexample violates its property in the mutant, and not in the real protocol.
#[test]
fn schedules_catch_mutants_and_nothing_else() {
    let all = mutants::all().into_iter();
    let driven = all.filter(|mutant| matches!(mutant.entry.subject, Subject::Ring(_)));
    for mutant in driven {
        let Some(schedule) = mutant.schedule else { continue };
        let name = mutant.lacks.mutant();
        let drive = mutant.entry.follow(Some(mutant.lacks), schedule, Some(mutant.falls.name()));
        let stuck = drive.stuck.unwrap_or_default();
        assert!(drive.fell.is_some(), "{name}: {:#?}\n{stuck}", drive.trace.steps);
        let intact = mutant.entry.follow(None, schedule, Some(mutant.falls.name()));
        assert!(
            intact.fell.is_none(),
            "intact, by the schedule of {name}: {:#?}",
            intact.trace.steps
        );
    }
}

/// A scripted run in which an operator force-removes two running nodes that hold a write which the
/// survivor lacks.
const REFORM: &str = "
    g0 > n1, n2: Prepare; n1, n2 > g0: Promise
    g0 > n1, n2: Accept; n1, n2 > g0: Accepted     // the client knows that it has written
    x0 > c0: Report Members; x1 > c0: Report Reform
    c0 > n0, g0: Install epoch: 2                  // n1 and n2 have not heard
    g0 > n0: Read; n0 > g0: Vote                   // and the client reads what was there before
";

/// Force-removing nodes can break linearizability. The documentation shows this run.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_reform_can_lose_an_acknowledged_write() {
    let entry = find("ring-reform").expect("a model of the catalogue");
    let options = Options { search: Search::Breadth, threads: 1, ..Options::default() };
    let report = entry.run(None, &options);
    assert!(report.stands(), "{report}");
    let lost = report.verdict("an acknowledged write is lost").expect("it is claimed");
    let trace = lost.trace.as_ref().expect("it happens");
    assert!(!trace.steps.is_empty());
    let driven = entry.follow(None, REFORM, Some("an acknowledged write is lost"));
    assert!(driven.fell.is_some_and(|reached| reached.stands), "{:?}", driven.stuck);
    println!("{}", driven.trace.steps.join("\n"));
}
