//! Which chain holds which key: the rule that the cluster was created with, and the moves since.
//!
//! **A [`ShardMap`] is a stored format**, in bincode's standard configuration.

mod cells;
#[cfg(test)]
mod tests;

use crate::codec::{from_bincode, to_bincode};
use crate::limits::DATABASES;
use crate::placement::{Placement, hash_tag};
use crc::{CRC_16_XMODEM, Crc};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The number of Redis's hash slots.
pub const SLOTS: u16 = 16_384;

/// The most rules in a map. Each run of commands decodes them, and each key is compared with them.
pub const MAX_RULES: usize = 128;

/// The longest prefix of a [`Selection`].
pub const PREFIX_BYTES: usize = 256;

/// The most chains that a cluster can be created with.
const MAX_CHAINS: u32 = 1 << 12;

/// Computes Redis's hash slot of a key.
pub fn slot(key: &[u8]) -> u16 {
    static CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_XMODEM);
    CRC.checksum(hash_tag(key)) % SLOTS
}

/// What decides a key's chain until the key is moved.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Hashing {
    /// The hash of the whole key.
    #[default]
    Key,
    /// The hash of its hash tag.
    Tag,
    /// Its slot. Each chain has one range of slots.
    Slot,
}

/// The placement that a cluster was created with. It never changes.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Base {
    /// The number of chains that the cluster was created with.
    pub chains: u32,
    /// How keys were spread over them.
    pub hashing: Hashing,
}

impl Base {
    /// The placement of a cluster that was created with one chain.
    pub const ONE: Base = Base { chains: 1, hashing: Hashing::Key };

    /// Returns the same rule in the form of release 0.1.9, which has none for slots or one chain.
    pub fn placement(self) -> Option<Placement> {
        let Base { chains, hashing } = self;
        let hash_tags = hashing == Hashing::Tag;
        (chains > 1 && hashing != Hashing::Slot).then_some(Placement { chains, hash_tags })
    }

    pub(crate) fn is_valid(self) -> bool {
        (1..=MAX_CHAINS).contains(&self.chains)
    }

    fn chain_of_slot(self, slot: u16) -> u32 {
        u32::from(slot) * self.chains / u32::from(SLOTS)
    }
}

impl From<Placement> for Base {
    fn from(Placement { chains, hash_tags }: Placement) -> Base {
        let hashing = if hash_tags && chains > 1 { Hashing::Tag } else { Hashing::Key };
        Base { chains: chains.max(1), hashing }
    }
}

/// The keys that a move names. A key has to meet all three conditions.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Selection {
    /// The database, or `None` for all.
    pub db: Option<u8>,
    /// What the key starts with.
    pub prefix: Vec<u8>,
    /// The first and the last slot.
    pub slots: (u16, u16),
}

impl Selection {
    /// Every key of every database.
    pub const ALL: Selection = Selection { db: None, prefix: Vec::new(), slots: (0, SLOTS - 1) };

    /// Says whether a key is selected.
    pub fn has(&self, db: u8, key: &[u8]) -> bool {
        self.matches(db, key, &mut || slot(key))
    }

    /// Says whether any key of a database is selected.
    pub fn has_some_of(&self, db: u8) -> bool {
        self.db.is_none_or(|own| own == db)
    }

    /// Says whether every key of a database is selected.
    pub fn has_all_of(&self, db: u8) -> bool {
        self.has_some_of(db) && self.prefix.is_empty() && self.has_all_slots()
    }

    /// Says whether only the slot of a key matters.
    pub fn is_of_slots(&self) -> bool {
        self.db.is_none() && self.prefix.is_empty()
    }

    /// Says whether the fields are within their bounds.
    pub fn is_valid(&self) -> bool {
        let (first, last) = self.slots;
        self.db.is_none_or(|db| db < DATABASES)
            && self.prefix.len() <= PREFIX_BYTES
            && (first..SLOTS).contains(&last)
    }

    fn has_all_slots(&self) -> bool {
        self.slots == Selection::ALL.slots
    }

    fn matches(&self, db: u8, key: &[u8], slot: &mut impl FnMut() -> u16) -> bool {
        self.has_some_of(db)
            && key.starts_with(&self.prefix)
            && (self.has_all_slots() || (self.slots.0..=self.slots.1).contains(&slot()))
    }

