//! Tests of batches at a replica, and batch fixtures for other modules' tests.

use super::*;
use crate::chain::msg::Update;
use crate::chain::replica::tests::*;
use crate::chain::replica::{KEPT_BYTES, retained_bytes};
use crate::chain::{Entry, Term, Timer};
use crate::kv::Batch;
use crate::kv::{self, MAX_ROW_BYTES, Table};
use crate::machine::Machine;

const LISTENER: usize = 8;

/// A test state machine whose commands are just key names. A write appends its log index to the
/// key's value, and replies with the result. A read replies with the value, or with the remaining
/// reply budget if the key is absent.
#[derive(Debug)]
pub struct Appends;

impl Machine for Appends {
    fn execute(&self, batch: &Batch, index: u64, rows: &dyn Rows) -> Effects {
        let key = kv::Key::from(&batch.runs[0][..]);
        let before = rows.get(&key).map(|(_, value)| value.to_vec());
        let keys = rows.keys() + u64::from(before.is_none());
        let value = Value::from([before.unwrap_or_default(), index.to_string().into()].concat());
        Effects::new(vec![(key, Some(value.clone()))], keys, vec![value])
    }

    fn read(&self, run: &Value, free_bytes: usize, rows: &dyn Rows) -> Value {
        rows.get(&run[..].into())
            .map_or_else(|| free_bytes.to_string()[..].into(), |(_, value)| value)
    }
}

pub fn row(table: Table, name: &str) -> kv::Key {
    kv::Key::of(table, name.as_bytes().into())
}

/// Returns the log entry of an executed batch with sequence number `seq` and these writes.
pub fn executed(seq: u64, writes: &[(kv::Key, Option<&str>)]) -> Entry {
    let writes = writes.iter().map(|(key, value)| (key.clone(), value.map(Value::from)));
    let effects = Effects::new(writes.collect(), 7, vec!["ok".into()]);
    Entry { id: op_id(seq), key: "".into(), op: Op::of_effects(effects) }
}

/// Starts a member of the chain `[0, 1]`. It holds a lease, and stores the keys `w` and `x`.
fn member(own: usize, rows: impl IntoIterator<Item = (Key, Row)>) -> Tested {
    let counted = (Key::Committed, Row::Committed { index: 0, keys: 2 });
    let rows = [data("w", 0), data("x", 0), counted].into_iter().chain(rows);
    let replica = replica().executing(&Appends).telling(LISTENER.into());
    let mut member = started(replica, own, view(5, &[0, 1], None), rows);
    member.gets_grant_of(COORDINATOR);
    member
}

fn write(seq: u64, key: &str) -> Entry {
    let op = Op::of_batch(Batch::writing(vec![key.into()], Vec::new()));
    Entry { id: op_id(seq), key: "".into(), op }
}

fn read(keys: &[&str], reads: Reads) -> Message {
    let op = Op::of_batch(Batch::reading(keys.iter().copied().map(Value::from).collect()));
    Message::Request(Request { id: op_id(9), key: "".into(), op, reads })
}

fn reply(seq: u64, replies: &[Option<&str>]) -> (usize, Message) {
    let outcome = Outcome::of_runs(replies.iter().map(|reply| reply.map(Value::from)).collect());
    (GATEWAY, Message::Reply(Reply { id: op_id(seq), outcome }))
}

fn logged(head: &Tested, index: u64) -> Effects {
    head.knows().window.get(index).and_then(|entry| entry.op.effects()).expect("effects").clone()
}

fn notice(index: u64, entry: Entry) -> Message {
    Message::CommitNotice(Update { term: TERM, index, entry })
}

fn passed_on(index: u64, entry: Entry) -> Message {
    Message::Update(Update { term: TERM, index, entry })
}

#[test]
fn the_head_executes_behind_all_that_it_has_logged_also_after_a_restart() {
    let mut head = member(0, []);
    head.writes(write(1, "x"));
    head.writes(write(2, "y"));
    head.restart();
    head.writes(write(3, "x"));
    let writes = vec![("x".into(), Some("a13".into()))];
    assert_eq!(logged(&head, 3), Effects::new(writes, 3, vec!["a13".into()]));
    assert_eq!(head.knows().value(&"x".into()), Some("a".into()), "nothing is committed");
}

#[test]
fn a_batch_that_comes_again_is_answered_and_not_executed() {
    let mut head = member(0, []);
    head.writes(write(1, "x"));
    assert!(head.ignores(GATEWAY, request(write(1, "x"))));
    head.hears(1, ack(1));
    assert_eq!(head.hears(GATEWAY, request(write(1, "x"))), [reply(1, &[Some("a1")])]);
}

