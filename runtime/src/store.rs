//! The durable [`Store`] of a node: LMDB, under tables in memory of what is not in LMDB yet.
//!
//! A handler of an actor runs between two commits, reads what the handlers before it wrote, and may
//! throw its own writes away. A write to LMDB is visible when its transaction commits, which costs
//! a trip to the disk. The tables stand between the two, and this module has to show that no actor
//! can see them.
//!
//! # What a handle is
//!
//! [`LmdbStore`] is a *handle*: a **base**, **tables** above it, and a **position**.
//!
//! - The base is an LMDB read transaction. It is one commit, for ever, whatever commits follow.
//! - The tables have every write made since that commit, in order (module `table`). A write has a
//!   *stamp*, its number since the store was opened.
//! - The position is the stamp of the handle's own last write. What a table has above it was
//!   written through other handles, and does not exist for this one.
//!
//! A read asks the tables, the newest first, then the base. Tables only grow, and handles share
//! them, so **a clone copies a pointer and a number, and is a snapshot**. A write through the
//! handle that made the last one, or through a clone of it, goes behind that one. A write through
//! any other handle begins a table of its own: the two histories part there. So a handler that
//! clones the store, writes to the clone and drops it has changed nothing, exactly as with
//! [`MapStore`](chainring_store::MapStore). It costs the next handler a new table.
//!
//! # A commit costs what changed
//!
//! [`LmdbDisk::commit`](crate::disk::Disk::commit) takes such a handle. It writes what is above the
//! last committed stamp, the last write of each key, into one LMDB transaction, which LMDB syncs:
//! data pages first, then the page that names their root, through a descriptor that writes through.
//! Then it opens a read transaction at that commit and *publishes* it. (Only the committer writes,
//! so that transaction is that commit and no later one.) A store behind a journal may take several
//! transactions for one commit (`disk/write.rs`).
//!
//! While a table is read, no handle can write to it. So the committer says first which tables it
//! reads, and the next write begins another.
//!
//! # When a write leaves memory
//!
//! At the next write through a handle, and only if the handle *descends* from the published commit:
//! then its base becomes the published one, and the tables that have nothing above it are left.
//! Reads return the same before and after: what was in such a table was written at or below the
//! commit, so the base holds it; a key in a table that stays is answered by that as before; for any
//! other key the two bases agree, since every commit between them wrote what an ancestor of this
//! handle had written, and those keys are in the first two groups.
//!
//! *Descends* is checked, not assumed. Each write's *digest* covers all writes before it, and a
//! handle descends from a commit exactly if its own history at the commit's stamp has the commit's
//! digest. A handle that does not (an old snapshot, or a fork that was never saved) keeps the base
//! that it has, and a commit of one is refused. Stamp and digest are the [`Position`]; it is also
//! what handles are compared and hashed by, so both cost nothing, and are the same for a disk and
//! for memory after the same writes. So memory is bounded by what is not committed, and the last
//! batch; the data itself is in the page cache, not on the heap.
//!
//! The end of the last batch is kept on purpose. A base has the last tables that its commit wrote,
//! and looks there before it asks LMDB, as what was written lately is asked for most. It also keeps
//! copies of rows that were read (module `cache`). Scans ask LMDB alone.
//!
//! # What a scan costs
//!
//! A search in LMDB and in each table that has keys of its kind, and then its rows. A table sorts
//! its keys when a scan first needs them (module `order`), and runs of deleted rows are passed once
//! (module `gaps`).
//!
//! # When the map is full
//!
//! LMDB maps a fixed length of its file, and a batch that does not fit is refused with
//! `MDB_MAP_FULL`. The map grows and the same batch is run again. (A store behind a journal grows
//! earlier, while its disk has room.) Mapping anew moves the map, so no transaction of this process
//! may be open. Handles therefore reach their transaction only through a slot with a lock. The
//! committer takes every lock, closes every transaction, maps, opens each again, and lets go.
//!
//! A transaction that is opened again sees the newest commit, which may be later than the one that
//! it stood for. A handle that descends from the newest commit cannot tell, since its tables hold
//! all that the base has in addition. An older snapshot could. So before a slot's transaction is
//! closed, the rows as it saw them of all keys that were committed since are put into the slot's
//! *undo*, which lies between tables and base. Then it sees what it saw.
//!
//! Any other error of a commit is returned and never tried again, and the disk takes no further
//! commit: a page cache that failed to write may call those pages clean the next time.
//!
//! # When a read fails
//!
//! stateright's handlers cannot return an error, and an actor that reads "absent" where the disk
//! said "damaged" tells others so. A read that fails therefore unwinds with a [`Failed`] as
//! payload. The driver catches it, reports it, and ends the actor with nothing sent. Every row
//! carries a checksum of itself and its key, so that a flipped bit comes out as this and not as
//! another value. LMDB's own pages have none in the file. They are checked when a store is opened,
//! together with all rows (`pages` and `proof`), and from then on their checksums are kept in
//! memory. Reads and commits verify the pages that they use, so what is damaged later is never read
//! as "absent" or as an older value. A [scrub](LmdbDisk::set_scrub_rate) finds it in rows that
//! nobody reads. (One fault passes until the next start: all pages of a large value, and no other,
//! go back to an older value of the same key and length.)
//!
//! # What a store must be to be opened
//!
//! [`LmdbDisk::init`] makes a store aside and moves it to its place when it is complete and synced;
//! nothing else makes one. [`LmdbDisk::open`] refuses whatever is not one: see there.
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
//! // Once in the store's life. A number and a word say whose it is: `open` has to name the same.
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
//! Each commit has to descend from the one before it, so go on with the same handle, or with a new
//! one from [`LmdbDisk::store`]. Drop snapshots soon: as long as one is there, everything that is
//! written after it stays in memory, and the file grows.

