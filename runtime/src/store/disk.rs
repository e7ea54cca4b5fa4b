//! Creating, opening and committing to the store of one actor.
//!
//! # Store formats
//!
//! | format | adds |
//! |---|---|
//! | 2 | a digest of all rows in each transaction |
//! | 3 | the journal |
//! | 4 | new tables and log rows of a chain's replica |
//! | 5 | deadlines, databases and long keys in a ring's registers |
//! | 6 | packed keys, and the time of the last write that used one |
//! | 7 | references in the journal, rows of moves between chains, a ring's ceiling of promises |
//!
//! The time of format 6 is a row in a chain, and a field in a ring's register. A node marks its
//! stores with format 5 when it starts, before its journal takes a write, with format 6 at feature
//! level 2, and with format 7 at level 3.

mod compact;
mod write;

use std::collections::VecDeque;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::marker::PhantomData;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use chainring_store::OrderedKey;
use heed::types::Bytes;
use heed::{CommitOrAbort, Database, Env, EnvFlags, EnvOpenOptions, WithoutTls};
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Resource, getrlimit};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::engine::{Batch, Engine, EngineError, Published, Tables};
use super::identity::{IDENTITY, Identity};
use super::integrity::{JournalPosition, NewestFile, Record, RowSum};
use super::lock::Directory;
use super::memtable::Frame;
use super::owner::own;
use super::pages::{self, ABOUT, Depth, Fault, FileInfo, RECORD, ROWS, Scrub, Unfinished};
use super::rows::{open, row_crc};
use super::{LmdbStore, Position, decode_key, decode_row};
use crate::disk::{Disk, DiskError};
use crate::filesystem::{self, Kind, overwrite_in_place, sync_dir_and_parent};
use write::apply;
pub(crate) use write::{SliceLimit, UNSLICED};

/// The name that LMDB gives its file in a directory.
pub const DATA: &str = "data.mdb";
/// Temporary directory in which a new store is built.
const TEMP_NAME: &str = "init.tmp";

/// The newest store format. A store in a newer format is rejected. A node's stores take this format
/// only when no node of its cluster may go back to an older release.
pub const FORMAT: u32 = 7;
/// The format of a new store, which the previous release can open. A store in an older format is
/// upgraded to it by its first commit, or when its journal is opened.
const COMPATIBLE_FORMAT: u32 = 5;
/// The oldest store format, in which commits store no integrity [`Record`]. (Format 2 stores the
/// record, but without the journal position.)
const FIRST_FORMAT: u32 = 1;

/// Maximum number of bytes by which LMDB's memory map grows at once. Below this limit, the map
/// doubles.
const MAX_GROWTH: usize = 1 << 30;
/// Bytes of LMDB's memory map to keep free as long as the disk has space. Capped at a quarter of
/// the map's size.
const HEADROOM: u64 = 256 << 20;
/// The size of LMDB's memory map is always a multiple of this, and therefore of every common page
/// size.
const MAP_ALIGN: usize = 64 << 10;
/// LMDB's id of the transaction that creates a store.
const FIRST_COMMIT: u64 = 1;
/// Bytes of rows from which the time of their verification is logged.
const LOGGED_BYTES: u64 = 64 << 20;
/// Chunk size for allocating the holes of a sparse file.
const CHUNK: u64 = 16 << 20;
/// Maximum number of open LMDB read transactions.
const MAX_READERS: u32 = 1024;

/// An actor's store on a disk: commits the [`LmdbStore`] that the actor saves.
///
/// Its directory contains `data.mdb`, LMDB's `lock.mdb`, `newest` (the number of the newest commit)
/// and `owner.lock`. The owning process locks `data.mdb` and `owner.lock`. `data.mdb` is always as
/// long as LMDB's map, so that truncation is detected. Its space is preallocated where possible, so
/// that a full disk shows when the map grows, and not during a commit.
pub struct LmdbDisk<K, V> {
    engine: Arc<Engine>,
    published: Arc<Published>,
    identity: Identity,
    /// The cluster id and actor role in the store's identity record.
    owner: (u64, String),
    /// The store's format after its next commit.
    format: u32,
    /// Whether the identity record has an older format than `format`.
    is_outdated: bool,
    /// The journal position that the store has reached, if it has a journal.
    recorded: Option<JournalPosition>,
    /// Count and digest of the rows in the newest commit.
    sum: RowSum,
    newest: NewestFile,
    /// The writes of recent commits. Invariant: includes every commit that is newer than the oldest
    /// open read transaction.
    recent: VecDeque<Batch>,
    scrub: Scrub,
    /// Whether a commit has failed. All later commits are then refused.
    failed: bool,
    types: PhantomData<fn() -> (K, V)>,
}

