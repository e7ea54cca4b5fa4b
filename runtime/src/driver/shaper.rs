//! Traffic shaping: which messages a driver drops or delays on purpose.

use std::collections::VecDeque;
use std::time::Duration;

use stateright::actor::{Actor, Id};

use super::inbox::Waiting;

/// How long a message waits at the most until its actor is ready, and how long a paced one does.
const LONGEST_DEFERRED: Duration = Duration::from_millis(50);
const LONGEST_PACED: Duration = Duration::from_millis(2);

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

    /// How much work a message asks for, in any unit, if it is to be *paced*; otherwise 0. Paced
    /// messages wait until together they ask for as much as their actor has
    /// [under way](Self::under_way), or for 2 ms. Then as many as fit are handled in one turn, so
    /// they share a sync and their datagrams. Any others wait anew.
    fn work(&self, _msg: &A::Msg) -> usize {
        0
    }

    /// How much [work](Self::work) an actor in this state has begun and not finished.
    fn under_way(&self, _id: Id, _state: &A::State) -> usize {
        0
    }
}

/// An actor, and its state while it runs.
type Subject<'a, A> = (Id, Option<&'a <A as Actor>::State>);

/// The messages that wait for one actor.
pub(super) struct Deferred<Msg> {
    /// Until it is ready.
    early: Line<Msg>,
    paced: Line<Msg>,
    /// How much work the paced ones ask for.
    work: usize,
}

/// Messages that wait for the same thing.
struct Line<Msg> {
    waiting: Vec<Waiting<Msg>>,
    /// When the first of them has waited long enough.
    due: Option<Duration>,
    /// Whether they were released in this turn. Then no others are deferred in it.
    is_open: bool,
}

impl<Msg> Deferred<Msg> {
    pub fn new() -> Self {
        let line = || Line { waiting: Vec::new(), due: None, is_open: false };
        Deferred { early: line(), paced: line(), work: 0 }
    }

    /// A turn begins.
    pub fn close(&mut self) {
        (self.early.is_open, self.paced.is_open) = (false, false);
    }

    /// Keeps a message that may have to wait, and returns any other.
    pub fn admit<A: Actor<Msg = Msg>>(
        &mut self,
        shaper: &dyn Shaper<A>,
        actor: Subject<'_, A>,
        waiting: Waiting<Msg>,
        now: Duration,
    ) -> Option<Waiting<Msg>> {
        if !self.early.is_open && shaper.defers(&waiting.msg) && !is_ready(shaper, actor) {
            self.early.push(waiting, now + LONGEST_DEFERRED);
        } else if !self.paced.is_open
            && let work @ 1.. = shaper.work(&waiting.msg)
        {
            self.work = self.work.saturating_add(work);
            self.paced.push(waiting, now + LONGEST_PACED);
        } else {
            return Some(waiting);
        }
        None
    }

    /// When the first of them has waited long enough, if any wait.
    pub fn due(&self) -> Option<Duration> {
        self.early.due.into_iter().chain(self.paced.due).min()
    }

    /// Lets those that need wait no longer go to the actor, ahead of what has come since.
    pub fn release<A: Actor<Msg = Msg>>(
        &mut self,
        shaper: &dyn Shaper<A>,
        actor @ (id, state): Subject<'_, A>,
        queue: &mut VecDeque<Waiting<Msg>>,
        now: Duration,
    ) {
        let under_way = || state.map_or(0, |state| shaper.under_way(id, state));
        if self.paced.due.is_some_and(|due| due <= now || self.work >= under_way()) {
            self.paced.release(queue);
            self.work = 0;
        }
        if self.early.due.is_some_and(|due| due <= now || is_ready(shaper, actor)) {
            self.early.release(queue);
        }
    }
}

impl<Msg> Line<Msg> {
    fn push(&mut self, waiting: Waiting<Msg>, due: Duration) {
        self.due.get_or_insert(due);
        self.waiting.push(waiting);
    }

    fn release(&mut self, queue: &mut VecDeque<Waiting<Msg>>) {
        (self.due, self.is_open) = (None, true);
        self.waiting.drain(..).rev().for_each(|waiting| queue.push_front(waiting));
    }
}

fn is_ready<A: Actor>(shaper: &dyn Shaper<A>, (id, state): Subject<'_, A>) -> bool {
    state.is_none_or(|state| shaper.is_ready(id, state))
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
