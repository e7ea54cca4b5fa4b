//! Adds and removes nodes by consensus, so that each such change is checked with all earlier ones.
//!
//! Below feature level 4 there is no metadata, and the node that checks a change decides alone.
//! So it does once an operator has given up chain 1, whose coordinators are the voters.

use super::{Membership, note};
use crate::members::{Members, NOT_AGREED};
use chainring_model::internal::metadata::{List, Request};
use std::time::Duration;
use tokio::time::timeout;

/// How long the voters may take. The node that has asked waits for 5 s.
const PATIENCE: Duration = Duration::from_secs(3);

/// How often a change is checked, if other changes come first.
const ATTEMPTS: usize = 8;

impl Membership {
    /// Returns whether changes of the list are agreed. An unencrypted cluster only has its file.
    pub(super) fn has_agreed_list(&self) -> bool {
        self.metadata.current().version > 0
            && !self.metadata.are_voters_given_up()
            && self.cluster().sealed
    }

    /// Returns the last agreed list that this node has heard of.
    fn agreed(&self) -> Option<Members> {
        Members::parse(&self.metadata.current().list.text).ok()
    }

    /// Finds the nodes in `other` that are new to this node, and too late for the agreed list. This
    /// node's own list cannot decide that, since it may lack a member with a lower number.
    pub(super) fn late_additions(&self, other: &Members) -> Vec<u32> {
        let added = self.lock().known.additions(other);
        // Most lists add no node, and then the agreed one need not be parsed.
        let agreed = added.replicas().next().and_then(|_| self.agreed());
        agreed.map_or_else(Vec::new, |agreed| agreed.late_numbers(&added, true))
    }

    /// Returns whether a list adds a node to this one's, or removes one.
    pub(super) fn has_other_nodes(&self, other: &Members) -> bool {
        let known = &self.lock().known;
        let mut merged = known.clone();
        merged.merge(other);
        !merged.replicas().eq(known.replicas())
    }

    /// Merges an agreed list into this node's. A failure becomes a warning.
    pub fn learn_agreed(&self, list: &List) -> Result<(), String> {
        if list.text.is_empty() {
            return Ok(());
        }
        let learned = Members::parse(&list.text).and_then(|agreed| self.learn(&agreed));
        learned.inspect_err(|why| {
            let why = format!("it cannot take the nodes that the cluster has agreed on: {why}");
            note(&mut self.lock().unlearned, Some(why));
        })
    }

    /// Has the cluster agree on a change. `check` gets this node's list once that has all earlier
    /// changes, and returns the entries to merge into it.
    ///
    /// The whole list is submitted, even with a late node from this node's cluster file. The change
    /// may depend on that node. Without it, the others could not apply the list, which would block
    /// all later changes.
    ///
    /// # Errors
    /// The refusal of `check`, or a sentence with [`NOT_AGREED`] if the voters do not answer.
    pub(super) async fn agree(
        &self,
        check: impl Fn(&Members) -> Result<Members, String>,
    ) -> Result<(), String> {
        for _ in 0..ATTEMPTS {
            let metadata = self.metadata.current();
            self.learn_agreed(&metadata.list)?;
            let known = self.lock().known.clone();
            let mut changed = known.clone();
            changed.merge(&check(&known)?);
            // A node that the change removes may have hidden an agreed one with the same number.
            self.agreed().inspect(|agreed| changed.merge(agreed));
            if changed == known {
                return Ok(());
            }
            if !self.metadata.reaches_voters() {
                let first = self.cluster().name_of(1);
                return Err(format!(
                    "{NOT_AGREED}, because no majority of the coordinators of {first} answers: \
                     start them. If they are lost, run `chainring recover`, with --accept-loss if \
                     none of its nodes is left"
                ));
            }
            let list = List { version: metadata.list.version, text: changed.to_text() };
            let decided = timeout(PATIENCE, self.metadata.submit(Request::List(list))).await;
            if decided.ok().flatten().is_none() {
                break;
            }
        }
        Err(format!("{NOT_AGREED} yet, and it may still take effect: run the command again"))
    }

    /// Checks that this node could take a list.
    pub(super) fn check_fit(&self, other: &Members) -> Result<(), String> {
        let state = self.lock();
        let mut merged = state.known.clone();
        merged.merge(other);
        let (newer, _) = self.fit(&state, &state.file, &merged)?;
        // A removal may have set `min-copies` since the command has checked a new chain.
        let older = state.applied.cluster();
        let mut added = newer.chains().skip(older.chains().count());
        added.try_for_each(|chain| older.check_length(newer.nodes_of(chain).count()))
    }

    /// Forgets the nodes of the last chain, unless the chain with this replica is gone already, or
    /// `is_due` no longer holds.
    ///
    /// # Errors
    /// As [`Self::agree`], and if another chain has been added.
    pub async fn forget_chain(
        &self,
        chain: u32,
        replica: u32,
        is_due: impl Fn() -> bool,
    ) -> Result<(), String> {
        let without_chain = |known: &Members| {
            let applied = self.lock().applied.clone();
            if applied.cluster().has_removed_chain(chain, replica) || !is_due() {
                return Ok(known.clone());
            }
            let mut rest = applied.without_chain(chain)?.members();
            applied.cluster().nodes_of(chain).for_each(|node| rest.forget(node));
            self.check_fit(&rest).map(|()| rest)
        };
        self.agree(without_chain).await
    }
}
