//! Runs single steps of actors whose timers and disks a model leaves out.

use stateright::actor::{Actor, Command, Out};
use std::borrow::Cow;

/// A message with its sender and its receiver.
pub(super) type Sent<Msg> = (usize, usize, Msg);

/// Starts an actor, and drops what it sends.
pub(super) fn start<A: Actor>(actor: &A, id: usize, storage: A::Storage) -> A::State {
    actor.on_start(id.into(), &Some(storage), &mut Out::new())
}

/// Lets an actor handle a message, and returns what it sends.
pub(super) fn deliver<A: Actor>(
    actor: &A,
    state: &mut A::State,
    (src, dst, msg): Sent<A::Msg>,
) -> Vec<Sent<A::Msg>> {
    step(dst, state, |state, out| actor.on_msg(dst.into(), state, src.into(), msg, out))
}

/// Fires an actor's timer, and returns what it sends.
pub(super) fn fire<A: Actor>(
    actor: &A,
    state: &mut A::State,
    id: usize,
    timer: &A::Timer,
) -> Vec<Sent<A::Msg>> {
    step(id, state, |state, out| actor.on_timeout(id.into(), state, timer, out))
}

fn step<A: Actor>(
    id: usize,
    state: &mut A::State,
    handler: impl FnOnce(&mut Cow<'_, A::State>, &mut Out<A>),
) -> Vec<Sent<A::Msg>> {
    let (mut next, mut out) = (Cow::Borrowed(&*state), Out::new());
    handler(&mut next, &mut out);
    *state = next.into_owned();
    let sent = out.into_iter().filter_map(|command| match command {
        Command::Send(dst, msg) => Some((id, dst.into(), msg)),
        _ => None,
    });
    sent.collect()
}
