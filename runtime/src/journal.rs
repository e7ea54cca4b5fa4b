//! A node's write-ahead journal: one sync makes the saves of all its actors durable.
//!
//! An LMDB commit writes some twenty pages and waits for the disk twice, for each store.
//! [`Journal`] puts the new writes of all saves into **one record** of a preallocated file, and
//! waits once. A background thread later *checkpoints* the writes: it applies them to LMDB in bulk.
//!
//! Until the checkpoint, actors read those writes from memory ([`store`](crate::store)).
//!
//! # Two alternating files
//!
//! The journal has two fixed-length files (module `file`). When a record does not fit, the journal
//! rotates to the other file, checkpoints the full file, and recycles it. So no commit has to
//! allocate disk space. Files grow when they are recycled, if they fill within seconds or a store
//! is large (module `plan`). A save that fits in neither file bypasses the journal: its commit
//! waits for a checkpoint of the earlier saves, and then for its own, which is one
//! LMDB transaction. So a save of any size is durable whole or not at all. Beside a large store
//! that wait is long, so a large record first tries to extend the active file.
//!
//! # A value is written once
//!
//! A replica saves a value in its log, and again in a row when it commits. The later record can
//! refer to the earlier one's bytes (module `part`), but only within one file. After a rotation
//! the value is written again, so each file can be replayed without the other.
//!
//! # When stores are slower than the journal
//!
//! In a large store nearly every write changes a different page, so clients can outrun the
//! checkpoint. Waiting only at file rotation would stall them for seconds. So while the active file
//! is ahead of the checkpoint (module `pressure`), a node holds its clients' writes back. In any
//! other program the commits wait.
//!
//! A journal file also counts as full once it holds a maximum number of writes, however short they
//! are. That bounds the memory needed to index the writes, and the number of pages that a
//! checkpoint copies. The maximum is lower when a large store has little free space.
//!
//! # Recovery
//!
//! Each LMDB commit stores its journal position (`JournalPosition`). At startup, recovery replays
//! the later records into memory, up to the first torn one, which was never acknowledged. A record
//! is written only after its predecessor is durable, so a valid record *after* a torn one means
//! damage, and the journal is refused.
//!
//! The headers and the last record are rewritten and synced, because a failed sync may have left
//! them only in the page cache.
//!
//! # Matching a journal with its stores
//!
//! The first record of each file lists the stores and, for each store, the last record before this
//! file that wrote to it. Opening fails
//!
//! - when the journal and the stores do not belong together;
//! - when a store lacks records that the journal does not have any more: it is an older copy;
//! - when a store is ahead of the journal, which is then an older copy or truncated. The file
//!   `newest` detects this for records that have not been checkpointed. It is written after each
//!   record without a sync, so it covers killed processes, but may miss the last seconds before a
//!   power cut.
//!
//! A store without a journal is attached to the journal when it is first opened together with the
//! other stores. New stores may be appended to the list; the next record then starts a file that
//! lists them too.
//!
//! # Errors
//!
//! A journal error is fatal: nothing is retried, and no message of that commit or a later one is
//! sent. A checkpoint error is fatal too, even if the journal has space left. All acknowledged
//! writes are in the journal, and the next start recovers them.

mod activity;
mod checkpoint;
mod direct;
mod file;
mod part;
pub(crate) mod plan;
mod pressure;
mod recovery;
mod slices;
pub(crate) mod store_list;

pub use activity::Activity;
pub use pressure::Pressure;

use std::fmt;
use std::iter::once;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::compat::Room;
use crate::disk::{DiskError, Disks};
use crate::store::{FORMAT, Identity, LmdbDisk, LmdbStore};
use crate::store::{NewestFile, Originals, Position, Published};
use checkpoint::{Checkpointer, InactiveFile, Save, Shared};
#[doc(hidden)]
pub use file::delay_syncs;
use file::{BLOCK, JournalFile, RECORD_HEADER};
use part::NewPart;
use plan::{Demand, Plan};
pub use recovery::stores_of;
use slices::Copied;

