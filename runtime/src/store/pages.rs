//! LMDB's own pages, read from the file and checked before LMDB maps it.
//!
//! LMDB trusts its pages. A corrupt offset can lead it to the wrong row, or out of the map, which
//! crashes the process. So [`examine`] first follows every reference with ordinary, bounds-checked
//! reads.
//!
//! # What is checked
//!
//! - Every field of both *meta pages*. Commits write them alternately, so their commit numbers
//!   differ by one. Each must match the [`Record`] of its commit.
//! - Every page that the newest commit can reach: its number, its flags, its bounds. The nodes of a
//!   page fill it from its upper bound to its end, without a gap and without an overlap.
//! - Order: the keys of each leaf and branch page ascend, and lie between the separator keys of its
//!   parent. So a search from the root finds every key.
//! - Overflow pages: each sequence of them lies within the file, and is long enough for its value.
//! - The list of free pages, as LMDB will use it: no page is free twice, none is free and in use,
//!   none in use twice.
//! - Each tree's recorded depth, page counts and entry count.
//! - Each row, by the caller's callback, and all rows together by their [`RowSum`].
//!
//! One thread per processor checks the rows, while another reads ahead (module `ahead`).
//!
//! Free pages and the unused middle of a page are not checked, since LMDB does not read them.
//!
//! # What a power cut leaves
//!
//! LMDB writes a meta page only after all other pages are synced, and until then reuses no page of
//! the two newest commits. Its fields lie in one 512-byte sector, which a disk writes atomically.
//! So a power cut leaves both meta pages and their trees intact, and anything else is damage.
//!
//! # What a failed write leaves
//!
//! If writing a meta page fails, LMDB rewrites it with the new roots, but with its previous commit
//! number and last page. The new commit's other pages are synced by then. So an older meta page
//! that points to the commit after the newest is [`Unfinished`]: that commit is verified in full,
//! and the two fields are repaired.
//!
//! # While a store is open
//!
//! The check at startup computes a checksum of each page (module `checksums`). Reads verify these
//! checksums (module `read`), and so does a background scrub (module `scrub`).
//!
//! # The layout
//!
//! The layout is that of `MDB_page`, `MDB_meta`, `MDB_db` and `MDB_node` in LMDB 0.9's `mdb.c`, on
//! 64-bit machines in native byte order. `MDB_DUPSORT` is not used.

mod ahead;
mod checksums;
mod map;
mod page;
mod read;
mod scrub;
mod verify;
mod walk;

use std::fmt::{self, Display, Formatter};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::integrity::{Record, RowSum};
pub(super) use checksums::Verified;
pub(super) use read::Commit;
pub(super) use scrub::Scrub;
pub(super) use verify::Verifier;
use walk::Walk;

/// Page type flags in a page header.
const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const OVERFLOW: u16 = 0x04;
const META: u16 = 0x08;

/// Flags of a leaf node: its value is in overflow pages, or is a named database.
const OVERFLOW_VALUE: u16 = 0x01;
const TABLE: u16 = 0x02;

/// Sizes of a page header, a node header and a tree descriptor.
const PAGE_HEADER: usize = 16;
const NODE_HEADER: usize = 8;
const TREE: usize = 48;
/// Byte offset of the "last used page" field in a meta page. The commit number is the next field.
const META_LAST: usize = 136;
/// Where a meta page's content ends.
const META_END: usize = 152;

/// The root page number of an empty tree.
const NO_PAGE: u64 = u64::MAX;
/// Maximum tree depth that LMDB's cursors support.
const MAX_DEPTH: u16 = 32;
/// Maximum length of a stored row: the codec's limit, plus space for the checksum.
const MAX_ROW_LEN: usize = crate::codec::MAX_LARGE_BYTES + 64;

/// Names of the store's two LMDB databases.
pub(super) const ROWS: &str = "rows";
pub(super) const ABOUT: &str = "about";
/// The key of the [`Record`] in the main tree.
pub(super) const RECORD: &[u8] = b"digest";

/// Why a file cannot be used.
#[derive(Debug)]
pub(super) enum Fault {
    /// The file cannot be read.
    Io(io::Error),
    /// The file is corrupt. The text names the page and the defect.
    Damaged(String),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Fault::Io(error)
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Io(why) => why.fmt(f),
            Fault::Damaged(what) => write!(f, "the file is damaged: {what}"),
        }
    }
}

