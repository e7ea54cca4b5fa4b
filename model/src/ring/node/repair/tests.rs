use super::*;
use crate::kv::Value;
use crate::ring::{ActorState, Content, Floors, Ring, Timeouts, View};
use crate::store::MapStore;
use crate::tests::{Sent, Solo};
use std::collections::VecDeque;
use std::sync::Arc;

type Ours = Actor<MapStore<Key, Row>>;

const BYTES: usize = 100;

const CIRCLE: Slice = Slice { after: None, upto: None };

fn register(n: u64, bytes: usize) -> Register {
    let accepted = Ballot { epoch: 1, n, gateway: Id::from(99), incarnation: 1 };
    let content = Content { version: n, value: Some(vec![b'v'; bytes].into()), recent: vec![] };
    Register { promised: accepted, accepted, voted: true, content }
}

fn name(number: usize) -> kv::Key {
    kv::Key::from(format!("key:{number}").as_str())
}

/// Returns a register that has promised a ballot, and accepted none.
fn promise() -> Register {
    Register { promised: register(1, 0).promised, ..Register::missing(&Floors::default()) }
}

fn cursor(key: &kv::Key) -> At {
    (position(key), key.clone())
}

/// Returns `count` keys in ring order.
fn names(count: usize) -> Vec<kv::Key> {
    let mut keys: Vec<_> = (0..count).map(name).collect();
    keys.sort_by_cached_key(cursor);
    keys
}

fn stable(nodes: usize) -> View {
    View::stable(1, Ring::of((0..nodes).map(Id::from)))
}

/// Returns a key that all nodes of a ring of four replicate, except `node`.
fn key_without(node: usize) -> kv::Key {
    let view = stable(4);
    let fits = |key: &kv::Key| !view.replicas(position(key)).contains(&Id::from(node));
    (0..100).map(name).find(fits).expect("a quarter of the keys fits")
}

/// Starts a node with these registers.
fn start(id: usize, view: View, held: impl IntoIterator<Item = (kv::Key, Register)>) -> Solo<Ours> {
    let mut store = MapStore::default();
    Node::init(&mut store, view);
    for (key, register) in held {
        Node::plant(&mut store, &key, register);
    }
    Solo::start(Actor::Node(Node::new(16, Timeouts::default())), id, store)
}

/// Returns a register for each key, written in ballot 1, as in this module's message helpers.
fn written(keys: &[kv::Key]) -> impl Iterator<Item = (kv::Key, Register)> {
    keys.iter().map(|key| (key.clone(), register(1, BYTES)))
}

fn listed(keys: &[kv::Key]) -> Vec<Listed> {
    written(keys)
        .map(|(key, held)| Listed { key, accepted: held.accepted, is_live: true })
        .collect()
}

fn slice(after: Option<&kv::Key>, upto: Option<&kv::Key>) -> Slice {
    Slice { after: after.map(cursor), upto: upto.map(cursor) }
}

fn compare(slice: &Slice, keys: &[kv::Key]) -> Message {
    let mut digest = Digest::default();
    listed(keys).iter().for_each(|row| digest.add(row));
    Message::Compare(Compare { epoch: 1, slice: slice.clone(), digest })
}

fn compared(slice: &Slice, keys: Option<&[kv::Key]>, looked: Option<&kv::Key>) -> Message {
    let (rows, looked) = (keys.map(listed), looked.map(cursor));
    Message::Compared(Compared { epoch: 1, slice: slice.clone(), rows, looked })
}

fn want(keys: &[kv::Key], then: Option<&Slice>) -> Message {
    Message::Want(Want { epoch: 1, keys: keys.to_vec(), then: then.cloned() })
}

fn copies(keys: &[kv::Key], rest: &[kv::Key], then: Option<&Slice>) -> Message {
    let rows = written(keys).map(|(key, Register { accepted, voted, content, .. })| Copied {
        key,
        accepted,
        voted,
        content,
    });
    Message::Copies(Copies {
        epoch: 1,
        rows: rows.collect(),
        rest: rest.to_vec(),
        then: then.cloned(),
    })
}

fn behind(key: &kv::Key) -> Message {
    Message::Behind(Behind { epoch: 1, key: key.clone() })
}

