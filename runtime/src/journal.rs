//! The journal of a node, in front of its stores: one sync makes the saves of all its actors
//! durable.
//!
//! A commit to LMDB writes some twenty pages and waits for the disk twice, for each store by
//! itself. [`Journal`] writes what is new in every save into **one record** of a file that is full
//! of zeros already, and waits once. Messages leave then. LMDB *follows*: a thread of its own
//! brings each store up to date with the newest save, in bulk, off the path of every reply.
//!
//! An actor cannot tell. Its handle has in memory what its store does not have yet, and asks that
//! first ([`store`](crate::store)).
//!
//! # Two files in turn
//!
//! The journal is two files of a fixed length (module `file`). When the next record does not fit,
//! the other file is begun, and the stores follow up to there. What is in the full file is needed
//! no more then, and it is prepared for the turn after: nothing is ever cut off, and no commit has
//! to find room. Files that are full within seconds grow, while nothing is in them. A save that
//! neither can take goes around the journal: the commit waits until the stores have it.
//!
//! # When stores are slower than the journal
//!
//! In a large store nearly every write changes a page of its own. Clients can fill a file faster
//! than such a store follows. If commits waited only for the next file, they would stand still for
//! seconds. A store follows in *slices*, and commits keep step with a large one: while the file in
//! use is much fuller than the stores have got with the other, each commit waits for the next
//! slice. Commits that are larger than a slice still outrun the store, and then wait for the next
//! file.
//!
//! A file also counts as full after a number of writes, however short they are. That bounds the
//! memory of their index, and the pages that a store copies at a time. The number is lower where a
//! large store has little room.
//!
//! # What a start does
//!
//! LMDB is never trusted beyond its own commit. Each commit says which record it contains
//! (`Recorded`), and the records after that are read into memory again, up to the first that is not
//! whole. That one was never acknowledged: the next record is only written when the one before it
//! is durable. So a whole record *behind* it means that the journal is damaged, and it is refused.
//!
//! The headers and the last record are written and synced again, because a process whose sync
//! failed has left them in the system's cache, where they look as if they were on the disk.
//!
//! # Whose it is
//!
//! A journal belongs to its stores, and they to it. The first record of each file names them, with
//! the last record before it that had a write of each. So it is refused
//!
//! - when a store is of another journal, or the journal of other stores;
//! - when a store lacks records that the journal does not have any more: it is an older copy;
//! - when a store has a record that the journal has not: the journal is an older copy, or has lost
//!   its end. The file `newest` says the same of a journal whose stores have not followed. It is
//!   written after each record, without a sync: it covers killed processes, and power cuts up to
//!   some seconds.
//!
//! A store that never had a journal gets one when it is first opened with the others. New stores
//! may follow those that a journal names: its next record begins a file, which names them, too.
//!
//! # Errors
//!
//! An error of the journal is final, as that of any disk is: nothing is tried again, and nothing of
//! that commit or after it is said. The same holds for an error of a store that follows, although
//! the journal would have room for some more. What was acknowledged is in the journal, and a start
//! goes on from there.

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

/// A file has room for the names of some thousand stores.
const LEAST: usize = 64 << 10;
/// Room that is kept for the next record. Most are shorter.
const USUAL: usize = 1 << 20;
/// What is before the writes of a store in a record: its place, and how many bytes they take.
const PART: usize = 8;

/// The sizes of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalOptions {
    /// The length of each of the two files at first.
    pub least: usize,
    /// What they may grow to. Twice this is what a start may have to read, and about what actors
    /// hold in memory when their stores are slow to follow. A transaction of a store changes pages
    /// of up to a quarter of this.
    pub most: usize,
    /// How long stores may lag behind.
    pub lag: Duration,
}

