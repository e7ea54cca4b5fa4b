//! Tests that the refinement check compares the rows that a tail sends and a learner saves.

use chainring_model::Without;
use chainring_model::chain::msg::{Ack, Caught, Changes, Fetch, Rows};
use chainring_model::chain::{
    ChainActor, ChainState, Cursor, Entry, Key, Msg, Replica, Row, Timeouts, Timer, Transfer, View,
};
use chainring_model::kv::{self, OpId, Outcome, Table};
use chainring_model::store::Store;
use chainring_proofs::chain::world::ProofStore;
use chainring_proofs::machine::INTACT;
use chainring_proofs::refinement::chain::map;
use chainring_proofs::refinement::{Call, Event};
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

/// The rows that one entry has written.
type Change = Vec<(Key, Row)>;

const TAIL: usize = 0;
const LEARNER: usize = 1;
const SINCE: u64 = 7;
/// The tail's commit index, and its number of rows in the last table. A sort has fewer elements.
const LAST: u64 = 300;

/// Changes a message that a call sends, or the store that it saves and keeps.
type Falsify<'a> = &'a dyn Fn(Option<&mut Msg>, Option<&mut ProofStore>);

fn part(index: u64) -> kv::Key {
    kv::Key::of(Table::Parts, index.to_be_bytes().into())
}

fn data(key: kv::Key, index: u64) -> (Key, Row) {
    (Key::Data(key), Row::Data { index, value: "v".into() })
}

/// Returns the tail's rows: one in each table but the last.
fn rows() -> Vec<(Key, Row)> {
    let slot = Row::Lane { incarnation: 1, seq: LAST, outcome: Outcome::Done };
    let keys = [Table::Plain, Table::Keys].map(|table| kv::Key::of(table, (*b"x").into()));
    let parts = (1..=LAST).map(|index| data(part(index), index));
    [(Key::Lane(9.into(), 0), slot)]
        .into_iter()
        .chain(keys.map(|key| data(key, 0)))
        .chain(parts)
        .collect()
}

/// Gives a replica with these rows the messages of its peer, or its timer for each `None`. Returns
/// the steps of the last call, or the last line of its failure.
fn check(id: usize, rows: Vec<(Key, Row)>, inputs: &[Option<Msg>], falsify: Falsify<'_>) -> String {
    let replica = Replica::with(Timeouts::default(), Without(None)).executing(INTACT);
    let (actor, src, id) = (&ChainActor::Replica(replica), Id::from(1 - id), Id::from(id));
    let (mut view, mut store) = (View::new(SINCE, vec![TAIL.into()]), ProofStore::default());
    view.learner = Some((LEARNER.into(), SINCE));
    Replica::init(&mut store, view);
    rows.into_iter().for_each(|(key, row)| store.put(key, row));
    let handle = |state: &ChainState<ProofStore>, input: &Option<Msg>| {
        let (mut next, mut out) = (Cow::Borrowed(state), Out::new());
        match input.clone() {
            Some(msg) => actor.on_msg(id, &mut next, src, msg, &mut out),
            None => actor.on_timeout(id, &mut next, &Timer::Learn, &mut out),
        }
        (next.into_owned(), Vec::from_iter(out))
    };
    let (last, earlier) = inputs.split_last().unwrap();
    let started = actor.on_start(id, &Some(store), &mut Out::new());
    let before = &earlier.iter().fold(started, |state, input| handle(&state, input).0);
    let (mut after, mut out) = handle(before, last);
    for command in &mut out {
        match (command, &mut after) {
            (Command::Send(_, msg), _) => falsify(Some(msg), None),
            (Command::Save(store), ChainState::Replica(after)) => {
                falsify(None, Some(store));
                after.store = store.clone();
            }
            _ => {}
        }
    }
    let event = last.as_ref().map_or(Event::Timeout(&Timer::Learn), |it| Event::Deliver(src, it));
    let call = Call { actor, id, event, before, after: &after, out: &out };
    match call.check(|call, steps| map(call, Some(INTACT), steps)) {
        Ok(steps) => steps.to_string(),
        Err(failure) => failure.lines().last().unwrap().to_string(),
    }
}

/// Checks the tail's answer to a message. It retains its last two entries, and the first of them
/// has deleted its key.
fn tail(msg: Msg, falsify: impl Fn(&mut Msg)) -> String {
    let entries = [(LAST - 1, part(0)), (LAST, part(LAST))].map(|(seq, key)| {
        let id = OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq };
        (Key::Log(seq), Row::Touched { id, key })
    });
    let committed = (Key::Committed, Row::Committed { index: LAST, keys: 2 });
    let rows = rows().into_iter().chain(entries).chain([committed]).collect();
    check(TAIL, rows, &[Some(msg)], &|msg, _| msg.into_iter().for_each(&falsify))
}

/// Checks the last call of a learner that begins with nothing.
fn learner(inputs: &[Option<Msg>], falsify: impl Fn(&mut ProofStore)) -> String {
    let transfer = Row::Transfer(Transfer::Learning { since: SINCE, place: Cursor::Emptying });
    let inputs = [&[None], inputs].concat();
    check(LEARNER, vec![(Key::Transfer, transfer)], &inputs, &|_, store| {
        store.into_iter().for_each(&falsify);
    })
}

