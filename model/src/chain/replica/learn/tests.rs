use super::*;
use crate::chain::replica::batches::tests::{Appends, executed, row};
use crate::chain::replica::tests::*;
use crate::kv::{self, MAX_ROW_BYTES, Table};

const TAIL: usize = 1;

/// Starts replica 2 as the learner, with this cursor and these rows.
fn learner(place: Cursor, rows: impl IntoIterator<Item = (Key, Row)>) -> Tested {
    let rows = rows.into_iter().chain([learning(place)]);
    started(retaining(2), 2, view(5, &[0, TAIL], Some((2, 5))), rows)
}

fn after(key: &str) -> Option<Key> {
    Some(Key::Data(key.into()))
}

fn fetch(since: u64, after: Option<Key>) -> Message {
    Message::Fetch(Fetch { since, after })
}

/// Returns a non-final page of rows, as read by a tail with commit index 3.
fn part<const N: usize>(after: Option<Key>, rows: [(Key, Row); N]) -> Rows {
    Rows { since: 5, after, rows: rows.into(), last: false, committed: 3 }
}

/// Returns the `Changes` of one entry that wrote these rows.
fn change<const N: usize>(from: u64, rows: [(Key, Row); N]) -> Message {
    Message::Changes(Changes { since: 5, from, changes: vec![rows.into()] })
}

#[test]
fn a_learner_that_deletes_its_data_recovers_no_log() {
    assert!(learner(Cursor::Emptying, history(0, [1])).knows().window.is_empty());
}

#[test]
fn a_learner_removes_all_that_it_held_before_it_fetches() {
    let rows = [touched(1), data("x", 1), tombstone("y", 2)];
    let mut learner = learner(Cursor::Emptying, rows.clone());
    let first = (0..9).find_map(|_| learner.fires(Timer::Learn).pop());
    assert_eq!(first, Some((TAIL, fetch(5, None))));
    assert_eq!(rows.map(|(key, _)| learner.saved(key)), [None, None, None]);
}

#[test]
fn a_learner_asks_for_more_at_once_and_again_while_nothing_comes() {
    let mut learner = learner(Cursor::After(None), []);
    let asks = [(TAIL, fetch(5, after("a"))), (TAIL, caught(3, false))];
    assert_eq!(learner.hears(TAIL, Message::Rows(part(None, [data("a", 1)]))), asks);
    assert_eq!(learner.knows().retained, 4, "a scan brings no log");
    assert_eq!(learner.fires(Timer::Learn), asks);
    assert_eq!(learner.fires(Timer::Learn), asks);
    let last = Message::Rows(Rows { last: true, ..part(after("a"), []) });
    assert_eq!(learner.hears(TAIL, last), [(TAIL, caught(3, true))]);
    assert_eq!(learner.hears(TAIL, change(4, [data("a", 4)])), [(TAIL, caught(4, true))]);
    assert_eq!(learner.knows().retained, 5, "nor does a change without the entry's own row");
}

#[test]
fn a_learner_with_a_log_asks_about_it_in_the_next_view_too() {
    let mut learner = learner(Cursor::Done, history(0, [1]));
    let next = view(6, &[TAIL], Some((2, 5)));
    learner.installs(next.clone());
    assert_eq!(learner.saved(Key::View), Some(Row::View(next)));
    assert!(matches!(learner.fires(Timer::Resend)[..], [(TAIL, Message::CommitQuery(_))]));
}

#[test]
fn a_learner_accepts_only_its_tails_messages_of_this_transfer() {
    for (src, since, is_heeded) in [(TAIL, 5, true), (TAIL, 4, false), (STRANGER, 5, false)] {
        let changes = vec![vec![data("x", 1)]];
        for (place, msg) in [
            (Cursor::Resuming, Message::Resumed(Resumed { since, goes_on: true })),
            (Cursor::After(None), Message::Rows(Rows { since, ..part(None, [data("x", 1)]) })),
            (Cursor::Done, Message::Changes(Changes { since, from: 1, changes })),
        ] {
            assert_eq!(learner(place, []).ignores(src, msg.clone()), !is_heeded, "{src} {msg:?}");
        }
    }
}

#[test]
fn changes_of_nothing_are_not_answered() {
    let nothing = Message::Changes(Changes { since: 5, from: 1, changes: Vec::new() });
    assert!(learner(Cursor::Done, []).ignores(TAIL, nothing));
}

