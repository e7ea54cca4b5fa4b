//! The one type of actor in a system with groups, and what the checker needs to know about it.

use super::pipeline::{Pipeline, Progress};
use crate::history::{History, Recorder};
use crate::picture::Depict;
use crate::refinement::ring::map_groups;
use crate::refinement::{Call, Event, Steps, Verdict};
use crate::ring::world::{ProofActor, ProofStore};
use chainring_model::Without;
use chainring_model::extension::{Extension, Packet};
use chainring_model::grouping::{Grouping, GroupingState};
use chainring_model::kv::{Key, Op, Outcome};
use chainring_model::prune::Prune;
use chainring_model::release::Release;
use chainring_model::ring::group::KeyPromise;
use chainring_model::ring::{Content, Msg, RingState, Timer};
use stateright::actor::{Envelope, Id, Out};
use std::borrow::Cow;

pub(crate) type RingActor = Grouping<ProofStore, Without>;

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a model has few actors, and does not move them")]
pub(crate) enum Actor {
    Ring(RingActor),
    Pipeline(Pipeline),
}

/// An actor's state. Each kind of actor leaves the other's part empty.
#[derive(Clone, Debug, Hash, PartialEq)]
pub(crate) struct State {
    pub grouping: GroupingState<ProofStore>,
    progress: Progress,
}

impl State {
    pub fn ring(&self) -> &RingState<ProofStore> {
        &self.grouping.ring
    }
}

impl Actor {
    /// Tells whether the actor has no operations of a client left.
    pub fn is_finished(&self, state: &State) -> bool {
        match (self, state.ring()) {
            (Actor::Pipeline(client), _) => client.is_finished(&state.progress),
            (
                Actor::Ring(Grouping { actor: ProofActor::Script(it), .. }),
                RingState::Script(of),
            ) => it.is_finished(of),
            (Actor::Ring(_), _) => true,
        }
    }
}

/// Runs a handler of a ring's actor on its part of a state.
fn delegate(
    state: &mut Cow<'_, State>,
    out: &mut Out<Actor>,
    handle: impl FnOnce(&mut Cow<'_, GroupingState<ProofStore>>, &mut Out<RingActor>),
) {
    let (mut part, mut commands) = (Cow::Borrowed(&state.grouping), Out::new());
    handle(&mut part, &mut commands);
    if let Cow::Owned(grouping) = part {
        *state = Cow::Owned(State { grouping, progress: Progress::default() });
    }
    out.append(&mut commands);
}

impl stateright::actor::Actor for Actor {
    type Msg = Packet<Msg>;
    type Timer = Timer;
    type State = State;
    type Storage = ProofStore;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<ProofStore>, out: &mut Out<Self>) -> State {
        let (mut progress, mut commands) = (Progress::default(), Out::new());
        let grouping = match self {
            Actor::Ring(actor) => actor.on_start(id, storage, &mut commands),
            Actor::Pipeline(client) => {
                let sent = client.invoke_next(&mut progress);
                sent.into_iter().for_each(|msg| out.send(client.gateway, msg));
                RingState::Stopped.into()
            }
        };
        out.append(&mut commands);
        State { grouping, progress }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, State>,
        src: Id,
        msg: Packet<Msg>,
        out: &mut Out<Self>,
    ) {
        match self {
            Actor::Ring(actor) => {
                delegate(state, out, |state, out| actor.on_msg(id, state, src, msg, out));
            }
            Actor::Pipeline(client) if state.progress.is_concerned(&msg) => {
                let sent = client.on_msg(&mut state.to_mut().progress, &msg);
                sent.into_iter().for_each(|msg| out.send(client.gateway, msg));
            }
            Actor::Pipeline(_) => {}
        }
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<'_, State>, timer: &Timer, out: &mut Out<Self>) {
        if let Actor::Ring(actor) = self {
            delegate(state, out, |state, out| actor.on_timeout(id, state, timer, out));
        }
    }

    fn name(&self) -> String {
        if let Actor::Ring(actor) = self { actor.name() } else { "client".to_string() }
    }
}

