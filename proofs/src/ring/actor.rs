//! The actor of the ring's built-in models: a node's own actor, or a modelled client.

mod depict;

pub(crate) use super::world::NodeActor;

use super::pipeline::{Pipeline, Progress};
use super::traffic::Traffic;
use super::world::ProofStore;
use super::world::access::AnyActor;
use crate::checker::model::Checked;
use crate::history::History;
use crate::refinement::ring::calls::map_call;
use crate::refinement::{Call, Event, Steps, Verdict};
use chainring_model::internal::is_obsolete_until_restart;
use chainring_model::prune::Prune;
use chainring_model::release::Release;
use chainring_model::ring::{self, ActorState, Message, Timer};
use chainring_model::store::Store;
use stateright::actor::{Command, Id, Out};
use std::borrow::Cow;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};

/// A built-in model of a ring.
pub(crate) type Model = Checked<Actor, History>;

/// An actor of a [`Model`].
#[derive(Clone, Debug)]
pub(crate) struct Actor {
    pub node: NodeActor,
    /// The client that takes the place of a script, and works on several keys at once.
    pub pipeline: Option<Pipeline>,
    pub traffic: Traffic,
    /// The replica in the actor's process.
    pub own: Id,
    /// Whether a replica restarts as a release that knows no ceiling.
    pub is_downgraded: bool,
    /// Whether the model lets this actor crash.
    pub may_crash: bool,
}

/// An actor's state. Only a pipeline has progress.
#[derive(Clone, PartialEq)]
pub(crate) struct State {
    pub role: ActorState<ProofStore>,
    progress: Progress,
}

impl Actor {
    /// Runs a handler of the node's actor on its part of a state.
    fn delegate(
        &self,
        state: &mut Cow<'_, State>,
        out: &mut Out<Actor>,
        handle: impl FnOnce(&mut Cow<'_, ActorState<ProofStore>>, &mut Out<NodeActor>),
    ) {
        let mut part = Cow::Borrowed(&state.role);
        let mut commands = Out::new();
        handle(&mut part, &mut commands);
        if let Cow::Owned(role) = part {
            *state = Cow::Owned(State { role, progress: Progress::default() });
        }
        self.pass_on(commands, out);
    }

    /// Passes commands on. Like a node, a client with groups sends even a lone batch of writes as a
    /// group.
    fn pass_on(&self, commands: Out<NodeActor>, out: &mut Out<Actor>) {
        let commands = commands.into_iter().map(|command| match command {
            Command::Send(dst, Message::Invoke(invoke))
                if self.traffic.has_groups() && Traffic::may_be_grouped(&invoke.op) =>
            {
                Command::Send(dst, Message::InvokeKeys(vec![invoke]))
            }
            command => command,
        });
        out.append(&mut commands.collect::<Out<Actor>>());
    }
}

impl stateright::actor::Actor for Actor {
    type Msg = Message;
    type Timer = Timer;
    type State = State;
    type Storage = ProofStore;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<ProofStore>, out: &mut Out<Self>) -> State {
        let mut progress = Progress::default();
        if let Some(client) = &self.pipeline {
            let sent = client.invoke_next(&mut progress);
            sent.into_iter().for_each(|msg| out.send(client.gateway, msg));
            return State { role: ActorState::Stopped, progress };
        }
        let mut commands = Out::new();
        let readable = self.is_downgraded.then(|| storage.clone().map(without_ceiling));
        let role = self.node.on_start(id, readable.as_ref().unwrap_or(storage), &mut commands);
        self.pass_on(commands, out);
        State { role, progress }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, State>,
        src: Id,
        msg: Message,
        out: &mut Out<Self>,
    ) {
        match &self.pipeline {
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
    fn leaves_at_once(&self, src: Id, dst: Id, msg: &Message) -> bool {
        self.node.leaves_at_once(src, dst, msg)
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        self.node.waits_for_company(timer)
    }
}

impl Prune for Actor {
    fn is_obsolete(&self, id: Id, state: &State, src: Id, msg: &Message) -> bool {
        match self.pipeline {
            Some(_) => false,
            None if self.may_crash => self.node.is_obsolete(id, &state.role, src, msg),
            None => is_obsolete_until_restart(&self.node, id, &state.role, src, msg),
        }
    }
}

impl AnyActor for Actor {
    fn role(&self) -> Cow<'_, NodeActor> {
        Cow::Borrowed(&self.node)
    }

    fn asks_first(&self) -> Option<Id> {
        self.traffic.has_groups().then_some(self.own)
    }

    fn is_finished(&self, state: &State) -> bool {
        match (&self.pipeline, &self.node, &state.role) {
            (Some(client), ..) => client.is_finished(&state.progress),
            (_, NodeActor::Script(script), ActorState::Script(state)) => script.is_finished(state),
            _ => true,
        }
    }

    fn state(state: &State) -> &ActorState<ProofStore> {
        &state.role
    }

    fn with_state(state: &State, role: ActorState<ProofStore>) -> State {
        State { role, progress: state.progress.clone() }
    }

    fn message(msg: &Message) -> &Message {
        msg
    }

    fn wrap(msg: Message) -> Message {
        msg
    }
}

impl State {
    fn used_progress(&self) -> Option<&Progress> {
        Some(&self.progress).filter(|progress| **progress != Progress::default())
    }
}

impl Debug for State {
    /// Prints only the part that the actor uses.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.used_progress() {
            Some(progress) => progress.fmt(f),
            None => self.role.fmt(f),
        }
    }
}

impl Hash for State {
    /// Hashes only the parts that the actor uses. Symmetry reduction picks states by their hashes,
    /// so a model without groups then has as many states with the released actor.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.role.hash(hasher);
        self.used_progress().inspect(|progress| progress.hash(hasher));
    }
}

/// Returns the rows of a replica's store that a release without groups knows.
fn without_ceiling(mut store: ProofStore) -> ProofStore {
    store.delete(&ring::Key::Started);
    assert_eq!(ring::Memory::ceiling_in(|key| store.get(key)), None, "the ceiling has this key");
    store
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
            before: &before.role,
            after: &after.role,
            out,
        })
    }
}

/// Checks a call against the specifications.
pub(super) fn map(call: &Call<'_, Actor>, steps: &mut Steps) -> Verdict {
    match call.of_node() {
        Some(call) => map_call(&call, steps),
        None => steps.skip(),
    }
}