/// Minimum size of a journal file. It leaves space for the first record to list a few thousand
/// stores.
const MIN_FILE_SIZE: usize = 64 << 10;
/// Length above which a record is written in pieces, unless the journal's files are short.
const LONG_RECORD: usize = 4 << 20;
/// Length from which a record extends the active file rather than wait for a long checkpoint.
const EXTENDING_RECORD: usize = 512 << 10;
/// How often a commit that waits for a checkpoint's progress looks again.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// File sizes and checkpoint interval of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalOptions {
    /// Initial length of each of the two files, in bytes.
    pub least: usize,
    /// Maximum length of each of the two journal files, in bytes. Recovery replays at most twice
    /// this amount, which also roughly bounds the writes held in memory. Each LMDB transaction of a
    /// checkpoint modifies pages totalling up to a quarter of this length.
    pub most: usize,
    /// Maximum time that a journaled write waits before a checkpoint starts applying it to LMDB.
    pub lag: Duration,
}

impl Default for JournalOptions {
    /// Uses files of 1 to 32 MiB, and a checkpoint lag of four seconds.
    fn default() -> Self {
        JournalOptions { least: 1 << 20, most: 32 << 20, lag: Duration::from_secs(4) }
    }
}

impl JournalOptions {
    fn in_blocks(self) -> Self {
        let least = self.least.max(MIN_FILE_SIZE).next_multiple_of(BLOCK);
        JournalOptions { least, most: self.most.max(least).next_multiple_of(BLOCK), ..self }
    }
}

/// A node's stores with their write-ahead journal. It serves as a driver's [`Disks`].
pub struct Journal<K, V> {
    /// The file that receives new records.
    file: JournalFile,
    /// The number of the last record.
    number: u64,
    stores: Vec<StoreState<K, V>>,
    newest: NewestFile,
    /// Buffer for the record being written, including its header.
    record: Vec<u8>,
    /// Whether commits wait under [`Pressure`], because the owner does not heed it.
    throttles: bool,
    /// The number of the last record at the last maintenance.
    tended: u64,
    shared: Arc<Shared<K, V>>,
    checkpointer: Option<JoinHandle<()>>,
    /// Whether a commit has failed. All later commits are then refused.
    failed: bool,
    /// Whether a store was added that the first record of the active journal file does not list
    /// yet.
    has_unlisted_store: bool,
    pending: Arc<store_list::Pending<K, V>>,
    length: Length,
    room: FreeSpace,
    upgrade: Upgrade,
    /// The oldest format among the stores.
    format: u32,
}

/// The store format from which records may refer to values in earlier ones.
const REFERRING_FORMAT: u32 = 7;

/// A switch that raises the [format](FORMAT) of a journal's stores. That is durable before any
/// later save, and cannot be undone.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Upgrade(Arc<AtomicU32>);

impl Upgrade {
    /// Asks for the newest format.
    pub fn request(&self) {
        self.request_format(FORMAT);
    }

    /// Asks for a format that an earlier release may have too.
    pub fn request_format(&self, format: u32) {
        self.0.fetch_max(format.min(FORMAT), Ordering::Release);
    }
}

/// A live view of a journal's id and its count of durable records.
#[derive(Clone, Debug)]
pub struct Length {
    journal: Identity,
    records: Arc<AtomicU64>,
}

impl Length {
    /// Returns the journal's id.
    pub fn journal(&self) -> Identity {
        self.journal
    }

    /// Returns the number of the newest record.
    pub fn records(&self) -> u64 {
        self.records.load(Ordering::Acquire)
    }
}

/// A live view of the space left for a journal's stores, refreshed twice a second between
/// checkpoints.
///
/// A node's `room_bytes` is the free space in the store and on its disk, but at most four times the
/// contiguous part, because a large row needs adjacent pages. That part is the disk's free space,
/// the unused end of the file, and runs of at least 8 MiB of freed pages.
#[derive(Clone, Debug)]
pub struct FreeSpace(Arc<AtomicU64>);

