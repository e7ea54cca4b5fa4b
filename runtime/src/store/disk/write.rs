//! Writes a save to LMDB.
//!
//! The last write of each key is applied in key order, so each page is copied once. LMDB keeps a
//! transaction's pages in memory and syncs them together, so journaled writes are split into
//! *slices*: one transaction per key range. A crash may leave only some slices. Only the last slice
//! records the journal position, so recovery replays all of the writes, which is idempotent.
//! Handles see no slice until the last one is committed.
//!
//! Deletes copy pages too. If the file is full and cannot grow, a commit advances all readers,
//! which releases the pages that it has freed so far, and continues in slices of 256 KiB.

use std::io::Write;

use chainring_store::OrderedKey;
use heed::types::Bytes;
use heed::{Database, MdbError, PutFlags, ReservedSpace, RwTxn};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{IdentityRecord, LmdbDisk, MAX_GROWTH, disk_error, engine_error, unusable};
use crate::disk::DiskError;
use crate::store::engine::{Batch, Engine, EngineError, Tables};
use crate::store::identity::IDENTITY;
use crate::store::integrity::{JournalPosition, Record, RowSum};
use crate::store::memtable::{FULL, Frame, Span, changes};
use crate::store::pages::{RECORD, Verified, Verifier};
use crate::store::{LmdbStore, Position};

/// A transaction size limit that means "unlimited": all writes go into one LMDB transaction.
pub(crate) const UNSLICED: SliceLimit = SliceLimit { bytes: usize::MAX, copied: usize::MAX };
/// Number of writes above which LMDB's memory map is grown before the commit starts. Remapping in
/// the middle of the commit would have to copy the old row of every written key into memory.
const GROW_AHEAD_WRITES: u64 = 16 << 10;
/// Bytes of writes above which the map is grown first too. A transaction that finds the map full
/// starts again.
const GROW_AHEAD_BYTES: usize = 64 << 20;
/// Maximum bytes of a commit's newest writes that stay cached in memory for reads.
const CACHED_BYTES: usize = FULL + FULL / 2;

/// Maximum bytes of replaced rows that a snapshot keeps in memory instead of pinning their pages.
const MAX_UNDO_BYTES: usize = 1 << 30;

/// Maximum bytes per LMDB transaction once the memory map is full and cannot grow.
const FULL_DISK_SLICE: usize = 256 << 10;

/// The size at which an LMDB transaction ends.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct SliceLimit {
    /// The bytes of all pages that it writes.
    pub bytes: usize,
    /// The bytes of the existing pages that it copies, each of which may cost a disk operation.
    pub copied: usize,
}

/// The result of one committed LMDB transaction, which may cover only part of a save.
struct Slice {
    commit: u64,
    /// Number of the save's puts and deletes that this transaction covers.
    changes: usize,
    /// Count and digest of all rows after the transaction.
    sum: RowSum,
    recorded: Option<JournalPosition>,
    verified: Verified,
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbDisk<K, V> {
    /// Commits a save in one or more LMDB transactions, the last of which stores the journal
    /// position `recorded`. `slice` is told whether most writes are deletes, and returns the
    /// limit of the next transaction. `sized` is told the bytes that it turns out to write.
    /// `advanced` is called after it with the fraction completed, and returns whether to go on.
    ///
    /// Returns whether the save is complete. If not, the store must be closed.
    pub(crate) fn advance(
        &mut self,
        save: LmdbStore<K, V>,
        recorded: Option<JournalPosition>,
        slice: impl Fn(bool) -> SliceLimit,
        sized: impl Fn(usize),
        mut advanced: impl FnMut(f64) -> bool,
    ) -> Result<bool, DiskError> {
        let (from, at) = (self.published.newest().at, save.position);
        save.check_descent(&self.published, from)?;
        self.published.read(at.stamp);
        let writes = save.since(from.stamp, at.stamp);
        // Drop the save early: it may pin an older commit, which would keep LMDB from reusing that
        // commit's pages.
        drop(save);
        let rebased = self.engine.rebase(&self.recent, MAX_UNDO_BYTES);
        rebased.map_err(|why| disk_error("read", self.path(), why))?;
        self.prune_recent();
        if slice(false) != UNSLICED && at.stamp - from.stamp > GROW_AHEAD_WRITES
            || writes.iter().map(Span::bytes).sum::<usize>() > GROW_AHEAD_BYTES
        {
            self.reserve_space(&writes)?;
        }
        let (mut done, mut unpinned_at) = (0, None);
        'map: loop {
            let parts: Vec<_> = writes.iter().map(Span::open).collect();
            let changes = changes(&parts);
            let deletes = changes.iter().filter(|write| write.row.is_none()).count();
            let mostly_deletes = 2 * deletes > changes.len();
            loop {
                let mut size = slice(mostly_deletes);
                if unpinned_at.is_some() && size != UNSLICED {
                    size.bytes = size.bytes.min(FULL_DISK_SLICE);
                }
                let written = match self.write(&changes[done..], size, recorded, &sized) {
                    Ok(written) => written,
                    Err(EngineError::Lmdb(heed::Error::Mdb(MdbError::MapFull))) => break,
                    Err(why) => return Err(disk_error("write to", &self.engine.path, why)),
                };
                if done == 0 {
                    let writes = writes.clone();
                    self.recent.push_back(Batch { from: from.stamp, stamp: at.stamp, writes });
                }
                done += written.changes;
                self.note(written)?;
                if done == changes.len() {
                    break 'map;
                }
                self.prune_recent();
                if !advanced(done as f64 / changes.len() as f64) {
                    return Ok(false);
                }
            }
            // Unlock the memtables, because growing the memory map reads them too.
            drop(changes);
            drop(parts);
            match self.grow(MAX_GROWTH) {
                Err(full @ DiskError::Full { .. }) if unpinned_at != Some(done) => {
                    unpinned_at = Some(done);
                    self.unpin_pages(full)?;
                }
                grown => grown?,
            }
        }
        self.publish(at, writes)?;
        advanced(1.0);
        Ok(true)
    }

