//! Models of the decisions in [`chainring_model::roster`], with a mutant for each rule.
//!
//! Replication and consensus are atomic steps here. The protocols' own models check them message
//! by message.

mod founding;
mod removal;

use super::System;
use chainring_model::roster::{self, Entry};
use std::collections::BTreeSet;

pub(super) fn systems() -> Vec<System> {
    let mut all = vec![founding::system()];
    all.extend(removal::systems());
    all
}

/// An entry in a node list. The node's number is also its actors' id, and its address never
/// changes.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
struct Listed {
    number: u32,
    store: Option<u8>,
}

impl Entry for Listed {
    fn number(&self) -> u32 {
        self.number
    }

    fn replica_id(&self) -> u32 {
        self.number
    }

    fn moves(&self) -> u32 {
        0
    }

    fn has_store(&self) -> bool {
        self.store.is_some()
    }

    fn copy_addresses(&mut self, _: &Self) {}

    fn copy_store(&mut self, from: &Self) {
        self.store = from.store;
    }
}

#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
struct List {
    nodes: Vec<Listed>,
    removed: BTreeSet<u32>,
}

impl List {
    /// Returns the node list of a fresh cluster file, with `nodes` nodes and no store ids.
    fn of_file(nodes: u32) -> Self {
        let nodes = (0..nodes).map(|number| Listed { number, store: None }).collect();
        List { nodes, removed: BTreeSet::new() }
    }

    fn merge(&mut self, other: &List) {
        roster::merge((&mut self.nodes, &mut self.removed), (&other.nodes, &other.removed));
    }
}
