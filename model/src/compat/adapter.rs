//! Runs a real actor's handlers for an actor with released types.

use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

type Real<A> = <A as Adapter>::Real;
type RealState<A> = <Real<A> as Actor>::State;

/// An actor with released types, which converts to the real one in each step.
pub(super) trait Adapter:
    Actor<
        Msg: TryFrom<<Self::Real as Actor>::Msg>,
        State: From<RealState<Self>> + Into<RealState<Self>>,
    >
{
    type Real: Actor<Timer = Self::Timer, Storage = Self::Storage, Random = Self::Random>;

    /// Returns the state that stands in for an owned one during a step.
    fn stopped() -> Self::State;
}

/// Starts the real actor for an adapter.
pub(super) fn start<A: Adapter>(
    actor: &Real<A>,
    id: Id,
    storage: &Option<A::Storage>,
    out: &mut Out<A>,
) -> A::State {
    let mut commands = Out::new();
    let state = actor.on_start(id, storage, &mut commands);
    pass_on(commands, out);
    state.into()
}

/// Runs a handler of the real actor on an adapter's state. A borrowed state that is not changed
/// stays borrowed, and an owned one is not copied.
pub(super) fn adapt<A: Adapter>(
    state: &mut Cow<'_, A::State>,
    out: &mut Out<A>,
    handle: impl FnOnce(&mut Cow<'_, RealState<A>>, &mut Out<Real<A>>),
) {
    let mut commands = Out::new();
    match state {
        Cow::Borrowed(released) => {
            let before = (*released).clone().into();
            let mut after = Cow::Borrowed(&before);
            handle(&mut after, &mut commands);
            if let Cow::Owned(after) = after {
                *state = Cow::Owned(after.into());
            }
        }
        Cow::Owned(released) => {
            let before = std::mem::replace(released, A::stopped());
            let mut after = Cow::Owned(before.into());
            handle(&mut after, &mut commands);
            *released = after.into_owned().into();
        }
    }
    pass_on(commands, out);
}

/// Passes the real actor's commands on. It sends no message that the adapter lacks.
pub(super) fn pass_on<A: Adapter>(commands: Out<Real<A>>, out: &mut Out<A>) {
    for command in commands {
        match command {
            Command::Send(dst, msg) => {
                A::Msg::try_from(msg).into_iter().for_each(|msg| out.send(dst, msg));
            }
            Command::SetTimer(timer, delay) => out.set_timer(timer, delay),
            Command::CancelTimer(timer) => out.cancel_timer(timer),
            Command::Save(store) => out.save(store),
            Command::ChooseRandom(key, choices) => out.choose_random(key, choices),
        }
    }
}
