use super::*;
use crate::kv::Value;
use crate::ring::{Content, Ring, RingState, Timeouts, View};
use crate::store::MapStore;
use stateright::actor::{Actor, Command, model_timeout};
use std::collections::VecDeque;

type Ours = MapStore<Key, Row>;
type Net = Vec<RingState<Ours>>;

const BYTES: usize = 100;

fn register(n: u64, bytes: usize) -> Register {
    let accepted = Ballot { epoch: 1, n, gateway: Id::from(99), incarnation: 1 };
    let content = Content { version: n, value: Some(vec![b'v'; bytes].into()), recent: vec![] };
    Register { promised: accepted, accepted, voted: true, content }
}

fn name(number: usize) -> kv::Key {
    kv::Key::from(format!("key:{number}").as_str())
}

fn actor() -> RingActor<Ours> {
    let repair = Some(model_timeout());
    RingActor::Node(Node::new(16, Timeouts { repair, ..Timeouts::default() }))
}

/// So many nodes that hold what `has` says.
fn net(nodes: usize, keys: usize, has: impl Fn(Id, usize) -> Option<Register>) -> Net {
    let view = View::stable(1, Ring::of((0..nodes).map(Id::from)));
    let ids = (0..nodes).map(Id::from);
    let started = ids.map(|id| {
        let mut store = Ours::default();
        Node::init(&mut store, view.clone());
        for number in 0..keys {
            let key = name(number);
            if view.replicas(position(&key)).contains(&id)
                && let Some(register) = has(id, number)
            {
                Node::plant(&mut store, &key, register);
            }
        }
        actor().on_start(id, &Some(store), &mut Out::new())
    });
    started.collect()
}

/// Lets a node compare and copy until it begins to rest; the number of messages, and the
/// largest.
fn round(net: &mut Net, id: Id) -> (usize, usize) {
    let (mut messages, mut largest) = (0, 0);
    loop {
        let mut out = Out::new();
        let mut state = Cow::Borrowed(&net[usize::from(id)]);
        actor().on_timeout(id, &mut state, &Timer::Repair, &mut out);
        if let Cow::Owned(state) = state {
            net[usize::from(id)] = state;
        }
        let sent = |src, out: &Out<RingActor<Ours>>| -> Vec<(Id, Id, Msg)> {
            let sent = out.iter().filter_map(|command| match command {
                Command::Send(dst, msg) => Some((src, *dst, msg.clone())),
                _ => None,
            });
            sent.collect()
        };
        let mut under_way = VecDeque::from(sent(id, &out));
        while let Some((src, dst, msg)) = under_way.pop_front() {
            messages += 1;
            if let Msg::Copies(Copies { rows, .. }) = &msg {
                largest = largest.max(rows.iter().map(|row| row.content.bytes()).sum());
            }
            let mut out = Out::new();
            let mut state = Cow::Borrowed(&net[usize::from(dst)]);
            actor().on_msg(dst, &mut state, src, msg, &mut out);
            if let Cow::Owned(state) = state {
                net[usize::from(dst)] = state;
            }
            under_way.extend(sent(dst, &out));
        }
        let RingState::Node(state) = &net[usize::from(id)] else { panic!("it runs") };
        if state.walk.upto.is_none() && !state.walk.copied {
            return (messages, largest);
        }
    }
}

fn held(net: &Net, id: Id, key: &kv::Key) -> Register {
    let RingState::Node(state) = &net[usize::from(id)] else { panic!("it runs") };
    state.register(position(key), key)
}

/// An answer ends early, and nothing in it was missed: as after a thousand registers below the
/// floor. Then the rest of the slice is compared.
#[test]
fn a_part_without_anything_missed_does_not_end_the_slice() {
    let net = net(2, 0, |_, _| None);
    let looked = (position(&name(1)), name(1));
    let slice = Slice { after: None, upto: None };
    let rows = Some(Vec::new());
    let compared = Compared { epoch: 1, slice, rows, looked: Some(looked.clone()) };
    let mut out = Out::new();
    let mut state = Cow::Borrowed(&net[0]);
    actor().on_msg(Id::from(0), &mut state, Id::from(1), Msg::Compared(compared), &mut out);
    let compares = |command: &Command<_, _, _, _>| {
        let Command::Send(dst, Msg::Compare(Compare { slice, .. })) = command else {
            return false;
        };
        usize::from(*dst) == 1 && slice.after.as_ref() == Some(&looked)
    };
    assert!(out.iter().any(compares));
}

/// A node that has missed everything, and one that has missed some of it, in a ring of ten.
#[test]
fn a_round_brings_whatever_was_missed_in_bounded_parts_and_as_copies() {
    const KEYS: usize = 20_000;
    let (empty, gappy) = (Id::from(0), Id::from(1));
    let mut net = net(10, KEYS, |id, number| match id {
        id if id == empty => None,
        id if id == gappy && number % 7 == 0 => Some(register(1, BYTES)),
        _ => Some(register(2, BYTES)),
    });
    let view = View::stable(1, Ring::of((0..10).map(Id::from)));
    for id in [empty, gappy] {
        let (_, largest) = round(&mut net, id);
        assert!(largest > 0 && largest <= PART_BYTES + 2 * BYTES, "{largest} bytes");
        let own = |number: &usize| view.replicas(position(&name(*number))).contains(&id);
        for number in (0..KEYS).filter(own) {
            let Register { accepted, voted, .. } = held(&net, id, &name(number));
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
    let mut net = net(3, 20, |id, _| (id != Id::from(2)).then(|| register(1, LARGE)));
    let (_, largest) = round(&mut net, Id::from(2));
    assert_eq!(largest, LARGE);
    for number in 0..20 {
        assert_eq!(held(&net, Id::from(2), &name(number)).accepted, register(1, 0).accepted);
    }
}

#[test]
fn what_is_newer_here_or_below_the_floor_is_not_copied() {
    let mut net = net(3, 2, |id, number| {
        let is_newer_here = number == 0 && id == Id::from(2);
        (is_newer_here || id != Id::from(2)).then(|| register(if is_newer_here { 9 } else { 3 }, 1))
    });
    let RingState::Node(state) = &mut net[2] else { panic!("it runs") };
    state.floors.ballot = register(3, 0).accepted;
    round(&mut net, Id::from(2));
    assert_eq!(held(&net, Id::from(2), &name(0)), register(9, 1));
    assert_eq!(held(&net, Id::from(2), &name(1)).accepted, Ballot::default());
    let RingState::Node(state) = &mut net[2] else { panic!("it runs") };
    state.floors.ballot = register(2, 0).accepted;
    round(&mut net, Id::from(2));
    let Register { accepted, promised, voted, content } = held(&net, Id::from(2), &name(1));
    assert_eq!((accepted, promised), (register(3, 0).accepted, register(3, 0).accepted));
    assert_eq!((voted, content.value), (false, Some(Value::from(vec![b'v']))));
}
