//! The checkpoint thread, which applies journaled writes to LMDB.

use std::mem;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::file::{Header, JournalFile};
use super::{FreeSpace, JournalOptions};
use crate::allocator::{keep_malloc_memory, release, release_malloc_memory};
use crate::disk::{Disk, DiskError};
use crate::store::free_spare_buffers;
use crate::store::{JournalPosition, LmdbDisk, LmdbStore, UNSLICED};

/// A journal file that fills within this time is enlarged.
const FAST_FILL: Duration = Duration::from_secs(4);
/// Interval of the stores' periodic maintenance.
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);
/// Range of the limit on the number of writes per journal file. The limit falls towards
/// `MIN_WRITES` when a large store has little free space.
const MIN_WRITES: u64 = 16 << 10;
const MAX_WRITES: u64 = 128 << 10;
/// Free space that a large store needs per write in a journal file: a new and a replaced page for
/// each of the two files, doubled as a margin.
const SPACE_PER_WRITE: u64 = 8 * 4096;
/// Maximum bytes per LMDB transaction for a checkpoint of mostly deletes, as long as checkpoints
/// keep up with the journal. It is small because journal syncs queue behind each transaction, while
/// no client waits for expired keys to be deleted. Other checkpoints use large transactions, since
/// small transactions write up to 50 % more bytes.
const DELETE_SLICE: usize = 512 << 10;
/// How far the journal may run ahead of a large store's checkpoint before commits are throttled, as
/// a fraction of a journal file.
const MAX_LEAD: f64 = 0.25;

/// A save that has yet to be applied to LMDB.
pub(super) struct Save<K, V> {
    pub store: LmdbStore<K, V>,
    /// Number of the newest journal record that contains a write from this save.
    pub record: u64,
    /// Whether the save bypassed the journal, and so must be applied in one transaction.
    pub at_once: bool,
}

/// The journal file that is not being appended to. A journal alternates between two files.
pub(super) enum InactiveFile {
    /// The file may contain records that have not been applied to LMDB yet.
    Full(JournalFile),
    /// The file is empty and ready for the next rotation.
    Next(JournalFile),
}

/// State shared by the disk thread and the checkpoint thread.
pub(super) struct Shared<K, V> {
    dir: PathBuf,
    state: Mutex<State<K, V>>,
    /// Wakes the checkpoint thread for urgent work.
    work_ready: Condvar,
    /// Wakes the disk thread when a checkpoint progresses or fails.
    work_done: Condvar,
    /// Whether any store is large enough for commits to be throttled.
    is_large: AtomicBool,
    /// Whether the journal has run far ahead of LMDB since the last checkpoint started.
    is_behind: AtomicBool,
    /// Number of writes at which a journal file counts as full.
    max_writes: AtomicU64,
}

struct State<K, V> {
    /// The newest pending save of each store.
    saves: Vec<Option<Save<K, V>>>,
    /// Start of the delay until the next checkpoint; `None` if no save is pending.
    since: Option<Instant>,
    /// The number of the newest journal record.
    record: u64,
    /// How many batches of saves have been submitted to the checkpoint thread, and how many it has
    /// applied to LMDB.
    submitted: u64,
    applied: u64,
    /// The full journal file, which is needed until its checkpoint is complete.
    left: Option<JournalFile>,
    /// The recycled, empty file that the journal will rotate to next.
    next: Option<JournalFile>,
    /// Fraction of the full journal file's writes that have been applied to LMDB.
    progress: f64,
    /// Number of LMDB transactions committed so far.
    slices: u64,
    is_awaited: bool,
    /// Whether the disk thread waits for the stores to take the newest format.
    upgrades: bool,
    ends: bool,
    has_failed: bool,
    /// The checkpoint thread's error, until it is reported.
    error: Option<DiskError>,
}

