//! Records how each added chain began, which decides its default of `min-copies`.
//!
//! A file that has a chain keeps that default when it forgets a first member. A file that learns of
//! the chain only afterwards would count too few first members, so it needs this record.

use super::Members;
use crate::config::default_copies;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A chain that was added to the cluster.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct AddedChain {
    id: u32,
    /// The highest replica id among its first members. It is higher for a later chain with this id.
    last_replica: u32,
    first_members: usize,
}

impl Members {
    /// Records the added chains by their listed first members. The record of a chain that has lost
    /// some is overridden by the record of any list that has had them all.
    pub(super) fn record_added_chains(&mut self) {
        let ids = self.nodes.iter().map(|node| node.chain).filter(|id| *id > self.first_chains());
        for id in BTreeSet::from_iter(ids) {
            let first = || self.nodes.iter().filter(|node| node.chain == id && !node.joins);
            if let Some(last_replica) = first().map(|node| node.replica).max() {
                self.record(AddedChain { id, last_replica, first_members: first().count() });
            }
        }
    }

    /// Sorts the records of a list that was read, and keeps one for each chain.
    pub(super) fn order_added_chains(&mut self) {
        for chain in std::mem::take(&mut self.added_chains) {
            self.record(chain);
        }
    }

    /// Takes the records of a list whose nodes have been merged into this one. A chain is left out
    /// if its node was, because that has the number of another node.
    pub(super) fn merge_added_chains(&mut self, other: &Members) {
        for chain in &other.added_chains {
            let lists = |list: &Members| list.replicas().any(|it| it == chain.last_replica);
            if !lists(other) || lists(self) || self.forgotten.contains(&chain.last_replica) {
                self.record(*chain);
            }
        }
    }

    /// Returns the default of `min-copies` with which an added chain began.
    pub(super) fn default_copies(&self, chain: u32) -> Option<usize> {
        let added = self.added_chains.iter().find(|added| added.id == chain)?;
        Some(default_copies(added.first_members))
    }

    fn record(&mut self, chain: AddedChain) {
        let rank = |it: &AddedChain| (it.last_replica, it.first_members);
        match self.added_chains.binary_search_by_key(&chain.id, |known| known.id) {
            Ok(at) if rank(&chain) > rank(&self.added_chains[at]) => self.added_chains[at] = chain,
            Ok(_) => {}
            Err(at) => self.added_chains.insert(at, chain),
        }
    }
}
