//! Wraps LMDB, and provides snapshots that survive remapping the file.
//!
//! LMDB reuses no page that was freed after its oldest open read transaction. So a snapshot that
//! has outlived two commits is advanced to the newest one before each further commit, and keeps the
//! replaced rows in memory. Beyond its bound on those it is no longer advanced, and its reader
//! fails at the next access to a row. A script that only computes goes on. When the map grows, open
//! snapshots copy their replaced rows regardless of that bound.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Included};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use heed::types::Bytes;
use heed::{Database, Env, MdbError, RoTxn, WithoutTls};

use super::Position;
use super::cache::Cache;
use super::gaps::Reader;
use super::identity::IDENTITY;
use super::memtable::{SortedView, Span, overlay};
use super::owner::Owner;
use super::pages::{Commit, Fault, Verified};
use super::rows::{Direction, ScanMode, layered, lock};
use crate::disk::DiskError;

/// Estimated memory of an undo entry, in addition to its key and row.
const UNDO_OVERHEAD: usize = 96;

/// An LMDB database of raw bytes. In the `rows` database, each value is a row followed by its
/// checksum.
pub(super) type Rows = Database<'static, Bytes, Bytes>;

/// The LMDB databases of a store.
#[derive(Clone, Copy)]
pub(super) struct Tables {
    pub(super) rows: Rows,
    /// The database that holds the store's identity record: its format, id, cluster and actor role.
    pub(super) about: Rows,
    /// LMDB's unnamed main database. It lists the other two databases, and holds the newest
    /// commit's integrity record.
    pub(super) main: Rows,
}

/// An open LMDB environment, and every read transaction in it.
///
/// Invariant: only the committing thread opens read transactions, between its write transactions.
/// Other threads read a [`Commit`] only through a locked [`View`].
pub(super) struct Engine {
    /// One `Slot` per snapshot. Invariant: every open read transaction is in this list. Slots of
    /// dropped snapshots may linger.
    slots: Mutex<Vec<Arc<Slot>>>,
    /// The newest commit, for use by the committing thread. The published snapshot's read
    /// transaction keeps its pages from being reused.
    newest: Mutex<Commit>,
    pub(super) tables: Tables,
    pub(super) env: Env<WithoutTls>,
    pub(super) path: PathBuf,
    /// The lock that keeps other processes out. Declared last, so that the environment is closed
    /// before the lock is released.
    owner: Owner,
}

/// Holds a snapshot's read transaction, so that the committing thread can replace it.
#[derive(Default)]
struct Slot {
    /// Sequence number of the last write that is visible in this snapshot.
    stamp: u64,
    /// Sequence number of the commit that the snapshot's read transaction was opened on or last
    /// rebased to. The undo map holds the old rows of all keys changed between `stamp` and that
    /// commit.
    rebased_to: AtomicU64,
    undo_bytes: AtomicUsize,
    /// The highest limit on `undo_bytes` that a reader has asked for, or 0.
    undo_limit: AtomicUsize,
    /// Whether the snapshot's undo map would exceed its size limit. If so, the read transaction is
    /// no longer moved to newer commits.
    is_too_old: AtomicBool,
    /// The snapshot's rows; `None` once its transaction is closed. The lock is a read-write lock so
    /// that a long scan on another thread does not block an actor's reads.
    view: RwLock<Option<View>>,
}