fn state(node: &mut Solo<Ours>) -> &mut AcceptorState<MapStore<Key, Row>> {
    let ActorState::Node(state) = &mut node.state else { panic!("it runs") };
    state
}

fn held(node: &mut Solo<Ours>, key: &kv::Key) -> Register {
    state(node).register(position(key), key)
}

/// Fires the repair timer of a node in a two-node ring, and returns the slice that it compares.
fn next_slice(node: &mut Solo<Ours>) -> Slice {
    let sent = node.fires(Timer::Repair);
    let [(_, Message::Compare(compare))] = &sent[..] else { panic!("{sent:?}") };
    compare.slice.clone()
}

/// Starts a ring whose registers are given by `has(node, key)`.
fn net(
    nodes: usize,
    keys: usize,
    has: impl Fn(usize, usize) -> Option<Register>,
) -> Vec<Solo<Ours>> {
    let view = stable(nodes);
    let started = (0..nodes).map(|id| {
        let own = (0..keys).filter(|n| view.replicas(position(&name(*n))).contains(&Id::from(id)));
        start(id, view.clone(), own.filter_map(|n| Some((name(n), has(id, n)?))))
    });
    started.collect()
}

/// Runs one repair round of a node. Returns the number of messages, and the size of the largest.
fn round(net: &mut [Solo<Ours>], id: usize) -> (usize, usize) {
    let from = |src, sent: Sent<Ours>| sent.into_iter().map(move |(dst, msg)| (src, dst, msg));
    let (mut messages, mut largest) = (0, 0);
    loop {
        let mut under_way: VecDeque<_> = from(id, net[id].fires(Timer::Repair)).collect();
        while let Some((src, dst, msg)) = under_way.pop_front() {
            messages += 1;
            if let Message::Copies(Copies { rows, .. }) = &msg {
                largest = largest.max(rows.iter().map(|row| row.content.bytes()).sum());
            }
            under_way.extend(from(dst, net[dst].hears(src, msg)));
        }
        let walk = &state(&mut net[id]).walk;
        if walk.upto.is_none() && !walk.copied {
            return (messages, largest);
        }
    }
}

/// A peer's answer covers only part of the slice and has nothing to copy, for example because all
/// its ballots are below the highest purged ballot. The rest of the slice must still be compared.
#[test]
fn a_part_without_anything_missed_does_not_end_the_slice() {
    let mut node = start(0, stable(2), []);
    let sent = node.hears(1, compared(&CIRCLE, Some(&[]), Some(&name(1))));
    assert_eq!(sent, [(1, compare(&slice(Some(&name(1)), None), &[]))]);
}

/// In a ring of ten, one node has missed all writes, and another node has missed some.
#[test]
fn a_round_brings_whatever_was_missed_in_bounded_parts_and_as_copies() {
    const KEYS: usize = 20_000;
    let (empty, gappy) = (0, 1);
    let mut net = net(10, KEYS, |id, number| match id {
        id if id == empty => None,
        id if id == gappy && number % 7 == 0 => Some(register(1, BYTES)),
        _ => Some(register(2, BYTES)),
    });
    let view = stable(10);
    for id in [empty, gappy] {
        let (_, largest) = round(&mut net, id);
        assert!(largest > 0 && largest <= PART_BYTES + 2 * BYTES, "{largest} bytes");
        let own = |number: &usize| view.replicas(position(&name(*number))).contains(&id.into());
        for number in (0..KEYS).filter(own) {
            let Register { accepted, voted, .. } = held(&mut net[id], &name(number));
            assert_eq!(accepted, register(2, 0).accepted, "{number}");
            assert_eq!(voted, id == gappy && number % 7 != 0, "{number}");
        }
        let again = round(&mut net, id);
        assert_eq!(again.1, 0, "nothing is missing any more");
        assert!(again.0 < 400, "{} messages to find that out", again.0);
    }
}

#[test]
fn values_that_fill_a_message_come_one_after_the_other() {
    const LARGE: usize = PART_BYTES;
    let mut net = net(3, 20, |id, _| (id != 2).then(|| register(1, LARGE)));
    let (_, largest) = round(&mut net, 2);
    assert_eq!(largest, LARGE);
    for number in 0..20 {
        assert_eq!(held(&mut net[2], &name(number)).accepted, register(1, 0).accepted);
    }
}

