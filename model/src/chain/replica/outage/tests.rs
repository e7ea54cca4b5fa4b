use super::*;
use crate::chain::msg::{Resume, Resumed};
use crate::chain::replica::tests::*;
use crate::chain::{Entry, Report, Transfer, View};
use crate::kv::{Effects, Op};

const TAIL: usize = 1;
const LEARNER: usize = 2;

const CLOSED: Term = Term::final_of(5, 3);

fn two() -> View {
    view(5, &[0, TAIL], Some((LEARNER, 5)))
}

/// Starts a tail with entry 1 committed and entries 2 and 3 only logged. It then sends the head
/// `questions` commit queries, which go unanswered.
fn tail(copies: usize, view: View, questions: u32) -> Tested {
    let mut tail = started(retaining(8).copies(copies), TAIL, view, history(1, 1..=3));
    (0..questions).for_each(|_| _ = tail.fires(Timer::Resend));
    tail
}

fn learner(copies: usize, place: Cursor) -> Tested {
    let rows = history(1, []).into_iter().chain([learning(place), data("x", 1)]);
    started(replica().copies(copies).parts(1), LEARNER, two(), rows)
}

fn is_ready(tail: &mut Tested, upto: u64) -> bool {
    let ready = (COORDINATOR, report(Report::Ready { since: 5 }));
    tail.hears(LEARNER, caught(upto, true)).contains(&ready)
}

#[test]
fn a_tail_in_doubt_hands_over_only_if_its_head_is_silent_and_cannot_be_removed() {
    let three = view(5, &[0, 3, TAIL], Some((LEARNER, 5)));
    for (copies, view, questions, hands_over) in [
        (2, two(), 2, true),
        (2, two(), 1, false),
        (1, two(), 2, false),
        (2, three.clone(), 2, false),
        (3, three, 2, true),
    ] {
        let mut tail = tail(copies, view, questions);
        assert!(!is_ready(&mut tail, 1));
        let handed_over = tail.knows().transfer == Some(Transfer::HandedOver);
        assert_eq!((handed_over, tail.knows().is_in_final_term()), (hands_over, hands_over));
    }
}

#[test]
fn a_learner_is_ready_when_it_has_the_whole_log_also_after_a_restart_of_the_tail() {
    let mut tail = tail(2, two(), 2);
    assert!(!is_ready(&mut tail, 1));
    tail.restart();
    assert!(!is_ready(&mut tail, 1) && tail.knows().is_in_final_term());
    assert!(tail.ignores(0, ack(2)) && tail.ignores(0, update(Term { last: 3, ..TERM }, 2)));
    (0..2).for_each(|_| _ = tail.fires(Timer::Resend));
    assert_eq!(tail.hears(LEARNER, caught(2, false)), [], "that is no barrier");
    let rest = [update(CLOSED, 3), durable(CLOSED, 1)].map(|msg| (LEARNER, msg));
    assert_eq!(tail.hears(LEARNER, caught(2, true)), rest);
    assert!(is_ready(&mut tail, 3));
    tail.installs(view(6, &[0, TAIL, LEARNER], None));
    assert!(!tail.knows().is_in_final_term());
}

#[test]
fn a_tail_that_is_not_in_doubt_or_is_the_head_keeps_its_term() {
    let mut sure = tail(2, two(), 0);
    sure.hears(0, ack(3));
    let rows = history(1, 1..=3).into_iter().chain([HANDED_OVER]);
    let alone = started(replica().copies(2), TAIL, view(5, &[TAIL], Some((LEARNER, 5))), rows);
    for mut tail in [sure, alone] {
        tail.hears(LEARNER, caught(3, true));
        tail.hears(0, update(Term { last: 3, ..TERM }, 4));
        (0..2).for_each(|_| _ = tail.fires(Timer::Resend));
        assert!(is_ready(&mut tail, 3) && !tail.knows().is_in_final_term());
    }
}

#[test]
fn a_tail_without_a_head_answers_a_learner_that_would_resume() {
    let batch = Op::of_effects(Effects::new(Vec::new(), 0, Vec::new()));
    for (upto, op, goes_on) in [(1, &batch, true), (2, &batch, false), (1, &entry(2).op, false)] {
        let pending = (Key::Log(2), Row::Entry(Entry { op: op.clone(), ..entry(2) }));
        let rows = history(1, [1]).into_iter().chain([pending]);
        let mut tail = started(retaining(8).copies(2), TAIL, two(), rows);
        (0..2).for_each(|_| _ = tail.fires(Timer::Resend));
        let resume = Message::Resume(Resume { since: 5, upto, last: op_id(upto) });
        let resumed = Message::Resumed(Resumed { since: 5, goes_on });
        assert_eq!(tail.hears(LEARNER, resume), [(LEARNER, resumed)]);
    }
}

#[test]
fn a_learner_that_lags_is_told_what_is_committed_where_the_head_may_be_down() {
    for (copies, view, is_told) in
        [(2, two(), true), (1, view(5, &[TAIL], Some((LEARNER, 5))), false)]
    {
        let rows = history(2, 1..=2).into_iter().chain([HANDED_OVER]);
        let mut tail = started(retaining(8).copies(copies), TAIL, view, rows);
        assert_eq!(tail.hears(LEARNER, caught(1, true)).contains(&(LEARNER, ack(2))), is_told);
        assert!(!tail.hears(LEARNER, caught(2, true)).contains(&(LEARNER, ack(2))));
    }
}

