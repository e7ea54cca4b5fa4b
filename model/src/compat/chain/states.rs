//! The released states of a chain's actors, and their conversions.

use crate::chain::gateway::{self, Reach, RequestSlot};
use crate::chain::snapshot::has_committed_rows;
use crate::chain::stores::of_coordinator;
use crate::chain::{
    ActorState, Cursor, Key, Lease, Links, Progress, Replica, Report, RetainedLog, Row,
    ScriptState, Transfer, View, Window, replica,
};
use crate::coordinator::CoordinatorState;
use crate::kv::{self, Table, Value};
use crate::machine::{Order, Range, Rows};
use crate::mechanism::Mechanisms;
use crate::nested::Nested;
use crate::session::Sessions;
use crate::store::{Store, Visitor};
use stateright::actor::Id;
use std::collections::BTreeMap;

/// The state of a [`ChainActor`](super::ChainActor).
#[derive(Clone, Debug, Hash, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "there is one of these an actor, and it is not moved about"
)]
pub enum ChainState<S> {
    /// An actor that is down or refused to start without its store, or a replica that has detected
    /// a rollback of its disk.
    Stopped,
    /// A replica's state.
    Replica(ReplicaState<S>),
    /// A gateway's state.
    Gateway(GatewayState<S>),
    /// A coordinator's state.
    Coordinator(CoordinatorState<View, Report, Nested<S>>),
    /// A scripted client's state.
    Script(ScriptState),
}

impl<S> ChainState<S> {
    /// Returns the newest view that the actor knows, if it follows views.
    pub fn view(&self) -> Option<&View> {
        match self {
            ChainState::Replica(replica) => Some(&replica.view),
            ChainState::Gateway(gateway) => Some(&gateway.view),
            ChainState::Coordinator(coordinator) => Some(&coordinator.decided),
            ChainState::Script(_) | ChainState::Stopped => None,
        }
    }
}

/// A [`replica::State`] without its feature level, and without what only higher levels use.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct ReplicaState<S> {
    /// The durable state. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// The installed view. Mirrors [`Key::View`]. Invariant: its epoch never decreases.
    pub view: View,
    /// The commit index, up to which entries are applied to the data. Mirrors [`Key::Committed`]. A
    /// crash may take it back to its last synced value; the entries are then still in the log.
    pub committed: u64,
    /// Number of client keys. Mirrors [`Key::Committed`].
    pub keys: u64,
    /// In-memory copy of the log entries above `committed`. Invariants: it has no gaps, and
    /// contains every entry that the successor lacks.
    pub window: Window,
    /// Lowest index of the *retained* log, or `committed + 1` if that is empty. Committed entries
    /// are retained for the learner and for returning members, and are deleted gradually.
    /// Invariant: the log has every committed entry that the learner lacks.
    pub retained: u64,
    /// Size of the retained log.
    pub held: RetainedLog,
    /// This replica's role in a state transfer, if any. Mirrors [`Key::Transfer`].
    pub transfer: Option<Transfer>,
    /// How far the log matches the head's in the current term, and how far it is synced.
    pub progress: Progress,
    /// The last log index at the most recent restart or view change. Entries up to this index may
    /// have been acknowledged to clients without this replica's knowledge, so the replica is *in
    /// doubt* until `committed` reaches it.
    pub doubt: u64,
    /// Highest log index received out of order since this replica reported a gap to its
    /// predecessor, or 0 if there is no gap.
    pub early: u64,
    /// Number of consecutive resends without progress, up to
    /// [`resend_doublings`](crate::chain::Timeouts::resend_doublings).
    pub resent: u32,
    /// Number of consecutive resends without any message from the successor, up to
    /// [`unheard`](crate::chain::Timeouts::unheard). A learner counts its unanswered requests to
    /// the tail.
    pub unheard: u32,
    /// The right to answer reads.
    pub lease: Lease,
}

/// The released form of [`gateway::State`].
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct GatewayState<S> {
    /// Durable state: the incarnation and the view. Invariant: equal to what was last saved, after
    /// every handler.
    pub store: S,
    /// The gateway's boot counter. Invariant: increases with every restart.
    pub incarnation: u32,
    /// The newest known view. Mirrors [`Key::View`], unless it is the configured first view.
    /// Invariant: its epoch never decreases.
    pub view: View,
    /// The request slots in use, by lane number.
    pub lanes: BTreeMap<u32, RequestSlot>,
}

impl<S> From<ChainState<S>> for ActorState<S> {
    fn from(state: ChainState<S>) -> Self {
        match state {
            ChainState::Stopped => ActorState::Stopped,
            ChainState::Replica(it) => ActorState::Replica(it.into()),
            ChainState::Gateway(GatewayState { store, incarnation, view, lanes }) => {
                let reach = Reach::at_level(1);
                ActorState::Gateway(gateway::State { store, incarnation, view, lanes, reach })
            }
            ChainState::Coordinator(it) => ActorState::Coordinator(it, Links::at_level(1)),
            ChainState::Script(it) => ActorState::Script(it),
        }
    }
}

