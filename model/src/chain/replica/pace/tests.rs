use crate::chain::replica::tests::*;
use crate::chain::{Entry, Message, Row, Term, Timer};
use crate::kv::Outcome;
use crate::store::Store;
use std::time::Duration;

const LEARNER: usize = 2;

/// Returns a tail that has committed 8 entries since its learner began, and hands over at a lag of
/// 1.
fn tail(level: u32) -> Tested {
    let view = view(5, &[0, 1], Some((LEARNER, 5)));
    let mut tail = started(replica().parts(1).at_level(level), 1, view, []);
    log(&mut tail, 8);
    tail
}

/// Gives the tail the entries up to `last`, on all disks. Returns its commit index.
fn log(tail: &mut Tested, last: u64) -> u64 {
    (tail.knows().last() + 1..=last).for_each(|index| _ = tail.hears(0, update(TERM, index)));
    tail.hears(0, durable(TERM, last));
    tail.hears(1, synced(TERM, last));
    tail.knows().committed
}

fn after_report(tail: &mut Tested, upto: u64) -> u64 {
    tail.hears(LEARNER, caught(upto, true));
    tail.knows().committed
}

fn after_intervals(tail: &mut Tested, intervals: u32) -> u64 {
    (0..intervals).for_each(|_| _ = tail.fires(Timer::Heartbeat));
    tail.knows().committed
}

#[test]
fn only_a_learner_with_all_rows_slows_writes_down() {
    for (level, done, committed) in [(4, true, 11), (4, false, 30), (3, true, 30)] {
        let mut tail = tail(level);
        tail.hears(LEARNER, caught(2, done));
        assert_eq!(log(&mut tail, 30), committed);
    }
}

#[test]
fn one_entry_commits_for_every_two_that_the_learner_gets_until_the_handover() {
    let mut tail = tail(4);
    after_report(&mut tail, 0);
    assert_eq!(log(&mut tail, 30), 12);
    let committed = [1, 2, 5, 6, 12, 16, 20].map(|upto| after_report(&mut tail, upto));
    assert_eq!(committed, [12, 13, 14, 15, 18, 20, 20]);
    assert!(tail.knows().has_handed_over(1.into()) && tail.knows().pace.is_none());
    assert_eq!(after_report(&mut tail, 18), 20);
    assert_eq!(tail.knows().pace, None);
}

#[test]
fn each_entry_waits_for_at_most_25_intervals_whatever_the_learner_gets() {
    let mut tail = tail(4);
    after_report(&mut tail, 0);
    log(&mut tail, 13);
    assert_eq!(after_intervals(&mut tail, 1), 12);
    log(&mut tail, 30);
    assert_eq!(after_intervals(&mut tail, 23), 12);
    assert_eq!(tail.knows().pace.as_ref().unwrap().waiting.len(), 2);
    assert_eq!(after_report(&mut tail, 2), 13);
    assert_eq!([1, 1].map(|it| after_intervals(&mut tail, it)), [13, 30]);
    assert_eq!(after_intervals(&mut tail, 30), 30);
    assert_eq!(log(&mut tail, 50), 44);
    assert_eq!([24, 1].map(|it| after_intervals(&mut tail, it)), [44, 50]);
}

#[test]
fn a_short_deadline_shortens_the_wait() {
    let mut replica = replica().parts(1).at_level(4);
    replica.timeouts.deadline = Some(Duration::from_millis(500));
    let mut tail = started(replica, 1, view(5, &[0, 1], Some((LEARNER, 5))), []);
    log(&mut tail, 2);
    after_report(&mut tail, 0);
    log(&mut tail, 9);
    assert_eq!([4, 1].map(|it| after_intervals(&mut tail, it)), [3, 9]);
}

#[test]
fn at_the_handover_the_learner_gets_all_entries_that_have_waited() {
    let mut tail = tail(4);
    after_report(&mut tail, 6);
    assert_eq!(log(&mut tail, 2000), 9);
    let sent = tail.hears(LEARNER, caught(9, true));
    let updates = sent.iter().filter(|(_, msg)| matches!(msg, Message::Update(_)));
    assert_eq!(updates.count() as u64, 2000 - 9);
}

#[test]
fn entries_in_doubt_do_not_wait() {
    let view = view(5, &[0, 1], Some((LEARNER, 5)));
    let mut tail = started(replica().parts(1).at_level(4), 1, view, history(0, 1..=3));
    after_report(&mut tail, 0);
    let term = Term { last: 3, ..TERM };
    (1..=3).for_each(|index| _ = tail.hears(0, update(term, index)));
    tail.hears(0, update(term, 4));
    tail.hears(0, durable(term, 4));
    tail.hears(1, synced(term, 4));
    assert_eq!(tail.knows().committed, 3);
}

