//! The checkpoint thread, which applies journaled writes to LMDB.

use std::cell::Cell;
use std::mem;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::file::{BLOCK, Header, JournalFile};
use super::plan::{Demand, Plan, Sizes};
use super::slices::Copied;
use super::{Activity, FreeSpace, JournalOptions};
use crate::allocator::{keep_malloc_memory, release, release_malloc_memory};
use crate::disk::{Disk, DiskError};
use crate::store::{FORMAT, JournalPosition, LmdbDisk, LmdbStore, SliceLimit, UNSLICED};
use crate::store::{free_spare_buffers, growth_limit};

/// Interval of the stores' periodic maintenance.
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);
/// Bytes of writes in such an interval from which the memory of checkpoints is kept for reuse.
const BUSY_BYTES: usize = 512 << 10;
/// How long it is kept at most, since a large save may have left far more than the load needs.
const KEEP_MEMORY: Duration = Duration::from_secs(30);
/// How many times [`JournalOptions::lag`] a write may wait for its journal file to fill.
const MAX_LAGS: u32 = 64;
/// Bytes by which a journal file grows between two syncs, behind which records queue.
const GROWTH_STEP: usize = 4 << 20;
/// Maximum bytes per LMDB transaction for a checkpoint of mostly deletes, as long as checkpoints
/// keep up with the journal. It is small because journal syncs queue behind each transaction, while
/// no client waits for expired keys to be deleted. Other checkpoints use large transactions, since
/// small transactions write up to 50 % more bytes.
const DELETE_SLICE: usize = 512 << 10;
/// How far the journal may run ahead of a checkpoint that keeps up, as a fraction of a file.
const MAX_LEAD: f64 = 0.25;

/// A save that has yet to be applied to LMDB.
pub(super) struct Save<K, V> {
    pub store: LmdbStore<K, V>,
    /// Number of the newest journal record that contains a write from this save.
    pub record: u64,
    /// Whether the save bypassed the journal, and so must be applied in one transaction.
    pub at_once: bool,
}

/// A change at the end of the list of stores.
pub(super) enum StoreChange<K, V> {
    Push(Box<LmdbDisk<K, V>>),
    /// The sender is told when the store is closed.
    Pop(SyncSender<()>),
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
    /// Wakes the disk thread when a checkpoint ends or fails.
    work_done: Condvar,
    /// Whether the journal has run far ahead of LMDB since the last checkpoint started.
    is_behind: AtomicBool,
    pub activity: Activity,
}

