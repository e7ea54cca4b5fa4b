//! Traverses the trees of one commit, and checks every reference before LMDB follows it.
//!
//! Several threads check a deep tree in parallel. Every thread visits the pages near the root, and
//! each subtree of [`SUBTREE_DEPTH`] levels is checked by the first thread to reach it.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::thread::{self, available_parallelism};
use std::{iter, panic};

use super::checksums::checksum;
use super::page::Page;
use super::{
    ABOUT, BRANCH, EachRow, Fault, LEAF, MAX_DEPTH, MAX_ROW_LEN, Meta, NO_PAGE, OVERFLOW,
    OVERFLOW_VALUE, PAGE_HEADER, RECORD, ROWS, TABLE, TREE, Tree, bad_page, damaged, u16_at,
    u32_at, u64_at,
};
use crate::filesystem::read_ahead;
use crate::store::identity::IDENTITY;
use crate::store::integrity::RowSum;
use crate::store::{MAX_KEY_LEN, hex};

/// Depth of the subtrees that are divided among threads: about a hundred leaves each.
const SUBTREE_DEPTH: u16 = 2;
/// Maximum number of threads that check a tree. More threads bring no speed-up.
const MAX_THREADS: usize = 8;
/// Maximum distance between pages that share a read-ahead request.
const READ_AHEAD_GAP: u64 = 8;

/// Contents of LMDB's main tree: the other trees' descriptors and the commit record.
pub(super) struct Main {
    pub rows: Tree,
    pub about: Tree,
    pub record: Option<Vec<u8>>,
}

/// How keys are ordered.
#[derive(Clone, Copy, PartialEq)]
enum Order {
    /// Lexicographically.
    Bytes,
    /// As 64-bit integers.
    Numbers,
}

impl Order {
    fn fits(self, key: &[u8]) -> bool {
        match self {
            Order::Bytes => (1..=MAX_KEY_LEN).contains(&key.len()),
            Order::Numbers => key.len() == 8,
        }
    }

    fn is_less(self, one: &[u8], other: &[u8]) -> bool {
        match self {
            Order::Bytes => one < other,
            Order::Numbers => u64_at(one, 0) < u64_at(other, 0),
        }
    }
}

/// Constraints that a tree must satisfy.
struct Rules<'a> {
    /// The tree's name in error messages.
    name: &'a str,
    order: Order,
    /// Which flags a node of a leaf may have.
    nodes: &'a [u16],
    /// Maximum length of a value in overflow pages.
    longest: usize,
}

/// The key range that a subtree may contain.
#[derive(Clone, Copy)]
struct KeyRange<'a> {
    low: Option<&'a [u8]>,
    high: Option<&'a [u8]>,
}

/// An entry of a leaf.
struct Entry<'a> {
    page: u64,
    flags: u16,
    key: &'a [u8],
    value: &'a [u8],
    /// Whether this is the first entry of its page.
    is_first: bool,
}

type Each<'a> = dyn FnMut(Entry<'_>) -> Result<(), Fault> + 'a;

/// A walk through the trees of one commit.
pub(super) struct Walk<'a> {
    file: &'a File,
    page_size: usize,
    last: u64,
    shared: Arc<Shared>,
    /// Number of subtrees that this thread has reached, whether it claimed them or another thread
    /// did.
    passed: u64,
    /// Whether this thread counts the pages near the root, which all threads visit.
    leads: bool,
    /// Reusable page buffers.
    spare: Vec<Vec<u8>>,
    /// Buffer for a value in overflow pages.
    large: Vec<u8>,
    /// Pages and entries counted so far in the current tree.
    found: Tree,
}

/// State shared by the threads that check one commit.
struct Shared {
    /// One bit per page, set once it is found in a tree or in the free list.
    seen: Vec<AtomicU64>,
    /// Number of subtrees that threads have claimed. No thread's `passed` is higher.
    taken: AtomicU64,
    /// Checksums by page number; empty if they are not collected.
    checksums: Vec<AtomicU32>,
}

impl<'a> Walk<'a> {
    pub fn new(file: &'a File, meta: &Meta) -> Self {
        Self::with(file, meta, Vec::new())
    }

