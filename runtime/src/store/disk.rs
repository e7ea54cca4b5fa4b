//! Making, opening and committing to the store of one actor.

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

use chainring_store::OrderedKey;
use heed::types::Bytes;
use heed::{CommitOrAbort, Database, Env, EnvFlags, EnvOpenOptions, WithoutTls};
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Resource, getrlimit};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::engine::{Batch, Engine, EngineError, Published, Tables};
use super::identity::{IDENTITY, Identity};
use super::lock::Directory;
use super::owner::own;
use super::pages::{self, ABOUT, Fault, Found, Look, RECORD, ROWS, Scrub, Unfinished};
use super::proof::{Newest, Record, Recorded, Sum};
use super::rows::{open, seal};
use super::table::Frame;
use super::{LmdbStore, Position, decode_key, decode_row};
use crate::disk::{Disk, DiskError};
use crate::filesystem::{self, Kind, overwrite_in_place, sync_names};
pub(crate) use write::AT_ONCE;
use write::apply;

/// The name that LMDB gives its file in a directory.
pub const DATA: &str = "data.mdb";
/// Where a store is made before it is one.
const UNFINISHED: &str = "init.tmp";

/// The version of what this module writes. Older stores are opened, and become this version with
/// their first commit, or when their journal is opened. Newer ones are refused.
pub const FORMAT: u32 = 5;
/// The version without a [`Record`] of each commit. (That of version 2 says nothing of a journal.)
const UNPROVED: u32 = 1;

/// The map grows by its own size, and by no more than this.
const LARGEST_STEP: usize = 1 << 30;
/// So many bytes of a map are kept free while the disk has room, or a quarter of a smaller map.
const AHEAD: u64 = 256 << 20;
/// Map sizes are multiples of this, and so of every page size in use.
const GRAIN: usize = 64 << 10;
/// LMDB's number of the commit that makes a store.
const FIRST_COMMIT: u64 = 1;
/// A store is large when its rows take more leaf pages than this.
const LARGE: u64 = 8 << 10;
/// Space for the holes of a file is reserved in pieces of this length.
const PIECE: u64 = 16 << 20;
/// How many commits can be looked at at the same time.
const MOST_SNAPSHOTS: u32 = 1024;

/// An actor's store on a disk: commits the [`LmdbStore`] that the actor saves.
///
/// A directory of its own holds it: `data.mdb`, LMDB's `lock.mdb`, `newest`, which says which
/// commit was the newest, and `owner.lock`. The process that has the store open keeps `data.mdb`
/// and `owner.lock` locked. The file `data.mdb` is always as long as LMDB's map, so that a
/// truncated one can be told; where the file system can, that room is reserved, so that a disk that
/// runs full is noticed when the map grows and not in the middle of a commit.
pub struct LmdbDisk<K, V> {
    engine: Arc<Engine>,
    published: Arc<Published>,
    identity: Identity,
    /// The cluster and the kind, where the store's record of them is still of an older format.
    outdated: Option<(u64, String)>,
    /// Of a store behind a journal: how much of that it contains.
    recorded: Option<Recorded>,
    /// All rows of the newest commit.
    sum: Sum,
    /// What says outside of the store which commit is its newest.
    newest: Newest,
    /// Invariant: has every commit that is newer than the oldest live snapshot.
    recent: VecDeque<Batch>,
    scrub: Scrub,
    /// Whether a commit failed. Then no other is tried.
    failed: bool,
    types: PhantomData<fn() -> (K, V)>,
}

/// How a store is made and opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LmdbOptions {
    /// The room that [`LmdbDisk::init`] gives a store. It grows by itself, so this is a matter of
    /// taste.
    pub map_size: usize,
    /// What [`LmdbDisk::open`] looks at before it trusts a store.
    pub check: Check,
}

/// What [`LmdbDisk::open`] looks at before it trusts a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// When every page must be whole, every row must fit its checksum, the first of each page must
    /// decode, and all of them must be those of the newest commit.
    Rows,
    /// When the file's length, its meta pages and identity are enough: takes no time. A damaged row
    /// stops the actor when it is read. Pages get no checksums, so a damaged one may hide a row or
    /// end the process. A store that has no record of its commits yet is read whole.
    Identity,
}

/// What a store takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LmdbStats {
    /// The number of rows.
    pub rows: u64,
    /// The length of the map, and of the file.
    pub map_bytes: u64,
    /// How much of the file has ever been used; pages in it that became free are used again.
    pub used_bytes: u64,
    /// How much of the file holds nothing: what was never used, and what became free.
    pub free_bytes: u64,
    /// The number of commits that this process can still read: the newest, and those under older
    /// handles.
    pub snapshots: usize,
}

