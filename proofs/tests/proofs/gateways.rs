//! Tests that the refinement check follows a chain's gateway.

use chainring_model::Without;
use chainring_model::chain::msg::{Invoke, Reply, Request, Return};
use chainring_model::chain::{ChainActor, ChainState, Gateway, Msg, Reads, Timeouts, Timer, View};
use chainring_model::kv::{Op, OpId, Outcome, Refusal};
use chainring_proofs::chain::world::{ProofActor, ProofStore};
use chainring_proofs::refinement::chain::map;
use chainring_proofs::refinement::{Call, Event};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;

const GATEWAY: usize = 1;
const CLIENT: usize = 2;

type State = ChainState<ProofStore>;

/// Gives a gateway messages, and its deadline for each `None`. Lets `falsify` change the result of
/// the last call, and returns its steps or the last line of the failure.
fn check(inputs: &[Option<Msg>], falsify: impl FnOnce(&mut State, &mut Out<ProofActor>)) -> String {
    let (id, src, view) = (Id::from(GATEWAY), Id::from(CLIENT), View::new(1, vec![0.into()]));
    let gateway = Gateway::with(src, None, view, Timeouts::default(), Without(None));
    let (actor, mut store) = (&ChainActor::Gateway(gateway), ProofStore::default());
    Gateway::init(&mut store);
    let handle = |state: &State, input: &Option<Msg>| {
        let (mut next, mut out) = (Cow::Borrowed(state), Out::new());
        match input.clone() {
            Some(msg) => actor.on_msg(id, &mut next, src, msg, &mut out),
            None => actor.on_timeout(id, &mut next, &Timer::Deadline(0), &mut out),
        }
        (next.into_owned(), out)
    };
    let (last, earlier) = inputs.split_last().unwrap();
    let started = actor.on_start(id, &Some(store), &mut Out::new());
    let before = &earlier.iter().fold(started, |state, input| handle(&state, input).0);
    let (mut after, mut out) = handle(before, last);
    falsify(&mut after, &mut out);
    let deadline = Event::Timeout(&Timer::Deadline(0));
    let event = last.as_ref().map_or(deadline, |msg| Event::Deliver(src, msg));
    let call = Call { actor, id, event, before, after: &after, out: &out };
    match call.check(|call, steps| map(call, None, steps)) {
        Ok(steps) => steps.to_string(),
        Err(failure) => failure.lines().last().unwrap().to_string(),
    }
}

fn id(seq: u64) -> OpId {
    OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq }
}

fn invoke(id: OpId, op: Op) -> Option<Msg> {
    Some(Msg::Invoke(Invoke { id, key: "x".into(), op, reads: Reads::Any }))
}

fn write(seq: u64) -> Option<Msg> {
    invoke(id(seq), Op::Delete)
}

fn done(seq: u64) -> Option<Msg> {
    Some(Msg::Reply(Reply { id: id(seq), outcome: Outcome::Done }))
}

#[test]
fn calls_map_to_their_steps() {
    let too_large =
        invoke(id(1), Op::Put(vec![0; chainring_model::kv::MAX_VALUE_BYTES + 1].into()));
    for (inputs, steps) in [
        (vec![write(1)], "begin, invoke, send_request"),
        (vec![write(1), done(1)], "end, finish"),
        (vec![write(1), None], "end"),
        (vec![write(1), None, done(1)], ""),
        (vec![invoke(id(1), Op::Get)], "begin, invoke"),
        (vec![invoke(id(1), Op::Get), None], "end"),
        (vec![too_large], "begin, invoke, end"),
    ] {
        assert_eq!(check(&inputs, |_, _| {}), steps);
    }
}

#[test]
fn a_request_is_new_and_is_the_clients() {
    let other = OpId { gateway: 7.into(), ..id(1) };
    let later = OpId { incarnation: 2, ..id(1) };
    for (inputs, id, rule) in [
        (vec![write(1), write(2)], id(2), "\"one at a time\""),
        (vec![write(2), done(2), write(2)], id(2), "\"newer request\""),
        (vec![invoke(other, Op::Delete)], other, "\"its own slot\""),
        (vec![invoke(later, Op::Delete)], later, "\"of this incarnation\""),
        (vec![write(1), None, None], id(1), "a free slot waits"),
        (vec![invoke(id(1), Op::Get)], id(1), "no step sends Request"),
    ] {
        let request = Request { id, key: "x".into(), op: Op::Delete, reads: Reads::Any };
        let found = check(&inputs, |_, out| out.send(0.into(), Msg::Request(request)));
        assert!(found.contains(rule), "{found}");
    }
}

#[test]
fn an_outcome_is_that_of_its_own_reply() {
    for (last, outcome, rule) in [
        (done(1), Outcome::Done, "\"its own reply\""),
        (done(2), Outcome::Refused(Refusal::Absent), "\"its own reply\""),
        (None, Outcome::Done, "\"its own reply\""),
        (None, Outcome::Refused(Refusal::Unavailable), "\"refuse only the unsent\""),
    ] {
        let found = check(&[write(2), last], |_, out| {
            *out = Out::new();
            out.send(CLIENT.into(), Msg::Return(Return { id: id(2), outcome }));
        });
        assert!(found.contains(rule), "{found}");
    }
}

#[test]
fn a_slot_remembers_its_last_request() {
    let found = check(&[write(1), done(1)], |state, _| {
        let ChainState::Gateway(state) = state else { unreachable!() };
        state.lanes.clear();
    });
    assert!(found.contains("`last_request`"), "{found}");
}
