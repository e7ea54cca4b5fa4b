//! Small rings whose clients write or read in groups, and whose nodes keep promises in memory.

use super::System;
use crate::claim::Claim;
use crate::refinement::REFINES;
use crate::ring::actor::{Actor, Model};
use crate::ring::groups::{SMALL, Variant, model};
use crate::ring::invariants::{self, ON_DISK};
use crate::ring::world::DEFAULT_RECENT;
use crate::ring::world::access::{Access, StateOf, finished};
use crate::ring::{Client, Config, Mortal, Planted};
use chainring_model::internal::Rule;
use chainring_model::internal::{Limits, promised_by_quorum};
use chainring_model::kv::Op;
use chainring_model::ring::{ActorState, Ballot, Memory, Message, Timer};
use chainring_model::store::Store;
use stateright::Property;
use stateright::actor::{ActorModelAction, Envelope};

type Searched = StateOf<Actor>;

const COUNT: Op = Op::Increment(1);

pub(super) fn systems() -> Vec<System> {
    let mut all = Vec::from(of_memory());
    all.extend(of_levels_and_limits());
    all.extend(of_rare_inputs());
    all
}

fn of_memory() -> [System; 6] {
    use Rule::*;
    [
        System::new(
            "group-writes",
            "3 nodes with slow disks, of which 1 crashes once; 1 group that writes a key which \
             they have, and a new one; 1 attempt; no resend",
            writes,
            &[],
        ),
        System::new(
            "group-rivals",
            "1 node with a slow disk, which crashes once; 2 gateways write 1 key, with 2 attempts",
            rivals,
            &[
                ("a restarted node has no fence", AcceptFenced, Claim::Linearizable.name()),
                ("a promise leaves before its ceiling is synced", CeilingSynced, ON_DISK),
                ("a promise reports a vote that is not synced", RegisterSynced, ON_DISK),
            ],
        ),
        System::new(
            "group-stop",
            "1 node, which is told that it stops, and crashes twice; 2 gateways write 1 key; 1 \
             attempt; no resend",
            stop,
            &[(
                "a node lowers its ceiling with promises in memory",
                SavedAtStop,
                Claim::Linearizable.name(),
            )],
        ),
        System::new(
            "group-crash",
            "2 nodes with slow disks, of which 1 crashes once; 2 gateways write 1 key, one of \
             them without a group; 1 attempt; no resend",
            crash,
            &[],
        ),
        System::new(
            "group-repair",
            "2 nodes, of which 1 lacks a key, and is told to compare at once; 1 write; 1 attempt; \
             no resend",
            repair,
            &[],
        ),
        System::new(
            "group-purge",
            "2 nodes, of which 1 crashes once; a tombstone is copied and purged beside a write; 1 \
             attempt; no resend",
            purge,
            &[
                ("a tombstone below the fence is purged", PurgeFenced, REFINES),
                ("a copy below the fence counts as held", CopyFenced, REFINES),
            ],
        ),
    ]
}

fn of_levels_and_limits() -> [System; 3] {
    [
        System::new(
            "group-upgrade",
            "1 node with a slow disk, which crashes once; it and 1 of 2 gateways learn of the \
             feature level at any time; 3 writes of 1 key; 1 attempt; no resend",
            upgrade,
            &[],
        ),
        System::new(
            "group-downgrade",
            "1 node below the feature level of groups, which restarts once as an earlier release; \
             2 gateways above that level write 1 key; 1 attempt; no resend",
            downgrade,
            &[("promises stay in memory below their level", (), Claim::Linearizable.name())],
        ),
        System::new(
            "group-limits",
            "1 node with a slow disk, which crashes once; 2 groups of 2 keys; 1 content is too \
             large for a group, and 2 keys cross each other limit; 1 attempt; no resend",
            limits,
            &[],
        ),
    ]
}

fn of_rare_inputs() -> [System; 5] {
    [
        System::new(
            "group-reads",
            "3 nodes, of which 1 has only a copy of a key; 1 group that reads this key and an \
             absent one, and whose keys may go on alone; 1 attempt",
            reads,
            &[],
        ),
        System::new(
            "group-large",
            "3 nodes, of which the gateway's has an older value that fits a group, and the others \
             a newer one that does not; 1 write; 2 attempts; no resend",
            large,
            &[],
        ),
        System::new(
            "group-absent",
            "3 nodes; 1 group of a new key, whose wait for all promises may end, and of a key whose \
             large value only the other nodes have; 1 attempt; no resend",
            absent,
            &[],
        ),
        System::new(
            "group-unsynced",
            "1 node with a slow disk, which crashes once and tracks 1 unsynced key; 1 group of 2 \
             keys, and a rival on each; 1 attempt; no resend",
            unsynced,
            &[],
        ),
        System::new(
            "group-fence",
            "1 node, which crashes twice, and is told that it stops; 3 writes of 1 key, one after \
             the other; no resend",
            fence,
            &[],
        ),
    ]
}