impl<K, V> LmdbDisk<K, V> {
    /// Which store this is.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Sets how many bytes a second the scrub reads: 1 MiB by default, and 0 turns it off.
    ///
    /// The scrub goes through all rows again and again, a part in each call of
    /// [`tend`](Disk::tend), and verifies their checksums and those of their pages. Where it finds
    /// damage, `tend` returns [`DiskError::Damaged`]. A pass begins every five seconds at most.
    pub fn set_scrub_rate(&mut self, bytes_per_second: u64) {
        self.scrub.rate = bytes_per_second;
    }

    /// Verifies all rows of the newest commit and their pages, at once.
    pub fn scrub(&mut self) -> Result<(), DiskError> {
        self.has_not_failed("read")?;
        Scrub::all(&self.engine.newest()).map_err(|fault| unusable(self.path(), fault))
    }

    /// An error after a commit has failed, which may have left the store without a map.
    fn has_not_failed(&self, what: &'static str) -> Result<(), DiskError> {
        let source = "an earlier commit failed, and what the disk holds now is unknown";
        let failed = || DiskError::Engine { what, path: self.path().into(), source: source.into() };
        if self.failed { Err(failed()) } else { Ok(()) }
    }

    /// Where its file is.
    pub(crate) fn path(&self) -> &Path {
        &self.engine.path
    }

    /// How much of its journal it contains; `None` for a store that has none.
    pub(crate) fn recorded(&self) -> Option<Recorded> {
        self.recorded
    }

    /// What its handles look at.
    pub(crate) fn published(&self) -> Arc<Published> {
        Arc::clone(&self.published)
    }
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbDisk<K, V> {
    /// Makes the store of a new actor: `fill` writes what it holds at first.
    ///
    /// `cluster` and `kind` (what the actor is there for) say whose it is; [`open`](Self::open)
    /// must name the same. Identity and content are one synced transaction, in a directory aside;
    /// the finished file is moved to its place, and the directories are synced. So after a crash at
    /// any moment there is a complete store or none.
    ///
    /// Refuses, and leaves everything as it is, if there is a store already.
    pub fn init(
        dir: &Path,
        cluster: u64,
        kind: &str,
        options: LmdbOptions,
        fill: impl FnOnce(&mut LmdbStore<K, V>),
    ) -> Result<Identity, DiskError> {
        fs::create_dir_all(dir).map_err(|why| DiskError::io("create", dir, why))?;
        let _owner = own(dir)?;
        let (path, unfinished) = (dir.join(DATA), dir.join(UNFINISHED));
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
        // The map must take the whole first content. LMDB's overhead is far below the factor of
        // four.
        let content = first.dump().map(|(key, row)| key.len() + row.len() + 64);
        let size = grain(options.map_size.max(4 * content.sum::<usize>()));
        let id =
            Identity::draw().map_err(|why| DiskError::io("generate an identity for", dir, why))?;
        {
            let env = environment(&unfinished, Some(size))?;
            make(&env, &first, About { id, cluster, kind })
                .map_err(|why| engine_error("write", &made, why))?;
        }
        reserve(&made, size, size)?;
        Newest::make(dir, id, FIRST_COMMIT)?;
        move_to(&made, &path)?;
        fs::remove_dir_all(&unfinished).map_err(|why| DiskError::io("remove", &unfinished, why))?;
        sync_names(dir)?;
        Ok(id)
    }

    /// Opens the store that [`init`](Self::init) made for this `cluster` and `kind`.
    ///
    /// Refuses, with a sentence that says what to do, when the file is missing, empty, shorter than
    /// its own header says, or no LMDB file; when its making was never finished; when it belongs to
    /// another cluster, kind or version; when another process (or another `LmdbDisk` or a handle in
    /// this one) has it open; when it is older than what it had committed; and, with
    /// [`Check::Rows`], when a page or a row is damaged, or the rows are not those of the newest
    /// commit. All this is read from the file before LMDB maps it, since a page that is damaged or
    /// not there would end the process. The modules `pages` and `proof` say what is looked at, and
    /// what is not caught.
    pub fn open(
        dir: &Path,
        cluster: u64,
        kind: &str,
        options: LmdbOptions,
    ) -> Result<Self, DiskError> {
        let path = find(dir)?;
        let owner = own(dir)?.and_data(&path)?;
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
        sync_names(dir)?;
        let newest = Newest::open(dir, seen.identity, seen.commit)?;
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
            // A copy, cut after the last page in use.
            reserve(&path, map_size, map_size)?;
        }
        let tables =
            tables(&env).map_err(|why| engine_error("read", &path, why))?.ok_or_else(|| {
                damaged(&path, "it is an LMDB file, but not a Chainring store".to_string())
            })?;
        let engine = Engine::new(env, tables, path.clone(), owner, seen.checksums.as_deref());
        let engine = engine.map_err(|why| refusal("read", &path, why))?;
        let base = engine
            .snapshot(Position::default(), Vec::new())
            .map_err(|why| engine_error("read", &engine.path, why))?;
        Ok(LmdbDisk {
            engine,
            published: Arc::new(Published::new(base)),
            identity: seen.identity,
            outdated: (seen.format < FORMAT).then(|| (cluster, kind.to_string())),
            recorded: seen.recorded,
            sum: seen.sum,
            newest,
            recent: VecDeque::new(),
            scrub: Scrub::new(),
            failed: false,
            types: PhantomData,
        })
    }

