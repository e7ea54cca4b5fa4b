//! A ring's actors as a node runs them: the released actors, which also handle groups.

mod gateway;
mod node;
mod packing;
mod singles;

pub use singles::Single;

use crate::extension::{Extension, Packet};
use crate::mechanism::{Intact, Mechanisms};
use crate::nested::with_part;
use crate::release::Release;
use crate::ring::group::MAX_KEYS;
use crate::ring::{Gateway, GatewayState, Key, Msg, Node, NodeState};
use crate::ring::{Memory, MemoryRule, RingActor, RingState, Row, Timer};
use crate::store::Store;
use packing::released;
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

/// An actor of a ring that handles extensions. Without any, it takes the wrapped actor's steps,
/// except that a gateway also heeds late refusals.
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

impl<S> From<RingState<S>> for GroupingState<S> {
    fn from(ring: RingState<S>) -> Self {
        GroupingState { ring, memory: Memory::default() }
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

impl<S: Store<Key, Row>, M: Mechanisms> Actor for Grouping<S, M> {
    type Msg = Packet<Msg>;
    type Timer = Timer;
    type State = GroupingState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> GroupingState<S> {
        let ring = lifted(out, |out| self.actor.on_start(id, storage, out));
        let RingState::Node(node) = &ring else { return ring.into() };
        GroupingState { memory: Memory::start(&node.store, self.without), ring }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, GroupingState<S>>,
        src: Id,
        msg: Packet<Msg>,
        out: &mut Out<Self>,
    ) {
        if matches!(&msg, Packet::Extension(msg) if keys(msg) > MAX_KEYS) {
            return;
        }
        with_parts(state, |ring, memory| match (&self.actor, msg) {
            (RingActor::Node(node), msg) => with_part!(ring, RingState::Node, |state| {
                on_node_msg(node, id, (state, memory), src, msg, out);
                await_sync(id, memory, out);
            }),
            (actor, Packet::Released(msg)) => {
                with_part!(ring, RingState::Gateway, |state| gateway::note_refusal(state, &msg));
                lifted(out, |out| actor.on_msg(id, ring, src, msg, out));
            }
            (RingActor::Gateway(gateway), Packet::Extension(msg)) => {
                with_part!(ring, RingState::Gateway, |state| {
                    on_gateway_msg(gateway, (id, self.own), state, src, msg, out);
                });
            }
            (_, Packet::Extension(_)) => {}
        });
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, GroupingState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        with_parts(state, |ring, memory| match &self.actor {
            RingActor::Node(node) => with_part!(ring, RingState::Node, |state| {
                lifted(out, |out| node.on_timeout(id, (state, memory), timer, out));
                note_saves(memory, out);
                await_sync(id, memory, out);
            }),
            actor => lifted(out, |out| actor.on_timeout(id, ring, timer, out)),
        });
    }

    fn name(&self) -> String {
        self.actor.name()
    }
}

fn on_node_msg<S: Store<Key, Row>, M: Mechanisms>(
    node: &Node<S, M>,
    id: Id,
    (state, memory): (&mut Cow<'_, NodeState<S>>, &mut Memory),
    src: Id,
    msg: Packet<Msg>,
    out: &mut Out<Grouping<S, M>>,
) {
    match msg {
        Packet::Released(msg) => {
            // `on_accept` notes which register it has changed.
            let is_accept = matches!(msg, Msg::Accept(_));
            lifted(out, |out| node.on_msg(id, (state, memory), src, msg, out));
            if !is_accept {
                note_saves(memory, out);
            }
        }
        Packet::Extension(Extension::ReadKeys(read)) => {
            node.on_read_keys(id, state, src, read, out)
        }
        Packet::Extension(Extension::PrepareKeys(prepares)) => {
            node.on_prepare_keys(id, (state, memory), src, prepares, out);
        }
        Packet::Extension(Extension::AcceptKeys(accepts)) => {
            node.on_accept_keys(id, (state, memory), src, accepts, out);
        }
        Packet::Extension(Extension::Synced) if src == id => memory.on_synced(),
        Packet::Extension(Extension::Stopping) => lifted(out, |out| memory.on_stopping(state, out)),
        Packet::Extension(Extension::CompareNow) => lifted(out, |out| node.on_compare_now(out)),
        Packet::Extension(_) => {} // meant for other actors
    }
}

fn on_gateway_msg<S: Store<Key, Row>, M: Mechanisms>(
    gateway: &Gateway<S, M>,
    ids @ (id, _): (Id, Id),
    state: &mut Cow<'_, GatewayState<S>>,
    src: Id,
    msg: Extension,
    out: &mut Out<Grouping<S, M>>,
) {
    match msg {
        Extension::InvokeKeys(invokes) => gateway.on_invoke_keys(ids, state, src, invokes, out),
        Extension::PromiseKeys(answer) => gateway.on_promise_keys(ids, state, src, answer, out),
        Extension::AcceptedKeys(votes) => gateway.on_accepted_keys(id, state, src, votes, out),
        _ => {} // meant for other actors
    }
}

/// Returns the number of keys in a message.
fn keys(msg: &Extension) -> usize {
    match msg {
        Extension::ReadKeys(read) => read.keys.len(),
        Extension::Votes(answer) => answer.votes.len(),
        Extension::InvokeKeys(invokes) => invokes.len(),
        Extension::PrepareKeys(prepares) => prepares.len(),
        Extension::PromiseKeys(answer) => answer.len(),
        Extension::AcceptKeys(accepts) => accepts.len(),
        Extension::AcceptedKeys(votes) => votes.len(),
        Extension::Synced
        | Extension::Stopping
        | Extension::CompareNow
        | Extension::AuditQuestion { .. }
        | Extension::AuditAnswer { .. }
        | Extension::Busy
        | Extension::Backlog
        | Extension::Executing { .. } => 0,
    }
}

fn note_saves<S: Store<Key, Row>, M: Mechanisms>(memory: &mut Memory, out: &Out<Grouping<S, M>>) {
    if out.iter().any(|command| matches!(command, Command::Save(_))) {
        memory.note_save();
    }
}

fn await_sync<S: Store<Key, Row>, M: Mechanisms>(
    id: Id,
    memory: &mut Memory,
    out: &mut Out<Grouping<S, M>>,
) {
    if memory.awaits_sync() {
        out.send(id, Packet::Extension(Extension::Synced));
    }
}

/// Runs `handle` on the parts of a state. A borrowed state that is not changed stays borrowed.
fn with_parts<S: Clone>(
    state: &mut Cow<'_, GroupingState<S>>,
    handle: impl FnOnce(&mut Cow<'_, RingState<S>>, &mut Memory),
) {
    match state {
        Cow::Borrowed(whole) => {
            let (mut ring, mut memory) = (Cow::Borrowed(&whole.ring), whole.memory.clone());
            handle(&mut ring, &mut memory);
            if matches!(ring, Cow::Owned(_)) || memory != whole.memory {
                *state = Cow::Owned(GroupingState { ring: ring.into_owned(), memory });
            }
        }
        Cow::Owned(whole) => {
            let mut ring = Cow::Owned(std::mem::replace(&mut whole.ring, RingState::Stopped));
            handle(&mut ring, &mut whole.memory);
            whole.ring = ring.into_owned();
        }
    }
}

/// Runs a handler of the wrapped actor, and passes its commands on.
fn lifted<S: Store<Key, Row>, M: Mechanisms, T>(
    out: &mut Out<Grouping<S, M>>,
    handle: impl FnOnce(&mut Out<RingActor<S, M>>) -> T,
) -> T {
    let mut nested = Out::new();
    let result = handle(&mut nested);
    append(out, nested.into_iter().map(released).collect());
    result
}

/// Appends commands. It keeps their list, which `collect` has made in place, if it can.
fn append<A: Actor>(out: &mut Out<A>, mut commands: Out<A>) {
    if out.is_empty() {
        *out = commands;
    } else {
        out.append(&mut commands);
    }
}

#[cfg(test)]
pub(crate) mod tests;
