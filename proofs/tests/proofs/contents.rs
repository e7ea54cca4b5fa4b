//! Tests that the refinement check compares a chain's replies, entries and rows.

use chainring_model::Without;
use chainring_model::chain::msg::{Durable, Request, Scan};
use chainring_model::chain::{
    ChainActor, ChainState, Key, Msg, Reads, Replica, Row, Term, Timeouts, View,
};
use chainring_model::kv::{self, Batch, Effects, Op, OpId, Outcome, Value};
use chainring_model::machine::{Machine, Rows};
use chainring_model::store::Store;
use chainring_proofs::chain::world::{ProofActor, ProofStore};
use chainring_proofs::machine::{INTACT, Snapshot, reading, writing};
use chainring_proofs::refinement::chain::map;
use chainring_proofs::refinement::{Call, Event, Mapping};
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

const GATEWAY: usize = 9;

const SMALL: Mapping<ProofActor> = |call, steps| map(call, Some(INTACT), steps);

/// Gives messages to a chain's only member, which runs `machine`, and checks the last call after
/// `falsify` has changed its messages and saves. Returns the steps, or the broken rule.
fn check(
    (machine, mapping): (&'static dyn Machine, Mapping<ProofActor>),
    msgs: &[Msg],
    falsify: impl Fn(Option<&mut Msg>, Option<&mut ProofStore>),
) -> Result<String, String> {
    let replica = Replica::with(Timeouts::default(), Without(None)).executing(machine);
    let (actor, id, mut store) =
        (&ChainActor::Replica(replica), Id::from(0), ProofStore::default());
    Replica::init(&mut store, View::new(7, vec![id]));
    let deliver = |state: &ChainState<ProofStore>, msg: &Msg| {
        let src = if matches!(msg, Msg::Durable(_)) { id } else { GATEWAY.into() };
        let (mut next, mut out) = (Cow::Borrowed(state), Out::<ProofActor>::new());
        actor.on_msg(id, &mut next, src, msg.clone(), &mut out);
        (src, next.into_owned(), out)
    };
    let (last, earlier) = msgs.split_last().unwrap();
    let started = actor.on_start(id, &Some(store), &mut Out::new());
    let before = &earlier.iter().fold(started, |state, msg| deliver(&state, msg).1);
    let (src, after, out) = deliver(before, last);
    let mut out: Vec<_> = out.into_iter().collect();
    for command in &mut out {
        match command {
            Command::Send(_, msg) => falsify(Some(msg), None),
            Command::Save(store) => falsify(None, Some(store)),
            _ => {}
        }
    }
    let event = Event::Deliver(src, last);
    let call = Call { actor, id, event, before, after: &after, out: &out };
    let checked = call.check(mapping);
    checked.map(|steps| steps.to_string()).map_err(|why| why.lines().last().unwrap().to_string())
}

/// Requires that the last call passes, but fails with `rule` once `falsify` has changed it.
fn assert_fails(
    msgs: &[Msg],
    rule: &str,
    falsify: impl Fn(Option<&mut Msg>, Option<&mut ProofStore>),
) {
    check((INTACT, SMALL), msgs, |_, _| {}).unwrap();
    let failure = check((INTACT, SMALL), msgs, falsify).unwrap_err();
    assert!(failure.contains(rule), "{failure}");
}

fn id(seq: u64) -> OpId {
    OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq }
}

fn request(seq: u64, (key, op): (kv::Key, Op), reads: Reads) -> Msg {
    Msg::Request(Request { id: id(seq), key, op, reads })
}

fn write(seq: u64, run: &str) -> Msg {
    request(seq, writing(run), Reads::Any)
}

fn synced(index: u64) -> Msg {
    Msg::Durable(Durable { term: Term { epoch: 7, boot: 1, last: 0 }, index })
}

/// Changes a reply to what a run gets for the value 2.
fn reply_two(msg: Option<&mut Msg>, _: Option<&mut ProofStore>) {
    if let Some(Msg::Reply(reply)) = msg {
        reply.outcome = Outcome::of_runs(vec![Some("2".into())]);
    }
}

#[test]
fn a_read_gets_the_committed_rows() {
    for pending in ["incr x", "incr y"] {
        for reads in [Reads::Any, Reads::Eventual] {
            for read in [reading("get x"), ("x".into(), Op::Get)] {
                let msgs =
                    [write(1, "incr x"), synced(1), write(2, pending), request(3, read, reads)];
                assert_fails(&msgs, "`the reply to a read`", reply_two);
            }
        }
    }
    let two_runs = [request(1, reading("get x | get y"), Reads::Any)];
    assert_fails(&two_runs, "`the number of replies`", reply_two);
}