/// Lock poisoning is ignored, because a panic cannot leave the view inconsistent.
impl Slot {
    fn read(&self) -> RwLockReadGuard<'_, Option<View>> {
        self.view.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Option<View>> {
        self.view.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Preserves this snapshot's version of every row that the commits in `recent` have changed, by
    /// copying it into the undo map. Returns `false`, and changes nothing, if the undo map would
    /// exceed `limit` bytes.
    fn extend_undo(&self, recent: &VecDeque<Batch>, limit: usize) -> Result<bool, Fault> {
        let (mut added, mut bytes) = (Undo::new(), self.undo_bytes.load(Ordering::Relaxed));
        let from = self.rebased_to.load(Ordering::Relaxed);
        for key in recent.iter().filter(|batch| batch.stamp > from).flat_map(Batch::keys) {
            // Lock the view for one key at a time, so that an actor that drops this snapshot is not
            // blocked for long.
            let view = self.read();
            let Some(View { undo, commit, .. }) = &*view else { break };
            if !undo.contains_key(&key) && !added.contains_key(&key) {
                let row = commit.row(&key)?;
                bytes += UNDO_OVERHEAD + key.len() + row.map_or(0, <[u8]>::len);
                added.insert(key, row.map(Box::from));
            }
            if bytes > limit {
                return Ok(false);
            }
        }
        self.undo_bytes.store(bytes, Ordering::Relaxed);
        if let Some(view) = &mut *self.write() {
            // Readers wait meanwhile, so insert the smaller map into the larger.
            if view.undo.len() < added.len() {
                std::mem::swap(&mut view.undo, &mut added);
            }
            view.undo.extend(added);
        }
        Ok(true)
    }
}

/// A snapshot's rows: those of `commit`, overridden by the older versions in `undo`.
struct View {
    undo: Undo,
    commit: Commit,
    cache: Mutex<Cache>,
    /// Keeps LMDB from reusing the pages of `commit`. The mutex is never locked; it is there only
    /// because a transaction is not `Sync`.
    _txn: Mutex<RoTxn<'static, WithoutTls>>,
}

type Undo = BTreeMap<Box<[u8]>, Option<Box<[u8]>>>;

/// The writes of one commit.
pub(super) struct Batch {
    /// Sequence number of the previous commit.
    pub(super) from: u64,
    pub(super) stamp: u64,
    pub(super) writes: Vec<Span>,
}

/// The LMDB commit that a store handle reads when its memtables lack a key.
pub(super) struct Base {
    pub(super) at: Position,
    /// The commit's last writes, oldest first. They are cached because recent writes are read most.
    written: Vec<Span>,
    slot: Arc<Slot>,
    engine: Arc<Engine>,
}

/// State that the committing thread shares with all handles of a store.
pub(crate) struct Published {
    /// The newest commit, which each store handle switches to at its next write.
    newest: Mutex<Arc<Base>>,
    /// The committing thread is reading the memtables that start below this sequence number.
    read_upto: AtomicU64,
    /// Incremented whenever another field changes, so that store handles need to poll only this
    /// counter.
    epoch: AtomicU64,
    /// The size of new memtables.
    table_bytes: AtomicUsize,
}

impl Engine {
    /// Wraps an open environment. `checksums` has one entry per page, if the file was verified.
    pub(super) fn new(
        env: Env<WithoutTls>,
        tables: Tables,
        path: PathBuf,
        owner: Owner,
        checksums: Option<&[u32]>,
    ) -> Result<Arc<Self>, EngineError> {
        let file = owner.data().try_clone().map_err(Fault::Io)?;
        let txn = env.read_txn()?;
        // SAFETY: the memory map stays valid until `remap`, which replaces every readable `Commit`:
        // the one in `newest`, and the one in each `View`. Each `View` also holds a read
        // transaction that pins its commit.
        #[allow(unsafe_code)]
        let newest = unsafe { Commit::open(file, map_anchor(&env, tables, &txn)?, checksums) }?;
        drop(txn);
        let newest = Mutex::new(newest);
        Ok(Arc::new(Engine { slots: Mutex::default(), newest, tables, env, path, owner }))
    }

    /// Returns the newest commit. Only the committing thread may use it, and only until its next
    /// commit or remap.
    pub(super) fn newest(&self) -> Commit {
        lock(&self.newest).clone()
    }

    /// Updates `newest` after a commit. Call this before opening the commit's snapshot.
    pub(super) fn committed(&self, verified: &Verified) -> Result<(), Fault> {
        let next = self.newest().next(verified)?;
        *lock(&self.newest) = next;
        Ok(())
    }

    /// Fails if the file has been removed or replaced since it was opened.
    pub(super) fn check_not_moved(&self) -> Result<(), DiskError> {
        self.owner.is_at(&self.path)
    }

    /// Opens a snapshot of the newest commit, given its position and its last writes.
    pub(super) fn snapshot(
        self: &Arc<Self>,
        at: Position,
        written: Vec<Span>,
    ) -> heed::Result<Arc<Base>> {
        let mut slots = lock(&self.slots);
        // A slot with no other reference belongs to a dropped snapshot, whose transaction is
        // closed.
        slots.retain(|slot| Arc::strong_count(slot) > 1);
        let view = self.view(BTreeMap::new())?;
        let (stamp, view) = (at.stamp, RwLock::new(Some(view)));
        let slot = Arc::new(Slot { stamp, rebased_to: stamp.into(), view, ..Slot::default() });
        slots.push(Arc::clone(&slot));
        Ok(Arc::new(Base { at, written, slot, engine: Arc::clone(self) }))
    }

    fn view(&self, undo: Undo) -> heed::Result<View> {
        let (commit, cache) = (self.newest(), Mutex::default());
        Ok(View { undo, commit, cache, _txn: Mutex::new(self.env.clone().static_read_txn()?) })
    }

    /// Returns, for each live snapshot, the sequence number of the commit that its read transaction
    /// was opened on or last moved to by `rebase`.
    pub(super) fn live(&self) -> Vec<u64> {
        let slots = lock(&self.slots);
        let live = slots.iter().filter(|slot| Arc::strong_count(slot) > 1);
        live.map(|slot| slot.rebased_to.load(Ordering::Relaxed)).collect()
    }

