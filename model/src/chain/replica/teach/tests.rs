use super::*;
use crate::chain::Timeouts;
use crate::chain::replica::batches::tests::{Appends, executed, row};
use crate::chain::replica::tests::*;
use crate::kv::{self, Outcome, Table};

const LEARNER: usize = 1;

/// Starts a chain's only member, with a learner and these rows.
fn tail(replica: Replica<Ours>, rows: impl IntoIterator<Item = (Key, Row)>) -> Tested {
    started(replica, 0, view(5, &[0], Some((LEARNER, 5))), rows)
}

fn fetch(after: Option<Key>) -> Message {
    Message::Fetch(Fetch { since: 5, after })
}

fn resume(upto: u64) -> Message {
    Message::Resume(Resume { since: 5, upto, last: op_id(upto) })
}

fn lane(number: u32) -> (Key, Row) {
    (
        Key::Lane(Id::from(GATEWAY), number),
        Row::Lane { incarnation: 1, seq: 1, outcome: Outcome::Done },
    )
}

/// Fetches all rows, and returns the number of rows in each page.
fn parts(mut tail: Tested) -> Vec<usize> {
    let (mut after, mut sizes) = (None, Vec::new());
    loop {
        let sent = tail.hears(LEARNER, fetch(after));
        let [(LEARNER, Message::Rows(part))] = &sent[..] else { panic!("{sent:?}") };
        sizes.push(part.rows.len());
        if part.last {
            return sizes;
        }
        after = part.rows.last().map(|(key, _)| key.clone());
    }
}

/// Returns the number of entries in the first `Changes` for a learner at index 0.
fn told(mut tail: Tested) -> usize {
    let sent = tail.hears(LEARNER, caught(0, false));
    let [(LEARNER, Message::Changes(Changes { changes, .. }))] = &sent[..] else {
        panic!("{sent:?}")
    };
    changes.len()
}

#[test]
fn a_learner_that_says_nothing_is_reported_again_and_again() {
    let coordinator::Timeouts { suspect, suspect_newcomer, .. } = Timeouts::default().views;
    let impatient = suspect.start * LEARNER_TIMEOUT_FACTOR..suspect.end * LEARNER_TIMEOUT_FACTOR;
    for (row, wait) in [(None, suspect_newcomer), (Some(HANDED_OVER), impatient)] {
        let mut tail = tail(replica(), row);
        assert_eq!(
            tail.fires(Timer::Silence),
            [(COORDINATOR, report(Report::Silent { epoch: 5 }))]
        );
        assert_eq!(tail.timer(&Timer::Silence), Some(wait));
    }
}

#[test]
fn each_message_of_a_learner_restarts_its_tails_timer() {
    let mut tail = started(replica(), 0, view(4, &[0], None), []);
    tail.installs(view(5, &[0], Some((LEARNER, 5))));
    assert!(tail.timer(&Timer::Silence).is_some());
    for msg in [resume(1), fetch(None), caught(0, false)] {
        tail.cancel(&Timer::Silence);
        tail.hears(LEARNER, msg.clone());
        assert!(tail.timer(&Timer::Silence).is_some(), "{msg:?}");
    }
    tail.installs(view(6, &[0], None));
    assert_eq!(tail.timer(&Timer::Silence), None);
}

#[test]
fn only_the_tail_transfers_state() {
    let head = started(replica(), 0, view(5, &[0, 2], Some((LEARNER, 5))), []);
    assert!(head.ignores(LEARNER, fetch(None)));
    assert_eq!(head.timer(&Timer::Silence), None);
}

#[test]
fn a_scan_has_all_rows_in_parts_of_bounded_size() {
    assert_eq!(parts(tail(replica().parts(2), (0..3).map(lane))), [2, 1]);
    let rows = [lane(0), data("a", 1), data("b", 1), data("c", 1)];
    assert_eq!(parts(tail(replica().parts(2), rows)), [2, 2]);
    let long = ["a", "b", "c"].map(|key| long_data(key, PART_BYTES * 2 / 3));
    assert_eq!(parts(tail(replica(), long)), [2, 1]);
}