mod cache;
mod disk;
mod engine;
mod gaps;
mod identity;
mod keys;
mod layers;
mod lock;
mod order;
mod owner;
mod pages;
mod proof;
mod rows;
mod table;

use std::any::Any;
use std::convert::Infallible;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::iter;
use std::marker::PhantomData;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::panic;
use std::sync::Arc;

use chainring_store::{OrderedKey, Store};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::codec;
use crate::disk::{DiskError, Failed};

pub use crate::compat::StoreFailed;
pub(crate) use disk::AT_ONCE;
pub use disk::{Check, DATA, FORMAT, LmdbDisk, LmdbOptions, LmdbStats, whose};
pub(crate) use engine::Published;
pub use identity::Identity;
use keys::KeyBytes;
use layers::{Layers, Origin};
pub(crate) use proof::{Newest, Recorded};
use rows::{Open, Way, after};
use table::{Span, Writer};

/// LMDB takes keys of 1 to 511 bytes.
const LONGEST_KEY: usize = 511;

/// A snapshot of a store that is durable up to a commit. The module's documentation says what it is
/// made of.
///
/// Comes from [`LmdbDisk::load`](crate::disk::Disk::load), or from [`in_memory`](Self::in_memory)
/// with no disk at all.
///
/// `Debug`, `PartialEq` and `Hash` look at the [`Position`] alone. Two handles of one store are
/// equal exactly if they went through the same writes.
///
/// # Panics
///
/// Where [`Store`] has no way to report an error, a handle unwinds with a [`Failed`] as payload:
/// when the disk fails or a row is damaged, and when a key's bytes break the law of [`OrderedKey`].
pub struct LmdbStore<K, V> {
    /// Invariant: has every write above the base's stamp, up to `position`.
    layers: Arc<Layers>,
    position: Position,
    types: PhantomData<fn() -> (K, V)>,
}

