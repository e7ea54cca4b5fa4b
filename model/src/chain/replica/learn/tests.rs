use super::*;
use crate::chain::replica::tests::*;
use crate::kv::MAX_VALUE_BYTES;

const TAIL: usize = 1;

/// Replica 2, which starts as the learner at this place, with these rows.
fn learner(place: Place, rows: impl IntoIterator<Item = (Key, Row)>) -> Tested {
    let rows = rows.into_iter().chain([learning(place)]);
    started(retaining(2), 2, view(5, &[0, TAIL], Some((2, 5))), rows)
}

fn after(key: &str) -> Option<Key> {
    Some(Key::Data(key.into()))
}

fn fetch(since: u64, after: Option<Key>) -> Msg {
    Msg::Fetch(Fetch { since, after })
}

/// A part that is not the last, and was read when 3 entries were committed.
fn part<const N: usize>(after: Option<Key>, rows: [(Key, Row); N]) -> Rows {
    Rows { since: 5, after, rows: rows.into(), last: false, committed: 3 }
}

/// What one entry has touched.
fn change<const N: usize>(from: u64, rows: [(Key, Row); N]) -> Msg {
    Msg::Changes(Changes { since: 5, from, changes: vec![rows.into()] })
}

#[test]
fn what_is_about_to_be_removed_is_no_log() {
    assert!(learner(Place::Emptying, history(0, [1])).knows().window.is_empty());
}

#[test]
fn a_learner_removes_all_that_it_held_before_it_fetches() {
    let rows = [touched(1), data("x", 1), tombstone("y", 2)];
    let mut learner = learner(Place::Emptying, rows.clone());
    let first = (0..9).find_map(|_| learner.fires(Timer::Learn).pop());
    assert_eq!(first, Some((TAIL, fetch(5, None))));
    assert_eq!(rows.map(|(key, _)| learner.saved(key)), [None, None, None]);
}

#[test]
fn a_learner_asks_for_more_at_once_and_again_while_nothing_comes() {
    let mut learner = learner(Place::After(None), []);
    let asks = [(TAIL, fetch(5, after("a"))), (TAIL, caught(3, false))];
    assert_eq!(learner.hears(TAIL, Msg::Rows(part(None, [data("a", 1)]))), asks);
    assert_eq!(learner.knows().retained, 4, "a scan brings no log");
    assert_eq!(learner.fires(Timer::Learn), asks);
    assert_eq!(learner.fires(Timer::Learn), asks);
    let last = Msg::Rows(Rows { last: true, ..part(after("a"), []) });
    assert_eq!(learner.hears(TAIL, last), [(TAIL, caught(3, true))]);
    assert_eq!(learner.hears(TAIL, change(4, [data("a", 4)])), [(TAIL, caught(4, true))]);
    assert_eq!(learner.knows().retained, 5, "nor does a change without the entry's own row");
}

#[test]
fn a_learner_with_a_log_asks_about_it_in_the_next_view_too() {
    let mut learner = learner(Place::Done, history(0, [1]));
    let next = view(6, &[TAIL], Some((2, 5)));
    learner.installs(next.clone());
    assert_eq!(learner.saved(Key::View), Some(Row::View(next)));
    assert!(matches!(learner.fires(Timer::Resend)[..], [(TAIL, Msg::Unsure(_))]));
}

#[test]
fn a_learner_heeds_only_what_its_tail_says_in_this_teaching() {
    for (src, since, is_heeded) in [(TAIL, 5, true), (TAIL, 4, false), (STRANGER, 5, false)] {
        let changes = vec![vec![data("x", 1)]];
        for (place, msg) in [
            (Place::Resuming, Msg::Resumed(Resumed { since, goes_on: true })),
            (Place::After(None), Msg::Rows(Rows { since, ..part(None, [data("x", 1)]) })),
            (Place::Done, Msg::Changes(Changes { since, from: 1, changes })),
        ] {
            assert_eq!(learner(place, []).ignores(src, msg.clone()), !is_heeded, "{src} {msg:?}");
        }
    }
}

