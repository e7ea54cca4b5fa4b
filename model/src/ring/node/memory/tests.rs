use super::*;
use crate::coordinator;
use crate::release::Release;
use crate::ring::gateway::groups::tests::*;
use crate::ring::group::{KeyPrepare, MAX_VALUE_BYTES, PromiseKeys};
use crate::ring::msg::{Accept, Accepted, Behind, Held, Scan, Sweep};
use crate::ring::node::tests::{copy, promise as promised, tombstone, vote, vote_of_size};
use crate::ring::place::position;
use crate::ring::wire::GROUPS;
use crate::ring::{ActorState, Message, Timer, View};

const MIN_MARGIN: u64 = 4096;
const MAX_BYTES: usize = 4 << 20;
const MAX_UNSYNCED: usize = 16_384;

const SYNCED: Message = Message::Synced;

/// Asks for a promise of each key, and returns what the node sends.
fn ask(node: &mut Lone, keys: &[usize], n: u64) -> Vec<Message> {
    let part = |key: &usize| KeyPrepare { prepare: prepare(*key, n), known: None };
    let msg = Message::PrepareKeys(keys.iter().map(part).collect());
    node.hears(GATEWAY, msg).into_iter().map(|(_, msg)| msg).collect()
}

/// Returns the request slots of the promises that leave at once, and of those that wait.
fn timing(node: &mut Lone, keys: &[usize], n: u64) -> [Vec<u32>; 2] {
    let (mut lanes, mut delayed) = (<[Vec<u32>; 2]>::default(), Vec::new());
    for msg in ask(node, keys, n) {
        let waits = !node.actor.leaves_at_once(0.into(), GATEWAY.into(), &msg);
        if let Message::PromiseKeys(answer) = msg {
            assert!(answer != PromiseKeys { is_synced: !waits, ..PromiseKeys::default() });
            lanes[usize::from(waits)].extend(answer.promises.iter().map(|it| it.id.lane));
            delayed.extend(answer.delayed.iter().map(|it| it.0.lane));
        }
    }
    assert_eq!(delayed, lanes[1]);
    lanes
}

fn accept(key: usize, n: u64) -> Accept {
    Accept {
        id: id(key),
        key: KEYS[key].into(),
        ballot: ballot(n),
        content: content(1),
        rider: None,
    }
}

fn stored(node: &Lone, key: usize) -> Option<Register> {
    let key = kv::Key::from(KEYS[key]);
    let row = node.disk.as_ref()?.get(&Key::Register(position(&key), key))?;
    if let Row::Register(register) = row { Some(register) } else { None }
}

fn memory(node: &Lone) -> &Memory {
    let ActorState::Node(state) = &node.state else { panic!("it has a store") };
    &state.memory
}

fn ceiling(node: &Lone) -> Option<u64> {
    Memory::ceiling_in(|key| node.disk.as_ref()?.get(key)).map(|ballot| ballot.n)
}

/// Starts a node that has lost a promise of `z` in a crash.
fn restarted(held: &[(usize, Register)]) -> Lone {
    let mut node = node(held);
    ask(&mut node, &[2], 9);
    node.restart();
    node
}

#[test]
fn promises_are_saved_until_the_level_of_groups_and_then_stay_in_memory() {
    let mut node = node_at(GROUPS - 1, &[(0, vote(1))]);
    let sent = node.hears(GATEWAY, Message::Prepare(prepare(0, 2)));
    assert_eq!((sent.len(), ceiling(&node), memory(&node).summary()), (1, None, None));
    assert_eq!(timing(&mut node, &[0], 2), [vec![], vec![0]], "it tracks no saves");
    assert_eq!(node.hears(CLIENT, Message::Level(GROUPS)), [(0, SYNCED)]);
    assert!(node.ignores(CLIENT, Message::Level(GROUPS)));
    assert_eq!(timing(&mut node, &[0], 2), [vec![], vec![0]], "that save may not be synced");
    ask(&mut node, &[0, 1], 3);
    node.hears(GATEWAY, Message::Prepare(prepare(0, 4)));
    assert_eq!((stored(&node, 0).unwrap().promised, stored(&node, 1)), (ballot(2), None));
    let bytes = 2 * (OVERHEAD + 1) + 1;
    assert_eq!(memory(&node).summary().map(|it| (it.0.n, it.1)), Some((3 + MIN_MARGIN, bytes)));
    assert!(matches!(ask(&mut node, &[0], 3)[..], [Message::Refuse(_)]));

    let sent = node.hears(GATEWAY, Message::AcceptKeys(vec![accept(0, 4), accept(1, 3)]));
    let votes = [(0, 4), (1, 3)].map(|(key, n)| Accepted { id: id(key), ballot: ballot(n) });
    assert_eq!(sent, [(GATEWAY, Message::AcceptedKeys(votes.into()))]);
    assert_eq!([0, 1].map(|key| stored(&node, key).unwrap().accepted.n), [4, 3]);
    assert_eq!((memory(&node).registers.len(), memory(&node).bytes), (0, 0));
}

