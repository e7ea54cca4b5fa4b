//! Wraps a ring's actors, so that they handle extensions.

use super::{Extension, Packet};
use crate::mechanism::{Intact, Mechanisms};
use crate::release::Release;
use crate::ring::{Key, Msg, RingActor, RingState, Row, Timer};
use crate::store::Store;
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

/// An actor of a ring, whose replicas also answer [`Extension::ReadKeys`]. That changes no state,
/// and the answer waits for the disk like any other.
#[derive(Clone, Debug)]
pub struct Grouping<S, M = Intact>(pub RingActor<S, M>);

impl<S: Store<Key, Row>, M: Mechanisms> Release for Grouping<S, M> {
    fn waits_for_company(&self, timer: &Timer) -> bool {
        self.0.waits_for_company(timer)
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Actor for Grouping<S, M> {
    type Msg = Packet<Msg>;
    type Timer = Timer;
    type State = RingState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> RingState<S> {
        lifted(out, |out| self.0.on_start(id, storage, out))
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, RingState<S>>,
        src: Id,
        msg: Packet<Msg>,
        out: &mut Out<Self>,
    ) {
        match msg {
            Packet::Released(msg) => lifted(out, |out| self.0.on_msg(id, state, src, msg, out)),
            Packet::Extension(Extension::ReadKeys(read)) => {
                if let (RingActor::Node(node), RingState::Node(state)) = (&self.0, &**state)
                    && let Some(votes) = node.on_read_keys(id, state, read)
                {
                    out.send(src, Packet::Extension(Extension::Votes(votes)));
                }
            }
            // These are meant for clients, and for the other tasks of a node.
            Packet::Extension(
                Extension::Votes(_)
                | Extension::AuditQuestion { .. }
                | Extension::AuditAnswer { .. }
                | Extension::Busy
                | Extension::Backlog
                | Extension::Executing { .. },
            ) => {}
        }
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, RingState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        lifted(out, |out| self.0.on_timeout(id, state, timer, out));
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

/// Runs a handler of the wrapped actor, and passes its commands on.
fn lifted<S: Store<Key, Row>, M: Mechanisms, T>(
    out: &mut Out<Grouping<S, M>>,
    handle: impl FnOnce(&mut Out<RingActor<S, M>>) -> T,
) -> T {
    let mut nested = Out::new();
    let result = handle(&mut nested);
    // This reuses the list's allocation.
    let mut commands = Out::from_iter(nested.into_iter().map(|command| match command {
        Command::Send(dst, msg) => Command::Send(dst, Packet::Released(msg)),
        Command::SetTimer(timer, delay) => Command::SetTimer(timer, delay),
        Command::CancelTimer(timer) => Command::CancelTimer(timer),
        Command::Save(store) => Command::Save(store),
        Command::ChooseRandom(key, choices) => Command::ChooseRandom(key, choices),
    }));
    if out.is_empty() {
        *out = commands;
    } else {
        out.append(&mut commands);
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Node, Ring, Timeouts, View};
    use crate::store::MapStore;

    #[test]
    fn the_wrapped_actor_keeps_its_timers() {
        let mut store = MapStore::default();
        Node::init(&mut store, View::stable(1, Ring::of([0.into()])));
        let actor = Grouping(RingActor::Node(Node::new(16, Timeouts::default())));
        assert!(actor.waits_for_company(&Timer::Follow) && !actor.waits_for_company(&Timer::Sweep));
        let mut out = Out::new();
        let state = actor.on_start(0.into(), &Some(store), &mut out);
        actor.on_timeout(0.into(), &mut Cow::Owned(state), &Timer::Sweep, &mut out);
        let timers = out.iter().map(|command| match command {
            Command::SetTimer(timer, _) => Some(*timer),
            _ => None,
        });
        assert!(timers.eq([Timer::Sweep, Timer::Repair, Timer::Sweep].map(Some)));
    }
}