    /// Makes all freed pages reusable, so that a commit can continue on a full disk. Returns `full`
    /// if not even an empty transaction fits.
    fn unpin_pages(&mut self, full: DiskError) -> Result<(), DiskError> {
        let reopen_readers = |disk: &Self| {
            let reopened = disk.engine.remap(disk.engine.env.info().map_size, &disk.recent);
            reopened.map_err(|why| disk_error("map", disk.path(), why))
        };
        reopen_readers(self)?;
        // LMDB reuses the pages that a transaction has freed only after one more transaction.
        match self.write(&[], UNSLICED, self.recorded, drop) {
            Ok(empty) => self.note(empty)?,
            Err(EngineError::Lmdb(heed::Error::Mdb(MdbError::MapFull))) => return Err(full),
            Err(why) => return Err(disk_error("write to", self.path(), why)),
        }
        reopen_readers(self)
    }

    /// Drops the writes of commits that all open read transactions already include.
    pub(super) fn prune_recent(&mut self) {
        let oldest = self.engine.live().into_iter().min().unwrap_or(u64::MAX);
        self.recent.retain(|batch| batch.stamp > oldest);
    }

    /// Grows LMDB's memory map to fit these writes, if the disk has space.
    fn reserve_space(&self, writes: &[Span]) -> Result<(), DiskError> {
        let (mut rows, mut bytes) = (0, 0);
        for span in writes {
            for write in span.open().newest() {
                rows += 1;
                bytes += write.row.map_or(0, |row| write.key.len() + row.len());
            }
        }
        let newest = self.engine.newest();
        let copied = newest.leaves().min(rows) * newest.page_size() as u64;
        let needed = copied + copied / 2 + 2 * bytes as u64;
        // Each call at most doubles the map.
        loop {
            let (before, _) = self.keep_free(needed)?;
            let after = self.stats()?;
            if after.map_bytes == before || after.free_bytes >= needed {
                return Ok(());
            }
        }
    }

