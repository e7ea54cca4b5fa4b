//! Applies a list of members to a cluster file.

use super::{FILE, Members, highest, said};
use crate::address::Address;
use crate::config::{Addresses, ClusterFile, Document, NodeTable};
use chainring_model::internal::numbers::is_unused;

impl ClusterFile {
    /// Returns the file's nodes.
    pub fn members(&self) -> Members {
        Members::of(self.cluster(), self.tuning())
    }

    /// Takes over the nodes, addresses and stores of a list. A node that the file has forgotten is
    /// not added again.
    ///
    /// # Errors
    /// When the result is invalid, as where two nodes have one address.
    pub fn with_members(&self, members: &Members) -> Result<Self, String> {
        let own = self.members();
        let mut all = own.clone();
        all.merge(members);
        let is_added = |node: &NodeTable| node.chain > own.first_chains();
        let is_new = |node: &NodeTable| {
            (node.joins || is_added(node)) && is_unused(node.id, own.highest_ids.node)
        };
        all.nodes.retain(|node| own.has(node) || is_new(node));
        if (&all.nodes, all.highest_ids) == (&own.nodes, own.highest_ids) {
            return Ok(self.clone());
        }
        // The highest ids come first: they make a chain valid that lacks some of its first members.
        let mut document = Document::parse(self.text())?;
        let ids = highest(own.highest_ids, members.highest_ids);
        if ids != own.highest_ids {
            document.set_highest_ids(ids.node, ids.actor);
        }
        let mut text = document.to_string();
        for node in all.nodes.iter().filter(|node| own.node(node.id).is_none()) {
            // Use a placeholder, since a node that is removed below may still have these addresses.
            let nowhere = format!("node-{}.invalid:1", node.id).parse::<Address>()?;
            text =
                NodeTable::new(node, Addresses::new(nowhere.clone(), nowhere)).appended_to(&text);
        }
        // Another chain with the number of a removed one has first members that the file lacks.
        let is_in_removed_chain = |node: &&NodeTable| {
            let mut others = all.nodes.iter().filter(|other| other.chain == node.chain).peekable();
            is_added(node)
                && (others.peek().is_none() || others.any(|it| !it.joins && !own.has(it)))
        };
        let forgotten = own.nodes.iter().filter(|node| members.has_forgotten(node));
        let (together, singly): (Vec<_>, Vec<_>) = forgotten.partition(is_in_removed_chain);
        let is_gap = |chain: &u32| !all.has_chain(*chain) && all.has_chain(chain + 1);
        if let Some(removed) = together.iter().map(|node| node.chain).find(is_gap) {
            // A merge leaves out a chain that fills the gap, if the file uses one of its node ids.
            let added = removed + 1;
            return Err(format!(
                "this file has a node that the cluster never had, or chain {added} was added to a \
                 file that had missed the removal of chain {removed}. If chain {added} has ever \
                 served, use the file of one of its nodes. Otherwise stop its nodes, and delete \
                 them from the file. If a node still reports this after a restart, stop it and \
                 delete its {FILE}. Then add the chain again"
            ));
        }
        if !together.is_empty() {
            let mut document = Document::parse(&text)?;
            document.remove_nodes(&Vec::from_iter(together.iter().map(|node| node.id)))?;
            together.iter().for_each(|node| document.forget_default_copies(node.chain));
            text = document.to_string();
        }
        let mut file = self.with_text(text).map_err(said)?.with_copies_of_new_chains(&own, &all)?;
        for node in singly {
            file = file.without_node(node.id)?;
        }
        file.with_entries_of(&all)
    }

    /// Keeps the default of `min-copies` with which each chain began that `old` had no node of.
    fn with_copies_of_new_chains(self, old: &Members, all: &Members) -> Result<Self, String> {
        let copies = |chain: u32| {
            let is_new = !self.nodes_of(chain).any(|node| old.has(node));
            let recorded = all.default_copies(chain).filter(|_| is_new);
            self.copies(chain).max(recorded.unwrap_or(1))
        };
        if self.min_copies.is_some() || self.chains().all(|it| copies(it) == self.copies(it)) {
            return Ok(self);
        }
        self.edit(|document| {
            document.keep_copies(&Vec::from_iter(self.chains().map(copies)));
            Ok(())
        })
    }

    /// Writes the addresses and stores of a list, where the file says otherwise.
    fn with_entries_of(&self, members: &Members) -> Result<Self, String> {
        self.edit(|document| {
            for old in &self.members().nodes {
                let Some(new) = members.node(old.id) else { continue };
                let table = document.node(old.id)?;
                if new.addresses != old.addresses {
                    new.addresses.write(table);
                }
                if let (None, Some(store)) = (&old.store, &new.store) {
                    table.insert("store", toml_edit::value(store));
                }
            }
            Ok(())
        })
    }
}
