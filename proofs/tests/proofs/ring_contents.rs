//! Tests that the refinement check compares what a ring's gateway proposes, remembers and answers.

use chainring_model::Without;
use chainring_model::kv::{Batch, Key, Op, OpId, Outcome, Refusal, Value};
use chainring_model::ring::msg::{Accepted, Invoke, Promise, Return, Vote};
use chainring_model::ring::{
    Ballot, Content, Executed, Gateway, GatewayState, Machine, Msg, Pending, Phase, Ring,
    RingActor, RingState, Timeouts, Timer, View,
};
use chainring_proofs::refinement::ring::map;
use chainring_proofs::refinement::{Call, Event};
use chainring_proofs::ring::world::{ProofActor, ProofStore};
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

const GATEWAY: usize = 2;
const CLIENT: usize = 3;
const RECENT: usize = 2;

/// A machine that appends a batch's first run to the value, and replies the result.
#[derive(Debug)]
struct Appends;

impl Machine for Appends {
    fn execute(&self, batch: &Batch, _: &Key, _: u64, value: Option<&Value>) -> Executed {
        let value = Value::from([value.map_or(&[][..], |it| it), &batch.runs[0]].concat());
        Executed::new(Some(Some(value.clone())), vec![value])
    }

    fn read(&self, _: &Batch, _: &Key, value: Option<&Value>) -> Vec<Value> {
        Vec::from_iter(value.cloned())
    }
}

/// A message with its sender, or `None` for the operation's deadline.
type Input = Option<(usize, Msg)>;

type State = GatewayState<ProofStore>;

/// Runs a gateway of two nodes, and lets `falsify` change the result of its last call. Returns that
/// call's steps, or the last line of its failure.
fn run(inputs: &[Input], falsify: impl Fn(&mut State, &mut Vec<Msg>)) -> String {
    let (id, mut store) = (Id::from(GATEWAY), ProofStore::default());
    Gateway::init(&mut store, View::stable(1, Ring::of([0.into(), 1.into()])));
    let gateway =
        Gateway::with(vec![CLIENT.into()], RECENT, None, Timeouts::default(), Without(None));
    let actor: &ProofActor = &RingActor::Gateway(gateway.executing(&Appends));
    let (mut before, mut steps) =
        (actor.on_start(id, &Some(store), &mut Out::new()), String::new());
    for (number, input) in (1..).zip(inputs) {
        let (mut after, mut out) = (Cow::Borrowed(&before), Out::new());
        let event = match input {
            Some((src, msg)) => {
                actor.on_msg(id, &mut after, (*src).into(), msg.clone(), &mut out);
                Event::Deliver((*src).into(), msg)
            }
            None => {
                actor.on_timeout(id, &mut after, &Timer::Deadline(0), &mut out);
                Event::Timeout(&Timer::Deadline(0))
            }
        };
        let sent = |it| if let Command::Send(_, msg) = it { Some(msg) } else { None };
        let (mut after, mut sent) =
            (after.into_owned(), out.into_iter().filter_map(sent).collect());
        if let RingState::Gateway(state) = &mut after
            && number == inputs.len()
        {
            falsify(state, &mut sent);
        }
        let out: Vec<_> = sent.into_iter().map(|msg| Command::Send(0.into(), msg)).collect();
        match (Call { actor, id, event, before: &before, after: &after, out: &out }).check(map) {
            Ok(taken) => steps = taken.to_string(),
            Err(failure) => return failure.lines().last().unwrap().to_string(),
        }
        before = after;
    }
    steps
}

#[track_caller]
fn assert_fails(inputs: &[Input], failure: &str, falsify: impl Fn(&mut State, &mut Vec<Msg>)) {
    let found = run(inputs, falsify);
    assert!(found.contains(failure), "{found}");
    assert!(!run(inputs, |_, _| {}).contains("in the specification"));
}

fn id(gateway: usize, seq: u64) -> OpId {
    OpId { gateway: gateway.into(), incarnation: 1, lane: 0, seq }
}

fn ballot(gateway: usize) -> Ballot {
    Ballot { epoch: 1, n: 1, gateway: gateway.into(), incarnation: 1 }
}

fn invoke(op: Op) -> Input {
    Some((CLIENT, Msg::Invoke(Invoke { id: id(GATEWAY, 1), key: "x".into(), op })))
}

/// Returns the inputs of a write on the chosen value 7, whose list of recent operations is full.
fn write(op: Op) -> Vec<Input> {
    let (own, recent) = (id(GATEWAY, 1), [1, 2].map(|seq| (id(1, seq), Outcome::Done)).into());
    let content = Content { version: 5, value: Some(7.into()), recent };
    let promise =
        Promise { id: own, ballot: ballot(GATEWAY), accepted: ballot(1), voted: true, content };
    let replies =
        [Msg::Promise(promise), Msg::Accepted(Accepted { id: own, ballot: ballot(GATEWAY) })];
    let replies = replies.into_iter().flat_map(|msg| [0, 1].map(|src| Some((src, msg.clone()))));
    [invoke(op)].into_iter().chain(replies).collect()
}

