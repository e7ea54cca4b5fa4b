use super::*;
use crate::ring::Register;
use crate::ring::gateway::groups::tests::*;
use crate::ring::group::KeyPrepare;
use crate::ring::msg::Accepted;

/// Delivers a message, and splits the step.
fn split(actor: &mut Lone, src: usize, msg: Message) -> Vec<KeyStep> {
    let (before, sent) = (actor.state.clone(), actor.hears(src, msg.clone()));
    KeyStep::split(&before, Some(&msg), sent.iter().map(|(dst, msg)| (Id::from(*dst), msg)))
}

/// Checks that each part is the step that the actor takes for the part's message alone.
fn assert_like_single_steps(start: impl Fn() -> Lone, src: usize, msg: Message) {
    let (parts, mut alone) = (split(&mut start(), src, msg), start());
    assert_eq!(parts.len(), 2);
    for part in parts {
        let msg = part.received.clone().unwrap();
        assert!(!part.sent.is_empty() || matches!(part.received, Some(Message::Accepted(_))));
        assert_eq!(split(&mut alone, src, msg), [part]);
    }
}

fn holder() -> Lone {
    let held =
        Register { promised: ballot(1), accepted: ballot(1), voted: true, content: content(3) };
    node(&[(0, held.clone()), (1, Register { content: content(4), ..held })])
}

#[test]
fn a_nodes_groups_split_into_single_steps_with_the_contents_that_they_left_out() {
    let keys = vec![("x".into(), true), ("y".into(), false)];
    let read = Message::ReadKeys(ReadKeys { epoch: 1, id: id(0), keys });
    let prepares =
        [0, 1].map(|key| KeyPrepare { prepare: prepare(key, 2), known: Some(ballot(1)) });
    for msg in [read, Message::PrepareKeys(prepares.into())] {
        assert_like_single_steps(holder, GATEWAY, msg);
    }
    assert_eq!(split(&mut holder(), 0, Message::Synced), [KeyStep::default()]);
}

#[test]
fn a_gateways_groups_split_into_single_steps() {
    let half_way = || {
        let mut gateway = writing(7, view()).0;
        gateway.hears(
            0,
            promises(
                vec![promise(0, Some(0), Some(content(2))), promise(1, Some(0), Some(content(3)))],
                true,
            ),
        );
        gateway
    };
    let others = promises(vec![promise(0, Some(0), None), promise(1, None, None)], true);
    let contents =
        split(&mut half_way(), 1, others.clone()).into_iter().map(|it| match it.received {
            Some(Message::Promise(promise)) => promise.content,
            other => panic!("{other:?}"),
        });
    assert!(contents.eq([content(2), Content::default()]));
    assert_like_single_steps(half_way, 1, others);
    let votes = [0, 1].map(|key| Accepted { id: id(key), ballot: ballot(1) });
    assert_like_single_steps(half_way, 1, Message::AcceptedKeys(votes.into()));
    assert_eq!(invokes().singles_with(|_| Content::default()).len(), 2);
}

#[test]
fn a_vote_has_the_value_that_was_sent_even_if_that_is_wrong() {
    let read = ReadKeys { epoch: 1, id: id(0), keys: vec![("x".into(), true)] };
    let vote = KeyVote { accepted: ballot(1), voted: true, value: Some("wrong".into()) };
    let votes = Votes { id: id(0), votes: vec![Some(vote.clone())] };
    let parts = holder().state.reads(&read, CLIENT.into(), &votes);
    assert!(matches!(&parts[0].sent[..], [(_, Message::Vote(it))] if it.value == vote.value));
}