    /// Creates a walk that collects the [`checksums`](Self::checksums) of the pages that it reads.
    pub fn with_checksums(file: &'a File, meta: &Meta) -> Self {
        Self::with(file, meta, (0..=meta.last).map(|_| AtomicU32::new(0)).collect())
    }

    fn with(file: &'a File, meta: &Meta, checksums: Vec<AtomicU32>) -> Self {
        // `meta.last` was checked against the file's length, which bounds this allocation.
        let words = meta.last / 64 + 1;
        let seen: Vec<_> = (0..words).map(|_| AtomicU64::new(0)).collect();
        seen[0].store(0b11, Relaxed);
        let shared = Arc::new(Shared { seen, taken: AtomicU64::new(0), checksums });
        Walk {
            file,
            page_size: meta.page_size,
            last: meta.last,
            shared,
            passed: 0,
            leads: true,
            spare: Vec::new(),
            large: Vec::new(),
            found: Tree::default(),
        }
    }

    /// Returns the collected checksums, by page number.
    pub fn checksums(&self) -> Vec<u32> {
        self.shared.checksums.iter().map(|checksum| checksum.load(Relaxed)).collect()
    }

    /// Returns a live count of the pages found so far.
    pub fn counter(&self) -> impl Fn() -> u64 + Send + use<> {
        let shared = Arc::clone(&self.shared);
        move || shared.seen.iter().map(|word| u64::from(word.load(Relaxed).count_ones())).sum()
    }

    /// Returns a bit for each page found so far.
    pub fn seen(&self) -> impl Iterator<Item = u64> {
        self.shared.seen.iter().map(|word| word.load(Relaxed))
    }

    /// Returns the highest page number found in a tree or in the free list.
    pub fn highest(&self) -> u64 {
        let bits =
            (0..).zip(self.seen()).filter_map(|(at, word)| Some((at, word.checked_ilog2()?)));
        bits.map(|(at, bit): (u64, u32)| 64 * at + u64::from(bit)).max().unwrap_or(1)
    }

    /// Creates a `Walk` for another thread, which shares the traversal with `self`.
    fn fork(&self) -> Self {
        let shared = Arc::clone(&self.shared);
        let (spare, large, found) = (Vec::new(), Vec::new(), Tree::default());
        Walk { shared, leads: false, spare, large, found, ..*self }
    }

    pub fn main(&mut self, tree: &Tree) -> Result<Main, Fault> {
        let rules =
            Rules { name: "the main tree", order: Order::Bytes, nodes: &[0, TABLE], longest: 0 };
        let (mut rows, mut about, mut record) = (None, None, None);
        self.tree(&rules, tree, &mut |entry| {
            match (entry.key, entry.flags) {
                (key, TABLE) if entry.value.len() == TREE => {
                    let (pad, flags) = (u32_at(entry.value, 0), u16_at(entry.value, 4));
                    let table = Some(Tree::read(entry.value));
                    match str::from_utf8(key) {
                        Ok(ROWS) if (pad, flags) == (0, 0) => rows = table,
                        Ok(ABOUT) if (pad, flags) == (0, 0) => about = table,
                        _ => return bad_page(entry.page, "names a table that no store has"),
                    }
                }
                (RECORD, 0) => record = Some(entry.value.to_vec()),
                _ => return bad_page(entry.page, "holds what no store's main tree does"),
            }
            Ok(())
        })?;
        match (rows, about) {
            (Some(rows), Some(about)) => Ok(Main { rows, about, record }),
            _ => damaged("it is an LMDB file, but not a Chainring store"),
        }
    }

    /// Checks the table `about`, and returns its identity record.
    pub fn about(&mut self, tree: &Tree) -> Result<Option<Vec<u8>>, Fault> {
        let rules = Rules { name: ABOUT, order: Order::Bytes, nodes: &[0], longest: 0 };
        let mut identity = None;
        self.tree(&rules, tree, &mut |entry| {
            if entry.key != IDENTITY {
                return bad_page(entry.page, "says more of the store than its identity");
            }
            identity = Some(entry.value.to_vec());
            Ok(())
        })?;
        Ok(identity)
    }