/// Options for creating and opening a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LmdbOptions {
    /// Initial size of the file in bytes, for [`LmdbDisk::init`]. It grows as needed.
    pub map_size: usize,
    /// How much of a store [`LmdbDisk::open`] verifies.
    pub check: Check,
}

/// How much of a store [`LmdbDisk::open`] verifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// Verifies every page, every row's checksum and the digest of all rows, and decodes the first
    /// row of each page.
    Rows,
    /// Verifies only the file's length, meta pages and identity, which is instant. A damaged row
    /// stops the actor that reads it. A damaged page may hide a row or crash the process. A store
    /// of format 1 is still verified in full.
    Identity,
}

/// Space usage of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LmdbStats {
    /// The number of rows.
    pub rows: u64,
    /// Size in bytes of LMDB's memory map, and of the data file.
    pub map_bytes: u64,
    /// High-water mark of the file. Freed pages below it are reused.
    pub used_bytes: u64,
    /// Bytes in pages that were never used, or were freed.
    pub free_bytes: u64,
    /// Number of commits that are open for reading: the newest commit, plus any older commits that
    /// store handles still use.
    pub snapshots: usize,
}

impl<K, V> LmdbDisk<K, V> {
    /// Returns the store's unique id.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Sets the read rate of the background scrub, in bytes per second. The default is 1 MiB, and 0
    /// disables the scrub.
    ///
    /// The scrub repeatedly verifies the checksums of all rows and pages. Each call of
    /// [`tend`](Disk::tend) does part of the work, and returns [`DiskError::Damaged`] on a
    /// mismatch. A new pass starts at most every five seconds.
    pub fn set_scrub_rate(&mut self, bytes_per_second: u64) {
        self.scrub.rate = bytes_per_second;
    }

    /// Verifies all rows of the newest commit and their pages, without rate limiting.
    pub fn scrub(&mut self) -> Result<(), DiskError> {
        self.check_not_failed("read")?;
        Scrub::all(&self.engine.newest()).map_err(|fault| unusable(self.path(), fault))
    }