    /// A handle on the newest commit.
    pub fn store(&self) -> LmdbStore<K, V> {
        LmdbStore::on_disk(Arc::clone(&self.published))
    }

    /// What the store takes.
    pub fn stats(&self) -> Result<LmdbStats, DiskError> {
        let newest = self.engine.newest();
        let (map_bytes, used_bytes, taken) = newest.sizes();
        Ok(LmdbStats {
            rows: newest.entries(),
            map_bytes,
            used_bytes,
            // The other tables have a few pages.
            free_bytes: map_bytes.saturating_sub(taken),
            snapshots: self.engine.live().len(),
        })
    }

    /// An error for a store behind a journal.
    fn is_alone(&self) -> Result<(), DiskError> {
        let what = "its newest writes are in its node's journal. Open them together";
        let refused = || DiskError::Foreign { path: self.path().into(), what: what.into() };
        self.recorded.map_or(Ok(()), |_| Err(refused()))
    }

    fn try_commit(&mut self, save: LmdbStore<K, V>) -> Result<(), DiskError> {
        let committed = self.published.newest().at;
        save.follows(&self.published, committed)?;
        if save.position == committed {
            return Ok(());
        }
        self.advance(save, None, |_| AT_ONCE, drop)
    }

    /// Says in the store which journal it is behind, and that it is of this format, unless it says
    /// both. The journal may take rows that an older program cannot read only after that.
    pub(crate) fn mark(&mut self, journal: u128) -> Result<(), DiskError> {
        if self.recorded.is_some() && self.outdated.is_none() {
            return Ok(());
        }
        let recorded = self.recorded.unwrap_or(Recorded { journal, record: 0 });
        self.advance(self.store(), Some(recorded), |_| AT_ONCE, drop)
    }

    /// Whether it has so many pages that most writes change one of their own.
    pub(crate) fn is_large(&self) -> bool {
        self.engine.newest().leaves() > LARGE
    }

    /// Makes the map larger before it is full, by half of what the disk has left at most. So
    /// deletes, and what actors note of them, find room when others have filled the disk. Returns
    /// the length of the map, and how many more bytes the store can take.
    pub(crate) fn look_ahead(&self) -> Result<(u64, u64), DiskError> {
        self.keep_free(0)
    }

    /// The same for a commit to come, which takes so many bytes.
    fn keep_free(&self, needed: u64) -> Result<(u64, u64), DiskError> {
        let LmdbStats { map_bytes, used_bytes, free_bytes, .. } = self.stats()?;
        let (path, ahead) = (&self.engine.path, AHEAD.min(map_bytes / 4) + needed);
        // A map that grew and had no commit then is as short as before at the next start. The file
        // has kept its room.
        let length = length(path).unwrap_or(map_bytes);
        let kept = length.saturating_sub(map_bytes);
        let mut disk = room_behind(path, length).saturating_add(kept);
        // The disk still has what the file system has not reserved: it counts once.
        let holes = unreserved(path).min(free_bytes + kept);
        if free_bytes < ahead && disk >= ahead {
            match self.grow((disk / 2).min(LARGEST_STEP as u64) as usize) {
                // A quota, of which the file system tells nothing.
                Err(DiskError::Full { .. }) => disk = 0,
                // What the map has now the disk has no more, and the sum is the same.
                grown => grown?,
            }
        }
        let room = disk.saturating_add(free_bytes).saturating_sub(holes);
        // A large row needs adjacent pages, so a quarter of the reported space must be contiguous.
        let mut contiguous = disk.saturating_add(map_bytes.saturating_sub(used_bytes));
        if contiguous < room / 4 {
            let runs = self.engine.newest().bytes_in_free_runs();
            contiguous += runs.map_err(|fault| unusable(path, fault))?;
        }
        Ok((map_bytes, room.min(contiguous.saturating_mul(4))))
    }

