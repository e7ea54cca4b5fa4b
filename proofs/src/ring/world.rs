//! Types and accessors through which properties inspect a ring system's state.

pub(crate) mod access;

pub use crate::compat::ring_world::{
    Action, ProofActor, RingModel, State, System, SystemAccess, finished, found, messages, nodes,
    pending,
};
pub(crate) use access::Access;

use chainring_model::Without;
use chainring_model::coordinator;
use chainring_model::kv::Key as ClientKey;
use chainring_model::ring::{Actor, Floors, Key, Register, Row, View};
use chainring_model::store::{MapStore, Store};
use stateright::actor::Id;
use std::collections::BTreeMap;

// Aliases kept for backward compatibility.
pub use self::{DEFAULT_RECENT as PLENTY, StoredNode as Held, SystemAccess as Sight};

/// The epoch that models begin in.
pub const EPOCH: u64 = 1;

/// The default number of recent operations that a register records for deduplication. It is enough
/// for all operations of a model.
pub const DEFAULT_RECENT: usize = 8;

/// The in-memory store that actors use during model checking.
pub type ProofStore = MapStore<Key, Row>;

/// The actor that a node runs, with a store in memory.
pub(crate) type NodeActor = Actor<ProofStore, Without>;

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