    /// Fails if an earlier commit has failed, which may have left the file unmapped.
    fn check_not_failed(&self, what: &'static str) -> Result<(), DiskError> {
        let source = "an earlier commit failed, and what the disk holds now is unknown";
        let failed = || DiskError::Engine { what, path: self.path().into(), source: source.into() };
        if self.failed { Err(failed()) } else { Ok(()) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.engine.path
    }

    /// Returns the journal position that the store has reached, if it has a journal.
    pub(crate) fn recorded(&self) -> Option<JournalPosition> {
        self.recorded
    }

    pub(crate) fn published(&self) -> Arc<Published> {
        Arc::clone(&self.published)
    }
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbDisk<K, V> {
    /// Creates the store of a new actor. `fill` writes its initial rows.
    ///
    /// `cluster` and `kind` (the actor's role) identify the store's owner, and the same values must
    /// be passed to [`open`](Self::open). The store is written in a temporary directory, synced and
    /// renamed, so a crash leaves a complete store or none.
    ///
    /// Fails without changing anything if a store already exists.
    pub fn init(
        dir: &Path,
        cluster: u64,
        kind: &str,
        options: LmdbOptions,
        fill: impl FnOnce(&mut LmdbStore<K, V>),
    ) -> Result<Identity, DiskError> {
        filesystem::create_dir_durably(dir).map_err(|why| DiskError::io("create", dir, why))?;
        let _owner = own(dir)?;
        let (path, unfinished) = (dir.join(DATA), dir.join(TEMP_NAME));
        if path.exists() {
            return Err(DiskError::Exists { path });
        }
        overwrite_in_place(dir);
        let mut first = LmdbStore::in_memory();
        fill(&mut first);

        match fs::remove_dir_all(&unfinished) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => {
                return Err(DiskError::io("remove", &unfinished, why));
            }
            _ => fs::create_dir(&unfinished)
                .map_err(|why| DiskError::io("create", &unfinished, why))?,
        }
        let made = unfinished.join(DATA);
        // The initial rows must fit in LMDB's memory map. Four times their size is ample for LMDB's
        // overhead.
        let content = first.dump().map(|(key, row)| key.len() + row.len() + 64);
        let size = align_map_size(options.map_size.max(4 * content.sum::<usize>()));
        let id = Identity::generate()
            .map_err(|why| DiskError::io("generate an identity for", dir, why))?;
        {
            let env = environment(&unfinished, Some(size))?;
            make(&env, &first, IdentityRecord { format: COMPATIBLE_FORMAT, id, cluster, kind })
                .map_err(|why| engine_error("write", &made, why))?;
        }
        reserve(&made, size, size)?;
        NewestFile::make(dir, id, FIRST_COMMIT)?;
        move_to(&made, &path)?;
        fs::remove_dir_all(&unfinished).map_err(|why| DiskError::io("remove", &unfinished, why))?;
        sync_dir_and_parent(dir)?;
        Ok(id)
    }

    /// Opens the store that [`init`](Self::init) made for this `cluster` and `kind`.
    ///
    /// Fails, with an error that says how to recover, if the file is missing, truncated, unfinished
    /// or not an LMDB file; if it belongs to another cluster, kind or version; if another process,
    /// `LmdbDisk` or handle has it open; or if it has lost commits. With [`Check::Rows`] it also
    /// fails on a damaged page or row, or a wrong digest of all rows. The checks run before LMDB
    /// maps the file, since a bad page could crash the process. The modules `pages` and `integrity`
    /// list the checks and their limits.
    pub fn open(
        dir: &Path,
        cluster: u64,
        kind: &str,
        options: LmdbOptions,
    ) -> Result<Self, DiskError> {
        let path = find(dir)?;
        let owner = own(dir)?.and_data(&path)?;
        let began = Instant::now();
        let seen = inspect::<K, V>(&path, owner.data(), cluster, kind, options.check)?;
        if filesystem::kind(dir) == Some(Kind::Network) {
            let path = dir.display();
            tracing::warn!(%path, "the store is on a network file system: move it to a local disk");
        }
        if let Some(unfinished) = seen.unfinished {
            unfinished.finish(&path).map_err(|why| DiskError::io("write to", &path, why))?;
            let (path, commit) = (path.display(), seen.commit);
            tracing::warn!(%path, commit, "repaired the store's meta page after a failed write");
        }
        if let Err(why) = compact::discard_copy(dir) {
            tracing::warn!("an unfinished copy of the store may still take disk space: {why}");
        }
        sync_dir_and_parent(dir)?;
        let newest = NewestFile::open(dir, seen.identity, seen.commit)?;
        let env = environment(dir, None).map_err(|why| match why {
            DiskError::Engine { source, .. } => damaged(&path, format!("LMDB says: {source}")),
            other => other,
        })?;
        let (map_size, last) = (env.info().map_size, env.info().last_txn_id as u64);
        if last != seen.commit {
            let what = format!("LMDB opens commit {last}, and its newest is {}", seen.commit);
            return Err(damaged(&path, what));
        }
        if length(&path)? < map_size as u64 {
            // A copied data file may end after its last used page. Extend it to the size of the
            // memory map.
            reserve(&path, map_size, map_size)?;
        }
        let tables =
            tables(&env).map_err(|why| engine_error("read", &path, why))?.ok_or_else(|| {
                damaged(&path, "it is an LMDB file, but not a Chainring store".to_string())
            })?;
        let engine = Engine::new(env, tables, path.clone(), owner, seen.checksums.as_deref());
        let engine = engine.map_err(|why| disk_error("read", &path, why))?;
        if let ((_, _, bytes @ LOGGED_BYTES..), Check::Rows) =
            (engine.newest().sizes(), options.check)
        {
            let (path, mib, took) = (path.display(), bytes >> 20, began.elapsed());
            tracing::info!(%path, "verified the store's {mib} MiB in {took:.1?}");
        }
        let base = engine
            .snapshot(Position::default(), Vec::new())
            .map_err(|why| engine_error("read", &engine.path, why))?;
        Ok(LmdbDisk {
            engine,
            published: Arc::new(Published::new(base)),
            identity: seen.identity,
            owner: (cluster, kind.to_string()),
            format: seen.format.max(COMPATIBLE_FORMAT),
            is_outdated: seen.format < COMPATIBLE_FORMAT,
            recorded: seen.recorded,
            sum: seen.sum,
            newest,
            recent: VecDeque::new(),
            scrub: Scrub::new(),
            failed: false,
            types: PhantomData,
        })
    }

    /// Returns a handle on the newest commit.
    pub fn store(&self) -> LmdbStore<K, V> {
        LmdbStore::on_disk(Arc::clone(&self.published))
    }

    /// Returns the store's space usage.
    pub fn stats(&self) -> Result<LmdbStats, DiskError> {
        let newest = self.engine.newest();
        let (map_bytes, used_bytes, taken) = newest.sizes();
        Ok(LmdbStats {
            rows: newest.entries(),
            map_bytes,
            used_bytes,
            // This ignores the few pages of metadata.
            free_bytes: map_bytes.saturating_sub(taken),
            snapshots: self.engine.live().len(),
        })
    }

    /// Fails if the store has a journal, since it must then be used only through the journal.
    fn check_no_journal(&self) -> Result<(), DiskError> {
        let what = "its newest writes are in its node's journal. Open them together";
        let refused = || DiskError::Foreign { path: self.path().into(), what: what.into() };
        self.recorded.map_or(Ok(()), |_| Err(refused()))
    }

    fn try_commit(&mut self, save: LmdbStore<K, V>) -> Result<(), DiskError> {
        let committed = self.published.newest().at;
        save.check_descent(&self.published, committed)?;
        if save.position == committed {
            return Ok(());
        }
        self.advance(save, None, |_| UNSLICED, drop, |_| true).map(drop)
    }

    /// Records the journal's id and the current format in the store, if either is missing. This
    /// must happen before the journal accepts rows that an older release cannot read.
    pub(crate) fn mark(&mut self, journal: u128) -> Result<(), DiskError> {
        if self.recorded.is_some() && !self.is_outdated {
            return Ok(());
        }
        let recorded = self.recorded.unwrap_or(JournalPosition { journal, record: 0 });
        self.advance(self.store(), Some(recorded), |_| UNSLICED, drop, |_| true).map(drop)
    }

    /// Raises the store's format, after which the releases that lack it refuse the store.
    pub(crate) fn upgrade(&mut self, journal: u128, format: u32) -> Result<(), DiskError> {
        self.is_outdated |= self.format < format;
        self.format = self.format.max(format);
        self.mark(journal)
    }

    /// Returns the format that the store is marked with, or 0 while its mark is outdated.
    pub(crate) fn marked_format(&self) -> u32 {
        if self.is_outdated { 0 } else { self.format }
    }

    /// Returns the size of the leaf pages, over which random writes spread.
    pub(crate) fn leaf_bytes(&self) -> u64 {
        let newest = self.engine.newest();
        newest.leaves() * newest.page_size() as u64
    }

    /// Grows LMDB's memory map before it is full, so that deletes can still be committed if other
    /// programs fill the disk. Leaves `needed` more bytes for the next commit, and takes at most
    /// half of the free disk space. Returns the map's size and the bytes still available.
    pub(crate) fn keep_free(&self, needed: u64) -> Result<(u64, u64), DiskError> {
        let LmdbStats { map_bytes, used_bytes, free_bytes, .. } = self.stats()?;
        let (path, ahead) = (&self.engine.path, HEADROOM.min(map_bytes / 4) + needed);
        // The file may be longer than the memory map: after a restart, the map reverts to the size
        // that the last commit recorded, but the file keeps its length.
        let length = length(path).unwrap_or(map_bytes);
        let kept = length.saturating_sub(map_bytes);
        let mut disk = growth_limit(path, length).saturating_add(kept);
        // Holes in the file are also part of the disk's free space, and must not count twice.
        let holes = unreserved(path).min(free_bytes + kept);
        if free_bytes < ahead && disk >= ahead {
            match self.grow((disk / 2).min(MAX_GROWTH as u64) as usize) {
                // A quota was reached, which `statvfs` does not show.
                Err(DiskError::Full { .. }) => disk = 0,
                // Growing moves free space from the disk into the map, so the total stays valid.
                grown => grown?,
            }
        }
        let available = disk.saturating_add(free_bytes).saturating_sub(holes);
        // A large row needs adjacent pages, so report at most four times the contiguous free space.
        let mut contiguous = disk.saturating_add(map_bytes.saturating_sub(used_bytes));
        if contiguous < available / 4 {
            let runs = self.engine.newest().bytes_in_free_runs();
            contiguous += runs.map_err(|fault| unusable(path, fault))?;
        }
        Ok((map_bytes, available.min(contiguous.saturating_mul(4))))
    }

    /// Doubles LMDB's memory map, but adds at most `max` bytes, and no more than the disk has free.
    fn grow(&self, max: usize) -> Result<(), DiskError> {
        let Engine { env, path, .. } = &*self.engine;
        let now = env.info().map_size;
        let size = align_map_size(now.saturating_add(now.min(max)));
        let size = reserve(path, align_map_size(now + 1), size)?;
        tracing::info!(path = %path.display(), from = now, to = size, "enlarging the store's memory map");
        self.engine
            .remap(size, &self.recent)
            .map_err(|why| disk_error("enlarge the map of", path, why))
    }
}

impl<K, V> Disk for LmdbDisk<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    type Storage = LmdbStore<K, V>;

