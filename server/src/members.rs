//! Which nodes a cluster has, and where they are, as its nodes tell each other.
//!
//! A cluster file says what was known when it was written. [`Members`] is the part of it that
//! changes, in a form that can be merged in any order: a node that is added stays until it is
//! forgotten, one that is forgotten stays so, and of two addresses the later one counts. Nodes
//! [exchange](Remote) it, keep it in their directories, and [apply](Members::apply) it to their
//! cluster files when they read them.
//!
//! From feature level 4 on, the cluster agrees on each addition or removal that a command tells a
//! running node, and on each removal in a file.
//!
//! This is only an address book. The views say which nodes hold data and which are coordinators.
//!
//! A node never writes its cluster file. It passes on a new or forgotten node that it reads there,
//! but ignores a file that removes a running or needed node. With a file that is older than itself,
//! it finds its entry in its directory or, at its first start, by asking the nodes in the file. A
//! start takes a second longer while any other node is down.

mod added_chains;
mod file;
pub(crate) mod remote;

pub use remote::Remote;
pub(crate) use remote::{Answer, Question};

use crate::config::{
    self, Addresses, Cluster, ClusterFile, GivenOut, NodeConfig, NodeTable, Protocol, Tuning,
};
use crate::files;
use added_chains::AddedChain;
use chainring_commands::internal::cold;
use chainring_model::internal::numbers;
use chainring_model::roster::{self, Entry, Objection};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64;

/// The file in a node's directory.
const FILE: &str = "members.toml";

/// Marks a node's directory until every other node has recorded its store.
#[doc(hidden)]
pub const UNCONFIRMED: &str = "unconfirmed";

/// How a node's refusal of a change begins if the voters have not decided. Another node may reach
/// them.
pub(crate) const NOT_AGREED: &str = "the cluster has not agreed on it";

/// What a node's refusal says of a new node whose number is too low. That is final.
pub(crate) const TOO_LATE: &str = "can no longer join";

/// The nodes of a cluster, as far as one program knows them.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Members {
    cluster: u64,
    /// The replicas of the nodes that are forgotten. Two copies of a file may give one number to
    /// two nodes, but not one replica.
    forgotten: BTreeSet<u32>,
    highest_ids: GivenOut,
    /// In the order of their numbers; none is forgotten.
    #[serde(default, rename = "node")]
    nodes: Vec<NodeTable>,
    /// In the order of their numbers. Releases before 0.1.11 ignore it.
    #[serde(default, rename = "added-chain", skip_serializing_if = "Vec::is_empty")]
    added_chains: Vec<AddedChain>,
}

impl Members {
    /// Returns the nodes of a parsed cluster file.
    pub fn of(cluster: &Cluster, tuning: &Tuning) -> Self {
        let table = |node| NodeTable::new(node, tuning.addresses(node));
        let mut nodes: Vec<_> = cluster.nodes.iter().map(table).collect();
        cold::sort_by_key(&mut nodes, |node| node.id);
        let mut members = Members {
            cluster: cluster.cluster,
            forgotten: BTreeSet::new(),
            highest_ids: cluster.given_out,
            nodes,
            added_chains: Vec::new(),
        };
        members.record_added_chains();
        members
    }

    /// Returns the nodes in the text of a cluster file.
    ///
    /// # Errors
    /// When the text is invalid.
    pub fn of_file(text: &str) -> Result<Self, String> {
        Ok(ClusterFile::parse(text.to_string()).map_err(said)?.members())
    }

    /// The identity of a node's store, if the node is known to have one.
    pub fn store_of(&self, node: &NodeConfig) -> Option<&str> {
        self.node(node.id).filter(|known| known.replica == node.replica)?.store.as_deref()
    }

    /// The addresses of the node of this number.
    pub fn addresses(&self, id: u32) -> Option<&Addresses> {
        self.node(id).map(|node| &node.addresses)
    }

    /// Returns the node of this number.
    #[doc(hidden)]
    pub fn config(&self, id: u32) -> Option<&NodeConfig> {
        self.node(id).map(|table| &table.node)
    }

    /// Whether this node is forgotten.
    pub fn has_forgotten(&self, node: &NodeConfig) -> bool {
        self.forgotten.contains(&node.replica)
    }

