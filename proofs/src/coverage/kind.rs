//! Classifies handler calls, in the same way for models and for nodes.

use crate::checker::walk::kind;
use crate::membership::world::ProofActor as Detector;
use crate::refinement::{Call, Event};
use chainring_model::chain::{self, Message};
use chainring_model::coordinator::Msg::Report;
use chainring_model::kv::Op;
use chainring_model::ring;
use chainring_model::store::Store;
use chainring_model::{Mechanisms, membership};
use stateright::actor::{Actor, Id};
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display, Formatter};

/// A kind of actor, a kind of input, and one kind of output that the input causes.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Kind {
    actor: String,
    input: String,
    output: Output,
}

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Output {
    /// Any effect at all, which may be only on memory or timers.
    Any,
    Save,
    Send(String),
}

/// An actor whose messages have kinds.
pub trait Classified: Actor {
    /// Names the meaning of a message that an actor in this state sends or receives.
    fn message(state: &Self::State, src: Id, dst: Id, msg: &Self::Msg, is_sent: bool) -> String;

    /// Returns whether a message is a report to this actor as a coordinator.
    fn is_report(&self, _msg: &Self::Msg) -> bool {
        false
    }
}

/// Adds the kinds of a handler call to `kinds`. A call that ignores its input has none.
pub fn note<A: Classified>(call: &Call<'_, A>, kinds: &mut BTreeSet<Kind>) {
    let input = match call.event {
        Event::Start(_) => "a start".to_string(),
        Event::Deliver(src, msg) => A::message(call.before, src, call.id, msg, false),
        Event::Timeout(timer) => format!("the timer {}", kind(timer)),
    };
    let mut step = Kind { actor: call.actor.name(), input, output: Output::Any };
    if call.out.is_empty() && (kinds.contains(&step) || call.before == call.after) {
        return;
    }
    insert(kinds, &step);
    // A coordinator stores a report, and then acts on all that it has. So any report may cause the
    // outputs of any other.
    if matches!(call.event, Event::Deliver(_, msg) if call.actor.is_report(msg)) {
        step.input = "a report".to_string();
    }
    let sent = call.sent().map(|(dst, msg)| A::message(call.after, call.id, dst, msg, true));
    let saved = call.saved().map(|_| Output::Save);
    for output in sent.map(Output::Send).chain(saved) {
        step.output = output;
        insert(kinds, &step);
    }
}

fn insert(kinds: &mut BTreeSet<Kind>, kind: &Kind) {
    if !kinds.contains(kind) {
        kinds.insert(kind.clone());
    }
}

impl<S: Store<chain::Key, chain::Row>, M: Mechanisms> Classified for chain::Actor<S, M> {
    fn message(state: &Self::State, _: Id, dst: Id, msg: &Message, _: bool) -> String {
        let name = match (msg, state) {
            (Message::Request(request), _) => match (request.op.batch(), request.op.is_read()) {
                (Some(_), true) => "ReadBatch",
                (Some(_), false) => "WriteBatch",
                (None, true) => "Read",
                (None, false) => "Write",
            },
            (Message::Update(update), _) if update.entry.op.is_plain() => "Update of an operation",
            (Message::Invoke(invoke), _) => return invocation(&invoke.op),
            // A gateway has one handler for both messages, and nodes rarely get this one first.
            (Message::Redirect(_), chain::ActorState::Gateway(_)) => "Install",
            // A node's head gets `Committed` as `Durable`.
            (Message::Durable(_) | Message::Committed(_), chain::ActorState::Replica(replica)) => {
                return decoded(&msg.clone().heard_by(dst, &replica.view));
            }
            _ => return decoded(msg),
        };
        name.to_string()
    }

    fn is_report(&self, msg: &Message) -> bool {
        matches!((self, msg), (chain::Actor::Coordinator(_), Message::Views(Report(_))))
    }
}

/// A group has the kind of its keys' messages.
impl<S: Store<ring::Key, ring::Row>, M: Mechanisms> Classified for ring::Actor<S, M> {
    fn message(_: &Self::State, _: Id, _: Id, msg: &ring::Message, _: bool) -> String {
        if let [first, ..] = msg.invocations() {
            return invocation(&first.op);
        }
        let name = match msg {
            ring::Message::ReturnReads(_) => "Return",
            ring::Message::ReadKeys(_) => "Read",
            ring::Message::Votes(_) => "Vote",
            ring::Message::PrepareKeys(_) => "Prepare",
            ring::Message::PromiseKeys(_) => "Promise",
            ring::Message::AcceptKeys(_) => "Accept",
            ring::Message::AcceptedKeys(_) => "Accepted",
            other => return decoded(other),
        };
        name.to_string()
    }

    fn is_report(&self, msg: &ring::Message) -> bool {
        matches!((self, msg), (ring::Actor::Coordinator(_), ring::Message::Views(Report(_))))
    }
}

impl Classified for Detector {
    fn message(_: &Self::State, _: Id, _: Id, msg: &membership::Msg, _: bool) -> String {
        // A ring wraps its failure detector's report in this variant.
        if let membership::Msg::Report(_) = msg { "Members".to_string() } else { kind(msg) }
    }
}

fn invocation(op: &Op) -> String {
    let access = if op.is_read() { "read" } else { "write" };
    format!("Invoke of a {access}{}", if op.is_plain() { "" } else { " batch" })
}

/// Returns the name of the innermost variant, by its meaning.
fn decoded(value: &dyn Debug) -> String {
    kind(&format_args!("{value:-?}"))
}

impl Display for Kind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "a {} handles {}", self.actor, self.input)?;
        match &self.output {
            Output::Any => Ok(()),
            Output::Save => f.write_str(" and saves"),
            Output::Send(msg) => write!(f, " and sends {msg}"),
        }
    }
}
