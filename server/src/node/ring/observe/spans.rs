//! The tracing spans of an operation in a ring: one at the gateway, and one for each `read`,
//! `prepare` and `accept` that a replica handles. A group of reads counts as one operation.

use super::StepOf;
use super::log::word;
use crate::node::observe::spans::{Rules, Spans};
use crate::node::ring::RingProtocol;
use chainring_model::internal::singles;
use chainring_model::kv::{OpId, Outcome};
use chainring_model::ring::Message;
use chainring_runtime::driver::Event;
use stateright::actor::Command;

pub(super) const RULES: Rules<RingProtocol> = Rules { operations, observe };

fn operations(msg: &Message) -> Vec<OpId> {
    match msg {
        Message::InvokeReads(group) => vec![group.id],
        Message::ReadKeys(read) => vec![read.id],
        Message::Votes(votes) => vec![votes.id],
        _ => singles(msg).iter().filter_map(Message::operation).collect(),
    }
}

fn observe(spans: &mut Spans, step: &StepOf<'_>) {
    if let Event::Deliver { msg, .. } = step.event {
        match msg {
            Message::InvokeReads(group) if spans.samples(group.id) => {
                spans.invoke(group.id, "read")
            }
            Message::ReadKeys(read) if spans.samples(read.id) => spans.step(read.id, "read"),
            _ => singles(msg).iter().for_each(|msg| observe_key(spans, msg)),
        }
    }
    for command in step.out {
        match command {
            Command::Send(_, Message::Return(it)) => spans.end_root(it.id, &it.outcome),
            Command::Send(_, Message::ReturnReads(it)) if it.unneeded.is_some() => {
                spans.end_root(it.id, &Outcome::Done);
            }
            _ => {}
        }
    }
}

fn observe_key(spans: &mut Spans, msg: &Message) {
    let Some(id) = msg.operation().filter(|id| spans.samples(*id)) else { return };
    match msg {
        Message::Invoke(invoke) => spans.invoke(id, word(&invoke.op)),
        Message::Read(_) => spans.step(id, "read"),
        Message::Prepare(_) => spans.step(id, "prepare"),
        Message::Accept(_) => spans.step(id, "accept"),
        _ => {}
    }
}
