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
//! Releases below the feature level [`GROUPS`](crate::ring::wire::GROUPS) know no ceiling, and
//! would forget these promises. So a node saves each promise until its process has stored that
//! level, which keeps those releases from starting.

use super::{AcceptorState, Node, replace};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::limits::Limits;
use crate::ring::{Actor, Ballot, Floors, Key, Register, Row};
use crate::rule::{Keeps, Rule, Rules};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The key of the ceiling, whose row is a [`Row::Floors`]: the lowest ballot that the node takes
/// after its next start. The released `Key` cannot grow, and a replica has no other use for this.
const CEILING: Key = Key::Started;

/// The bytes that a promise in memory counts for, besides its key and its content.
const OVERHEAD: usize = 256;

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
    rules: Rules,
}

/// The rows that some saves have changed.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Saves {
    /// The positions of the registers that have accepted.
    positions: BTreeSet<u64>,
    has_others: bool,
}

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Lets promises stay in memory from now on, if the feature level allows it. The saves so far
    /// were not tracked.
    pub(super) fn on_level(&self, state: &mut Cow<'_, AcceptorState<S>>, level: u32) {
        if state.memory.ceiling.is_none() && self.allows_memory(level) {
            state.to_mut().memory.set_ceiling(Ballot::default());
        }
    }

    /// Notes that the disk has the saves that came before the node sent itself this message.
    pub(super) fn on_synced(&self, id: Id, state: &mut Cow<'_, AcceptorState<S>>, src: Id) {
        if src == id && state.memory.unsynced[0] != Saves::default() {
            state.to_mut().memory.unsynced[0] = Saves::default();
        }
    }

    /// Saves all promises, now and from now on, and lowers the ceiling to the fence.
    pub(super) fn on_stopping(
        &self,
        state: &mut Cow<'_, AcceptorState<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.memory.is_stopping {
            return;
        }
        let state = state.to_mut();
        state.memory.is_stopping = true;
        if self.keeps(Rule::SavedAtStop) && !state.memory.registers.is_empty() {
            state.save_promises(out);
        }
        if state.memory.ceiling > Some(state.memory.fence) {
            state.save_ceiling(state.memory.fence, out);
        }
    }

    /// Records a register with a new promise. `was_missing` says that the node had none for the
    /// key.
    pub(super) fn promise(
        &self,
        state: &mut AcceptorState<S>,
        at: u64,
        key: kv::Key,
        register: Register,
        was_missing: bool,
        out: &mut Out<Actor<S, M>>,
    ) {
        let memory = &mut state.memory;
        // An empty register in the store exempts ballots from the floor, and so has to be current.
        let is_stored_empty = register.accepted == Ballot::default()
            && !was_missing
            && memory.register(at, &key).is_none();
        let Some(ceiling) = memory.ceiling.filter(|_| !is_stored_empty && !memory.is_stopping)
        else {
            replace(&mut state.store, at, key, register.is_tombstone(), register);
            memory.note_save();
            return out.save(state.store.clone());
        };
        if ceiling < register.promised {
            self.raise_ceiling(state, register.promised, out);
        }
        let memory = &mut state.memory;
        memory.bytes += bytes(&key, &register);
        if let Some(old) = memory.registers.insert((at, key.clone()), register) {
            memory.bytes -= bytes(&key, &old);
        }
        if memory.bytes >= self.limits.promised_bytes {
            state.save_promises(out);
        }
    }

    fn raise_ceiling(
        &self,
        state: &mut AcceptorState<S>,
        Ballot { epoch, n, .. }: Ballot,
        out: &mut Out<Actor<S, M>>,
    ) {
        let margin = self.limits.margin << state.memory.doublings;
        state.memory.doublings = self.limits.margin_doublings.min(state.memory.doublings + 1);
        state.save_ceiling(Ballot { epoch, n: n + margin, ..Ballot::default() }, out);
    }
}

