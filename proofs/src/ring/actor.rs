//! The actor of the ring's built-in models: a node's own actor, or a modelled client.

mod depict;
mod history;
mod obsolete;

use super::pipeline::{Pipeline, Progress};
use super::traffic::Traffic;
use super::world::access::AnyActor;
use super::world::{ProofActor, ProofStore};
use crate::checker::model::Checked;
use crate::history::History;
use crate::refinement::ring::map_groups;
use crate::refinement::{Call, Event, Steps, Verdict};
use chainring_model::Without;
use chainring_model::extension::{Extension, Packet};
use chainring_model::grouping::{Grouping, GroupingState};
use chainring_model::release::Release;
use chainring_model::ring::{Content, Memory, Msg, Phase, RingState, Timer};
use stateright::actor::{Command, Id, Out};
use std::borrow::Cow;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};

/// The actor that a node runs, with a store in memory.
pub(crate) type NodeActor = Grouping<ProofStore, Without>;

/// A built-in model of a ring.
pub(crate) type Model = Checked<Actor, History>;

/// An actor of a [`Model`].
#[derive(Clone, Debug)]
pub(crate) struct Actor {
    pub node: NodeActor,
    /// The client that takes the place of a script, and works on several keys at once.
    pub pipeline: Option<Pipeline>,
    pub traffic: Traffic,
    /// Whether the model lets this actor crash.
    pub may_crash: bool,
}

/// An actor's state. Only a pipeline has progress.
#[derive(Clone, PartialEq)]
pub(crate) struct State {
    pub grouping: GroupingState<ProofStore>,
    progress: Progress,
}

impl Actor {
    /// Runs a handler of the node's actor on its part of a state.
    fn delegate(
        &self,
        state: &mut Cow<'_, State>,
        out: &mut Out<Actor>,
        handle: impl FnOnce(&mut Cow<'_, GroupingState<ProofStore>>, &mut Out<NodeActor>),
    ) {
        let mut part = Cow::Borrowed(&state.grouping);
        let mut commands = Out::new();
        handle(&mut part, &mut commands);
        if let Cow::Owned(grouping) = part {
            *state = Cow::Owned(State { grouping, progress: Progress::default() });
        }
        self.pass_on(commands, out);
    }

    /// Passes commands on. Like a node, a client with groups sends even a lone batch of writes as a
    /// group.
    fn pass_on(&self, commands: Out<NodeActor>, out: &mut Out<Actor>) {
        let commands = commands.into_iter().map(|command| match command {
            Command::Send(dst, Packet::Released(Msg::Invoke(invoke)))
                if self.traffic.has_groups() && Traffic::may_be_grouped(&invoke.op) =>
            {
                Command::Send(dst, Packet::Extension(Extension::InvokeKeys(vec![invoke])))
            }
            command => command,
        });
        out.append(&mut commands.collect::<Out<Actor>>());
    }

    /// Returns whether the model's network loses this message.
    fn is_lost(&self, state: &State, msg: &Packet<Msg>) -> bool {
        let (Some(Msg::Refuse(refuse)), RingState::Gateway(gateway)) =
            (msg.released(), &state.grouping.ring)
        else {
            return false;
        };
        let is_awaited = matches!(
            gateway.pending(&refuse.id).map(|pending| &pending.phase),
            Some(Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. })
                if *ballot == refuse.ballot
        );
        !is_awaited && self.traffic == Traffic::Single
    }
}

impl stateright::actor::Actor for Actor {
    type Msg = Packet<Msg>;
    type Timer = Timer;
    type State = State;
    type Storage = ProofStore;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<ProofStore>, out: &mut Out<Self>) -> State {
        let mut progress = Progress::default();
        if let Some(client) = &self.pipeline {
            let sent = client.invoke_next(&mut progress);
            sent.into_iter().for_each(|msg| out.send(client.gateway, msg));
            return State { grouping: RingState::Stopped.into(), progress };
        }
        let mut commands = Out::new();
        let grouping = self.node.on_start(id, storage, &mut commands);
        self.pass_on(commands, out);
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
        match &self.pipeline {
            None if self.is_lost(state, &msg) => {}
            None => {
                self.delegate(state, out, |state, out| self.node.on_msg(id, state, src, msg, out));
            }
            Some(client) if state.progress.is_concerned(&msg) => {
                let sent = client.on_msg(&mut state.to_mut().progress, &msg);
                sent.into_iter().for_each(|msg| out.send(client.gateway, msg));
            }
            Some(_) => {}
        }
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<'_, State>, timer: &Timer, out: &mut Out<Self>) {
        self.delegate(state, out, |state, out| self.node.on_timeout(id, state, timer, out));
    }

    fn name(&self) -> String {
        self.node.name()
    }
}