#[test]
fn changes_end_where_a_message_is_full_or_the_log_has_a_gap() {
    assert_eq!(told(tail(replica(), history(4, 1..=4))), 4);
    assert_eq!(told(tail(replica(), history(4, [1, 3, 4]))), 1);
    let long = history(4, 1..=4).into_iter().chain([long_data("x", PART_BYTES * 2 / 3)]);
    assert_eq!(told(tail(replica(), long)), 2);
}

#[test]
fn a_learner_that_has_caught_up_is_told_of_the_next_entry_unasked() {
    for (retained, own) in [(0, None), (8, Some(touched(1)))] {
        let mut tail = tail(retaining(retained), []);
        let changes = vec![[data("x", 1), lane(0)].into_iter().chain(own).collect()];
        let changes = Message::Changes(Changes { since: 5, from: 1, changes });
        assert_eq!(tail.writes(entry(1)), [(GATEWAY, done(1)), (LEARNER, changes)]);
        assert_eq!(tail.writes(entry(2)), [(GATEWAY, done(2))], "the learner is behind now");
    }
}

#[test]
fn a_tail_retains_beyond_its_bound_exactly_what_its_learner_lacks() {
    for retained in [0, 1] {
        let mut tail = tail(retaining(retained), []);
        for seq in 1..=3 {
            tail.writes(entry(seq));
        }
        tail.fires(Timer::Heartbeat);
        tail.writes(entry(4));
        assert_eq!(tail.log(), [1, 2, 3, 4]);
        tail.hears(LEARNER, caught(1, false));
        assert_eq!(tail.log(), [2, 3, 4]);
    }
}

#[test]
fn a_tail_retains_nothing_for_its_learner_that_the_learner_has_committed() {
    let mut tail = tail(replica(), history(1, [1]).into_iter().chain([HANDED_OVER]));
    tail.writes(entry(2));
    tail.hears(LEARNER, ack(2));
    assert_eq!(tail.log(), [1]);
    tail.hears(LEARNER, caught(2, true));
    assert!(tail.log().is_empty());
}

#[test]
fn a_learner_goes_on_only_where_the_tail_retains_its_last_entry_and_all_since() {
    let mut tail = tail(retaining(8), history(5, [1, 4, 5]));
    for (upto, goes_on) in [(1, false), (3, false), (4, true), (5, true), (6, false)] {
        let resumed = Message::Resumed(Resumed { since: 5, goes_on });
        assert_eq!(tail.hears(LEARNER, resume(upto)), [(LEARNER, resumed)], "{upto}");
    }
}

#[test]
fn a_tail_in_doubt_does_not_force_a_full_copy() {
    let mut tail = started(retaining(8), 2, view(5, &[0, 2], Some((LEARNER, 5))), history(0, [1]));
    assert_eq!(tail.hears(LEARNER, resume(1)), []);
    tail.hears(0, ack(1));
    let resumed = Message::Resumed(Resumed { since: 5, goes_on: true });
    assert_eq!(tail.hears(LEARNER, resume(1)), [(LEARNER, resumed)]);
}

#[test]
fn a_tail_hands_over_when_its_learner_lacks_few_entries_and_few_bytes() {
    let long = kv::MAX_VALUE_BYTES;
    for (replica, bytes, few) in
        [(replica().parts(2), 1, 2), (replica(), long, MAX_HANDOVER_BYTES / long)]
    {
        let last = few as u64 + 1;
        let rows = history(last, 1..=last).into_iter().chain([long_data("x", bytes)]);
        let mut tail = tail(replica, rows);
        tail.hears(LEARNER, caught(0, true));
        assert_eq!(tail.saved(Key::Transfer), None);
        tail.hears(LEARNER, caught(1, true));
        assert_eq!(tail.saved(Key::Transfer), Some(HANDED_OVER.1));
    }
}

