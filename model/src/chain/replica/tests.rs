//! Tests of a whole replica, and fixtures for the tests of its modules.

use super::*;
use crate::chain::msg::{Ack, Caught, Durable};
pub use crate::chain::view::tests::{COORDINATOR, view};
use crate::chain::{Reads, Report, Term};
use crate::coordinator::msg::Install;
use crate::store::MapStore;
use crate::tests::{Sent, Solo};

pub type Ours = MapStore<Key, Row>;
pub type Tested = Solo<Actor<Ours>>;

pub const GATEWAY: usize = 4;
pub const STRANGER: usize = 7;

/// The term of a head after its first boot. Tests and their state transfers begin in this term's
/// epoch.
pub const TERM: Term = Term { epoch: 5, boot: 1, last: 0 };

pub const HANDED_OVER: (Key, Row) = (Key::Transfer, Row::Transfer(Transfer::HandedOver));

pub fn replica() -> Replica<Ours> {
    Replica::new(Timeouts::default())
}

/// Returns a replica that retains this many entries for returning members.
pub fn retaining(entries: usize) -> Replica<Ours> {
    replica().retaining(entries * retained_bytes(&"x".into()))
}

/// Starts a replica from a store with this view and these rows.
pub fn started(
    replica: Replica<Ours>,
    own: usize,
    view: View,
    rows: impl IntoIterator<Item = (Key, Row)>,
) -> Tested {
    let mut store = Ours::default();
    Replica::init(&mut store, view);
    rows.into_iter().for_each(|(key, row)| store.put(key, row));
    Solo::start(Actor::Replica(replica), own, store)
}

impl Tested {
    pub fn knows(&self) -> &State<Ours> {
        let ActorState::Replica(state) = &self.state else { panic!("it is no replica that runs") };
        state
    }

    pub fn installs(&mut self, view: View) -> Sent<Actor<Ours>> {
        self.hears(COORDINATOR, Message::Views(coordinator::Msg::Install(Install { view })))
    }

    /// Delivers a coordinator's grant for the newest heartbeat.
    pub fn gets_grant_of(&mut self, src: usize) {
        let Lease { boot, n, .. } = self.knows().lease;
        self.hears(
            src,
            Message::Views(coordinator::Msg::Lease(coordinator::msg::Lease { boot, n })),
        );
    }

    /// Makes a head log an entry, and returns the messages that it sends once the entry is synced.
    pub fn writes(&mut self, entry: Entry) -> Sent<Actor<Ours>> {
        self.hears(GATEWAY, request(entry));
        self.hears(self.id.into(), synced(self.knows().progress.term, self.knows().last()))
    }

    pub fn saved(&self, key: Key) -> Option<Row> {
        self.disk.as_ref()?.get(&key)
    }

    /// Returns the indexes of the saved log.
    pub fn log(&self) -> Vec<u64> {
        let keys = self
            .disk
            .iter()
            .flat_map(|disk| disk.keys(Bound::Unbounded, Bound::Unbounded, usize::MAX));
        keys.filter_map(|key| if let Key::Log(index) = key { Some(index) } else { None }).collect()
    }
}

pub fn op_id(seq: u64) -> OpId {
    OpId { gateway: Id::from(GATEWAY), incarnation: 1, lane: 0, seq }
}

/// Returns a write to `x` with this sequence number.
pub fn entry(seq: u64) -> Entry {
    Entry { id: op_id(seq), key: "x".into(), op: Op::Put("a".into()) }
}

pub fn long_entry(seq: u64, bytes: usize) -> Entry {
    Entry { op: Op::Put(vec![b'v'; bytes].into()), ..entry(seq) }
}

/// Returns the rows of a replica with this commit index and these log entries.
pub fn history(committed: u64, log: impl IntoIterator<Item = u64>) -> Vec<(Key, Row)> {
    let log = log.into_iter().map(|index| (Key::Log(index), Row::Entry(entry(index))));
    log.chain([(Key::Committed, Row::Committed { index: committed, keys: 0 })]).collect()
}

pub fn data(key: &str, index: u64) -> (Key, Row) {
    (Key::Data(key.into()), Row::Data { index, value: "a".into() })
}

