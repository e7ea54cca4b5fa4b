//! One state of a chain or a ring in the terms of its specification: roles, logs and values.
//!
//! The explorer draws this. It changes with the specifications, and is not a stable API.

mod chain;
mod ring;
mod specification;

pub use specification::of_specification;
pub(crate) use {chain::of_chain, ring::of_ring};

use stateright::actor::Id;

/// A state of a chain or a ring.
#[derive(Clone, Debug, Default)]
pub struct Overview {
    /// The newest decided view, in words.
    pub view: String,
    /// The replicas. The members of a chain come first, from head to tail.
    pub nodes: Vec<Node>,
    /// The key that a ring's nodes are shown with, and its position.
    pub key: Option<(String, u64)>,
    /// What gateways and coordinators are waiting for, each with its name.
    pub others: Vec<(String, String)>,
}

/// A replica. One that has crashed is shown as its disk has it.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The actor's name, such as `r0`.
    pub name: String,
    /// The role in the newest decided view.
    pub role: &'static str,
    /// The role in the node's own view.
    pub believed_role: &'static str,
    /// Whether the newest view has the node in the chain, or among the key's replicas.
    pub is_replica: bool,
    /// Whether the node has crashed and not restarted.
    pub is_down: bool,
    /// The position of the node's token, if it is on a ring.
    pub token: Option<u64>,
    /// The stored values, such as `x = 1`.
    pub values: String,
    /// The log of a chain's replica, without the committed entries that it no longer retains.
    pub log: Vec<LogEntry>,
    /// Fields of the specification, with their values.
    pub fields: Vec<(&'static str, String)>,
    /// Conditions that hold of the node, such as `in doubt`.
    pub flags: Vec<&'static str>,
}

/// An entry of a log.
#[derive(Clone, Debug, PartialEq)]
pub struct LogEntry {
    /// The entry's index.
    pub index: u64,
    /// What the entry writes.
    pub text: String,
    /// `in memory`, `on disk` or `committed`.
    pub status: &'static str,
}

/// Lists the names of actors.
fn listed(ids: impl IntoIterator<Item = Id>, names: &[String]) -> String {
    let name = |id: Id| names.get(usize::from(id)).map_or("?", String::as_str);
    let names: Vec<_> = ids.into_iter().map(name).collect();
    if names.is_empty() { "none".to_string() } else { names.join(", ") }
}

/// Keeps the names of the conditions that hold.
fn holding(flags: &[(&'static str, bool)]) -> Vec<&'static str> {
    flags.iter().filter(|(_, holds)| *holds).map(|(name, _)| *name).collect()
}
