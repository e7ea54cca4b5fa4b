//! Traffic shaping: which messages a driver drops or delays on purpose.

use std::collections::VecDeque;
use std::time::Duration;

use stateright::actor::{Actor, Id};

use super::inbox::Waiting;

/// How long a message is deferred at the most.
const LONGEST: Duration = Duration::from_millis(50);

/// Drops or delays messages. A network may do the same, so no shaper can break a
/// protocol that was checked on a lossy, unordered one. It must leave alone what an actor sends to
/// itself, if the model delivers that reliably.
pub trait Shaper<A: Actor>: Send {
    /// Whether to drop a message that an actor of this driver sends.
    fn drops(&self, _src: Id, _msg: &A::Msg) -> bool {
        false
    }

    /// Whether `later` repeats the request `earlier`, or replaces it. Of two such requests from one
    /// sender that wait at the same time, only the later is handled. So a sender that asks again on
    /// a timer cannot bury an actor that is slow to answer. It has to hold of a request and itself.
    fn repeats(&self, _earlier: &A::Msg, _later: &A::Msg) -> bool {
        false
    }

    /// Whether a message is of the kind that waits until its actor [is ready](Self::is_ready),
    /// because the actor would ignore it. None waits longer than 50 ms.
    fn defers(&self, _msg: &A::Msg) -> bool {
        false
    }

    /// Whether an actor in this state is ready for such messages.
    fn is_ready(&self, _id: Id, _state: &A::State) -> bool {
        true
    }
}

/// The messages that wait until one actor is ready.
pub(super) struct Deferred<Msg> {
    waiting: Vec<Waiting<Msg>>,
    /// When the first of them came.
    since: Duration,
    /// Whether they were released in this turn. Then no others are deferred in it.
    pub is_open: bool,
}

impl<Msg> Deferred<Msg> {
    pub fn new() -> Self {
        Self { waiting: Vec::new(), since: Duration::ZERO, is_open: false }
    }

    pub fn push(&mut self, waiting: Waiting<Msg>, now: Duration) {
        if self.waiting.is_empty() {
            self.since = now;
        }
        self.waiting.push(waiting);
    }

    /// When they have waited long enough, if any wait.
    pub fn due(&self) -> Option<Duration> {
        (!self.waiting.is_empty()).then(|| self.since + LONGEST)
    }

    /// Lets them go to the actor, ahead of what has come since.
    pub fn release(&mut self, queue: &mut VecDeque<Waiting<Msg>>) {
        self.is_open = true;
        self.waiting.drain(..).rev().for_each(|waiting| queue.push_front(waiting));
    }
}

/// Whether the same sender has a request in the queue that replaces this one.
pub(super) fn is_repeated<A: Actor>(
    shaper: &dyn Shaper<A>,
    this: &Waiting<A::Msg>,
    queue: &VecDeque<Waiting<A::Msg>>,
) -> bool {
    let replaces = |later: &Waiting<A::Msg>| {
        (later.place, later.src) == (this.place, this.src) && shaper.repeats(&this.msg, &later.msg)
    };
    shaper.repeats(&this.msg, &this.msg) && queue.iter().any(replaces)
}