impl FreeSpace {
    /// Returns the free bytes inside the largest store's file plus the free bytes on its disk.
    /// Journaled writes that have not been checkpointed yet will use some of this space.
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The journal's state for one store.
struct StoreState<K, V> {
    identity: Identity,
    published: Arc<Published>,
    /// The store's contents as recovered at startup; `None` after the store's first commit.
    left: Option<LmdbStore<K, V>>,
    /// The store's position (write count and digest) at its last journaled save.
    at: Position,
    /// Number of the last record that wrote to this store.
    record: u64,
    /// The store's write count when the journal last rotated to a new file.
    switched: u64,
}

impl<K, V> Journal<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Opens the journal in `dir`, or creates it if none of the stores has ever had a journal.
    /// `stores` must always be in the same order.
    ///
    /// Fails if the journal is damaged or does not match the stores. The error says how to recover.
    pub fn open(
        dir: &Path,
        stores: Vec<LmdbDisk<K, V>>,
        options: JournalOptions,
    ) -> Result<Self, DiskError> {
        Self::open_within(dir, stores, &[], options, None)
    }

    /// Works like [`open`](Self::open). With `memory`, the checkpoints of a large or busy store
    /// outgrow the `options` within so many bytes, and the caller must heed the [`Pressure`]. The
    /// journal forgets the `retired` stores, which must be its last ones.
    #[doc(hidden)]
    pub fn open_within(
        dir: &Path,
        stores: Vec<LmdbDisk<K, V>>,
        retired: &[Identity],
        options: JournalOptions,
        memory: Option<usize>,
    ) -> Result<Self, DiskError> {
        let options = options.in_blocks();
        let recovery::Started { file, other, number, states, stores, journal, has_unlisted_store } =
            recovery::start(dir, stores, retired, options)?;
        let newest = NewestFile::open(dir, Identity(journal), number)?;
        let lacked = states.iter().map(|index| {
            let store = index.left.clone().filter(|store| store.stamp() > 0)?;
            Some(Save { store, record: index.record, at_once: false })
        });
        let is_other_full = matches!(other, InactiveFile::Full(_));
        let format = stores.iter().map(LmdbDisk::marked_format).min().unwrap_or(0);
        let shared = Shared::new(dir.to_path_buf(), lacked.collect(), number, other);
        let shared = Arc::new(shared);
        let switched = Instant::now();
        let (room, submitted) = (FreeSpace(Arc::default()), Arc::clone(&shared));
        let mut checkpointer = Checkpointer {
            stores,
            shared: submitted,
            journal,
            options,
            switched,
            inherited_files: 1 + u8::from(is_other_full),
            room: room.clone(),
            memory: memory.unwrap_or(0),
            demand: Demand::default(),
            copied: Copied::FIRST.into(),
        };
        checkpointer.grow_ahead()?;
        if is_other_full {
            let plan = shared.plan();
            shared.activity.pressure().begin(file.share(), plan.is_large);
        }
        let checkpointer = thread::Builder::new()
            .name("stores".to_string())
            .spawn(move || checkpointer.run())
            .map_err(|why| DiskError::io("start a thread for", dir, why))?;
        Ok(Journal {
            file,
            number,
            stores: states,
            newest,
            record: Vec::new(),
            throttles: memory.is_none(),
            tended: number,
            shared,
            checkpointer: Some(checkpointer),
            failed: false,
            has_unlisted_store,
            pending: Arc::default(),
            length: Length { journal: Identity(journal), records: Arc::new(number.into()) },
            room,
            upgrade: Upgrade::default(),
            format,
        })
    }

    /// Returns the contents of a stopped node's store, including its writes in the journal in
    /// `dir`. Writes nothing, and needs none of the node's other stores.
    ///
    /// Applies the same checks as [`open`](Self::open).
    pub fn look(dir: &Path, store: &LmdbDisk<K, V>) -> Result<LmdbStore<K, V>, DiskError> {
        recovery::look(dir, store)
    }

    /// Reads the ids of the stores that the journal in `dir` lists.
    pub fn stores(dir: &Path) -> Result<Vec<Identity>, DiskError> {
        recovery::stores(dir)
    }

    /// Returns a live view of the journal's record count.
    pub fn length(&self) -> Length {
        self.length.clone()
    }

    /// Returns a live view of the stores' free space.
    pub fn room(&self) -> FreeSpace {
        self.room.clone()
    }

    /// Returns a live view of what the journal is doing.
    #[doc(hidden)]
    pub fn activity(&self) -> Activity {
        self.shared.activity.clone()
    }

    /// Returns the switch that raises the stores' format.
    #[doc(hidden)]
    pub fn upgrade(&self) -> Upgrade {
        self.upgrade.clone()
    }