    /// Makes the map larger, by its own size or `most`, and by less where the disk has less room.
    /// The module's documentation says why no handle can tell.
    fn grow(&self, most: usize) -> Result<(), DiskError> {
        let Engine { env, path, .. } = &*self.engine;
        let now = env.info().map_size;
        let size = grain(now.saturating_add(now.min(most)));
        let size = reserve(path, grain(now + 1), size)?;
        tracing::info!(path = %path.display(), from = now, to = size, "enlarging the store's memory map");
        self.engine
            .remap(size, &self.recent)
            .map_err(|why| refusal("enlarge the map of", path, why))
    }
}

impl<K, V> Disk for LmdbDisk<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    type Storage = LmdbStore<K, V>;

    /// Always a store: one that was initialised with nothing in it is an empty one. A store behind
    /// a journal is refused, as its newest writes may be there alone:
    /// [`Journal`](crate::journal::Journal) is its disk.
    fn load(&mut self) -> Result<Option<LmdbStore<K, V>>, DiskError> {
        self.is_alone().map(|()| Some(self.store()))
    }

    fn commit(&mut self, save: LmdbStore<K, V>) -> Result<(), DiskError> {
        self.has_not_failed("write to")?;
        let result = self.is_alone().and_then(|()| self.try_commit(save));
        self.failed = result.is_err();
        result
    }

    /// Looks whether the file is still at its place, and syncs what says which commit is the
    /// newest. Goes on with the [scrub](LmdbDisk::set_scrub_rate).
    fn tend(&mut self) -> Result<(), DiskError> {
        self.newest.settle();
        self.forget();
        self.engine.is_at_its_place()?;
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
    /// 64 MiB to begin with, and every row checked.
    fn default() -> Self {
        LmdbOptions { map_size: 64 << 20, check: Check::Rows }
    }
}

/// The record that says what a store is: format (4 bytes), identity (16), cluster (8), kind
/// (UTF-8), and a checksum.
struct About<'a> {
    id: Identity,
    cluster: u64,
    kind: &'a str,
}

impl<'a> About<'a> {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = FORMAT.to_le_bytes().to_vec();
        bytes.extend(self.id.0.to_le_bytes());
        bytes.extend(self.cluster.to_le_bytes());
        bytes.extend(self.kind.as_bytes());
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        bytes
    }

    /// The format of the record, and what it says if it is of this format and whole.
    fn from_bytes(bytes: &'a [u8]) -> Option<(u32, Option<Self>)> {
        let (format, _) = bytes.split_first_chunk()?;
        Some((u32::from_le_bytes(*format), Self::body(bytes)))
    }

    fn body(bytes: &'a [u8]) -> Option<Self> {
        let (bytes, crc) = bytes.split_last_chunk()?;
        if crc32fast::hash(bytes) != u32::from_le_bytes(*crc) {
            return None;
        }
        let (id, bytes) = bytes.get(4..)?.split_first_chunk()?;
        let (cluster, kind) = bytes.split_first_chunk()?;
        Some(About {
            id: Identity(u128::from_le_bytes(*id)),
            cluster: u64::from_le_bytes(*cluster),
            kind: str::from_utf8(kind).ok()?,
        })
    }
}

/// The file of the store that is in a directory.
fn find(dir: &Path) -> Result<PathBuf, DiskError> {
    let path = dir.join(DATA);
    match path.try_exists() {
        Ok(true) => Ok(path),
        Ok(false) => Err(DiskError::Missing { path }),
        Err(why) => Err(DiskError::io("inspect", &path, why)),
    }
}

/// Whose store is in a directory: the cluster and the kind that [`LmdbDisk::init`] was given, for
/// [`LmdbDisk::open`] where nothing else says them.
///
/// Refuses what `open` refuses before it compares them.
pub fn whose(dir: &Path) -> Result<(u64, String), DiskError> {
    let path = find(dir)?;
    let owner = own(dir)?.and_data(&path)?;
    let found = pages::examine(owner.data(), Look::Identity);
    let found = found.map_err(|fault| unusable(&path, fault))?;
    match found.identity.as_deref().and_then(About::from_bytes) {
        Some((_, Some(about))) => Ok((about.cluster, about.kind.to_string())),
        _ => Err(unidentified(&path)),
    }
}