impl<K, V> Shared<K, V> {
    pub fn new(
        dir: PathBuf,
        saves: Vec<Option<Save<K, V>>>,
        record: u64,
        other: InactiveFile,
    ) -> Self {
        let (left, next) = match other {
            InactiveFile::Full(file) => (Some(file), None),
            InactiveFile::Next(file) => (None, Some(file)),
        };
        let (is_large, max_writes) = (AtomicBool::new(false), AtomicU64::new(MAX_WRITES));
        let state = State {
            saves,
            since: Some(Instant::now()),
            record,
            submitted: 0,
            applied: 0,
            left,
            next,
            progress: 0.0,
            slices: 0,
            is_awaited: false,
            upgrades: false,
            ends: false,
            has_failed: false,
            error: None,
        };
        let (work_ready, work_done) = (Condvar::new(), Condvar::new());
        let is_behind = AtomicBool::new(false);
        Shared {
            dir,
            state: Mutex::new(state),
            work_ready,
            work_done,
            is_large,
            is_behind,
            max_writes,
        }
    }

    /// Fails if the checkpoint thread has stopped.
    pub fn check_running(&self) -> Result<(), DiskError> {
        self.check(&mut self.lock())
    }

    /// Queues saves, each with its store's index. Returns a batch number for
    /// [`wait_for`](Self::wait_for).
    pub fn submit(&self, saves: impl Iterator<Item = (usize, Save<K, V>)>) -> u64 {
        let mut older = Vec::new();
        let mut state = self.lock();
        for (index, mut save) in saves {
            let before = state.saves[index].take();
            save.at_once |= before.as_ref().is_some_and(|before| before.at_once);
            state.record = save.record;
            state.saves[index] = Some(save);
            older.push(before);
        }
        state.since.get_or_insert_with(Instant::now);
        state.submitted += 1;
        let submitted = state.submitted;
        drop(state);
        // Free the replaced saves outside the lock.
        drop(older);
        submitted
    }

    /// Requests a checkpoint, and waits until it covers the batch with this number.
    pub fn wait_for(&self, submitted: u64) -> Result<(), DiskError> {
        self.lock().is_awaited = true;
        self.work_ready.notify_one();
        self.wait(|state| (state.applied >= submitted).then_some(()))
    }

    /// Raises all stores to the newest format, and waits until that is durable.
    pub fn upgrade(&self) -> Result<(), DiskError> {
        self.lock().upgrades = true;
        self.work_ready.notify_one();
        self.wait(|state| (!state.upgrades).then_some(()))
    }

    pub fn max_writes(&self) -> u64 {
        self.max_writes.load(Ordering::Relaxed)
    }

    /// Throttles a journal commit: if a large store's checkpoint is far behind, blocks until the
    /// checkpoint commits one more LMDB transaction. `share` is the used fraction of the active
    /// journal file.
    pub fn throttle(&self, share: f64) -> Result<(), DiskError> {
        let is_in_step = |state: &State<K, V>| {
            state.next.is_some() || share <= MAX_LEAD + (1.0 - MAX_LEAD) * state.progress
        };
        let slices = match &*self.lock() {
            state if is_in_step(state) => return Ok(()),
            state => state.slices,
        };
        self.is_behind.store(true, Ordering::Relaxed);
        if !self.is_large.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.wait(|state| (is_in_step(state) || state.slices > slices).then_some(()))
    }

    /// Records that an LMDB transaction has committed, and wakes a throttled disk thread.
    /// `progress` is the fraction of the full journal file that has been checkpointed.
    fn advanced(&self, progress: Option<f64>) {
        let mut state = self.lock();
        state.slices += 1;
        state.progress = progress.unwrap_or(state.progress);
        drop(state);
        self.work_done.notify_all();
    }

    /// Waits for the recycled journal file, and takes it.
    pub fn next(&self) -> Result<JournalFile, DiskError> {
        self.wait(|state| state.next.take())
    }

    /// Hands a full journal file to the checkpoint thread, to be checkpointed and recycled.
    pub fn leave(&self, file: JournalFile) {
        let mut state = self.lock();
        (state.left, state.progress) = (Some(file), 0.0);
        drop(state);
        self.work_ready.notify_one();
    }

    /// Asks the checkpoint thread to exit after a last checkpoint.
    pub fn end(&self) {
        self.lock().ends = true;
        self.work_ready.notify_one();
    }

