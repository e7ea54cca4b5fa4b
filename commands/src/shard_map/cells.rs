//! Answers questions about all keys, by looking at one of each kind.
//!
//! A *cell* is a set of keys that no rule tells apart. Some cells have no keys: a prefix with a
//! hash tag allows only one slot. So a chain may be said to own keys that cannot exist.

use super::{Base, MAX_RULES, Rule, SLOTS, Selection, ShardMap, follow};
use crate::limits::DATABASES;
use std::collections::BTreeSet;

/// How many names are tried for each database and prefix. Fewer would miss single slots.
const TRIES: u32 = 200_000;

#[derive(Clone, Copy)]
struct Cell<'a> {
    db: u8,
    /// The longest prefix of any rule that its keys start with.
    prefix: &'a [u8],
    slots: (u16, u16),
    /// The chain of its keys before any rule.
    first: u32,
}

impl Cell<'_> {
    fn is_in(&self, keys: &Selection) -> bool {
        keys.matches(self.db, self.prefix, &mut || self.slots.0)
    }

    fn owner(&self, rules: &[Rule]) -> u32 {
        follow(rules, self.first, |keys| self.is_in(keys))
    }
}

/// Lists the cells that these selections make.
fn cells<'a>(
    base: Base,
    selections: impl Iterator<Item = &'a Selection>,
) -> impl Iterator<Item = Cell<'a>> {
    let (mut prefixes, mut starts) = (BTreeSet::from([&[][..]]), BTreeSet::from([0, SLOTS]));
    for Selection { prefix, slots, .. } in selections {
        prefixes.insert(prefix);
        starts.extend([slots.0, slots.1 + 1]);
    }
    let is_by_hash = base.placement().is_some();
    if !is_by_hash {
        let start = |chain: u32| (chain * u32::from(SLOTS)).div_ceil(base.chains) as u16;
        starts.extend((0..base.chains).map(start));
    }
    let mut kinds = Vec::new();
    for (&first, &next) in starts.iter().zip(starts.iter().skip(1)) {
        let only = base.chain_of_slot(first);
        let chains = if is_by_hash { 0..base.chains } else { only..only + 1 };
        kinds.extend(chains.map(|chain| ((first, next - 1), chain)));
    }
    let names =
        Vec::from_iter((0..DATABASES).flat_map(|db| prefixes.iter().map(move |it| (db, *it))));
    kinds.into_iter().flat_map(move |(slots, first)| {
        names.clone().into_iter().map(move |(db, prefix)| Cell { db, prefix, slots, first })
    })
}

impl ShardMap {
    fn cells<'a>(&'a self, also: &'a [Rule]) -> impl Iterator<Item = Cell<'a>> {
        cells(self.base, self.rules.iter().chain(also).map(|rule| &rule.keys))
    }

    /// Lists the chains that have some of these keys.
    pub fn owners(&self, keys: &Selection) -> BTreeSet<u32> {
        let all = cells(self.base, self.rules.iter().map(|rule| &rule.keys).chain([keys]));
        all.filter(|cell| cell.is_in(keys)).map(|cell| cell.owner(&self.rules)).collect()
    }

    /// Returns the map after a move, or `None` if it would have more than [`MAX_RULES`] rules. A
    /// move that reverses an earlier one takes that one's rule away.
    pub fn after_move(&self, number: u32, keys: &Selection, from: u32, to: u32) -> Option<Self> {
        let is_last = self.owners(keys).iter().all(|owner| [from, to].contains(owner));
        let mut rules = self.rules.clone();
        rules.retain(|rule| !is_last || !keys.includes(&rule.keys));
        rules.push(Rule { keys: keys.clone(), from: (!is_last).then_some(from), to });
        let mut map = ShardMap { number, rules, ..self.clone() };
        let earlier = &map.rules[..map.rules.len() - 1];
        if map.cells(&[]).all(|cell| !cell.is_in(keys) || cell.owner(earlier) == to) {
            map.rules.pop();
        }
        let mut owners = [const { BTreeSet::new() }; DATABASES as usize];
        for cell in map.cells(&[]) {
            owners[usize::from(cell.db)].insert(cell.owner(&map.rules));
        }
        map.sole_owners =
            owners.each_ref().map(|all| all.first().copied().filter(|_| all.len() == 1));
        map.active = Vec::from_iter(BTreeSet::from_iter(owners.into_iter().flatten().chain([0])));
        (map.rules.len() <= MAX_RULES).then_some(map)
    }

    /// Says whether a chain has keys by this map that it lacks by another.
    pub fn gives_more_than(&self, other: &ShardMap, chain: u32) -> bool {
        let is_lost =
            |cell: Cell| cell.owner(&self.rules) == chain && cell.owner(&other.rules) != chain;
        self.cells(&other.rules).any(is_lost)
    }

    /// Lists the ranges of slots in order, each as its first slot, its last slot and its chain.
    /// Returns `None` if the keys of some slot are in several chains.
    pub fn slot_ranges(&self) -> Option<Vec<(u16, u16, u32)>> {
        let mut ranges = Vec::<(u16, u16, u32)>::new();
        for cell in self.cells(&[]) {
            let ((first, last), owner) = (cell.slots, cell.owner(&self.rules));
            match ranges.last_mut() {
                Some((_, end, chain)) if *chain == owner => *end = last,
                Some((_, end, _)) if *end == last => return None,
                _ => ranges.push((first, last, owner)),
            }
        }
        Some(ranges)
    }

    /// Finds a database and a key that belong to a chain. Each chain gets another key.
    pub fn key_in(&self, chain: u32) -> Option<(u8, Vec<u8>)> {
        let own = self.cells(&[]).filter(|cell| cell.owner(&self.rules) == chain);
        BTreeSet::from_iter(own.map(|cell| (cell.db, cell.prefix))).into_iter().find_map(
            |(db, prefix)| {
                let keys =
                    (0..TRIES).map(|it| [prefix, format!("{chain}-{it}").as_bytes()].concat());
                keys.map(|key| (db, key)).find(|(db, key)| self.place(*db, key) == chain)
            },
        )
    }
}