#[test]
fn a_learner_reports_the_log_of_a_final_term_and_commits_it_only_when_it_is_told() {
    let mut learner = learner(2, Cursor::Done);
    learner.hears(TAIL, update(CLOSED, 2));
    assert_eq!(learner.hears(LEARNER, synced(CLOSED, 2)), []);
    for _ in 0..2 {
        assert_eq!(learner.fires(Timer::Learn), [(TAIL, caught(2, true))]);
    }
    learner.hears(TAIL, ack(2));
    assert_eq!(learner.knows().committed, 2);
}

#[test]
fn a_learner_takes_the_log_of_a_final_term_even_beyond_its_window() {
    let rows = history(1, []).into_iter().chain([learning(Cursor::Done)]);
    let mut learner = started(replica().copies(2).window(1), LEARNER, two(), rows);
    for index in [2, 3] {
        let logged = [(LEARNER, synced(CLOSED, index))];
        assert_eq!(learner.hears(TAIL, update(CLOSED, index)), logged);
    }
}

#[test]
fn a_learner_reports_a_silent_tail_that_cannot_be_removed() {
    let max_unheard = |learner: &mut Tested| {
        let silent = (COORDINATOR, report(Report::Silent { epoch: 5 }));
        (0..20).find(|_| learner.fires(Timer::Learn).contains(&silent))
    };
    assert_eq!(max_unheard(&mut learner(1, Cursor::Done)), None);
    // The learner needs two more steps to delete its one row.
    assert_eq!(max_unheard(&mut learner(2, Cursor::Emptying)), Some(8));
    let mut learner = learner(2, Cursor::Done);
    assert_eq!(max_unheard(&mut learner), Some(6));
    learner.hears(0, ack(1));
    assert_eq!(max_unheard(&mut learner), Some(0));
    learner.hears(TAIL, ack(1));
    assert_eq!(max_unheard(&mut learner), Some(6));
}

#[test]
fn a_member_that_waits_for_its_successor_is_not_soothed_by_the_tail() {
    let mut head = started(replica(), 0, view(5, &[0, 3, TAIL], None), history(0, [1]));
    head.fires(Timer::Resend);
    head.hears(TAIL, ack(0));
    assert_eq!(head.knows().unheard, 1);
}

/// The tail has acknowledged entry 2, and has forgotten that commit in a crash. It hands over
/// without knowing that entry 2 is committed, its updates to the learner are lost, and it restarts
/// with a lower `min-copies`.
#[test]
fn lowering_min_copies_during_a_handover_allows_no_stale_read() {
    let (mut tail, mut learner) = (tail(2, two(), 2), learner(1, Cursor::Done));
    assert!(!is_ready(&mut tail, 1));
    tail.actor = Actor::Replica(retaining(8).copies(1));
    tail.restart();
    let ready = (COORDINATOR, report(Report::Ready { since: 5 }));
    let becomes_ready = (0..5).any(|_| {
        let reports = learner.fires(Timer::Learn).into_iter().filter(|(dst, _)| *dst == TAIL);
        let sent: Vec<_> = reports.flat_map(|(_, msg)| tail.hears(LEARNER, msg)).collect();
        for (_, msg) in sent.iter().filter(|(dst, _)| *dst == LEARNER) {
            learner.hears(TAIL, msg.clone());
        }
        tail.fires(Timer::Resend);
        sent.contains(&ready)
    });
    assert!(becomes_ready);
    learner.installs(view(6, &[0, TAIL, LEARNER], None));
    learner.gets_grant_of(COORDINATOR);
    let read = request(crate::chain::Entry { op: crate::kv::Op::Get, ..entry(9) });
    let sent = learner.hears(GATEWAY, read);
    assert!(!sent.iter().any(|(_, msg)| matches!(msg, Message::Reply(_))), "{sent:?}");
    assert_eq!(learner.knows().doubt, 3);
}

#[test]
fn a_learner_needs_the_log_in_doubt_also_if_the_chain_has_a_member_to_spare() {
    let rows = history(1, 1..=3).into_iter().chain([HANDED_OVER]);
    let mut tail = started(retaining(8).copies(1), TAIL, two(), rows);
    assert_eq!([1, 2, 3, 4].map(|upto| is_ready(&mut tail, upto)), [false, false, true, true]);
}

#[test]
fn a_tail_that_is_not_in_doubt_lets_a_learner_resume_before_a_single_operation() {
    let mut tail = tail(2, two(), 0);
    tail.hears(0, ack(3));
    tail.hears(0, update(Term { last: 3, ..TERM }, 4));
    assert_eq!(tail.knows().window.len(), 1);
    let resume = Message::Resume(Resume { since: 5, upto: 3, last: op_id(3) });
    let resumed = Message::Resumed(Resumed { since: 5, goes_on: true });
    assert_eq!(tail.hears(LEARNER, resume), [(LEARNER, resumed)]);
}