struct State<K, V> {
    /// The newest pending save of each store.
    saves: Vec<Option<Save<K, V>>>,
    /// The changes that `saves` has, and the checkpoint thread's list of stores still lacks.
    changes: Vec<StoreChange<K, V>>,
    /// Start of the delay until the next checkpoint; `None` if no save is pending.
    since: Option<Instant>,
    /// When the newest save was submitted.
    latest: Instant,
    /// The bytes of the writes since the checkpoint thread last woke.
    new_bytes: usize,
    plan: Plan,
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
    is_awaited: bool,
    /// The format that the disk thread waits for the stores to take.
    upgrade: Option<u32>,
    /// When the journal was closed.
    ended: Option<Instant>,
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
        let submitted = saves.iter().any(Option::is_some).into();
        let state = State {
            saves,
            changes: Vec::new(),
            since: Some(Instant::now()),
            record,
            submitted,
            applied: 0,
            left,
            next,
            latest: Instant::now(),
            new_bytes: 0,
            plan: Plan::default(),
            is_awaited: false,
            upgrade: None,
            ended: None,
            has_failed: false,
            error: None,
        };
        let (work_ready, work_done) = (Condvar::new(), Condvar::new());
        let (is_behind, activity) = (AtomicBool::new(false), Activity::default());
        Shared { dir, state: Mutex::new(state), work_ready, work_done, is_behind, activity }
    }

    /// Fails if the checkpoint thread has stopped.
    pub fn check_running(&self) -> Result<(), DiskError> {
        self.check(&mut self.lock())
    }

    /// Queues saves, each with its store's index. Their new writes have so many `bytes`.
    pub fn submit(&self, saves: impl Iterator<Item = (usize, Save<K, V>)>, bytes: usize) {
        let mut older = Vec::new();
        let mut state = self.lock();
        for (index, mut save) in saves {
            let before = state.saves[index].take();
            save.at_once |= before.as_ref().is_some_and(|before| before.at_once);
            state.record = save.record;
            state.saves[index] = Some(save);
            older.push(before);
        }
        state.latest = Instant::now();
        state.since = state.since.or(Some(state.latest));
        state.submitted += 1;
        state.new_bytes += bytes;
        drop(state);
        // Free the replaced saves outside the lock.
        drop(older);
    }

    /// Passes a change of the stores on. A removed store's pending save is dropped.
    pub fn change(&self, change: StoreChange<K, V>) {
        let mut state = self.lock();
        match change {
            StoreChange::Push(_) => state.saves.push(None),
            StoreChange::Pop(_) => drop(state.saves.pop()),
        }
        state.changes.push(change);
        drop(state);
        self.work_ready.notify_one();
    }

    /// Requests a checkpoint, and waits until it covers all submitted saves.
    pub fn flush(&self) -> Result<(), DiskError> {
        self.lock().is_awaited = true;
        self.work_ready.notify_one();
        self.wait(|state| (state.applied == state.submitted).then_some(()))
    }

    /// Raises the format of all stores, and waits until that is durable.
    pub fn upgrade(&self, format: u32) -> Result<(), DiskError> {
        self.lock().upgrade = Some(format);
        self.work_ready.notify_one();
        self.wait(|state| state.upgrade.is_none().then_some(()))
    }

    pub fn plan(&self) -> Plan {
        self.lock().plan
    }

    /// Notes the used fraction of the active journal file.
    pub fn filled(&self, share: f64) {
        let pressure = self.activity.pressure();
        if pressure.filled(share) > MAX_LEAD || pressure.is_on() {
            self.is_behind.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether the recycled file is ready, and has space for a record and a list of stores.
    pub fn next_fits(&self, length: usize) -> bool {
        self.lock().next.as_ref().is_some_and(|next| next.fits(length + BLOCK))
    }

    /// Waits for the recycled journal file, and takes it.
    pub fn next(&self) -> Result<JournalFile, DiskError> {
        self.wait(|state| state.next.take())
    }

    /// Hands a full journal file to the checkpoint thread, to be checkpointed and recycled.
    pub fn leave(&self, file: JournalFile) {
        self.lock().left = Some(file);
        self.work_ready.notify_one();
    }

    /// Asks the checkpoint thread to exit after a last checkpoint.
    pub fn end(&self) {
        self.lock().ended = Some(Instant::now());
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
    upgrade: Option<u32>,
    changes: Vec<StoreChange<K, V>>,
    saves: Vec<Option<Save<K, V>>>,
    left: Option<JournalFile>,
    record: u64,
    submitted: u64,
    ends: bool,
    is_under_load: bool,
}

/// The thread that applies journaled writes to LMDB.
pub(super) struct Checkpointer<K, V> {
    pub stores: Vec<LmdbDisk<K, V>>,
    pub shared: Arc<Shared<K, V>>,
    /// The journal's id.
    pub journal: u128,
    pub options: JournalOptions,
    /// When a journal file was last recycled, or else when the journal was opened.
    pub switched: Instant,
    /// How many files have yet to be recycled that may hold writes from before the start.
    pub inherited_files: u8,
    pub room: FreeSpace,
    /// The memory within which checkpoints may grow.
    pub memory: usize,
    pub demand: Demand,
    pub copied: Cell<Copied>,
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
        let mut released = Instant::now();
        loop {
            let work = self.wait();
            let keeps_memory = work.is_under_load && released.elapsed() < KEEP_MEMORY;
            match self.checkpoint(work) {
                Err(error) => return fails.error = Some(error),
                Ok(false) => return,
                // The next checkpoint will soon need as much memory.
                Ok(true) if keeps_memory => {}
                Ok(true) => {
                    free_spare_buffers();
                    release_malloc_memory();
                    release();
                    released = Instant::now();
                }
            }
        }
    }

    /// Waits until a checkpoint or periodic maintenance is due.
    fn wait(&self) -> Work<K, V> {
        let start = Instant::now();
        let mut state = self.shared.lock();
        loop {
            let (lag, ends) = (self.options.lag, state.ended.is_some());
            let is_filling = state.plan.waits && state.latest.elapsed() < lag;
            let lag = if is_filling { lag.saturating_mul(MAX_LAGS) } else { lag };
            let is_late = state.since.is_some_and(|since| since.elapsed() >= lag);
            let has_changed = state.left.is_some() || !state.changes.is_empty();
            let is_asked = ends || state.is_awaited || has_changed || is_late;
            let timeout = MAINTENANCE_INTERVAL.saturating_sub(start.elapsed());
            if is_asked || state.upgrade.is_some() || timeout.is_zero() {
                let none = state.saves.iter().map(|_| None).collect();
                let saves = if is_asked { mem::replace(&mut state.saves, none) } else { none };
                if is_asked {
                    (state.since, state.is_awaited) = (None, false);
                }
                let State { record, submitted, upgrade, .. } = *state;
                let left = state.left.take();
                let is_under_load = mem::take(&mut state.new_bytes) >= BUSY_BYTES || left.is_some();
                let changes = mem::take(&mut state.changes);
                return Work {
                    upgrade,
                    changes,
                    saves,
                    left,
                    record,
                    submitted,
                    ends,
                    is_under_load,
                };
            }
            let waited = self.shared.work_ready.wait_timeout(state, timeout);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Does the work, and returns whether the thread goes on.
    fn checkpoint(&mut self, work: Work<K, V>) -> Result<bool, DiskError> {
        let has_changed = !work.changes.is_empty();
        for change in work.changes {
            match change {
                StoreChange::Push(store) => self.stores.push(*store),
                StoreChange::Pop(done) => {
                    self.stores.pop();
                    _ = done.send(()); // the caller may have gone
                }
            }
        }
        if let Some(format) = work.upgrade {
            self.stores.iter_mut().try_for_each(|store| store.upgrade(self.journal, format))?;
            self.shared.lock().upgrade = None;
            self.shared.work_done.notify_all();
        }
        let is_all = work.saves.iter().any(Option::is_some) || work.left.is_some() || has_changed;
        let was_behind = is_all && self.shared.is_behind.swap(false, Ordering::Relaxed);
        if !self.apply(work.saves, work.left.is_some(), was_behind)? {
            return Ok(false);
        }
        match &work.left {
            Some(_) if self.inherited_files > 0 => self.inherited_files -= 1,
            Some(left) => {
                let took = self.switched.elapsed();
                self.demand.note_full_file(self.options.most, left.header.size, took);
            }
            None => {}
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
        Ok(!work.ends)
    }

    /// Applies saves to their stores. `frees_file` says that a full journal file waits for just
    /// these. Returns `false` if it has left the rest to the next start, as a crash would.
    fn apply(
        &mut self,
        saves: Vec<Option<Save<K, V>>>,
        frees_file: bool,
        was_behind: bool,
    ) -> Result<bool, DiskError> {
        let Shared { is_behind, activity, .. } = &*self.shared;
        let pressure = activity.pressure();
        let (plan, largest, copied) = (self.shared.plan(), self.options.most / 4, &self.copied);
        let weight = |(store, save): (&LmdbDisk<K, V>, &Option<Save<K, V>>)| {
            let (Some(save), from) = (save, store.published().stamp()) else { return 0 };
            save.store.bytes_since(from) + (save.store.stamp() - from) as usize * BLOCK
        };
        let weights: Vec<_> = self.stores.iter().zip(&saves).map(weight).collect();
        // A file that fills meanwhile needs another checkpoint after this one.
        let mut rest = weights.iter().sum::<usize>() as f64 * if frees_file { 1.0 } else { 2.0 };
        if plan.is_large {
            // These pages may be far more scattered than the last checkpoint's.
            copied.set(Copied::FIRST);
        }
        activity.take_slowest();
        for ((store, save), weight) in self.stores.iter_mut().zip(saves).zip(weights) {
            if let Some(Save { store: save, record, at_once }) = save {
                let slice = |mostly_deletes: bool| {
                    let is_calm =
                        mostly_deletes && !was_behind && !is_behind.load(Ordering::Relaxed);
                    let bytes = if is_calm { largest.min(DELETE_SLICE) } else { largest };
                    let limit = if at_once {
                        UNSLICED
                    } else {
                        SliceLimit { bytes, copied: copied.get().0 }
                    };
                    activity.set_slice(Some(weight.min(limit.bytes).min(limit.copied)));
                    limit
                };
                let mut before = 0.0;
                let advanced = |share: f64| {
                    let (bytes, took) = activity.slice().unwrap_or_default();
                    pressure.wrote(bytes, took);
                    if share < 1.0 {
                        copied.set(copied.get().next(took, activity.take_slowest(), largest));
                    }
                    activity.set_slice(None);
                    let done = (share - mem::replace(&mut before, share)) * weight as f64;
                    pressure.advanced(done / rest.max(1.0));
                    rest -= done;
                    let ended = self.shared.lock().ended.filter(|_| plan.waits);
                    ended.is_none_or(|ended| ended.elapsed() < self.options.lag / 2)
                };
                let recorded = JournalPosition { journal: self.journal, record };
                let sized = |bytes| activity.resize_slice(bytes);
                if !store.advance(save, Some(recorded), slice, sized, advanced)? {
                    return Ok(false);
                }
            }
            store.tend()?;
        }
        Ok(true)
    }

    /// Grows the stores' LMDB memory maps before they fill up, and publishes the free space of the
    /// largest store, which is the store expected to grow. Also plans the next checkpoint.
    pub fn grow_ahead(&mut self) -> Result<(), DiskError> {
        let (usual, mut largest) = (self.options.most, (0, 0));
        // Space for what longer files hold is taken now, before another program can fill the disk.
        let waiting = 2 * self.shared.plan().bytes.saturating_sub(usual) as u64;
        let leaves = self.stores.iter().map(LmdbDisk::leaf_bytes).max().unwrap_or(0);
        let growing = self.stores.iter().position(|store| store.leaf_bytes() == leaves);
        for (index, store) in self.stores.iter().enumerate() {
            let needed = if growing == Some(index) { waiting } else { 0 };
            largest = largest.max(store.keep_free(needed)?);
        }
        // All commits wait for an upgrade, so none may find a long checkpoint under way.
        let is_upgraded = self.stores.iter().all(|store| store.marked_format() == FORMAT);
        let memory = if is_upgraded { self.memory } else { 0 };
        self.demand.note_age(self.switched.elapsed());
        let disk = growth_limit(&self.shared.dir, 0);
        let plan = Plan::new(usual, memory, self.demand, Sizes { leaves, room: largest.1, disk });
        self.stores.iter().for_each(|store| store.published().size_tables(plan.bytes / 4));
        self.shared.lock().plan = plan;
        self.room.0.store(largest.1, Ordering::Relaxed);
        Ok(())
    }

    /// Recycles a checkpointed file. It takes the planned length, or less if writes are rare.
    fn recycle(&mut self, mut file: JournalFile, record: u64) -> Result<JournalFile, DiskError> {
        let (Header { generation, mut size, .. }, plan) = (file.header, self.shared.plan());
        self.switched = Instant::now();
        let wanted = if plan.waits { plan.bytes } else { plan.bytes.min(size.max(self.demand.0)) };
        while size < wanted {
            // Longer files only save a small store some work, which is worth no pause of writes.
            if plan.waits && !plan.is_large && self.shared.activity.pressure().is_nearly_full() {
                break;
            }
            let longer = wanted.min(size + GROWTH_STEP);
            self.shared.activity.set_slice(Some(longer - size));
            if let Err(why) = file.fill(size, longer) {
                // The journal still works at its old size.
                tracing::warn!(path = %file.path().display(), "the journal cannot grow: {why}");
                size = file.header.size;
                break;
            }
            size = longer;
        }
        self.shared.activity.set_slice(None);
        let size = size.min(wanted);
        let header = Header::generate(self.journal, generation + 2, record, size);
        let header = header.map_err(|why| DiskError::io("generate an id for", file.path(), why))?;
        file.begin(header)?;
        self.shared.activity.pressure().end();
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
