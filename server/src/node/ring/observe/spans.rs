//! The tracing spans of an operation in a ring: one at the gateway, and one for each `read`,
//! `prepare` and `accept` that a replica handles.

use super::StepOf;
use super::log::word;
use crate::node::observe::spans::{Rules, Spans};
use crate::node::ring::RingProtocol;
use chainring_model::extension::Packet::{self, Released};
use chainring_model::kv::OpId;
use chainring_model::ring::Msg;
use chainring_runtime::driver::Event;
use stateright::actor::Command;

pub(super) const RULES: Rules<RingProtocol> = Rules { operation, observe };

fn operation(msg: &Packet<Msg>) -> Option<OpId> {
    match msg.released()? {
        Msg::Invoke(invoke) => Some(invoke.id),
        Msg::Read(read) => Some(read.id),
        Msg::Vote(vote) => Some(vote.id),
        Msg::Prepare(prepare) => Some(prepare.id),
        Msg::Promise(promise) => Some(promise.id),
        Msg::Accept(accept) => Some(accept.id),
        Msg::Accepted(accepted) => Some(accepted.id),
        _ => None,
    }
}

fn observe(spans: &mut Spans, step: &StepOf<'_>) {
    if let Event::Deliver { msg: packet @ Released(msg), .. } = step.event
        && let Some(id) = operation(packet).filter(|id| spans.samples(*id))
    {
        match msg {
            Msg::Invoke(invoke) => spans.invoke(id, word(&invoke.op)),
            Msg::Read(_) => spans.step(id, "read"),
            Msg::Prepare(_) => spans.step(id, "prepare"),
            Msg::Accept(_) => spans.step(id, "accept"),
            _ => {}
        }
    }
    for command in step.out {
        if let Command::Send(_, Released(Msg::Return(returned))) = command {
            spans.end_root(returned.id, &returned.outcome);
        }
    }
}
