//! Tests of the checker on a chain: comparisons with stateright, and scripted executions
//! (schedules).

use super::access::{ChainModel, ProofActor};
use super::{Client, Config, CrashTargets, models};
use crate::checker::graph::Graph;
use crate::checker::model::Action;
use crate::checker::reduce::Pruning;
use crate::checker::schedule::{Followed, follow};
use crate::checker::state::{CheckedState, System};
use crate::checker::to_stateright;
use crate::claim::Claim;
use crate::history::History;
use chainring_model::chain::{ActorState, Progress};
use chainring_model::kv::Op;
use chainring_model::{Mechanism, Without};
use stateright::Model;
use stateright::actor::{ActorModelAction, Id, Network};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Returns small systems that together have every kind of action.
fn small() -> Vec<Config> {
    let increment = || Client::new([Op::Increment(1)]);
    let lossy = |config| Config { lossy: true, slow_clients: true, ..config };
    vec![
        lossy(Config::new(2, [increment()]).crashes(1, CrashTargets::All)),
        Config::new(2, [increment()]).views(1, 1).suspects([1]).crashes(1, CrashTargets::All),
    ]
}

/// Our transitions equal stateright's for every state and action, apart from the deliberate
/// differences. Disk writes are durable immediately here, as in stateright.
#[test]
fn steps_are_those_of_stateright() {
    for config in small() {
        let model: ChainModel = config.node_model(Without(None), Pruning::Steps).slow_disks([]);
        let (mut steps, mut nothing) = (0, 0);
        for state in Graph::of(&model).states() {
            let theirs = state.system.to_stateright();
            let mut actions = Vec::new();
            model.actions(state, &mut actions);
            for action in actions {
                let Action::Step(action) = action else { panic!("steps are whole") };
                let expected =
                    model.inner.next_state(&theirs, to_stateright::<ProofActor>(&action));
                let expected = expected.map(|mut next| {
                    if let Network::UnorderedDuplicating(_, last) = &mut next.network {
                        *last = None;
                    }
                    if let ActorModelAction::Crash(id) = action {
                        next.actor_states[usize::from(id)] = Arc::new(model.down(id));
                    }
                    next
                });
                let mut system = state.system.clone();
                let ours = model.step(&mut system, &action).map(|touched| (system, touched));
                let ours = ours.map(|(next, _)| next.to_stateright());
                assert!(ours == expected, "{action:?} in {theirs:?}");
                steps += usize::from(ours.is_some());
                nothing += usize::from(ours.is_none());
            }
        }
        assert!(steps > 1000 && nothing > 100, "{steps} steps and {nothing} no-ops in {config}");
    }
}

/// Our checker lists the same actions as stateright, in the same order, provided that no message is
/// delivered immediately and the crash limit has not been reached.
#[test]
fn actions_are_those_of_stateright() {
    let config = &small()[0];
    let model: ChainModel = config.node_model(Without(None), Pruning::On).slow_disks([]);
    let is_script = |id: Id| usize::from(id) >= model.actors().len() - config.clients.len();
    for state in Graph::of(&model).states().filter(|state| state.crashes == 0) {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        model.actions(state, &mut ours);
        model.inner.actions(&state.system.to_stateright(), &mut theirs);
        theirs.retain(|action| !matches!(action, ActorModelAction::Crash(id) if is_script(*id)));
        let ours = ours.iter().map(|action| match action {
            Action::Step(step) => to_stateright::<ProofActor>(step),
            Action::Perform(_) | Action::Sync(_) | Action::CrashAfter(..) => {
                panic!("steps are whole")
            }
        });
        let ours: Vec<_> = ours.collect();
        assert_eq!(ours, theirs);
    }
}

fn driven(schedule: &str, lacks: Option<Mechanism>) -> Followed {
    let mut all = models::built_in().into_iter();
    let reads = all.rfind(|entry| entry.name == "chain-reads");
    let config = reads.expect("a model of the chain").subject;
    let model = config.node_model(Without(lacks), Pruning::Steps);
    follow(&model, &model.names(), schedule, Some(Claim::Linearizable.name()))
}

