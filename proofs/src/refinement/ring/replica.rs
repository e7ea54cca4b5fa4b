//! The specification's fields of one node, read from its memory or from its disk.
//!
//! In the specification a node forgets a key when it installs a view. A real node deletes the
//! register only when it begins to fetch the key again. Until then the register counts as missing,
//! so the check fails if the node uses it.

use super::facts::Fact;
use chainring_model::kv;
use chainring_model::ring::Memory;
use chainring_model::ring::{AcceptorState, Ballot, Floors, Key, Register, Row, Transfer, View};
use chainring_model::store::Store;
use stateright::actor::Id;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Included};

/// A key with its position.
pub type At = (u64, kv::Key);

/// Read access to a store of any type.
pub trait Rows {
    fn row(&self, key: &Key) -> Option<Row>;

    fn row_keys(&self, from: Bound<&Key>, to: Bound<&Key>, limit: usize) -> Vec<Key>;
}

impl<S: Store<Key, Row>> Rows for S {
    fn row(&self, key: &Key) -> Option<Row> {
        self.get(key)
    }

    fn row_keys(&self, from: Bound<&Key>, to: Bound<&Key>, limit: usize) -> Vec<Key> {
        self.keys(from, to, limit)
    }
}

impl dyn Rows + '_ {
    pub fn register(&self, (at, key): &At) -> Option<Register> {
        let Row::Register(it) = self.row(&Key::Register(*at, key.clone()))? else { return None };
        Some(it)
    }

    /// Lists the keys of the registers or tombstones between two bounds.
    pub fn keys_in(&self, from: Bound<&Key>, to: Bound<&Key>, limit: usize) -> Vec<At> {
        let keys = self.row_keys(from, to, limit).into_iter().filter_map(|key| match key {
            Key::Register(at, key) | Key::Tombstone(at, key) => Some((at, key)),
            _ => None,
        });
        keys.collect()
    }
}

/// A node's state, without the type of its store.
pub struct Replica<'a> {
    pub store: &'a dyn Rows,
    pub view: Cow<'a, View>,
    pub floors: Floors,
    pub transfers: Cow<'a, BTreeMap<u64, Transfer>>,
    pub unswept: Option<&'a Key>,
    sweeping: Option<&'a BTreeMap<kv::Key, (Ballot, BTreeSet<Id>)>>,
    memory: Option<&'a Memory>,
}

/// A node's fields in the specification, for one key.
pub struct Fields {
    pub promised: Ballot,
    pub accepted: Ballot,
    pub is_copy: bool,
    pub floor: Ballot,
    pub fence: Ballot,
    /// The sources so far, while the node is fetching. No step reads them at another time.
    pub sources: Option<Vec<Id>>,
}

impl<'a> Replica<'a> {
    pub fn of<S: Store<Key, Row>>(state: &'a AcceptorState<S>) -> Self {
        Replica {
            store: &state.store,
            view: Cow::Borrowed(&state.view),
            floors: state.floors,
            transfers: Cow::Borrowed(&state.transfers),
            unswept: state.unswept.as_ref(),
            sweeping: Some(&state.sweeping),
            memory: Some(&state.memory),
        }
    }

    pub fn ceiling(&self) -> Option<Ballot> {
        Memory::ceiling_in(|key| self.store.row(key))
    }

    /// Returns a register, if its promise is only in memory.
    pub fn unsaved(&self, (at, key): &At) -> Option<&Register> {
        self.memory?.register(*at, key)
    }

    /// Returns what is left of a node after a crash.
    pub fn read(store: &'a dyn Rows) -> Option<Self> {
        let Row::View(view) = store.row(&Key::View)? else { return None };
        let Row::Floors(floors) = store.row(&Key::Floors)? else { return None };
        let (first, last) = (Key::Transfer(0), Key::Transfer(u64::MAX));
        let mut transfers = BTreeMap::new();
        for key in store.row_keys(Included(&first), Included(&last), usize::MAX) {
            if let (Row::Transfer(transfer), Key::Transfer(upto)) = (store.row(&key)?, key) {
                transfers.insert(upto, transfer);
            }
        }
        let (view, transfers) = (Cow::Owned(view), Cow::Owned(transfers));
        Some(Replica {
            store,
            view,
            floors,
            transfers,
            unswept: None,
            sweeping: None,
            memory: None,
        })
    }

    /// Tells whether two states agree in what is durable, apart from the registers.
    pub fn mirrors(&self, other: &Replica) -> bool {
        (&self.view, self.floors, &self.transfers) == (&other.view, other.floors, &other.transfers)
            && self.ceiling() == other.ceiling()
    }

    pub fn transfer(&self, at: u64) -> Option<&Transfer> {
        self.transfers.range(at..).next().map(|it| it.1).filter(|it| it.from <= at)
    }

    pub fn register(&self, id: Id, at: &At) -> Option<Register> {
        let has_begun = self.transfer(at.0).is_none_or(|it| it.begun);
        let register = self.unsaved(at).cloned().or_else(|| self.store.register(at));
        register.filter(|_| has_begun && self.view.is_replica(at.0, id))
    }

    pub fn fields(&self, at: &At, register: Option<&Register>) -> Fields {
        let sources = self.transfer(at.0).map(|transfer| {
            let mut sources = transfer.done.clone();
            sources.extend(transfer.partly.iter().filter(|it| at <= it.1).map(|it| *it.0));
            Vec::from_iter(sources)
        });
        let (promised, accepted, is_copy) =
            register.map(|it| (it.promised, it.accepted, !it.voted)).unwrap_or_default();
        let (floor, fence) =
            (self.floors.ballot, self.memory.map(Memory::fence).unwrap_or_default());
        Fields { promised, accepted, is_copy, floor, fence, sources }
    }

    /// Adds the `Held` messages that the node remembers for a key.
    pub fn held(&self, at: &At, facts: &mut Vec<Fact>) {
        if let Some((ballot, held)) = self.sweeping.and_then(|it| it.get(&at.1)) {
            facts.extend(held.iter().map(|src| Fact::Held(self.view.epoch, *src, *ballot)));
        }
    }
}
