//! A map and a set for a handful of entries, as sorted vectors.
//!
//! The checker is compiled once for each family of actors, and a B-tree is over 10 kB of machine
//! code for each type of entry. These types iterate, hash and print like `BTreeMap` and `BTreeSet`.

use std::fmt::{self, Debug, Formatter};
use std::ops::Deref;

/// A map whose entries are sorted by key.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) struct VecMap<K, V>(Vec<(K, V)>);

/// A set whose members are sorted.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) struct VecSet<T>(Vec<T>);

impl<K, V> VecMap<K, V> {
    pub fn new() -> Self {
        VecMap(Vec::new())
    }
}

impl<K: Ord, V> VecMap<K, V> {
    fn find(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(key))
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.find(key).ok().map(|index| &self.0[index].1)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.find(key).ok().map(|index| &mut self.0[index].1)
    }

    pub fn insert(&mut self, key: K, value: V) {
        match self.find(&key) {
            Ok(index) => self.0[index].1 = value,
            Err(index) => self.0.insert(index, (key, value)),
        }
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.find(key).ok().map(|index| self.0.remove(index).1)
    }

    pub fn retain(&mut self, keep: impl FnMut(&(K, V)) -> bool) {
        self.0.retain(keep);
    }
}

impl<T: Ord> VecSet<T> {
    pub fn new() -> Self {
        VecSet(Vec::new())
    }

    pub fn insert(&mut self, member: T) {
        if let Err(index) = self.0.binary_search(&member) {
            self.0.insert(index, member);
        }
    }

    pub fn remove(&mut self, member: &T) -> bool {
        self.0.binary_search(member).map(|index| self.0.remove(index)).is_ok()
    }

    pub fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        self.0.retain(keep);
    }
}

/// Sorts a short slice stably, with a fraction of the machine code of [`slice::sort_by_key`].
pub(crate) fn insertion_sort<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    for mut index in 1..items.len() {
        while index > 0 && key(&items[index]) < key(&items[index - 1]) {
            items.swap(index - 1, index);
            index -= 1;
        }
    }
}

impl<K, V> Default for VecMap<K, V> {
    fn default() -> Self {
        VecMap::new()
    }
}

impl<T: Ord> Default for VecSet<T> {
    fn default() -> Self {
        VecSet::new()
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for VecMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = VecMap::new();
        entries.into_iter().for_each(|(key, value)| map.insert(key, value));
        map
    }
}

impl<T: Ord> Extend<T> for VecSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, members: I) {
        members.into_iter().for_each(|member| self.insert(member));
    }
}

impl<K, V> Deref for VecMap<K, V> {
    type Target = [(K, V)];

    fn deref(&self) -> &[(K, V)] {
        &self.0
    }
}

impl<T> Deref for VecSet<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<K: Debug, V: Debug> Debug for VecMap<K, V> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter().map(|(key, value)| (key, value))).finish()
    }
}

impl<T: Debug> Debug for VecSet<T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeMap, BTreeSet};

    #[test]
    fn they_agree_with_the_standard_library() {
        let (mut map, mut set) = (VecMap::new(), VecSet::new());
        let (mut tree_map, mut tree_set, mut pairs) = (BTreeMap::new(), BTreeSet::new(), vec![]);
        for value in 0..300 {
            let (key, gone) = (value * value % 13, value * 5 % 11);
            map.insert(key, value);
            tree_map.insert(key, value);
            set.insert(key);
            tree_set.insert(key);
            assert_eq!(map.remove(&gone), tree_map.remove(&gone));
            assert_eq!(set.remove(&gone), tree_set.remove(&gone));
            assert_eq!(format!("{map:?} {set:?}"), format!("{tree_map:?} {tree_set:?}"));
            pairs.push((key, value));
        }
        let collected = VecMap::from_iter(pairs.clone());
        assert_eq!(format!("{collected:?}"), format!("{:?}", BTreeMap::from_iter(pairs.clone())));
        insertion_sort(&mut pairs, |(key, _)| *key);
        assert!(pairs.is_sorted(), "equal keys keep their order");
    }
}