#[test]
fn a_tail_passes_its_window_on_when_it_hands_over_and_not_before() {
    let mut tail = tail(replica(), []);
    tail.writes(entry(1));
    tail.hears(GATEWAY, request(entry(2)));
    assert_eq!(tail.hears(LEARNER, caught(1, false)), []);
    let window = [(LEARNER, update(TERM, 2)), (LEARNER, durable(TERM, 1))];
    let ready = [(COORDINATOR, report(Report::Ready { since: 5 }))];
    assert_eq!(tail.hears(LEARNER, caught(1, true)), [&window[..], &ready].concat());
    assert_eq!(tail.hears(LEARNER, caught(1, true)), ready, "it hands over once");
    assert_eq!(tail.fires(Timer::Resend), window);
}

/// Returns the changes for a learner that has caught up to `upto`.
fn changes(tail: &mut Tested, upto: u64) -> Vec<Vec<(Key, Row)>> {
    let sent = tail.hears(LEARNER, caught(upto, false));
    let [(LEARNER, Message::Changes(Changes { changes, .. }))] = &sent[..] else {
        panic!("{sent:?}")
    };
    changes.clone()
}

/// Returns the rows of a tail that has committed `batches` batches, each deleting these keys.
fn deletes(batches: u64, keys: &[kv::Key]) -> Vec<(Key, Row)> {
    let writes: Vec<_> = keys.iter().map(|key| (key.clone(), None)).collect();
    let log = (1..=batches).map(|it| (Key::Log(it), executed(it, &writes).without_values()));
    log.chain(history(batches, [])).collect()
}

/// Returns keys that together fill more than two thirds of a page.
fn long_keys() -> Vec<kv::Key> {
    (0..=PART_BYTES * 2 / 3 / 500).map(|it| format!("{it:0500}")[..].into()).collect()
}

#[test]
fn a_scan_goes_through_the_tables_of_a_machine_and_leaves_tombstones_out() {
    let of = |table| (Key::Data(row(table, "")), data("", 1).1);
    let rows = [lane(0), data("a", 1), of(Table::Keys), of(Table::Parts)];
    let deleted_at = (Key::Tombstone(row(Table::Keys, "")), tombstone("", 1).1);
    let rows = || rows.clone().into_iter().chain([tombstone("b", 1), deleted_at.clone()]);
    assert_eq!(parts(tail(replica().parts(1), rows())), [1, 1, 1, 1]);
    assert_eq!(parts(tail(replica().parts(3), rows())), [3, 1]);
    assert_eq!(parts(tail(replica(), rows())), [4]);
    let replies = Outcome::of_runs(vec![Some(vec![0; PART_BYTES * 2 / 3].into())]);
    let long = |it| (lane(it).0, Row::Lane { incarnation: 1, seq: 1, outcome: replies.clone() });
    assert_eq!(parts(tail(replica(), (0..3).map(long))), [2, 1], "replies count");
}

#[test]
fn the_change_of_a_batch_leaves_out_the_rows_that_a_later_entry_has_replaced() {
    let batch = executed(1, &["a", "b", "c"].map(|key| (key.into(), Some("a"))));
    for (seq, own_lane) in [(1, Some(lane(0))), (2, None)] {
        let newest = (lane(0).0, Row::Lane { incarnation: 1, seq, outcome: Outcome::Done });
        let rows =
            [(Key::Log(1), Row::Entry(batch.clone())), data("a", 1), data("b", 3), newest.clone()];
        let rows = history(3, 2..=3).into_iter().chain(rows).chain([data("x", 3)]);
        let changes = changes(&mut tail(retaining(8), rows), 0);
        let first = [data("a", 1), tombstone("c", 3)].into_iter().chain(own_lane);
        assert_eq!(
            changes[0],
            first.chain([(Key::Log(1), batch.without_values())]).collect::<Vec<_>>()
        );
        assert_eq!(
            changes[1],
            [data("x", 3), newest, touched(2)],
            "an operation has its newest row"
        );
    }
}

