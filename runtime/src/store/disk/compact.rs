//! Copies a store into a smaller file. LMDB reuses free pages, but never returns them to the file
//! system.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use chainring_store::OrderedKey;
use heed::types::Bytes;
use heed::{CommitOrAbort, Database, MdbError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{
    Check, DATA, HEADROOM, IdentityRecord, LmdbDisk, LmdbOptions, TEMP_NAME, fill_holes,
    growth_limit, unreserved, unusable,
};
use super::{align_map_size, apply, engine_error, environment, inspect, length, reserve, whose};
use crate::disk::DiskError;
use crate::filesystem::{self, Kind, punch_hole, sync_dir_and_parent, sync_file_system};
use crate::store::identity::IDENTITY;
use crate::store::integrity::{NewestFile, Record};
use crate::store::memtable::Frame;
use crate::store::pages::{ABOUT, RECORD, ROWS};
use crate::store::rows::row_crc;

/// Bytes of rows to copy in one transaction.
const PART: usize = 16 << 20;

/// Bytes allowed for the store's metadata pages.
const SPARE: usize = 1 << 20;

impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbDisk<K, V> {
    /// Shrinks the file of a closed store. Returns its length before and after.
    ///
    /// The rows are copied into a new file of at least `options.map_size` bytes. The copy is
    /// verified and, if it is smaller, atomically replaces the old file. So a crash leaves either
    /// the old or the new file. The copy needs free space on the disk or, on file systems such as
    /// ext4 and XFS, in the old file. The store keeps its identity and journal position.
    pub fn compact(dir: &Path, options: LmdbOptions) -> Result<(u64, u64), DiskError> {
        let (cluster, kind) = whose(dir)?;
        let disk = Self::open(dir, cluster, &kind, options)?;
        if disk.is_outdated {
            let what = "it has an older format. Start its node once with this program".to_string();
            return Err(DiskError::Foreign { path: disk.path().into(), what });
        }
        let (aside, before) = (dir.join(TEMP_NAME), length(disk.path())?);
        // Punch holes for free pages only after a full check, which verifies LMDB's free list. Skip
        // this on copy-on-write file systems: btrfs frees an extent only as a whole, so holes gain
        // no space, and the store would lose its preallocated blocks.
        if options.check == Check::Rows && filesystem::kind(dir) != Some(Kind::CopyOnWrite) {
            disk.release_free_pages(options.map_size as u64)?;
        }
        fs::create_dir(&aside).map_err(|why| DiskError::io("create", &aside, why))?;
        let about = IdentityRecord { format: disk.format, id: disk.identity, cluster, kind: &kind };
        let after = disk.copy(&aside, &about, align_map_size(options.map_size)).and_then(|size| {
            if size as u64 >= before {
                return Ok(before);
            }
            reserve(&aside.join(DATA), size, size)?;
            disk.replace_by(dir, &aside.join(DATA), &about).map(|()| size as u64)
        });
        let removed = discard_copy(dir);
        after.and_then(|after| removed.map(|()| (before, after)))
    }

    /// Gives the file's free pages back to the file system if the disk may be too full for a copy
    /// of at least `min_size` bytes.
    fn release_free_pages(&self, min_size: u64) -> Result<(), DiskError> {
        let (newest, path) = (self.engine.newest(), self.path());
        let (_, _, row_bytes) = newest.sizes();
        if growth_limit(path, 0) >= 2 * row_bytes + min_size + PART as u64 {
            return Ok(());
        }
        let file = File::options().write(true).open(path);
        let file = file.map_err(|why| DiskError::io("open", path, why))?;
        let released =
            newest.unreachable_ranges(|it| punch_hole(&file, it.start, it.end - it.start));
        released.map_err(|fault| unusable(path, fault))?;
        // Some file systems reuse the blocks only after a sync.
        file.sync_all().map_err(|why| DiskError::io("sync", path, why))
    }

    /// Writes all rows and the store's metadata into a new data file. Returns the size of the new
    /// file's memory map.
    fn copy(
        &self,
        to: &Path,
        about: &IdentityRecord<'_>,
        mut size: usize,
    ) -> Result<usize, DiskError> {
        let path = to.join(DATA);
        let store = self.store();
        let mut rows = store.dump().peekable();
        while rows.peek().is_some() {
            let (mut part, mut bytes) = (Vec::new(), 0);
            while let Some((key, row)) = rows.next_if(|_| bytes < PART) {
                bytes += key.len() + row.len() + size_of::<Frame<'_>>();
                part.push((key, row));
            }
            let frames: Vec<_> = (part.iter())
                .map(|(key, row)| Frame { key, row: Some(row), row_crc: row_crc(key, Some(row)) })
                .collect();
            // LMDB's memory map cannot shrink, so grow it in small steps until the rows fit.
            loop {
                let env = environment(to, Some(size))?;
                let written = env.create_databases_and_commit(
                    env.write_txn().map_err(|why| engine_error("write", &path, why))?,
                    |opener, txn| {
                        // Create the `about` table now, since opening a store requires that table
                        // in each of the last two commits.
                        let _: Database<'_, Bytes, Bytes> =
                            opener.create_database(txn, Some(ABOUT))?;
                        let table = opener.create_database(txn, Some(ROWS))?;
                        apply(txn, table, &frames).map(|()| CommitOrAbort::<_, ()>::Commit(()))
                    },
                );
                match written {
                    Err(heed::Error::Mdb(MdbError::MapFull)) => {
                        size = align_map_size(size + bytes.max(PART))
                    }
                    Err(why) => return Err(engine_error("write", &path, why)),
                    Ok(_) => break,
                }
            }
        }
        // Leave enough free space that the store does not grow again at its next start.
        let used = fs::metadata(&path).map_or(0, |file| file.len() as usize);
        size = align_map_size(size.max(used + (used / 2).min(2 * HEADROOM as usize) + SPARE));
        self.finish_copy(to, about, size).map(|()| size)
    }

    fn finish_copy(
        &self,
        to: &Path,
        about: &IdentityRecord<'_>,
        size: usize,
    ) -> Result<(), DiskError> {
        let env = environment(to, Some(size))?;
        let written = env.write_txn().and_then(|txn| {
            env.create_databases_and_commit(txn, |opener, txn| {
                let _: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some(ROWS))?;
                let table: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some(ABOUT))?;
                let main: Database<'_, Bytes, Bytes> = opener.create_database(txn, None)?;
                table.put(txn, IDENTITY, &about.to_bytes())?;
                let (commit, map_size) = (txn.id() as u64, env.info().map_size as u64);
                // Keep the old file's digest, so that verification detects a row missing from the
                // copy.
                let record = Record { commit, map_size, sum: self.sum, recorded: self.recorded };
                main.put(txn, RECORD, &record.to_bytes(about.id.0))?;
                Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(()))
            })
        });
        written.map(drop).map_err(|why| engine_error("write", &to.join(DATA), why))
    }

    /// Verifies the copy, and renames it over the store's file.
    fn replace_by(
        &self,
        dir: &Path,
        copy: &Path,
        about: &IdentityRecord<'_>,
    ) -> Result<(), DiskError> {
        let file = File::open(copy).map_err(|why| DiskError::io("open", copy, why))?;
        let seen = inspect::<K, V>(copy, &file, about.cluster, about.kind, Check::Rows)?;
        let old = fs::metadata(self.path()).map_err(|why| DiskError::io("inspect", dir, why))?;
        let keep_owner = |path: &Path| {
            chown(path, Some(old.uid()), Some(old.gid()))
                .map_err(|why| DiskError::io("set the owner of", path, why))
        };
        keep_owner(copy)?;
        // The copy's commit numbers restart at 1. Record the lower of the two files' commit numbers
        // in `newest`, so that whichever file survives a crash passes the check for lost commits.
        let lower = seen.commit.min(self.engine.env.info().last_txn_id as u64);
        keep_owner(NewestFile::make(dir, self.identity, lower)?.path())?;
        fs::rename(copy, self.path()).map_err(|why| DiskError::io("rename", copy, why))?;
        sync_dir_and_parent(dir)
    }
}

/// Removes what is left of a compaction's copy, and gives its space back to the store's file.
/// Without that space, not even a delete could be committed on a full disk.
pub(super) fn discard_copy(dir: &Path) -> Result<(), DiskError> {
    let (aside, path) = (dir.join(TEMP_NAME), dir.join(DATA));
    if !aside.exists() {
        return Ok(());
    }
    fs::remove_dir_all(&aside).map_err(|why| DiskError::io("remove", &aside, why))?;
    if unreserved(&path) > 0 {
        let file = File::options().write(true).open(&path);
        let file = file.map_err(|why| DiskError::io("open", &path, why))?;
        sync_file_system(&file);
        fill_holes(&file, length(&path)?);
    }
    Ok(())
}
