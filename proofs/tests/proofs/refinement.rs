//! Tests of the check that the actors follow their specifications.

use chainring_model::Without;
use chainring_model::chain::msg::{Ack, Durable, Reply, Request, Update};
use chainring_model::chain::{
    ChainActor, ChainState, Entry, Key, Msg, Reads, Replica, Row, Term, Timeouts, Timer, View,
};
use chainring_model::kv::{Op, OpId, Outcome};
use chainring_model::store::Store;
use chainring_proofs::catalogue::{self, Subject};
use chainring_proofs::chain::world::{ProofActor, ProofStore};
use chainring_proofs::refinement::chain::map;
use chainring_proofs::refinement::{Call, Event, REFINES};
use chainring_proofs::runs::AnyMutant;
use chainring_proofs::runs::refinement::{all_unspecified, hunt, unspecified};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;

/// The commit index at the start.
const BASE: u64 = 1 << 40;
/// The end of a log with more pending entries than a sort has elements.
const LAST: u64 = BASE + 1000;
const TERM: Term = Term { epoch: 7, boot: 1, last: LAST };

type State = ChainState<ProofStore>;

fn entry(seq: u64) -> Entry {
    let id = OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq };
    Entry { id, key: "x".into(), op: Op::Delete }
}

/// Starts the head of the chain `[0, 1]`, gives it a message or else its resend timer, lets
/// `falsify` change the result, and returns the steps or the last line of the failure.
fn head(msg: Option<Msg>, falsify: impl FnOnce(&mut State, &mut Out<ProofActor>)) -> String {
    let actor = &ChainActor::Replica(Replica::with(Timeouts::default(), Without(None)));
    let (id, src, mut store) = (Id::from(0), Id::from(1), ProofStore::default());
    Replica::init(&mut store, View::new(7, vec![id, src]));
    store.put(Key::Committed, Row::Committed { index: BASE, keys: 0 });
    (BASE + 1..=LAST).for_each(|index| store.put(Key::Log(index), Row::Entry(entry(index))));
    let before = &actor.on_start(id, &Some(store), &mut Out::new());
    let (mut after, out) = (Cow::Borrowed(before), &mut Out::new());
    match msg.clone() {
        Some(msg) => actor.on_msg(id, &mut after, src, msg, out),
        None => actor.on_timeout(id, &mut after, &Timer::Resend, out),
    }
    falsify(after.to_mut(), out);
    let event = msg.as_ref().map_or(Event::Timeout(&Timer::Resend), |it| Event::Deliver(src, it));
    let call = Call { actor, id, event, before, after: &after, out };
    match call.check(|call, steps| map(call, None, steps)) {
        Ok(steps) => steps.exemption.map_or(steps.to_string(), |it| it.name.to_string()),
        Err(failure) => failure.lines().last().unwrap().to_string(),
    }
}

fn request(key: &str, op: Op, reads: Reads) -> Option<Msg> {
    Some(Msg::Request(Request { id: entry(LAST + 1).id, key: key.into(), op, reads }))
}

fn ack(index: u64) -> Msg {
    Msg::Ack(Ack { epoch: 7, index })
}

#[test]
fn calls_on_a_long_log_map_to_their_steps() {
    for (msg, steps) in [
        (request("x", Op::Delete, Reads::Any), "append, sync, admit"),
        (request("y", Op::Get, Reads::Any), "may_read, serve_read"),
        (request("x", Op::Get, Reads::Any), ""),
        (request("x", Op::Get, Reads::Eventual), "eventual read"),
        (Some(ack(BASE + 500)), "take_ack"),
        (None, "send_durable"),
    ] {
        assert_eq!(head(msg, |_, _| {}), steps);
    }
}

#[test]
fn a_message_that_says_too_much_fails() {
    let update = |term, index, seq| Msg::Update(Update { term, index, entry: entry(seq) });
    for (msg, failure) in [
        (update(TERM, BASE + 500, BASE + 501), "no step sends Update"),
        (update(Term { boot: 2, ..TERM }, LAST, LAST), "no step sends Update"),
        (update(TERM, LAST + 1, LAST + 1), "no step sends Update"),
        (ack(BASE + 1), "no step sends Ack"),
        (request("x", Op::Get, Reads::Any).unwrap(), "no step sends Request"),
        (Msg::Reply(Reply { id: entry(1).id, outcome: Outcome::Done }), "no step sends Reply"),
        (Msg::Durable(Durable { term: TERM, index: LAST + 1 }), "\"report the durable\""),
    ] {
        let found = head(None, |_, out| out.send(1.into(), msg));
        assert!(found.contains(failure), "{found}");
    }
}

#[test]
fn a_commit_needs_its_message_and_its_save() {
    let one_more = head(Some(ack(BASE + 500)), |state, _| {
        let ChainState::Replica(state) = state else { unreachable!() };
        state.committed += 1;
    });
    assert!(one_more.ends_with("`take_ack` breaks the rule \"acknowledged\""), "{one_more}");
    let unsaved = head(Some(ack(BASE + 500)), |_, out| *out = Out::new());
    assert!(unsaved.contains("`disk_committed`"), "{unsaved}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_mutant_of_a_specified_rule_fails_refinement_alone() {
    let mut missed = AnyMutant::all();
    missed.retain(|mutant| unspecified(mutant).is_none() && hunt(mutant).is_none());
    let missed: Vec<_> = missed.iter().map(AnyMutant::name).collect();
    assert!(missed.is_empty(), "mend the mapping, or add to unspecified.txt: {missed:?}");
}

#[test]
fn only_mutants_are_listed() {
    for (name, _) in all_unspecified() {
        assert!(AnyMutant::names().any(|mutant| mutant == name), "{name}");
    }
}

#[test]
fn every_model_of_a_specified_protocol_has_the_property() {
    for entry in catalogue::all() {
        let is_specified = matches!(
            entry.subject,
            Subject::Chain(_) | Subject::Ring(_) | Subject::Coordinators(_)
        );
        assert_eq!(entry.claims().contains(&REFINES), is_specified, "{}", entry.name);
    }
}