impl Release for Actor {
    fn leaves_at_once(&self, src: Id, dst: Id, msg: &Packet<Msg>) -> bool {
        matches!(self, Actor::Ring(actor) if actor.leaves_at_once(src, dst, msg))
    }
}

impl Prune for Actor {
    /// A group of answers is obsolete once each of them is.
    fn is_obsolete(&self, id: Id, state: &State, src: Id, msg: &Packet<Msg>) -> bool {
        let Actor::Ring(Grouping { actor, .. }) = self else { return false };
        let mut singles = singles(msg);
        match msg {
            Packet::Extension(Extension::PromiseKeys(answer)) => {
                let (accepted, voted) = Default::default();
                singles.extend(answer.delayed.iter().map(|&(id, ballot)| {
                    let promise = KeyPromise { id, ballot, accepted, voted, content: None };
                    Msg::Promise(promise.into_promise(Content::default))
                }));
            }
            // The searched systems crash no gateway, which would reset its counter.
            Packet::Released(Msg::Refuse(refuse)) => {
                if matches!(state.ring(), RingState::Gateway(it) if it.n < refuse.promised.n) {
                    return false;
                }
            }
            Packet::Released(_) | Packet::Extension(Extension::AcceptedKeys(_)) => {}
            Packet::Extension(_) => return false,
        }
        singles.iter().all(|msg| actor.is_obsolete(id, state.ring(), src, msg))
    }
}

impl Depict for Actor {
    fn letter(&self) -> char {
        if let Actor::Ring(it) = self { it.actor.letter() } else { 's' }
    }
}

/// Returns the messages of a group's keys. A promise's content may be left out.
pub(super) fn singles(msg: &Packet<Msg>) -> Vec<Msg> {
    msg.singles(|_| Content::default())
}

impl History {
    /// Records each of a group's messages.
    fn with_each(
        &self,
        Envelope { src, dst, msg }: Envelope<&Packet<Msg>>,
        record: fn(&History, Envelope<&Msg>) -> Option<History>,
    ) -> Option<History> {
        singles(msg).iter().fold(None, |last: Option<History>, msg| {
            record(last.as_ref().unwrap_or(self), Envelope { src, dst, msg }).or(last)
        })
    }
}

impl Recorder<Packet<Msg>> for History {
    fn earlier(&self) -> Vec<(Key, Op, Option<Outcome>)> {
        Recorder::<Msg>::earlier(self)
    }

    fn sent(&self, envelope: Envelope<&Packet<Msg>>) -> Option<Self> {
        self.with_each(envelope, Recorder::<Msg>::sent)
    }

    fn received(&self, envelope: Envelope<&Packet<Msg>>) -> Option<Self> {
        self.with_each(envelope, Recorder::<Msg>::received)
    }

    fn heeds(msg: &Packet<Msg>) -> bool {
        singles(msg).iter().any(<History as Recorder<Msg>>::heeds)
    }
}

impl<'a> Call<'a, Actor> {
    /// Returns the call of the actor that a node runs, unless this is a modelled client's.
    pub(crate) fn of_ring(&self) -> Option<Call<'a, RingActor>> {
        let Call { actor: Actor::Ring(actor), id, before, after, out, .. } = *self else {
            return None;
        };
        let event = match self.event {
            Event::Start(store) => Event::Start(store),
            Event::Deliver(src, msg) => Event::Deliver(src, msg),
            Event::Timeout(timer) => Event::Timeout(timer),
        };
        Some(Call { actor, id, event, before: &before.grouping, after: &after.grouping, out })
    }
}

pub(super) fn map(call: &Call<'_, Actor>, steps: &mut Steps) -> Verdict {
    match call.of_ring() {
        Some(call) => map_groups(&call, steps),
        None => steps.skip(),
    }
}