#[test]
fn what_is_newer_here_or_below_the_floor_is_not_copied() {
    let mut net = net(3, 2, |id, number| {
        let is_newer_here = number == 0 && id == 2;
        (is_newer_here || id != 2).then(|| register(if is_newer_here { 9 } else { 3 }, 1))
    });
    state(&mut net[2]).floors.ballot = register(3, 0).accepted;
    round(&mut net, 2);
    assert_eq!(held(&mut net[2], &name(0)), register(9, 1));
    assert_eq!(held(&mut net[2], &name(1)).accepted, Ballot::default());
    state(&mut net[2]).floors.ballot = register(2, 0).accepted;
    round(&mut net, 2);
    let Register { accepted, promised, voted, content } = held(&mut net[2], &name(1));
    assert_eq!((accepted, promised), (register(3, 0).accepted, register(3, 0).accepted));
    assert_eq!((voted, content.value), (false, Some(Value::from(vec![b'v']))));
}

#[test]
fn the_floor_does_not_keep_a_copy_from_replacing_an_older_register() {
    let mut node = start(0, stable(2), [(name(0), register(0, BYTES))]);
    state(&mut node).floors.ballot = register(5, 0).accepted;
    node.hears(1, copies(&[name(0)], &[], None));
    assert_eq!(held(&mut node, &name(0)), Register { voted: false, ..register(1, BYTES) });
}

#[test]
fn a_node_compares_slice_after_slice_and_rests_after_the_last() {
    let keys = names(SLICE_ROWS + 1);
    let (first, second) = keys.split_at(SLICE_ROWS);
    let mut node = start(0, stable(2), written(&keys));
    for _round in 0..2 {
        assert_eq!(node.fires(Timer::Repair), [(1, compare(&slice(None, first.last()), first))]);
        assert_eq!(node.timer(&Timer::Repair), Some(Timeouts::default().slice));
        assert_eq!(node.fires(Timer::Repair), [(1, compare(&slice(first.last(), None), second))]);
        assert_eq!(node.timer(&Timer::Repair), Timeouts::default().repair);
    }
}

#[test]
fn large_values_make_a_slice_short() {
    let (keys, large) = (names(3), register(1, SLICE_BYTES / 2));
    let mut node = start(0, stable(2), keys.iter().map(|key| (key.clone(), large.clone())));
    assert_eq!(next_slice(&mut node), slice(None, Some(&keys[1])));
}

#[test]
fn copies_make_a_node_compare_the_same_slice_again_but_not_for_ever() {
    let mut keys = names(usize::from(MAX_REPEATS) + 2);
    let end = keys.pop().expect("there are keys");
    let mut node = start(0, stable(2), [(end.clone(), register(1, SLICE_BYTES))]);
    let first = next_slice(&mut node);
    let (missed, last) = keys.split_at(MAX_REPEATS.into());
    for one in missed.chunks(1) {
        node.hears(1, copies(one, &[], None));
        assert_eq!(next_slice(&mut node), first);
    }
    node.hears(1, copies(last, &[], None));
    assert_eq!(next_slice(&mut node), slice(Some(&end), None));
}

#[test]
fn only_copies_of_its_slice_keep_a_node_there() {
    let keys = names(4);
    let at = |cursor: usize| Some((position(&keys[cursor]), keys[cursor].clone()));
    for (key, stays) in keys.chunks(1).zip([false, true, true, false]) {
        let mut node = start(0, stable(2), []);
        state(&mut node).walk =
            RepairCursor { from: at(0), upto: at(2), ..RepairCursor::default() };
        node.hears(1, copies(key, &[], None));
        assert_eq!(next_slice(&mut node).after, at(if stays { 0 } else { 2 }), "{key:?}");
    }
}

