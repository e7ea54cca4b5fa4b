//! Reads the rows of one commit from LMDB's memory map, verifying pages along the way.
//!
//! LMDB's own search follows whatever a page says: with one flipped bit it misses a key, finds an
//! older value, or reads outside the map. So reads go through this module, and pages are verified
//! by their [`checksums`](super::checksums):
//!
//! - A point read verifies its leaf. Page numbers come from the in-memory checksum tree, so a
//!   damaged branch can only lead to another leaf of this commit, where the key is out of range.
//!   Only in that case are the branches verified.
//! - A scan finds its first leaf in the same way, and verifies every leaf that it passes.
//! - A row has its own checksum, which was computed before the row reached a page. When a scan
//!   reads several rows of a leaf, all rows inside that leaf are verified once. From then on the
//!   leaf's checksum is enough.
//! - Before a commit, the pages that LMDB will read are verified (`verify`).

use std::fs::File;
use std::iter;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use xxhash_rust::xxh3::Xxh3Default;

use super::checksums::{Branch, PageRef, Verified, checksum};
use super::map::{Map, Nodes};
use super::page::Node;
use super::walk::Walk;
use super::{
    ABOUT, BRANCH, Fault, LEAF, MAX_DEPTH, META_END, Meta, OVERFLOW, OVERFLOW_VALUE, PAGE_HEADER,
    ROWS, TREE, Tree, bad_page, damaged, meta, metas, u16_at, u32_at, u64_at,
};
use crate::filesystem::read_ahead;
use crate::store::MAX_KEY_LEN;
use crate::store::rows::{Direction, Row, ScanMode, open};

/// Maximum bytes of LMDB's free list to verify. Only the oldest part is verified, which LMDB uses
/// first.
const FREE_LIST: usize = 1 << 20;

/// Minimum bytes of adjacent free pages that count as space for a large row.
const LONG_RUN: usize = 8 << 20;

/// Number of rows after which a scan verifies whole leaves instead of single rows.
const FEW_ROWS: usize = 4;

/// One commit of a store.
#[derive(Clone)]
pub(in crate::store) struct Commit {
    pub(super) map: Map,
    meta: Meta,
    rows: Tree,
    about: Tree,
    /// Page checksums; `None` in a store that was opened without a full check.
    checksums: Option<Arc<Branch>>,
    /// Checksum of LMDB's metadata ([`Commit::bookkeeping`]), taken right after this commit to
    /// detect later damage.
    bookkeeping: u64,
    /// Cached result of [`Commit::bytes_in_free_runs`].
    free_runs: Arc<OnceLock<u64>>,
}

impl Commit {
    /// Opens the newest commit. `checksums` has one entry per page, if the file was verified.
    ///
    /// # Safety
    ///
    /// `identity` must be the only value of the table `about`, and meet the requirements of
    /// [`Map::around`].
    #[allow(unsafe_code)]
    pub unsafe fn open(
        file: File,
        (identity, map_size): (&[u8], usize),
        checksums: Option<&[u32]>,
    ) -> Result<Self, Fault> {
        let [_, meta] = metas(&file)?;
        let main = Walk::new(&file, &meta).main(&meta.main)?;
        let (rows, about, file) = (main.rows, main.about, Arc::new(file));
        // SAFETY: the caller guarantees the requirements of `Map::around`.
        let map = unsafe { Map::around(identity, about.root, file, meta.page_size, map_size) }?;
        let checksums = checksums.map(|all| Branch::first(&map, &rows, all)).transpose()?;
        let checksums = checksums.map(Arc::new);
        Commit { map, meta, rows, about, checksums, bookkeeping: 0, free_runs: Arc::default() }
            .with_bookkeeping()
    }

    /// Returns this commit at its new address after a remap.
    ///
    /// # Safety
    ///
    /// As for [`open`](Self::open).
    #[allow(unsafe_code)]
    pub unsafe fn moved(&self, (identity, map_size): (&[u8], usize)) -> Result<Self, Fault> {
        let (file, page_size) = (Arc::clone(&self.map.file), self.map.page_size);
        // SAFETY: the caller guarantees the requirements of `Map::around`.
        let map = unsafe { Map::around(identity, self.about.root, file, page_size, map_size) }?;
        Ok(Commit { map, ..self.clone() })
    }