#[test]
fn a_value_that_no_store_takes_is_left_out() {
    let mut learner = learner(Cursor::Done, []);
    learner.hears(TAIL, change(1, [long_data("x", MAX_ROW_BYTES + 1)]));
    assert_eq!(learner.knows().keys, 0);
}

#[test]
fn a_learner_takes_no_updates_during_its_scan() {
    assert!(learner(Cursor::After(after("a")), []).ignores(TAIL, update(TERM, 1)));
    assert!(!learner(Cursor::Done, []).ignores(TAIL, update(TERM, 1)));
}

#[test]
fn a_learner_takes_no_changes_while_it_has_a_log() {
    assert!(learner(Cursor::Done, history(0, [1])).ignores(TAIL, change(1, [data("x", 1)])));
}

#[test]
fn a_learner_asks_to_go_on_only_from_a_whole_copy_whose_last_entry_it_can_name() {
    let resume = Message::Resume(Resume { since: 7, upto: 3, last: op_id(3) });
    for (place, log, asks) in [
        (Cursor::Done, Some(3), resume),
        (Cursor::Done, None, fetch(7, None)),
        (Cursor::After(after("a")), Some(3), fetch(7, None)),
    ] {
        let mut learner = learner(place, history(3, log));
        learner.installs(view(7, &[0, TAIL], Some((2, 7))));
        assert_eq!(learner.fires(Timer::Learn), [(TAIL, asks)]);
    }
}

#[test]
fn a_learner_that_may_go_on_needs_no_scan() {
    let mut learner = learner(Cursor::Resuming, history(3, [3]));
    let resumed = Message::Resumed(Resumed { since: 5, goes_on: true });
    assert_eq!(learner.hears(TAIL, resumed), [(TAIL, caught(3, true))]);
}

#[test]
fn a_part_that_was_read_before_a_delete_does_not_bring_the_key_back() {
    let mut learner = learner(Cursor::After(after("a")), history(3, []));
    learner.hears(TAIL, change(4, [tombstone("b", 4)]));
    learner.hears(TAIL, Message::Rows(part(after("a"), [data("b", 2)])));
    assert_eq!(learner.saved(Key::Data("b".into())), None);
    assert_eq!(learner.saved(Key::Tombstone("b".into())), None, "the scan has passed it");
}

#[test]
fn a_tombstone_is_kept_for_an_absent_key_until_the_next_part() {
    let mut learner = learner(Cursor::After(after("a")), []);
    let kept = |it: &Tested| ["y", "z"].map(|key| it.saved(Key::Tombstone(key.into())).is_some());
    for (index, row) in (1..).zip([tombstone("y", 1), tombstone("z", 2), data("z", 3)]) {
        learner.hears(TAIL, change(index, [row]));
    }
    assert_eq!(kept(&learner), [true, false]);
    learner.hears(TAIL, Message::Rows(part(after("a"), [data("b", 1)])));
    assert_eq!(kept(&learner), [false, false]);
    learner.hears(TAIL, Message::Rows(Rows { last: true, ..part(after("b"), []) }));
    learner.hears(TAIL, change(4, [tombstone("z", 4)]));
    assert_eq!(kept(&learner), [false, false], "no part follows the last");
}

#[test]
fn a_change_does_not_undo_a_newer_row_of_the_scan() {
    for older in [tombstone("a", 1), data("a", 1)] {
        let (key, row) = data("a", 2);
        let mut learner = learner(Cursor::Done, [(key.clone(), row.clone())]);
        learner.hears(TAIL, change(1, [older]));
        assert_eq!(learner.saved(key), Some(row));
    }
}

#[test]
fn a_learner_retains_the_newest_entries_that_it_is_told_of() {
    let mut learner = learner(Cursor::Done, []);
    for index in 1..=3 {
        learner.hears(TAIL, change(index, [data("x", index), touched(index)]));
    }
    assert_eq!(learner.log(), [2, 3]);
    learner.hears(TAIL, change(4, [data("x", 4), touched(9)]));
    assert_eq!(learner.log(), [2, 3], "that is the row of another entry");
}

fn machine_data(key: &kv::Key) -> (Key, Row) {
    (Key::Data(key.clone()), data("", 1).1)
}

fn machine_tombstone(key: &kv::Key) -> (Key, Row) {
    (Key::Tombstone(key.clone()), tombstone("", 2).1)
}