#[test]
fn after_its_first_round_a_node_walks_slowly_until_a_copy_comes() {
    const SLICES: usize = 16;
    let keys = names((SLICES - 1) * SLICE_ROWS + 2);
    let mut node = start(0, stable(2), written(&keys[1..]));
    let usual = Timeouts::default().slice;
    let round = |node: &mut Solo<Ours>, is_slow: bool, begins: bool| {
        for number in 0..SLICES {
            let times = slowdown(&next_slice(node));
            assert_eq!(state(node).walk.begins_round(), begins && number == 0);
            if number + 1 < SLICES {
                let times = if is_slow { times } else { 1 };
                assert_eq!(
                    node.timer(&Timer::Repair),
                    Some(usual.start * times..usual.end * times)
                );
                assert_eq!(times > 1, is_slow);
            }
        }
    };
    round(&mut node, false, true);
    round(&mut node, true, true);
    next_slice(&mut node);
    node.hears(1, copies(&keys[..1], &[], None));
    round(&mut node, false, false);
    next_slice(&mut node);
    state(&mut node).walk.copied = true;
    next_slice(&mut node);
    assert_eq!(state(&mut node).walk.again, 1);
}

#[test]
fn a_slow_walk_is_the_slower_the_more_slices_there_are() {
    let at = |at: u64| Some((at, name(0)));
    let of = |slices: u64| {
        slowdown(&Slice { after: at(1 << 62), upto: at((1 << 62) + u64::MAX / slices) })
    };
    assert_eq!([2, 7, 8, 12, 64, 1000].map(of), [1, 1, 2, 3, 16, 16]);
    assert_eq!(slowdown(&CIRCLE), 1);
    assert_eq!(slowdown(&Slice { after: None, upto: at(u64::MAX / 8) }), 2);
    assert_eq!(slowdown(&Slice { after: at(5), upto: at(5) }), 16);
}

#[test]
fn a_copy_cuts_the_rest_between_rounds_short() {
    let mut node = start(0, stable(2), []);
    assert_eq!(next_slice(&mut node), CIRCLE);
    node.hears(1, copies(&[name(0)], &[], None));
    assert_eq!(node.timer(&Timer::Repair), Some(Timeouts::default().slice));
}

#[test]
fn the_walk_waits_for_its_own_copies_and_not_for_those_that_reads_bring() {
    let mut node = start(0, stable(2), []);
    node.hears(1, copies(&[name(0)], &[], None));
    let mut puts_off = |copies| {
        node.cancel(&Timer::Repair);
        node.hears(1, copies);
        node.timer(&Timer::Repair).is_some()
    };
    assert!(!puts_off(copies(&[name(1)], &[], None)));
    assert!(puts_off(copies(&[name(2)], &[name(3)], None)));
    assert!(puts_off(copies(&[name(3)], &[], Some(&CIRCLE))));
}

#[test]
fn a_copy_sets_no_timer_where_rounds_are_turned_off() {
    let mut node = start(0, stable(2), []);
    node.actor = Actor::Node(Node::new(16, Timeouts { repair: None, ..Timeouts::default() }));
    node.restart();
    node.hears(1, copies(&[name(0)], &[], None));
    assert_eq!(node.timer(&Timer::Repair), None);
}

#[test]
fn a_joint_view_does_not_repair() {
    let (has, lacks) = ([key_without(3)], [key_without(2)]);
    let mut node = start(0, View::joint(1, stable(3).new, stable(4).new), written(&has));
    assert_eq!(node.fires(Timer::Repair), []);
    assert_eq!(node.timer(&Timer::Repair), Timeouts::default().repair, "the next view may");
    assert!(node.ignores(1, compare(&CIRCLE, &[])));
    assert!(node.ignores(1, compared(&CIRCLE, Some(&lacks), None)));
    assert!(node.ignores(1, want(&has, None)));
    assert!(node.ignores(1, copies(&lacks, &[], None)));
    assert!(node.ignores(99, behind(&lacks[0])));
}

#[test]
fn a_node_that_has_left_rests_however_much_it_holds() {
    let mut node = start(3, stable(3), written(&names(SLICE_ROWS + 1)));
    assert_eq!(node.fires(Timer::Repair), []);
    assert_eq!(node.timer(&Timer::Repair), Timeouts::default().repair);
}

/// Node 0 still holds a key from a range that it no longer replicates.
#[test]
fn two_nodes_compare_and_give_only_keys_of_which_both_are_replicas() {
    let (keys, shared) = ([0, 1, 2].map(key_without), [key_without(2)]);
    let mut node = start(0, stable(4), written(&keys));
    let asks = (1, compare(&CIRCLE, &shared));
    assert!(node.fires(Timer::Repair).contains(&asks));
    assert_eq!(node.hears(1, copies(&[], &[], Some(&CIRCLE))), [asks]);
    assert_eq!(node.hears(1, compare(&CIRCLE, &shared)), [(1, compared(&CIRCLE, None, None))]);
    assert_eq!(node.hears(1, compare(&CIRCLE, &[])), [(1, compared(&CIRCLE, Some(&shared), None))]);
    assert_eq!(node.hears(1, want(&keys, None)), [(1, copies(&shared, &[], None))]);
}