#[test]
fn a_page_has_each_row_of_its_range() {
    let page = |change: &dyn Fn(&mut Rows)| {
        tail(Msg::Fetch(Fetch { since: SINCE, after: None }), |msg| {
            let Msg::Rows(page) = msg else { unreachable!() };
            change(page);
        })
    };
    assert_eq!(page(&|_| {}), "send_rows, send_page");
    let cut = page(&|page| (page.last, page.rows) = (false, rows()[..2].to_vec()));
    assert_eq!(cut, "send_rows, send_page");
    let other = Row::Data { index: 0, value: "other".into() };
    let changes: [&dyn Fn(&mut Rows); 6] = [
        &|page| _ = page.rows.remove(0),
        &|page| _ = page.rows.remove(1),
        &|page| _ = page.rows.remove(2),
        &|page| _ = page.rows.pop(),
        &|page| page.rows[2].1 = other.clone(),
        &|page| page.rows.push(data(part(LAST + 1), 1)),
    ];
    for change in changes {
        assert!(page(change).contains("`a row of a page`"), "{}", page(change));
    }
    assert!(page(&|page| page.committed -= 1).contains("no step sends Rows"));
}

#[test]
fn a_change_has_the_rows_of_its_entry() {
    let changes = |change: &dyn Fn(&mut Vec<Change>)| {
        tail(Msg::Caught(Caught { since: SINCE, upto: LAST - 2, done: false }), |msg| {
            let Msg::Changes(it) = msg else { unreachable!() };
            change(&mut it.changes);
        })
    };
    assert_eq!(changes(&|_| {}), "send_rows, send_change");
    let other = Row::Data { index: LAST, value: "other".into() };
    for (found, rule) in [
        (changes(&|it| _ = it[0].remove(0)), "`copy`, `send_change` breaks"),
        (changes(&|it| _ = it[1].remove(1)), "`slots`, `send_change` breaks"),
        (changes(&|it| it[0][0].1 = Row::Tombstone { index: 1 }), "`a row of a change`"),
        (changes(&|it| it[1][0].1 = other.clone()), "`a row of a change`"),
        (changes(&|it| _ = it.pop()), "at which commit index"),
    ] {
        assert!(found.contains(rule), "{found}");
    }
}

#[test]
fn a_tail_with_newer_rows_sends_none() {
    let ahead = (Key::Log(0), Row::Committed { index: 1, keys: 0 });
    let fetch = Some(Msg::Fetch(Fetch { since: SINCE, after: None }));
    let found = check(TAIL, vec![ahead], &[fetch], &|_, _| {});
    assert!(found.contains("\"tail is whole\""), "{found}");
}

#[test]
fn a_plain_operation_is_not_applied_twice() {
    let id = OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq: 1 };
    let entry = Entry { id, key: "x".into(), op: kv::Op::Put("v".into()) };
    let transfer = Row::Transfer(Transfer::Learning { since: SINCE, place: Cursor::Done });
    let commit = |written| {
        let log = (Key::Log(1), Row::Entry(entry.clone()));
        let rows = vec![(Key::Transfer, transfer.clone()), log, data("x".into(), written)];
        check(LEARNER, rows, &[Some(Msg::Ack(Ack { epoch: SINCE, index: 1 }))], &|_, _| {})
    };
    assert_eq!(commit(0), "take_ack, send_ack, apply");
    assert!(commit(1).contains("a row that has its effect"), "{}", commit(1));
}

#[test]
fn a_learner_saves_what_a_page_gives() {
    let page = Rows { since: SINCE, after: None, rows: rows(), last: true, committed: LAST };
    let inputs = [Some(Msg::Rows(page))];
    assert_eq!(learner(&inputs, |_| {}), "take_rows, send_caught, take_page");
    for (key, _) in [0, 1, 2, 200].map(|place| rows().swap_remove(place)) {
        assert!(learner(&inputs, |store| store.delete(&key)).contains("`a copied row`"));
    }
    let count = Row::Committed { index: LAST, keys: 3 };
    let found = learner(&inputs, |store| store.put(Key::Committed, count.clone()));
    assert!(found.contains("`the number of keys`"), "{found}");
}

#[test]
fn a_learner_keeps_no_row_that_it_was_not_sent() {
    let rows = rows()[..1].to_vec();
    let page = Msg::Rows(Rows { since: SINCE, after: None, rows, last: false, committed: 0 });
    let change = |index| vec![data(part(index), index)];
    let changes = Changes { since: SINCE, from: 1, changes: (1..=LAST).map(change).collect() };
    let inputs = [Some(page), Some(Msg::Changes(changes))];
    assert_eq!(learner(&inputs, |_| {}), "take_rows, send_caught, take_change");
    let tombstone = (Key::Tombstone(part(0)), Row::Tombstone { index: 1 });
    for (key, row) in [data("y".into(), 1), data(part(0), 1), tombstone] {
        for calls in 0..=2 {
            let found = learner(&inputs[..calls], |store| store.put(key.clone(), row.clone()));
            assert!(found.contains("`a copied row`"), "{found}");
        }
    }
}