#[test]
fn a_node_without_memory_saves_promises_at_every_level() {
    let mut node = node_at(1, &[]);
    let Actor::Node(actor) = node.actor else { panic!("it is a node") };
    node.actor = Actor::Node(actor.without_memory());
    node.hears(CLIENT, Message::Level(GROUPS));
    node.hears(GATEWAY, Message::Prepare(prepare(0, 2)));
    assert_eq!((stored(&node, 0).unwrap().promised, ceiling(&node)), (ballot(2), None));
}

#[test]
fn promises_that_a_timer_saves_are_followed_by_a_sync() {
    let mut node = node(&[]);
    ask(&mut node, &[0], 1);
    while !node.hears(0, SYNCED).is_empty() {}
    let sent = [(); 2].map(|()| node.fires(Timer::Sweep)).concat();
    assert_eq!((stored(&node, 0).unwrap().promised, sent), (ballot(1), vec![(0, SYNCED)]));
}

#[test]
fn a_save_of_a_sweep_is_followed_by_a_sync() {
    let mut node = node(&[(0, tombstone(1))]);
    while !node.hears(0, SYNCED).is_empty() {}
    let ActorState::Node(state) = &mut node.state else { panic!("it has a store") };
    state.view = View::stable(2, crate::ring::Ring::of([1, 2, 3].map(Id::from)));
    assert_eq!(node.fires(Timer::Sweep), [(0, SYNCED)], "it forgets a tombstone that has moved");
}

#[test]
fn a_promise_waits_only_for_the_syncs_of_what_it_reports() {
    let mut node = node(&[]);
    ask(&mut node, &[2], 1);
    assert_eq!(node.hears(0, SYNCED), [(0, SYNCED)], "the ceiling's save follows the level");
    assert!(node.ignores(1, SYNCED), "only its own counts");
    assert_eq!(timing(&mut node, &[0], 1), [vec![], vec![0]]);
    assert_eq!(node.hears(0, SYNCED), []);
    assert_eq!(timing(&mut node, &[0, 1], 2), [vec![0, 1], vec![]]);

    for key in [0, 1] {
        let sent = node.hears(GATEWAY, Message::Accept(accept(key, 2)));
        assert_eq!(sent.contains(&(0, SYNCED)), key == 0);
    }
    assert_eq!(timing(&mut node, &[0, 1, 2], 3), [vec![2], vec![0, 1]]);
    assert_eq!(node.hears(0, SYNCED), [(0, SYNCED)]);
    assert_eq!(timing(&mut node, &[0, 1], 4), [vec![0], vec![1]]);
    node.hears(0, SYNCED);

    let order = Message::Belong(crate::ring::msg::Belong { wanted: false });
    assert_eq!(node.hears(9, order), [(0, SYNCED)]);
    assert_eq!(timing(&mut node, &[0], 5), [vec![], vec![0]]);
}

