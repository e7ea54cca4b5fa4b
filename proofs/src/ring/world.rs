//! Types and accessors through which properties inspect a ring system's state.

pub(crate) mod access;

use crate::checker::intern::Interned;
use crate::checker::model::Checked;
use crate::checker::state::{self, CheckedState};
use crate::history::History;
use chainring_model::Without;
use chainring_model::coordinator;
use chainring_model::kv::{Key as ClientKey, OpId};
use chainring_model::ring::msg::Accept;
use chainring_model::ring::{
    Floors, Key, Msg, Pending, Register, RingActor, RingState, Row, Timer, View,
};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{ActorModelAction, Envelope, Id};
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

    /// Returns the messages in flight, except those of groups.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>>;

    /// Returns the proposals in flight, also those in groups.
    fn proposals(&self) -> impl Iterator<Item = &Accept> {
        self.messages().filter_map(|envelope| match envelope.msg {
            Msg::Accept(accept) => Some(accept),
            _ => None,
        })
    }

    /// Returns each node's decoded store, by id.
    fn nodes(&self) -> Vec<Rc<StoredNode>>;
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
    system.nodes()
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
    access::finished(model, state)
}

/// Returns the messages in flight.
pub fn messages(system: &System) -> impl Iterator<Item = Envelope<&Msg>> {
    system.network.iter_deliverable()
}

/// Returns the keys in each client's last key listing. The flag says whether the key's replicas
/// agreed that it exists.
pub fn found(system: &System) -> impl Iterator<Item = &(ClientKey, bool)> {
    access::found(system)
}

/// Returns every pending operation with its id.
pub fn pending(system: &System) -> impl Iterator<Item = (OpId, &Pending)> {
    access::pending(system)
}
