//! The check that the actors take only steps that their specifications allow.
//!
//! A step of a specification reads only its own actor's fields, and never that a message is absent.
//! So each handler call is checked alone, without a history. A [`Mapping`] does this:
//!
//! 1. It builds a small state of the specification. The fields come from the actor's state. The
//!    only messages are the received one, and those that the actor's state remembers.
//! 2. It runs steps of the specification, which are the functions that `chainring prove` proves.
//!    Their guards must hold. Many calls map to no step.
//! 3. It compares the fields with the actor's new state. Each message that the actor sent, or now
//!    remembers, must be one that the specification has sent.
//!
//! The specifications of the chain and the ring have no values. So their mappings also compute each
//! entry, row, proposal and reply again, and compare them.
//!
//! The mappings change with the protocols, so this module is not a stable API.

pub mod chain;
pub mod coordinators;
pub(crate) mod moves;
mod ranks;
pub mod ring;
mod tally;

pub use ranks::Ranks;
pub(crate) use tally::count;
pub use tally::{Tally, total};

use stateright::actor::{Actor, Command, Id};
use std::fmt::{self, Debug, Display, Formatter};

/// The name of the property that every handler call maps to allowed steps.
pub const REFINES: &str = "follows its specification";

/// Checks one handler call, and records the steps of the specification that it maps to.
pub type Mapping<A> = fn(&Call<'_, A>, &mut Steps) -> Verdict;

/// The result of a check.
pub type Verdict = Result<(), Broken>;

/// One call of an actor's handler.
pub struct Call<'a, A: Actor> {
    /// The actor's configuration.
    pub actor: &'a A,
    /// The actor's id.
    pub id: Id,
    /// The cause of the call.
    pub event: Event<'a, A>,
    /// The state before the call. It has no meaning at a start.
    pub before: &'a A::State,
    /// The state after the call.
    pub after: &'a A::State,
    /// The handler's commands.
    pub out: &'a [CommandOf<A>],
}

type CommandOf<A> =
    Command<<A as Actor>::Msg, <A as Actor>::Timer, <A as Actor>::Random, <A as Actor>::Storage>;

