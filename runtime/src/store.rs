//! The durable [`Store`] of a node: LMDB, plus in-memory tables (memtables) of the newest writes.
//!
//! A handler must read what earlier handlers wrote, and may discard its own writes. But an LMDB
//! write becomes visible only at its commit, which waits for the disk. Memtables bridge that gap,
//! and must be invisible to actors.
//!
//! # Handles
//!
//! An [`LmdbStore`] is a *handle* with three parts:
//!
//! - The **base** is an LMDB read transaction. It shows one commit, whatever commits follow.
//! - The **memtables** hold every write since that commit, in order (module `memtable`). A write's
//!   *stamp* is its sequence number since the store was opened.
//! - The **position** is the stamp of the handle's last write. Writes with higher stamps were made
//!   through other handles, and are invisible to this one.
//!
//! A read searches the memtables, newest first, and then the base. Memtables are append-only and
//! shared, so **a clone copies a pointer and a number, and is a snapshot**. A handle that is at the
//! end of its memtable appends to it. Any other handle starts a new memtable, and so forks the
//! history. A handler that writes to a clone and drops it has thus changed nothing, exactly as with
//! [`MapStore`](chainring_store::MapStore). The only cost is that the next handler starts a new
//! memtable.
//!
//! # A commit costs what changed
//!
//! [`LmdbDisk::commit`](crate::disk::Disk::commit) takes a handle, and puts the last uncommitted
//! write of each key into one LMDB transaction. LMDB syncs the data pages first, and then writes
//! the meta page synchronously. The committing thread then opens a read transaction and *publishes*
//! it as the new base. No other thread writes, so it shows exactly that commit. A journaled store
//! may split a commit into several transactions (`disk/write.rs`).
//!
//! Reading a memtable blocks writes to it. So the committing thread announces which memtables it
//! will read, and the next write starts a new memtable.
//!
//! # When a write leaves memory
//!
//! At its next write, a handle that *descends* from the published commit adopts it as its base, and
//! drops the fully committed memtables. This does not change the result of any read. The new base
//! has the keys of the dropped memtables, and the remaining memtables answer as before. On all
//! other keys the two bases agree, since the commits between them contain only writes of this
//! handle's ancestors.
//!
//! The store verifies that a handle descends from a commit. Each write has a *digest* of all writes
//! up to it, and a handle descends from a commit exactly if it had the commit's digest at the
//! commit's stamp. Any other handle (an old snapshot, or an unsaved fork) keeps its base, and
//! cannot be committed. Stamp and digest form the [`Position`], by which handles are compared and
//! hashed. That is cheap, and gives the same result on disk and in memory. The heap thus holds only
//! uncommitted writes and the writes of the last commit; all other data is in the page cache.
//!
//! A base keeps the last memtables of its commit and searches them before LMDB, because recent
//! writes are read most often. It also caches rows (module `cache`). Scans use neither.
//!
//! # What a scan costs
//!
//! A scan seeks once in LMDB and in each memtable that may have matching keys. A memtable sorts its
//! keys when a scan first needs them (module `order`). Runs of deleted rows are traversed only once
//! (module `gaps`).
//!
//! # When the map is full
//!
//! LMDB maps a fixed length of its file, and fails with `MDB_MAP_FULL` if a transaction does not
//! fit. The map then grows and the transaction is retried. (A journaled store grows earlier, while
//! its disk has space.) Remapping moves the map, so no transaction may be open. Each read
//! transaction therefore lives in a locked slot. The committing thread locks all slots, closes
//! their transactions, remaps, and reopens them.
//!
//! A reopened transaction sees the newest commit, which would change an older snapshot. So the slot
//! first copies its version of each key that has changed since into its *undo map*, which reads
//! consult before LMDB. Long-lived snapshots are moved in the same way before each commit, because
//! LMDB cannot reuse freed pages while an older transaction is open.
//!
//! Any other commit error is fatal, and the disk accepts no further commit: after a failed write,
//! the page cache may report the lost pages as clean.
//!
//! # When a read fails
//!
//! stateright's handlers cannot return an error, and must not mistake a damaged row for an absent
//! one. So a failed read unwinds with a [`Failed`] as payload. The driver reports it, and stops the
//! actor without sending anything. Every row has a checksum that also covers its key. LMDB's pages
//! have no checksums on disk, so they are verified with all rows when the store is opened (`pages`
//! and `integrity`), and their checksums are then kept in memory. Reads and commits verify the
//! pages that they use, so later damage never appears as an absent row or an older value. A
//! [scrub](LmdbDisk::set_scrub_rate) covers rows that nobody reads. (One fault goes unnoticed until
//! the next start: exactly the pages of a large value revert to an older value of the same key and
//! length.)
//!
//! # Creating and opening
//!
//! Only [`LmdbDisk::init`] creates a store. It builds it in a temporary directory, syncs it, and
//! renames it. [`LmdbDisk::open`] lists the checks that a store must pass.
//!
//! # A store by itself
//!
//! A program may use a store without any actor:
//!
//! ```
//! use chainring_runtime::disk::Disk;
//! use chainring_runtime::store::{LmdbDisk, LmdbOptions};
//! use chainring_store::{OrderedKey, Store};
//!
//! #[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
//! struct Name(String);
//!
//! impl OrderedKey for Name {
//!     fn to_bytes(&self) -> Vec<u8> {
//!         self.0.as_bytes().to_vec()
//!     }
//!
//!     fn from_bytes(bytes: &[u8]) -> Option<Self> {
//!         String::from_utf8(bytes.to_vec()).ok().map(Name)
//!     }
//! }
//!
//! type Visits = LmdbDisk<Name, u64>;
//!
//! let directory = tempfile::tempdir()?;
//! let (dir, options) = (directory.path(), LmdbOptions::default());
//! // Create the store once. `open` must pass the same cluster number and kind.
//! Visits::init(dir, 42, "visits", options, |_| ())?;
//! let mut disk = Visits::open(dir, 42, "visits", options)?;
//!
//! let ada = Name("ada".to_string());
//! let mut store = disk.store();
//! store.put(ada.clone(), 1);
//! let snapshot = store.clone();
//! store.put(ada.clone(), 2);
//! disk.commit(store.clone())?; // returns when both writes are durable
//! assert_eq!((snapshot.get(&ada), disk.store().get(&ada)), (Some(1), Some(2)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Each commit must descend from the previous one, so continue with the same handle, or with a new
//! one from [`LmdbDisk::store`]. Drop snapshots soon: each keeps the rows that later commits
//! replace in memory, until it [is too old](LmdbStore::is_too_old).