#[test]
fn the_margin_of_the_ceiling_follows_the_pace_of_the_ballots() {
    let mut node = node(&[(0, vote(1))]);
    let raise = |node: &mut Lone, n| {
        ask(node, &[0], n);
        ceiling(node).unwrap() - n
    };
    assert_eq!(raise(&mut node, 2), MIN_MARGIN);
    assert_eq!(raise(&mut node, MIN_MARGIN + 1), 1);
    assert_eq!(raise(&mut node, MIN_MARGIN + 2), 2 * MIN_MARGIN);
    node.fires(Timer::Sweep);
    assert_eq!(raise(&mut node, 1 << 20), 2 * MIN_MARGIN);
    let margins = (1..30).map(|n| raise(&mut node, n << 40));
    assert_eq!(margins.last(), Some(1 << 32));
}

#[test]
fn after_a_crash_the_ceiling_counts_as_promised_for_every_key() {
    let (mut node, fence) = (restarted(&[(0, vote(1))]), 9 + MIN_MARGIN);
    assert_eq!(memory(&node).fence().n, fence);
    for msg in [Message::Prepare(prepare(1, fence - 1)), Message::Accept(accept(0, fence - 1))] {
        let sent = node.hears(GATEWAY, msg);
        assert!(matches!(&sent[..], [(_, Message::Refuse(it))] if it.promised.n == fence));
    }
    assert_eq!(timing(&mut node, &[0], fence), [vec![], vec![0]]);
}

#[test]
fn below_the_fence_a_tombstone_is_written_again_and_a_copy_is_no_vote() {
    let rewrite =
        |key: usize| (CLIENT, Message::Rewrite(Behind { epoch: 1, key: KEYS[key].into() }));
    let Register { accepted: ballot, content, .. } = tombstone(5);
    let mut node = restarted(&[(0, tombstone(5))]);
    assert!(node.fires(Timer::Sweep).contains(&rewrite(0)));
    for other in [1, 2] {
        node.hears(other, Message::Held(Held { epoch: 1, key: "x".into(), ballot }));
    }
    assert_eq!(stored(&node, 0), Some(tombstone(5)));

    let mut node = restarted(&[(0, Register { voted: false, ..tombstone(5) })]);
    for key in [0, 1] {
        let sweep = Sweep { epoch: 1, key: KEYS[key].into(), ballot, content: content.clone() };
        assert_eq!(node.hears(1, Message::Sweep(sweep)), [rewrite(key)]);
    }

    let scan = Message::Scan(Scan { epoch: 1, ticket: 1, after: None, limit: 9 });
    let page = |mut node: Lone| node.hears(CLIENT, scan.clone());
    assert_eq!(page(self::node(&[(0, copy(5))])), page(restarted(&[(0, vote(5))])));
    assert_ne!(page(restarted(&[(0, copy(5))])), page(restarted(&[(0, vote(5))])));
}

#[test]
fn promises_are_stored_before_a_step_that_reads_them_there() {
    let install = |epoch| {
        let view = View { epoch, ..view() };
        Message::Views(coordinator::Msg::Install(coordinator::msg::Install { view }))
    };
    let scan = Message::Scan(Scan { epoch: 1, ticket: 1, after: None, limit: 9 });
    let behind = Message::Behind(Behind { epoch: 1, key: "y".into() });
    for (msg, stores) in [
        (Some(install(1)), false),
        (Some(install(2)), true),
        (Some(scan), true),
        (Some(behind), false),
        (None, true),
    ] {
        let mut node = node(&[(0, vote(1))]);
        ask(&mut node, &[0], 2);
        (0..2).for_each(|_| drop(node.hears(0, SYNCED)));
        let sent = match msg {
            Some(msg) => node.hears(1, msg),
            None => node.fires(Timer::Sweep),
        };
        assert_eq!(stored(&node, 0).unwrap().promised == ballot(2), stores);
        assert_eq!((sent.contains(&(0, SYNCED)), memory(&node).bytes == 0), (stores, stores));
    }
}

#[test]
fn an_empty_register_in_the_store_always_has_the_newest_promise() {
    let mut node = node(&[(0, promised(1))]);
    for n in [2, 3] {
        assert_eq!(timing(&mut node, &[0, 1], n), [vec![], vec![0, 1]]);
        assert_eq!((stored(&node, 0).unwrap().promised, stored(&node, 1)), (ballot(n), None));
        node.hears(0, SYNCED);
    }
}