pub fn long_data(key: &str, bytes: usize) -> (Key, Row) {
    (Key::Data(key.into()), Row::Data { index: 1, value: vec![b'v'; bytes].into() })
}

pub fn tombstone(key: &str, index: u64) -> (Key, Row) {
    (Key::Tombstone(key.into()), Row::Tombstone { index })
}

pub fn touched(index: u64) -> (Key, Row) {
    (Key::Log(index), Row::Touched { id: op_id(index), key: "x".into() })
}

pub fn learning(place: Cursor) -> (Key, Row) {
    (Key::Transfer, Row::Transfer(Transfer::Learning { since: TERM.epoch, place }))
}

pub fn request(Entry { id, key, op }: Entry) -> Message {
    Message::Request(Request { id, key, op, reads: Reads::Any })
}

pub fn done(seq: u64) -> Message {
    Message::Reply(Reply { id: op_id(seq), outcome: Outcome::Done })
}

pub fn update(term: Term, index: u64) -> Message {
    Message::Update(Update { term, index, entry: entry(index) })
}

pub fn durable(term: Term, index: u64) -> Message {
    Message::Durable(Durable { term, index })
}

pub fn synced(term: Term, index: u64) -> Message {
    Message::Synced(Durable { term, index })
}

pub fn committed(term: Term, index: u64) -> Message {
    Message::Committed(Durable { term, index })
}

pub fn ack(index: u64) -> Message {
    Message::Ack(Ack { epoch: TERM.epoch, index })
}

pub fn caught(upto: u64, done: bool) -> Message {
    Message::Caught(Caught { since: TERM.epoch, upto, done })
}

pub fn report(report: Report) -> Message {
    Message::Views(coordinator::Msg::Report(report))
}

#[test]
fn a_member_behind_the_head_redirects_a_write() {
    let view = view(5, &[0, 1], None);
    let mut tail = started(replica(), 1, view.clone(), []);
    assert_eq!(
        tail.hears(GATEWAY, request(entry(1))),
        [(GATEWAY, Message::Redirect(Redirect { view }))]
    );
}

#[test]
fn a_head_logs_nothing_while_a_copy_is_missing() {
    let head = started(replica().copies(3), 0, view(5, &[0, 1], None), []);
    assert!(head.ignores(GATEWAY, request(entry(1))));
}

#[test]
fn a_head_logs_nothing_that_no_store_takes() {
    let head = started(replica(), 0, view(5, &[0, 1], None), []);
    assert!(head.ignores(STRANGER, request(long_entry(1, kv::MAX_VALUE_BYTES + 1))));
}

#[test]
fn an_only_member_needs_a_lease_to_take_a_write_and_to_reply() {
    let head = |view| started(replica().alone_with_lease(), 0, view, []);
    let mut alone = head(view(5, &[0], None));
    assert!(alone.ignores(GATEWAY, request(entry(1))));
    alone.gets_grant_of(COORDINATOR);
    assert_eq!(alone.writes(entry(1)), [(GATEWAY, done(1))]);
    alone.hears(GATEWAY, request(entry(2)));
    alone.fires(Timer::Lapse(0));
    assert_eq!(alone.hears(0, synced(TERM, 2)), []);
    assert!(!head(view(5, &[0, 1], None)).ignores(GATEWAY, request(entry(1))), "it is one of two");
}

#[test]
fn only_a_learner_starts_with_a_timer_for_its_transfer() {
    let view = view(5, &[0], Some((1, 5)));
    assert_eq!(started(replica(), 0, view.clone(), []).timer(&Timer::Learn), None);
    let learner = started(replica(), 1, view, [learning(Cursor::Done)]);
    assert_eq!(learner.timer(&Timer::Learn), Some(Timeouts::default().resend));
}

#[test]
fn a_handover_resends_nothing_if_all_entries_are_committed() {
    let mut tail = started(replica(), 0, view(5, &[0], Some((1, 5))), []);
    let ready = report(Report::Ready { since: 5 });
    assert_eq!(tail.hears(1, caught(0, true)), [(COORDINATOR, ready)]);
    assert_eq!(tail.timer(&Timer::Resend), None);
}