    /// Forgets a node for good.
    pub fn forget(&mut self, node: &NodeConfig) {
        self.forgotten.insert(node.replica);
        self.nodes.retain(|known| known.replica != node.replica);
    }

    /// Changes a node's addresses. In a merge they win over all that this list has seen.
    pub fn move_node(&mut self, id: u32, mut addresses: Addresses) {
        if let Some(known) = self.nodes.iter_mut().find(|known| known.id == id) {
            addresses.moves = known.addresses.moves.saturating_add(1);
            *known = NodeTable::new(&known.node, addresses);
        }
    }

    /// Merges another list into this one. On a tie this list's entry stays. A list of another
    /// cluster is ignored.
    pub fn merge(&mut self, other: &Members) {
        if other.cluster != self.cluster {
            return;
        }
        self.highest_ids = highest(self.highest_ids, other.highest_ids);
        roster::merge((&mut self.nodes, &mut self.forgotten), (&other.nodes, &other.forgotten));
        self.merge_added_chains(other);
    }

    /// Updates the text of a cluster file from this list, and keeps the rest of the text. A node
    /// that the file has forgotten is not added again.
    ///
    /// # Errors
    /// When the result is invalid, as where two nodes have one address.
    pub fn apply(&self, text: &str) -> Result<String, String> {
        let file = ClusterFile::parse(text.to_string()).map_err(said)?;
        Ok(file.with_members(self)?.text().to_string())
    }

    /// Returns the entries that `other` lacks, if any.
    fn news_for(&self, other: &Members) -> Option<Members> {
        let mut merged = other.clone();
        merged.merge(self);
        (merged != *other).then(|| {
            merged.nodes.retain(|node| other.node(node.id) != Some(node));
            merged.forgotten.retain(|replica| !other.forgotten.contains(replica));
            merged
        })
    }

    /// Finds a node number that the two lists give to different nodes.
    pub fn conflict(&self, other: &Members) -> Option<u32> {
        let differs = |node: &&NodeTable| {
            let there = other.node(node.id).filter(|there| !self.has_forgotten(there));
            !other.has_forgotten(node) && there.is_some_and(|there| there.replica != node.replica)
        };
        self.nodes.iter().find(differs).map(|node| node.id)
    }

    /// Finds the new nodes in `other` whose numbers some cluster file would never take. The numbers
    /// of listed nodes count only if `other` has to add its nodes `in_order`.
    pub(crate) fn late_numbers(&self, other: &Members, in_order: bool) -> Vec<u32> {
        let own = (&self.nodes[..], &self.forgotten);
        let is_late = |node: &&NodeTable| {
            let alone = std::slice::from_ref(*node);
            numbers::reused(own, self.highest_ids.node, alone).is_some()
                || in_order && numbers::overtaken(own, alone).is_some()
        };
        other.nodes.iter().filter(is_late).map(|node| node.id).collect()
    }

    /// Returns `other` without the nodes that this list has, or has forgotten.
    pub(crate) fn additions(&self, other: &Members) -> Members {
        let mut added = other.clone();
        added.nodes.retain(|node| !self.has(node) && !self.has_forgotten(node));
        added
    }

    /// Returns this list without the nodes of these numbers. It does not forget them.
    pub(crate) fn without(&self, numbers: &[u32]) -> Members {
        let mut rest = self.clone();
        rest.nodes.retain(|node| !numbers.contains(&node.id));
        rest
    }

    /// Finds a node that the two lists have moved equally often, to different addresses. A merge
    /// would keep each list's own.
    pub(crate) fn rival_move(&self, other: &Members) -> Option<u32> {
        let is_rival = |node: &&NodeTable| {
            let (own, theirs) = (&node.addresses, other.addresses(node.id));
            own.moves > 0 && theirs.is_some_and(|it| it.moves == own.moves && it != own)
        };
        self.nodes.iter().find(is_rival).map(|node| node.id)
    }

    /// Returns a hash that is equal for two lists with nothing to exchange.
    pub(crate) fn digest(&self) -> u64 {
        let essence = |it: &NodeTable| (it.id, it.replica, it.addresses.moves, it.store.is_some());
        let nodes: Vec<_> = self.nodes.iter().map(essence).collect();
        xxh3_64(format!("{nodes:?} {:?} {:?}", self.forgotten, self.highest_ids).as_bytes())
    }