/// The cause of a handler call.
pub enum Event<'a, A: Actor> {
    /// The actor starts from this store.
    Start(Option<&'a A::Storage>),
    /// A message arrives from this sender.
    Deliver(Id, &'a A::Msg),
    /// A timer fires.
    Timeout(&'a A::Timer),
}

impl<'a, A: Actor> Call<'a, A> {
    /// Returns the messages that the handler sent, each with its receiver.
    pub fn sent(&self) -> impl Iterator<Item = (Id, &'a A::Msg)> + use<'a, A> {
        self.out.iter().filter_map(|command| match command {
            Command::Send(dst, msg) => Some((*dst, msg)),
            _ => None,
        })
    }

    /// Returns the last store that the handler saved.
    pub fn saved(&self) -> Option<&'a A::Storage> {
        self.saves().last()
    }

    fn saves(&self) -> impl Iterator<Item = &'a A::Storage> + use<'a, A> {
        self.out.iter().filter_map(|command| match command {
            Command::Save(store) => Some(store),
            _ => None,
        })
    }

    /// Checks the call. An error describes the call and the rule that it breaks.
    pub fn check(&self, mapping: Mapping<A>) -> Result<Steps, String> {
        let mut steps = Steps::default();
        let Err(broken) = mapping(self, &mut steps) else { return Ok(steps) };
        let event = match self.event {
            Event::Start(_) => "starts".to_string(),
            Event::Deliver(src, msg) => {
                format!("receives {} from {}", brief(msg), usize::from(src))
            }
            Event::Timeout(timer) => format!("handles the timer {timer:?}"),
        };
        let mut text = format!("{} {} {event}", self.actor.name(), usize::from(self.id));
        for (dst, msg) in self.sent().take(SHOWN_MESSAGES) {
            text += &format!("\nand sends {} to {}", brief(msg), usize::from(dst));
        }
        if !steps.taken.is_empty() {
            text += &format!("\nallowed so far: {steps}");
        }
        Err(format!("{text}\n{broken}"))
    }
}

/// Maximum number of sent messages that a failure shows.
const SHOWN_MESSAGES: usize = 8;

/// Formats a value for a failure, and truncates it, since a message can be a mebibyte long.
fn brief(value: &dyn Debug) -> String {
    let text = format!("{value:-?}");
    match text.char_indices().nth(400) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// A kind of handler call that leaves the specification on purpose.
#[derive(Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Exemption {
    /// The name in the output and in the manual.
    pub name: &'static str,
    /// Why no step of the specification describes the call.
    pub reason: &'static str,
}

/// The steps of the specifications that one handler call maps to.
#[derive(Clone, Debug, Default)]
pub struct Steps {
    /// The name of each step's specification and function, in order.
    pub taken: Vec<(&'static str, &'static str)>,
    /// Why the call, or a part of it, was not checked.
    pub exemption: Option<&'static Exemption>,
    /// Whether no mapping has looked at the call.
    is_unchecked: bool,
    specification: &'static str,
}

impl Steps {
    /// Names the specification that the following steps and checks belong to.
    pub fn of(&mut self, specification: &'static str) -> &mut Self {
        self.specification = specification;
        self
    }

    /// Records a step, given the result of its function. Fails if a guard refused the step.
    pub fn take(&mut self, step: &'static str, result: Result<(), &'static str>) -> Verdict {
        result.map_err(|rule| self.broken(format!("`{step}` breaks the rule \"{rule}\"")))?;
        self.taken.push((self.specification, step));
        Ok(())
    }

    /// Like [`take`](Self::take), for a step that runs for many keys and is recorded once.
    fn take_once(&mut self, step: &'static str, result: Result<(), &'static str>) -> Verdict {
        let is_known = result.is_ok() && self.taken.contains(&(self.specification, step));
        if is_known { Ok(()) } else { self.take(step, result) }
    }

    /// Fails unless a condition holds. `rule` says what should be true.
    pub fn need(&self, rule: &str, holds: bool) -> Verdict {
        if holds { Ok(()) } else { Err(self.broken(format!("the call breaks \"{rule}\""))) }
    }

    /// Fails unless a field has the same value in the specification and in the actor.
    pub fn same<T: Debug + PartialEq>(&self, field: &str, specified: T, actual: T) -> Verdict {
        if specified == actual { Ok(()) } else { Err(self.differs(field, &specified, &actual)) }
    }

    /// Marks the call as one that leaves the specification on purpose.
    pub fn exempt(&mut self, exemption: &'static Exemption) -> Verdict {
        self.exemption = Some(exemption);
        Ok(())
    }

    /// Marks the call as one of an actor that no specification describes.
    pub(crate) fn skip(&mut self) -> Verdict {
        self.is_unchecked = true;
        Ok(())
    }

    /// Builds a failure in the current specification.
    pub fn broken(&self, what: String) -> Broken {
        Broken { specification: self.specification, what }
    }

    /// Builds the failure for a message that the actor has sent and the specification has not.
    pub fn unsent(&self, msg: &dyn Debug) -> Broken {
        self.broken(format!("no step sends {}", brief(msg)))
    }

    fn differs(&self, field: &str, specified: &dyn Debug, actual: &dyn Debug) -> Broken {
        let (specified, actual) = (brief(specified), brief(actual));
        self.broken(format!("`{field}` is {specified}, but the actor has {actual}"))
    }
}

impl Display for Steps {
    /// Lists the names of the steps. A repeated step appears once.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut names: Vec<_> = self.taken.iter().map(|(_, step)| *step).collect();
        names.dedup();
        f.write_str(&names.join(", "))
    }
}

/// The way in which a handler call leaves its specification.
#[derive(Clone, Debug)]
pub struct Broken {
    specification: &'static str,
    what: String,
}

impl Display for Broken {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "in the specification `{}`, {}", self.specification, self.what)
    }
}