    fn upgrade_if_requested(&mut self) -> Result<(), DiskError> {
        let format = self.upgrade.0.load(Ordering::Acquire);
        if self.format < format {
            self.shared.upgrade(format)?;
            self.format = format;
        }
        Ok(())
    }

    fn try_commit(&mut self, saves: &mut Vec<(usize, LmdbStore<K, V>)>) -> Result<(), DiskError> {
        self.shared.check_running()?;
        self.change_stores()?;
        self.upgrade_if_requested()?;
        for (index, save) in saves.iter() {
            let StoreState { published, at, .. } = &self.stores[*index];
            save.check_descent(published, *at)?;
        }
        saves.retain(|(index, save)| save.position() != self.stores[*index].at);
        if saves.is_empty() {
            return Ok(());
        }
        let new = saves.iter().map(|(index, save)| save.bytes_since(self.stores[*index].at.stamp));
        let bytes = new.sum();
        while self.throttles && self.shared.activity.pressure().is_on() {
            self.shared.check_running()?;
            thread::sleep(POLL_INTERVAL);
        }
        self.activity().during(bytes, || self.make_durable(saves, bytes))
    }

    fn make_durable(
        &mut self,
        saves: &mut Vec<(usize, LmdbStore<K, V>)>,
        bytes: usize,
    ) -> Result<(), DiskError> {
        let plan = self.shared.plan();
        let is_recorded = self.write(saves, bytes, plan)?;
        if !is_recorded {
            // Otherwise all earlier writes would join this transaction, with their pages in memory.
            self.shared.flush()?;
        }
        self.note_record()?;
        let record = self.number;
        for (index, save) in saves.iter() {
            let index = &mut self.stores[*index];
            (index.at, index.record, index.left) = (save.position(), record, None);
        }
        let saves = saves.drain(..);
        let saves =
            saves.map(|(index, store)| (index, Save { store, record, at_once: !is_recorded }));
        self.shared.submit(saves, bytes);
        self.shared.filled(self.share(plan));
        if is_recorded { Ok(()) } else { self.shared.flush() }
    }

    /// Publishes the number of the record that was just written.
    fn note_record(&mut self) -> Result<(), DiskError> {
        // A write to a file that has been removed is not durable.
        self.file.check_not_moved()?;
        self.newest.note(self.number);
        self.length.records.store(self.number, Ordering::Release);
        Ok(())
    }

    /// Returns how full the active journal file is, by its bytes or by its number of writes.
    fn share(&self, plan: Plan) -> f64 {
        let writes = self.stores.iter().map(|index| index.at.stamp - index.switched);
        self.file.share().max(writes.sum::<u64>() as f64 / plan.writes as f64)
    }

    /// Appends the saves' new writes as one record, rotating to the other journal file if needed.
    /// Returns `false` if the writes, which have so many `bytes`, fit in neither file.
    fn write(
        &mut self,
        saves: &[(usize, LmdbStore<K, V>)],
        bytes: usize,
        plan: Plan,
    ) -> Result<bool, DiskError> {
        // References only shorten a record.
        let length = RECORD_HEADER + saves.len() * part::HEADER + bytes;
        self.record.clear();
        let long = LONG_RECORD.min(plan.bytes / 8);
        // Start at an aligned address, so that a direct write needs no copy.
        self.record.reserve(length.min(long) + 3 * BLOCK);
        let start = self.record.as_ptr().addr().wrapping_neg() % BLOCK;
        self.record.resize(start + RECORD_HEADER, 0);
        let mut full = None;
        // A large record must also leave space for the small ones after it.
        if length >= EXTENDING_RECORD
            && !self.file.fits(2 * length)
            && !self.shared.next_fits(length)
        {
            self.file.extend(length, plan.extended)?;
        }
        // A file that is longer than planned ends early only if that takes no wait.
        let ends_early = self.file.used() >= plan.bytes && self.shared.next_fits(length);
        if !self.file.fits(length)
            || self.share(plan) >= 1.0
            || ends_early
            || self.has_unlisted_store
        {
            if length > plan.bytes && !self.shared.next_fits(length) {
                return Ok(false);
            }
            let next = self.shared.next()?;
            full = Some(std::mem::replace(&mut self.file, next));
            self.has_unlisted_store = false;
            self.stores.iter_mut().for_each(|index| index.switched = index.at.stamp);
            let states = self.stores.iter();
            recovery::name(states.map(|index| (index.identity, index.record)), &mut self.record);
        }
        // `length` and `self.record` both include the record header, so subtract it once.
        let length = length + self.record.len() - start - RECORD_HEADER;
        let is_recorded = self.file.fits(length);
        // Write the record even if the saves do not fit: a new journal file must start with the
        // list of stores.
        self.append(if is_recorded { saves } else { &[] }, start, long)?;
        // Recycle the old journal file only after the new file's first record is durable, so that
        // recovery always finds a record that lists the stores.
        if let Some(full) = full {
            self.shared.activity.pressure().begin(self.share(plan), plan.is_large);
            self.shared.leave(full);
        }
        Ok(is_recorded)
    }

