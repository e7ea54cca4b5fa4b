//! A node's write-ahead journal: one sync makes the saves of all its actors durable.
//!
//! An LMDB commit writes some twenty pages and waits for the disk twice, for each store.
//! [`Journal`] puts the new writes of all saves into **one record** of a preallocated file, and
//! waits once. A background thread later *checkpoints* the writes: it applies them to LMDB in bulk.
//!
//! Until then, actors read those writes from memory ([`store`](crate::store)).
//!
//! # Two alternating files
//!
//! The journal has two fixed-length files (module `file`). When a record does not fit, it switches
//! to the other file, checkpoints the full one, and recycles it. So no commit has to allocate disk
//! space. Files that fill within seconds grow when they are recycled. A save that fits neither
//! bypasses the journal: its commit waits for the checkpoint.
//!
//! # When stores are slower than the journal
//!
//! In a large store nearly every write changes a different page, so clients can outrun the
//! checkpoint. Waiting only at the file switch would stall them for seconds. So while the active
//! file is far ahead of a large store's checkpoint, each commit waits for one of its transactions
//! (a *slice*). Commits larger than a slice still outrun it, and then wait at the switch.
//!
//! A file also counts as full after a number of writes, however short they are. That bounds the
//! memory of their index, and the pages that a store copies at a time. The number is lower where a
//! large store has little room.
//!
//! # Recovery
//!
//! Each LMDB commit stores its journal position (`Recorded`). A start replays the later records
//! into memory, up to the first torn one, which was never acknowledged. A record is written only
//! after its predecessor is durable, so a valid record *after* a torn one means damage, and the
//! journal is refused.
//!
//! The headers and the last record are rewritten and synced, because a failed sync may have left
//! them only in the page cache.
//!
//! # Matching a journal with its stores
//!
//! The first record of each file lists the stores, each with the last earlier record that wrote to
//! it. Opening fails
//!
//! - when the journal and the stores do not belong together;
//! - when a store lacks records that the journal does not have any more: it is an older copy;
//! - when a store is ahead of the journal, which is then an older copy or truncated. The file
//!   `newest` detects this for records without a checkpoint. It is written after each record
//!   without a sync, so it covers killed processes, and power cuts except for the last seconds.
//!
//! A store without a journal gets one when it is first opened with the others. New stores may be
//! appended to the list; the next record then starts a file that lists them too.
//!
//! # Errors
//!
//! A journal error is final: nothing is retried, and no message of that commit or a later one is
//! sent. So is a checkpoint error, even if the journal has space left. All acknowledged writes are
//! in the journal, and the next start recovers them.

mod direct;
mod file;
mod follow;
mod start;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::disk::{DiskError, Disks};
use crate::store::{Identity, LmdbDisk, LmdbStore, Newest, Position, Published};
use file::{BLOCK, HEAD, JournalFile};
use follow::{Follower, Save, Shared};
pub use start::stores_of;

/// Minimum file size, which is enough to list a few thousand stores.
const LEAST: usize = 64 << 10;
/// Capacity that the record buffer keeps between commits. Most records are shorter.
const USUAL: usize = 1 << 20;
/// Size of the header before each store's writes in a record: the store's index and their length.
const PART: usize = 8;

/// File sizes and checkpoint interval of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalOptions {
    /// Initial length of each of the two files, in bytes.
    pub least: usize,
    /// Maximum length of each file. Twice this bounds recovery, and roughly the writes held in
    /// memory. One LMDB transaction changes pages of up to a quarter of this.
    pub most: usize,
    /// How long a write may wait before it starts to be applied to LMDB.
    pub lag: Duration,
}

impl Default for JournalOptions {
    /// Uses files of 1 to 32 MiB, and a lag of four seconds.
    fn default() -> Self {
        JournalOptions { least: 1 << 20, most: 32 << 20, lag: Duration::from_secs(4) }
    }
}

impl JournalOptions {
    fn in_blocks(self) -> Self {
        let least = self.least.max(LEAST).next_multiple_of(BLOCK);
        JournalOptions { least, most: self.most.max(least).next_multiple_of(BLOCK), ..self }
    }
}

