//! The released actor of a chain, as an adapter of [`Actor`].
//!
//! It converts its message and its state, calls the real handler, and converts the results back.
//! Its state has no room for the feature level, so its tail reads no pages ahead.

#[doc(hidden)]
pub mod encoding;
mod msg;
mod shaping;
mod states;

pub use msg::{Msg, belong, is_barrier, leaves_at_once, meaning, resync};
pub use shaping::ChainShaping;
pub(super) use states::without_store;
pub use states::{ChainState, GatewayState, ReplicaState, is_readable};

use super::adapter::{Adapter, adapt, start};
use crate::chain::{Actor, Gateway, Key, Message, Replica, Row, Script, Timer, View};
use crate::coordinator::Coordinator;
use crate::mechanism::{Intact, Mechanisms};
use crate::nested::Nested;
use crate::prune::Prune;
use crate::release::Release;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// Any actor of a chain, with the messages and states of earlier releases. It is an [`Actor`] that
/// reads no pages ahead.
#[derive(Clone, Debug)]
pub enum ChainActor<S, M = Intact> {
    /// A member of the chain.
    Replica(Replica<S, M>),
    /// The entry point for clients' requests.
    Gateway(Gateway<S, M>),
    /// One of the actors that decide views.
    Coordinator(Coordinator<View, Nested<S>, M>),
    /// A scripted client of a gateway, used in models.
    Script(Script),
}

impl<S, M> From<ChainActor<S, M>> for Actor<S, M> {
    fn from(actor: ChainActor<S, M>) -> Self {
        match actor {
            ChainActor::Replica(it) => Actor::Replica(it.reading_ahead(false)),
            ChainActor::Gateway(it) => Actor::Gateway(it),
            ChainActor::Coordinator(it) => Actor::Coordinator(it),
            ChainActor::Script(it) => Actor::Script(it),
        }
    }
}

impl<S, M> From<Actor<S, M>> for ChainActor<S, M> {
    fn from(actor: Actor<S, M>) -> Self {
        match actor {
            Actor::Replica(it) => ChainActor::Replica(it),
            Actor::Gateway(it) => ChainActor::Gateway(it),
            Actor::Coordinator(it) => ChainActor::Coordinator(it),
            Actor::Script(it) => ChainActor::Script(it),
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> ChainActor<S, M> {
    fn real(&self) -> Actor<S, M> {
        self.clone().into()
    }

    /// Returns what a message means to this actor.
    fn meaning(&self, msg: Msg, src: Id, id: Id) -> Message {
        meaning(msg, src, id, matches!(self, ChainActor::Replica(_)))
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Adapter for ChainActor<S, M> {
    type Real = Actor<S, M>;

    fn stopped() -> ChainState<S> {
        ChainState::Stopped
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for ChainActor<S, M> {
    fn leaves_at_once(&self, src: Id, dst: Id, msg: &Msg) -> bool {
        self.real().leaves_at_once(src, dst, &meaning(msg.clone(), src, dst, true))
    }

    fn is_barrier(&self, msg: &Msg) -> bool {
        self.real().is_barrier(&msg.clone().into())
    }

    fn is_covered(&self, earlier: &Msg, later: &Msg) -> bool {
        self.real().is_covered(&earlier.clone().into(), &later.clone().into())
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        self.real().waits_for_company(timer)
    }

    fn starts_durably(&self) -> bool {
        self.real().starts_durably()
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Prune for ChainActor<S, M> {
    fn is_obsolete(&self, id: Id, state: &ChainState<S>, src: Id, msg: &Msg) -> bool {
        let msg = self.meaning(msg.clone(), src, id);
        self.real().is_obsolete(id, &state.clone().into(), src, &msg)
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> stateright::actor::Actor for ChainActor<S, M> {
    type Msg = Msg;
    type Timer = Timer;
    type State = ChainState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> ChainState<S> {
        start(&self.real(), id, storage, out)
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, ChainState<S>>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        let msg = self.meaning(msg, src, id);
        adapt(state, out, |state, out| self.real().on_msg(id, state, src, msg, out));
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, ChainState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        adapt(state, out, |state, out| self.real().on_timeout(id, state, timer, out));
    }

    fn name(&self) -> String {
        self.real().name()
    }
}

#[cfg(test)]
mod tests;