#[test]
fn a_listing_gets_the_committed_keys() {
    let scan = Msg::Scan(Scan { ticket: 1, after: None, limit: 5 });
    assert_fails(&[write(1, "incr x"), synced(1), scan], "`the page of keys`", |msg, _| {
        if let Some(Msg::Scanned(page)) = msg {
            page.keys.clear();
        }
    });
}

#[test]
fn a_write_and_its_retry_get_the_outcome_of_the_entry() {
    let msgs = [write(1, "incr x"), synced(1), write(1, "incr x")];
    assert_fails(&msgs[..2], "`the reply to a write`", reply_two);
    assert_fails(&msgs, "`the reply to a write`", reply_two);
}

#[test]
fn a_commit_saves_what_its_entries_say() {
    let plain = request(2, ("x".into(), Op::Increment(1)), Reads::Any);
    let data = |index, value: &str| Row::Data { index, value: value.into() };
    for second in [write(2, "incr x"), plain] {
        for (key, row, rule) in [
            (Key::Data("x".into()), data(2, "1"), "`a committed row`"),
            (Key::Data("x".into()), data(1, "2"), "`a committed row`"),
            (Key::Lane(GATEWAY.into(), 0), Row::Incarnation(0), "`a slot's last request`"),
            (Key::Committed, Row::Committed { index: 2, keys: 2 }, "`the saved number of keys`"),
            (Key::Log(2), Row::Touched { id: id(2), key: "y".into() }, "names its keys"),
        ] {
            assert_fails(&[write(1, "incr x"), second.clone(), synced(2)], rule, |_, store| {
                store.into_iter().for_each(|store| store.put(key.clone(), row.clone()));
            });
        }
    }
}

/// The models' machine, with a change to the effects of each batch.
#[derive(Debug)]
struct Changed(fn(&mut Effects));

impl Machine for Changed {
    fn execute(&self, batch: &Batch, index: u64, rows: &dyn Rows) -> Effects {
        let mut effects = INTACT.execute(batch, index, rows);
        self.0(&mut effects);
        effects
    }

    fn read(&self, run: &Value, room: usize, rows: &dyn Rows) -> Value {
        INTACT.read(run, room, rows)
    }
}

#[test]
fn an_entry_has_the_effects_of_its_batch_or_none() {
    let append = |change| {
        let machine: &dyn Machine = Box::leak(Box::new(Changed(change)));
        check((machine, SMALL), &[write(1, "incr x, incr y, publish")], |_, _| {})
    };
    assert_eq!(append(|_| {}).unwrap(), "append, sync, admit");
    // The head refuses unsorted writes as it does too many.
    assert_eq!(append(|effects| effects.writes.reverse()).unwrap(), "append, sync, admit");
    let changes: [fn(&mut Effects); 5] = [
        |effects| effects.writes.truncate(1),
        |effects| effects.keys += 1,
        |effects| effects.messages.clear(),
        |effects| effects.replies[0] = "2 1 ok".into(),
        |effects| effects.replies.clear(),
    ];
    for change in changes {
        assert!(append(change).unwrap_err().contains("`the entry's "));
    }
}

/// A machine whose runs have one command for each byte, with a reply of 400,000 such bytes.
#[derive(Debug)]
struct Large;

impl Machine for Large {
    fn execute(&self, _: &Batch, _: u64, _: &dyn Rows) -> Effects {
        unreachable!("it gets only reads")
    }

    fn read(&self, run: &Value, room: usize, _: &dyn Rows) -> Value {
        let answered = run.iter().take(room.div_ceil(400_000));
        answered.map(|byte| vec![*byte; 400_000]).collect::<Vec<_>>().concat().into()
    }
}

#[test]
fn replies_that_are_cut_at_the_size_limit_are_compared() {
    let msgs = [request(1, reading("a | bcde | f"), Reads::Any)];
    let with_second = |second: &str| {
        check((&Large, |call, steps| map(call, Some(&Large), steps)), &msgs, |msg, _| {
            let Some(Msg::Reply(reply)) = msg else { return };
            let mut replies = reply.outcome.replies().unwrap().to_vec();
            let lengths: Vec<_> = replies.iter().flatten().map(|it| it.len()).collect();
            assert_eq!(lengths, [400_000, 800_000, 0]);
            replies[1] = Some(Large.read(&second.into(), usize::MAX, &Snapshot::default()));
            reply.outcome = Outcome::of_runs(replies);
        })
    };
    assert_eq!(with_second("bc").unwrap(), "may_read, serve_read");
    assert!(with_second("bd").unwrap_err().contains("`the reply to a read`"));
}
