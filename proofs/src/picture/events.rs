//! What actors did in a run, and why.

use super::depict::{Depict, Said};
use super::label;
use chainring_model::encoding::Route;
use chainring_model::kv::{Key, Op, OpId};
use stateright::actor::Id;
use std::collections::hash_map::DefaultHasher;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};
use std::time::Duration;

/// Something that an actor did.
#[derive(Clone, Debug)]
pub struct Event {
    /// When, where there is a clock.
    pub at: Option<Duration>,
    /// Which actor.
    pub id: Id,
    /// Why.
    pub cause: Cause,
    /// What has changed about it.
    pub marks: Vec<String>,
    /// What it said.
    pub sends: Vec<Sent>,
    /// Whether it belongs into a picture even if nothing that does comes of it.
    pub is_shown: bool,
    /// Whether it is a step of its own, rather than part of the one before.
    pub is_step: bool,
    /// Whether it happens again and again, for ever.
    pub is_again: bool,
}

impl Event {
    /// An event of a long run. It is shown if it has changed something that there is to be seen,
    /// if an operation ends with it, or if something that is shown comes of it.
    pub fn of_run(at: Duration, id: Id, cause: Cause) -> Self {
        let is_shown = matches!(cause, Cause::Crashes(_) | Cause::Suffers(_));
        let (marks, sends) = (Vec::new(), Vec::new());
        Event { at: Some(at), id, cause, marks, sends, is_shown, is_step: true, is_again: false }
    }

    /// It has changed this.
    pub fn mark(&mut self, marks: Vec<String>) {
        self.is_shown |= !marks.is_empty();
        self.marks.extend(marks);
    }

    /// With it this was sent.
    pub fn send(&mut self, sent: Sent) {
        self.is_shown |= sent.ends.is_some();
        self.sends.push(sent);
    }
}

/// Why an actor did something.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Cause {
    /// It has started.
    Starts,
    /// It has heard a message.
    Hears(Heard),
    /// Its timer has fired: this one.
    Fires(String),
    /// It has crashed, when its disk had so many more saves.
    Crashes(usize),
    /// A message to it is lost for good.
    Loses(Heard),
    /// Its disk has what it has saved.
    Syncs,
    /// It has carried out one more command of the step that it is in.
    Performs,
    /// Something is done to it, or to the machine that it is on.
    Suffers(String),
}

/// A message that has arrived.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Heard {
    /// Its sender, or one whose message would be the same.
    pub from: Id,
    /// A digest of it.
    pub message: u64,
    /// What it says.
    pub text: String,
    /// The same in a few words, where its kind of actor has some for it.
    pub label: Option<String>,
    /// The operation that begins with it: its key, and what is to be done there.
    pub begins: Option<(OpId, Key, Op)>,
}

impl Heard {
    fn label(&self, names: &[String]) -> String {
        match &self.label {
            Some(label) => label::named(label, names),
            None => label::short(&self.text, names),
        }
    }

    /// An actor of this kind has heard this.
    pub fn of<A: Depict>(from: Id, msg: &A::Msg) -> Self {
        Self::on::<A>(from, msg, Route::ToPeer)
    }

    /// Describes a message that has arrived on this [route](Depict::route).
    #[doc(hidden)]
    pub fn on<A: Depict>(from: Id, msg: &A::Msg, route: Route) -> Self {
        let begins = match A::operation(msg) {
            Some(Said::Begins(id, key, op)) => Some((id, key, op)),
            Some(Said::Ends(..)) | None => None,
        };
        let (message, text) = (digest(msg), A::print(msg, route));
        Heard { from, message, text, label: A::label_on(msg, route), begins }
    }
}

/// A message that was sent.
#[derive(Clone, Debug)]
pub struct Sent {
    /// Its receiver.
    pub to: Id,
    /// A digest of it.
    pub message: u64,
    /// Whether it waits for its sender's disk, and leaves when that has synced.
    pub waits: bool,
    /// The operation that ends with it, and its outcome.
    pub ends: Option<(OpId, String)>,
}

impl Sent {
    /// An actor of this kind has sent this, at once.
    pub fn of<A: Depict>(to: Id, msg: &A::Msg) -> Self {
        let ends = match A::operation(msg) {
            Some(Said::Ends(id, outcome)) => Some((id, outcome)),
            Some(Said::Begins(..)) | None => None,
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
            Cause::Hears(Heard { begins: Some(_), .. }) => String::new(), // its bar says it
            Cause::Hears(heard) => heard.label(names),
            Cause::Loses(heard) => format!("lost: {}", heard.label(names)),
            Cause::Fires(timer) => label::timer(timer, names),
            Cause::Crashes(_) => "crashes".to_string(),
            Cause::Syncs => "disk syncs".to_string(),
            Cause::Performs => "goes on".to_string(),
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
