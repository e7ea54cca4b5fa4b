//! Checks, records and draws the released actor of a chain, by converting it to that of a node.

use super::calls::as_real;
use super::conversions::{Conversions, converted};
use crate::chain::access::ProofStore;
use crate::checker::intern::Interned;
use crate::coverage::Classified;
use crate::history::{History, Recorder};
use crate::picture::{Depict, OperationEvent, Stage};
use crate::refinement::chain::map_call;
use crate::refinement::coordinators::map_chain_call;
use crate::refinement::{Call, Steps, Verdict};
use crate::source::Handler;
use chainring_model::Mechanisms;
use chainring_model::chain::{
    Actor, ActorState, ChainActor, ChainState, Key, Message, Msg, Row, encoding,
};
use chainring_model::encoding::Route;
use chainring_model::internal::meaning;
use chainring_model::kv::{self, Op, Outcome};
use chainring_model::machine::Machine;
use chainring_model::store::Store;
use stateright::actor::{Envelope, Id};
use std::cell::RefCell;

/// Checks a call of a released actor of a chain. `machine` is the one that its replicas have.
pub fn map<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, ChainActor<S, M>>,
    machine: Option<&dyn Machine>,
    steps: &mut Steps,
) -> Verdict {
    with_converted(call, |call| map_call(call, machine, steps))
}

/// Checks a call of a released coordinator of a chain, or what a call of a replica does to its
/// lease.
pub fn map_chain<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, ChainActor<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    with_converted(call, |call| map_chain_call(call, steps))
}

fn with_converted<S: Store<Key, Row>, M: Mechanisms, T>(
    call: &Call<'_, ChainActor<S, M>>,
    look: impl FnOnce(&Call<'_, Actor<S, M>>) -> T,
) -> T {
    let is_replica = matches!(call.actor, ChainActor::Replica(_));
    let received = |src, msg: &Msg| Some(meaning(msg.clone(), src, call.id, is_replica));
    let sent = |dst, msg: &Msg| Some(as_sent(call.after, call.id, dst, msg));
    as_real(call, &received, &sent, look).expect("the real actor has every released message")
}

/// Returns what an actor in this state means by a message.
fn as_sent<S>(sender: &ChainState<S>, src: Id, dst: Id, msg: &Msg) -> Message {
    let ChainState::Replica(replica) = sender else { return msg.clone().into() };
    let view = &replica.view;
    let is_to_replica = src == dst || view.chain.contains(&dst) || view.learner() == Some(dst);
    match meaning(msg.clone(), src, dst, is_to_replica) {
        Message::Durable(it) if view.head() == Some(dst) => Message::Committed(it),
        other => other,
    }
}

/// Returns what a message means to this kind of receiver.
fn on_route(msg: &Msg, route: Route) -> Message {
    let own = Id::from(0);
    match (route, msg) {
        (Route::ToSelf, _) => meaning(msg.clone(), own, own, true),
        (Route::ToClient, _) => meaning(msg.clone(), own, own, false),
        (Route::ToHead, Msg::Durable(it)) => Message::Committed(*it),
        (Route::ToHead | Route::ToPeer, _) => msg.clone().into(),
    }
}

pub(super) fn real_state(state: &ChainState<ProofStore>) -> &'static ActorState<ProofStore> {
    thread_local! {
        static KNOWN: Conversions<ChainState<ProofStore>, ActorState<ProofStore>> =
            RefCell::default();
    }
    KNOWN.with(|known| converted(state, known))
}

/// Converts a message in flight, as far as properties and reductions tell its meanings apart.
pub(super) fn real_message(sent: Envelope<&Msg>) -> &'static Message {
    thread_local! {
        static KNOWN: Conversions<Msg, Message> = RefCell::default();
    }
    if sent.src == sent.dst {
        return Interned::get(Interned::new(on_route(sent.msg, Route::ToSelf)));
    }
    KNOWN.with(|known| converted(sent.msg, known))
}

impl Recorder<Msg> for History {
    fn earlier(&self) -> Vec<(kv::Key, Op, Option<Outcome>)> {
        Recorder::<Message>::earlier(self)
    }

    fn sent(&self, Envelope { src, dst, msg }: Envelope<&Msg>) -> Option<Self> {
        // In a model, a gateway acts as the commit listener.
        let route = if self.is_gateway(dst) { Route::ToClient } else { Route::ToPeer };
        self.sent(Envelope { src, dst, msg: &on_route(msg, route) })
    }

    fn received(&self, Envelope { src, dst, msg }: Envelope<&Msg>) -> Option<Self> {
        self.received(Envelope { src, dst, msg: &Message::from(msg.clone()) })
    }

    fn heeds(msg: &Msg) -> bool {
        Self::heeds(&on_route(msg, Route::ToClient))
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Depict for ChainActor<S, M> {
    fn marks(before: &ChainState<S>, after: &ChainState<S>) -> Vec<String> {
        Actor::<S, M>::marks(&before.clone().into(), &after.clone().into())
    }

    fn operation(msg: &Msg) -> Option<OperationEvent> {
        Actor::<S, M>::operation(&msg.clone().into())
    }

    fn label(msg: &Msg) -> Option<String> {
        Self::label_on(msg, Route::ToPeer)
    }

    fn label_on(msg: &Msg, route: Route) -> Option<String> {
        Actor::<S, M>::label(&on_route(msg, route))
    }

    fn print(msg: &Msg, route: Route) -> String {
        Actor::<S, M>::print(&on_route(msg, route), route)
    }

    fn route(src: Id, dst: Id, receiver: &ChainState<S>) -> Route {
        match receiver {
            ChainState::Replica(replica) => encoding::route(src, dst, &replica.view),
            ChainState::Script(_) => Route::ToClient,
            _ if src == dst => Route::ToSelf,
            _ => Route::ToPeer,
        }
    }

    fn handler(call: &Call<'_, Self>) -> Option<Handler> {
        with_converted(call, Actor::handler)
    }

    fn letter(&self) -> char {
        Actor::from(self.clone()).letter()
    }

    fn is_client(&self) -> bool {
        matches!(self, ChainActor::Script(_))
    }

    fn stages_of_message(Envelope { src, dst, msg }: Envelope<&Msg>) -> Vec<Stage> {
        Actor::<S, M>::stages_of_message(Envelope { src, dst, msg: &msg.clone().into() })
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Classified for ChainActor<S, M> {
    fn message(state: &ChainState<S>, src: Id, dst: Id, msg: &Msg, is_sent: bool) -> String {
        let msg = match is_sent {
            true => as_sent(state, src, dst, msg),
            false => meaning(msg.clone(), src, dst, matches!(state, ChainState::Replica(_))),
        };
        Actor::<S, M>::message(&state.clone().into(), src, dst, &msg, is_sent)
    }

    fn is_report(&self, msg: &Msg) -> bool {
        Actor::from(self.clone()).is_report(&msg.clone().into())
    }
}