    fn wait<T>(&self, ready: impl Fn(&mut State<K, V>) -> Option<T>) -> Result<T, DiskError> {
        let mut state = self.lock();
        loop {
            self.check(&mut state)?;
            if let Some(ready) = ready(&mut state) {
                return Ok(ready);
            }
            state = self.work_done.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn check(&self, state: &mut State<K, V>) -> Result<(), DiskError> {
        if !state.has_failed {
            return Ok(());
        }
        Err(state.error.take().unwrap_or_else(|| DiskError::Engine {
            what: "keep up with",
            path: self.dir.clone(),
            source: "one of its stores has failed".into(),
        }))
    }

    fn lock(&self) -> MutexGuard<'_, State<K, V>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The input of one checkpoint.
struct Work<K, V> {
    saves: Vec<Option<Save<K, V>>>,
    left: Option<JournalFile>,
    record: u64,
    submitted: u64,
    ends: bool,
}

/// The thread that applies journaled writes to LMDB.
pub(super) struct Checkpointer<K, V> {
    pub stores: Vec<LmdbDisk<K, V>>,
    pub shared: Arc<Shared<K, V>>,
    /// The journal's id.
    pub journal: u128,
    pub options: JournalOptions,
    /// When a journal file was last recycled.
    pub switched: Instant,
    pub room: FreeSpace,
}

impl<K, V> Checkpointer<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    pub fn run(mut self) {
        // Wake the disk thread however this thread exits, even by a panic.
        let shared = Arc::clone(&self.shared);
        let mut fails = FailsWhenDropped { shared: &shared, error: None };
        keep_malloc_memory(self.options.most / 4);
        loop {
            let work = self.wait();
            let (ends, is_under_load) = (work.ends, work.left.is_some());
            match self.checkpoint(work) {
                Err(error) => return fails.error = Some(error),
                Ok(()) if ends => return,
                // The next checkpoint will soon need as much memory.
                Ok(()) if is_under_load => {}
                Ok(()) => {
                    free_spare_buffers();
                    release_malloc_memory();
                    release();
                }
            }
        }
    }

    /// Waits until a checkpoint or periodic maintenance is due.
    fn wait(&self) -> Work<K, V> {
        let start = Instant::now();
        let mut state = self.shared.lock();
        loop {
            let is_late = state.since.is_some_and(|since| since.elapsed() >= self.options.lag);
            let is_asked = state.ends || state.is_awaited || state.left.is_some() || is_late;
            let timeout = MAINTENANCE_INTERVAL.saturating_sub(start.elapsed());
            if is_asked || state.upgrades || timeout.is_zero() {
                let none = state.saves.iter().map(|_| None).collect();
                let saves = if is_asked { mem::replace(&mut state.saves, none) } else { none };
                if is_asked {
                    (state.since, state.is_awaited) = (None, false);
                }
                let State { record, submitted, ends, .. } = *state;
                return Work { saves, left: state.left.take(), record, submitted, ends };
            }
            let waited = self.shared.work_ready.wait_timeout(state, timeout);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn checkpoint(&mut self, work: Work<K, V>) -> Result<(), DiskError> {
        if self.shared.lock().upgrades {
            self.stores.iter_mut().try_for_each(|store| store.upgrade(self.journal))?;
            self.shared.lock().upgrades = false;
            self.shared.work_done.notify_all();
        }
        let is_all = work.saves.iter().any(Option::is_some) || work.left.is_some();
        let lacked = |(store, save): (&LmdbDisk<K, V>, &Option<Save<K, V>>)| {
            save.as_ref().map_or(0, |save| save.store.stamp() - store.published().stamp()) as f64
        };
        let lacked: Vec<_> = self.stores.iter().zip(&work.saves).map(lacked).collect();
        let (all, mut done) = (lacked.iter().sum::<f64>().max(1.0), 0.0);
        let (is_behind, largest) = (&self.shared.is_behind, self.options.most / 4);
        let was_behind = is_all && is_behind.swap(false, Ordering::Relaxed);
        let slice = |mostly_deletes: bool| {
            let is_calm = mostly_deletes && !was_behind && !is_behind.load(Ordering::Relaxed);
            if is_calm { largest.min(DELETE_SLICE) } else { largest }
        };
        for ((store, save), lacked) in self.stores.iter_mut().zip(work.saves).zip(lacked) {
            if let Some(Save { store: save, record, at_once }) = save {
                let recorded = JournalPosition { journal: self.journal, record };
                let slice = |mostly_deletes| if at_once { UNSLICED } else { slice(mostly_deletes) };
                store.advance(save, Some(recorded), slice, |share| {
                    let progress = (done + share * lacked) / all;
                    self.shared.advanced(work.left.is_some().then_some(progress));
                })?;
                done += lacked;
            }
            store.tend()?;
        }
        self.grow_ahead()?;
        // LMDB now has every record of the full journal file, so the file can be recycled.
        let next = work.left.map(|left| self.recycle(left, work.record)).transpose()?;
        if is_all {
            let mut state = self.shared.lock();
            state.applied = work.submitted;
            // Restart the delay until the next checkpoint. Otherwise a slow store would checkpoint
            // continuously, and never batch a whole journal file into one checkpoint.
            state.since = state.since.map(|_| Instant::now());
            state.next = next.or(state.next.take());
            drop(state);
            self.shared.work_done.notify_all();
        }
        Ok(())
    }

    /// Grows the stores' LMDB memory maps before they fill up, and publishes the free space of the
    /// largest store, which is the store expected to grow. Also updates the limits for throttling
    /// commits.
    pub fn grow_ahead(&self) -> Result<(), DiskError> {
        let (mut largest, mut is_large, mut writes) = ((0, 0), false, MAX_WRITES);
        for store in &self.stores {
            let (map, room) = store.grow_ahead()?;
            largest = largest.max((map, room));
            if store.is_large() {
                (is_large, writes) = (true, writes.min(room / SPACE_PER_WRITE));
            }
        }
        self.shared.is_large.store(is_large, Ordering::Relaxed);
        self.shared.max_writes.store(writes.max(MIN_WRITES), Ordering::Relaxed);
        self.room.0.store(largest.1, Ordering::Relaxed);
        Ok(())
    }

    /// Recycles a checkpointed file, and enlarges it if it filled quickly.
    fn recycle(&mut self, mut file: JournalFile, record: u64) -> Result<JournalFile, DiskError> {
        let Header { generation, mut size, .. } = file.header;
        let longer = (2 * size).min(self.options.most);
        if mem::replace(&mut self.switched, Instant::now()).elapsed() < FAST_FILL && size < longer {
            match file.fill(size, longer) {
                Ok(()) => size = longer,
                // The journal still works at its old size.
                Err(why) => {
                    tracing::warn!(path = %file.path().display(), "the journal cannot grow: {why}");
                }
            }
        }
        let header = Header::generate(self.journal, generation + 2, record, size);
        let header = header.map_err(|why| DiskError::io("generate an id for", file.path(), why))?;
        file.begin(header)?;
        Ok(file)
    }
}

struct FailsWhenDropped<'a, K, V> {
    shared: &'a Shared<K, V>,
    error: Option<DiskError>,
}

impl<K, V> Drop for FailsWhenDropped<'_, K, V> {
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        (state.has_failed, state.error) = (true, self.error.take());
        drop(state);
        self.shared.work_done.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn commits_keep_step_with_a_large_store_and_not_with_a_small_one() {
        let dir = tempfile::tempdir().unwrap();
        let header = Header::generate(1, 1, 0, 64 << 10).unwrap();
        let left = InactiveFile::Full(JournalFile::make(&dir.path().join("odd"), header).unwrap());
        let shared = Shared::<(), ()>::new(dir.path().into(), Vec::new(), 0, left);
        // There is no checkpoint thread, so a commit that waited would hang.
        shared.throttle(MAX_LEAD).unwrap();
        assert!(!shared.is_behind.load(Ordering::Relaxed));
        shared.throttle(1.0).unwrap();
        assert!(shared.is_behind.load(Ordering::Relaxed));
        shared.is_large.store(true, Ordering::Relaxed);
        shared.throttle(MAX_LEAD).unwrap();
        shared.advanced(Some(0.5));
        shared.throttle(0.6).unwrap();
        // A commit that is further ahead of the checkpoint waits for one LMDB transaction, not for
        // the whole checkpoint.
        shared.is_behind.store(false, Ordering::Relaxed);
        thread::scope(|scope| {
            let commit = scope.spawn(|| shared.throttle(0.7));
            while !shared.is_behind.load(Ordering::Relaxed) && !commit.is_finished() {
                thread::yield_now();
            }
            shared.advanced(Some(0.5));
            commit.join().unwrap().unwrap();
        });
        // A checkpoint failure is reported only if `throttle` actually has to wait.
        shared.lock().has_failed = true;
        assert!(shared.throttle(0.6).is_ok() && shared.throttle(0.7).is_err());
    }
}
