//! Verifies the pages that a commit will touch, before LMDB reads them.

use super::checksums::{PageRef, Verified};
use super::map::Nodes;
use super::read::Commit;
use super::{Fault, LEAF, OVERFLOW_VALUE, PAGE_HEADER, u64_at};

/// Verifies the pages that the next commit will touch, one key at a time. Keys must be passed in
/// ascending order.
pub(in crate::store) struct Verifier<'a> {
    commit: &'a Commit,
    pub verified: Verified,
    /// The leaf page of the previously verified key, and a lower bound on the bytes that will be in
    /// use in that page after the commit.
    leaf: Option<(Nodes<'a>, usize)>,
}

impl<'a> Verifier<'a> {
    /// Starts verifying writes on top of `commit`, which must be the newest.
    pub fn new(commit: &'a Commit) -> Result<Self, Fault> {
        commit.verify_bookkeeping()?;
        Ok(Verifier { commit, verified: Verified::new(), leaf: None })
    }

    /// Verifies the pages that LMDB reads to write or delete `key`. Returns its current value.
    pub fn verify(&mut self, key: &[u8], is_deleted: bool) -> Result<Option<&'a [u8]>, Fault> {
        let Verifier { commit, verified, leaf: last } = self;
        let (commit, map) = (*commit, &commit.map);
        let mut verify = |known: &PageRef<'_>| match verified.insert(known.page) {
            true => known.verify(map.bytes(known.page, map.page_size)?),
            false => Ok(()),
        };
        let (leaf, left) = match *last {
            Some((leaf, left)) if key <= leaf.node(leaf.count - 1)?.key => (leaf, left),
            before => {
                let Some(leaf) = commit.descend(key, |known, _, _| verify(known))? else {
                    return Ok(None);
                };
                verify(&leaf)?;
                let leaf = map.page(leaf.page, LEAF)?;
                before.filter(|(same, _)| same.number == leaf.number).unwrap_or((leaf, leaf.used()))
            }
        };
        *last = Some((leaf, left));
        let (at, true) = leaf.search(key)? else { return Ok(None) };
        let node = leaf.node(at)?;
        let left = left.saturating_sub(node.size());
        *last = Some((leaf, left));
        // LMDB rebalances a page that a delete leaves less than a quarter full, so verify its
        // neighbours too.
        if is_deleted && left < map.page_size / 3 {
            commit.descend(key, |known, branch, at| {
                let mut beside = at.saturating_sub(1)..branch.count.min(at + 2);
                beside.try_for_each(|at| verify(&known.child(branch, at)?))
            })?;
        }
        if node.flags & OVERFLOW_VALUE == 0 {
            return Ok(Some(node.data));
        }
        let first = u64_at(node.data, 0);
        let run = map.bytes(first, PAGE_HEADER + node.length)?;
        commit.verify_run(first, run, node.length)?;
        Ok(Some(&run[PAGE_HEADER..]))
    }
}