    /// Moves long-lived snapshots to the newest commit, so that LMDB can reuse the pages that their
    /// transactions pin. Each snapshot keeps replaced rows in its undo map instead: up to `limit`
    /// bytes, unless it has a limit of its own.
    ///
    /// The last commit in `recent` must be fully written. Snapshots that are only one commit behind
    /// are skipped, because an actor's own store handle often lags that far.
    pub(super) fn rebase(&self, recent: &VecDeque<Batch>, limit: usize) -> Result<(), EngineError> {
        let Some(newest) = recent.back() else { return Ok(()) };
        for slot in lock(&self.slots).iter().filter(|slot| Arc::strong_count(slot) > 1) {
            if slot.stamp >= newest.from || slot.is_too_old.load(Ordering::Relaxed) {
                continue;
            }
            let own = slot.undo_limit.load(Ordering::Relaxed);
            if !slot.extend_undo(recent, if own > 0 { own } else { limit })? {
                slot.is_too_old.store(true, Ordering::Relaxed);
            } else if let Some(view) = &mut *slot.write() {
                let moved = self.view(Undo::new())?;
                *view = View { undo: std::mem::take(&mut view.undo), ..moved };
                slot.rebased_to.store(newest.stamp, Ordering::Relaxed);
            }
        }
        Ok(())
    }

    /// Remaps the file with `size` bytes. Only the committing thread may call this, outside of a
    /// write transaction.
    ///
    /// `recent` must contain every commit that is newer than the oldest live snapshot. After an
    /// error, some snapshots may be left without a transaction. Reading them fails, and the
    /// committing thread must stop.
    pub(super) fn remap(&self, size: usize, recent: &VecDeque<Batch>) -> Result<(), EngineError> {
        self.newest().verify_bookkeeping()?;
        let slots = lock(&self.slots);
        for slot in slots.iter() {
            slot.extend_undo(recent, usize::MAX)?;
        }
        let mut views: Vec<_> = slots.iter().map(|slot| slot.write()).collect();
        let mut undos = Vec::new();
        for view in &mut views {
            undos.push(view.take().map(|View { undo, .. }| undo));
        }
        // SAFETY: this process has no open transaction. Every read transaction lives in a `View` in
        // `slots`, and all views were dropped above, under locks that are held until this function
        // returns. Only this thread opens transactions, and it has no write transaction open. No
        // borrow of the map outlives those locks either. The lock on the owner file keeps other
        // processes out.
        #[allow(unsafe_code)]
        unsafe { self.env.resize(size) }?;
        let txn = self.env.read_txn()?;
        // SAFETY: the new map is valid until the next `remap`, which replaces every `Commit`.
        #[allow(unsafe_code)]
        let moved = unsafe { self.newest().moved(map_anchor(&self.env, self.tables, &txn)?) }?;
        *lock(&self.newest) = moved;
        for (view, undo) in views.iter_mut().zip(undos) {
            **view = undo.map(|undo| self.view(undo)).transpose()?;
        }
        Ok(())
    }
}

/// Returns the store's identity record as a slice of LMDB's memory map, and the map's length. The
/// map's base address is derived from that slice.
fn map_anchor<'t>(
    env: &Env<WithoutTls>,
    tables: Tables,
    txn: &'t RoTxn<'_, WithoutTls>,
) -> heed::Result<(&'t [u8], usize)> {
    let identity = tables.about.get(txn, IDENTITY)?.ok_or(MdbError::NotFound)?;
    Ok((identity, env.info().map_size))
}

/// An error from LMDB, or from verifying its pages.
#[derive(Debug)]
pub(super) enum EngineError {
    Lmdb(heed::Error),
    Pages(Fault),
}

impl From<heed::Error> for EngineError {
    fn from(error: heed::Error) -> Self {
        EngineError::Lmdb(error)
    }
}

impl From<Fault> for EngineError {
    fn from(fault: Fault) -> Self {
        EngineError::Pages(fault)
    }
}

impl Batch {
    fn keys(&self) -> impl Iterator<Item = Box<[u8]>> {
        let of = |span: &Span| span.open().newest().map(|write| Box::from(write.key)).collect();
        self.writes.iter().flat_map::<Vec<_>, _>(of)
    }
}

impl Published {
    pub(super) fn new(base: Arc<Base>) -> Self {
        let (read_upto, epoch, table_bytes) = Default::default();
        Published { newest: Mutex::new(base), read_upto, epoch, table_bytes }
    }