    /// Returns the number of chains that the cluster was created with, or 0 if this has no node.
    pub(crate) fn first_chains(&self) -> u32 {
        self.nodes.first().map_or(0, |node| node.gateway.iter().count() as u32)
    }

    /// Returns the replicas of the listed nodes.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = u32> {
        self.nodes.iter().map(|node| node.replica)
    }

    /// Returns whether a node of this chain is listed.
    pub(crate) fn has_chain(&self, chain: u32) -> bool {
        self.nodes.iter().any(|node| node.chain == chain)
    }

    fn node(&self, id: u32) -> Option<&NodeTable> {
        self.nodes.iter().find(|node| node.id == id)
    }

    fn has(&self, node: &NodeConfig) -> bool {
        self.node(node.id).is_some_and(|known| known.replica == node.replica)
    }

    /// Serializes the list, for the disk and the wire.
    pub(crate) fn to_text(&self) -> String {
        // Serializing these plain values to TOML cannot fail.
        toml::to_string(self).unwrap_or_default()
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut members: Members = toml::from_str(text).map_err(|it| it.message().to_string())?;
        cold::sort_by_key(&mut members.nodes, |node| node.id);
        members.nodes.dedup_by_key(|node| node.id);
        members.order_added_chains();
        members.record_added_chains();
        Ok(members)
    }

    /// Reads the list that a node has saved in this directory, if any.
    #[doc(hidden)]
    pub fn load(dir: &Path) -> Result<Option<Self>, String> {
        let path = dir.join(FILE);
        let read = match files::read_text(&path) {
            Ok(text) => Self::parse(&text).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.to_string()),
        };
        read.map_err(|why| format!("cannot read {}: {why}", path.display()))
    }

    pub(crate) fn save(&self, dir: &Path) -> Result<(), String> {
        let head = "# What this node has learned of the cluster's nodes. It rewrites this file.\n";
        let path = dir.join(FILE);
        config::write(&path, &format!("{head}{}", self.to_text()))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// Notes the identity of a node's new store in its directory. The node tells the others.
    ///
    /// # Errors
    /// When that cannot be written.
    pub fn record_store(mut self, id: u32, identity: &str, dir: &Path) -> Result<(), String> {
        self.nodes.retain(|node| node.id == id);
        self.nodes.iter_mut().for_each(|table| table.node.store = Some(identity.to_string()));
        self.save(dir)
    }
}

impl Entry for NodeTable {
    fn number(&self) -> u32 {
        self.id
    }

    fn replica_id(&self) -> u32 {
        self.replica
    }

    fn moves(&self) -> u32 {
        self.addresses.moves
    }

    fn has_store(&self) -> bool {
        self.store.is_some()
    }

    fn copy_addresses(&mut self, from: &Self) {
        *self = NodeTable::new(&self.node, from.addresses.clone());
    }

    fn copy_store(&mut self, from: &Self) {
        self.node.store.clone_from(&from.store);
    }
}

/// Explains why a node is not removed, and what to do. The text fits into a node's refusal.
#[doc(hidden)]
pub fn explain_objection(objection: Objection, cluster: &Cluster, node: &NodeConfig) -> String {
    let (id, name) = (node.id, cluster.name_of(node.chain));
    match (objection, cluster.protocol) {
        (Objection::Running, _) => format!(
            "node {id} is running: stop it first. To retire a working node without losing a copy, \
             run `chainring join` and then `chainring leave {id}`"
        ),
        (Objection::NoMajority, _) => format!(
            "no majority of the coordinators of {name} answers: start them, or run `chainring \
             recover` if they are lost for good"
        ),
        (Objection::Needed, Protocol::Chain) => format!(
            "no member of {name} answers, so node {id} may have the last copy of acknowledged \
             writes: start a member, or see `chainring help force-remove`"
        ),
        (Objection::Needed, Protocol::Ring) => format!(
            "most replicas of some keys are down, so node {id} may have the last copy of \
             acknowledged writes. Start every node that has its disk. If none has, give those \
             writes up with `chainring force-remove --all`, and try again"
        ),
    }
}

fn highest(one: GivenOut, other: GivenOut) -> GivenOut {
    GivenOut { node: one.node.max(other.node), actor: one.actor.max(other.actor) }
}

fn said(error: impl Display) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests;
