//! Checks, records and draws the released actors of a ring, by converting them to that of a node.

use super::calls::as_real;
use crate::coverage::Classified;
use crate::history::{History, Recorder};
use crate::picture::{Depict, OperationEvent, Stage};
use crate::refinement::ring::calls::map_call;
use crate::refinement::{Call, Steps, Verdict};
use crate::source::Handler;
use chainring_model::Mechanisms;
use chainring_model::encoding::{Route, print_decoded};
use chainring_model::extension::Packet;
use chainring_model::grouping::Grouping;
use chainring_model::kv::{self, Op, Outcome};
use chainring_model::ring::{
    Actor, ActorState, Key, Message, Msg, RingActor, RingState, Row, Timer, encoding,
};
use chainring_model::store::Store;
use stateright::actor::{Envelope, Id};

/// Checks a call of a released actor of a ring.
pub fn map<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, RingActor<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    with_converted(call, |call| map_call(call, steps)).unwrap_or_else(|| steps.skip())
}

/// Checks a call of an actor of a ring, as the nodes of 0.1.10 ran it.
pub fn map_groups<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Grouping<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    with_converted(call, |call| map_call(call, steps)).unwrap_or_else(|| steps.skip())
}

/// Shows `look` an adapter's call as that of the real actor, unless that lacks its message.
fn with_converted<S: Store<Key, Row>, M: Mechanisms, A, T>(
    call: &Call<'_, A>,
    look: impl FnOnce(&Call<'_, Actor<S, M>>) -> T,
) -> Option<T>
where
    A: stateright::actor::Actor<Timer = Timer, Storage = S, Random = ()>,
    A: Clone + Into<Actor<S, M>>,
    A::State: Into<ActorState<S>>,
    A::Msg: TryInto<Message>,
{
    let convert = |_, msg: &A::Msg| msg.clone().try_into().ok();
    as_real(call, &convert, &convert, look)
}

impl Recorder<Msg> for History {
    fn earlier(&self) -> Vec<(kv::Key, Op, Option<Outcome>)> {
        Recorder::<Message>::earlier(self)
    }

    fn sent(&self, Envelope { src, dst, msg }: Envelope<&Msg>) -> Option<Self> {
        self.sent(Envelope { src, dst, msg: &Message::from(msg.clone()) })
    }

    fn received(&self, Envelope { src, dst, msg }: Envelope<&Msg>) -> Option<Self> {
        self.received(Envelope { src, dst, msg: &Message::from(msg.clone()) })
    }

    fn heeds(msg: &Msg) -> bool {
        Self::heeds(&Message::from(msg.clone()))
    }
}

impl Recorder<Packet<Msg>> for History {
    fn earlier(&self) -> Vec<(kv::Key, Op, Option<Outcome>)> {
        Recorder::<Message>::earlier(self)
    }

    fn sent(&self, Envelope { src, dst, msg }: Envelope<&Packet<Msg>>) -> Option<Self> {
        self.sent(Envelope { src, dst, msg: &Message::try_from(msg.clone()).ok()? })
    }

    fn received(&self, Envelope { src, dst, msg }: Envelope<&Packet<Msg>>) -> Option<Self> {
        self.received(Envelope { src, dst, msg: &Message::try_from(msg.clone()).ok()? })
    }

    fn heeds(msg: &Packet<Msg>) -> bool {
        Message::try_from(msg.clone()).is_ok_and(|msg| Self::heeds(&msg))
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Depict for RingActor<S, M> {
    fn marks(before: &RingState<S>, after: &RingState<S>) -> Vec<String> {
        Actor::<S, M>::marks(&before.clone().into(), &after.clone().into())
    }

    fn operation(msg: &Msg) -> Option<OperationEvent> {
        Actor::<S, M>::operation(&msg.clone().into())
    }

    fn print(msg: &Msg, route: Route) -> String {
        let decoded = encoding::Message::decode(msg, route);
        decoded.map_or_else(|| print_decoded(msg), |decoded| print_decoded(&decoded))
    }

    fn route(_: Id, _: Id, receiver: &RingState<S>) -> Route {
        if matches!(receiver, RingState::Script(_)) { Route::ToClient } else { Route::ToPeer }
    }

    fn label(msg: &Msg) -> Option<String> {
        Actor::<S, M>::label(&msg.clone().into())
    }

    fn handler(call: &Call<'_, Self>) -> Option<Handler> {
        with_converted(call, Actor::handler)?
    }

    fn letter(&self) -> char {
        Actor::from(self.clone()).letter()
    }

    fn is_client(&self) -> bool {
        matches!(self, RingActor::Script(_))
    }

    fn stages_of_message(Envelope { src, dst, msg }: Envelope<&Msg>) -> Vec<Stage> {
        Actor::<S, M>::stages_of_message(Envelope { src, dst, msg: &msg.clone().into() })
    }

    fn stages_of_change(&self, id: Id, before: &RingState<S>, after: &RingState<S>) -> Vec<Stage> {
        let actor = Actor::from(self.clone());
        actor.stages_of_change(id, &before.clone().into(), &after.clone().into())
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Classified for RingActor<S, M> {
    fn message(_: &Self::State, src: Id, dst: Id, msg: &Msg, is_sent: bool) -> String {
        Actor::<S, M>::message(&ActorState::Stopped, src, dst, &msg.clone().into(), is_sent)
    }

    fn is_report(&self, msg: &Msg) -> bool {
        Actor::from(self.clone()).is_report(&msg.clone().into())
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Classified for Grouping<S, M> {
    fn message(_: &Self::State, src: Id, dst: Id, msg: &Self::Msg, is_sent: bool) -> String {
        match Message::try_from(msg.clone()) {
            Ok(msg) => Actor::<S, M>::message(&ActorState::Stopped, src, dst, &msg, is_sent),
            Err(other) => crate::checker::walk::kind(&other),
        }
    }

    fn is_report(&self, msg: &Self::Msg) -> bool {
        msg.released().is_some_and(|msg| self.actor.is_report(msg))
    }
}