    /// Returns the store, never `None`. Fails for a journaled store, whose newest writes may be
    /// only in its [`Journal`](crate::journal::Journal).
    fn load(&mut self) -> Result<Option<LmdbStore<K, V>>, DiskError> {
        self.check_no_journal().map(|()| Some(self.store()))
    }

    fn commit(&mut self, save: LmdbStore<K, V>) -> Result<(), DiskError> {
        self.check_not_failed("write to")?;
        let result = self.check_no_journal().and_then(|()| self.try_commit(save));
        self.failed = result.is_err();
        result
    }

    /// Checks that the data file was not moved, syncs the file that records the newest commit
    /// number, and continues the [scrub](LmdbDisk::set_scrub_rate).
    fn tend(&mut self) -> Result<(), DiskError> {
        self.newest.sync_if_idle();
        self.prune_recent();
        self.engine.check_not_moved()?;
        if self.failed {
            return Ok(());
        }
        let scrubbed = self.scrub.step(&self.engine.newest());
        scrubbed.map_err(|fault| unusable(&self.engine.path, fault))
    }
}

impl<K, V> fmt::Debug for LmdbDisk<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("LmdbDisk");
        debug.field("path", &self.engine.path).field("identity", &self.identity);
        debug.finish_non_exhaustive()
    }
}