/// What [`inspect`] found in a file that is good.
struct Seen {
    identity: Identity,
    commit: u64,
    sum: Sum,
    format: u32,
    recorded: Option<Recorded>,
    checksums: Option<Vec<u32>>,
    unfinished: Option<Unfinished>,
}

/// Reads the file as LMDB will, and checks what LMDB takes on trust, and whose store it is.
fn inspect<K: OrderedKey, V: DeserializeOwned>(
    path: &Path,
    file: &File,
    cluster: u64,
    kind: &str,
    check: Check,
) -> Result<Seen, DiskError> {
    // What fits its checksum is what this program wrote. Whether it was of the same types is seen
    // in one row of each page.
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
    let looked = pages::examine(file, Look::Identity).map_err(failed)?;
    let (identity, format) = check_about(path, &looked, cluster, kind)?;
    let unproved = format == UNPROVED;
    looked.verify(identity.0, unproved, false).map_err(|what| damaged(path, what))?;
    let record = looked.record(identity.0);
    let mut sum = record.map(|record| record.sum);
    let (mut checksums, mut unfinished) = (None, None);
    if check == Check::Rows || sum.is_none() || looked.unfinished.is_some() {
        let found = pages::examine(file, Look::All(&row)).map_err(failed)?;
        found.verify(identity.0, unproved, true).map_err(|what| damaged(path, what))?;
        (sum, checksums, unfinished) = (Some(found.sum), found.checksums, found.unfinished);
    }
    let recorded = record.and_then(|record| record.recorded);
    let (commit, sum) = (looked.commit, sum.unwrap_or_default());
    Ok(Seen { identity, commit, sum, format, recorded, checksums, unfinished })
}

fn check_about(
    path: &Path,
    found: &Found,
    cluster: u64,
    kind: &str,
) -> Result<(Identity, u32), DiskError> {
    let foreign = |what| DiskError::Foreign { path: path.to_path_buf(), what };
    match found.identity.as_deref().and_then(About::from_bytes) {
        Some((UNPROVED..=FORMAT, Some(about))) if about.cluster != cluster => {
            Err(foreign(format!(
                "it belongs to cluster {}, and this is cluster {cluster}. Check which directory this node was given",
                about.cluster
            )))
        }
        Some((UNPROVED..=FORMAT, Some(about))) if about.kind != kind => Err(foreign(format!(
            "it belongs to a {}, and this is a {kind}. Check which directory this actor was given",
            about.kind
        ))),
        Some((format @ UNPROVED..=FORMAT, Some(about))) => Ok((about.id, format)),
        // The checksum tells a version that is to come from a damaged number.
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

fn refusal(what: &'static str, path: &Path, why: EngineError) -> DiskError {
    match why {
        EngineError::Lmdb(why) => engine_error(what, path, why),
        EngineError::Pages(fault) => unusable(path, fault),
    }
}

/// Opens an LMDB environment with full sync: `size` for a new one, `None` for the size that the
/// file says.
fn environment(dir: &Path, size: Option<usize>) -> Result<Env<WithoutTls>, DiskError> {
    let mut options = EnvOpenOptions::new().read_txn_without_tls();
    options.max_dbs(2).max_readers(MOST_SNAPSHOTS);
    if let Some(size) = size {
        options.map_size(size);
    }
    let directory = Directory::of(dir)?;
    // SAFETY: the map is undefined if another process changes the file under it. The process with
    // the lock on the owner file, as the caller does, is the only process that opens it; this
    // module writes to it through LMDB alone, and lengthens it, which touches no mapped page. No
    // flag that LMDB calls unsafe is set. (With read-ahead, one cold read takes megabytes.)
    #[allow(unsafe_code)]
    let env = unsafe { options.flags(EnvFlags::NO_READ_AHEAD).open(directory.path()) };
    env.map_err(|why| engine_error("open", dir, why))
}

/// The tables of a store, if this is one.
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
    about: About<'_>,
) -> heed::Result<()> {
    env.create_databases_and_commit(env.write_txn()?, |opener, txn| {
        let rows: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some(ROWS))?;
        let table: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some(ABOUT))?;
        let main: Database<'_, Bytes, Bytes> = opener.create_database(txn, None)?;
        let mut sum = Sum::default();
        for (key, row) in first.dump() {
            let seal = seal(&key, Some(&row));
            sum.add(&key, row.len(), seal);
            apply(txn, rows, &[Frame { key: &key, row: Some(&row), seal }])?;
        }
        table.put(txn, IDENTITY, &about.to_bytes())?;
        let (commit, map_size) = (txn.id() as u64, env.info().map_size as u64);
        let record = Record { commit, map_size, sum, recorded: None };
        main.put(txn, RECORD, &record.to_bytes(about.id.0))?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(()))
    })?;
    Ok(())
}