/// A node's stores with their write-ahead journal. It serves as a driver's [`Disks`].
pub struct Journal<K, V> {
    /// The file that receives new records.
    file: JournalFile,
    /// The number of the last record.
    number: u64,
    stores: Vec<Place<K, V>>,
    newest: Newest,
    /// Buffer for the record being written, including its header.
    record: Vec<u8>,
    /// Maximum length of a record.
    most: usize,
    shared: Arc<Shared<K, V>>,
    follower: Option<JoinHandle<()>>,
    /// Whether a commit has failed. All later ones are then refused.
    failed: bool,
    /// Whether a new store is missing from the active file's list of stores.
    lacks_name: bool,
    length: Length,
    room: Room,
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

/// A live view of the space left for a journal's stores, refreshed within a second.
#[derive(Clone, Debug)]
pub struct Room(Arc<AtomicU64>);

impl Room {
    /// Returns the free bytes in the largest store plus those on its disk. Writes that are only in
    /// the journal so far will use some of them.
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The journal's state for one store.
struct Place<K, V> {
    identity: Identity,
    published: Arc<Published>,
    /// The store as recovered at startup, until its first commit.
    left: Option<LmdbStore<K, V>>,
    /// Position of the last save.
    at: Position,
    /// Number of the last record that wrote to this store.
    record: u64,
    /// The store's write count when the active file was started.
    turned: u64,
}

impl<K, V> Journal<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Opens the journal in `dir`, or creates it if no store has had one. `stores` must always be
    /// in the same order.
    ///
    /// Fails, with advice, if the journal is damaged or does not match the stores.
    pub fn open(
        dir: &Path,
        stores: Vec<LmdbDisk<K, V>>,
        options: JournalOptions,
    ) -> Result<Self, DiskError> {
        let options = options.in_blocks();
        let start::Started { file, other, number, places, stores, journal, lacks_name } =
            start::start(dir, stores, options)?;
        let newest = Newest::open(dir, Identity(journal), number)?;
        let lacked = places.iter().map(|place| {
            let store = place.left.clone().filter(|store| store.stamp() > 0)?;
            Some(Save { store, record: place.record, at_once: false })
        });
        let shared = Shared::new(dir.to_path_buf(), lacked.collect(), number, other);
        let shared = Arc::new(shared);
        let turned = Instant::now();
        let (room, handed) = (Room(Arc::default()), Arc::clone(&shared));
        let follower =
            Follower { stores, shared: handed, journal, options, turned, room: room.clone() };
        follower.look_ahead()?;
        let follower = thread::Builder::new()
            .name("stores".to_string())
            .spawn(move || follower.run())
            .map_err(|why| DiskError::io("start a thread for", dir, why))?;
        Ok(Journal {
            file,
            number,
            stores: places,
            newest,
            record: Vec::new(),
            most: options.most,
            shared,
            follower: Some(follower),
            failed: false,
            lacks_name,
            length: Length { journal: Identity(journal), records: Arc::new(number.into()) },
            room,
        })
    }

    /// Returns the contents of a stopped node's store, including its writes in the journal in
    /// `dir`. Writes nothing, and needs none of the node's other stores.
    ///
    /// Applies the same checks as [`open`](Self::open).
    pub fn look(dir: &Path, store: &LmdbDisk<K, V>) -> Result<LmdbStore<K, V>, DiskError> {
        start::look(dir, store)
    }

    /// Reads the ids of the stores that the journal in `dir` lists.
    pub fn stores(dir: &Path) -> Result<Vec<Identity>, DiskError> {
        start::stores(dir)
    }

    /// Returns a live view of the journal's record count.
    pub fn length(&self) -> Length {
        self.length.clone()
    }

    /// Returns a live view of the stores' free space.
    pub fn room(&self) -> Room {
        self.room.clone()
    }

