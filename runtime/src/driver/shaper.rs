//! Traffic shaping: which messages a driver drops or delays on purpose.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use stateright::actor::{Actor, Envelope, Id};

use super::inbox::Waiting;

/// Maximum time that a message is held until its actor is ready (`MAX_DEFERRAL`), or in order to
/// batch it with other messages (`MAX_PACING`).
const MAX_DEFERRAL: Duration = Duration::from_millis(50);
const MAX_PACING: Duration = Duration::from_millis(2);

/// A value that all copies of a client's request share, and no other request has.
pub type RequestId = (Id, u64, u64);

/// Drops or delays messages. A network may do the same, so no shaper can break a protocol that was
/// checked on a lossy, unordered network. If the model delivers an actor's messages to itself
/// reliably, the shaper must not interfere with them.
pub trait Shaper<A: Actor>: Send {
    /// Returns whether to drop a message that an actor of this driver sends.
    fn drops(&self, _src: Id, _msg: &A::Msg) -> bool {
        false
    }

    /// Returns whether `later` repeats or replaces the request `earlier`. If both are queued from
    /// one sender, only the later is handled, so retries cannot swamp a slow actor. This must
    /// return `true` when a request is compared with itself.
    fn repeats(&self, _earlier: &A::Msg, _later: &A::Msg) -> bool {
        false
    }

    /// Returns whether to hold a message, for up to 50 ms, until its actor [is
    /// ready](Self::is_ready) and would no longer ignore it.
    fn defers(&self, _msg: &A::Msg) -> bool {
        false
    }

    /// Returns whether an actor in this state can handle [deferred](Self::defers) messages.
    fn is_ready(&self, _id: Id, _state: &A::State) -> bool {
        true
    }

    /// Returns a message's cost, in any unit, if it should be batched (*paced*), and 0 otherwise.
    /// Paced messages are held until their total cost reaches the actor's [work in
    /// flight](Self::under_way), or for at most 2 ms. They are then handled in one loop iteration,
    /// so they share a disk sync and datagrams. Messages beyond the iteration's batch limit are
    /// held again.
    fn work(&self, _msg: &A::Msg) -> usize {
        0
    }

    /// Returns how much [work](Self::work) an actor in this state has begun and not finished.
    fn under_way(&self, _id: Id, _state: &A::State) -> usize {
        0
    }

    /// Returns whether to handle a message in a detached step. Only one actor of a driver gets
    /// such steps.
    #[doc(hidden)]
    fn may_take_long(&self, _state: &A::State, _msg: &A::Msg) -> bool {
        false
    }

    /// Frees memory of an actor's state before one of its timers. The state must stay equal.
    #[doc(hidden)]
    fn trim(&self, _: &mut A::State) {}

    /// Returns whether a message leaves that an actor of this driver sends. `local` are the
    /// driver's actors.
    #[doc(hidden)]
    fn sends(&mut self, sent: Envelope<&A::Msg>, _local: &[Id], _now: Duration) -> bool {
        !self.drops(sent.src, sent.msg)
    }

    /// Works like [`hold`](Self::hold) and before it, for a message whose rows are on the disk.
    #[doc(hidden)]
    fn fetch(
        &mut self,
        _: &A::State,
        msg: Envelope<Box<A::Msg>>,
        _now: Duration,
    ) -> Option<Box<A::Msg>> {
        Some(msg.msg)
    }

    /// Gives back a message and its size. It queues like a new one, but is not fetched again.
    #[doc(hidden)]
    fn next_fetched(&mut self) -> Option<(Envelope<Box<A::Msg>>, usize)> {
        None
    }

    /// Returns an incoming message, drops it, or keeps it for [`next_held`](Self::next_held). The
    /// shaper itself must bound what it keeps.
    #[doc(hidden)]
    fn hold(
        &mut self,
        _: &A::State,
        msg: Envelope<Box<A::Msg>>,
        _now: Duration,
    ) -> Option<Box<A::Msg>> {
        Some(msg.msg)
    }

    /// Returns when a message that the shaper has kept is to be handled.
    #[doc(hidden)]
    fn held_until(&self) -> Option<Duration> {
        None
    }

