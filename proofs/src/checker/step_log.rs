//! A log of the events within one model step.
//!
//! The [reductions](super::reduce) merge several actor steps into one: they deliver local messages,
//! send eagerly, merge equivalent senders and permute symmetric nodes. To show the real events, a
//! step is executed again inside [`with_log`], which logs each one. A search runs with the log off.

use super::intern::Interned;
use super::state::{EnvelopeOf, Internable};
use stateright::actor::Id;
use std::any::Any;
use std::cell::{Cell, RefCell};

/// An event in the log of a model step.
pub(crate) enum StepEvent<A: Internable> {
    /// An actor starts.
    Starts(Id),
    /// An actor receives a message.
    Hears(EnvelopeOf<A>),
    /// A timer of an actor fires.
    Fires(Id, A::Timer),
    /// An actor crashes.
    Crashes(Id),
    /// A message is lost for good.
    Loses(EnvelopeOf<A>),
    /// An actor's disk syncs, which releases the messages that waited for it.
    Syncs(Id),
    /// An actor carries out a command of the step that it has begun.
    Performs(Id),
    /// Marks the next event as an automatic consequence of the previous event, rather than a
    /// separate step.
    AtOnce,
    /// Marks the next event as a step that only sends messages, which the checker executed eagerly.
    Aside,
    /// An actor changes to this state.
    Becomes(Id, Interned<A::State>),
    /// An actor sends a message.
    Sends(EnvelopeOf<A>),
    /// An outgoing message is held back until its sender's disk syncs.
    Waits(EnvelopeOf<A>),
    /// The symmetry reduction permutes the nodes. Element `i` is the old index of the node now at
    /// index `i`.
    Reorders(Vec<usize>),
}

thread_local! {
    static IS_LOGGING: Cell<bool> = const { Cell::new(false) };
    static EVENTS: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
}

/// Logs an event, if called inside [`with_log`].
pub(crate) fn log_event<A: Internable>(what: impl FnOnce() -> StepEvent<A>) {
    if IS_LOGGING.get() {
        record(Box::new(what()));
    }
}

#[cold]
fn record(event: Box<dyn Any>) {
    EVENTS.with_borrow_mut(|logged| logged.push(event));
}

/// Returns whether this thread is inside [`with_log`].
pub(crate) fn is_logging() -> bool {
    IS_LOGGING.get()
}

/// Runs `done`, and returns its result with the events that it logged on this thread.
pub(crate) fn with_log<A: Internable, R>(done: impl FnOnce() -> R) -> (R, Vec<StepEvent<A>>) {
    IS_LOGGING.set(true);
    let result = done();
    IS_LOGGING.set(false);
    (result, take_recorded())
}

fn take_recorded<A: Internable>() -> Vec<StepEvent<A>> {
    EVENTS.take().into_iter().filter_map(|it| Some(*it.downcast().ok()?)).collect()
}
