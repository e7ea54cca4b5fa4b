use super::*;
use crate::chain::replica::tests::{self, Ours};
use crate::chain::{Entry, Timeouts, View};
use crate::coordinator::msg::Install;
use crate::kv::{Op, OpId};
use stateright::actor::Command;

/// Replica 2, which starts as the learner of 1, with an entry in its log.
fn started(place: Place) -> (Replica<Ours>, ReplicaState<Ours>) {
    let mut view = View::new(5, vec![Id::from(0), Id::from(1)]).decided_by(vec![Id::from(9)]);
    view.learner = Some((Id::from(2), 5));
    let id = OpId { gateway: Id::from(4), incarnation: 1, lane: 0, seq: 1 };
    let entry = Entry { id, key: "x".into(), op: Op::Put("a".into()) };
    let transfer = Transfer::Learning { since: 5, place };
    let rows = [(Key::Log(1), Row::Entry(entry)), (Key::Transfer, Row::Transfer(transfer))];
    let replica = Replica::new(Timeouts::default());
    let (state, _) = tests::started(&replica, Id::from(2), view, rows);
    (replica, state)
}

#[test]
fn what_is_about_to_be_removed_is_no_log() {
    assert!(started(Place::Emptying).1.window.is_empty());
}

#[test]
fn a_learner_with_a_log_asks_about_it_in_the_next_view_too() {
    let (replica, state) = started(Place::Done);
    let view = View { epoch: 6, chain: vec![Id::from(1)], ..state.view.clone() };
    let install = Msg::Views(coordinator::Msg::Install(Install { view }));
    let mut out = Out::new();
    replica.on_msg(Id::from(2), &mut Cow::Borrowed(&state), Id::from(9), install, &mut out);
    assert!(out.iter().any(|it| matches!(it, Command::SetTimer(Timer::Resend, _))));
}

#[test]
fn what_was_said_in_an_earlier_teaching_is_not_heeded() {
    let (replica, state) = started(Place::Resuming);
    let late = Msg::Resumed(Resumed { since: 4, goes_on: true });
    let mut after = Cow::Borrowed(&state);
    replica.on_msg(Id::from(2), &mut after, Id::from(1), late, &mut Out::new());
    assert!(matches!(after, Cow::Borrowed(_)));
}
