use super::*;
use crate::chain::replica::tests::started;
use crate::chain::{Timeouts, View};
use stateright::actor::Command;

#[test]
fn a_learner_that_says_nothing_is_reported_again_and_again() {
    let (own, learner, judge) = (Id::from(0), Id::from(1), Id::from(9));
    for handed_over in [false, true] {
        let mut view = View::new(5, vec![own]).decided_by(vec![judge]);
        view.learner = Some((learner, 5));
        let replica = Replica::new(Timeouts::default());
        let row = (Key::Transfer, Row::Transfer(Transfer::HandedOver));
        let (state, first) = started(&replica, own, view, handed_over.then_some(row));
        let mut then = Out::new();
        replica.on_timeout(own, &mut Cow::Borrowed(&state), &Timer::Silence, &mut then);
        let silent = Msg::Views(coordinator::Msg::Report(Report::Silent { epoch: 5 }));
        assert!(then.iter().any(|it| matches!(it, Command::Send(_, msg) if *msg == silent)));
        for out in [first, then] {
            assert!(out.iter().any(|it| matches!(it, Command::SetTimer(Timer::Silence, _))));
        }
    }
}