impl Release for Actor {
    fn leaves_at_once(&self, src: Id, dst: Id, msg: &Packet<Msg>) -> bool {
        self.node.leaves_at_once(src, dst, msg)
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        self.node.waits_for_company(timer)
    }
}

impl AnyActor for Actor {
    fn role(&self) -> &ProofActor {
        &self.node.actor
    }

    fn asks_first(&self) -> Option<Id> {
        self.traffic.has_groups().then_some(self.node.own)
    }

    fn is_finished(&self, state: &State) -> bool {
        match &self.pipeline {
            Some(client) => client.is_finished(&state.progress),
            None => self.role().is_finished(&state.grouping.ring),
        }
    }

    fn state(state: &State) -> &RingState<ProofStore> {
        &state.grouping.ring
    }

    fn with_state(state: &State, ring: RingState<ProofStore>) -> State {
        let memory = state.grouping.memory.clone();
        State { grouping: GroupingState { ring, memory }, progress: state.progress.clone() }
    }

    fn memory(state: &State) -> Option<&Memory> {
        Some(&state.grouping.memory)
    }

    fn single(msg: &Packet<Msg>) -> Option<&Msg> {
        msg.released()
    }

    fn extension(msg: &Packet<Msg>) -> Option<&Extension> {
        let Packet::Extension(msg) = msg else { return None };
        Some(msg)
    }

    fn wrap(msg: Msg) -> Packet<Msg> {
        Packet::Released(msg)
    }
}

impl State {
    fn used_memory(&self) -> Option<&Memory> {
        Some(&self.grouping.memory).filter(|memory| **memory != Memory::default())
    }

    fn used_progress(&self) -> Option<&Progress> {
        Some(&self.progress).filter(|progress| **progress != Progress::default())
    }
}

impl Debug for State {
    /// Prints only the parts that the actor uses.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match (self.used_progress(), self.used_memory(), &self.grouping.ring) {
            (Some(progress), ..) => progress.fmt(f),
            (None, Some(memory), RingState::Node(node)) => {
                f.debug_tuple("Node").field(node).field(memory).finish()
            }
            (None, _, ring) => ring.fmt(f),
        }
    }
}

impl Hash for State {
    /// Hashes only the parts that the actor uses. Symmetry reduction picks states by their hashes,
    /// so a model without groups then has as many states with the released actor.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.grouping.ring.hash(hasher);
        self.used_memory().inspect(|memory| memory.hash(hasher));
        self.used_progress().inspect(|progress| progress.hash(hasher));
    }
}

/// Returns the messages of a group's keys. A promise's content may be left out.
fn singles(msg: &Packet<Msg>) -> Vec<Msg> {
    msg.singles(|_| Content::default())
}

impl<'a> Call<'a, Actor> {
    /// Returns the call of the node's actor, unless this is a pipeline's call.
    pub(crate) fn of_node(&self) -> Option<Call<'a, NodeActor>> {
        let Call { actor, id, before, after, out, .. } = *self;
        let event = match self.event {
            Event::Start(store) => Event::Start(store),
            Event::Deliver(src, msg) => Event::Deliver(src, msg),
            Event::Timeout(timer) => Event::Timeout(timer),
        };
        actor.pipeline.is_none().then_some(Call {
            actor: &actor.node,
            id,
            event,
            before: &before.grouping,
            after: &after.grouping,
            out,
        })
    }
}

/// Checks a call against the specifications.
pub(super) fn map(call: &Call<'_, Actor>, steps: &mut Steps) -> Verdict {
    match call.of_node() {
        Some(call) => map_groups(&call, steps),
        None => steps.skip(),
    }
}
