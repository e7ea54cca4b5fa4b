use super::*;
use crate::chain::msg::Unsure;
use crate::chain::replica::tests::*;
use crate::chain::{Cursor, Timeouts};

/// Starts a member of the chain `[0, 1, 2]` with `entries` uncommitted log entries. Replica 3 is
/// the learner.
fn member(own: usize, entries: u64) -> Tested {
    started(replica(), own, view(5, &[0, 1, 2], Some((3, 5))), history(0, 1..=entries))
}

fn missing(next: u64) -> Message {
    Message::Missing(Missing { epoch: 5, next })
}

const UNSURE: Message = Message::CommitQuery(Unsure { epoch: 5 });

/// Returns the number of resends before a replica reports its successor as silent, if it ever does.
fn max_unheard(replica: &mut Tested) -> Option<u32> {
    (0..20).find(|_| replica.fires(Timer::Resend).iter().any(|(dst, _)| *dst == COORDINATOR))
}

#[test]
fn updates_travel_ahead_of_the_disks_and_wait_for_no_timer() {
    let mut middle = member(1, 0);
    for index in [1, 2] {
        assert_eq!(
            middle.hears(0, update(TERM, index)),
            [(2, update(TERM, index)), (1, synced(TERM, index))]
        );
    }
    assert_eq!(middle.hears(0, durable(TERM, 2)), []);
    assert_eq!(middle.hears(1, synced(TERM, 2)), [(2, durable(TERM, 2))]);
    assert_eq!(middle.hears(2, ack(2)), [(0, ack(2))]);
}

#[test]
fn a_tail_replies_and_acknowledges_when_all_disks_have_an_entry() {
    let mut tail = started(replica(), 1, view(5, &[0, 1], None), []);
    tail.hears(0, update(TERM, 1));
    assert_eq!(tail.timer(&Timer::Resend), None, "it has no successor to wait for");
    assert_eq!(tail.hears(1, synced(TERM, 1)), []);
    assert_eq!(tail.hears(0, durable(TERM, 1)), [(GATEWAY, done(1)), (0, ack(1))]);
}

#[test]
fn a_non_member_can_neither_change_nor_query_a_log() {
    let mut middle = member(1, 0);
    middle.hears(0, update(TERM, 1));
    for msg in [update(TERM, 2), durable(TERM, 1), missing(1)] {
        assert!(middle.ignores(STRANGER, msg.clone()), "{msg:?}");
    }
}

#[test]
fn an_acknowledgement_beyond_the_log_commits_nothing() {
    assert!(member(1, 1).ignores(STRANGER, ack(2)));
}

#[test]
fn a_gap_is_asked_for_when_it_appears_and_when_it_is_filled() {
    let mut tail = member(2, 0);
    tail.hears(1, update(TERM, 1));
    assert_eq!(tail.hears(1, update(TERM, 3)), [(1, missing(2))]);
    assert_eq!(tail.hears(1, update(TERM, 4)), []);
    assert_eq!(tail.hears(1, update(TERM, 2)), [(2, synced(TERM, 2)), (1, missing(3))]);
    assert_eq!(tail.hears(1, update(TERM, 3)), [(2, synced(TERM, 3))]);
}

#[test]
fn a_full_window_takes_the_next_entry_only_after_a_commit() {
    let mut middle = started(replica().window(2), 1, view(5, &[0, 1, 2], None), history(0, 1..=2));
    let term = Term { last: 2, ..TERM };
    let taken = |index| [(2, update(term, index)), (1, synced(term, index))];
    for index in [1, 2] {
        assert_eq!(middle.hears(0, update(term, index)), taken(index), "it is in the log already");
    }
    assert_eq!(middle.hears(0, update(term, 3)), [(0, ack(0))]);
    middle.hears(2, ack(1));
    assert_eq!(middle.hears(0, update(term, 3)), taken(3));
}

#[test]
fn a_successor_is_sent_what_it_misses_or_told_that_it_is_committed() {
    let (mut head, term) = (member(0, 3), Term { last: 3, ..TERM });
    head.hears(1, ack(1));
    assert_eq!(head.hears(1, missing(3)), [(1, update(term, 3)), (1, durable(term, 3))]);
    assert_eq!(head.hears(1, missing(1)), [(1, ack(1))]);
}

#[test]
fn a_window_of_long_values_is_sent_again_in_part() {
    let mut head = member(0, 0);
    for seq in 1..=3 {
        head.writes(long_entry(seq, RESEND_BYTES * 2 / 3));
    }
    let sent = head.fires(Timer::Resend);
    assert!(matches!(
        sent[..],
        [(1, Message::Update(_)), (1, Message::Update(_)), (1, Message::Durable(_))]
    ));
}

#[test]
fn the_wait_for_a_successor_doubles_up_to_a_bound_until_it_acknowledges() {
    let Timeouts { resend, resend_doublings, .. } = Timeouts::default();
    let mut head = member(0, 2);
    for round in 0..resend_doublings + 3 {
        head.fires(Timer::Resend);
        let factor = 1 << round.min(resend_doublings);
        assert_eq!(head.timer(&Timer::Resend), Some(resend.start * factor..resend.end * factor));
    }
    head.hears(1, ack(1));
    assert_eq!(head.timer(&Timer::Resend), Some(resend.clone()));
    head.fires(Timer::Resend);
    assert_eq!(head.timer(&Timer::Resend), Some(resend));
    head.hears(1, ack(2));
    assert_eq!(head.timer(&Timer::Resend), None);
}