/// Makes the file `most` bytes long, durably, and reserves room for them where the file system can.
/// Where there is not so much, the file gets less, but `least` bytes. Returns its length.
fn reserve(path: &Path, least: usize, most: usize) -> Result<usize, DiskError> {
    let refused = |why| DiskError::io("reserve space for", path, why);
    let file = OpenOptions::new().write(true).open(path).map_err(refused)?;
    let (before, mut size) = (length(path)?, most);
    while let Err(why) = lengthen(&file, before, size as u64) {
        // What the file got before the room ended is for others, too.
        file.set_len(before).map_err(refused)?;
        if size <= least || !matches!(why, Errno::NOSPC | Errno::DQUOT | Errno::FBIG) {
            return Err(refused(why.into()));
        }
        size = least + (size - least) / 2 / GRAIN * GRAIN;
    }
    if unreserved(path) > 0 {
        fill_holes(&file, before);
    }
    // A store may go on without more room, and not after this: so it is no want of room, whatever
    // the system says.
    let failed = |source| DiskError::Io { what: "sync", path: path.to_path_buf(), source };
    file.sync_all().map_err(failed)?;
    Ok(size)
}

/// Makes a file of `before` bytes longer, and reserves room for the new ones. Only for those: XFS
/// wants as much free space as it is asked for, whatever the file has of that already.
fn lengthen(file: &File, before: u64, size: u64) -> Result<(), Errno> {
    if size <= before {
        return Ok(());
    }
    match allocate(file, before, size - before) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => rustix::fs::ftruncate(file, size),
        other => other,
    }
}

/// Reserves room for the holes of a file that was copied with some, as far as there is any.
fn fill_holes(file: &File, length: u64) {
    let mut pieces = (0..length).step_by(PIECE as usize);
    // Holes that stay are counted where the room of a store is.
    let _ = pieces.try_for_each(|at| allocate(file, at, PIECE.min(length - at)));
}

fn allocate(file: &File, at: u64, length: u64) -> Result<(), Errno> {
    // On some file systems a process that is stopped meanwhile is interrupted.
    retry_on_intr(|| rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), at, length))
}

/// How many bytes a file of this length can grow by, as far as its file system and the limits of
/// this process tell. One that tells nothing has room until it has none.
fn room_behind(path: &Path, length: u64) -> u64 {
    let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0);
    let disk = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    let limit = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
    disk.min(limit.saturating_sub(length))
}

/// For how many bytes of a file its file system has reserved no room: those that were never
/// written, where it cannot reserve any, as ZFS, or where the file was copied with holes; and what
/// it saves by compression.
fn unreserved(path: &Path) -> u64 {
    let about = fs::metadata(path);
    about.map_or(0, |about| about.len().saturating_sub(about.blocks().saturating_mul(512)))
}

fn length(path: &Path) -> Result<u64, DiskError> {
    let about = fs::metadata(path).map_err(|why| DiskError::io("inspect", path, why))?;
    Ok(about.len())
}

/// Moves a finished file to its place, where none may be.
fn move_to(made: &Path, path: &Path) -> Result<(), DiskError> {
    let (here, flags) = (rustix::fs::CWD, rustix::fs::RenameFlags::NOREPLACE);
    match rustix::fs::renameat_with(here, made, here, path, flags) {
        Ok(()) => Ok(()),
        Err(rustix::io::Errno::EXIST) => Err(DiskError::Exists { path: path.to_path_buf() }),
        // Not every file system can; the lock on the directory's owner file is what remains.
        Err(rustix::io::Errno::INVAL | rustix::io::Errno::NOSYS) => {
            fs::rename(made, path).map_err(|why| DiskError::io("rename", made, why))
        }
        Err(why) => Err(DiskError::io("rename", made, why.into())),
    }
}

fn grain(size: usize) -> usize {
    size.next_multiple_of(GRAIN)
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