#[test]
fn a_batch_waits_for_the_commit_of_an_operation_and_not_the_other_way_round() {
    let mut head = member(0, []);
    head.writes(write(1, "x"));
    head.writes(entry(2));
    assert!(head.ignores(GATEWAY, request(write(3, "x"))));
    head.hears(1, ack(2));
    head.writes(write(3, "x"));
    assert_eq!(logged(&head, 3).replies, ["a3".into()]);
}

#[test]
fn a_replica_without_a_machine_ignores_batches() {
    let mut head = started(replica(), 0, view(5, &[0, 1], None), []);
    head.gets_grant_of(COORDINATOR);
    assert!(head.ignores(GATEWAY, request(write(1, "x"))));
    assert!(head.ignores(GATEWAY, read(&["x"], Reads::Any)));
}

#[test]
fn effects_that_no_store_takes_are_logged_as_nothing() {
    let mut head = member(0, [long_data("x", MAX_ROW_BYTES)]);
    head.writes(write(1, "y"));
    head.writes(write(2, "x"));
    assert_eq!(logged(&head, 2), Effects::new(Vec::new(), 3, Vec::new()));
}

/// A test state machine that replies with this many bytes, and may allow large effects.
#[derive(Debug)]
struct Replies(usize);

impl Machine for Replies {
    fn execute(&self, _: &Batch, _: u64, _: &dyn Rows) -> Effects {
        Effects::new(Vec::new(), 0, kv::batch::tests::values_of(self.0))
    }

    fn read(&self, run: &Value, _: usize, _: &dyn Rows) -> Value {
        run.clone()
    }

    fn allows_large_effects(&self) -> bool {
        self.0 > kv::MAX_BATCH_BYTES + 1
    }
}

#[test]
fn large_effects_are_logged_only_if_the_machine_allows_them() {
    assert!(!Appends.allows_large_effects());
    for (machine, is_logged) in [
        (&Replies(kv::MAX_BATCH_BYTES), true),
        (&Replies(kv::MAX_BATCH_BYTES + 1), false),
        (&Replies(kv::MAX_BATCH_BYTES + 2), true),
        (&Replies(kv::LARGE_BATCH_BYTES + 1), false),
    ] {
        let op = replica().executing(machine).execute(member(0, []).knows(), write(1, "x").op);
        assert_eq!(op.unwrap().bytes(), if is_logged { machine.0 } else { 0 });
    }
}

#[test]
fn a_window_takes_one_entry_that_is_larger_than_itself() {
    let replica = replica().executing(&Appends).window_bytes(2);
    let mut head = started(replica, 0, view(5, &[0, 1], None), []);
    head.writes(write(1, "x"));
    assert_eq!(head.knows().window.bytes(), 3);
    assert!(head.ignores(GATEWAY, request(write(2, "x"))));
}

#[test]
fn effects_apply_when_they_commit_and_the_listener_is_told_then() {
    let mut tail = member(1, []);
    let part = row(Table::Parts, "w");
    let batch =
        executed(1, &[("w".into(), None), ("x".into(), Some("b")), (part.clone(), Some("c"))]);
    assert_eq!(tail.hears(0, passed_on(1, batch.clone())), [(1, synced(TERM, 1))]);
    tail.hears(0, update(TERM, 2));
    tail.hears(1, synced(TERM, 2));
    let told = [(LISTENER, notice(1, batch)), reply(1, &[Some("ok")]), (0, ack(1))];
    assert_eq!(tail.hears(0, durable(TERM, 1)), told);
    let saved = |key: kv::Key| tail.saved(Key::Data(key));
    let written = |value: &str| Some(Row::Data { index: 1, value: value.into() });
    assert_eq!(
        [saved("w".into()), saved("x".into()), saved(part)],
        [None, written("b"), written("c")]
    );
    assert_eq!(tail.saved(Key::Committed), Some(Row::Committed { index: 1, keys: 7 }));
    assert_eq!(tail.hears(0, durable(TERM, 2)), [(GATEWAY, done(2)), (0, ack(2))], "no batch");
}

#[test]
fn an_acknowledgement_tells_the_listener_of_each_batch_in_order() {
    let mut head = member(0, []);
    (1..=3).for_each(|seq| drop(head.writes(write(seq, "x"))));
    let told = |index| (LISTENER, notice(index, head.knows().window.get(index).unwrap().clone()));
    let told = [told(1), told(2)];
    assert_eq!(head.hears(1, ack(2)), told);
}