fn read(op: Op) -> Vec<Input> {
    let value = Some(7.into());
    let vote =
        Msg::Vote(Vote { epoch: 1, id: id(GATEWAY, 1), accepted: ballot(1), voted: true, value });
    vec![invoke(op), Some((0, vote.clone())), Some((1, vote))]
}

/// Returns a single write and a batch.
fn writes() -> [Vec<Input>; 2] {
    [Op::Increment(1), Op::of_batch(Batch::writing(vec!["a".into()], Vec::new()))].map(write)
}

fn pending(state: &mut State) -> &mut Pending {
    state.lanes.get_mut(&0).and_then(|slot| slot.pending.as_mut()).unwrap()
}

/// Changes a proposal's content alike in the state and in the messages.
fn proposing(change: fn(&mut Content)) -> impl Fn(&mut State, &mut Vec<Msg>) {
    move |state, sent| {
        let Phase::Accepting { content, .. } = &mut pending(state).phase else { unreachable!() };
        change(content);
        for msg in sent {
            let Msg::Accept(accept) = msg else { unreachable!() };
            change(&mut accept.content);
        }
    }
}

fn returning(outcome: Outcome) -> impl Fn(&mut State, &mut Vec<Msg>) {
    move |state, sent| {
        state.lanes.get_mut(&0).unwrap().pending = None;
        *sent = vec![Msg::Return(Return { id: id(GATEWAY, 1), outcome: outcome.clone() })];
    }
}

#[test]
fn a_write_takes_the_steps_of_a_client_and_of_an_attempt() {
    for inputs in writes() {
        let steps = [1, 2, 3, 4, 5].map(|count| run(&inputs[..count], |_, _| {}));
        assert_eq!(steps, ["invoke", "", "propose, is_requested, attempt", "", "finish"]);
    }
}

#[test]
fn a_wrong_proposal_fails() {
    for inputs in writes() {
        let inputs = &inputs[..3];
        assert_fails(inputs, "`the content`", proposing(|it| it.value = Some(9.into())));
        assert_fails(inputs, "`the content`", proposing(|it| it.version += 1));
        assert_fails(inputs, "`the content`", proposing(|it| _ = it.recent.remove(0)));
        assert_fails(inputs, "`the content`", proposing(|it| it.recent[1].1 = Outcome::Done));
        assert_fails(inputs, "write was requested", proposing(|it| it.recent[1].0.seq += 1));
        assert_fails(inputs, "`the outcome of a proposal`", |state, _| {
            let Phase::Accepting { outcome, .. } = &mut pending(state).phase else {
                unreachable!()
            };
            *outcome = Outcome::Done;
        });
    }
}

#[test]
fn a_wrong_or_early_outcome_fails() {
    let reads = [Op::Get, Op::of_batch(Batch::reading(vec!["a".into()]))].map(read);
    let refused = write(Op::Create(1.into()))[..3].to_vec();
    for inputs in writes().into_iter().chain(reads).chain([refused]) {
        assert_fails(&inputs, "`the outcome`", returning(Outcome::Done));
        assert_fails(&inputs[..inputs.len() - 1], "result is chosen", returning(Outcome::Done));
        assert_fails(&inputs, "ends once", |_, sent| sent.extend(sent.last().cloned()));
    }
    assert_fails(&write(Op::Increment(1))[..3], "`the content`", returning(Outcome::Number(8)));
}

#[test]
fn only_a_write_that_was_never_proposed_is_unavailable() {
    let unavailable = || returning(Outcome::Refused(Refusal::Unavailable));
    for inputs in writes() {
        let until_deadline = |count: usize| [&inputs[..count], &[None]].concat();
        assert_eq!(run(&until_deadline(2), unavailable()), "");
        assert_fails(&until_deadline(3), "a proposed write is refused only", unavailable());
        assert_fails(&inputs[..4], "has proposed", |state, _| pending(state).proposed = false);
        assert_fails(&inputs[..4], "smallest base", |state, _| pending(state).base = Some(6));
        assert_fails(&inputs[..2], "`the operation`", |state, _| pending(state).op = Op::Delete);
    }
}

#[test]
fn an_id_is_used_once() {
    let mut inputs = read(Op::Get);
    inputs.push(invoke(Op::Get));
    assert_fails(&inputs, "new operation", returning(Outcome::Unknown));
    assert_fails(&inputs, "remembers the ids", |state, _| state.lanes.clear());
}

#[test]
fn the_highest_version_of_an_absent_key_is_kept() {
    let mut inputs = write(Op::Increment(1))[..2].to_vec();
    let Some((_, Msg::Promise(promise))) = &mut inputs[1] else { unreachable!() };
    promise.accepted = Ballot::default();
    promise.content = Content { version: 5, ..Content::default() };
    assert_fails(&inputs, "`the newest content`", |state, _| {
        let Phase::Preparing { content, .. } = &mut pending(state).phase else { unreachable!() };
        content.version = 0;
    });
}
