//! Promises that stay in memory, so that a write needs one sync and one row.
//!
//! The disk has one *ceiling* for all keys, and a node raises it before it promises a higher
//! ballot. A crash loses the promises. The ceiling then becomes the *fence*, which counts as
//! promised for every key. Like any promise above a register's ballot, it also keeps the node from
//! purging a tombstone, and from passing a copy off as a vote, until the key is written again.
//!
//! A node that is told that it stops saves its promises, and so needs no new fence.
//!
//! An `Accept` usually replaces a promise within a round trip. The node writes the remaining ones
//! to its store before any step that purges, copies or lists registers.
//!
//! A promise also reports a register, which must be on the disk by then. It need not wait for the
//! syncs of other keys. So the node tracks what it has saved, and sends itself a `Synced`, which
//! like any message waits for the disk.
//!
//! Earlier releases know no ceiling. So a node stores its first one when it gets a `PrepareKeys`,
//! which no gateway sends until all nodes are upgraded. Until then it saves each promise.

use super::{NodeState, replace};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::{Ballot, Floors, Key, Register, RingActor, Row};
use crate::store::Store;
use stateright::actor::Out;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The key of the ceiling, whose row is a [`Row::Floors`]: the lowest ballot that the node takes
/// after its next start. The released `Key` cannot grow, and a replica has no other use for this.
const CEILING: Key = Key::Started;

/// The bounds of the distance between a new ceiling and the promise that needs it. A short one
/// costs syncs. After a crash, a long one costs a rewrite of each tombstone below it. So it doubles
/// with each new ceiling, and halves with each sweep.
const MIN_MARGIN: u64 = 1 << 12;
const MAX_MARGIN_DOUBLINGS: u32 = 20;

/// The size from which the promises are written to the store. Each counts [`OVERHEAD`] more.
const MAX_BYTES: usize = 4 << 20;
const OVERHEAD: usize = 256;

/// The number of unsynced registers from which all count as unsynced.
const MAX_UNSYNCED: usize = 1 << 14;

/// A rule that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Rule {
    /// No ballot below the fence is promised or accepted.
    AcceptFenced,
    /// No tombstone below the fence is purged.
    PurgeFenced,
    /// No copy below the fence counts as a vote.
    CopyFenced,
    /// A promise waits until the disk has its ceiling.
    CeilingSynced,
    /// A promise waits until the disk has the register that it reports.
    RegisterSynced,
    /// A node that stops saves its promises before it lowers its ceiling.
    SavedAtStop,
}

/// A node's promises in memory, and what it knows about its disk.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub struct Memory {
    /// The registers whose promise the store lacks. Invariant: no promise is above the ceiling, and
    /// the store has the rest of each register, or no register if nothing was accepted.
    registers: BTreeMap<(u64, kv::Key), Register>,
    bytes: usize,
    /// The store's ceiling, or the lowest ballot until it has one. `None` saves every promise.
    ceiling: Option<Ballot>,
    doublings: u32,
    fence: Ballot,
    is_stopping: bool,
    /// The saves for which a `Synced` is on its way, and the later ones.
    unsynced: [Saves; 2],
    without: Option<Rule>,
}

/// The rows that some saves have changed.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Saves {
    /// The positions of the registers that have accepted.
    positions: BTreeSet<u64>,
    has_others: bool,
}

impl Memory {
    /// Returns the memory of a node that starts from this store.
    pub(crate) fn start(store: &impl Store<Key, Row>, without: Option<Rule>) -> Self {
        let ceiling = Self::ceiling_in(|key| store.get(key));
        Memory { ceiling, fence: ceiling.unwrap_or_default(), without, ..Memory::default() }
    }

    /// Returns the ceiling in the store from which `row` reads.
    pub fn ceiling_in(row: impl FnOnce(&Key) -> Option<Row>) -> Option<Ballot> {
        if let Row::Floors(floors) = row(&CEILING)? { Some(floors.ballot) } else { None }
    }

    /// Returns the ballot at or above every promise that a crash has lost.
    pub fn fence(&self) -> Ballot {
        self.fence
    }

    /// Returns a register, if its promise is only in memory.
    pub fn register(&self, at: u64, key: &kv::Key) -> Option<&Register> {
        self.registers.get(&(at, key.clone()))
    }

    /// Returns a summary that is cheap to hash, or `None` if the node saves every promise.
    pub fn summary(&self) -> Option<(Ballot, usize)> {
        Some((self.ceiling?, self.bytes))
    }

    /// Returns the highest ballot that a register may have promised, as `rule` sees it.
    pub(super) fn bound(&self, register: &Register, rule: Rule) -> Ballot {
        if self.keeps(rule) { register.promised.max(self.fence) } else { register.promised }
    }

