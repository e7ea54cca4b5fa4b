//! The events of a run, from which diagrams are built.

use super::depict::{Depict, OperationEvent};
use super::label;
use chainring_model::encoding::Route;
use chainring_model::kv::{Key, Op, OpId};
use stateright::actor::Id;
use std::collections::hash_map::DefaultHasher;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};
use std::time::Duration;

/// One event at an actor, with its cause and effects.
#[derive(Clone, Debug)]
pub struct Event {
    /// The time of the event, if the run has a clock.
    pub at: Option<Duration>,
    /// The actor's id.
    pub id: Id,
    /// The trigger of an event.
    pub cause: Cause,
    /// Annotations that describe the changes to the actor's state.
    pub marks: Vec<String>,
    /// The messages that the actor sent.
    pub sends: Vec<Sent>,
    /// Whether to show the event even if no shown event depends on it.
    pub is_shown: bool,
    /// Whether the event is a separate step, rather than part of the previous one.
    pub is_step: bool,
    /// Whether the event is in the repeating cycle of a liveness counterexample.
    pub is_again: bool,
}

impl Event {
    /// Creates an event of a long run. It is shown only if it is a fault, has an annotation, ends
    /// an operation, or causes a shown event.
    pub fn of_run(at: Duration, id: Id, cause: Cause) -> Self {
        let is_shown = matches!(cause, Cause::Crashes(_) | Cause::Suffers(_));
        let (marks, sends) = (Vec::new(), Vec::new());
        Event { at: Some(at), id, cause, marks, sends, is_shown, is_step: true, is_again: false }
    }

    /// Adds annotations, which make the event visible.
    pub fn mark(&mut self, marks: Vec<String>) {
        self.is_shown |= !marks.is_empty();
        self.marks.extend(marks);
    }

    /// Adds a sent message.
    pub fn send(&mut self, sent: Sent) {
        self.is_shown |= sent.ends.is_some();
        self.sends.push(sent);
    }
}

/// The trigger of an event.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Cause {
    /// The actor started.
    Starts,
    /// The actor received a message.
    Hears(Received),
    /// The timer with this description fired.
    Fires(String),
    /// The actor synced the given number of its pending saves and then crashed.
    Crashes(usize),
    /// A message to the actor was dropped.
    Loses(Received),
    /// The actor's disk synced.
    Syncs,
    /// The actor executed one more command of its current step.
    Performs,
    /// A fault with this description, such as a pause, hit the actor or its machine.
    Suffers(String),
}

/// A message that has arrived.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Received {
    /// The sender, or another actor that the receiver treats as interchangeable with the sender.
    pub from: Id,
    /// The message's digest, which matches a delivery to its send.
    pub message: u64,
    /// The full text of the message.
    pub text: String,
    /// The short label from [`Depict::label`], if any.
    pub label: Option<String>,
    /// The client operation that the message invokes, if any.
    pub begins: Option<(OpId, Key, Op)>,
}

impl Received {
    fn label(&self, names: &[String]) -> String {
        match &self.label {
            Some(label) => label::named(label, names),
            None => label::short(&self.text, names),
        }
    }

    /// Describes a message that an actor of type `A` received.
    pub fn of<A: Depict>(from: Id, msg: &A::Msg) -> Self {
        Self::on::<A>(from, msg, Route::ToPeer)
    }

    /// Describes a received message, decoding it according to its [route](Depict::route) (the kind
    /// of receiver).
    #[doc(hidden)]
    pub fn on<A: Depict>(from: Id, msg: &A::Msg, route: Route) -> Self {
        let begins = match A::operation(msg) {
            Some(OperationEvent::Begins(id, key, op)) => Some((id, key, op)),
            Some(OperationEvent::Ends(..)) | None => None,
        };
        let (message, text) = (digest(msg), A::print(msg, route));
        Received { from, message, text, label: A::label_on(msg, route), begins }
    }
}

/// A message that was sent.
#[derive(Clone, Debug)]
pub struct Sent {
    /// The receiver.
    pub to: Id,
    /// The message's digest, which matches a delivery to its send.
    pub message: u64,
    /// Whether the message is held back until its sender's disk syncs.
    pub waits: bool,
    /// The client operation that the message completes, with its outcome.
    pub ends: Option<(OpId, String)>,
}

impl Sent {
    /// Describes a message that an actor of type `A` sent without waiting for a sync.
    pub fn of<A: Depict>(to: Id, msg: &A::Msg) -> Self {
        let ends = match A::operation(msg) {
            Some(OperationEvent::Ends(id, outcome)) => Some((id, outcome)),
            Some(OperationEvent::Begins(..)) | None => None,
        };
        Sent { to, message: digest(msg), waits: false, ends }
    }
}

fn digest(msg: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(msg)
}

impl Cause {
    pub(super) fn label(&self, names: &[String]) -> String {
        match self {
            Cause::Starts => "starts".to_string(),
            Cause::Hears(Received { begins: Some(_), .. }) => String::new(), // shown as a bar
            Cause::Hears(heard) => heard.label(names),
            Cause::Loses(heard) => format!("lost: {}", heard.label(names)),
            Cause::Fires(timer) => label::timer(timer, names),
            Cause::Crashes(_) => "crashes".to_string(),
            Cause::Syncs => "disk syncs".to_string(),
            Cause::Performs => "next command".to_string(),
            Cause::Suffers(what) => what.clone(),
        }
    }

    pub(super) fn line(&self, id: Id, name: &dyn Fn(Id) -> String, names: &[String]) -> String {
        let (text, id) = (|text: &str| label::named(text, names), name(id));
        match self {
            Cause::Starts => format!("{id}: recover"),
            Cause::Hears(heard) => format!("{} > {id}: {}", name(heard.from), text(&heard.text)),
            Cause::Loses(heard) => {
                format!("{} > {id}: drop {}", name(heard.from), text(&heard.text))
            }
            Cause::Fires(timer) => format!("{id}: {}", text(timer)),
            Cause::Crashes(0) => format!("{id}: crash"),
            Cause::Crashes(count) => format!("{id}: crash after {count}"),
            Cause::Syncs => format!("{id}: sync"),
            Cause::Performs => format!("{id}: perform"),
            Cause::Suffers(what) => format!("{id}: {what}"),
        }
    }
}
