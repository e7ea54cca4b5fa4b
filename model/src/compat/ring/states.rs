//! The released states of a ring's actors, and their conversions.

use super::Msg;
use crate::coordinator::CoordinatorState;
use crate::kv::{self, OpId};
use crate::mechanism::Mechanisms;
use crate::membership::MemberState;
use crate::nested::Nested;
use crate::ring::{
    AcceptorState, ActorState, Ballot, Floors, Key, Memory, Node, OracleState, Pending,
    PiggybackedPrepare, ProposerState, Register, RepairCursor, Report, RequestSlot, Row,
    ScriptState, Transfer, View,
};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// The state of a [`RingActor`](super::RingActor).
#[derive(Clone, Debug, Hash, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "there is one of these an actor, and it is not moved about"
)]
pub enum RingState<S> {
    /// An actor that is down, or refused to start without its store.
    Stopped,
    /// A replica's state.
    Node(NodeState<S>),
    /// A gateway's state.
    Gateway(GatewayState<S>),
    /// A coordinator's state.
    Coordinator(CoordinatorState<View, Report, Nested<S>>),
    /// A failure detector's state.
    Member(MemberState<Nested<S>>),
    /// An oracle's state.
    Oracle(OracleState),
    /// A scripted client's state.
    Script(ScriptState),
}

impl<S> RingState<S> {
    /// Returns the newest view that the actor knows, if it follows views.
    pub fn view(&self) -> Option<&View> {
        match self {
            RingState::Node(node) => Some(&node.view),
            RingState::Gateway(gateway) => Some(&gateway.view),
            RingState::Coordinator(coordinator) => Some(&coordinator.decided),
            RingState::Oracle(oracle) => Some(&oracle.view),
            RingState::Member(_) | RingState::Script(_) | RingState::Stopped => None,
        }
    }
}

/// An [`AcceptorState`] without its promises in memory.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct NodeState<S> {
    /// The durable state. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// The installed view. Mirrors the store. Invariant: its epoch never decreases.
    pub view: View,
    /// The ballot and the version assumed for missing registers. Mirrors the store. Invariant:
    /// neither decreases.
    pub floors: Floors,
    /// The unfinished fetches, keyed by the end of their token range. Mirrors the store, and is
    /// empty in a stable view.
    pub transfers: BTreeMap<u64, Transfer>,
    /// For each tombstone being purged: its ballot, and the replicas that have confirmed it. Not
    /// saved.
    pub sweeping: BTreeMap<kv::Key, (Ballot, BTreeSet<Id>)>,
    /// The tombstone at which the next purge pass resumes, or `None` to start over. Not saved.
    pub unswept: Option<Key>,
    /// The position of the background repair. Not saved.
    pub walk: RepairCursor,
}

/// A [`ProposerState`] without its feature level, its late replicas and its groups of reads.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct GatewayState<S> {
    /// Durable state: the incarnation and the view. Invariant: equal to what was last saved, after
    /// every handler.
    pub store: S,
    /// The number of times that the gateway has started. Invariant: increases with each restart.
    pub incarnation: u32,
    /// The newest known view. Invariant: its epoch never decreases.
    pub view: View,
    /// The ballot counter. Invariant: only grows, and no ballot of this incarnation has a higher
    /// `n`.
    pub n: u64,
    /// The request slots in use, by slot number.
    pub lanes: BTreeMap<u32, RequestSlot>,
    /// The piggybacked prepare of each recently written key. Not saved. Invariant:
    /// [`Forget`](crate::ring::Timer::Forget) is set while this is not empty.
    pub kept: BTreeMap<kv::Key, PiggybackedPrepare>,
}

impl<S> From<RingState<S>> for ActorState<S> {
    fn from(state: RingState<S>) -> Self {
        match state {
            RingState::Stopped => ActorState::Stopped,
            RingState::Node(it) => ActorState::Node(it.into()),
            RingState::Gateway(it) => ActorState::Gateway(it.into()),
            RingState::Coordinator(it) => ActorState::Coordinator(it),
            RingState::Member(it) => ActorState::Member(it),
            RingState::Oracle(it) => ActorState::Oracle(it),
            RingState::Script(it) => ActorState::Script(it),
        }
    }
}

