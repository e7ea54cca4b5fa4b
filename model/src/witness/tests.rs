//! Tests of disk histories and of the rollback detector.

use super::*;
use crate::tests::Solo;

/// Returns a disk history with the given startups, as `(id, record count)`, and `records` in total.
fn past(starts: &[(u64, u64)], records: u64) -> DiskHistory {
    let starts = starts.iter().map(|(number, began)| Start { number: *number, began: *began });
    DiskHistory { store: 1, starts: starts.collect(), records }
}

fn lacks(own: &DiskHistory, start: u64, records: u64) -> bool {
    RollbackDetector::new([], Timeouts::default()).lacks(own, Mark { store: 1, start, records })
}

#[test]
fn a_history_lacks_the_records_beyond_its_next_start() {
    let own = past(&[(1, 0), (3, 400), (4, 700)], 1100);
    assert!(!lacks(&own, 1, 400) && lacks(&own, 1, 401));
    assert!(!lacks(&own, 3, 700) && lacks(&own, 3, 701));
    assert!(!lacks(&own, 4, 1100));
    assert!(lacks(&own, 2, 401), "it never had that start");
    // Only the journal was rolled back, and not the list of startups.
    assert!(lacks(&past(&[(1, 0), (2, 400), (3, 100)], 500), 1, 400));
}

/// A node was refused when it started from an old copy of its disk, but a peer that was unaware of
/// the rollback recorded that startup. The up-to-date disk, which is then restored, has no record
/// of it.
#[test]
fn a_start_that_was_refused_does_not_speak_against_the_newest_disk() {
    let copy = past(&[(1, 0), (3, 400)], 400);
    assert_eq!(copy.mark(), Mark { store: 1, start: 1, records: 400 });
    let newest = past(&[(1, 0), (2, 900)], 900);
    assert!(!lacks(&newest, copy.mark().start, copy.mark().records));
    // The reported position stays the same, however often the old copy tries to start.
    let mut copy = copy;
    (4..100).for_each(|number| copy.start(number));
    assert_eq!((copy.starts.len(), copy.mark().start), (STARTS, 1));
    // Once the old copy has written a record, its position carries its own startup id.
    let served = past(&[(1, 0), (3, 400)], 401);
    assert!(lacks(&newest, served.mark().start, 901) && served.mark().start == 3);
}

#[test]
fn a_history_is_bounded_and_forgets_the_oldest_starts() {
    let mut own = past(&[], 0);
    for number in 1..100 {
        own.start(number);
        own.records += 10;
    }
    assert_eq!(own.starts.len(), STARTS);
    assert_eq!(own.mark(), Mark { store: 1, start: 99, records: 990 });
    assert!(!lacks(&own, 7, 70), "of so long ago it knows nothing");
    assert!(lacks(&own, 1000, 985));
}

#[test]
fn a_malformed_history_is_ignored() {
    let witness = RollbackDetector::new([Id::from(1)], Timeouts::default());
    let state = witness.on_start(Id::from(0), &None, &mut Out::new());
    for starts in [0, STARTS + 1] {
        let (mut after, mut out) = (Cow::Borrowed(&state), Out::new());
        let ask = Ask { own: past(&vec![(1, 0); starts], 0) };
        witness.on_msg(Id::from(0), &mut after, Id::from(1), Msg::Ask(ask), &mut out);
        assert!(matches!(after, Cow::Borrowed(_)) && out.is_empty());
    }
}

/// Starts detector 0 on its node's second startup, with 400 records written before the restart.
fn started(others: &[usize]) -> Solo<RollbackDetector> {
    let witness = RollbackDetector::new(others.iter().copied().map(Id::from), Timeouts::default());
    Solo::start(witness, 0, Memory { own: past(&[(1, 0), (2, 400)], 400), seen: BTreeMap::new() })
}

/// Returns the request of the detector from `started`, once its disk has `records` records.
fn ask(records: u64) -> Msg {
    Msg::Ask(Ask { own: past(&[(1, 0), (2, 400)], records) })
}

/// Returns a peer's answer that it saw the disk with `records` records, under startup id `start`.
fn seen(start: u64, records: u64) -> Msg {
    Msg::Answer(Answer { start: 2, seen: Mark { store: 1, start, records } })
}