mod cache;
mod disk;
mod engine;
mod excerpt;
mod gaps;
mod identity;
mod integrity;
mod keys;
mod layers;
mod lock;
mod memtable;
mod order;
mod owner;
mod pages;
mod prefetch;
mod rows;

use std::any::Any;
use std::convert::Infallible;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::iter;
use std::marker::PhantomData;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::panic;
use std::sync::Arc;

use chainring_store::{OrderedKey, Store, Versioned, Visitor};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::codec::{self, CodecError};
use crate::disk::{DiskError, Failed};

pub use crate::compat::StoreFailed;
pub use disk::{Check, DATA, FORMAT, LmdbDisk, LmdbOptions, LmdbStats, whose};
pub(crate) use disk::{SliceLimit, UNSLICED, growth_limit};
pub(crate) use engine::Published;
pub(crate) use excerpt::{Excerpt, Originals, Reference};
pub use identity::Identity;
pub(crate) use integrity::{JournalPosition, NewestFile};
use keys::KeyBytes;
use layers::{Layers, Origin};
use memtable::{Span, Writer};
pub(crate) use memtable::{are_intact, free_spare_buffers};
#[doc(hidden)]
pub use prefetch::major_faults;
use rows::{Direction, EachRow, Row, ScanMode, half_open};

/// Maximum length of an encoded key. LMDB accepts keys of 1 to 511 bytes.
const MAX_KEY_LEN: usize = 511;

/// Length above which a row ends a page of a scan.
const LARGE_ROW: usize = 2 << 20;

/// A writable snapshot of a store: one LMDB commit, plus later writes in memory.
///
/// Comes from [`LmdbDisk::load`](crate::disk::Disk::load), or from [`in_memory`](Self::in_memory)
/// with no disk at all.
///
/// `Debug`, `PartialEq` and `Hash` look at the [`Position`] alone. Two handles of one store are
/// equal exactly if they went through the same writes.
///
/// # Panics
///
/// The methods of [`Store`] cannot return errors, so they unwind with a [`Failed`] as payload if
/// the disk fails, a row is damaged, or a key's encoding violates the contract of [`OrderedKey`].
pub struct LmdbStore<K, V> {
    /// The base LMDB commit and the memtables on top of it. Invariant: the memtables hold every
    /// write after that commit, up to `position`.
    layers: Arc<Layers>,
    position: Position,
    types: PhantomData<fn() -> (K, V)>,
}