    /// Gives back a message whose time has come. `states` finds an actor's state.
    #[doc(hidden)]
    fn next_held<'a>(
        &mut self,
        _states: &dyn Fn(Id) -> Option<&'a A::State>,
        _now: Duration,
    ) -> Option<Envelope<Box<A::Msg>>> {
        None
    }

    /// Identifies a client's request. An actor that has fallen behind handles other messages
    /// first, and gets one copy of each request.
    #[doc(hidden)]
    fn request(&self, _msg: &A::Msg) -> Option<RequestId> {
        None
    }

    /// Returns the time before which a due timer must not fire. `set` runs from when the actor set
    /// it to when it was first due. The protocol must be safe however late that timer fires.
    #[doc(hidden)]
    fn postpone(&self, _: &A::State, _: &A::Timer, _set: Range<Duration>) -> Option<Duration> {
        None
    }

    /// Works like [`postpone`](Self::postpone), for a shaper that keeps track of timers. The timer
    /// fires unless the result is after `now`.
    #[doc(hidden)]
    fn on_due(
        &mut self,
        (_, state): (Id, &A::State),
        timer: &A::Timer,
        set: Range<Duration>,
        _now: Duration,
    ) -> Option<Duration> {
        self.postpone(state, timer, set)
    }
}

/// An actor's id and its state. The state is `None` unless the actor is running.
type Subject<'a, A> = (Id, Option<&'a <A as Actor>::State>);

/// The incoming messages that the shaper is delaying for one actor.
pub(super) struct Deferred<Msg> {
    /// Messages that wait until the actor is ready.
    early: DelayQueue<Msg>,
    paced: DelayQueue<Msg>,
    /// Total [`Shaper::work`] of the messages in `paced`.
    work: usize,
}

/// Delayed messages that are released together.
struct DelayQueue<Msg> {
    waiting: Vec<Waiting<Msg>>,
    /// When the oldest message must be released.
    due: Option<Duration>,
    /// Whether the delayed messages were released in this loop iteration. If so, new messages
    /// bypass the queue.
    is_open: bool,
}

impl<Msg> Deferred<Msg> {
    pub fn new() -> Self {
        let line = || DelayQueue { waiting: Vec::new(), due: None, is_open: false };
        Deferred { early: line(), paced: line(), work: 0 }
    }

    /// Resumes delaying messages, at the start of a loop iteration.
    pub fn close(&mut self) {
        (self.early.is_open, self.paced.is_open) = (false, false);
    }

    /// Holds a message if the shaper delays it, and otherwise returns it.
    pub fn admit<A: Actor<Msg = Msg>>(
        &mut self,
        shaper: &dyn Shaper<A>,
        actor: Subject<'_, A>,
        waiting: Waiting<Msg>,
        now: Duration,
    ) -> Option<Waiting<Msg>> {
        if !self.early.is_open && shaper.defers(&waiting.msg) && !is_ready(shaper, actor) {
            self.early.push(waiting, now + MAX_DEFERRAL);
        } else if !self.paced.is_open
            && let work @ 1.. = shaper.work(&waiting.msg)
        {
            self.work = self.work.saturating_add(work);
            self.paced.push(waiting, now + MAX_PACING);
        } else {
            return Some(waiting);
        }
        None
    }

    pub fn is_empty(&self) -> bool {
        self.early.waiting.is_empty() && self.paced.waiting.is_empty()
    }

    /// Returns the earliest time at which a held message must be released.
    pub fn due(&self) -> Option<Duration> {
        self.early.due.into_iter().chain(self.paced.due).min()
    }

    /// Moves the messages whose wait is over to the front of `queue`.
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

impl<Msg> DelayQueue<Msg> {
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

/// Returns whether the same sender has a request in the queue that replaces this one.
pub(super) fn is_repeated<A: Actor>(
    shaper: &dyn Shaper<A>,
    this: &Waiting<A::Msg>,
    queue: &VecDeque<Waiting<A::Msg>>,
) -> bool {
    let replaces = |later: &Waiting<A::Msg>| {
        (later.index, later.src) == (this.index, this.src) && shaper.repeats(&this.msg, &later.msg)
    };
    shaper.repeats(&this.msg, &this.msg) && queue.iter().any(replaces)
}