#[test]
fn a_learner_removes_the_rows_of_a_machine_too() {
    let key = row(Table::Parts, "p");
    let rows =
        [machine_data(&key), machine_tombstone(&key), (Key::Log(0), history(9, [])[0].1.clone())];
    let mut learner = learner(Cursor::Emptying, rows.clone());
    (0..9).find_map(|_| learner.fires(Timer::Learn).pop());
    assert_eq!(rows.map(|(key, _)| learner.saved(key)), [None, None, None]);
}

#[test]
fn a_learner_counts_keys_and_no_parts_and_keeps_tombstones_of_both_until_the_next_part() {
    let (key, other) = (row(Table::Keys, "k"), row(Table::Parts, "p"));
    let mut learner = learner(Cursor::After(after("a")), []);
    learner.hears(TAIL, change(1, [data("a", 1), machine_data(&key), machine_data(&other)]));
    assert_eq!(learner.knows().keys, 2);
    learner.hears(TAIL, change(2, [machine_tombstone(&key), machine_tombstone(&other)]));
    assert_eq!(learner.knows().keys, 1);
    learner.hears(TAIL, Message::Rows(part(after("a"), [machine_data(&key)])));
    let rows = [machine_data(&key), machine_tombstone(&key), machine_tombstone(&other)];
    assert_eq!(rows.map(|(key, _)| learner.saved(key)), [None, None, None]);
}

#[test]
fn a_learner_is_whole_when_it_has_committed_what_the_tail_had_for_its_newest_rows() {
    let rows = [learning(Cursor::After(None))];
    let replica = retaining(8).executing(&Appends);
    let mut learner = started(replica, 2, view(5, &[0, TAIL], Some((2, 5))), rows);
    let tail_at = |index| (Key::Committed, Row::Committed { index, keys: 0 });
    // Returns whether the learner's data is consistent when it restarts into a new transfer.
    let is_whole = |learner: &Tested| {
        let mut again = Tested::start(learner.actor.clone(), 2, learner.disk.clone().unwrap());
        again.installs(view(7, &[0, TAIL], Some((2, 7))));
        assert_eq!(again.knows().learns(2.into()), Some((7, &Cursor::Resuming)));
        again.knows().is_whole()
    };
    learner.hears(TAIL, Message::Rows(part(None, [data("a", 1)])));
    assert_eq!(learner.saved(Key::Log(0)), None, "the first part is of its own index");
    let last = Rows { last: true, committed: 6, ..part(after("a"), [data("b", 6)]) };
    learner.hears(TAIL, Message::Rows(last));
    for (index, tail, whole) in
        [(4, 5, false), (5, 5, false), (6, 6, true), (7, 8, false), (8, 8, true)]
    {
        learner.hears(TAIL, change(index, [touched(index), tail_at(tail)]));
        assert_eq!(is_whole(&learner), whole, "{index}");
    }
    assert!(!learner.knows().is_whole(), "it has not asked to go on");
}

#[test]
fn a_learner_without_a_machine_keeps_no_index_to_wait_for() {
    let mut learner = learner(Cursor::After(after("a")), []);
    learner.hears(TAIL, Message::Rows(part(after("a"), [data("b", 3)])));
    assert_eq!(learner.saved(Key::Log(0)), None);
}

#[test]
fn a_learner_retains_the_keys_of_a_batch_and_no_other_row_of_the_log() {
    let mut learner = learner(Cursor::Done, []);
    let own = executed(1, &[("x".into(), None), ("y".into(), None)]).without_values();
    learner.hears(TAIL, change(1, [(Key::Log(1), own.clone())]));
    assert_eq!(learner.saved(Key::Log(1)), Some(own));
    assert_eq!(learner.knows().held.bytes, 2 * crate::chain::retained_bytes(&"x".into()));
}

#[test]
fn a_learner_refuses_a_page_that_is_older_than_it_if_pages_are_read_ahead() {
    for (reads_ahead, read_at, refuses) in [(true, 2, true), (true, 3, false), (false, 2, false)] {
        let rows = history(3, []).into_iter().chain([learning(Cursor::After(after("a")))]);
        let view = view(5, &[0, TAIL], Some((2, 5)));
        let learner = started(replica().reading_ahead(reads_ahead), 2, view, rows);
        let page = Rows { committed: read_at, ..part(after("a"), [data("b", 1)]) };
        assert_eq!(learner.ignores(TAIL, Message::Rows(page)), refuses);
    }
}
