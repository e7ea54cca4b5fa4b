//! The tracing spans of an operation in a ring: one at the gateway, and one for each `read`,
//! `prepare` and `accept` that a replica handles.

use super::log::word;
use super::{StepOf, received};
use crate::node::observe::spans::{Rules, Spans};
use crate::node::ring::RingProtocol;
use chainring_model::internal::singles;
use chainring_model::kv::OpId;
use chainring_model::ring::Message;
use stateright::actor::Command;

pub(super) const RULES: Rules<RingProtocol> = Rules { operations, observe };

fn operations(msg: &Message) -> Vec<OpId> {
    singles(msg).iter().filter_map(Message::operation).collect()
}

fn observe(spans: &mut Spans, step: &StepOf<'_>) {
    for msg in received(step) {
        let Some(id) = msg.operation().filter(|id| spans.samples(*id)) else { continue };
        match msg {
            Message::Invoke(invoke) => spans.invoke(id, word(&invoke.op)),
            Message::Read(_) => spans.step(id, "read"),
            Message::Prepare(_) => spans.step(id, "prepare"),
            Message::Accept(_) => spans.step(id, "accept"),
            _ => {}
        }
    }
    for command in step.out {
        if let Command::Send(_, Message::Return(returned)) = command {
            spans.end_root(returned.id, &returned.outcome);
        }
    }
}