    /// Sets the size of new memtables. A read searches each, so there must be few of them.
    pub(crate) fn size_tables(&self, bytes: usize) {
        self.table_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn table_bytes(&self) -> usize {
        self.table_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn newest(&self) -> Arc<Base> {
        Arc::clone(&lock(&self.newest))
    }

    /// Returns how many writes the newest commit contains.
    pub(crate) fn stamp(&self) -> u64 {
        lock(&self.newest).at.stamp
    }

    pub(super) fn publish(&self, base: Arc<Base>) {
        *lock(&self.newest) = base;
        self.epoch.fetch_add(1, Ordering::Release);
    }

    /// Announces that the committing thread is about to read the memtables that start below
    /// sequence number `upto`. Store handles then write to a new memtable instead of waiting for
    /// the lock.
    pub(super) fn read(&self, upto: u64) {
        self.read_upto.store(upto, Ordering::Relaxed);
        self.epoch.fetch_add(1, Ordering::Release);
    }

    pub(super) fn read_upto(&self) -> u64 {
        self.read_upto.load(Ordering::Relaxed)
    }

    pub(super) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }
}

impl Base {
    pub(super) fn path(&self) -> &Path {
        &self.engine.path
    }

    pub(super) fn limit_undo(&self, bytes: usize) {
        self.slot.undo_limit.fetch_max(bytes, Ordering::Relaxed);
    }

    pub(super) fn is_too_old(&self) -> bool {
        self.slot.is_too_old.load(Ordering::Relaxed)
    }

    /// Looks up a key, given with its hash, and passes its row to `read`.
    pub(super) fn row<T>(
        &self,
        hashed: (&[u8], u64),
        mut read: impl FnMut(Option<&[u8]>) -> T,
    ) -> Result<T, String> {
        if let Some(found) = self.written.iter().rev().find_map(|span| span.find(hashed, &mut read))
        {
            return Ok(found);
        }
        let (key, _) = hashed;
        let view = self.slot.read();
        let View { undo, commit, cache, .. } = view.as_ref().ok_or_else(closed)?;
        if let Some(row) = undo.get(key) {
            return Ok(read(row.as_deref()));
        }
        // Whoever has the cache may be waiting for the disk.
        let mut cache = cache.try_lock().ok();
        if let Some(row) = cache.as_ref().and_then(|cache| cache.get(hashed)) {
            return Ok(read(row));
        }
        let absent = |below: &[u8], above: &[u8]| {
            cache.iter_mut().for_each(|cache| cache.note_gap(below, above));
        };
        let row = commit.find(key, absent).map_err(|fault| fault.to_string())?;
        if let Some(cache) = &mut cache {
            cache.missed(hashed, row);
        }
        Ok(read(row))
    }

    /// Returns whether [`row`](Self::row) can do without the disk. The system may well have
    /// reclaimed the page of a cached row, since reads of that row do not touch it.
    pub(super) fn is_resident(&self, hashed: (&[u8], u64)) -> bool {
        let is_written = self.written.iter().any(|span| span.find(hashed, |_| ()).is_some());
        let has_it = |view: &View| {
            view.cache.try_lock().is_ok_and(|cache| cache.get(hashed).is_some())
                || view.commit.is_resident(hashed.0).unwrap_or(true)
        };
        is_written || self.slot.read().as_ref().is_none_or(has_it)
    }

    /// Lends the LMDB commit to `look`. Returns `None` after an error, which a read will report.
    pub(super) fn peek<T>(&self, look: impl FnOnce(&Commit) -> Result<T, Fault>) -> Option<T> {
        look(&self.slot.read().as_ref()?.commit).ok()
    }

    /// Passes the rows of a range to `read`, merged with the newer writes in `tables`.
    pub(super) fn range(
        &self,
        (range, direction): (Range<&[u8]>, Direction),
        tables: &[SortedView<'_>],
        open: ScanMode,
        read: Reader<'_>,
    ) -> Result<(), String> {
        let view = self.slot.read();
        let View { undo, commit, .. } = view.as_ref().ok_or_else(closed)?;
        let rows = commit.range(range.clone(), direction, open).map(|row| match row {
            Ok((key, row)) => Ok((key, Some(row))),
            Err(fault) => Err(fault.to_string()),
        });
        if undo.is_empty() {
            return read(&mut overlay(tables, (range, direction), rows));
        }
        let undo =
            direction.of(undo.range::<[u8], _>((Included(range.start), Excluded(range.end))));
        let undo = undo.map(|(key, row)| (&**key, row.as_deref()));
        read(&mut overlay(tables, (range, direction), layered(direction, undo, rows)))
    }
}

impl Drop for Base {
    fn drop(&mut self) {
        // Close the transaction under the lock, so that this cannot race with a remap.
        *self.slot.write() = None;
    }
}

fn closed() -> String {
    "its map could not be made larger".to_string()
}