#[test]
fn memory_is_bounded() {
    for (bytes, is_stored) in [(MAX_BYTES - OVERHEAD - 2, false), (MAX_BYTES - OVERHEAD - 1, true)]
    {
        let mut node = node(&[(0, vote_of_size(1, bytes)), (1, vote(1))]);
        ask(&mut node, &[1], 2);
        node.fires(Timer::Sweep);
        (0..3).for_each(|_| drop(node.hears(0, SYNCED)));
        assert_eq!(timing(&mut node, &[0], 2)[1].len(), usize::from(is_stored));
        assert_eq!(stored(&node, 0).unwrap().promised == ballot(2), is_stored);
    }
    let mut memory = Memory { ceiling: Some(Ballot::default()), ..Memory::default() };
    for at in 0..=MAX_UNSYNCED as u64 {
        assert!(memory.is_synced(u64::MAX));
        memory.accept(at, &"x".into(), &Limits::default());
    }
    assert!(!memory.is_synced(u64::MAX) && memory.unsynced[1].positions.len() == MAX_UNSYNCED);
}

#[test]
fn a_promise_leaves_out_a_content_that_is_known_or_large() {
    let sizes = [1, MAX_VALUE_BYTES, MAX_VALUE_BYTES + 1];
    let mut node = node(&[0, 1, 2].map(|key| (key, vote_of_size(1, sizes[key]))));
    let known = [vote(1).accepted, ballot(1), ballot(1)];
    let all = (0..3).map(|key| KeyPrepare { prepare: prepare(key, 2), known: Some(known[key]) });
    let sent = node.hears(GATEWAY, Message::PrepareKeys(all.collect()));
    let Message::PromiseKeys(late) = &sent[1].1 else { panic!("{sent:?}") };
    assert!(late.promises.iter().map(|it| it.content.is_some()).eq([false, true, false]));
}

#[test]
fn a_group_of_another_epoch_gets_the_view_once() {
    let mut node = node(&[]);
    let ActorState::Node(state) = &mut node.state else { panic!("it has a store") };
    state.view.epoch = 2;
    assert!(matches!(ask(&mut node, &[0, 1], 1)[..], [Message::Views(_)]));
}

#[test]
fn a_node_that_stops_saves_its_promises_and_keeps_only_its_old_fence() {
    const STOPPING: Message = Message::Stopping;
    let mut unused = node(&[]);
    assert_eq!((unused.hears(CLIENT, STOPPING), ceiling(&unused)), (vec![], None));
    for mut node in [node(&[]), restarted(&[])] {
        let (fence, high) = (memory(&node).fence(), 1 << 20);
        ask(&mut node, &[0], high);
        node.hears(CLIENT, STOPPING);
        assert!(node.ignores(CLIENT, STOPPING));
        assert_eq!(timing(&mut node, &[1], high), [vec![], vec![1]]);
        node.restart();
        assert_eq!(memory(&node).fence(), fence);
        assert_eq!([0, 1].map(|key| stored(&node, key).unwrap().promised), [ballot(high); 2]);
    }
}

#[test]
fn no_sync_is_tracked_below_the_level_of_groups() {
    let sent = node_at(GROUPS - 1, &[]).hears(GATEWAY, Message::Accept(accept(0, 1)));
    assert!(matches!(sent[..], [(GATEWAY, Message::Accepted(_))]), "{sent:?}");
}

#[test]
fn a_refused_key_leaves_the_others_their_own_timing() {
    let mut node = node(&[]);
    ask(&mut node, &[0], 9);
    (0..2).for_each(|_| drop(node.hears(0, SYNCED)));
    node.hears(GATEWAY, Message::Accept(accept(1, 1)));
    assert_eq!(timing(&mut node, &[0, 1], 2), [vec![], vec![1]]);
}

#[test]
fn a_mutant_lacks_only_its_rule() {
    let memory =
        Memory { fence: ballot(5), rules: Some(Rule::PurgeFenced).into(), ..Memory::default() };
    let bounds = [Rule::PurgeFenced, Rule::CopyFenced].map(|it| memory.bound(&promised(1), it).n);
    assert_eq!(bounds, [1, 5]);
}