#[test]
fn changes_of_nothing_are_not_answered() {
    let nothing = Msg::Changes(Changes { since: 5, from: 1, changes: Vec::new() });
    assert!(learner(Place::Done, []).ignores(TAIL, nothing));
}

#[test]
fn a_value_that_no_store_takes_is_left_out() {
    let mut learner = learner(Place::Done, []);
    learner.hears(TAIL, change(1, [long_data("x", MAX_VALUE_BYTES + 1)]));
    assert_eq!(learner.knows().keys, 0);
}

#[test]
fn a_learner_takes_no_updates_during_its_scan() {
    assert!(learner(Place::After(after("a")), []).ignores(TAIL, update(TERM, 1)));
    assert!(!learner(Place::Done, []).ignores(TAIL, update(TERM, 1)));
}

#[test]
fn a_learner_takes_no_changes_while_it_has_a_log() {
    assert!(learner(Place::Done, history(0, [1])).ignores(TAIL, change(1, [data("x", 1)])));
}

#[test]
fn a_learner_asks_to_go_on_only_from_a_whole_copy_whose_last_entry_it_can_name() {
    let resume = Msg::Resume(Resume { since: 7, upto: 3, last: op_id(3) });
    for (place, log, asks) in [
        (Place::Done, Some(3), resume),
        (Place::Done, None, fetch(7, None)),
        (Place::After(after("a")), Some(3), fetch(7, None)),
    ] {
        let mut learner = learner(place, history(3, log));
        learner.installs(view(7, &[0, TAIL], Some((2, 7))));
        assert_eq!(learner.fires(Timer::Learn), [(TAIL, asks)]);
    }
}

#[test]
fn a_learner_that_may_go_on_needs_no_scan() {
    let mut learner = learner(Place::Resuming, history(3, [3]));
    let resumed = Msg::Resumed(Resumed { since: 5, goes_on: true });
    assert_eq!(learner.hears(TAIL, resumed), [(TAIL, caught(3, true))]);
}

#[test]
fn a_part_that_was_read_before_a_delete_does_not_bring_the_key_back() {
    let mut learner = learner(Place::After(after("a")), history(3, []));
    learner.hears(TAIL, change(4, [tombstone("b", 4)]));
    learner.hears(TAIL, Msg::Rows(part(after("a"), [data("b", 2)])));
    assert_eq!(learner.saved(Key::Data("b".into())), None);
    assert_eq!(learner.saved(Key::Tombstone("b".into())), None, "the scan has passed it");
}

#[test]
fn a_tombstone_is_kept_for_an_absent_key_until_the_next_part() {
    let mut learner = learner(Place::After(after("a")), []);
    let kept = |it: &Tested| ["y", "z"].map(|key| it.saved(Key::Tombstone(key.into())).is_some());
    for (index, row) in (1..).zip([tombstone("y", 1), tombstone("z", 2), data("z", 3)]) {
        learner.hears(TAIL, change(index, [row]));
    }
    assert_eq!(kept(&learner), [true, false]);
    learner.hears(TAIL, Msg::Rows(part(after("a"), [data("b", 1)])));
    assert_eq!(kept(&learner), [false, false]);
    learner.hears(TAIL, Msg::Rows(Rows { last: true, ..part(after("b"), []) }));
    learner.hears(TAIL, change(4, [tombstone("z", 4)]));
    assert_eq!(kept(&learner), [false, false], "no part follows the last");
}

#[test]
fn a_change_does_not_undo_a_newer_row_of_the_scan() {
    for older in [tombstone("a", 1), data("a", 1)] {
        let (key, row) = data("a", 2);
        let mut learner = learner(Place::Done, [(key.clone(), row.clone())]);
        learner.hears(TAIL, change(1, [older]));
        assert_eq!(learner.saved(key), Some(row));
    }
}

#[test]
fn a_learner_retains_the_newest_entries_that_it_is_told_of() {
    let mut learner = learner(Place::Done, []);
    for index in 1..=3 {
        learner.hears(TAIL, change(index, [data("x", index), touched(index)]));
    }
    assert_eq!(learner.log(), [2, 3]);
    learner.hears(TAIL, change(4, [data("x", 4), touched(9)]));
    assert_eq!(learner.log(), [2, 3], "that is the row of another entry");
}