/// A commit whose data pages are all durable, but whose meta page still has the old last-page and
/// commit numbers because writing it failed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unfinished {
    page_size: usize,
    last: u64,
    commit: u64,
}

impl Unfinished {
    /// Repairs the two stale fields of the meta page, and syncs.
    pub fn finish(self, path: &Path) -> io::Result<()> {
        let file = File::options().write(true).open(path)?;
        let fields = [self.last, self.commit].map(u64::to_ne_bytes);
        let page = (self.commit & 1) * self.page_size as u64;
        file.write_all_at(fields.as_flattened(), page + META_LAST as u64)?;
        file.sync_data()
    }
}

/// The result of [`examine`].
#[derive(Debug)]
pub(super) struct FileInfo {
    /// The number of the file's newest commit.
    pub commit: u64,
    /// The encoded [`Record`] of the newest commit; `None` in store format 1, which has no such
    /// records.
    pub record: Option<Vec<u8>>,
    /// Number and encoded integrity record of the previous commit.
    pub before: Option<(u64, Option<Vec<u8>>)>,
    /// Map size according to the newest meta page.
    pub map_size: u64,
    /// Map size according to the older meta page.
    pub map_size_before: u64,
    /// The record of the store's identity.
    pub identity: Option<Vec<u8>>,
    /// Count and digest of the rows. The digest is 0 if they were not read.
    pub sum: RowSum,
    /// Page checksums, indexed by page number; `None` unless every page was read.
    pub checksums: Option<Vec<u32>>,
    /// The repair that the newest meta page needs, if any. It may be applied only if every page was
    /// read (`Depth::All`).
    pub unfinished: Option<Unfinished>,
}

/// How much of the file [`examine`] reads.
pub(super) enum Depth<'a> {
    /// Only the pages that lead to the identity record.
    Identity,
    /// Every page. The callback checks each row.
    All(&'a EachRow<'a>),
}

/// Checks a row, given its key, its value, and whether it is the first of its page.
pub(super) type EachRow<'a> = dyn Fn(&[u8], &[u8], bool) -> Result<(), String> + Sync + 'a;

/// Verifies an LMDB file, and returns its metadata.
pub(super) fn examine(file: &File, depth_to_read: Depth<'_>) -> Result<FileInfo, Fault> {
    let [older, newest] = metas(file)?;
    let next = unfinished(file, &older, &newest)?;
    let (older, newest) = next.map_or((older, newest), |next| (newest, next));
    // Page checksums are collected only when every page is read.
    let mut walk = match depth_to_read {
        Depth::Identity => Walk::new(file, &newest),
        Depth::All(_) => Walk::with_checksums(file, &newest),
    };
    let main = walk.main(&newest.main)?;
    let identity = walk.about(&main.about)?;
    let (mut sum, mut checksums) = (RowSum { rows: main.rows.entries, digest: 0 }, None);
    if let Depth::All(each) = depth_to_read {
        let found = walk.counter();
        sum = ahead::during(file, &newest, &main.rows, found, || walk.rows(&main.rows, each))?;
        walk.free(&newest)?;
        checksums = Some(walk.checksums());
    }
    let unfinished = next.map(|Meta { page_size, commit, .. }| Unfinished {
        page_size,
        last: walk.highest().max(older.last),
        commit,
    });
    let before = if older.commit == 0 {
        None
    } else {
        Some((older.commit, Walk::new(file, &older).main(&older.main)?.record))
    };
    Ok(FileInfo {
        commit: newest.commit,
        record: main.record,
        before,
        map_size: newest.map_size,
        map_size_before: older.map_size,
        identity,
        sum,
        checksums,
        unfinished,
    })
}

/// Detects a failed meta page write: the meta page that looks older actually points to the commit
/// after `newest`. If so, returns a corrected copy of that meta page, with its last page number
/// provisionally set to the end of the file.
fn unfinished(file: &File, older: &Meta, newest: &Meta) -> Result<Option<Meta>, Fault> {
    let pages = older.map_size.min(file.metadata()?.len()) / older.page_size as u64;
    let next = Meta { last: pages - 1, commit: newest.commit.wrapping_add(1), ..*older };
    // Ignore errors here: they are reported when the page is read as the older commit.
    let record = Walk::new(file, &next).main(&next.main).ok().and_then(|main| main.record);
    Ok(record.filter(|record| record.starts_with(&next.commit.to_le_bytes())).map(|_| next))
}