#[test]
fn the_same_batch_with_other_effects_replaces_the_rest_of_the_log() {
    let mut tail = member(1, []);
    for index in 1..=2 {
        tail.hears(0, passed_on(index, executed(index, &[("x".into(), Some("b"))])));
    }
    let (term, entry) = (Term { boot: 2, last: 2, ..TERM }, executed(1, &[("x".into(), None)]));
    tail.hears(0, Message::Update(Update { term, index: 1, entry }));
    assert_eq!(tail.log(), [1]);
}

#[test]
fn a_retained_batch_counts_for_its_keys_and_keeps_no_long_value() {
    let (long, keys) = ("v".repeat(KEPT_BYTES), [row(Table::Plain, "x"), row(Table::Keys, "yy")]);
    let batch = executed(1, &[(keys[0].clone(), Some(&long)), (keys[1].clone(), None)]);
    let mut tail = started(retaining(8), 1, view(5, &[0, 1], None), []);
    tail.hears(0, passed_on(1, batch));
    tail.hears(0, passed_on(2, executed(2, &[])));
    tail.hears(0, ack(2));
    let op = Op::of_written(keys.to_vec());
    assert_eq!(tail.saved(Key::Log(1)), Some(Row::Entry(Entry { op, ..executed(1, &[]) })));
    let bytes = keys.iter().chain([&"".into()]).map(retained_bytes).sum::<usize>();
    assert_eq!(tail.knows().held.bytes, bytes);
    tail.restart();
    assert_eq!((tail.knows().held.bytes, tail.knows().retained), (bytes, 1));
}

#[test]
fn a_member_answers_the_clean_runs_and_leaves_the_others_to_the_tail() {
    let (mut head, mut tail) = (member(0, []), member(1, []));
    head.writes(write(1, "x"));
    tail.hears(0, passed_on(1, executed(1, &[("x".into(), None)])));
    let both = || read(&["x", "w"], Reads::Any);
    assert_eq!(head.hears(GATEWAY, both()), [reply(9, &[None, Some("a")])]);
    assert_eq!(head.hears(GATEWAY, read(&["x"], Reads::Any)), [(1, read(&["x"], Reads::Any))]);
    assert_eq!(tail.hears(GATEWAY, both()), [reply(9, &[Some("a"), Some("a")])]);
    assert_eq!(head.hears(GATEWAY, read(&[], Reads::Any)), [reply(9, &[])]);
}

#[test]
fn a_tail_in_doubt_answers_clean_runs_alone() {
    let mut tail = member(1, [(Key::Log(1), Row::Entry(executed(1, &[("x".into(), None)])))]);
    assert!(tail.ignores(GATEWAY, read(&["x"], Reads::Tail)));
    assert_eq!(tail.hears(GATEWAY, read(&["w", "x"], Reads::Tail)), [reply(9, &[Some("a"), None])]);
}

#[test]
fn only_an_eventual_batch_is_read_without_a_lease() {
    let mut head = member(0, []);
    head.writes(write(1, "x"));
    head.fires(Timer::Lapse(0));
    assert!(head.ignores(GATEWAY, read(&["w"], Reads::Any)));
    assert_eq!(head.hears(GATEWAY, read(&["x"], Reads::Eventual)), [reply(9, &[Some("a")])]);
}

#[test]
fn replies_and_rows_use_up_the_room_of_a_batch_of_reads() {
    let mut head = member(0, [long_data("long", READ_BYTES)]);
    let free_bytes = (READ_BYTES - 1 - ROW_BYTES).to_string();
    let sent = head.hears(GATEWAY, read(&["w", "absent"], Reads::Any));
    assert_eq!(sent, [reply(9, &[Some("a"), Some(&free_bytes)])]);
    let (batch, long) = (read(&["long", "w"], Reads::Any), "v".repeat(READ_BYTES));
    assert!(head.hears(GATEWAY, batch.clone()) == [reply(9, &[Some(&long), Some("")])]);
    head.writes(write(1, "long"));
    assert_eq!(head.hears(GATEWAY, batch.clone()), [(1, batch)], "it has answered no run");
}

#[test]
fn a_replica_outside_the_chain_redirects_a_read_batch() {
    let view = view(5, &[0], None);
    let read =
        request(Entry { id: op_id(1), key: "".into(), op: Op::of_batch(Batch::reading(vec![])) });
    let sent = started(replica(), 1, view.clone(), []).hears(GATEWAY, read);
    assert_eq!(sent, [(GATEWAY, Message::Redirect(crate::chain::msg::Redirect { view }))]);
}

#[test]
fn a_replica_outside_the_chain_answers_no_eventual_read() {
    let mut outside = started(replica().executing(&Appends), 1, view(5, &[0], None), []);
    let sent = outside.hears(GATEWAY, read(&["x"], Reads::Eventual));
    assert!(matches!(sent[..], [(GATEWAY, Message::Redirect(_))]), "{sent:?}");
}
