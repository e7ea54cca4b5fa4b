//! Page checksums, which LMDB's file format lacks.
//!
//! The checksums are kept in an in-memory tree that mirrors LMDB's B-tree: each branch has its
//! children's page numbers and checksums, 13 bytes per page. The numbers are needed because a
//! flipped bit in a branch may point to an older, intact copy of a leaf.
//!
//! Checksums are computed at startup, and for new pages right after their commit. Commits share
//! unchanged subtrees, as in LMDB.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use xxhash_rust::xxh3::xxh3_64;

use super::map::{Map, Nodes};
use super::{BRANCH, Fault, LEAF, NO_PAGE, Tree, bad_page, u16_at};

/// The set of pages, by page number, that were verified before a commit.
pub(in crate::store) type Verified = hashbrown::HashSet<u64>;

/// Page numbers and checksums of a branch's children. The root is the only child of a virtual
/// branch.
#[derive(Default)]
pub(super) struct Branch {
    pages: Vec<u64>,
    checksums: Vec<u32>,
    /// For each leaf, whether the rows inside it were found to match their own checksums.
    has_valid_rows: Vec<AtomicBool>,
    /// The children's own subtrees; empty if the children are leaves.
    below: Vec<Arc<Branch>>,
}

/// A page number with its expected checksum, which is absent if the store was opened without a full
/// check.
#[derive(Clone, Copy)]
pub(super) struct PageRef<'a> {
    pub page: u64,
    checksum: Option<u32>,
    /// Whether the rows inside this leaf were verified. The page's checksum then stands for theirs.
    pub has_valid_rows: Option<&'a AtomicBool>,
    branch: Option<&'a Arc<Branch>>,
}

/// Returns the checksum of a page, excluding the free space in its middle.
pub(super) fn checksum(page: &[u8]) -> u32 {
    let bound = |at| usize::from(u16_at(page, at)).min(page.len());
    let hash = xxh3_64(&page[..bound(12)]) ^ xxh3_64(&page[bound(14)..]).rotate_left(32);
    hash as u32
}

impl<'a> PageRef<'a> {
    /// Returns the root of a tree, if it is not empty.
    pub fn root(tree: &Tree, top: Option<&'a Branch>) -> Option<Self> {
        match top {
            Some(top) => top.child(0),
            None => (tree.root != NO_PAGE).then(|| PageRef::unchecked(tree.root)),
        }
    }

    fn unchecked(page: u64) -> Self {
        PageRef { page, checksum: None, has_valid_rows: None, branch: None }
    }

    /// Returns child `at` of this branch page, whose contents are `nodes`.
    pub fn child(&self, nodes: &Nodes<'_>, at: usize) -> Result<Self, Fault> {
        match self.branch {
            Some(branch) => branch.child(at).map_or_else(|| self.has_changed(), Ok),
            None => Ok(PageRef::unchecked(nodes.node(at)?.child())),
        }
    }

    /// Returns the number of children of this branch page, whose contents are `nodes`.
    pub fn children(&self, nodes: &Nodes<'_>) -> usize {
        self.branch.map_or(nodes.count, |branch| branch.pages.len())
    }

    /// Fails if `bytes` do not match the page's checksum.
    pub fn verify(&self, bytes: &[u8]) -> Result<(), Fault> {
        match self.checksum {
            Some(known) if known != checksum(bytes) => self.has_changed(),
            _ => Ok(()),
        }
    }

    /// Reads and verifies the page.
    pub fn read<'m>(&self, map: &'m Map, kind: u16) -> Result<Nodes<'m>, Fault> {
        let bytes = map.bytes(self.page, map.page_size)?;
        self.verify(bytes)?;
        Nodes::of(self.page, bytes, kind)
    }

    fn has_changed<T>(&self) -> Result<T, Fault> {
        bad_page(self.page, "does not match its checksum")
    }
}

impl Branch {
    /// Builds the checksum tree from `checksums`, which is indexed by page number.
    pub fn first(map: &Map, tree: &Tree, checksums: &[u32]) -> Result<Self, Fault> {
        let of = |page: u64, _| match checksums.get(page as usize) {
            Some(checksum) => Ok(*checksum),
            None => bad_page(page, "is in the tree of rows, and was not when the file was checked"),
        };
        Branch::default().follow(map, 0, tree, &Verified::new(), of)
    }