impl Default for LmdbOptions {
    /// Uses an initial file size of 64 MiB, and verifies every row when the store is opened.
    fn default() -> Self {
        LmdbOptions { map_size: 64 << 20, check: Check::Rows }
    }
}

/// A store's identity record: format (4 bytes), id (16), cluster (8), kind (UTF-8) and checksum.
struct IdentityRecord<'a> {
    format: u32,
    id: Identity,
    cluster: u64,
    kind: &'a str,
}

impl<'a> IdentityRecord<'a> {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.format.to_le_bytes().to_vec();
        bytes.extend(self.id.0.to_le_bytes());
        bytes.extend(self.cluster.to_le_bytes());
        bytes.extend(self.kind.as_bytes());
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        bytes
    }

    /// Returns the format version, and the decoded record if it is intact.
    fn from_bytes(bytes: &'a [u8]) -> Option<(u32, Option<Self>)> {
        let (format, _) = bytes.split_first_chunk()?;
        Some((u32::from_le_bytes(*format), Self::body(bytes)))
    }

    fn body(bytes: &'a [u8]) -> Option<Self> {
        let (bytes, crc) = bytes.split_last_chunk()?;
        if crc32fast::hash(bytes) != u32::from_le_bytes(*crc) {
            return None;
        }
        let (format, bytes) = bytes.split_first_chunk()?;
        let (id, bytes) = bytes.split_first_chunk()?;
        let (cluster, kind) = bytes.split_first_chunk()?;
        Some(IdentityRecord {
            format: u32::from_le_bytes(*format),
            id: Identity(u128::from_le_bytes(*id)),
            cluster: u64::from_le_bytes(*cluster),
            kind: str::from_utf8(kind).ok()?,
        })
    }
}