/// Identifies the sequence of writes that a handle has made since its store was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The number of writes.
    pub stamp: u64,
    /// A digest of all writes, in order.
    pub digest: u64,
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbStore<K, V> {
    /// Creates an empty store without a disk.
    ///
    /// For tests and trace replay: the same writes give the same [`Position`] as on a disk.
    pub fn in_memory() -> Self {
        Self::replay_from(Position::default(), iter::empty())
    }

    /// Creates a store without a disk from a [`dump`](Self::dump) that was taken at `position`.
    pub fn replay_from(
        position: Position,
        dump: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> Self {
        let rows = Arc::new(dump.into_iter().collect());
        Self::over(Origin::Memory { at: position, rows })
    }

    fn on_disk(published: Arc<Published>) -> Self {
        let base = published.newest();
        Self::over(Origin::Disk { published, base })
    }

    fn over(origin: Origin) -> Self {
        let layers = Arc::new(Layers::over(origin));
        LmdbStore { position: layers.base(), layers, types: PhantomData }
    }

    /// Returns the number and the digest of the writes since the store was opened.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns the number of writes since the store was opened.
    pub fn stamp(&self) -> u64 {
        self.position.stamp
    }

    /// Returns how many writes this handle keeps in memory.
    pub fn held(&self) -> usize {
        self.layers.held(self.position.stamp) as usize
    }

    /// Returns whether later commits have replaced more than 1 GiB of this snapshot's rows. It
    /// stays readable, but the store's file then grows with every commit until it is dropped.
    pub fn is_too_old(&self) -> bool {
        matches!(&self.layers.origin, Origin::Disk { base, .. } if base.is_too_old())
    }

    /// Makes this snapshot [too old](Self::is_too_old) at another size than 1 GiB. Of snapshots of
    /// one commit, the highest size counts.
    #[doc(hidden)]
    pub fn limit_replaced_rows(&self, bytes: usize) {
        if let Origin::Disk { base, .. } = &self.layers.origin {
            base.limit_undo(bytes);
        }
    }

    /// Returns all keys and rows as bytes, in ascending key order.
    ///
    /// The iterator reads in chunks, and is not affected by later commits.
    ///
    /// # Panics
    ///
    /// If the disk fails, like any read.
    pub fn dump(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        const PART: usize = 512;
        const PART_BYTES: usize = 1 << 20;
        let mut last: Option<Vec<u8>> = None;
        let parts = iter::from_fn(move || {
            let bounds = (last.clone().map_or(Unbounded, Excluded), Unbounded);
            let (mut part, mut bytes) = (Vec::new(), 0);
            self.each_row(bounds, Direction::Ascending, ScanMode::Rows, &mut |(key, row)| {
                part.push((key.to_vec(), row.to_vec()));
                bytes += row.len();
                Ok(part.len() < PART && bytes < PART_BYTES)
            });
            last = Some(part.last()?.0.clone());
            Some(part)
        });
        parts.flatten()
    }

    /// Lets go of many writes that a checkpoint has stored, as the next write would. No read and no
    /// [`Position`] changes.
    #[doc(hidden)]
    pub fn release_stored(&mut self) {
        if self.layers.is_behind() && self.bytes_since(0) > 2 * memtable::FULL {
            Arc::make_mut(&mut self.layers).renew(self.position);
        }
    }

    /// Appends one write to this handle's history.
    fn write<E>(&mut self, write: impl FnOnce(Writer<'_>) -> Result<Position, E>) -> Result<(), E> {
        self.position = loop {
            if self.layers.is_behind() {
                Arc::make_mut(&mut self.layers).renew(self.position);
            }
            // The committing thread may have just locked this memtable for reading. In that case,
            // retry with a new memtable instead of waiting.
            if let Some(writer) = self.layers.top.writer(self.position, || self.layers.is_behind())
            {
                break write(writer)?;
            }
            if !self.layers.is_behind() {
                // Another handle has appended to the memtable, or it is full.
                Arc::make_mut(&mut self.layers).begin(self.position);
            }
        };
        Ok(())
    }

    /// Checks that this handle belongs to the same store as `published`, and that its write history
    /// extends the previous save, whose position is `last`.
    pub(crate) fn check_descent(
        &self,
        published: &Arc<Published>,
        last: Position,
    ) -> Result<(), DiskError> {
        let what = match &self.layers.origin {
            Origin::Disk { published: own, .. } if Arc::ptr_eq(own, published) => {
                if self.position_at(last.stamp) == Some(last) {
                    return Ok(());
                }
                "the save does not contain the last one; every save must descend from the one before it"
            }
            _ => "the save is of another store",
        };
        let path = published.newest().path().to_path_buf();
        Err(DiskError::Foreign { path, what: what.to_string() })
    }

    /// Returns the writes with sequence numbers in `(stamp, upto]`, oldest first.
    fn since(&self, stamp: u64, upto: u64) -> Vec<Span> {
        self.layers.since(stamp, upto)
    }

    /// Returns the length of the encoded writes after sequence number `stamp`.
    pub(crate) fn bytes_since(&self, stamp: u64) -> usize {
        self.since(stamp, self.position.stamp).iter().map(Span::bytes).sum()
    }

    /// Returns the encoded writes after sequence number `stamp`, for [`replay`](Self::replay). If
    /// they go to an offset of a file with these originals, they lack the strings that it has.
    pub(crate) fn excerpt(&self, stamp: u64, file: Option<(&mut Originals, usize)>) -> Excerpt {
        let spans = self.since(stamp, self.position.stamp);
        match file {
            Some((originals, place)) => Excerpt::beside(spans, originals, place),
            None => Excerpt::whole(spans),
        }
    }

    /// Applies encoded writes. Returns `false` if they are malformed, which leaves the handle
    /// unusable.
    pub(crate) fn replay(&mut self, writes: &[u8]) -> bool {
        let layers = Arc::make_mut(&mut self.layers);
        if layers.top.is_full() {
            layers.begin(self.position);
        }
        let position = layers.top.extend(writes);
        self.position = position.unwrap_or(self.position);
        position.is_some()
    }

    /// Returns the position that this handle had after write number `stamp`, if that write is still
    /// in memory.
    fn position_at(&self, stamp: u64) -> Option<Position> {
        self.layers.position_at(stamp, self.position)
    }

    /// Finds and decodes the row at `key`.
    fn row<T>(&self, key: &K, mut decode: impl FnMut(&[u8]) -> Result<T, String>) -> Option<T> {
        let bytes = self.key_bytes(key);
        let read = |row: Option<&[u8]>| row.map(&mut decode).transpose();
        let found = self.layers.row(&bytes, self.position.stamp, read);
        found
            .and_then(|row| row)
            .unwrap_or_else(|why| self.fail(format!("read the row at {key:?}"), why))
    }

    /// Scans and decodes up to `limit` rows between the bounds.
    fn rows<T>(
        &self,
        bounds: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
        limit: usize,
        open: ScanMode,
        decode: impl Fn(&[u8], &[u8]) -> Result<T, String>,
    ) -> Vec<T> {
        let mut rows = Vec::new();
        if limit > 0 {
            self.each_row(bounds, direction, open, &mut |(key, row)| {
                rows.push(decode(key, row)?);
                Ok(rows.len() < limit)
            });
        }
        rows
    }

    /// Passes the encoded rows between the bounds to `each`, until it returns `false`.
    fn each_row(
        &self,
        bounds: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
        open: ScanMode,
        each: EachRow<'_>,
    ) {
        let scanned = self.layers.scan((half_open(bounds), direction), self.stamp(), open, each);
        scanned.unwrap_or_else(|why| self.fail("scan its rows".to_string(), why));
    }

    fn bounds(&self, from: Bound<&K>, to: Bound<&K>) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
        let bytes = |key| self.key_bytes(key).to_vec();
        (from.map(bytes), to.map(bytes))
    }

    /// Encodes a key, and fails if LMDB does not support its length.
    fn key_bytes(&self, key: &K) -> KeyBytes {
        let bytes = KeyBytes::of(key);
        if !(1..=MAX_KEY_LEN).contains(&bytes.len()) {
            let why = format!(
                "it has {} bytes, but keys must have 1 to {MAX_KEY_LEN}; the caller must refuse \
                 such keys",
                bytes.len()
            );
            self.fail(format!("take the key {key:?}"), why);
        }
        bytes
    }

    fn fail(&self, doing: String, why: String) -> ! {
        let failed = Failed { path: self.layers.path(), doing, why };
        tracing::error!("{failed}");
        // `panic_any` would run the panic hook, which cannot print this payload. The driver prints
        // it.
        panic::resume_unwind(Box::new(failed) as Box<dyn Any + Send>)
    }
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> Store<K, V> for LmdbStore<K, V> {
    fn get(&self, key: &K) -> Option<V> {
        self.row(key, decode_row)
    }

    fn get_without_last_list(&self, key: &K) -> Option<V> {
        self.row(key, |row| codec::decode_without_last_list(row).map_err(|why| no_row(row, &why)))
    }

    fn get_with(&self, key: &K, each: &mut dyn FnMut(u64, &[u8]))
    where
        V: Versioned,
    {
        self.row(key, |row| Ok(borrow_row::<V>(row)?.map(|(version, bytes)| each(version, bytes))));
    }

    fn scan_with(&self, from: Bound<&K>, to: Bound<&K>, is_descending: bool, each: Visitor<'_>)
    where
        V: Versioned,
    {
        let direction = if is_descending { Direction::Descending } else { Direction::Ascending };
        self.each_row(self.bounds(from, to), direction, ScanMode::Rows, &mut |(key, row)| {
            Ok(borrow_row::<V>(row)?.is_none_or(|(version, bytes)| each(key, version, bytes)))
        });
    }

    fn put(&mut self, key: K, row: V) {
        let bytes = self.key_bytes(&key);
        let written = self.write(|writer| {
            writer.put(&bytes, |to, strings| codec::encode_noting(&row, to, Some(strings)))
        });
        if let Err(why) = written {
            self.fail(format!("encode the row at {key:?}"), why.to_string());
        }
    }

    fn delete(&mut self, key: &K) {
        let bytes = self.key_bytes(key);
        let Ok(()) = self.write(|writer| Ok::<_, Infallible>(writer.delete(&bytes)));
    }

    fn scan(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        self.rows(self.bounds(from, to), Direction::Ascending, limit, ScanMode::Rows, decode_both)
    }

    fn scan_page(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> (Vec<(K, V)>, bool) {
        let (mut rows, mut has_space) = (Vec::new(), limit > 0);
        if has_space {
            let mut each = |(key, row): Row<'_>| {
                rows.push(decode_both(key, row)?);
                has_space = rows.len() < limit && row.len() <= LARGE_ROW;
                Ok(has_space)
            };
            self.each_row(self.bounds(from, to), Direction::Ascending, ScanMode::Rows, &mut each);
        }
        (rows, has_space)
    }

    fn keys(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<K> {
        self.rows(self.bounds(from, to), Direction::Ascending, limit, ScanMode::Keys, |key, _| {
            decode_key(key)
        })
    }

    fn scan_back(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        self.rows(self.bounds(from, to), Direction::Descending, limit, ScanMode::Rows, decode_both)
    }
}

impl<K, V> Clone for LmdbStore<K, V> {
    fn clone(&self) -> Self {
        LmdbStore { layers: Arc::clone(&self.layers), position: self.position, types: PhantomData }
    }
}

impl<K, V> fmt::Debug for LmdbStore<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Position { stamp, digest } = self.position;
        write!(f, "LmdbStore({stamp}, {digest:016x})")
    }
}

impl<K, V> PartialEq for LmdbStore<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.position == other.position
    }
}