/// Returns whether a replica has received a `Durable` ahead of its `Update`.
fn is_ahead(system: &System<ProofActor, History>) -> bool {
    system.actor_states.iter().any(|state| {
        let ActorState::Replica(state) = &**state else { return false };
        let Progress { said, claimed, .. } = state.progress;
        claimed > said && claimed < u64::MAX
    })
}

/// The *eager sending* reduction is sound: for each state reachable without it, the reduced search
/// visits a state that differs only in having more messages in flight. See
/// [`reduce`](crate::checker::reduce). (A `Durable` ahead of its `Update` is left out on purpose:
/// see [`is_in_order`](super::reductions::is_in_order).)
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_is_sent_at_once_covers_what_is_sent_later() {
    let put = |value: &str| Op::Put(value.into());
    let reader = || Client::new([put("a"), Op::Get]).near(0);
    for config in [
        Config::new(2, [reader(), Client::new([Op::Increment(1)])]),
        Config::new(2, [reader()]).crashes(1, CrashTargets::All),
        Config::new(2, [Client::new([Op::Increment(1)])]).views(1, 1).crashes(1, CrashTargets::All),
        Config::new(2, [Client::new([put("a"), Op::Get]).near(1)])
            .views(1, 1)
            .suspects([1])
            .slow_leases(0),
    ] {
        let model: ChainModel = config.node_model(Without(None), Pruning::On);
        let visited = Graph::of(&model);
        let all = Graph::of(&config.node_model(Without(None), Pruning::Steps));
        let beside_network = |state: &CheckedState<ProofActor, History>| {
            let System {
                actor_states,
                timers_set,
                clock,
                crashed,
                history,
                actor_storages,
                disks,
                ..
            } = &state.system;
            let mut hasher = DefaultHasher::new();
            (actor_states, timers_set, clock, crashed, history).hash(&mut hasher);
            (actor_storages, disks).hash(&mut hasher);
            state.crashes.hash(&mut hasher);
            hasher.finish()
        };
        let mut known: HashMap<u64, Vec<_>> = HashMap::new();
        for state in visited.states() {
            known.entry(beside_network(state)).or_default().push(&state.system.network);
        }
        let (mut count, mut less) = (0, 0);
        for state in all.states().filter(|state| !is_ahead(&state.system)) {
            let own: Vec<_> = state.system.network.iter().map(|it| model.one_of(it)).collect();
            let networks = known.get(&beside_network(state)).map_or(&[][..], Vec::as_slice);
            let covers = networks.iter().find(|all| own.iter().all(|it| all.contains(it)));
            let covering = covers.unwrap_or_else(|| panic!("{state:?} is not covered in {config}"));
            count += 1;
            less += usize::from(covering.iter().count() > own.len());
        }
        assert!(count > visited.states().count() && less > 0, "{count}, {less} in {config}");
    }
}

/// A scripted execution that reads at the middle replica, which has not yet committed an
/// acknowledged write.
const STALE: &str = "
    g0 > r0: Request                           // the put
    r0 > r1 > r2: Update; r0 > r1 > r2: Durable
    r2 > g0: Reply                             // a client knows that it happened
    g1 > r1: Request #1; r1 > g1: Reply #1     // another one reads, at the middle
";

#[test]
fn a_schedule_shows_what_a_mutant_does_and_gets_stuck_where_the_protocol_does_not() {
    let mutant = driven(STALE, Some(Mechanism::DirtyForwarded));
    let fell = mutant.fell.expect("the property falls");
    assert_eq!((fell.property, mutant.trace.steps.len()), (Claim::Linearizable.name(), 8));
    assert_eq!(mutant.trace.path.split('/').count(), 9);
    let intact = driven(STALE, None);
    assert!(intact.fell.is_none());
    let stuck = intact.stuck.expect("nobody replies");
    assert!(stuck.starts_with("step 8, `r1 > g1: Reply #1`, is not possible"), "{stuck}");
    assert!(stuck.contains("r1 > r2: ReadBatch"), "{stuck}");
}