    /// Checks all rows, with one thread per processor if the tree is deep.
    pub fn rows(&mut self, tree: &Tree, each: &EachRow<'_>) -> Result<RowSum, Fault> {
        let nodes = &[0, OVERFLOW_VALUE];
        let rules = &Rules { name: ROWS, order: Order::Bytes, nodes, longest: MAX_ROW_LEN };
        let walks = match available_parallelism() {
            Ok(processors) if tree.depth > SUBTREE_DEPTH => processors.get().min(MAX_THREADS),
            _ => 1,
        };
        let others: Vec<_> = (1..walks).map(|_| self.fork()).collect();
        let parts: Vec<_> = thread::scope(|scope| {
            // If a thread cannot start, the others do its share.
            let go = |mut walk: Walk<'a>| {
                thread::Builder::new().spawn_scoped(scope, move || walk.part(rules, tree, each))
            };
            let others: Vec<_> = others.into_iter().filter_map(|walk| go(walk).ok()).collect();
            let own = self.part(rules, tree, each);
            let ended = |walk: thread::ScopedJoinHandle<'_, _>| {
                walk.join().unwrap_or_else(|why| panic::resume_unwind(why))
            };
            iter::once(own).chain(others.into_iter().map(ended)).collect::<Result<_, Fault>>()
        })?;
        let mut all = RowSum::default();
        self.found = Tree { depth: self.found.depth, root: self.found.root, ..Tree::default() };
        for (found, sum) in parts {
            self.found.add(&found);
            all.add_all(sum);
        }
        self.check_counts(rules, tree)?;
        Ok(all)
    }

    /// Checks the subtrees that no other thread has claimed. Returns their counts and digest.
    fn part(
        &mut self,
        rules: &Rules<'_>,
        tree: &Tree,
        each: &EachRow<'_>,
    ) -> Result<(Tree, RowSum), Fault> {
        let mut sum = RowSum::default();
        let gone =
            self.traverse(rules, tree, &mut |Entry { page, key, value, is_first, .. }| {
                each(key, value, is_first).map_err(Fault::Damaged)?;
                if !sum.add_value(key, value) {
                    return bad_page(page, format_args!("has a row too short at {}", hex(key)));
                }
                Ok(())
            });
        if gone.is_err() {
            // Stop the other threads by claiming all remaining subtrees.
            self.shared.taken.store(u64::MAX, Relaxed);
        }
        gone.map(|()| (self.found, sum))
    }

    /// Checks LMDB's free list. Each entry holds a page count, followed by the pages that one
    /// commit has freed, in descending order.
    pub fn free(&mut self, meta: &Meta) -> Result<(), Fault> {
        let rules = Rules {
            name: "the list of free pages",
            order: Order::Numbers,
            nodes: &[0, OVERFLOW_VALUE],
            longest: usize::MAX,
        };
        let mut lists = Vec::new();
        self.tree(&rules, &meta.free, &mut |entry| {
            let commit = u64_at(entry.key, 0);
            if !(1..=meta.commit).contains(&commit) {
                return bad_page(
                    entry.page,
                    format_args!("lists pages that commit {commit} made free"),
                );
            }
            let words = entry.value.len() / 8;
            let pages = if words == 0 { u64::MAX } else { u64_at(entry.value, 0) };
            if !entry.value.len().is_multiple_of(8) || pages >= words as u64 {
                return bad_page(entry.page, "has a list of free pages that does not end");
            }
            let (list, _) = entry.value[8..8 + 8 * pages as usize].as_chunks::<8>();
            lists.push((entry.page, Vec::from_iter(list.iter().map(|page| u64_at(page, 0)))));
            Ok(())
        })?;
        for (at, list) in lists {
            if !list.is_sorted_by(|one, next| one > next) {
                return bad_page(at, "has a list of free pages that is out of order");
            }
            for page in list {
                self.mark_page(page, "the list of free pages")?;
            }
        }
        Ok(())
    }

    /// Checks a tree, and compares its counts with its descriptor.
    fn tree(&mut self, rules: &Rules<'_>, tree: &Tree, each: &mut Each<'_>) -> Result<(), Fault> {
        self.traverse(rules, tree, each)?;
        self.check_counts(rules, tree)
    }

    fn traverse(
        &mut self,
        rules: &Rules<'_>,
        tree: &Tree,
        each: &mut Each<'_>,
    ) -> Result<(), Fault> {
        let (depth, root) = (tree.depth, tree.root);
        self.found = Tree { depth, root, ..Tree::default() };
        if root == NO_PAGE {
            self.found.depth = 0;
            Ok(())
        } else if !(1..=MAX_DEPTH).contains(&depth) {
            damaged(format!("{} is said to be {depth} pages deep", rules.name))
        } else {
            self.descend(rules, root, depth, KeyRange { low: None, high: None }, each)
        }
    }

    fn check_counts(&self, rules: &Rules<'_>, tree: &Tree) -> Result<(), Fault> {
        if self.found == *tree {
            return Ok(());
        }
        damaged(format!("{} is said to be {tree:?}, and is {:?}", rules.name, self.found))
    }

    /// Marks a page as referenced. Fails if it is out of range or already marked.
    fn mark_page(&mut self, page: u64, by: &str) -> Result<(), Fault> {
        if page < 2 || page > self.last {
            return bad_page(
                page,
                format_args!("is in {by}, and is none of pages 2 to {}", self.last),
            );
        }
        let (word, bit) = ((page / 64) as usize, 1 << (page % 64));
        if self.shared.seen[word].fetch_or(bit, Relaxed) & bit != 0 {
            return bad_page(page, format_args!("is in {by}, and already somewhere else"));
        }
        Ok(())
    }

    /// Claims the next subtree. Returns `false` if another thread has claimed it.
    fn is_first(&mut self) -> bool {
        let at = self.passed;
        self.passed += 1;
        self.shared.taken.compare_exchange(at, at + 1, Relaxed, Relaxed).is_ok()
    }

    fn descend(
        &mut self,
        rules: &Rules<'_>,
        number: u64,
        depth: u16,
        between: KeyRange<'_>,
        each: &mut Each<'_>,
    ) -> Result<(), Fault> {
        if depth == SUBTREE_DEPTH && !self.is_first() {
            return Ok(());
        }
        let is_noted = depth <= SUBTREE_DEPTH || self.leads;
        if is_noted {
            self.mark_page(number, rules.name)?;
        }
        let mut bytes = self.spare.pop().unwrap_or_else(|| vec![0; self.page_size]);
        self.file.read_exact_at(&mut bytes, number * self.page_size as u64)?;
        let page = Page::read(number, &bytes, if depth == 1 { LEAF } else { BRANCH })?;
        if let Some(noted) = self.shared.checksums.get(number as usize) {
            noted.store(checksum(&bytes), Relaxed);
        }
        if depth == 1 {
            self.found.leaves += 1;
            self.leaf(rules, &page, between, each)?;
        } else {
            self.found.branches += u64::from(is_noted);
            self.branch(rules, &page, depth, between, each)?;
        }
        self.spare.push(bytes);
        Ok(())
    }

    fn branch(
        &mut self,
        rules: &Rules<'_>,
        page: &Page<'_>,
        depth: u16,
        KeyRange { low, high }: KeyRange<'_>,
        each: &mut Each<'_>,
    ) -> Result<(), Fault> {
        let number = page.number;
        // LMDB allows a branch with one child only in its free list.
        if page.nodes.len() < 2 && rules.order == Order::Bytes {
            return bad_page(number, "is a branch with one child");
        }
        let mut below = low;
        for key in page.nodes.iter().skip(1).map(|node| node.key) {
            if !rules.order.fits(key) {
                return bad_page(number, format_args!("has a separator of {} bytes", key.len()));
            }
            let rises = below.is_none_or(|below| rules.order.is_less(below, key));
            if !rises || !high.is_none_or(|high| rules.order.is_less(key, high)) {
                return bad_page(
                    number,
                    format_args!("has the separator {} out of order", hex(key)),
                );
            }
            below = Some(key);
        }
        self.read_ahead(page.nodes.iter().map(|node| (node.child(), 1)));
        for (at, node) in page.nodes.iter().enumerate() {
            let low = if at == 0 { low } else { Some(node.key) };
            let high = page.nodes.get(at + 1).map(|next| next.key).or(high);
            self.descend(rules, node.child(), depth - 1, KeyRange { low, high }, each)?;
        }
        Ok(())
    }

    fn leaf(
        &mut self,
        rules: &Rules<'_>,
        page: &Page<'_>,
        KeyRange { low, high }: KeyRange<'_>,
        each: &mut Each<'_>,
    ) -> Result<(), Fault> {
        let number = page.number;
        let mut runs = Vec::new();
        for node in &page.nodes {
            if node.flags == OVERFLOW_VALUE {
                runs.push((u64_at(node.data, 0), self.pages(node.length)));
            }
        }
        self.read_ahead(runs.into_iter());
        let mut before: Option<&[u8]> = None;
        for (at, node) in page.nodes.iter().enumerate() {
            let key = node.key;
            if !rules.order.fits(key) || !rules.nodes.contains(&node.flags) {
                return bad_page(number, "has an entry that this program does not write");
            }
            let rises = match (before, low) {
                (Some(before), _) => rules.order.is_less(before, key),
                (None, Some(low)) => !rules.order.is_less(key, low),
                (None, None) => true,
            };
            if !rises || !high.is_none_or(|high| rules.order.is_less(key, high)) {
                return bad_page(number, format_args!("has the key {} out of order", hex(key)));
            }
            before = Some(key);
            self.found.entries += 1;
            let (flags, page, is_first) = (node.flags, number, at == 0);
            if flags == OVERFLOW_VALUE {
                self.large(rules, u64_at(node.data, 0), node.length)?;
                let value = &self.large[PAGE_HEADER..PAGE_HEADER + node.length];
                each(Entry { page, flags, key, value, is_first })?;
            } else {
                each(Entry { page, flags, key, value: node.data, is_first })?;
            }
        }
        Ok(())
    }

    /// Returns how many pages a value of this length takes.
    fn pages(&self, length: usize) -> u64 {
        (PAGE_HEADER + length).div_ceil(self.page_size) as u64
    }

    /// Reads a value from overflow pages into `self.large`, including the page header.
    fn large(&mut self, rules: &Rules<'_>, first: u64, length: usize) -> Result<(), Fault> {
        let mut head = [0; PAGE_HEADER];
        self.mark_page(first, rules.name)?;
        let at = first * self.page_size as u64;
        self.file.read_exact_at(&mut head, at)?;
        if u64_at(&head, 0) != first || u16_at(&head, 10) != OVERFLOW {
            return bad_page(first, "is not the first page of a large value, which it should be");
        }
        let pages = u64::from(u32_at(&head, 12));
        if pages < self.pages(length) || length > rules.longest {
            return bad_page(
                first,
                format_args!("has {pages} pages for a value of {length} bytes"),
            );
        }
        for page in first + 1..first + pages {
            // This fails for a page past the end of the file, so a corrupt page count cannot
            // prolong the loop.
            self.mark_page(page, rules.name)?;
        }
        self.found.overflows += pages;
        let all = PAGE_HEADER + length;
        if self.large.len() < all {
            self.large.resize(all, 0);
        }
        self.file.read_exact_at(&mut self.large[..all], at)?;
        Ok(())
    }

    /// Prefetches page ranges in file order. Each range is a first page number and a page count.
    fn read_ahead(&self, runs: impl Iterator<Item = (u64, u64)>) {
        let runs = runs.filter(|(first, _)| *first <= self.last);
        let mut runs: Vec<_> = runs.collect();
        if runs.len() < 2 {
            return;
        }
        runs.sort_unstable();
        let size = self.page_size as u64;
        let mut ahead = runs[0];
        let advise = |(first, pages): (u64, u64)| read_ahead(self.file, first * size, pages * size);
        for (first, pages) in runs.into_iter().skip(1) {
            if first <= ahead.0 + ahead.1 + READ_AHEAD_GAP {
                ahead.1 = ahead.1.max(first + pages - ahead.0);
            } else {
                advise(ahead);
                ahead = (first, pages);
            }
        }
        advise(ahead);
    }
}