/// How far the writes through a handle went since its store was opened, and which they were.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The number of writes.
    pub stamp: u64,
    /// A digest of all of them, in order.
    pub digest: u64,
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbStore<K, V> {
    /// An empty store with no disk.
    ///
    /// For tests, and to replay a trace: it goes through the same positions as a store on a disk.
    pub fn in_memory() -> Self {
        Self::replay_from(Position::default(), iter::empty())
    }

    /// A store with no disk that begins with the rows of a [`dump`](Self::dump) taken at
    /// `position`.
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

    /// The number and the digest of the writes since the store was opened.
    pub fn position(&self) -> Position {
        self.position
    }

    /// The number of writes since the store was opened.
    pub fn stamp(&self) -> u64 {
        self.position.stamp
    }

    /// How many writes this handle keeps in memory.
    pub fn held(&self) -> usize {
        self.layers.held(self.position.stamp) as usize
    }

    /// Returns whether later commits have replaced more than 1 GiB of this snapshot's rows. It
    /// stays readable, but the store's file then grows with every commit until it is dropped.
    pub fn is_too_old(&self) -> bool {
        matches!(&self.layers.origin, Origin::Disk { base, .. } if base.is_too_old())
    }

    /// All rows, as the bytes of key and row, in ascending order of keys.
    ///
    /// Reads a part of the store at a time, and what it returns is this snapshot however long that
    /// takes.
    ///
    /// # Panics
    ///
    /// As reads do, when the disk fails.
    pub fn dump(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        const PART: usize = 512;
        let mut last: Option<Vec<u8>> = None;
        let parts = iter::from_fn(move || {
            let from = last.clone().map_or(Unbounded, Excluded);
            let part = self.rows((from, Unbounded), Way::Up, PART, Open::Rows, |key, row| {
                Ok((key.to_vec(), row.to_vec()))
            });
            last = Some(part.last()?.0.clone());
            Some(part)
        });
        parts.flatten()
    }

    /// Writes behind the last write of this handle.
    fn write<E>(&mut self, write: impl FnOnce(Writer<'_>) -> Result<Position, E>) -> Result<(), E> {
        self.position = loop {
            if self.layers.is_behind() {
                Arc::make_mut(&mut self.layers).renew(self.position);
            }
            // The committer may have begun to read the table just now.
            if let Some(writer) = self.layers.top.writer(self.position, || self.layers.is_behind())
            {
                break write(writer)?;
            }
            if !self.layers.is_behind() {
                // Another handle has written there, or it is full.
                Arc::make_mut(&mut self.layers).begin(self.position);
            }
        };
        Ok(())
    }

    /// An error if this is a handle of another store than the one that publishes there, or does not
    /// descend from what was last saved.
    pub(crate) fn follows(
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

    /// The writes after `stamp`, the oldest first.
    fn since(&self, stamp: u64, upto: u64) -> Vec<Span> {
        self.layers.since(stamp, upto)
    }

    /// How many bytes [`copy_since`](Self::copy_since) appends.
    pub(crate) fn bytes_since(&self, stamp: u64) -> usize {
        self.since(stamp, self.position.stamp).iter().map(Span::bytes).sum()
    }

    /// Appends the writes after `stamp` as they lie in memory, for [`replay`](Self::replay).
    pub(crate) fn copy_since(&self, stamp: u64, bytes: &mut Vec<u8>) {
        self.since(stamp, self.position.stamp).iter().for_each(|span| span.copy(bytes));
    }

    /// Makes writes again. `false` if the bytes are none; then the handle is of no use.
    pub(crate) fn replay(&mut self, writes: &[u8]) -> bool {
        let layers = Arc::make_mut(&mut self.layers);
        if layers.top.is_full() {
            layers.begin(self.position);
        }
        let position = layers.top.extend(writes);
        self.position = position.unwrap_or(self.position);
        position.is_some()
    }

    /// Where this handle's history was at `stamp`, as far as it goes back.
    fn position_at(&self, stamp: u64) -> Option<Position> {
        self.layers.position_at(stamp, self.position)
    }

    /// The first `limit` rows between the bounds in this order, as `decode` makes them from their
    /// bytes.
    fn rows<T>(
        &self,
        (from, to): (Bound<Vec<u8>>, Bound<Vec<u8>>),
        way: Way,
        limit: usize,
        open: Open,
        decode: impl Fn(&[u8], &[u8]) -> Result<T, String>,
    ) -> Vec<T> {
        let start = match from {
            Included(key) => key,
            Excluded(key) => after(&key),
            Unbounded => Vec::new(),
        };
        let end = match to {
            Included(key) => after(&key),
            Excluded(key) => key,
            Unbounded => vec![u8::MAX; LONGEST_KEY + 1],
        };
        let mut rows = Vec::new();
        if limit > 0 && start < end {
            let scanned = self.layers.scan((start..end, way), self.stamp(), open, |(key, row)| {
                rows.push(decode(key, row)?);
                Ok(rows.len() < limit)
            });
            scanned.unwrap_or_else(|why| self.fail("scan its rows".to_string(), why));
        }
        rows
    }

    fn bounds(&self, from: Bound<&K>, to: Bound<&K>) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
        let bytes = |key| self.key_bytes(key).to_vec();
        (from.map(bytes), to.map(bytes))
    }

    /// The bytes of a key, which LMDB must be able to hold.
    fn key_bytes(&self, key: &K) -> KeyBytes {
        let bytes = KeyBytes::of(key);
        if !(1..=LONGEST_KEY).contains(&bytes.len()) {
            let why = format!(
                "it has {} bytes, but keys must have 1 to {LONGEST_KEY}; the caller must refuse \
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
        // Not `panic_any`: the panic hook could only print that some value was thrown. The driver
        // prints this one.
        panic::resume_unwind(Box::new(failed) as Box<dyn Any + Send>)
    }
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> Store<K, V> for LmdbStore<K, V> {
    fn get(&self, key: &K) -> Option<V> {
        let bytes = self.key_bytes(key);
        let read = |row: Option<&[u8]>| row.map(decode_row).transpose();
        let found = self.layers.row(&bytes, self.position.stamp, read);
        found
            .and_then(|row| row)
            .unwrap_or_else(|why| self.fail(format!("read the row at {key:?}"), why))
    }

    fn put(&mut self, key: K, row: V) {
        let bytes = self.key_bytes(&key);
        let written = self.write(|writer| writer.put(&bytes, |to| codec::encode_into(&row, to)));
        if let Err(why) = written {
            self.fail(format!("encode the row at {key:?}"), why.to_string());
        }
    }

    fn delete(&mut self, key: &K) {
        let bytes = self.key_bytes(key);
        let Ok(()) = self.write(|writer| Ok::<_, Infallible>(writer.delete(&bytes)));
    }

    fn scan(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        self.rows(self.bounds(from, to), Way::Up, limit, Open::Rows, decode_both)
    }

    fn keys(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<K> {
        self.rows(self.bounds(from, to), Way::Up, limit, Open::Keys, |key, _| decode_key(key))
    }

    fn scan_back(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        self.rows(self.bounds(from, to), Way::Down, limit, Open::Rows, decode_both)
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
    /// The position after one more write, of which `seal` is the checksum.
    fn after(self, seal: u32) -> Position {
        // The finalizer of splitmix64, a bijection: histories that differ before the last write
        // stay different.
        let mut mixed = self.digest.rotate_left(23) ^ u64::from(seal);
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
    codec::decode(row).map_err(|why| format!("its {} bytes are not a row: {why}", row.len()))
}

fn decode_both<K: OrderedKey, V: DeserializeOwned>(
    key: &[u8],
    row: &[u8],
) -> Result<(K, V), String> {
    Ok((decode_key(key)?, decode_row(row)?))
}

/// Bytes as a human may compare them.
fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