    /// Commits a prefix of `changes` that just reaches the limit, in one synced transaction.
    fn write(
        &self,
        changes: &[Frame<'_>],
        limit: SliceLimit,
        recorded: Option<JournalPosition>,
        sized: impl Fn(usize),
    ) -> Result<Slice, EngineError> {
        let Engine { env, tables: Tables { rows, about, main }, .. } = &*self.engine;
        let newest = self.engine.newest();
        let (mut verifier, mut sum) = (Verifier::new(&newest)?, self.sum);
        let (mut writes, mut taken, mut bytes) = (Vec::new(), 0, 0);
        for write in changes {
            let old = verifier.verify(write.key, write.row.is_none())?;
            old.inspect(|old| sum.remove_value(write.key, old));
            write.row.inspect(|row| sum.add(write.key, row.len(), write.row_crc));
            if old.is_some() || write.row.is_some() {
                writes.push(*write);
            }
            let length = write.row.map_or(0, |row| write.key.len() + row.len());
            // A short row overwrites the old row within its page, so count only the growth.
            let is_short = length < newest.page_size() / 2;
            bytes += length.saturating_sub(old.filter(|_| is_short).map_or(0, <[u8]>::len));
            taken += 1;
            let copied = verifier.verified.len() * newest.page_size();
            if bytes + copied >= limit.bytes || copied >= limit.copied {
                break;
            }
        }
        sized(bytes + verifier.verified.len() * newest.page_size());
        let recorded = if taken == changes.len() { recorded } else { self.recorded };
        let mut txn = env.write_txn()?;
        apply(&mut txn, *rows, &writes)?;
        if self.is_outdated {
            let (cluster, kind) = &self.owner;
            let identity_record =
                IdentityRecord { format: self.format, id: self.identity, cluster: *cluster, kind };
            about.put(&mut txn, IDENTITY, &identity_record.to_bytes())?;
        }
        let (commit, map_size) = (txn.id() as u64, env.info().map_size as u64);
        let record = Record { commit, map_size, sum, recorded };
        main.put(&mut txn, RECORD, &record.to_bytes(self.identity.0))?;
        txn.commit()?;
        Ok(Slice { commit, changes: taken, sum, recorded, verified: verifier.verified })
    }

    fn note(&mut self, slice: Slice) -> Result<(), DiskError> {
        (self.sum, self.recorded, self.is_outdated) = (slice.sum, slice.recorded, false);
        // A write to a file that has been removed is not durable.
        self.engine.check_not_moved()?;
        self.newest.note(slice.commit);
        self.engine.committed(&slice.verified).map_err(|fault| unusable(&self.engine.path, fault))
    }

    /// Publishes the newest commit, which contains `writes`, so that store handles can switch to
    /// reading from it.
    fn publish(&mut self, at: Position, mut writes: Vec<Span>) -> Result<(), DiskError> {
        while writes.iter().map(Span::held_bytes).sum::<usize>() > CACHED_BYTES {
            writes.remove(0);
        }
        let base = self.engine.snapshot(at, writes);
        self.published.publish(base.map_err(|why| engine_error("read", &self.engine.path, why))?);
        self.prune_recent();
        Ok(())
    }
}

/// Applies writes that are sorted by key.
pub(super) fn apply(
    txn: &mut RwTxn<'_>,
    rows: Database<'_, Bytes, Bytes>,
    writes: &[Frame<'_>],
) -> heed::Result<()> {
    for run in writes.chunk_by(|one, next| one.row.is_some() && next.row.is_some()) {
        if let [Frame { key, row: None, .. }] = run {
            rows.delete(txn, key)?;
            continue;
        }
        // A cursor is faster, because it tries its current page before searching from the root.
        let mut cursor = rows.iter_mut(txn)?;
        for &Frame { key, row, row_crc } in run {
            let row = row.unwrap_or_default();
            let write = |value: &mut ReservedSpace<'_>| {
                value.write_all(row)?;
                value.write_all(&row_crc.to_le_bytes())
            };
            // SAFETY: neither key nor row is borrowed from LMDB, and nothing was read through this
            // transaction. Without the `CURRENT` flag this is an ordinary put, so the key need not
            // match the cursor's position.
            #[allow(unsafe_code)]
            unsafe {
                cursor.put_current_reserved_with_flags(PutFlags::empty(), key, row.len() + 4, write)
            }?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::Disk;
    use crate::store::LmdbOptions;
    use chainring_store::Store;

    #[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
    struct Key(u8);

    impl OrderedKey for Key {
        fn to_bytes(&self) -> Vec<u8> {
            vec![self.0]
        }

        fn from_bytes(bytes: &[u8]) -> Option<Self> {
            bytes.first().copied().map(Key)
        }
    }

    #[test]
    fn a_snapshot_beyond_the_undo_limit_is_too_old_and_stays_readable() {
        grows_too_old(45_000, &[]);
        grows_too_old(MAX_UNDO_BYTES, &[45_000, 15_000]);
    }

    fn grows_too_old(usual: usize, own: &[usize]) {
        let (dir, row) = (tempfile::tempdir().unwrap(), "x".repeat(10_000));
        let options = LmdbOptions { map_size: 1 << 20, ..LmdbOptions::default() };
        let fill =
            |store: &mut LmdbStore<_, _>| (0..8).for_each(|n| store.put(Key(n), row.clone()));
        LmdbDisk::init(dir.path(), 1, "test", options, fill).unwrap();
        let mut disk = LmdbDisk::<Key, String>::open(dir.path(), 1, "test", options).unwrap();
        let (snapshot, mut store) = (disk.store(), disk.store());
        own.iter().for_each(|bytes| snapshot.limit_replaced_rows(*bytes));
        for n in 0..8 {
            store.delete(&Key(n));
            disk.commit(store.clone()).unwrap();
            assert!(disk.engine.rebase(&disk.recent, usual).is_ok());
            assert_eq!((snapshot.is_too_old(), store.is_too_old()), (n >= 4, false));
            assert!(n >= 4 || disk.recent.len() <= 2, "later writes stay in memory");
            assert!((0..8).all(|n| snapshot.get(&Key(n)).as_ref() == Some(&row)));
        }
    }
}