fn damaged<T>(what: impl Into<String>) -> Result<T, Fault> {
    Err(Fault::Damaged(what.into()))
}

fn bad_page<T>(page: u64, what: impl Display) -> Result<T, Fault> {
    damaged(format!("page {page} {what}"))
}

#[inline]
fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_ne_bytes(array_at(bytes, at))
}

#[inline]
fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_ne_bytes(array_at(bytes, at))
}

#[inline]
fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_ne_bytes(array_at(bytes, at))
}

/// Reads `N` bytes at `at`. The caller has checked the bounds.
#[inline]
fn array_at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    *bytes[at..].first_chunk().expect("the bytes of a number")
}

/// A meta page, which holds the tree roots of a commit.
#[derive(Clone, Copy)]
struct Meta {
    page_size: usize,
    map_size: u64,
    free: Tree,
    main: Tree,
    last: u64,
    commit: u64,
}

/// LMDB's descriptor of a B-tree (`MDB_db`).
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Tree {
    depth: u16,
    branches: u64,
    leaves: u64,
    overflows: u64,
    entries: u64,
    root: u64,
}

/// Reads both meta pages, and returns the older one first.
fn metas(file: &File) -> Result<[Meta; 2], Fault> {
    let length = file.metadata()?.len();
    if length < META_END as u64 {
        return damaged(format!("it is {length} bytes long, too short for any store"));
    }
    let mut bytes = [0; META_END];
    file.read_exact_at(&mut bytes, 0)?;
    if u32_at(&bytes, PAGE_HEADER) != 0xBEEF_C0DE {
        return damaged("it does not begin as an LMDB file does");
    }
    let page_size = u32_at(&bytes, 40);
    if !page_size.is_power_of_two() || !(512..=32768).contains(&page_size) {
        return damaged(format!("its header says that a page has {page_size} bytes"));
    }
    let first = meta(0, &bytes, page_size, length)?;
    let second_at = u64::from(page_size);
    if length < second_at + META_END as u64 {
        return damaged(format!(
            "it was truncated: it is {length} bytes long, and page 1 is not all there"
        ));
    }
    file.read_exact_at(&mut bytes, second_at)?;
    let second = meta(1, &bytes, page_size, length)?;
    let (zero, one) = (first.commit, second.commit);
    if zero.abs_diff(one) != 1 {
        return damaged(format!(
            "its meta pages are of commits {zero} and {one}, and should be of two that follow each other"
        ));
    }
    Ok(if zero < one { [first, second] } else { [second, first] })
}

/// Parses and validates one meta page.
fn meta(page: u64, bytes: &[u8], page_size: u32, length: u64) -> Result<Meta, Fault> {
    if u64_at(bytes, 0) != page || u16_at(bytes, 10) != META || u32_at(bytes, 12) != 0 {
        return bad_page(page, "is not a meta page");
    }
    if u32_at(bytes, 16) != 0xBEEF_C0DE {
        return bad_page(page, "does not begin as LMDB's meta pages do");
    }
    if u32_at(bytes, 20) != 1 {
        let version = u32_at(bytes, 20);
        return bad_page(page, format_args!("says that LMDB's format is {version}; it is 1"));
    }
    if u64_at(bytes, 24) != 0 {
        return bad_page(page, "wants to be mapped at an address of its own");
    }
    if u32_at(bytes, 40) != page_size {
        return bad_page(page, format_args!("says that a page has {} bytes", u32_at(bytes, 40)));
    }
    // The free list has the flag `MDB_INTEGERKEY`, and the main tree has none.
    if u16_at(bytes, 44) != 0x08 || u32_at(bytes, 88) != 0 || u16_at(bytes, 92) != 0 {
        return bad_page(page, "describes trees of another kind than this program's");
    }
    let meta = Meta {
        page_size: page_size as usize,
        map_size: u64_at(bytes, 32),
        free: Tree::read(&bytes[40..]),
        main: Tree::read(&bytes[88..]),
        last: u64_at(bytes, META_LAST),
        commit: u64_at(bytes, META_LAST + 8),
    };
    let size = u64::from(page_size);
    let used = meta.last.checked_add(1).and_then(|pages| pages.checked_mul(size));
    match used {
        Some(used) if meta.last >= 1 && used <= meta.map_size => {
            if used > length {
                return damaged(format!(
                    "it was truncated: it is {length} bytes long, and its header says that {used} are in use"
                ));
            }
        }
        _ => {
            return bad_page(
                page,
                format_args!(
                    "says that its last page is {} in a map of {} bytes",
                    meta.last, meta.map_size
                ),
            );
        }
    }
    if !meta.map_size.is_multiple_of(size) {
        return bad_page(page, format_args!("says that the map has {} bytes", meta.map_size));
    }
    if meta.commit & 1 != page && meta.commit != 0 {
        return bad_page(page, format_args!("says that it is of commit {}", meta.commit));
    }
    Ok(meta)
}