#[test]
fn each_long_wait_halves_the_messages_down_to_a_page() {
    let replica = replica().parts(1).changes_bytes(1 << 20).at_level(4);
    let mut tail = started(replica.clone(), 1, view(5, &[0, 1], Some((LEARNER, 5))), []);
    log(&mut tail, 2);
    after_report(&mut tail, 0);
    let sizes = [10, 20, 40].map(|last| {
        log(&mut tail, last);
        after_intervals(&mut tail, 31);
        replica.changes_bytes_of(tail.knows()) >> 10
    });
    assert_eq!(sizes, [512, 256, 256]);
}

#[test]
fn a_held_entry_is_not_acknowledged_and_commits_without_the_learner() {
    let mut tail = tail(4);
    after_report(&mut tail, 0);
    log(&mut tail, 13);
    tail.hears(0, update(TERM, 14));
    tail.hears(0, durable(TERM, 14));
    assert_eq!(tail.hears(1, synced(TERM, 14)), []);
    tail.installs(view(6, &[0, 1], None));
    assert_eq!(tail.knows().pace, None);
}

#[test]
fn a_tail_that_slows_writes_down_hands_over_a_backlog_of_one_message() {
    for (level, bytes, hands_over) in [(4, 900, true), (4, 1100, false), (3, 1100, true)] {
        let view = view(5, &[1], Some((LEARNER, 5)));
        let mut tail = started(replica().changes_bytes(1000).at_level(level), 1, view, []);
        tail.writes(long_entry(1, bytes));
        let sent = tail.hears(LEARNER, caught(0, true));
        assert!(sent.iter().any(|(_, msg)| matches!(msg, Message::Changes(_))));
        assert_eq!(tail.knows().has_handed_over(1.into()), hands_over);
    }
}

/// Returns a tail whose learner has just reported that it lacks eight entries of 5,000 bytes.
fn tail_with_a_backlog() -> Tested {
    let mut tail = started(replica().at_level(4), 1, view(5, &[1], Some((LEARNER, 5))), []);
    (1..=8).for_each(|index| _ = tail.writes(long_entry(index, 5000)));
    after_report(&mut tail, 0);
    assert!(!tail.knows().has_handed_over(1.into()), "the link's speed is not known yet");
    tail
}

#[test]
fn a_tail_hands_over_only_entries_of_the_last_second() {
    for (intervals, upto, hands_over) in [(16, 8, true), (17, 8, false), (1, 7, false)] {
        let mut tail = tail_with_a_backlog();
        tail.writes(long_entry(9, 5000));
        after_intervals(&mut tail, intervals);
        after_report(&mut tail, upto);
        assert_eq!(tail.knows().has_handed_over(1.into()), hands_over, "{intervals}, {upto}");
    }
}

#[test]
fn the_lag_is_measured_anew_when_the_learner_has_made_up_for_it() {
    for (upto, hands_over) in [(8, true), (7, false)] {
        let mut tail = tail_with_a_backlog();
        tail.writes(long_entry(9, 5000));
        after_intervals(&mut tail, 100);
        after_report(&mut tail, upto);
        tail.writes(long_entry(10, 5000));
        assert_eq!(after_report(&mut tail, 9), 10);
        assert_eq!(tail.knows().has_handed_over(1.into()), hands_over, "{upto}");
    }
}

#[test]
fn a_few_short_entries_are_handed_over_at_once() {
    for (entries, key_bytes, bytes, hands_over) in [
        (8, 1, 510, true),
        (8, 1, 511, false),
        (9, 1, 1, false),
        (8, 255, 2, true),
        (8, 256, 2, false),
    ] {
        let mut tail = started(replica().at_level(4), 1, view(5, &[1], Some((LEARNER, 5))), []);
        let key = "k".repeat(key_bytes);
        for index in 1..=entries {
            tail.writes(Entry { key: key.as_str().into(), ..long_entry(index, bytes) });
        }
        after_report(&mut tail, 0);
        let has_handed_over = tail.knows().has_handed_over(1.into());
        assert_eq!(has_handed_over, hands_over, "{entries}, {key_bytes}, {bytes}");
    }
}

#[test]
fn a_long_reply_counts_towards_the_backlog() {
    let mut tail = started(replica().at_level(4), 1, view(5, &[1], Some((LEARNER, 5))), []);
    tail.writes(entry(1));
    let outcome = Outcome::of_runs(vec![Some(vec![b'v'; 5000].into())]);
    let mut state = tail.knows().clone();
    assert!(replica().lacks_little(&state, 0));
    state.store.put(replica().lane(&op_id(1)), Row::Lane { incarnation: 1, seq: 1, outcome });
    assert!(!replica().lacks_little(&state, 0));
}