#[test]
fn a_node_takes_only_keys_of_which_it_and_the_giver_are_replicas() {
    let keys = [0, 1, 2].map(key_without);
    let (foreign, shared) = keys.split_at(2);
    let mut node = start(0, stable(4), []);
    assert_eq!(node.hears(1, compared(&CIRCLE, Some(&keys), None)), [(1, want(shared, None))]);
    assert!(node.ignores(1, copies(foreign, &[], None)));
}

#[test]
fn a_mere_promise_is_neither_compared_nor_given() {
    let mut node = start(0, stable(2), [(name(0), promise())]);
    assert_eq!(node.fires(Timer::Repair), [(1, compare(&CIRCLE, &[]))]);
    assert_eq!(node.hears(1, want(&[name(0)], None)), [(1, copies(&[], &[], None))]);
}

/// The requesting node holds exactly the registers that fit into one answer, and lacks the next
/// register.
#[test]
fn an_answer_that_is_full_ends_and_does_not_call_the_slice_the_same() {
    let keys = names(SHOWN + 1);
    let shown = &keys[..SHOWN];
    let sent = start(0, stable(2), written(&keys)).hears(1, compare(&CIRCLE, shown));
    assert_eq!(sent, [(1, compared(&CIRCLE, Some(shown), shown.last()))]);
}

/// The node must not scan a range whose end precedes its start, because the store would panic.
#[test]
fn a_node_outlives_an_answer_that_has_looked_beyond_its_slice() {
    let keys = names(2);
    let mut node = start(0, stable(2), written(&keys));
    node.hears(1, compared(&slice(None, keys.first()), Some(&[]), keys.last()));
    assert_eq!(next_slice(&mut node), CIRCLE);
}

#[test]
fn small_values_come_in_one_message() {
    let keys = names(3);
    let mut node = start(0, stable(2), written(&keys));
    assert_eq!(node.hears(1, want(&keys, None)), [(1, copies(&keys, &[], None))]);
}

#[test]
fn a_node_asks_for_the_rest_while_copies_come_and_then_compares_on() {
    let keys = names(2);
    let ((first, rest), then) = (keys.split_at(1), slice(keys.last(), None));
    let mut node = start(0, stable(2), []);
    assert_eq!(node.hears(1, copies(first, rest, Some(&then))), [(1, want(rest, Some(&then)))]);
    assert!(node.ignores(1, copies(&[], rest, None)), "to ask again would never end");
    assert_eq!(node.hears(1, copies(rest, &[], Some(&then))), [(1, compare(&then, &[]))]);
}

#[test]
fn a_replica_that_is_behind_asks_the_other_replicas() {
    let mut node = start(0, stable(4), []);
    let asks = [1, 3].map(|other| (other, want(&[key_without(2)], None)));
    assert_eq!(node.hears(99, behind(&key_without(2))), asks);
    assert!(node.ignores(99, behind(&key_without(0))));
}

/// Node 0 shares the positions 11 to 20 with node 1, and 21 to 30 with node 2.
#[test]
fn a_slice_is_compared_with_the_nodes_that_share_a_position_of_it() {
    let tokens = [(10, 3), (20, 1), (30, 0), (40, 2)].map(|(token, id)| (token, Id::from(id)));
    let ring = Ring { tokens: Arc::new(tokens.into()), replicas: 2 };
    let mut node = start(0, View::stable(1, ring), []);
    for (first, last, sharing) in
        [(0, 10, &[][..]), (0, 11, &[1]), (20, 50, &[1, 2]), (21, 50, &[2])]
    {
        let slice = Slice { after: Some((first, name(0))), upto: Some((last, name(1))) };
        let found = state(&mut node).neighbours(Id::from(0), &slice);
        assert_eq!(found, sharing.iter().copied().map(Id::from).collect(), "{slice:?}");
    }
}