impl<S> From<ActorState<S>> for ChainState<S> {
    fn from(state: ActorState<S>) -> Self {
        match state {
            ActorState::Stopped => ChainState::Stopped,
            ActorState::Replica(it) => ChainState::Replica(it.into()),
            ActorState::Gateway(gateway::State { store, incarnation, view, lanes, .. }) => {
                ChainState::Gateway(GatewayState { store, incarnation, view, lanes })
            }
            ActorState::Coordinator(it, _) => ChainState::Coordinator(it),
            ActorState::Script(it) => ChainState::Script(it),
        }
    }
}

impl<S> From<ReplicaState<S>> for replica::State<S> {
    fn from(state: ReplicaState<S>) -> Self {
        replica::State {
            store: state.store,
            view: state.view,
            committed: state.committed,
            keys: state.keys,
            window: state.window,
            retained: state.retained,
            held: state.held,
            transfer: state.transfer,
            progress: state.progress,
            doubt: state.doubt,
            early: state.early,
            resent: state.resent,
            unheard: state.unheard,
            lease: state.lease,
            level: 1,
            disk: replica::DiskCheck::default(),
            pace: None,
        }
    }
}

impl<S> From<replica::State<S>> for ReplicaState<S> {
    fn from(state: replica::State<S>) -> Self {
        ReplicaState {
            store: state.store,
            view: state.view,
            committed: state.committed,
            keys: state.keys,
            window: state.window,
            retained: state.retained,
            held: state.held,
            transfer: state.transfer,
            progress: state.progress,
            doubt: state.doubt,
            early: state.early,
            resent: state.resent,
            unheard: state.unheard,
            lease: state.lease,
        }
    }
}

/// Returns a copy of a state for code that reads no rows.
pub(in crate::compat) fn without_store<S>(state: &ChainState<S>) -> ActorState<()> {
    match state {
        ChainState::Stopped => ActorState::Stopped,
        ChainState::Replica(it) => ActorState::Replica(it.with_store(())),
        ChainState::Gateway(it) => ActorState::Gateway(gateway::State {
            store: (),
            incarnation: it.incarnation,
            view: it.view.clone(),
            lanes: it.lanes.clone(),
            reach: Reach::at_level(1),
        }),
        ChainState::Coordinator(it) => {
            ActorState::Coordinator(of_coordinator(it, Nested(())), Links::at_level(1))
        }
        ChainState::Script(it) => ActorState::Script(it.clone()),
    }
}

/// Works like [`has_committed_rows`].
pub fn is_readable<S: Store<Key, Row>>(id: Id, replica: &ReplicaState<S>) -> bool {
    has_committed_rows(id, &replica.real())
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Works like [`rescued`](Self::rescued), with the state of earlier releases.
    pub fn rescue(&self, id: Id, store: S) -> Option<(ReplicaState<S>, u64)> {
        self.rescued(id, store).map(|(state, unsure)| (state.into(), unsure))
    }
}

impl<S> ReplicaState<S> {
    fn with_store<T>(&self, store: T) -> replica::State<T> {
        replica::State {
            store,
            view: self.view.clone(),
            committed: self.committed,
            keys: self.keys,
            window: self.window.clone(),
            retained: self.retained,
            held: self.held.clone(),
            transfer: self.transfer.clone(),
            progress: self.progress,
            doubt: self.doubt,
            early: self.early,
            resent: self.resent,
            unheard: self.unheard,
            lease: self.lease.clone(),
            level: 1,
            disk: replica::DiskCheck::default(),
            pace: None,
        }
    }
}

impl<S: Store<Key, Row>> ReplicaState<S> {
    fn real(&self) -> replica::State<S> {
        self.clone().into()
    }

    /// Works like [`replica::State::is_whole`].
    pub fn is_whole(&self) -> bool {
        self.real().is_whole()
    }

    /// Works like [`replica::State::last`].
    pub fn last(&self) -> u64 {
        self.real().last()
    }

    /// Works like [`replica::State::value`].
    pub fn value(&self, key: &kv::Key) -> Option<Value> {
        self.real().value(key)
    }

    /// Works like [`replica::State::has_diverged`].
    pub fn has_diverged(&self) -> bool {
        self.real().has_diverged()
    }

    /// Works like [`replica::State::has_handed_over`].
    pub fn has_handed_over(&self, id: Id) -> bool {
        self.real().has_handed_over(id)
    }

    /// Works like [`replica::State::is_leaving`].
    pub fn is_leaving(&self) -> bool {
        self.real().is_leaving()
    }

    /// Works like [`replica::State::learns`].
    pub fn learns(&self, id: Id) -> Option<(u64, &Cursor)> {
        let Some(Transfer::Learning { place, .. }) = &self.transfer else { return None };
        self.real().learns(id).map(|(since, _)| (since, place))
    }

    /// Works like [`replica::State::into_pairs`].
    pub fn into_pairs(self) -> impl Iterator<Item = (kv::Key, Value)> {
        replica::State::from(self).into_pairs()
    }
}

impl<S: Store<Key, Row>> Rows for ReplicaState<S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        self.real().get(key)
    }

    fn get_with(&self, table: Table, key: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        self.real().get_with(table, key, each);
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(kv::Key, u64, Value)> {
        self.real().scan(range, order, limit)
    }

    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        self.real().scan_with(range, order, each);
    }

    fn keys(&self) -> u64 {
        self.keys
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
