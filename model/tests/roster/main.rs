//! Models of the decisions in [`chainring_model::roster`], with a mutant for each rule.
//!
//! Replication and consensus are atomic steps here. `chainring check` model-checks them message by
//! message.

mod founding;
mod removal;

use chainring_model::roster::{self, Entry};
use stateright::{Checker, HasDiscoveries, Model};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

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

/// Searches every state, asserts all properties, and returns the number of states.
fn prove<M>(model: M) -> usize
where
    M: Model<State: Clone + Debug + Hash + PartialEq + Send + Sync> + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq,
{
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    checker.assert_properties();
    println!("{} steps, to a depth of {}", checker.state_count(), checker.max_depth());
    checker.unique_state_count()
}

/// Returns whether some execution of the model violates `property`.
fn violates<M>(model: M, property: &'static str) -> bool
where
    M: Model<State: Clone + Debug + Hash + PartialEq + Send + Sync> + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq,
{
    let until = HasDiscoveries::AnyOf([property].into());
    model.checker().finish_when(until).spawn_bfs().join().discovery(property).is_some()
}