#[test]
fn a_new_view_resends_the_log_only_if_it_has_uncommitted_entries() {
    for uncommitted in [None, Some(1)] {
        let mut head = started(replica(), 0, view(5, &[0, 1, 2], None), history(0, uncommitted));
        let sent = head.installs(view(6, &[0, 2], None));
        assert_eq!(sent.iter().any(|(dst, _)| *dst == 2), uncommitted.is_some());
        assert_eq!(head.timer(&Timer::Resend).is_some(), uncommitted.is_some());
    }
}

#[test]
fn a_renewed_lease_cancels_the_timer_of_the_previous_one() {
    let mut member = started(replica(), 0, view(5, &[0, 1], None), []);
    let timers = |member: &Tested| [0, 1].map(|slot| member.timer(&Timer::Lapse(slot)).is_some());
    member.gets_grant_of(COORDINATOR);
    member.fires(Timer::Heartbeat);
    assert_eq!(timers(&member), [true, true]);
    member.gets_grant_of(COORDINATOR);
    assert_eq!(timers(&member), [false, true]);
}

#[test]
fn a_request_waits_for_the_disk_of_its_gateway_but_not_of_a_forwarding_replica() {
    let read = request(Entry { op: Op::Get, ..entry(1) });
    let leaves = |src: usize| read.leaves_at_once(src.into());
    assert_eq!([GATEWAY, 0].map(leaves), [false, true]);
}

#[test]
fn no_long_value_stays_in_the_log() {
    for (retained, row) in [(0, None), (8, Some(touched(1).1))] {
        let mut alone = started(retaining(retained), 0, view(5, &[0], None), []);
        assert_eq!(alone.writes(long_entry(1, KEPT_BYTES + 9)), [(GATEWAY, done(1))]);
        assert_eq!(alone.saved(Key::Log(1)), row);
    }
}

#[test]
fn a_member_retains_the_newest_entries_up_to_its_bound() {
    for (retained, log, first) in [(0, &[][..], 6), (2, &[4, 5], 4)] {
        // Only the tail retains entries for the learner.
        let mut head = started(retaining(retained), 0, view(5, &[0, 1], Some((2, 5))), []);
        for seq in 1..=5 {
            head.writes(entry(seq));
            head.hears(1, ack(seq));
        }
        assert_eq!((&head.log()[..], head.knows().retained), (log, first));
        head.restart();
        assert_eq!(head.knows().retained, first);
    }
}

#[test]
fn long_values_fill_a_window() {
    let mut head = started(replica(), 0, view(5, &[0, 1], None), []);
    let long = long_entry(1, kv::MAX_VALUE_BYTES);
    for seq in 1..=70 {
        head.writes(Entry { id: op_id(seq), ..long.clone() });
    }
    assert_eq!(head.knows().window.len(), 64);
}

#[test]
fn the_retained_log_has_a_bounded_number_of_segments() {
    let (mut held, bytes, entries) =
        (RetainedLog::default(), retained_bytes(&"x".into()), 4 * SEGMENTS);
    for index in 1..=entries as u64 {
        held.add(index, bytes, entries * bytes);
    }
    assert_eq!(held.segments.len(), SEGMENTS);
}

/// A gap in the retained log is never filled, so a returning member that needs an entry before the
/// gap gets a full copy.
#[test]
fn a_log_with_a_gap_has_only_what_is_behind_it() {
    let mut held = RetainedLog::default();
    for index in [3, 4, 7, 8] {
        held.add(index, retained_bytes(&"key".into()), 1 << 20);
    }
    let has = |held: &RetainedLog| [3, 4, 5, 7, 8, 9].map(|from| held.has(from, 8));
    assert_eq!(has(&held), [false, false, false, true, true, true]);
    assert!(!held.has(7, 9), "the newest entry is not among them");
    assert_eq!(held.bytes, 4 * retained_bytes(&"key".into()));
    assert!(!held.has(9, 9), "nor is it of use to one that lacks no other");
    held.remove(4);
    assert_eq!(held.bytes, 2 * retained_bytes(&"key".into()));
    assert_eq!(has(&held), [false, false, false, true, true, true]);
}