/// Returns the path of the data file in `dir`, which must exist.
fn find(dir: &Path) -> Result<PathBuf, DiskError> {
    let path = dir.join(DATA);
    match path.try_exists() {
        Ok(true) => Ok(path),
        Ok(false) => Err(DiskError::Missing { path }),
        Err(why) => Err(DiskError::io("inspect", &path, why)),
    }
}

/// Returns the cluster id and actor role (`kind`) that [`LmdbDisk::init`] recorded for the store in
/// `dir`, to pass to [`LmdbDisk::open`].
///
/// Fails like `open` if the store is missing, locked or unreadable.
pub fn whose(dir: &Path) -> Result<(u64, String), DiskError> {
    let path = find(dir)?;
    let owner = own(dir)?.and_data(&path)?;
    let found = pages::examine(owner.data(), Depth::Identity);
    let found = found.map_err(|fault| unusable(&path, fault))?;
    match found.identity.as_deref().and_then(IdentityRecord::from_bytes) {
        Some((_, Some(about))) => Ok((about.cluster, about.kind.to_string())),
        _ => Err(unidentified(&path)),
    }
}

/// Metadata of a file that has passed [`inspect`].
struct Inspection {
    identity: Identity,
    commit: u64,
    sum: RowSum,
    format: u32,
    recorded: Option<JournalPosition>,
    checksums: Option<Vec<u32>>,
    unfinished: Option<Unfinished>,
}

/// Verifies that the data file belongs to this `cluster` and `kind`, and checks its page structure,
/// which LMDB would trust blindly.
fn inspect<K: OrderedKey, V: DeserializeOwned>(
    path: &Path,
    file: &File,
    cluster: u64,
    kind: &str,
    check: Check,
) -> Result<Inspection, DiskError> {
    // The checksum shows that a row is intact. Decoding one row per page is enough to check that
    // keys and rows have the expected types.
    let row = |key: &[u8], value: &[u8], is_first: bool| {
        let row = open(key, value)?;
        if !is_first {
            return Ok(());
        }
        let key = decode_key::<K>(key)?;
        decode_row::<V>(row)
            .map(drop)
            .map_err(|why| format!("the row at {key:?} is unreadable: {why}"))
    };
    let failed = |fault| unusable(path, fault);
    let looked = pages::examine(file, Depth::Identity).map_err(failed)?;
    let (identity, format) = check_about(path, &looked, cluster, kind)?;
    let is_first_format = format == FIRST_FORMAT;
    looked.verify(identity.0, is_first_format, false).map_err(|what| damaged(path, what))?;
    let record = looked.record(identity.0);
    let mut sum = record.map(|record| record.sum);
    let (mut checksums, mut unfinished) = (None, None);
    if check == Check::Rows || sum.is_none() || looked.unfinished.is_some() {
        let found = pages::examine(file, Depth::All(&row)).map_err(failed)?;
        found.verify(identity.0, is_first_format, true).map_err(|what| damaged(path, what))?;
        (sum, checksums, unfinished) = (Some(found.sum), found.checksums, found.unfinished);
    }
    let recorded = record.and_then(|record| record.recorded);
    let (commit, sum) = (looked.commit, sum.unwrap_or_default());
    Ok(Inspection { identity, commit, sum, format, recorded, checksums, unfinished })
}

fn check_about(
    path: &Path,
    found: &FileInfo,
    cluster: u64,
    kind: &str,
) -> Result<(Identity, u32), DiskError> {
    let foreign = |what| DiskError::Foreign { path: path.to_path_buf(), what };
    match found.identity.as_deref().and_then(IdentityRecord::from_bytes) {
        Some((FIRST_FORMAT..=FORMAT, Some(about))) if about.cluster != cluster => {
            Err(foreign(format!(
                "it belongs to cluster {}, and this is cluster {cluster}. Check which directory this node was given",
                about.cluster
            )))
        }
        Some((FIRST_FORMAT..=FORMAT, Some(about))) if about.kind != kind => Err(foreign(format!(
            "it belongs to a {}, and this is a {kind}. Check which directory this actor was given",
            about.kind
        ))),
        Some((format @ FIRST_FORMAT..=FORMAT, Some(about))) => Ok((about.id, format)),
        // The checksum is valid, so this is a future version and not a damaged number.
        Some((format, Some(_))) => Err(foreign(format!(
            "its format is version {format}, and this program writes version {FORMAT}. Use the program that made it"
        ))),
        _ => Err(unidentified(path)),
    }
}