    fn try_commit(&mut self, saves: &mut Vec<(usize, LmdbStore<K, V>)>) -> Result<(), DiskError> {
        self.shared.is_well()?;
        for (place, save) in saves.iter() {
            let Place { published, at, .. } = &self.stores[*place];
            save.follows(published, *at)?;
        }
        saves.retain(|(place, save)| save.position() != self.stores[*place].at);
        if saves.is_empty() {
            return Ok(());
        }
        self.shared.keep_step(self.file.share().max(self.share_of_writes()))?;
        let is_recorded = self.write(saves)?;
        // A write to a file that has been removed is not durable.
        self.file.is_at_its_place()?;
        self.newest.note(self.number);
        self.length.records.store(self.number, Ordering::Release);
        let record = self.number;
        for (place, save) in saves.iter() {
            let place = &mut self.stores[*place];
            (place.at, place.record, place.left) = (save.position(), record, None);
        }
        let saves = saves.drain(..);
        let saves =
            saves.map(|(place, store)| (place, Save { store, record, at_once: !is_recorded }));
        let handed = self.shared.hand_over(saves);
        if is_recorded { Ok(()) } else { self.shared.wait_for(handed) }
    }

    /// Returns the active file's write count as a fraction of its limit.
    fn share_of_writes(&self) -> f64 {
        let writes = self.stores.iter().map(|place| place.at.stamp - place.turned);
        writes.sum::<u64>() as f64 / self.shared.most_writes() as f64
    }

    /// Appends the saves' new writes as one record, switching files if needed. Returns `false` if
    /// they fit in neither.
    fn write(&mut self, saves: &[(usize, LmdbStore<K, V>)]) -> Result<bool, DiskError> {
        let new = |(place, save): &(usize, LmdbStore<K, V>)| {
            save.bytes_since(self.stores[*place].at.stamp) + PART
        };
        let length = HEAD + saves.iter().map(new).sum::<usize>();
        self.record.clear();
        self.record.shrink_to(USUAL);
        self.record.resize(HEAD, 0);
        let mut full = None;
        if !self.file.fits(length) || self.share_of_writes() >= 1.0 || self.lacks_name {
            if length > self.most {
                return Ok(false);
            }
            let next = self.shared.next()?;
            full = Some(std::mem::replace(&mut self.file, next));
            self.lacks_name = false;
            self.stores.iter_mut().for_each(|place| place.turned = place.at.stamp);
            let places = self.stores.iter();
            start::name(places.map(|place| (place.identity, place.record)), &mut self.record);
        }
        // Both lengths include the record header.
        let is_recorded = self.file.fits(length + self.record.len() - HEAD);
        if is_recorded {
            for (place, save) in saves {
                let since = self.stores[*place].at.stamp;
                self.record.extend_from_slice(&(*place as u32).to_le_bytes());
                self.record.extend_from_slice(&(save.bytes_since(since) as u32).to_le_bytes());
                save.copy_since(since, &mut self.record);
            }
        }
        // Write the record even if the saves do not fit: a new file must list its stores.
        self.number += 1;
        self.file.append(self.number, &mut self.record)?;
        // Recycle the old file only now, so that recovery always finds a list of the stores.
        if let Some(full) = full {
            self.shared.leave(full);
        }
        Ok(is_recorded)
    }
}

impl<K, V> Disks for Journal<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    type Storage = LmdbStore<K, V>;

    /// Returns the recovered store, even if it is empty.
    fn load(&mut self, place: usize) -> Result<Option<LmdbStore<K, V>>, DiskError> {
        Ok(self.stores.get(place).ok_or(DiskError::NoDisk)?.left.clone())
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

    /// Checks that the journal file was not moved, and that no checkpoint has failed.
    fn tend(&mut self) -> Result<(), DiskError> {
        self.newest.settle();
        self.file.is_at_its_place()?;
        self.shared.is_well()
    }
}

impl<K, V> Drop for Journal<K, V> {
    /// Runs a last checkpoint, so that the next start has nothing to replay, and closes the stores.
    fn drop(&mut self) {
        self.shared.end();
        if let Some(follower) = self.follower.take() {
            // A panic loses nothing, since the writes are still in the journal.
            let _ = follower.join();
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