    /// Opens the commit that was just made after this one. Pages in `verified` are not checked
    /// again.
    pub fn next(&self, verified: &Verified) -> Result<Self, Fault> {
        let (map, number) = (self.map.clone(), self.meta.commit + 1);
        let page = number & 1;
        let meta = meta(page, map.bytes(page, META_END)?, map.page_size as u32, map.length as u64)?;
        if meta.commit != number {
            return bad_page(
                page,
                format_args!("is of commit {}, and not of {number}", meta.commit),
            );
        }
        // The main tree has only three entries, so its root is a leaf page.
        let main = map.page(meta.main.root, LEAF)?;
        let table = |name: &str| match main.search(name.as_bytes())? {
            (at, true) if main.node(at)?.data.len() == TREE => Ok(Tree::read(main.node(at)?.data)),
            _ => bad_page(main.number, format_args!("does not name the table `{name}`")),
        };
        let (rows, about) = (table(ROWS)?, table(ABOUT)?);
        let checksums =
            self.checksums.as_ref().map(|old| old.next(&map, self.rows.depth, &rows, verified));
        let checksums = checksums.transpose()?.map(Arc::new);
        Commit { map, meta, rows, about, checksums, bookkeeping: 0, free_runs: Arc::default() }
            .with_bookkeeping()
    }

    pub fn entries(&self) -> u64 {
        self.rows.entries
    }

    /// Returns the number of leaf pages that the rows take.
    pub fn leaves(&self) -> u64 {
        self.rows.leaves
    }

    pub fn page_size(&self) -> usize {
        self.map.page_size
    }

    /// Returns the map's length, its high-water mark and the size of the rows' pages, in bytes.
    pub fn sizes(&self) -> (u64, u64, u64) {
        let Tree { branches, leaves, overflows, .. } = self.rows;
        let size = self.map.page_size as u64;
        let (used, taken) = (self.meta.last + 1, branches + leaves + overflows);
        (self.map.length as u64, used * size, taken * size)
    }

    /// Returns the total bytes in contiguous ranges of freed pages, counting only ranges of at
    /// least [`LONG_RUN`] bytes.
    pub fn bytes_in_free_runs(&self) -> Result<u64, Fault> {
        if let Some(bytes) = self.free_runs.get() {
            return Ok(*bytes);
        }
        let (free, word_bytes) = (self.freed_before(u64::MAX)?, 64 * self.map.page_size);
        let runs = free.split(|word| *word != u64::MAX).map(|run| run.len() * word_bytes);
        let bytes: usize = runs.filter(|bytes| *bytes >= LONG_RUN).sum();
        Ok(*self.free_runs.get_or_init(|| bytes as u64))
    }

    /// Calls `each` with the byte ranges of the file that neither of the two meta pages can reach.
    pub fn unreachable_ranges(&self, mut each: impl FnMut(Range<u64>)) -> Result<(), Fault> {
        let (free, size) = (self.freed_before(self.meta.commit)?, self.map.page_size as u64);
        let used =
            (0..=self.meta.last).filter(|page| free[*page as usize / 64] >> (page % 64) & 1 == 0);
        let mut start = 0;
        for end in used.map(|page| page * size).chain([self.map.length as u64]) {
            if start < end {
                each(start..end);
            }
            start = end + size;
        }
        Ok(())
    }

    /// Returns a bitmap of the free pages, without those that `commit` or a later one has freed.
    fn freed_before(&self, commit: u64) -> Result<Vec<u64>, Fault> {
        let map = &self.map;
        let mut free = vec![0_u64; self.meta.last as usize / 64 + 1];
        let mut leaves = Leaves::of(map, &self.meta.free, None, &[], Direction::Ascending);
        while let Some(leaf) = leaves.next()? {
            let leaf = leaf.read(map, LEAF)?;
            for at in 0..leaf.count {
                let node = leaf.node(at)?;
                if node.key.first_chunk().is_none_or(|key| u64::from_ne_bytes(*key) >= commit) {
                    continue;
                }
                let (list, _) = map.value(&node)?.as_chunks();
                let mut list = list.iter().map(|number| u64::from_ne_bytes(*number) as usize);
                let count = list.next().unwrap_or(0);
                for page in list.take(count) {
                    let Some(word) = free.get_mut(page / 64) else {
                        return bad_page(leaf.number, "lists a free page outside of the file");
                    };
                    *word |= 1 << (page % 64);
                }
            }
        }
        Ok(free)
    }