fn unidentified(path: &Path) -> DiskError {
    damaged(path, "the record of its identity is missing or unreadable".to_string())
}

fn unusable(path: &Path, fault: Fault) -> DiskError {
    match fault {
        Fault::Io(why) => DiskError::io("read", path, why),
        Fault::Damaged(what) => damaged(path, what),
    }
}

fn disk_error(what: &'static str, path: &Path, why: EngineError) -> DiskError {
    match why {
        EngineError::Lmdb(why) => engine_error(what, path, why),
        EngineError::Pages(fault) => unusable(path, fault),
    }
}

/// Opens an LMDB environment that syncs every commit. If `size` is `None`, the map size is read
/// from the file.
fn environment(dir: &Path, size: Option<usize>) -> Result<Env<WithoutTls>, DiskError> {
    let mut options = EnvOpenOptions::new().read_txn_without_tls();
    options.max_dbs(2).max_readers(MAX_READERS);
    if let Some(size) = size {
        options.map_size(size);
    }
    let directory = Directory::of(dir)?;
    // SAFETY: no other process changes the mapped file, since the caller holds the owner lock. This
    // module writes to it only through LMDB, or extends it, which touches no mapped page. No flag
    // that LMDB calls unsafe is set. (Read-ahead is off, or a cold read would load megabytes.)
    #[allow(unsafe_code)]
    let env = unsafe { options.flags(EnvFlags::NO_READ_AHEAD).open(directory.path()) };
    env.map_err(|why| engine_error("open", dir, why))
}

/// Opens the store's LMDB databases. Returns `None` if one is missing.
fn tables(env: &Env<WithoutTls>) -> heed::Result<Option<Tables>> {
    let opened = env.open_databases_and_commit(env.read_txn()?, |opener, txn| {
        let open = |name| -> heed::Result<Option<Database<'_, Bytes, Bytes>>> {
            opener.open_database(txn, name)
        };
        let tables = (open(Some(ROWS))?, open(Some(ABOUT))?, open(None)?);
        Ok::<_, heed::Error>(match tables {
            (Some(rows), Some(about), Some(main)) => CommitOrAbort::Commit((rows, about, main)),
            _ => CommitOrAbort::Abort(()),
        })
    })?;
    Ok(opened.commit().map(|(rows, about, main)| Tables { rows, about, main }))
}

/// Writes a new store's tables, content and identity in one synced transaction.
fn make<K: OrderedKey, V: Serialize + DeserializeOwned>(
    env: &Env<WithoutTls>,
    first: &LmdbStore<K, V>,
    about: IdentityRecord<'_>,
) -> heed::Result<()> {
    env.create_databases_and_commit(env.write_txn()?, |opener, txn| {
        let rows: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some(ROWS))?;
        let table: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some(ABOUT))?;
        let main: Database<'_, Bytes, Bytes> = opener.create_database(txn, None)?;
        let mut sum = RowSum::default();
        for (key, row) in first.dump() {
            let row_crc = row_crc(&key, Some(&row));
            sum.add(&key, row.len(), row_crc);
            apply(txn, rows, &[Frame { key: &key, row: Some(&row), row_crc }])?;
        }
        table.put(txn, IDENTITY, &about.to_bytes())?;
        let (commit, map_size) = (txn.id() as u64, env.info().map_size as u64);
        let record = Record { commit, map_size, sum, recorded: None };
        main.put(txn, RECORD, &record.to_bytes(about.id.0))?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(()))
    })?;
    Ok(())
}