/// Writes the promises in memory to the store, if there are any.
pub(super) fn write_back<S: Store<Key, Row>, M: Mechanisms>(
    state: &mut Cow<'_, AcceptorState<S>>,
    out: &mut Out<Actor<S, M>>,
) {
    if !state.memory.registers.is_empty() {
        state.to_mut().save_promises(out);
    }
}

/// Halves the distance between the next ceiling and its promise, unless that is the shortest.
pub(super) fn halve_margin<S: Clone>(state: &mut Cow<'_, AcceptorState<S>>) {
    if let Some(doublings) = state.memory.doublings.checked_sub(1) {
        state.to_mut().memory.doublings = doublings;
    }
}

impl<S: Store<Key, Row>> AcceptorState<S> {
    /// Returns a key's register with its newest promise, and whether it is missing.
    pub(super) fn find_promised(&self, at: u64, key: &kv::Key) -> (Cow<'_, Register>, bool) {
        if let Some(register) = self.memory.register(at, key) {
            return (Cow::Borrowed(register), false);
        }
        let (register, is_missing) = self.find(at, key);
        (Cow::Owned(register), is_missing)
    }

    fn save_promises<M: Mechanisms>(&mut self, out: &mut Out<Actor<S, M>>) {
        for ((at, key), register) in std::mem::take(&mut self.memory.registers) {
            replace(&mut self.store, at, key, register.is_tombstone(), register);
        }
        self.memory.bytes = 0;
        self.memory.note_save();
        out.save(self.store.clone());
    }

    fn save_ceiling<M: Mechanisms>(&mut self, ballot: Ballot, out: &mut Out<Actor<S, M>>) {
        self.memory.set_ceiling(ballot);
        self.store.put(CEILING, Row::Floors(Floors { ballot, version: 0 }));
        out.save(self.store.clone());
    }
}

impl Memory {
    /// Returns the memory of a node that starts from this store. Promises stay in it if the store
    /// has a ceiling, or if that `is_allowed` already.
    pub(super) fn start(store: &impl Store<Key, Row>, is_allowed: bool, rules: Rules) -> Self {
        let ceiling = Self::ceiling_in(|key| store.get(key)).or(is_allowed.then(Ballot::default));
        Memory { ceiling, fence: ceiling.unwrap_or_default(), rules, ..Memory::default() }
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
        if self.rules.keeps(rule) { register.promised.max(self.fence) } else { register.promised }
    }

    fn set_ceiling(&mut self, ballot: Ballot) {
        self.ceiling = Some(ballot);
        if self.rules.keeps(Rule::CeilingSynced) {
            self.note_save();
        }
    }

    /// Forgets the promise of a register that has accepted, and that is about to be saved.
    pub(super) fn accept(&mut self, at: u64, key: &kv::Key, limits: &Limits) {
        if let Some(old) = self.registers.remove(&(at, key.clone())) {
            self.bytes -= bytes(key, &old);
        }
        if self.unsynced[1].positions.len() >= limits.unsynced_registers {
            self.note_save();
        } else if self.ceiling.is_some() && self.rules.keeps(Rule::RegisterSynced) {
            self.unsynced[1].positions.insert(at);
        }
    }

    /// Notes a save that may have changed any row.
    pub(super) fn note_save(&mut self) {
        self.unsynced[1].has_others = self.ceiling.is_some();
    }

    /// Tells whether the disk is known to have all that a promise reports about the key at this
    /// position. A node that saves every promise does not keep track.
    pub(super) fn is_synced(&self, at: u64) -> bool {
        let is_untouched = |saves: &Saves| !saves.has_others && !saves.positions.contains(&at);
        self.ceiling.is_some() && self.unsynced.iter().all(is_untouched)
    }

    /// Returns whether the node has to send itself a `Synced` now. At most one is on its way.
    pub(super) fn awaits_sync(&self) -> bool {
        self.unsynced[0] == Saves::default() && self.unsynced[1] != Saves::default()
    }

    pub(super) fn begin_sync(&mut self) {
        self.unsynced.swap(0, 1);
    }
}

fn bytes(key: &kv::Key, register: &Register) -> usize {
    OVERHEAD + key.len() + register.content.bytes()
}

#[cfg(test)]
mod tests;