#[test]
fn a_node_waits_until_all_other_witnesses_have_answered() {
    let mut witness = started(&[1, 2]);
    assert_eq!(witness.restart(), [(1, ask(400)), (2, ask(400))]);
    witness.hears(1, seen(1, 400));
    assert_eq!(witness.state.verdict, Verdict::Open);
    assert_eq!(witness.timer(&Timer::Again), Some(Timeouts::default().first));
    assert_eq!(witness.fires(Timer::Again), [(2, ask(400))]);
    witness.hears(2, seen(1, 400));
    assert_eq!(witness.state.verdict, Verdict::Sound);
    assert_eq!((witness.timer(&Timer::Again), witness.timer(&Timer::Patience)), (None, None));
}

#[test]
fn an_only_node_waits_for_nothing() {
    let witness = started(&[]);
    assert_eq!(witness.state.verdict, Verdict::Sound);
    assert_eq!((witness.timer(&Timer::Again), witness.timer(&Timer::Patience)), (None, None));
}

#[test]
fn a_node_starts_without_a_silent_witness_and_ends_if_that_one_knows_better() {
    let mut witness = started(&[1]);
    witness.fires(Timer::Patience);
    assert_eq!(witness.state.verdict, Verdict::Sound);
    assert_eq!(witness.fires(Timer::Again), [(1, ask(400))]);
    assert_eq!(witness.timer(&Timer::Again), Some(Timeouts::default().again), "without haste");
    witness.hears(1, seen(1, 401));
    assert!(matches!(witness.state.verdict, Verdict::WentBack { .. }));
}

#[test]
fn a_node_listens_to_those_that_have_answered_once_it_may_serve() {
    let mut witness = started(&[1, 2]);
    let ignored =
        |witness: &Solo<RollbackDetector>| Vec::from_iter(witness.actor.ignored(&witness.state));
    witness.hears(1, seen(1, 400));
    assert_eq!(ignored(&witness), Id::vec_from([1, 2]));
    witness.fires(Timer::Patience);
    assert_eq!(ignored(&witness), Id::vec_from([2]));
    witness.hears(2, seen(1, 401));
    assert_eq!(ignored(&witness), Id::vec_from([1, 2]));
}

#[test]
fn a_disk_that_went_back_stays_refused_and_its_witness_asks_no_more() {
    let mut witness = started(&[1, 2]);
    witness.hears(1, seen(1, 401));
    assert_eq!(witness.fires(Timer::Again), []);
    witness.fires(Timer::Patience);
    witness.hears(2, seen(1, 400));
    assert!(matches!(witness.state.verdict, Verdict::WentBack { .. }));
}

#[test]
fn a_witness_asks_until_the_others_have_seen_how_far_its_disk_has_grown() {
    let mut witness = started(&[1]);
    witness.hears(1, seen(1, 400));
    assert_eq!(witness.hears(0, Msg::Grown(500)), [(1, ask(500))]);
    assert_eq!(witness.hears(0, Msg::Grown(500)), [(1, ask(500))], "it has not answered yet");
    witness.hears(1, seen(1, 400)); // a duplicate
    assert_eq!(witness.fires(Timer::Again), [(1, ask(500))]);
    witness.hears(1, seen(2, 500));
    assert_eq!(witness.timer(&Timer::Again), None);
    assert!(witness.ignores(0, Msg::Grown(500)) && witness.ignores(0, Msg::Grown(450)));
    assert!(witness.ignores(1, Msg::Grown(600)), "its own disk alone says that");
}

#[test]
fn an_answer_counts_only_from_a_witness_that_was_asked_in_this_start() {
    let witness = started(&[1]);
    assert!(witness.ignores(7, seen(1, 401)));
    let late = Msg::Answer(Answer { start: 1, seen: witness.state.memory.own.mark() });
    assert!(witness.actor.is_obsolete(&witness.state, &late) && witness.ignores(1, late));
}

#[test]
fn a_witness_answers_with_the_farthest_mark_and_saves_it_once() {
    let mut witness = started(&[1]);
    assert_eq!(witness.hears(1, ask(500)), [(1, seen(2, 500))]);
    assert_eq!(witness.hears(1, ask(600)), [(1, seen(2, 600))]);
    witness.restart();
    witness.disk = None;
    assert_eq!(witness.hears(1, ask(500)), [(1, seen(2, 600))]);
    assert_eq!(witness.hears(1, ask(600)), [(1, seen(2, 600))]);
    assert_eq!(witness.disk, None, "it has saved nothing more");
}

#[test]
fn the_witness_of_a_node_that_has_joined_is_told_from_its_first_question_on() {
    let mut witness = started(&[]);
    assert_eq!(witness.hears(1, ask(900)), [(1, seen(2, 900)), (1, ask(400))]);
    witness.hears(1, seen(1, 400));
    assert_eq!(witness.hears(0, Msg::Grown(500)), [(1, ask(500))]);
}
