//! Decides which tracking client must drop which keys, and after which of its replies.
//!
//! A read's reply and the commits of the log reach a node by different ways, in any order. Three
//! rules keep a stale value from staying in a cache:
//!
//! 1. A key is remembered before its read is sent. A write that the read misses commits later, and
//!    so finds the key. A script's keys come with its own log entry, before all later writes.
//! 2. An invalidation waits for the reply to the last read that it covers. Otherwise the client
//!    would cache that reply when its key is already forgotten.
//! 3. If a commit may have been missed, the caller closes the connections or empties the caches.

use crate::resp::pushes::Keys;
use chainring_commands::Bytes;
use chainring_commands::tracking::Change;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};

/// The memory of a remembered key besides its name.
const OVERHEAD: usize = 96;

/// Takes a tracker, how many replies it must have been sent, and the keys that it must then drop.
pub(super) type Tell<'a> = &'a mut dyn FnMut(u64, u64, Keys);

#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// For each tracker, the number of replies up to its last read.
    trackers: BTreeMap<u64, u64>,
    /// The prefixes of each tracker in broadcast mode. None of them starts with another.
    prefixes: BTreeMap<u64, BTreeSet<Bytes>>,
    /// The inverse of `prefixes`: the trackers of each prefix, of which there is at least one.
    by_prefix: BTreeMap<Bytes, BTreeSet<u64>>,
    /// The number of replies up to the last read, by key and tracker. The rows of a tracker that
    /// has left stay until they are invalidated or evicted, so that leaving is quick.
    keys: BTreeMap<(Bytes, u64), u64>,
    /// The number of different keys, and the memory of their rows.
    names: usize,
    bytes: usize,
    /// The row that was evicted last.
    hand: (Bytes, u64),
}

impl Table {
    /// Adds a tracker, or replaces its prefixes. One with prefixes is in broadcast mode.
    pub fn enter(&mut self, tracker: u64, prefixes: &BTreeSet<Bytes>) {
        self.trackers.entry(tracker).or_default();
        if !prefixes.is_empty() {
            self.remove_prefixes(tracker);
            self.prefixes.insert(tracker, prefixes.clone());
            for prefix in prefixes {
                self.by_prefix.entry(prefix.clone()).or_default().insert(tracker);
            }
        }
    }

    pub fn leave(&mut self, tracker: u64) {
        self.trackers.remove(&tracker);
        self.remove_prefixes(tracker);
        if self.trackers.is_empty() {
            *self = Table::default();
        }
    }

    /// Remembers the keys of a read, whose reply has the number `reply`, counted from 0.
    pub fn read(&mut self, tracker: u64, reply: u64, keys: &[&[u8]]) {
        let Some(replies) = self.trackers.get_mut(&tracker) else { return };
        *replies = (reply + 1).max(*replies);
        if self.prefixes.contains_key(&tracker) {
            return;
        }
        for key in keys.iter().map(|key| Bytes::from(*key)) {
            self.names += usize::from(!self.has(&key));
            let replies = self.keys.entry((key, tracker)).or_insert_with_key(|(key, _)| {
                self.bytes += key.len() + OVERHEAD;
                0
            });
            *replies = (reply + 1).max(*replies);
        }
    }

    /// Invalidates keys in turn, until the rest takes at most `bytes`.
    pub fn evict(&mut self, bytes: usize, tell: Tell) {
        while self.bytes > bytes
            && let Some((row, _)) = self.keys.range(&self.hand..).chain(&self.keys).next()
        {
            self.hand = row.clone();
            self.invalidate(self.hand.clone(), tell);
        }
    }

    /// Handles the changes of committed entries, in the order of their log.
    pub fn apply(&mut self, changes: &[Change], tell: Tell) {
        for change in changes {
            match change {
                Change::Read { tracker, reply, key: Some(key) } => {
                    self.read(*tracker, *reply, &[key]);
                }
                Change::Read { tracker, reply, key: None } => tell(*tracker, reply + 1, None),
                Change::Key { key, writer } => self.change(key, &|it| it == key, *writer, tell),
                Change::Start(start) => self.change(start, &|it| it.starts_with(start), 0, tell),
                Change::All => {
                    (self.keys, self.names, self.bytes) = Default::default();
                    self.trackers.iter().for_each(|(it, replies)| tell(*it, *replies, None));
                }
            }
        }
        for tracker in self.audience(changes) {
            let tell = |keys| tell(tracker, self.trackers[&tracker], keys);
            broadcast(changes, tracker, &self.prefixes[&tracker]).into_iter().for_each(tell);
        }
    }