impl Tree {
    fn read(bytes: &[u8]) -> Self {
        Tree {
            depth: u16_at(bytes, 6),
            branches: u64_at(bytes, 8),
            leaves: u64_at(bytes, 16),
            overflows: u64_at(bytes, 24),
            entries: u64_at(bytes, 32),
            root: u64_at(bytes, 40),
        }
    }

    /// Adds the page and entry counts from another thread's part of the tree traversal.
    fn add(&mut self, part: &Tree) {
        self.branches += part.branches;
        self.leaves += part.leaves;
        self.overflows += part.overflows;
        self.entries += part.entries;
    }
}

impl FileInfo {
    /// Compares the file's contents with the integrity records of its last two commits.
    ///
    /// `is_old` means that the store has format 1, which has no integrity records. `is_summed`
    /// means that all rows were read, so their digest can be compared too.
    pub(super) fn verify(
        &self,
        identity: u128,
        is_old: bool,
        is_summed: bool,
    ) -> Result<(), String> {
        match (&self.record, is_old) {
            (None, false) => {
                return Err("the record of its newest commit is missing".to_string());
            }
            (Some(_), true) => {
                return Err(
                    "it has a record of its newest commit, which no store of its format has"
                        .to_string(),
                );
            }
            (None, true) => return self.verify_old(),
            (Some(_), false) => {}
        }
        let before = self.before.as_ref();
        let before = before.and_then(|(commit, record)| Some((*commit, record.as_ref()?)));
        if let Some((commit, record)) = before {
            // The previous commit is still intact, so its integrity record reveals damage to the
            // older meta page.
            let read = Record::read(record, identity);
            let read = read.ok_or("the record of the commit before its newest is unreadable")?;
            check_record(&read, commit, self.map_size_before)?;
        }
        let record = self.record.as_ref().and_then(|record| Record::read(record, identity));
        let record = record.ok_or("the record of its newest commit is unreadable")?;
        check_record(&record, self.commit, self.map_size)?;
        if record.sum.rows != self.sum.rows {
            return Err(format!(
                "it has {} rows, and its newest commit left {}",
                self.sum.rows, record.sum.rows
            ));
        }
        if is_summed && record.sum != self.sum {
            return Err("its rows are not those that its newest commit left: their digest differs"
                .to_string());
        }
        Ok(())
    }

    /// Decodes the integrity record of the newest commit.
    pub(super) fn record(&self, identity: u128) -> Option<Record> {
        Record::read(self.record.as_ref()?, identity)
    }

    fn verify_old(&self) -> Result<(), String> {
        if self.before.as_ref().is_some_and(|(_, record)| record.is_some()) {
            return Err("an older commit has a record, and its newest has none".to_string());
        }
        Ok(())
    }
}

fn check_record(record: &Record, commit: u64, map_size: u64) -> Result<(), String> {
    if record.commit != commit {
        return Err(format!(
            "a meta page says that it is of commit {commit}, and leads to commit {}",
            record.commit
        ));
    }
    if record.map_size != map_size {
        return Err(format!(
            "the meta page of commit {commit} says that the map has {map_size} bytes; it had {}",
            record.map_size
        ));
    }
    Ok(())
}