#[test]
fn new_writes_do_not_put_off_sending_the_window_again() {
    let mut head = member(0, 1);
    head.cancel(&Timer::Resend);
    head.writes(entry(2));
    assert_eq!(head.timer(&Timer::Resend), None);
}

#[test]
fn a_successor_is_reported_only_after_a_long_silence_of_its_own() {
    let (mut head, whole) = (member(0, 1), Timeouts::default().unheard);
    assert_eq!(max_unheard(&mut head), whole);
    for (src, msg, left) in [(1, ack(0), whole), (1, missing(1), whole), (2, ack(0), Some(0))] {
        head.hears(src, msg);
        assert_eq!(max_unheard(&mut head), left);
    }
    head.installs(view(6, &[0, 2], None));
    assert_eq!(max_unheard(&mut head), whole, "the successor is another one");
}

#[test]
fn a_learner_that_is_catching_up_is_not_silent() {
    let mut tail = started(replica(), 0, view(5, &[0], Some((1, 5))), [HANDED_OVER]);
    tail.writes(entry(1));
    let whole = max_unheard(&mut tail);
    tail.hears(1, caught(0, true));
    assert_eq!(max_unheard(&mut tail), whole);
}

#[test]
fn a_replica_that_has_passed_nothing_on_reports_no_silence() {
    assert_eq!(max_unheard(&mut member(1, 1)), None);
    let mut tail = member(2, 1);
    tail.hears(1, update(Term { last: 1, ..TERM }, 1));
    assert_eq!(max_unheard(&mut tail), None);
}

#[test]
fn each_start_of_a_head_begins_a_term() {
    let mut head = member(0, 0);
    head.restart();
    assert!(
        head.hears(GATEWAY, request(entry(1))).contains(&(1, update(Term { boot: 2, ..TERM }, 1)))
    );
}

#[test]
fn in_a_new_term_an_entry_counts_when_the_head_has_resent_it() {
    let mut middle = member(1, 0);
    for index in 1..=4 {
        middle.hears(0, update(TERM, index));
    }
    let term = Term { boot: 3, last: 3, ..TERM };
    middle.hears(0, update(term, 1));
    assert_eq!(middle.log(), [1, 2, 3], "the head has lost the last one");
    assert_eq!(middle.fires(Timer::Resend), [(2, update(term, 1)), (2, durable(term, 0))]);
    middle.hears(0, Message::Update(Update { term, index: 2, entry: entry(9) }));
    assert_eq!(middle.log(), [1, 2], "another entry replaces all from its index on");
}

#[test]
fn a_replica_that_starts_with_a_log_asks_the_head_until_all_of_it_is_committed() {
    let rows = history(0, 1..=2).into_iter().chain([learning(Cursor::Done)]);
    let learner = started(replica(), 3, view(5, &[0, 1, 2], Some((3, 5))), rows);
    for mut unsure in [member(1, 2), member(2, 2), learner] {
        for index in [1, 2] {
            assert_eq!(unsure.fires(Timer::Resend), [(0, UNSURE)]);
            unsure.hears(0, ack(index));
        }
        assert!(!unsure.knows().is_in_doubt());
    }
    assert_eq!(member(STRANGER, 2).fires(Timer::Resend), [], "it is not in the view");
}

#[test]
fn a_head_that_starts_with_a_log_sends_it_again_and_does_not_ask_itself() {
    let (mut head, term) = (member(0, 1), Term { last: 1, ..TERM });
    assert!(head.knows().is_in_doubt());
    assert_eq!(head.fires(Timer::Resend), [(1, update(term, 1)), (1, durable(term, 1))]);
}

#[test]
fn the_head_alone_answers_the_unsure_and_only_those_of_its_view() {
    let mut head = member(0, 0);
    for src in [2, 3] {
        assert_eq!(head.hears(src, UNSURE), [(src, ack(0)), (src, durable(TERM, 0))]);
    }
    assert!(head.ignores(STRANGER, UNSURE));
    assert!(member(1, 0).ignores(2, UNSURE));
}

#[test]
fn a_replica_whose_log_the_head_has_lost_drops_it_and_comes_to_rest() {
    let mut middle = member(1, 1);
    middle.hears(0, durable(TERM, 0));
    assert!(middle.log().is_empty());
    assert_eq!(middle.fires(Timer::Resend), []);
    assert_eq!(middle.timer(&Timer::Resend), None);
}

#[test]
fn a_sync_counts_only_in_the_current_term_and_never_backwards() {
    let mut middle = started(replica(), 1, view(5, &[0, 1, 2], None), []);
    for index in 1..=3 {
        middle.hears(0, update(TERM, index));
    }
    assert_eq!(middle.hears(1, synced(TERM, 2)), []);
    assert_eq!(middle.hears(0, durable(TERM, 2)), [(2, durable(TERM, 2))]);
    for (src, said) in [(0, durable as fn(_, _) -> _), (1, synced)] {
        assert!(middle.ignores(src, said(TERM, 1)));
        assert!(middle.ignores(src, said(Term { boot: 0, ..TERM }, 3)));
        assert!(middle.ignores(src, said(Term { epoch: 6, ..TERM }, 3)));
    }
    assert!(middle.ignores(0, synced(TERM, 3)), "only its own disk counts");
    assert!(middle.ignores(STRANGER, durable(TERM, 3)));
}
