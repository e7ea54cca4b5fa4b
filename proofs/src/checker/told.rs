//! Telling what happens in a step of a model, one handler after the other.
//!
//! A step of a check is often more than one step of an actor: see [`reduce`](super::reduce). What
//! is local arrives in the step that sends it, what changes nothing else is sent at once, one
//! sender stands for several, and nodes that cannot be told apart change places. To show what
//! really happened, a step is taken once more inside of [`listen`], and each thing that is done is
//! told as it is done. A search does not listen.

use super::intern::Interned;
use super::state::{EnvelopeOf, Internable};
use stateright::actor::Id;
use std::any::Any;
use std::cell::{Cell, RefCell};

/// What happens in a step.
pub(crate) enum Told<A: Internable> {
    /// An actor starts.
    Starts(Id),
    /// An actor hears a message.
    Hears(EnvelopeOf<A>),
    /// A timer of an actor fires.
    Fires(Id, A::Timer),
    /// An actor crashes.
    Crashes(Id),
    /// A message is lost for good.
    Loses(EnvelopeOf<A>),
    /// The disk of an actor has what it has saved, and what waited for that leaves.
    Syncs(Id),
    /// An actor carries out a command of the step that it has begun.
    Performs(Id),
    /// What is told next follows from what was told last: no step is needed for it.
    AtOnce,
    /// What is told next changes nothing but what is under way.
    Aside,
    /// An actor is in another state.
    Becomes(Id, Interned<A::State>),
    /// A message leaves its actor.
    Sends(EnvelopeOf<A>),
    /// A message waits for its actor's disk.
    Waits(EnvelopeOf<A>),
    /// The nodes change places: the first is what the node of the first number was before, and so
    /// on.
    Reorders(Vec<usize>),
}

thread_local! {
    static IS_HEARD: Cell<bool> = const { Cell::new(false) };
    static TOLD: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
}

/// Tells what happens, inside of [`listen`].
pub(crate) fn tell<A: Internable>(what: impl FnOnce() -> Told<A>) {
    if IS_HEARD.get() {
        record(Box::new(what()));
    }
}

#[cold]
fn record(event: Box<dyn Any>) {
    TOLD.with_borrow_mut(|told| told.push(event));
}

/// Whether this is inside of [`listen`].
pub(crate) fn is_heard() -> bool {
    IS_HEARD.get()
}

/// What happens to actors of this kind while something is done, on this thread.
pub(crate) fn listen<A: Internable, R>(done: impl FnOnce() -> R) -> (R, Vec<Told<A>>) {
    IS_HEARD.set(true);
    let result = done();
    IS_HEARD.set(false);
    (result, take_recorded())
}

fn take_recorded<A: Internable>() -> Vec<Told<A>> {
    TOLD.take().into_iter().filter_map(|it| Some(*it.downcast().ok()?)).collect()
}