    fn includes(&self, other: &Selection) -> bool {
        (self.db.is_none() || self.db == other.db)
            && other.prefix.starts_with(&self.prefix)
            && self.slots.0 <= other.slots.0
            && other.slots.1 <= self.slots.1
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Selection { db, prefix, slots: (first, last) } = self;
        let parts = [
            db.map(|db| format!("database {db}")),
            (!prefix.is_empty()).then(|| format!("prefix \"{}\"", prefix.escape_ascii())),
            (!self.has_all_slots()).then(|| format!("slots {first}-{last}")),
        ];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        if parts.is_empty() { f.write_str("all keys") } else { f.write_str(&parts.join(", ")) }
    }
}

/// Sends some keys to another chain than the earlier rules do. Chains are numbered from 0.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Rule {
    /// The keys.
    pub keys: Selection,
    /// Limits the rule to the keys that the earlier rules give to this chain.
    pub from: Option<u32>,
    /// Their chain.
    pub to: u32,
}

/// The chain of every key.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct ShardMap {
    /// The number of the move that made this map, or 0. A map with a higher number is newer.
    pub number: u32,
    base: Base,
    rules: Vec<Rule>,
    /// For each database, the chain that has all of it, if there is one.
    sole_owners: [Option<u32>; DATABASES as usize],
    active: Vec<u32>,
}

impl ShardMap {
    /// Creates the map of a cluster in which nothing has moved.
    pub fn new(base: Base) -> ShardMap {
        let sole_owners = [(base.chains == 1).then_some(0); DATABASES as usize];
        let active = (0..base.chains).collect();
        ShardMap { number: 0, base, rules: Vec::new(), sole_owners, active }
    }

    /// Returns the placement that the cluster was created with.
    pub fn base(&self) -> Base {
        self.base
    }

    /// Returns the rules, which apply in this order.
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Returns the chain of a key.
    #[inline]
    pub fn place(&self, db: u8, key: &[u8]) -> u32 {
        self.sole_owner(db).unwrap_or_else(|| self.place_by_rules(db, key))
    }

    /// Returns the chain that has all keys of a database, if there is one.
    #[inline]
    pub fn sole_owner(&self, db: u8) -> Option<u32> {
        *self.sole_owners.get(usize::from(db))?
    }

    /// Lists the chains that may have keys, in order. These also hold the functions and the setting
    /// `notify-keyspace-events`. Chain 0 is always among them.
    pub fn active(&self) -> &[u32] {
        &self.active
    }

    /// Lists the chains that may have keys of a database, or of any.
    pub fn chains_of(&self, db: Option<u8>) -> Vec<u32> {
        db.and_then(|db| self.sole_owner(db)).map_or_else(|| self.active.clone(), |it| vec![it])
    }

    /// Encodes the map.
    pub fn encode(&self) -> Vec<u8> {
        to_bincode(self)
    }

    /// Decodes a map.
    pub fn decode(bytes: &[u8]) -> Option<ShardMap> {
        from_bincode(bytes).filter(ShardMap::is_valid)
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.base.is_valid()
            && self.active.first() == Some(&0)
            && self.rules.len() <= MAX_RULES
            && self.rules.iter().all(|rule| rule.keys.is_valid())
    }

    fn place_by_rules(&self, db: u8, key: &[u8]) -> u32 {
        let mut known = None;
        let slot = &mut || *known.get_or_insert_with(|| slot(key));
        let first = match self.base.placement() {
            Some(placement) => placement.place(key),
            None if self.base.chains == 1 => 0,
            None => self.base.chain_of_slot(slot()),
        };
        follow(&self.rules, first, |keys| keys.matches(db, key, slot))
    }
}

/// Applies the rules to a key that starts in the chain `first`.
fn follow(rules: &[Rule], first: u32, mut matches: impl FnMut(&Selection) -> bool) -> u32 {
    rules.iter().fold(first, |chain, rule| {
        let applies = rule.from.is_none_or(|from| from == chain) && matches(&rule.keys);
        if applies { rule.to } else { chain }
    })
}