/// With two required copies, the head dies with an unsynced update, and can be removed only after
/// another replica joins. So the tail must transfer its state, although only the head could
/// determine whether that update commits. The test is scripted, because an exhaustive search would
/// have too many states.
#[test]
fn a_dead_head_is_replaced_though_the_tail_cannot_ask_it() {
    let config = Config::new(2, [Client::new([Op::Increment(1)])])
        .copies(2)
        .joining(1)
        .views(1, 3)
        .suspects([0])
        .crashes(1, CrashTargets::Replica(0));
    let model = config.node_model(Without(None), Pruning::Steps);
    let schedule = "
        g0 > r0: Request; r0 > r1: Update; r0: crash
        r2 > c0: Report Join
        c0 > r1, r2: Install
        r2 > r1: Fetch
        r1 > r2: Rows
        r2 > r1: Caught
        r1 > c0: Report Ready
        c0 > r1, r2: Install
        c0: Suspect(r0); c0: Drive; c0: Expire(r0)
        c0 > r1, r2: Install
        r1 > r2: Update; r1 > r2: Durable
        r2 > g0: Reply
    ";
    let followed = follow(&model, &model.names(), schedule, Some(Claim::Linearizable.name()));
    assert!(followed.stuck.is_none(), "{:?}", followed.stuck);
}

#[test]
fn parts_of_messages_tell_them_apart() {
    let schedule = |part: &str| format!("g0 > r0: Request op: {part} & x");
    assert!(driven(&schedule("Put & SET"), None).stuck.is_none());
    assert!(driven(&schedule("Put & GET"), None).stuck.is_some());
    assert!(driven("g0 > r0: Req", None).stuck.is_some(), "names are whole");
}

#[test]
fn a_schedule_that_names_nobody_is_a_mistake() {
    let stuck = driven("r9: crash", None).stuck;
    assert_eq!(stuck.as_deref(), Some("`r9: crash`: the model has no actor `r9`"));
}

#[test]
fn a_schedule_names_a_message_as_released_or_by_its_meaning() {
    let entry = models::built_in().into_iter().find(|entry| entry.name == "batch-range");
    let config = Config { hears_late: true, ..entry.expect("a model of the chain").subject };
    let model = config.node_model(Without(None), Pruning::Off);
    let run = |schedule: &str| {
        let followed = follow(&model, &model.names(), schedule, None);
        assert_eq!(followed.stuck, None);
        followed.trace
    };
    let released = run("g0 > r0: Request op: Put(Batch(; r0 > r0: Durable; r0 > r1: Update Put");
    let names: Vec<_> = released.steps.iter().filter_map(|step| step.split(' ').nth(3)).collect();
    assert_eq!(names, ["WriteBatch", "Synced", "Update"]);
    let printed = released.steps.join("\n");
    assert!(!printed.contains("Put"), "{printed}");
    assert_eq!(run(&printed).path, released.path);
}

#[test]
fn a_reply_to_the_heads_probe_is_shown_and_followed_as_committed() {
    let config = Config::new(2, []).like_a_node().faulty(0, super::config::Fault::WentBack);
    let model = config.node_model(Without(None), Pruning::Steps);
    let run = |schedule: &str| {
        let followed = follow(&model, &model.names(), schedule, None);
        assert_eq!(followed.stuck, None);
        followed.trace.path
    };
    let path = run("r0 > r1: Unsure; r1 > r0: Durable");
    let picture = model.picture(&path).expect("the model has this path");
    let steps: Vec<_> = picture.steps().collect();
    assert!(steps[1].starts_with("r1 > r0: Committed {"), "{steps:?}");
    assert_eq!(run(&steps.join("\n")), path);
    let next = model.look(&run(steps[0])).expect("the model has this path").next;
    assert!(next.iter().any(|step| step.line == steps[1]), "{next:?}");
}