impl<K, V> Eq for LmdbStore<K, V> {}

impl<K, V> Hash for LmdbStore<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.position.hash(state);
    }
}

impl Position {
    /// Returns the position after one more write with this checksum.
    fn after(self, row_crc: u32) -> Position {
        // The finalizer of splitmix64, a bijection: two different digests stay different after the
        // same write.
        let mut mixed = self.digest.rotate_left(23) ^ u64::from(row_crc);
        mixed = mixed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Position { stamp: self.stamp + 1, digest: mixed ^ (mixed >> 31) }
    }
}

fn decode_key<K: OrderedKey>(key: &[u8]) -> Result<K, String> {
    K::from_bytes(key).ok_or_else(|| format!("no key has the bytes {}", hex(key)))
}

fn decode_row<V: DeserializeOwned>(row: &[u8]) -> Result<V, String> {
    codec::decode_large(row).map_err(|why| no_row(row, &why))
}

fn no_row(bytes: &[u8], why: &CodecError) -> String {
    format!("its {} bytes are not a row: {why}", bytes.len())
}

/// Returns a row's version and bytes, or `None` for a valid row of another variant.
fn borrow_row<V: DeserializeOwned + Versioned>(row: &[u8]) -> Result<Option<(u64, &[u8])>, String> {
    match codec::borrow_variant(row, V::VARIANT) {
        None => decode_row::<V>(row).map(|_| None),
        borrowed => Ok(borrowed),
    }
}

fn decode_both<K: OrderedKey, V: DeserializeOwned>(
    key: &[u8],
    row: &[u8],
) -> Result<(K, V), String> {
    Ok((decode_key(key)?, decode_row(row)?))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
