//! The tracing spans of a command batch in a chain. The gateway's span is named after the batch's
//! first command. A write adds `replicate` and `sync` spans at each member, and a read adds a
//! `read` span at each replica that receives it.

use crate::node::chain::ChainProtocol;
use crate::node::observe::spans::{Rules, Spans};
use crate::node::protocol::Protocol;
use chainring_model::chain::{ActorState, Message};
use chainring_model::kv::{Op, OpId};
use chainring_runtime::driver::{Event, Step};
use stateright::actor::Command;

pub(super) const RULES: Rules<ChainProtocol> =
    Rules { operations: |msg| Vec::from_iter(operation(msg)), observe };

fn operation(msg: &Message) -> Option<OpId> {
    match msg {
        Message::Invoke(invoke) => Some(invoke.id),
        Message::Request(request) => Some(request.id),
        Message::Update(update) => Some(update.entry.id),
        Message::Reply(reply) => Some(reply.id),
        _ => None,
    }
}

fn observe(spans: &mut Spans, step: &Step<'_, <ChainProtocol as Protocol>::Actor>) {
    let heard = if let Event::Deliver { src, msg } = step.event { Some((*src, msg)) } else { None };
    let sampled = heard.and_then(|(_, msg)| Some((operation(msg)?, msg)));
    let sampled = sampled.filter(|(id, _)| spans.samples(*id));
    if let ActorState::Replica(replica) = step.state {
        match sampled {
            Some((id, Message::Request(request))) if request.op.is_read() => {
                name(&request.op).into_iter().for_each(|_| spans.step(id, "read"));
            }
            Some((id, _)) => {
                if let Some((index, _)) = replica.window.iter().find(|(_, entry)| entry.id == id) {
                    spans.wait(id, index, &["replicate", "sync"]);
                }
            }
            None => {}
        }
        // A replica learns that its disk sync has finished from a message that it sent to itself.
        if let Some((_, Message::Synced(durable))) = heard {
            spans.reach(durable.index, Some("sync"));
        }
        return spans.reach(replica.committed, None);
    }
    if let Some((id, Message::Invoke(invoke))) = sampled
        && let Some(name) = name(&invoke.op)
    {
        spans.invoke(id, &name);
    }
    for command in step.out {
        if let Command::Send(_, Message::Return(returned)) = command {
            spans.end_root(returned.id, &returned.outcome);
        }
    }
}

/// Returns the name of a batch's first command, or `None` for an internal read, such as the head's
/// frequent search for expired keys.
fn name(op: &Op) -> Option<String> {
    let run = op.batch().and_then(|batch| batch.runs.first());
    let commands = run.and_then(|run| chainring_commands::describe(run)).unwrap_or_default();
    match commands.split(|byte| b" ;".contains(byte)).next() {
        Some([b'(', ..] | []) | None => (!op.is_read()).then(|| "internal write".to_string()),
        Some(first) => Some(String::from_utf8_lossy(first).to_uppercase()),
    }
}
