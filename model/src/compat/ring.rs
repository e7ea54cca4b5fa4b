//! The released actor of a ring, as an adapter of [`Actor`].
//!
//! It converts its message and its state, calls the real handler, and converts the results back.
//! Its state has no room for promises in memory or for late replicas, and its messages have no
//! groups, so it runs with these features off.

#[doc(hidden)]
pub mod encoding;
mod group;
#[doc(hidden)]
pub mod grouping;
mod msg;
#[doc(hidden)]
pub mod promises;
mod shaping;
mod states;

pub use msg::Msg;
pub use shaping::RingShaping;
pub use states::{GatewayState, NodeState, RingState};

use super::adapter::{Adapter, adapt, start};
use crate::coordinator::Coordinator;
use crate::mechanism::{Intact, Mechanisms};
use crate::membership::Member;
use crate::nested::Nested;
use crate::prune::Prune;
use crate::release::Release;
use crate::ring::{Actor, Gateway, Key, Node, Oracle, Row, Script, Timer, View};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// Any actor of a ring, with the messages and states of earlier releases. It is an [`Actor`]
/// without groups, late refusals and awaited promises.
#[derive(Clone, Debug)]
pub enum RingActor<S, M = Intact> {
    /// A replica, which is the acceptor for its keys.
    Node(Node<S, M>),
    /// The entry point for clients' requests, and their proposer.
    Gateway(Gateway<S, M>),
    /// One of the actors that decide views.
    Coordinator(Coordinator<View, Nested<S>, M>),
    /// A failure detector.
    Member(Member<Nested<S>, M>),
    /// A stand-in for the coordinators, in models with a fixed sequence of views.
    Oracle(Oracle<M>),
    /// A client of a gateway, in models.
    Script(Script),
}

impl<S, M> RingActor<S, M> {
    /// Returns the actor of the same role, with all features of its configuration.
    fn into_role(self) -> Actor<S, M> {
        match self {
            RingActor::Node(it) => Actor::Node(it),
            RingActor::Gateway(it) => Actor::Gateway(it),
            RingActor::Coordinator(it) => Actor::Coordinator(it),
            RingActor::Member(it) => Actor::Member(it),
            RingActor::Oracle(it) => Actor::Oracle(it),
            RingActor::Script(it) => Actor::Script(it),
        }
    }
}

impl<S, M> From<RingActor<S, M>> for Actor<S, M> {
    fn from(actor: RingActor<S, M>) -> Self {
        match actor.into_role() {
            Actor::Node(node) => Actor::Node(node.without_memory()),
            Actor::Gateway(gateway) => {
                Actor::Gateway(gateway.ignoring_late_refusals().awaiting_only_a_quorum())
            }
            other => other,
        }
    }
}

impl<S, M> From<Actor<S, M>> for RingActor<S, M> {
    fn from(actor: Actor<S, M>) -> Self {
        match actor {
            Actor::Node(it) => RingActor::Node(it),
            Actor::Gateway(it) => RingActor::Gateway(it),
            Actor::Coordinator(it) => RingActor::Coordinator(it),
            Actor::Member(it) => RingActor::Member(it),
            Actor::Oracle(it) => RingActor::Oracle(it),
            Actor::Script(it) => RingActor::Script(it),
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for RingActor<S, M> {
    fn waits_for_company(&self, timer: &Timer) -> bool {
        Actor::from(self.clone()).waits_for_company(timer)
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Prune for RingActor<S, M> {
    fn is_obsolete(&self, id: Id, state: &RingState<S>, src: Id, msg: &Msg) -> bool {
        Actor::from(self.clone()).is_obsolete(id, &state.clone().into(), src, &msg.clone().into())
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> stateright::actor::Actor for RingActor<S, M> {
    type Msg = Msg;
    type Timer = Timer;
    type State = RingState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> RingState<S> {
        start(&self.clone().into(), id, storage, out)
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, RingState<S>>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        let actor = Actor::from(self.clone());
        adapt(state, out, |state, out| actor.on_msg(id, state, src, msg.into(), out));
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, RingState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        let actor = Actor::from(self.clone());
        adapt(state, out, |state, out| actor.on_timeout(id, state, timer, out));
    }

    fn name(&self) -> String {
        Actor::from(self.clone()).name()
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Adapter for RingActor<S, M> {
    type Real = Actor<S, M>;

    fn stopped() -> RingState<S> {
        RingState::Stopped
    }
}

#[cfg(test)]
mod tests;