#[test]
fn changes_say_how_far_the_tail_is_where_they_do_not_reach_so_far() {
    let tail_at = (Key::Committed, Row::Committed { index: 3, keys: 0 });
    let says = |replica: Replica<Ours>, upto| {
        changes(&mut tail(replica.parts(2), history(3, 1..=3)), upto).concat().contains(&tail_at)
    };
    assert!(says(replica().executing(&Appends), 0) && !says(replica().executing(&Appends), 1));
    assert!(!says(replica(), 0), "without batches nothing is left to later entries");
}

#[test]
fn keys_count_for_the_size_of_changes() {
    let keys = long_keys();
    let half = &keys[..keys.len() / 2];
    assert_eq!(told(tail(retaining(8), deletes(3, half))), 2, "each key goes twice");
}

#[test]
fn a_tail_hands_over_only_when_one_page_of_its_log_has_all_that_the_learner_lacks() {
    let mut tail = tail(replica(), deletes(3, &long_keys()));
    tail.hears(LEARNER, caught(0, true));
    assert_eq!(tail.saved(Key::Transfer), None);
    tail.hears(LEARNER, caught(1, true));
    assert_eq!(tail.saved(Key::Transfer), Some(HANDED_OVER.1));
}

#[test]
fn longer_changes_stay_within_what_any_peer_accepts() {
    let (first, rest) = (1 << 20, (5 << 20) - 2 * ROW_BYTES);
    for (sizes, entries) in [
        ([first, 3 << 20, 1], 3),
        ([first, rest, 1], 2),
        ([first, rest + 1, 1], 1),
        ([PART_BYTES, MAX_CHANGES_BYTES, 1], 2),
        ([first, 4 << 20, 1], 2),
    ] {
        let rows = (1..).zip(sizes).flat_map(|(index, bytes): (u64, usize)| {
            let key = kv::Key::from(vec![b'a' + index as u8]);
            let data = Row::Data { index, value: vec![0; bytes - 1].into() };
            let touched = Row::Touched { id: op_id(index), key: key.clone() };
            [(Key::Data(key), data), (Key::Log(index), touched)]
        });
        let rows = rows.chain([(Key::Committed, Row::Committed { index: 3, keys: 3 })]);
        assert_eq!(told(tail(replica().changes_bytes(4 << 20), rows)), entries);
    }
}

#[test]
fn a_tail_reads_ahead_from_level_3_until_its_last_page() {
    let rows = [data("a", 1), data("b", 1)];
    let next = Fetch { since: 5, after: Some(data("a", 1).0) };
    let ahead = Message::ReadAhead(next.clone());
    for (has_feature, level, reads_ahead) in [(false, 3, false), (true, 2, false), (true, 3, true)]
    {
        let mut tail = tail(replica().parts(1).reading_ahead(has_feature), rows.clone());
        tail.hears(GATEWAY, Message::Level(level));
        tail.hears(GATEWAY, Message::Level(1));
        let sent = tail.hears(LEARNER, fetch(None));
        assert_eq!(sent[1..], [(0, ahead.clone())][..usize::from(reads_ahead)]);
    }
    let mut tail = tail(replica().parts(1).reading_ahead(true).at_level(3), rows);
    assert!(tail.ignores(LEARNER, ahead.clone()));
    assert!(tail.ignores(0, Message::ReadAhead(Fetch { since: 4, ..next.clone() })));
    let page = tail.hears(0, ahead.clone());
    assert!(matches!(page[..], [(LEARNER, Message::Rows(Rows { last: true, .. }))]), "{page:?}");
    assert_eq!(tail.hears(LEARNER, Message::Fetch(next)), page);
    tail.hears(LEARNER, caught(0, true));
    assert!(tail.ignores(0, ahead));
}
