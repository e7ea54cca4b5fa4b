//! Observers of actors' steps, which are used to record traces.

use std::fmt;
use std::time::Duration;

use stateright::actor::{Actor, Command, Id};

/// The event that triggered a handler.
#[derive(Clone)]
pub enum Event<A: Actor> {
    /// The actor starts.
    Start {
        /// The storage that was loaded from disk.
        storage: Option<A::Storage>,
    },
    /// A message is delivered.
    Deliver {
        /// The sender.
        src: Id,
        /// The message.
        msg: A::Msg,
    },
    /// A timer is due.
    Timeout {
        /// The timer that fired.
        timer: A::Timer,
    },
    /// A random choice was made.
    Random {
        /// The value that was chosen.
        random: A::Random,
    },
}

impl<A: Actor> fmt::Debug for Event<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start { storage } => f.debug_struct("Start").field("storage", storage).finish(),
            Self::Deliver { src, msg } => {
                let mut f = f.debug_struct("Deliver");
                f.field("src", src).field("msg", msg).finish()
            }
            Self::Timeout { timer } => f.debug_struct("Timeout").field("timer", timer).finish(),
            Self::Random { random } => f.debug_struct("Random").field("random", random).finish(),
        }
    }
}

/// A command that a handler of `A` emits.
pub type CommandOf<A> =
    Command<<A as Actor>::Msg, <A as Actor>::Timer, <A as Actor>::Random, <A as Actor>::Storage>;

/// One step of an actor: an event, the resulting state and the emitted commands.
pub struct Step<'a, A: Actor> {
    /// The actor that took the step.
    pub id: Id,
    /// The time at the start of the step's loop iteration.
    pub now: Duration,
    /// The event that triggered a handler.
    pub event: &'a Event<A>,
    /// The state after the step.
    pub state: &'a A::State,
    /// The emitted commands, in order.
    pub out: &'a [CommandOf<A>],
}

/// Observes the steps of a driver's actors, on the event loop's thread.
///
/// The observer's output is written before the iteration's saves are submitted or its messages
/// sent. So even if the process is killed, the trace has every step with a visible effect, and
/// perhaps a few more.
pub trait Observer<A: Actor>: Send {
    /// Receives a step right after its handler, and may append bytes to the trace.
    fn step(&mut self, step: Step<'_, A>, trace: &mut Vec<u8>);

    /// Returns whether to observe the delivery of this message. Observing it requires cloning the
    /// message.
    fn wants(&self, _msg: &A::Msg) -> bool {
        true
    }
}
