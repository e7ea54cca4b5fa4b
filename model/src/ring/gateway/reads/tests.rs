use super::*;
use crate::kv::{Op, Outcome};
use crate::ring::gateway::groups::tests::{CLIENT, Lone, ballot, gateway, id, view};
use crate::ring::group::{KeyVote, MAX_KEYS};
use crate::ring::{ActorState, Ring, View};
use crate::rule::{Mutable, Rule};

const GROUP: usize = 7;
const TIMER: Timer = Timer::Resend(GROUP as u32);

/// Returns a gateway beside the replica `own`.
fn started(own: usize, view: View) -> Lone {
    gateway(own, view, |it| it.at_level(GROUPS))
}

fn invoke(spare: &[usize]) -> InvokeReads {
    let read = |(lane, key): (usize, &str)| Invoke { id: id(lane), key: key.into(), op: Op::Get };
    let spare = spare.iter().copied().map(Id::from).collect();
    InvokeReads { id: id(GROUP), reads: [(0, "x"), (1, "y")].map(read).into(), spare }
}

/// Starts a group, and returns the replicas that are asked at once.
fn asked(gateway: &mut Lone, group: InvokeReads) -> Vec<usize> {
    let sent = gateway.hears(CLIENT, Message::InvokeReads(group));
    assert!(sent.iter().all(|it| matches!(it.1, Message::ReadKeys(_))), "{sent:?}");
    sent.into_iter().map(|it| it.0).collect()
}

/// Returns votes for the ballots with these numbers.
fn votes(numbers: [u64; 2]) -> Message {
    let vote = |n| Some(KeyVote { accepted: ballot(n), voted: true, value: Some("v".into()) });
    Message::Votes(Votes { id: id(GROUP), votes: numbers.map(vote).into() })
}

fn answer(
    returned: &[usize],
    alone: &[usize],
    unneeded: Option<&[usize]>,
) -> [(usize, Message); 1] {
    let found = |lane: &usize| Return { id: id(*lane), outcome: Outcome::Value("v".into()) };
    let answer = ReturnReads {
        id: id(GROUP),
        returns: returned.iter().map(found).collect(),
        alone: alone.iter().copied().map(id).collect(),
        unneeded: unneeded.map(|all| all.iter().copied().map(Id::from).collect()),
    };
    [(CLIENT, Message::ReturnReads(answer))]
}

fn is_idle(gateway: &Lone) -> bool {
    let ActorState::Gateway(state) = &gateway.state else { panic!("it has a store") };
    state.groups.is_empty() && gateway.timer(&TIMER).is_none()
}

#[test]
fn a_majority_decides_a_group_and_the_client_learns_who_was_not_needed() {
    let mut gateway = started(0, view());
    assert_eq!(asked(&mut gateway, invoke(&[])), [0, 1, 2]);
    assert!(gateway.timer(&TIMER).is_some_and(|it| it.start > SPARE_DELAY));
    assert!(gateway.ignores(CLIENT, Message::InvokeReads(invoke(&[]))), "its id is used");
    assert_eq!(gateway.hears(0, votes([1, 1])), []);
    assert!(gateway.ignores(0, votes([1, 1])) && gateway.ignores(9, votes([1, 1])));
    assert_eq!(gateway.hears(2, votes([1, 1])), answer(&[0, 1], &[], Some(&[1])));
    assert!(is_idle(&gateway) && gateway.ignores(1, votes([1, 1])));
}

#[test]
fn a_key_goes_on_alone_as_soon_as_its_ballots_differ() {
    let mut gateway = started(0, view());
    asked(&mut gateway, invoke(&[]));
    gateway.hears(1, votes([1, 1]));
    assert_eq!(gateway.hears(2, votes([1, 2])), answer(&[], &[1], None));
    assert_eq!(gateway.fires(TIMER), answer(&[], &[0], Some(&[])));
    assert!(is_idle(&gateway));
}

#[test]
fn spare_replicas_are_asked_later_if_the_others_can_decide() {
    let of_four = View::stable(view().epoch, Ring::with((0..4).map(Id::from), 1, 4));
    for (own, view, spare, first) in [
        (0, view(), &[2][..], &[0, 1][..]),
        (0, view(), &[0], &[0, 1, 2]),
        (0, view(), &[1, 2], &[0, 1, 2]),
        (7, view(), &[2], &[0, 1, 2]),
        (0, of_four, &[2, 3], &[0, 1, 2, 3]),
    ] {
        assert_eq!(asked(&mut started(own, view), invoke(spare)), first);
    }
    let mut gateway = started(0, view());
    asked(&mut gateway, invoke(&[2]));
    assert_eq!(gateway.timer(&TIMER), Some(SPARE_DELAY..SPARE_DELAY));
    assert!(matches!(gateway.fires(TIMER)[..], [(2, Message::ReadKeys(_))]));
    assert!(gateway.timer(&TIMER).is_some_and(|it| it.start > SPARE_DELAY));
    assert_eq!(gateway.fires(TIMER), answer(&[], &[0, 1], Some(&[])));
}