    pub fn row(&self, key: &[u8]) -> Result<Option<&[u8]>, Fault> {
        self.find(key, |_, _| ())
    }

    /// Works like [`row`](Self::row). For an absent key, it passes `absent` two bounds between
    /// which there is none.
    pub fn find(
        &self,
        key: &[u8],
        absent: impl FnOnce(&[u8], &[u8]),
    ) -> Result<Option<&[u8]>, Fault> {
        let Some(known) = self.descend(key, |_, _, _| Ok(()))? else { return Ok(None) };
        let leaf = known.read(&self.map, LEAF)?;
        let (at, is_there) = leaf.search(key)?;
        if is_there {
            return self.open_row(&known, &leaf.node(at)?).map(Some);
        }
        if self.checksums.is_none() {
            // Without page checksums, verify the neighbouring rows: if a flipped bit has hidden the
            // key, the damaged row is next to where the search ended.
            for beside in at.saturating_sub(1)..leaf.count.min(at + 1) {
                self.open_row(&known, &leaf.node(beside)?)?;
            }
        }
        let [first, end] = self.verify_seek(key, &leaf, at)?;
        let below = if at > 0 { leaf.node(at - 1)?.key } else { first };
        absent(below, if at < leaf.count { leaf.node(at)?.key } else { end });
        Ok(None)
    }

    /// Returns whether the pages from the root to a key's row are in memory.
    pub fn is_resident(&self, key: &[u8]) -> Result<bool, Fault> {
        let root = PageRef::root(&self.rows, self.checksums.as_deref());
        let Some(mut known) = root else { return Ok(true) };
        for _ in 1..self.rows.depth.min(MAX_DEPTH) {
            let branch = self.map.page(known.page, BRANCH)?;
            known = known.child(&branch, branch.child_for(key)?)?;
            if !self.map.is_resident(known.page)? {
                return Ok(false);
            }
        }
        let leaf = self.map.page(known.page, LEAF)?;
        let (at, true) = leaf.search(key)? else { return Ok(true) };
        let node = leaf.node(at)?;
        Ok(node.flags & OVERFLOW_VALUE == 0 || self.map.is_resident(u64_at(node.data, 0))?)
    }

    /// Asks the disk for a key's leaf, without waiting for it.
    pub fn request_leaf(&self, key: &[u8]) -> Result<(), Fault> {
        let size = self.map.page_size as u64;
        if let Some(leaf) = self.descend(key, |_, _, _| Ok(()))? {
            read_ahead(&self.map.file, leaf.page * size, size);
        }
        Ok(())
    }

    /// Verifies the branches above a leaf if the search for `key` has ended at the leaf's edge.
    /// Only then does it return the separators between which all keys belong in that leaf.
    fn verify_seek(&self, key: &[u8], leaf: &Nodes<'_>, at: usize) -> Result<[&[u8]; 2], Fault> {
        let mut bounds: [&[u8]; 2] = [&[], &[u8::MAX; MAX_KEY_LEN + 1]];
        if at == 0 || at == leaf.count {
            self.descend(key, |known, branch, at| {
                known.verify(branch.bytes)?;
                for (bound, at) in bounds.iter_mut().zip([at, at + 1]) {
                    if (1..branch.count).contains(&at) {
                        *bound = branch.node(at)?.key;
                    }
                }
                Ok(())
            })?;
        }
        Ok(bounds)
    }

