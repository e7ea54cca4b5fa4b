//! Tests of the bounds of a group. The model `group` checks its verdicts.

use super::*;
use crate::ring::View;
use crate::ring::{Actor, Content, MAX_KEY_BYTES, Message, Node, Register, Ring, Timeouts};
use crate::store::MapStore;
use crate::tests::Solo;

fn id() -> OpId {
    OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq: 1 }
}

fn ring(members: usize) -> Ring {
    Ring::of((0..members).map(Id::from))
}

/// Returns the answer of a ring's only node, which holds values of these lengths under their
/// lengths as keys.
fn answer(lengths: &[usize], epoch: u64, keys: Vec<(kv::Key, bool)>) -> Option<Votes> {
    let (node, mut store) = (Node::new(16, Timeouts::default()), MapStore::default());
    Node::init(&mut store, View::stable(1, ring(1)));
    let accepted = Ballot { epoch: 1, n: 1, ..Ballot::default() };
    for length in lengths {
        let content = Content { value: Some(vec![0; *length].into()), ..Content::default() };
        let register = Register { promised: accepted, accepted, voted: true, content };
        Node::plant(&mut store, &length.to_string().as_str().into(), register);
    }
    let actor = Actor::Node(node);
    let read = Message::ReadKeys(ReadKeys { epoch, id: id(), keys });
    match Solo::start(actor, 0, store).hears(9, read).pop()? {
        (9, Message::Votes(votes)) => Some(votes),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_short_values_that_are_wanted_are_sent() {
    let lengths = [MAX_VALUE_BYTES, MAX_VALUE_BYTES + 1];
    let keys = [("8192", true), ("8192", false), ("8193", true), ("8193", false), ("no", true)];
    let keys = keys.map(|(key, wants_value)| (key.into(), wants_value)).to_vec();
    let votes = answer(&lengths, 1, keys).expect("an answer").votes.into_iter();
    let sent: Vec<_> = votes.map(|vote| Some(vote?.value.map(|it| it.len()))).collect();
    assert_eq!(sent, [Some(Some(MAX_VALUE_BYTES)), Some(None), None, Some(None), Some(None)]);
}

#[test]
fn a_request_beyond_the_bounds_is_dropped() {
    let keys = |count, length| vec![(kv::Key::from(vec![0; length]), true); count];
    assert!(answer(&[], 1, keys(MAX_KEYS, MAX_KEY_BYTES)).is_some());
    assert_eq!(answer(&[], 1, keys(MAX_KEYS + 1, 1)), None);
    assert_eq!(answer(&[], 1, keys(1, MAX_KEY_BYTES + 1)), None);
}

#[test]
fn another_epoch_sends_all_keys_on_alone() {
    let (view, keys) = (View::stable(2, ring(1)), [kv::Key::from("a"), "b".into()]);
    let (mut read, mut requests) =
        GroupRead::start(id(), (&view, 0.into()), keys.iter(), None).expect("a stable view");
    let (replica, ReadKeys { epoch, keys, .. }) = requests.remove(0);
    let mut ended = Vec::new();
    assert!(!read.is_over());
    read.on_votes(replica, answer(&[], epoch, keys).expect("an answer"), |index, verdict| {
        ended.push((index, verdict));
    });
    assert_eq!(ended, [(0, Verdict::Alone), (1, Verdict::Alone)]);
    assert!(read.is_over());
}

#[test]
fn a_value_comes_from_the_own_replica_or_else_from_all() {
    let (view, key) = (View::stable(1, ring(3)), kv::Key::from("k"));
    for (own, expected) in [(1, [false, true, false]), (7, [true; 3])] {
        let start = GroupRead::start(id(), (&view, own.into()), [&key].into_iter(), None);
        let requests = start.expect("a stable view").1.into_iter();
        assert!(requests.map(|(_, request)| request.keys[0].1).eq(expected));
    }
}

#[test]
fn a_joint_view_has_no_groups() {
    let (view, key) = (View::joint(2, ring(3), ring(4)), kv::Key::from("k"));
    assert_eq!(GroupRead::start(id(), (&view, 0.into()), [&key].into_iter(), None), None);
}

#[test]
fn half_of_the_votes_and_copies_decide_nothing() {
    let (view, key) = (View::stable(1, ring(2)), kv::Key::from("k"));
    let start = GroupRead::start(id(), (&view, 0.into()), [&key].into_iter(), None);
    let (mut read, mut ended) = (start.expect("a stable view").0, Vec::new());
    for (src, voted) in [(0, true), (0, true), (1, false)] {
        assert_eq!(ended, []);
        let votes = vec![Some(KeyVote { accepted: Ballot::default(), voted, value: None })];
        read.on_votes(src.into(), Votes { id: id(), votes }, |_, verdict| ended.push(verdict));
    }
    assert_eq!(ended, [Verdict::Alone]);
}

#[test]
fn an_answer_to_a_group_of_an_earlier_start_is_ignored() {
    let (view, key) = (View::stable(1, ring(1)), kv::Key::from("k"));
    let restarted = OpId { incarnation: 2, ..id() };
    let start = GroupRead::start(restarted, (&view, 0.into()), [&key].into_iter(), None);
    let mut read = start.expect("a stable view").0;
    read.on_votes(0.into(), answer(&[], 1, vec![(key, true)]).expect("an answer"), |_, _| ());
    assert!(!read.is_over());
}
