//! Runs single steps of actors whose disks a model leaves out.

use stateright::actor::{Actor, Command, Out};
use std::borrow::Cow;

/// A message with its sender and its receiver.
pub(super) type Sent<Msg> = (usize, usize, Msg);

/// Starts an actor, and drops what it sends.
pub(super) fn start<A: Actor>(actor: &A, id: usize, storage: A::Storage) -> A::State {
    actor.on_start(id.into(), &Some(storage), &mut Out::new())
}

/// What an actor handles: a message with its sender, or a timer.
pub(super) enum Event<A: Actor> {
    Message(usize, A::Msg),
    Timer(A::Timer),
}

/// Lets an actor handle an event, and returns all its commands.
pub(super) fn handle<A: Actor>(
    actor: &A,
    state: &mut A::State,
    id: usize,
    event: Event<A>,
) -> Out<A> {
    let (mut next, mut out) = (Cow::Borrowed(&*state), Out::new());
    match event {
        Event::Message(src, msg) => actor.on_msg(id.into(), &mut next, src.into(), msg, &mut out),
        Event::Timer(timer) => actor.on_timeout(id.into(), &mut next, &timer, &mut out),
    }
    if let Cow::Owned(next) = next {
        *state = next;
    }
    out
}

/// Lets an actor handle a message, and returns what it sends.
pub(super) fn deliver<A: Actor>(
    actor: &A,
    state: &mut A::State,
    (src, dst, msg): Sent<A::Msg>,
) -> Vec<Sent<A::Msg>> {
    sent(dst, handle(actor, state, dst, Event::Message(src, msg)))
}

/// Fires an actor's timer, and returns what it sends.
pub(super) fn fire<A: Actor>(
    actor: &A,
    state: &mut A::State,
    id: usize,
    timer: &A::Timer,
) -> Vec<Sent<A::Msg>> {
    sent(id, handle(actor, state, id, Event::Timer(timer.clone())))
}

/// Returns the messages among an actor's commands.
pub(super) fn sent<A: Actor>(id: usize, out: Out<A>) -> Vec<Sent<A::Msg>> {
    let sent = out.into_iter().filter_map(|command| match command {
        Command::Send(dst, msg) => Some((id, dst.into(), msg)),
        _ => None,
    });
    sent.collect()
}