    /// Returns the rows of a range, up to the first error.
    pub fn range<'a>(
        &'a self,
        range: Range<&'a [u8]>,
        direction: Direction,
        open: ScanMode,
    ) -> impl Iterator<Item = Result<Row<'a>, Fault>> {
        let near = direction.near(&range);
        let mut leaves =
            Leaves::of(&self.map, &self.rows, self.checksums.as_deref(), near, direction);
        leaves.verifies_branches = false;
        // The current leaf, and the indexes of its remaining nodes.
        let mut leaf: Option<(PageRef<'_>, Nodes<'_>, Range<usize>)> = None;
        let mut rows = 0;
        let mut next = move || loop {
            let found = leaf.as_mut().and_then(|(known, nodes, left)| {
                Some((&*known, &*nodes, direction.of(left).next()?))
            });
            let Some((known, nodes, at)) = found else {
                let Some(next) = leaves.next()? else { return Ok(None) };
                let nodes = next.read(&self.map, LEAF)?;
                let mut left = 0..nodes.count;
                if leaf.is_none() {
                    let (at, _) = nodes.search(near)?;
                    self.verify_seek(near, &nodes, at)?;
                    left = if direction == Direction::Ascending { at..nodes.count } else { 0..at };
                }
                leaf = Some((next, nodes, left));
                continue;
            };
            let node = nodes.node(at)?;
            if direction.is_beyond(&range, node.key) {
                return Ok(None);
            }
            if open == ScanMode::Keys {
                return Ok(Some((node.key, &[][..])));
            }
            rows += 1;
            if rows > FEW_ROWS {
                verify_rows(known, nodes)?;
            }
            return Ok(Some((node.key, self.open_row(known, &node)?)));
        };
        let mut is_over = false;
        iter::from_fn(move || {
            let row = if is_over { None } else { next().transpose() };
            is_over = !matches!(row, Some(Ok(_)));
            row
        })
    }

    /// Verifies LMDB's meta pages, main tree and free list. Valid only for the newest commit.
    pub fn verify_bookkeeping(&self) -> Result<(), Fault> {
        if self.bookkeeping()? == self.bookkeeping {
            return Ok(());
        }
        damaged("its meta pages, its tables or its list of free pages do not match their checksum")
    }

    /// Verifies the header of a large value's overflow pages, since LMDB trusts the page count in
    /// that header when it frees them.
    pub(super) fn verify_run(&self, first: u64, head: &[u8], length: usize) -> Result<(), Fault> {
        let needed = (PAGE_HEADER + length).div_ceil(self.map.page_size) as u64;
        let fits = (needed..=(self.meta.last + 1).saturating_sub(first))
            .contains(&u64::from(u32_at(head, 12)));
        if u64_at(head, 0) == first && u16_at(head, 10) == OVERFLOW && fits {
            return Ok(());
        }
        bad_page(first, "is not the first page of a large value, which it should be")
    }

    /// Iterates over the leaves, starting at the one that covers `key`.
    pub(super) fn leaves_from<'a>(&'a self, key: &'a [u8]) -> Leaves<'a> {
        Leaves::of(&self.map, &self.rows, self.checksums.as_deref(), key, Direction::Ascending)
    }

    /// Finds the leaf that covers `key`. Calls `passed` with each branch and the chosen child's
    /// index.
    pub(super) fn descend<'a>(
        &'a self,
        key: &[u8],
        mut passed: impl FnMut(&PageRef<'a>, &Nodes<'a>, usize) -> Result<(), Fault>,
    ) -> Result<Option<PageRef<'a>>, Fault> {
        let root = PageRef::root(&self.rows, self.checksums.as_deref());
        let Some(mut known) = root else { return Ok(None) };
        for _ in 1..self.rows.depth.min(MAX_DEPTH) {
            let branch = self.map.page(known.page, BRANCH)?;
            let at = branch.child_for(key)?;
            passed(&known, &branch, at)?;
            known = known.child(&branch, at)?;
        }
        Ok(Some(known))
    }

    /// Returns a row without its checksum. `leaf` must have been verified for this read.
    #[inline]
    fn open_row<'a>(&'a self, leaf: &PageRef<'_>, node: &Node<'a>) -> Result<&'a [u8], Fault> {
        if node.flags & OVERFLOW_VALUE == 0
            && leaf.has_valid_rows.is_some_and(|is_valid| is_valid.load(Relaxed))
            && let Some((row, _)) = node.data.split_last_chunk::<4>()
        {
            return Ok(row);
        }
        open(node.key, self.map.value(node)?).map_err(Fault::Damaged)
    }

    fn with_bookkeeping(self) -> Result<Self, Fault> {
        Ok(Commit { bookkeeping: self.bookkeeping()?, ..self })
    }

    /// Returns a checksum of both meta pages, the main tree, the store's identity record, and the
    /// list of free pages.
    fn bookkeeping(&self) -> Result<u64, Fault> {
        let (map, mut hash) = (&self.map, Xxh3Default::new());
        for page in [0, 1] {
            hash.update(map.bytes(page, META_END)?);
        }
        for page in [self.meta.main.root, self.about.root] {
            hash.update(&checksum(map.bytes(page, map.page_size)?).to_le_bytes());
        }
        let (mut leaves, mut left) =
            (Leaves::of(map, &self.meta.free, None, &[], Direction::Ascending), FREE_LIST);
        while left > 0
            && let Some(leaf) = leaves.next()?
        {
            let leaf = leaf.read(map, LEAF)?;
            hash.update(&checksum(leaf.bytes).to_le_bytes());
            left = left.saturating_sub(map.page_size);
            for at in 0..leaf.count {
                let node = leaf.node(at)?;
                if node.flags & OVERFLOW_VALUE != 0 {
                    let length = left.min(PAGE_HEADER + node.length);
                    hash.update(map.bytes(u64_at(node.data, 0), length)?);
                    left -= length;
                }
            }
        }
        Ok(hash.digest())
    }
}

