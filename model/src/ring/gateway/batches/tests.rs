use super::super::tests::*;
use super::*;
use crate::kv::{Batch, LARGE_BATCH_BYTES, Table};
use crate::mechanism::Intact;
use crate::ring::msg::{Accepted, Invoke, Promise, Refuse, Return};
use crate::ring::{Actor, Ballot, Message, Timeouts, Timer};
use crate::store::MapStore;
use crate::tests::{Sent, Solo};

/// A state machine that replies with the key, version and value that it saw. The command `write`
/// also stores the value `new`.
#[derive(Debug)]
struct Echo;

impl Machine for Echo {
    fn execute(
        &self,
        batch: &Batch,
        key: &kv::Key,
        version: u64,
        held: Option<&Value>,
    ) -> Executed {
        let write = (*batch.runs[0] == *b"write").then(|| Some("new".into()));
        Executed::new(write, vec![format!("{key:?} {version} {held:?}").as_str().into()])
    }

    fn read(&self, _: &Batch, key: &kv::Key, held: Option<&Value>) -> Vec<Value> {
        vec![format!("{key:?} {held:?}").as_str().into()]
    }
}

fn executing() -> Solo<Tested> {
    let mut store = MapStore::default();
    Gateway::init(&mut store, view(1));
    let gateway = Gateway::with(vec![CLIENT.into()], 4, None, Timeouts::default(), Intact);
    Solo::start(Actor::Gateway(gateway.executing(&Echo)), OWN, store)
}

fn batch(run: impl Into<Value>) -> Op {
    Op::of_batch(Batch::writing(vec![run.into()], Vec::new()))
}

fn invoke(key: kv::Key, op: Op) -> Message {
    Message::Invoke(Invoke { id: id(), key, op })
}

fn returns(outcome: Outcome) -> Sent<Tested> {
    vec![(CLIENT, Message::Return(Return { id: id(), outcome }))]
}

fn replies(reply: &str) -> Sent<Tested> {
    returns(outcome(vec![reply.into()]))
}

/// Delivers promises from nodes 0 and 1. Node 0 reports `held`, and so does node 1 if `chosen`.
fn promise(
    gateway: &mut Solo<Tested>,
    ballot: Ballot,
    held: Content,
    chosen: bool,
) -> Sent<Tested> {
    let promise = |accepted, content| Promise { id: id(), ballot, accepted, voted: true, content };
    gateway.hears(0, Message::Promise(promise(rival(2), held.clone())));
    let other = if chosen { promise(rival(2), held) } else { promise(rival(1), old(1)) };
    gateway.hears(1, Message::Promise(other))
}

fn accept(gateway: &mut Solo<Tested>, ballot: Ballot) -> Sent<Tested> {
    gateway.hears(0, Message::Accepted(Accepted { id: id(), ballot }));
    gateway.hears(1, Message::Accepted(Accepted { id: id(), ballot }))
}

fn proposed(sent: &Sent<Tested>) -> Content {
    let [(_, Message::Accept(accept)), ..] = &sent[..] else { panic!("no proposal: {sent:?}") };
    accept.content.clone()
}

/// Makes a node refuse `ballot`, and returns the ballot of the gateway's next attempt.
fn refuse(gateway: &mut Solo<Tested>, ballot: Ballot) -> Ballot {
    gateway.hears(2, Message::Refuse(Refuse { id: id(), ballot, promised: rival(ballot.n + 9) }));
    let sent = gateway.fires(Timer::Backoff(0));
    let [(_, Message::Prepare(prepare)), ..] = &sent[..] else { panic!("no attempt: {sent:?}") };
    prepare.ballot
}

#[test]
fn a_register_remembers_the_number_of_a_proposal_and_not_its_replies() {
    let mut gateway = executing();
    gateway.hears(CLIENT, invoke("k".into(), batch("write")));
    let content = proposed(&promise(&mut gateway, own(1), old(3), true));
    assert_eq!(content, old(3).after(Some("new".into()), id(), Outcome::Number(0), 4));
    assert_eq!(accept(&mut gateway, own(1)), replies(r#""k" 3 Some("old")"#));
}

#[test]
fn a_batch_that_a_rival_has_built_upon_gets_the_replies_of_that_proposal() {
    for (number, told) in [
        (0, replies(r#""k" 3 Some("old")"#)),
        (1, replies(r#""k" 4 Some("old")"#)),
        (2, returns(Outcome::Unknown)),
    ] {
        let mut gateway = executing();
        gateway.hears(CLIENT, invoke("k".into(), batch("write")));
        promise(&mut gateway, own(1), old(3), false);
        let second = refuse(&mut gateway, own(1));
        let content = proposed(&promise(&mut gateway, second, old(4), false));
        assert_eq!(content.outcome(&id()), Some(&Outcome::Number(1)));
        let third = refuse(&mut gateway, second);
        let adopted = old(4).after(None, id(), Outcome::Number(number), 4);
        assert_eq!(promise(&mut gateway, third, adopted, true), told);
    }
}

#[test]
fn a_batch_without_writes_is_answered_when_what_it_read_is_chosen() {
    let told = replies(r#""k" 3 Some("old")"#);
    let mut gateway = executing();
    gateway.hears(CLIENT, invoke("k".into(), batch("look")));
    assert_eq!(promise(&mut gateway, own(1), old(3), true), told);
    let mut gateway = executing();
    gateway.hears(CLIENT, invoke("k".into(), batch("look")));
    assert_eq!(proposed(&promise(&mut gateway, own(1), old(3), false)), old(3));
    assert_eq!(accept(&mut gateway, own(1)), told);
}

#[test]
fn a_batch_of_reads_takes_one_round_and_completes_a_write_that_is_half_done() {
    let reads = || invoke("k".into(), Op::of_batch(Batch::reading(vec!["write".into()])));
    let mut gateway = executing();
    gateway.hears(CLIENT, reads());
    gateway.hears(0, Message::Vote(vote(1)));
    assert_eq!(gateway.hears(1, Message::Vote(vote(1))), replies(r#""k" Some("old")"#));
    let mut gateway = executing();
    gateway.hears(CLIENT, reads());
    (0..3).for_each(|node| drop(gateway.hears(node, Message::Vote(vote(node as u64)))));
    assert_eq!(proposed(&promise(&mut gateway, own(1), old(3), false)), old(3));
    assert_eq!(accept(&mut gateway, own(1)), replies(r#""k" Some("old")"#));
}

#[test]
fn a_batch_is_refused_without_a_machine_or_beyond_the_limits() {
    let refusal = returns(Outcome::Refused(Refusal::TooLarge));
    let key = |bytes| kv::Key::from(vec![b'k'; bytes]);
    assert_eq!(started().hears(CLIENT, invoke(key(1), batch("write"))), refusal);
    for (key, bytes, is_refused) in [
        (key(MAX_KEY_BYTES), LARGE_BATCH_BYTES, false),
        (key(MAX_KEY_BYTES + 1), 1, true),
        (key(1), LARGE_BATCH_BYTES + 1, true),
        (kv::Key::of(Table::Keys, b"k"[..].into()), 1, true),
    ] {
        let batch = Op::of_batch(Batch::writing(kv::batch::tests::values_of(bytes), Vec::new()));
        let sent = executing().hears(CLIENT, invoke(key, batch));
        assert_eq!(sent == refusal, is_refused);
    }
}