/// Durably extends and preallocates the file to `max` bytes, or to as few as `min` if the disk
/// lacks space. Returns the new length.
fn reserve(path: &Path, min: usize, max: usize) -> Result<usize, DiskError> {
    let refused = |why| DiskError::io("reserve space for", path, why);
    let file = OpenOptions::new().write(true).open(path).map_err(refused)?;
    let (before, mut size) = (length(path)?, max);
    while let Err(why) = lengthen(&file, before, size as u64) {
        // Give a partial allocation back to the file system.
        file.set_len(before).map_err(refused)?;
        if size <= min || !matches!(why, Errno::NOSPC | Errno::DQUOT | Errno::FBIG) {
            return Err(refused(why.into()));
        }
        size = min + (size - min) / 2 / MAP_ALIGN * MAP_ALIGN;
    }
    if unreserved(path) > 0 {
        fill_holes(&file, before);
    }
    // Never report a failed sync as `DiskError::Full`: a store may keep running after `Full`, but
    // must stop after a failed sync.
    let failed = |source| DiskError::Io { what: "sync", path: path.to_path_buf(), source };
    file.sync_all().map_err(failed)?;
    Ok(size)
}

/// Extends a file from `before` to `size` bytes. It preallocates only the new part, because XFS
/// needs free space for the whole requested range, even if parts of it are already allocated.
fn lengthen(file: &File, before: u64, size: u64) -> Result<(), Errno> {
    if size <= before {
        return Ok(());
    }
    match allocate(file, before, size - before) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => rustix::fs::ftruncate(file, size),
        other => other,
    }
}

/// Preallocates the holes of a sparse file, as far as the disk has space.
fn fill_holes(file: &File, length: u64) {
    let (mut at, mut chunk) = (0, CHUNK);
    // Giving up is safe: any remaining holes are subtracted from the free space that the store
    // reports.
    while at < length && chunk >= 4096 {
        match allocate(file, at, chunk.min(length - at)) {
            Ok(()) => at += chunk,
            // Retry with a smaller chunk: XFS needs free space for the whole chunk, even if parts
            // of it are already allocated.
            Err(_) => chunk /= 2,
        }
    }
}

fn allocate(file: &File, at: u64, length: u64) -> Result<(), Errno> {
    // On some file systems, suspending the process interrupts this call.
    retry_on_intr(|| rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), at, length))
}

/// Returns how many bytes a file of this length can grow, given the free disk space and the file
/// size limit. A file system that reports no size counts as unlimited.
pub(crate) fn growth_limit(path: &Path, length: u64) -> u64 {
    let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0);
    let disk = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    let limit = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
    disk.min(limit.saturating_sub(length))
}

/// Returns how many bytes of a file have no disk blocks, because it is sparse or compressed, or its
/// file system (such as ZFS) cannot preallocate.
fn unreserved(path: &Path) -> u64 {
    let about = fs::metadata(path);
    about.map_or(0, |about| about.len().saturating_sub(about.blocks().saturating_mul(512)))
}

fn length(path: &Path) -> Result<u64, DiskError> {
    let about = fs::metadata(path).map_err(|why| DiskError::io("inspect", path, why))?;
    Ok(about.len())
}

/// Renames `made` to `path`, which must not exist.
fn move_to(made: &Path, path: &Path) -> Result<(), DiskError> {
    let (here, flags) = (rustix::fs::CWD, rustix::fs::RenameFlags::NOREPLACE);
    match rustix::fs::renameat_with(here, made, here, path, flags) {
        Ok(()) => Ok(()),
        Err(rustix::io::Errno::EXIST) => Err(DiskError::Exists { path: path.to_path_buf() }),
        // This file system lacks `NOREPLACE`, so only the owner lock prevents a race.
        Err(rustix::io::Errno::INVAL | rustix::io::Errno::NOSYS) => {
            fs::rename(made, path).map_err(|why| DiskError::io("rename", made, why))
        }
        Err(why) => Err(DiskError::io("rename", made, why.into())),
    }
}

fn align_map_size(size: usize) -> usize {
    size.next_multiple_of(MAP_ALIGN)
}

fn damaged(path: &Path, what: String) -> DiskError {
    DiskError::Damaged { path: path.to_path_buf(), what }
}

fn engine_error(what: &'static str, path: &Path, why: heed::Error) -> DiskError {
    match why {
        heed::Error::Io(why) => DiskError::io(what, path, why),
        why => DiskError::Engine { what, path: PathBuf::from(path), source: Box::new(why) },
    }
}
