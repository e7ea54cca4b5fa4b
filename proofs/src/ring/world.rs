//! Types and accessors through which properties inspect a ring system's state.

use crate::checker::intern::{Interned, QuickMap};
use crate::checker::model::Checked;
use crate::checker::state::{self, CheckedState};
use crate::history::History;
use chainring_model::Without;
use chainring_model::coordinator;
use chainring_model::kv::{Key as ClientKey, OpId};
use chainring_model::ring::{
    Floors, Key, Msg, Pending, Register, RingActor, RingState, Row, Timer, View,
};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

// Aliases kept for backward compatibility.
pub use self::{DEFAULT_RECENT as PLENTY, StoredNode as Held, SystemAccess as Sight};

/// The epoch that models begin in.
pub const EPOCH: u64 = 1;

/// The default number of recent operations that a register records for deduplication. It is enough
/// for all operations of a model.
pub const DEFAULT_RECENT: usize = 8;

/// The in-memory store that actors use during model checking.
pub type ProofStore = MapStore<Key, Row>;

/// A ring actor with an in-memory store, whose protocol mechanisms can be disabled for mutation
/// testing.
pub type ProofActor = RingActor<ProofStore, Without>;

/// A system of ring actors.
pub type System = state::System<ProofActor, History>;

/// A model of a ring.
pub type RingModel = Checked<ProofActor, History>;

/// A state of a ring model.
pub type State = CheckedState<ProofActor, History>;

/// An action of a ring model.
pub type Action = ActorModelAction<Interned<Msg>, Timer, ()>;

/// Read access to a system of ring actors, for the properties of searches, walks and simulations.
pub trait SystemAccess {
    /// Returns the history of client operations and view changes.
    fn history(&self) -> &History;

    /// Returns each actor's in-memory state, by id.
    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>>;

    /// Returns each actor's saved store, by id.
    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the messages in flight.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>>;

    /// Returns each node's decoded store, by id.
    fn nodes(&self) -> Vec<Rc<StoredNode>>;
}

impl SystemAccess for System {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>> {
        self.actor_states.iter().map(|state| &**state)
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.actor_storages.iter().map(|store| store.as_deref())
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>> {
        self.network.iter_deliverable()
    }

    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        nodes(self)
    }
}

/// The decoded contents of a node's store.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredNode {
    /// The node's id.
    pub id: Id,
    /// The newest installed view.
    pub view: View,
    /// The ballot and version that the node assumes for a missing register. Purges raise both.
    pub floors: Floors,
    /// The stored registers, by key.
    pub registers: BTreeMap<ClientKey, Register>,
    /// Whether the node's view assigns it new token ranges.
    pub is_newcomer: bool,
    /// Whether the node still has token ranges to fetch.
    pub fetching: bool,
}

impl StoredNode {
    /// Decodes a node's store. Returns `None` for other actors' stores.
    pub fn of(id: Id, store: &ProofStore) -> Option<StoredNode> {
        let (Some(Row::View(view)), Some(Row::Floors(floors))) =
            (store.get(&Key::View), store.get(&Key::Floors))
        else {
            return None;
        };
        let is_newcomer = view.newcomers().contains(&id);
        let registers = BTreeMap::new();
        let mut held = StoredNode { id, view, floors, registers, is_newcomer, fetching: false };
        for (key, row) in store.iter() {
            match (key, row) {
                (Key::Register(_, key), Row::Register(register)) => {
                    held.registers.insert(key.clone(), register.clone());
                }
                (Key::Transfer(_), _) => held.fetching = true,
                _ => {}
            }
        }
        Some(held)
    }

    /// Returns a key's register. If it is missing, returns an empty register with the ballot and
    /// version in `self.floors`.
    pub fn register(&self, key: &ClientKey) -> Register {
        let register = self.registers.get(key).cloned();
        register.unwrap_or_else(|| Register::missing(&self.floors))
    }
}

/// Returns each node's decoded store, by id. Cached, since few distinct stores occur.
pub fn nodes(system: &System) -> Vec<Rc<StoredNode>> {
    /// Maximum number of cache entries per thread.
    const MAX_CACHED: usize = 1 << 16;
    type Cache = QuickMap<(Id, Interned<ProofStore>), Option<Rc<StoredNode>>>;
    thread_local! {
        static CACHE: RefCell<Cache> = RefCell::default();
    }
    CACHE.with_borrow_mut(|known| {
        if known.len() > MAX_CACHED {
            known.clear();
        }
        let stores = system.actor_storages.iter().enumerate();
        let nodes = stores.filter_map(|(id, store)| {
            let (id, store) = (Id::from(id), (*store)?);
            let node = known.entry((id, store));
            node.or_insert_with(|| StoredNode::of(id, &store).map(Rc::new)).clone()
        });
        nodes.collect()
    })
}

/// Returns the view that a node or a gateway has saved.
pub fn installed(store: &ProofStore) -> Option<&View> {
    match store.row(&Key::View) {
        Some(Row::View(view)) => Some(view),
        _ => None,
    }
}

/// Returns the newest view that a coordinator knows to be decided.
pub fn decided(store: &ProofStore) -> Option<&View> {
    match store.row(&Key::Views(coordinator::Key::Decided)) {
        Some(Row::Views(coordinator::Row::Decided(view))) => Some(view),
        _ => None,
    }
}

/// Returns whether every client script has finished.
pub fn finished(model: &RingModel, state: &State) -> bool {
    let states = &state.system.actor_states;
    model.actors().iter().zip(states).all(|(actor, state)| match (actor, &**state) {
        (RingActor::Script(script), RingState::Script(state)) => script.is_finished(state),
        _ => true,
    })
}

/// Returns the messages in flight.
pub fn messages(system: &System) -> impl Iterator<Item = Envelope<&Msg>> {
    system.network.iter_deliverable()
}

/// Returns the keys in each client's last key listing. The flag says whether the key's replicas
/// agreed that it exists.
pub fn found(system: &System) -> impl Iterator<Item = &(ClientKey, bool)> {
    let found = system.actor_states.iter().filter_map(|state| match &**state {
        RingState::Script(script) => script.found.as_ref(),
        _ => None,
    });
    found.flat_map(|(_, found)| found)
}

/// Returns every pending operation with its id.
pub fn pending(system: &System) -> impl Iterator<Item = (OpId, &Pending)> {
    let gateways =
        system.actor_states.iter().enumerate().filter_map(|(id, state)| match &**state {
            RingState::Gateway(gateway) => Some((Id::from(id), gateway)),
            _ => None,
        });
    gateways.flat_map(|(gateway, state)| {
        state.lanes.iter().filter_map(move |(lane, known)| {
            let id = OpId { gateway, incarnation: state.incarnation, lane: *lane, seq: known.seq };
            known.pending.as_ref().map(|pending| (id, pending))
        })
    })
}