    /// Builds the checksum tree of the next commit. `depth` is the depth of the current tree.
    ///
    /// Fails if a page that the commit has replaced is damaged, since the commit has copied the
    /// damage into the new page. Pages in `verified` are not checked again.
    pub fn next(
        &self,
        map: &Map,
        depth: u16,
        tree: &Tree,
        verified: &Verified,
    ) -> Result<Self, Fault> {
        self.follow(map, depth, tree, verified, |page, kind| {
            Ok(checksum(map.page(page, kind)?.bytes))
        })
    }

    /// Builds the checksum tree for `tree` by comparing it with the old tree level by level,
    /// reusing shared subtrees. LMDB reuses no page of a tree that is being read, so equal page
    /// numbers mean the same page.
    fn follow(
        &self,
        map: &Map,
        depth: u16,
        tree: &Tree,
        verified: &Verified,
        checksum_of: impl Fn(u64, u16) -> Result<u32, Fault>,
    ) -> Result<Self, Fault> {
        let mut was_used = vec![0_u64; map.length / map.page_size / 64 + 1];
        let bit = |page: u64| ((page / 64) as usize, 1 << (page % 64));
        // The parents of the current tree level. `replaced` holds the old branches that the commit
        // has replaced, and `fresh` holds the child page numbers of each new branch.
        let mut replaced = vec![self];
        let mut fresh = vec![Vec::from_iter(Some(tree.root).filter(|root| *root != NO_PAGE))];
        let mut levels = Vec::new();
        for height in (1..=depth.max(tree.depth).max(1)).rev() {
            let kind = if height == 1 { LEAF } else { BRANCH };
            let parents = if height <= depth { std::mem::take(&mut replaced) } else { Vec::new() };
            let mut old = parents.iter().flat_map(|parent| parent.children());
            old.clone().map(|old| bit(old.page)).for_each(|(word, bit)| was_used[word] |= bit);
            let mut gone = Vec::new();
            let mut level = Vec::new();
            let is_level = height <= tree.depth.max(1);
            for pages in if is_level { std::mem::take(&mut fresh) } else { Vec::new() } {
                let (mut checksums, mut below) = (Vec::with_capacity(pages.len()), Vec::new());
                for &page in &pages {
                    let (word, bit) = bit(page);
                    let known = if was_used.get(word).is_some_and(|word| word & bit != 0) {
                        // Unchanged pages have the same order in both trees.
                        let mut passed = old.by_ref().inspect(|old| gone.push(*old));
                        let kept = passed.find(|old| old.page == page);
                        gone.pop();
                        kept.map_or_else(|| bad_page(page, "is out of its place"), Ok)?
                    } else {
                        let checksum = Some(checksum_of(page, kind)?);
                        let new = PageRef { page, checksum, has_valid_rows: None, branch: None };
                        if kind == BRANCH {
                            fresh.push(children(&new.read(map, kind)?)?);
                        }
                        new
                    };
                    checksums.extend(known.checksum);
                    below.extend((kind == BRANCH).then(|| known.branch.cloned()));
                }
                level.push((pages, checksums, below));
            }
            levels.extend(is_level.then_some(level));
            for old in gone.into_iter().chain(old) {
                if !verified.contains(&old.page) {
                    old.read(map, kind)?;
                }
                replaced.extend(old.branch.map(|branch| &**branch));
            }
        }
        // Build from the leaves up: each level's new branches fill the empty child slots above, in
        // order.
        let mut made = Vec::new();
        for level in levels.into_iter().rev() {
            let mut new = made.into_iter().map(Arc::new);
            let branches = level.into_iter().map(|(pages, checksums, below)| {
                let below = below.into_iter().filter_map(|kept| kept.or_else(|| new.next()));
                let has_valid_rows = pages.iter().map(|_| AtomicBool::new(false)).collect();
                Branch { pages, checksums, has_valid_rows, below: below.collect() }
            });
            made = branches.collect();
        }
        Ok(made.pop().unwrap_or_default())
    }

    fn child(&self, at: usize) -> Option<PageRef<'_>> {
        let (page, checksum) = (*self.pages.get(at)?, self.checksums.get(at).copied());
        Some(PageRef {
            page,
            checksum,
            has_valid_rows: self.has_valid_rows.get(at),
            branch: self.below.get(at),
        })
    }

    fn children(&self) -> impl Iterator<Item = PageRef<'_>> + Clone {
        (0..self.pages.len()).filter_map(|at| self.child(at))
    }
}

fn children(branch: &Nodes<'_>) -> Result<Vec<u64>, Fault> {
    let mut pages = Vec::with_capacity(branch.count);
    for at in 0..branch.count {
        pages.push(branch.node(at)?.child());
    }
    Ok(pages)
}