#[test]
fn all_replicas_are_asked_at_once_if_they_have_different_keys() {
    let request = |keys| ReadKeys { epoch: 1, id: id(GROUP), keys: vec![("x".into(), true); keys] };
    let mut requests = Vec::from_iter((0..3).map(Id::from).zip([2, 1, 2].map(request)));
    assert_eq!(take_spare(&mut requests, &[2.into()].into(), 0.into(), 2), []);
}

#[test]
fn a_group_that_cannot_be_read_goes_on_alone_at_once() {
    let joint = View::joint(view().epoch, view().old, Ring::of([0, 1, 3].map(Id::from)));
    let mut writes = invoke(&[]);
    writes.reads[1].op = Op::Delete;
    let mut long = invoke(&[]);
    long.reads[1].key = vec![0; crate::ring::MAX_KEY_BYTES + 1].into();
    for (mut gateway, group) in [
        (started(0, joint), invoke(&[])),
        (gateway(0, view(), |it| it.at_level(GROUPS - 1)), invoke(&[])),
        (started(0, view()), writes),
        (started(0, view()), long),
    ] {
        let sent = gateway.hears(CLIENT, Message::InvokeReads(group));
        assert_eq!(sent, answer(&[], &[0, 1], Some(&[])));
        assert!(is_idle(&gateway));
    }
}

#[test]
fn a_gateway_takes_groups_of_its_own_clients_under_its_own_name_alone() {
    let gateway = started(0, view());
    let foreign = InvokeReads { id: OpId { gateway: 9.into(), ..id(GROUP) }, ..invoke(&[]) };
    let many =
        InvokeReads { reads: vec![invoke(&[]).reads.remove(0); MAX_KEYS + 1], ..invoke(&[]) };
    for (src, group) in [(9, invoke(&[])), (CLIENT, foreign), (CLIENT, many)] {
        assert!(gateway.ignores(src, Message::InvokeReads(group)));
    }
}

#[test]
fn votes_count_neither_in_a_later_view_nor_for_a_later_group() {
    let mut gateway = started(0, view());
    asked(&mut gateway, invoke(&[]));
    let next = InvokeReads { id: OpId { seq: 2, ..id(GROUP) }, ..invoke(&[]) };
    asked(&mut gateway, next.clone());
    assert!(gateway.ignores(0, votes([1, 1])));
    let view = View::joint(view().epoch + 1, view().old, Ring::of([0, 1, 3].map(Id::from)));
    let install = crate::coordinator::Msg::Install(crate::coordinator::msg::Install { view });
    let sent = gateway.hears(9, Message::Views(install));
    let [(CLIENT, Message::ReturnReads(last))] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!((last.id, &last.alone), (next.id, &vec![id(0), id(1)]));
    let Message::Votes(answer) = votes([1, 1]) else { unreachable!() };
    assert!(
        is_idle(&gateway) && gateway.ignores(0, Message::Votes(Votes { id: next.id, ..answer }))
    );
}

#[test]
fn a_group_that_cannot_be_read_replaces_the_one_in_its_slot() {
    let mut gateway = started(0, view());
    asked(&mut gateway, invoke(&[]));
    let mut next = InvokeReads { id: OpId { seq: 2, ..id(GROUP) }, ..invoke(&[]) };
    next.reads[0].op = Op::Delete;
    assert_eq!(gateway.hears(CLIENT, Message::InvokeReads(next)).len(), 1);
    assert_eq!(gateway.fires(TIMER), []);
}

#[test]
fn spare_replicas_are_asked_at_once_when_the_others_have_answered_in_vain() {
    let mut gateway = started(0, view());
    asked(&mut gateway, invoke(&[2]));
    let copy = Some(KeyVote { accepted: ballot(1), voted: false, value: Some("v".into()) });
    let copies = Votes { id: id(GROUP), votes: vec![copy; 2] };
    assert_eq!(gateway.hears(0, Message::Votes(copies)), []);
    assert!(matches!(gateway.hears(1, votes([1, 1]))[..], [(2, Message::ReadKeys(_))]));
    assert_eq!(gateway.hears(2, votes([1, 1])), answer(&[0, 1], &[], Some(&[])));
}

#[test]
fn a_mutant_trusts_one_replica() {
    let mut gateway = started(0, view());
    gateway.actor = gateway.actor.keeping(Some(Rule::MajorityOfVotes).into());
    asked(&mut gateway, invoke(&[]));
    assert_eq!(gateway.hears(0, votes([1, 1])), answer(&[0, 1], &[], Some(&[1, 2])));
}