    /// Completes the record that begins at `start` of the buffer, and appends it to the active
    /// file. One of more than `long` bytes is written in pieces.
    fn append(
        &mut self,
        saves: &[(usize, LmdbStore<K, V>)],
        start: usize,
        long: usize,
    ) -> Result<(), DiskError> {
        let may_refer = self.format >= REFERRING_FORMAT;
        let (mut parts, mut length) = (Vec::with_capacity(saves.len()), self.record.len() - start);
        for (store, save) in saves {
            let place = self.file.end() + length + part::HEADER;
            let file = may_refer.then_some((&mut self.file.originals, place));
            let writes = save.excerpt(self.stores[*store].at.stamp, file);
            self.file.omitted += part::omitted(writes.references.iter().copied());
            let part = NewPart { store: *store, writes, may_refer };
            length += part.len();
            parts.push(part);
        }
        self.number += 1;
        if !parts.is_empty() && length > long {
            let names = once(self.record[start + RECORD_HEADER..].to_vec());
            let pieces = parts.into_iter().flat_map(|part| part.into_pieces(long / 4));
            self.file.append_pieces(self.number, length - RECORD_HEADER, names.chain(pieces))
        } else {
            parts.into_iter().for_each(|part| part.append_to(&mut self.record));
            self.file.append(self.number, &mut self.record, start)
        }
    }
}

impl<K, V> Disks for Journal<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    type Storage = LmdbStore<K, V>;

    /// Returns the recovered store, even if it is empty.
    fn load(&mut self, index: usize) -> Result<Option<LmdbStore<K, V>>, DiskError> {
        Ok(self.stores.get(index).ok_or(DiskError::NoDisk)?.left.clone())
    }

    fn commit(&mut self, saves: &mut Vec<(usize, LmdbStore<K, V>)>) -> Result<(), DiskError> {
        if self.failed {
            return Err(DiskError::Engine {
                what: "write to",
                path: self.file.path().to_path_buf(),
                source: "an earlier commit failed, and what the disk holds now is unknown".into(),
            });
        }
        let result = self.try_commit(saves);
        self.failed = result.is_err();
        result
    }

    /// Checks that the journal file was not moved, and that no checkpoint has failed. An idle
    /// journal gives its memory back.
    fn tend(&mut self) -> Result<(), DiskError> {
        if std::mem::replace(&mut self.tended, self.number) == self.number {
            (self.record, self.file.originals) = (Vec::new(), Originals::default());
            crate::allocator::release();
        }
        self.newest.sync_if_idle();
        self.file.check_not_moved()?;
        self.change_stores()?;
        self.upgrade_if_requested()?;
        self.shared.check_running()
    }
}

impl<K, V> Drop for Journal<K, V> {
    /// Runs a last checkpoint, so that the next start has nothing to replay, and closes the stores.
    /// A checkpoint that has waited for a full file gets only half of [`JournalOptions::lag`].
    fn drop(&mut self) {
        self.shared.end();
        if let Some(checkpointer) = self.checkpointer.take() {
            // A panic in the checkpoint thread loses nothing, since the writes are still in the
            // journal.
            let _ = checkpointer.join();
        }
    }
}

impl<K, V> fmt::Debug for Journal<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Journal");
        debug.field("path", &self.file.path()).field("number", &self.number);
        debug.finish_non_exhaustive()
    }
}
