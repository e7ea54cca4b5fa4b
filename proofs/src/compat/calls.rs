//! Shows a handler call of a released actor as one of the real actor.

use crate::refinement::{Call, Event};
use stateright::actor::{Actor, Command, Id};

/// Converts a message, given the actor at its other end. `None` if the real actor lacks it.
type Convert<'a, A, B> = &'a dyn Fn(Id, &<A as Actor>::Msg) -> Option<<B as Actor>::Msg>;

/// Shows `look` an adapter's call as that of the real actor, unless that lacks its message.
pub(super) fn as_real<A, B, T>(
    call: &Call<'_, A>,
    received: Convert<'_, A, B>,
    sent: Convert<'_, A, B>,
    look: impl FnOnce(&Call<'_, B>) -> T,
) -> Option<T>
where
    A: Actor<State: Into<B::State>> + Clone + Into<B>,
    B: Actor<Timer = A::Timer, Storage = A::Storage>,
{
    let event = match call.event {
        Event::Start(store) => Event::Start(store),
        Event::Deliver(src, msg) => Event::Deliver(src, &received(src, msg)?),
        Event::Timeout(timer) => Event::Timeout(timer),
    };
    let out = call.out.iter().filter_map(|command| match command {
        Command::Send(dst, msg) => Some(Command::Send(*dst, sent(*dst, msg)?)),
        Command::SetTimer(timer, delay) => Some(Command::SetTimer(timer.clone(), delay.clone())),
        Command::CancelTimer(timer) => Some(Command::CancelTimer(timer.clone())),
        Command::Save(store) => Some(Command::Save(store.clone())),
        Command::ChooseRandom(..) => None,
    });
    Some(look(&Call {
        actor: &call.actor.clone().into(),
        id: call.id,
        event,
        before: &call.before.clone().into(),
        after: &call.after.clone().into(),
        out: &Vec::from_iter(out),
    }))
}