impl<S> From<ActorState<S>> for RingState<S> {
    fn from(state: ActorState<S>) -> Self {
        match state {
            ActorState::Stopped => RingState::Stopped,
            ActorState::Node(it) => RingState::Node(it.into()),
            ActorState::Gateway(it) => RingState::Gateway(it.into()),
            ActorState::Coordinator(it) => RingState::Coordinator(it),
            ActorState::Member(it) => RingState::Member(it),
            ActorState::Oracle(it) => RingState::Oracle(it),
            ActorState::Script(it) => RingState::Script(it),
        }
    }
}

impl<S> From<NodeState<S>> for AcceptorState<S> {
    fn from(state: NodeState<S>) -> Self {
        let NodeState { store, view, floors, transfers, sweeping, unswept, walk } = state;
        let memory = Memory::default();
        AcceptorState { store, view, floors, transfers, sweeping, unswept, walk, memory }
    }
}

impl<S> From<AcceptorState<S>> for NodeState<S> {
    fn from(state: AcceptorState<S>) -> Self {
        let AcceptorState { store, view, floors, transfers, sweeping, unswept, walk, .. } = state;
        NodeState { store, view, floors, transfers, sweeping, unswept, walk }
    }
}

impl<S> From<GatewayState<S>> for ProposerState<S> {
    fn from(state: GatewayState<S>) -> Self {
        let GatewayState { store, incarnation, view, n, lanes, kept } = state;
        let late = BTreeSet::new();
        let groups = BTreeMap::new();
        ProposerState { store, incarnation, view, n, lanes, kept, level: 1, late, groups }
    }
}

impl<S> From<ProposerState<S>> for GatewayState<S> {
    fn from(state: ProposerState<S>) -> Self {
        let ProposerState { store, incarnation, view, n, lanes, kept, .. } = state;
        GatewayState { store, incarnation, view, n, lanes, kept }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Works like [`rescued`](Self::rescued), with the state of earlier releases.
    pub fn rescue(&self, id: Id, store: S) -> Option<NodeState<S>> {
        self.rescued(id, store).map(NodeState::from)
    }

    /// Returns a message's epoch, if the message is valid only in an epoch other than the node's.
    #[doc(hidden)]
    pub fn other_epoch(&self, state: &NodeState<S>, msg: &Msg) -> Option<u64> {
        self.foreign_epoch(&state.clone().into(), &msg.clone().into())
    }
}

impl<S: Store<Key, Row>> NodeState<S> {
    /// Works like [`AcceptorState::register`].
    pub fn register(&self, at: u64, key: &kv::Key) -> Register {
        AcceptorState::from(self.clone()).register(at, key)
    }

    /// Works like [`AcceptorState::is_wanted`].
    pub fn is_wanted(&self) -> bool {
        AcceptorState::from(self.clone()).is_wanted()
    }

    /// Works like [`AcceptorState::into_pairs`].
    pub fn into_pairs(self, id: Id) -> impl Iterator<Item = (kv::Key, kv::Value)> {
        AcceptorState::from(self).into_pairs(id)
    }
}

impl<S> GatewayState<S> {
    /// Returns the operation with this id, if it is in flight.
    pub fn pending(&self, id: &OpId) -> Option<&Pending> {
        let lane = self.lanes.get(&id.lane).filter(|_| self.is_newest(id))?;
        lane.pending.as_ref()
    }
}

impl<S> Sessions for GatewayState<S> {
    fn incarnation(&self) -> u32 {
        self.incarnation
    }

    fn newest(&self, lane: u32) -> Option<(u64, bool)> {
        self.lanes.get(&lane).map(|lane| (lane.seq, lane.pending.is_some()))
    }
}