/// Adds the properties and the bounds that all these models have.
fn searched(config: &Config, variant: Variant) -> Model {
    let model =
        model(config, variant).slow_disks(config.mortal().into_iter().filter(|_| config.syncs));
    let properties = [
        invariants::linearizable(),
        invariants::one_lineage::<_, DEFAULT_RECENT>(),
        invariants::held::<_, DEFAULT_RECENT>(),
        invariants::at_most_once::<_, DEFAULT_RECENT>(),
        invariants::durable(),
        invariants::promises_on_disk(),
        Property::sometimes("all operations return", finished),
    ];
    properties.into_iter().fold(model, Model::property)
}

fn lacking(without: Option<Rule>) -> Variant<'static> {
    Variant { without, ..Variant::default() }
}

fn without_resends(model: Model) -> Model {
    model.scope(|_, action| !matches!(action, ActorModelAction::Timeout(_, Timer::Resend(_))))
}

fn restarts_with_fence() -> Property<Model> {
    Property::sometimes("a node restarts with a fence", |_, state: &Searched| {
        let mut states = state.system.states();
        states.any(|it| matches!(it, ActorState::Node(it) if it.memory.fence() > Ballot::default()))
    })
}

fn shares_a_proposal() -> Property<Model> {
    Property::sometimes("two keys share a proposal", |_, state: &Searched| {
        state.system.messages().any(|it| it.msg.proposals().len() == 2)
    })
}

fn writes(without: Option<Rule>) -> Model {
    let mut client = Client::new(0, [COUNT]);
    client.ops.push(("y".into(), COUNT));
    let config = Config::new([client]).planted(0..3, Planted::value(0, "1")).attempts(1);
    let config = config.crashes(1, Mortal::Nodes).syncs();
    without_resends(searched(&config, lacking(without))).property(shares_a_proposal())
}

fn rivals(without: Option<Rule>) -> Model {
    let config = Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT])));
    let config = Config { nodes: 1, ring: vec![0], ..config }.crashes(1, Mortal::Nodes).syncs();
    searched(&config, lacking(without)).property(restarts_with_fence())
}

pub(crate) fn stop(without: Option<Rule>) -> Model {
    let config = Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT]))).attempts(1);
    let config = Config { nodes: 1, ring: vec![0], ..config }.crashes(2, Mortal::Nodes).syncs();
    let (src, dst, msg) = (1.into(), 0.into(), Message::Stopping);
    let model = searched(&config, lacking(without)).in_flight([Envelope { src, dst, msg }]);
    without_resends(model).property(restarts_with_fence())
}

pub(crate) fn repair(without: Option<Rule>) -> Model {
    let config = Config::new([Client::new(0, [COUNT])]).of_two().attempts(1);
    let config = config.planted([0], Planted::value(0, "1")).repairs([1]);
    let msg = Message::CompareNow;
    let told = Envelope { src: 2.into(), dst: 1.into(), msg };
    without_resends(searched(&config, lacking(without)).in_flight([told]))
}

fn crash(without: Option<Rule>) -> Model {
    let config = Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT]))).attempts(1);
    let config = config.of_two().crashes(1, Mortal::Nodes).syncs();
    without_resends(searched(&config, Variant { single: &[1], ..lacking(without) }))
        .property(restarts_with_fence())
}

fn purge(without: Option<Rule>) -> Model {
    let config = Config::new([Client::new(0, [COUNT])]).of_two().attempts(1).sweeps();
    let config = config.planted([0], Planted::tombstone(1)).crashes(1, Mortal::Nodes);
    without_resends(searched(&config, lacking(without))).property(restarts_with_fence())
}

pub(crate) fn upgrade(without: Option<Rule>) -> Model {
    let config = Config::new([Client::new(0, [COUNT, COUNT]), Client::new(1, [COUNT])]).attempts(1);
    let config = Config { nodes: 1, ring: vec![0], ..config }.crashes(1, Mortal::Nodes).syncs();
    let is_understood = Property::always("a gateway keeps to its level", |_, state: &Searched| {
        let Some(ActorState::Gateway(gateway)) = state.system.states().nth(1) else { return true };
        state.system.messages().all(|it| it.src != 1.into() || it.msg.level() <= gateway.level)
    });
    let has_learned = Property::sometimes("a gateway begins to send groups", |_, it: &Searched| {
        it.system.messages().any(|it| it.src == 1.into() && it.msg.level() > 1)
    });
    without_resends(searched(&config, Variant { behind: &[0, 1], ..lacking(without) }))
        .property(is_understood)
        .property(has_learned)
        .property(restarts_with_fence())
}

