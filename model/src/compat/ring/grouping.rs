//! The actor that the nodes of 0.1.10 ran, as an adapter of [`Actor`].

use super::{Adapter, Msg, RingActor, RingState, adapt, start};
use crate::extension::{Extension, Packet};
use crate::mechanism::{Intact, Mechanisms};
use crate::release::Release;
use crate::ring::singles::KeyStep;
use crate::ring::wire::GROUPS;
use crate::ring::{Actor, ActorState, Key, Memory, MemoryRule, Message, Row, Timer};
use crate::rule::{Mutable, Rules};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// An actor of a ring that handles groups. Its replica takes the first one as the sign that the
/// cluster has reached their feature level.
#[derive(Clone, Debug)]
pub struct Grouping<S, M = Intact> {
    pub actor: RingActor<S, M>,
    /// The replica on this actor's node.
    pub own: Id,
    /// The rule that a mutant lacks.
    pub without: Option<MemoryRule>,
}

/// The state of a [`Grouping`].
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct GroupingState<S> {
    pub ring: RingState<S>,
    /// Only a replica uses this.
    pub memory: Memory,
}

/// One key's part of a step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Single {
    /// The message that the actor has handled, if the part has one.
    pub received: Option<Msg>,
    /// The messages that it has sent, each with its receiver.
    pub sent: Vec<(Id, Msg)>,
}

impl<S, M> From<Grouping<S, M>> for Actor<S, M> {
    fn from(Grouping { actor, own, without }: Grouping<S, M>) -> Self {
        match actor.into_role() {
            Actor::Node(node) if without.is_some() => {
                Actor::Node(node.keeping(Rules::lacking(without)))
            }
            Actor::Gateway(gateway) => Actor::Gateway(gateway.beside(own).awaiting_only_a_quorum()),
            other => other,
        }
    }
}

impl<S> From<RingState<S>> for GroupingState<S> {
    fn from(ring: RingState<S>) -> Self {
        GroupingState { ring, memory: Memory::default() }
    }
}

impl<S> From<GroupingState<S>> for ActorState<S> {
    fn from(GroupingState { ring, memory }: GroupingState<S>) -> Self {
        let mut state = ring.into();
        match &mut state {
            ActorState::Node(node) => node.memory = memory,
            ActorState::Gateway(gateway) => gateway.level = GROUPS,
            _ => {}
        }
        state
    }
}

impl<S> From<ActorState<S>> for GroupingState<S> {
    fn from(mut state: ActorState<S>) -> Self {
        let memory = match &mut state {
            ActorState::Node(node) => std::mem::take(&mut node.memory),
            _ => Memory::default(),
        };
        GroupingState { ring: state.into(), memory }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Adapter for Grouping<S, M> {
    type Real = Actor<S, M>;

    fn stopped() -> GroupingState<S> {
        ActorState::Stopped.into()
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for Grouping<S, M> {
    fn leaves_at_once(&self, _: Id, _: Id, msg: &Packet<Msg>) -> bool {
        matches!(msg, Packet::Extension(Extension::PromiseKeys(it)) if it.is_synced)
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        self.actor.waits_for_company(timer)
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> stateright::actor::Actor for Grouping<S, M> {
    type Msg = Packet<Msg>;
    type Timer = Timer;
    type State = GroupingState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> GroupingState<S> {
        start(&self.clone().into(), id, storage, out)
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, GroupingState<S>>,
        src: Id,
        msg: Packet<Msg>,
        out: &mut Out<Self>,
    ) {
        let Ok(msg) = Message::try_from(msg) else { return };
        let actor = Actor::from(self.clone());
        adapt(state, out, |state, out| {
            if matches!(msg, Message::PrepareKeys(_)) {
                actor.on_msg(id, state, id, Message::Level(GROUPS), out);
            }
            actor.on_msg(id, state, src, msg, out);
        });
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, GroupingState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        let actor = Actor::from(self.clone());
        adapt(state, out, |state, out| actor.on_timeout(id, state, timer, out));
    }

    fn name(&self) -> String {
        self.actor.name()
    }
}

impl Single {
    /// Splits a step that began in the state `before`. There is at least one part, and the first
    /// also has the messages that belong to no received key.
    pub fn split<'a, S: Store<Key, Row>>(
        before: &GroupingState<S>,
        received: Option<&Packet<Msg>>,
        sent: impl Iterator<Item = (Id, &'a Packet<Msg>)>,
    ) -> Vec<Single> {
        let convert = |msg: &Packet<Msg>| Message::try_from(msg.clone()).ok();
        let received = received.and_then(convert);
        let sent = Vec::from_iter(sent.filter_map(|(dst, msg)| Some((dst, convert(msg)?))));
        let sent = sent.iter().map(|(dst, msg)| (*dst, msg));
        let steps = KeyStep::split(&before.clone().into(), received.as_ref(), sent);
        steps.into_iter().map(Single::from).collect()
    }
}

impl From<KeyStep> for Single {
    fn from(KeyStep { received, sent }: KeyStep) -> Self {
        let sent = sent.into_iter().filter_map(|(dst, msg)| Some((dst, msg.try_into().ok()?)));
        Single { received: received.and_then(|msg| msg.try_into().ok()), sent: sent.collect() }
    }
}