impl Default for JournalOptions {
    /// From 1 MiB to 32 MiB; stores begin to follow after four seconds at the latest.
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

/// The stores of a node behind their journal: the disks of a driver that runs its actors.
pub struct Journal<K, V> {
    /// The file whose turn it is.
    file: JournalFile,
    /// The number of the last record.
    number: u64,
    stores: Vec<Place<K, V>>,
    newest: Newest,
    /// The record in hand, with room for its head.
    record: Vec<u8>,
    /// No record is longer than this.
    most: usize,
    shared: Arc<Shared<K, V>>,
    follower: Option<JoinHandle<()>>,
    /// Whether a commit failed. Then no other is tried.
    failed: bool,
    /// Whether the file in use lacks the name of a store.
    lacks_name: bool,
    length: Length,
    room: Room,
}

/// How long a journal has become: which one it is, and how many records it has had. It grows with
/// each commit, when that is durable.
#[derive(Clone, Debug)]
pub struct Length {
    journal: Identity,
    records: Arc<AtomicU64>,
}

impl Length {
    /// Which journal.
    pub fn journal(&self) -> Identity {
        self.journal
    }

    /// The number of the newest record.
    pub fn records(&self) -> u64 {
        self.records.load(Ordering::Acquire)
    }
}

/// How much more the stores behind a journal can take, as of less than a second ago.
#[derive(Clone, Debug)]
pub struct Room(Arc<AtomicU64>);

impl Room {
    /// In bytes: what is free in the largest store, and what its disk has for it. What the journal
    /// has and the store has not yet will need some of that.
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// What the journal knows of a store.
struct Place<K, V> {
    identity: Identity,
    published: Arc<Published>,
    /// What the last run left, until the first commit.
    left: Option<LmdbStore<K, V>>,
    /// Where the last save was.
    at: Position,
    /// The last record with a write of it.
    record: u64,
    /// The stamp of its last save before the file in use.
    turned: u64,
}

impl<K, V> Journal<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Opens the journal in this directory with its stores, of which each has its place; makes it
    /// if none of them ever had one.
    ///
    /// Refuses, with a sentence that says what to do, whatever the module's documentation says that
    /// it refuses.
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

    /// What a store holds, with what the journal in this directory has beyond that: for a look at a
    /// node that does not run, and may never again. Neither is written to, and of the node's other
    /// stores none is needed.
    ///
    /// Refuses what [`open`](Self::open) refuses of this store and of the journal.
    pub fn look(dir: &Path, store: &LmdbDisk<K, V>) -> Result<LmdbStore<K, V>, DiskError> {
        start::look(dir, store)
    }

    /// The identities of the stores that the journal in `dir` is in front of. Nothing is written.
    pub fn stores(dir: &Path) -> Result<Vec<Identity>, DiskError> {
        start::stores(dir)
    }

    /// How long it is, now and later.
    pub fn length(&self) -> Length {
        self.length.clone()
    }

    /// How much more its stores can take, now and later.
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
        // A record in a file that was removed meanwhile is none.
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

    /// Which share the file in use has of the writes that it may have.
    fn share_of_writes(&self) -> f64 {
        let writes = self.stores.iter().map(|place| place.at.stamp - place.turned);
        writes.sum::<u64>() as f64 / self.shared.most_writes() as f64
    }

    /// Writes what is new in these saves as one record, in the other file if it does not fit in
    /// this one. `false` if it is too long for either.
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
        // Both have room for the head.
        let is_recorded = self.file.fits(length + self.record.len() - HEAD);
        if is_recorded {
            for (place, save) in saves {
                let since = self.stores[*place].at.stamp;
                self.record.extend_from_slice(&(*place as u32).to_le_bytes());
                self.record.extend_from_slice(&(save.bytes_since(since) as u32).to_le_bytes());
                save.copy_since(since, &mut self.record);
            }
        }
        // A file that has begun names its stores, whatever else it can take.
        self.number += 1;
        self.file.append(self.number, &mut self.record)?;
        // Not earlier: a start has to find a record that names the stores.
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

    /// Always a store: one that was initialised with nothing in it is an empty one.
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

    /// Looks whether the journal is still at its place, and whether its stores are well.
    fn tend(&mut self) -> Result<(), DiskError> {
        self.newest.settle();
        self.file.is_at_its_place()?;
        self.shared.is_well()
    }
}

impl<K, V> Drop for Journal<K, V> {
    /// Brings the stores up to date, so that the next start has nothing to read again, and lets go
    /// of them.
    fn drop(&mut self) {
        self.shared.end();
        if let Some(follower) = self.follower.take() {
            // If it panicked, the journal has what the stores have not.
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
