//! The tracing spans of an operation in a ring: one at the gateway, and one for each `read`,
//! `prepare` and `accept` that a replica handles.

use super::log::word;
use super::{StepOf, received};
use crate::node::observe::spans::{Rules, Spans};
use crate::node::ring::RingProtocol;
use chainring_model::extension::Packet::{self, Released};
use chainring_model::kv::OpId;
use chainring_model::ring::{Content, Msg};
use stateright::actor::Command;

pub(super) const RULES: Rules<RingProtocol> = Rules { operations, observe };

fn operations(msg: &Packet<Msg>) -> Vec<OpId> {
    msg.singles(|_| Content::default()).iter().filter_map(Msg::operation).collect()
}

fn observe(spans: &mut Spans, step: &StepOf<'_>) {
    for msg in received(step) {
        let Some(id) = msg.operation().filter(|id| spans.samples(*id)) else { continue };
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