    /// Returns a key's register, and whether it is missing.
    pub(super) fn find<'a, S: Store<Key, Row>>(
        &'a self,
        state: &NodeState<S>,
        at: u64,
        key: &kv::Key,
    ) -> (Cow<'a, Register>, bool) {
        if let Some(register) = self.register(at, key) {
            return (Cow::Borrowed(register), false);
        }
        let (register, is_missing) = state.find(at, key);
        (Cow::Owned(register), is_missing)
    }

    /// Lets promises stay in memory from now on. The saves so far were not tracked.
    pub(crate) fn enable(&mut self) {
        if self.ceiling.is_none() {
            self.set_ceiling(Ballot::default());
        }
    }

    fn set_ceiling(&mut self, ballot: Ballot) {
        self.ceiling = Some(ballot);
        if self.keeps(Rule::CeilingSynced) {
            self.note_save();
        }
    }

    /// Records a register with a new promise. `was_missing` is the result of [`find`](Self::find).
    pub(super) fn promise<S: Store<Key, Row>, M: Mechanisms>(
        &mut self,
        state: &mut Cow<'_, NodeState<S>>,
        (at, key): (u64, kv::Key),
        (register, was_missing): (Register, bool),
        out: &mut Out<RingActor<S, M>>,
    ) {
        // An empty register in the store exempts ballots from the floor, and so has to be current.
        let is_stored_empty = register.accepted == Ballot::default()
            && !was_missing
            && self.register(at, &key).is_none();
        let Some(ceiling) = self.ceiling.filter(|_| !is_stored_empty && !self.is_stopping) else {
            let state = state.to_mut();
            replace(&mut state.store, at, key, register.is_tombstone(), register);
            self.note_save();
            return out.save(state.store.clone());
        };
        if ceiling < register.promised {
            self.raise_ceiling(state.to_mut(), register.promised, out);
        }
        self.bytes += bytes(&key, &register);
        if let Some(old) = self.registers.insert((at, key.clone()), register) {
            self.bytes -= bytes(&key, &old);
        }
        if self.bytes >= MAX_BYTES {
            self.write_back(state, out);
        }
    }

    fn raise_ceiling<S: Store<Key, Row>, M: Mechanisms>(
        &mut self,
        state: &mut NodeState<S>,
        Ballot { epoch, n, .. }: Ballot,
        out: &mut Out<RingActor<S, M>>,
    ) {
        let ballot = Ballot { epoch, n: n + (MIN_MARGIN << self.doublings), ..Ballot::default() };
        self.doublings = MAX_MARGIN_DOUBLINGS.min(self.doublings + 1);
        self.save_ceiling(state, ballot, out);
    }

    fn save_ceiling<S: Store<Key, Row>, M: Mechanisms>(
        &mut self,
        state: &mut NodeState<S>,
        ballot: Ballot,
        out: &mut Out<RingActor<S, M>>,
    ) {
        self.set_ceiling(ballot);
        state.store.put(CEILING, Row::Floors(Floors { ballot, version: 0 }));
        out.save(state.store.clone());
    }

    /// Saves all promises, now and from now on, and lowers the ceiling to the fence.
    pub(crate) fn on_stopping<S: Store<Key, Row>, M: Mechanisms>(
        &mut self,
        state: &mut Cow<'_, NodeState<S>>,
        out: &mut Out<RingActor<S, M>>,
    ) {
        self.is_stopping = true;
        if self.keeps(Rule::SavedAtStop) {
            self.write_back(state, out);
        }
        if self.ceiling > Some(self.fence) {
            self.save_ceiling(state.to_mut(), self.fence, out);
        }
    }

    pub(super) fn halve_margin(&mut self) {
        self.doublings = self.doublings.saturating_sub(1);
    }

    /// Forgets the promise of a register that has accepted, and that is about to be saved.
    pub(super) fn accept(&mut self, at: u64, key: &kv::Key) {
        if let Some(old) = self.registers.remove(&(at, key.clone())) {
            self.bytes -= bytes(key, &old);
        }
        if self.unsynced[1].positions.len() >= MAX_UNSYNCED {
            self.note_save();
        } else if self.ceiling.is_some() && self.keeps(Rule::RegisterSynced) {
            self.unsynced[1].positions.insert(at);
        }
    }

    /// Writes all promises to the store.
    pub(super) fn write_back<S: Store<Key, Row>, M: Mechanisms>(
        &mut self,
        state: &mut Cow<'_, NodeState<S>>,
        out: &mut Out<RingActor<S, M>>,
    ) {
        if self.registers.is_empty() {
            return;
        }
        let state = state.to_mut();
        for ((at, key), register) in std::mem::take(&mut self.registers) {
            replace(&mut state.store, at, key, register.is_tombstone(), register);
        }
        self.bytes = 0;
        self.note_save();
        out.save(state.store.clone());
    }

    /// Notes a save that may have changed any row.
    pub(crate) fn note_save(&mut self) {
        self.unsynced[1].has_others = self.ceiling.is_some();
    }

    /// Tells whether the disk has all that a promise reports about the key at this position.
    pub(crate) fn is_synced(&self, at: u64) -> bool {
        self.unsynced.iter().all(|saves| !saves.has_others && !saves.positions.contains(&at))
    }

    /// Returns whether the node has to send itself a `Synced` now. At most one is on its way.
    pub(crate) fn awaits_sync(&mut self) -> bool {
        let is_due = self.unsynced[0] == Saves::default() && self.unsynced[1] != Saves::default();
        if is_due {
            self.unsynced.swap(0, 1);
        }
        is_due
    }

    pub(crate) fn on_synced(&mut self) {
        self.unsynced[0] = Saves::default();
    }

    fn keeps(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

fn bytes(key: &kv::Key, register: &Register) -> usize {
    OVERHEAD + key.len() + register.content.bytes()
}

#[cfg(test)]
mod tests;
