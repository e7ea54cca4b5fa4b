//! Models of the decisions in [`chainring_model::roster`], with a mutant for each rule.
//!
//! Replication and consensus are atomic steps here. The protocols' own models check them message
//! by message.

mod founding;
mod lists;
mod numbers;
mod removal;
mod views;

use super::System;
use chainring_model::roster::{self, Entry};
use stateright::actor::Id;
use std::collections::BTreeSet;

pub(super) fn systems() -> Vec<System> {
    let mut all = vec![founding::system(), lists::system(), numbers::system()];
    all.extend(removal::systems());
    all.extend(views::systems());
    all
}

/// A set of up to five nodes, with one bit for each.
type Set = u8;

fn each(set: Set) -> impl Iterator<Item = usize> {
    (0..5).filter(move |node| set & 1 << node != 0)
}

fn ids<C: FromIterator<Id>>(set: Set) -> C {
    each(set).map(Id::from).collect()
}

/// An entry in a node list.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
struct Listed {
    number: u32,
    /// The id of the node's replica.
    id: u32,
    address: u8,
    moves: u32,
    store: Option<u8>,
}

impl Listed {
    fn new(number: u32, id: u32) -> Self {
        Listed { number, id, address: 0, moves: 0, store: None }
    }
}

impl Entry for Listed {
    fn number(&self) -> u32 {
        self.number
    }

    fn replica_id(&self) -> u32 {
        self.id
    }

    fn moves(&self) -> u32 {
        self.moves
    }

    fn has_store(&self) -> bool {
        self.store.is_some()
    }

    fn copy_addresses(&mut self, from: &Self) {
        (self.address, self.moves) = (from.address, from.moves);
    }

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
    /// Returns the node list of a fresh cluster file, with `nodes` nodes and no store ids. A node's
    /// number is also its actors' id.
    fn of_file(nodes: u32) -> Self {
        let nodes = (0..nodes).map(|number| Listed::new(number, number)).collect();
        List { nodes, removed: BTreeSet::new() }
    }

    fn merge(&mut self, other: &List) {
        roster::merge((&mut self.nodes, &mut self.removed), (&other.nodes, &other.removed));
    }
}