/// Verifies the rows inside a verified leaf, unless that was done before.
#[inline]
fn verify_rows(leaf: &PageRef<'_>, nodes: &Nodes<'_>) -> Result<(), Fault> {
    let Some(is_valid) = leaf.has_valid_rows.filter(|it| !it.load(Relaxed)) else { return Ok(()) };
    for at in 0..nodes.count {
        let node = nodes.node(at)?;
        if node.flags & OVERFLOW_VALUE == 0 {
            open(node.key, node.data).map_err(Fault::Damaged)?;
        }
    }
    is_valid.store(true, Relaxed);
    Ok(())
}

/// The leaves of a tree, in order.
pub(super) struct Leaves<'a> {
    map: &'a Map,
    depth: usize,
    verifies_branches: bool,
    direction: Direction,
    /// The root and the key to seek, until the first leaf is found.
    start: Option<(PageRef<'a>, &'a [u8])>,
    /// The branch pages from the root to the most recently returned leaf, each with the index of
    /// the child that was followed.
    path: Vec<(PageRef<'a>, Nodes<'a>, usize)>,
}

impl<'a> Leaves<'a> {
    fn of(
        map: &'a Map,
        tree: &Tree,
        top: Option<&'a Branch>,
        key: &'a [u8],
        direction: Direction,
    ) -> Self {
        let start = PageRef::root(tree, top).map(|root| (root, key));
        Leaves {
            map,
            depth: usize::from(tree.depth.min(MAX_DEPTH)),
            direction,
            verifies_branches: true,
            start,
            path: Vec::new(),
        }
    }

    /// Returns the next leaf, without reading or verifying it.
    pub fn next(&mut self) -> Result<Option<PageRef<'a>>, Fault> {
        let (mut known, key) = match self.start.take() {
            Some((root, key)) => (root, Some(key).filter(|key| !key.is_empty())),
            None => loop {
                let Some((known, branch, at)) = self.path.last_mut() else { return Ok(None) };
                *at = if self.direction == Direction::Ascending {
                    *at + 1
                } else {
                    at.wrapping_sub(1)
                };
                if *at < known.children(branch) {
                    break (known.child(branch, *at)?, None);
                }
                self.path.pop();
            },
        };
        while self.path.len() + 1 < self.depth {
            let branch = match self.verifies_branches {
                true => known.read(self.map, BRANCH)?,
                false => self.map.page(known.page, BRANCH)?,
            };
            let at = match (key, self.direction) {
                (Some(key), _) => branch.child_for(key)?,
                (None, Direction::Ascending) => 0,
                (None, Direction::Descending) => known.children(&branch) - 1,
            };
            self.path.push((known, branch, at));
            known = known.child(&branch, at)?;
        }
        Ok(Some(known))
    }
}