/// The mutant's replica starts at the level of groups, although its process has not stored that.
fn downgrade(mutant: Option<()>) -> Model {
    let config = Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT]))).attempts(1);
    let config = Config { nodes: 1, ring: vec![0], ..config }.crashes(1, Mortal::Nodes).syncs();
    let behind: &[usize] = if mutant.is_some() { &[] } else { &[0] };
    without_resends(searched(&config, Variant { behind, is_downgraded: true, ..lacking(None) }))
}

fn limits(without: Option<Rule>) -> Model {
    let mut client = Client::new(0, []);
    client.ops = ["x", "y", "x", "z"].map(|key| (key.into(), COUNT)).into();
    let config = Config { nodes: 1, ring: vec![0], ..Config::new([client]) };
    let config = config.planted([0], Planted::value(0, "9"));
    let config = config.attempts(1).crashes(1, Mortal::Nodes).syncs();
    let is_too_large = Property::sometimes("a content travels alone", |_, state: &Searched| {
        state.system.messages().any(|it| matches!(it.msg, Message::Prepare(_)))
    });
    without_resends(searched(&config, Variant { limits: SMALL, ..lacking(without) }))
        .property(is_too_large)
        .property(restarts_with_fence())
}

fn large(without: Option<Rule>) -> Model {
    let config = Config::new([Client::new(0, [COUNT])]).attempts(2);
    let config =
        config.planted([0], Planted::value(0, "1")).planted([1, 2], Planted::value(1, "22"));
    without_resends(searched(&config, Variant { limits: SMALL, ..lacking(without) }))
}

pub(crate) fn reads(without: Option<Rule>) -> Model {
    let ops = ["x", "y"].map(|key| (key.into(), Op::Get)).into();
    let config = Config::new([Client { ops, ..Client::new(0, []) }]).attempts(1);
    let value = Planted::value(0, "1");
    let config = config.planted([0, 2], value).planted([1], value.copied());
    let asks_spare = Property::sometimes("a group asks a third node", |_, state: &Searched| {
        let mut messages = state.system.messages();
        messages.any(|it| it.dst == 2.into() && matches!(it.msg, Message::ReadKeys(_)))
    });
    // Only the group's timer fires.
    searched(&config, lacking(without)).property(asks_spare).scope(|system, action| {
        let ActorModelAction::Timeout(id, Timer::Resend(lane)) = action else { return true };
        let state = system.states().nth(usize::from(*id));
        matches!(state, Some(ActorState::Gateway(it)) if it.groups.contains_key(lane))
    })
}

fn absent(without: Option<Rule>) -> Model {
    let ops = ["x", "y"].map(|key| (key.into(), COUNT)).into();
    let config = Config::new([Client { ops, ..Client::new(0, []) }]).attempts(1);
    // Only a configuration with every feature awaits promises. The scope leaves the others idle.
    let config = config.planted([1, 2], Planted::value(0, "22")).shipped([]);
    let limits = Limits { grouped_bytes: 1, ..Limits::default() };
    let has_late = Property::sometimes("a replica is late", |_, state: &Searched| {
        let mut states = state.system.states();
        states.any(|it| matches!(it, ActorState::Gateway(it) if !it.late.is_empty()))
    });
    let model = searched(&config, Variant { limits, ..lacking(without) }).property(has_late);
    model.scope(|system, action| match action {
        ActorModelAction::Timeout(id, timer) => match system.states().nth(usize::from(*id)) {
            Some(ActorState::Gateway(gateway)) => promised_by_quorum(gateway, *timer).is_some(),
            _ => false,
        },
        _ => true,
    })
}

fn unsynced(without: Option<Rule>) -> Model {
    let on_both = |gateway| {
        let ops = ["x", "y"].map(|key| (key.into(), COUNT)).into();
        Client { ops, ..Client::new(gateway, []) }
    };
    let config = Config { nodes: 1, ring: vec![0], ..Config::new([0, 1].map(on_both)) };
    let config = config.attempts(1).crashes(1, Mortal::Nodes).syncs();
    let limits = Limits { unsynced_registers: 1, ..Limits::default() };
    without_resends(searched(&config, Variant { limits, ..lacking(without) }))
        .property(shares_a_proposal())
}

fn fence(without: Option<Rule>) -> Model {
    let config =
        Config { nodes: 1, ring: vec![0], ..Config::new([Client::new(0, [COUNT, COUNT, COUNT])]) };
    let config = config.crashes(2, Mortal::Nodes);
    let told = Envelope { src: 1.into(), dst: 0.into(), msg: Message::Stopping };
    let is_kept = Property::always("a node keeps its fence", |_, state: &Searched| {
        let Some(ActorState::Node(node)) = state.system.states().next() else { return true };
        Memory::ceiling_in(|key| node.store.get(key)).unwrap_or_default() >= node.memory.fence()
    });
    without_resends(searched(&config, lacking(without)).in_flight([told]))
        .property(is_kept)
        .property(restarts_with_fence())
}