    /// Invalidates all keys of a tracker at once, and again after the reads that are in flight.
    pub fn empty_cache(&self, tracker: u64, tell: Tell) {
        tell(tracker, 0, None);
        if let Some(replies @ 1..) = self.trackers.get(&tracker) {
            tell(tracker, *replies, None);
        }
    }

    /// Does that for all trackers, and forgets their keys.
    pub fn empty_caches(&mut self, tell: Tell) {
        (self.keys, self.names, self.bytes) = Default::default();
        self.trackers.keys().for_each(|tracker| self.empty_cache(*tracker, tell));
    }

    /// Counts the trackers, the different keys, the keys of all trackers, and the prefixes.
    pub fn totals(&self) -> [usize; 4] {
        [self.trackers.len(), self.names, self.keys.len(), self.by_prefix.len()]
    }

    /// Returns the trackers in broadcast mode that these changes may concern.
    fn audience(&self, changes: &[Change]) -> BTreeSet<u64> {
        let mut prefixes = BTreeSet::new();
        for change in changes {
            let mut rest = match change {
                Change::Key { key, .. } => Some(&key[..]),
                Change::Start(_) => return self.prefixes.keys().copied().collect(),
                Change::Read { .. } | Change::All => None,
            };
            // Each prefix of `key` is also a prefix of the nearest entry at or below `key`.
            while let Some(key) = rest
                && let Some((nearest, _)) =
                    self.by_prefix.range::<[u8], _>((Unbounded, Included(key))).next_back()
            {
                let common = key.iter().zip(&nearest[..]).take_while(|(a, b)| a == b).count();
                let is_prefix = common == nearest.len();
                prefixes.extend(is_prefix.then_some(nearest));
                rest = common.checked_sub(is_prefix.into()).map(|length| &key[..length]);
            }
        }
        prefixes.into_iter().flat_map(|prefix| &self.by_prefix[prefix]).copied().collect()
    }

    fn remove_prefixes(&mut self, tracker: u64) {
        for prefix in self.prefixes.remove(&tracker).unwrap_or_default() {
            if let Entry::Occupied(mut trackers) = self.by_prefix.entry(prefix) {
                trackers.get_mut().remove(&tracker);
                if trackers.get().is_empty() {
                    trackers.remove();
                }
            }
        }
    }

    fn has(&self, key: &Bytes) -> bool {
        self.keys.range((key.clone(), 0)..).next().is_some_and(|((next, _), _)| next == key)
    }

    /// Invalidates the keys from `first` on while they pass `test`. `writer` goes on tracking them.
    fn change(&mut self, first: &Bytes, test: &dyn Fn(&Bytes) -> bool, writer: u64, tell: Tell) {
        let rows = self.keys.range((first.clone(), 0)..).map(|(row, _)| row);
        let rows = rows.take_while(|(key, _)| test(key)).filter(|(_, it)| *it != writer);
        for row in Vec::from_iter(rows.cloned()) {
            self.invalidate(row, tell);
        }
    }

    fn invalidate(&mut self, row: (Bytes, u64), tell: Tell) {
        let Some(replies) = self.keys.remove(&row) else { return };
        let (key, tracker) = row;
        self.bytes -= key.len() + OVERHEAD;
        self.names -= usize::from(!self.has(&key));
        tell(tracker, replies, Some(vec![key]));
    }
}

/// Returns the invalidations for a tracker in broadcast mode: one for each prefix with changes.
fn broadcast(changes: &[Change], tracker: u64, prefixes: &BTreeSet<Bytes>) -> Vec<Keys> {
    let mut by_prefix = BTreeMap::<_, Vec<_>>::new();
    for change in changes {
        match change {
            Change::Key { key, writer } if *writer != tracker => {
                let nearest = prefixes.range::<Bytes, _>((Unbounded, Included(key))).next_back();
                if let Some(prefix) = nearest.filter(|prefix| key.starts_with(prefix)) {
                    by_prefix.entry(prefix).or_default().push(key.clone());
                }
            }
            Change::Start(start) if prefixes.iter().any(|it| overlap(it, start)) => {
                return vec![None];
            }
            _ => {}
        }
    }
    by_prefix.into_values().map(Some).collect()
}

/// Returns whether a key can start with both prefixes.
pub(in crate::resp) fn overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

#[cfg(test)]
mod tests;
