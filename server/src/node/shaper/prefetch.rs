//! Holds a request back while other threads read its rows from the disk.
//!
//! Asking whether a row is in memory costs system calls. So a node asks only while its store is
//! *cold*: after its loop has waited for several pages, and for as long as rows keep missing.

#![expect(clippy::disallowed_methods, reason = "`CAPACITY` bounds the requests in all queues")]

use crate::mutex::lock;
use crate::node::activity::Activity;
use crate::node::protocol::{Needs, Protocol, StoreOf, Traffic};
use chainring_runtime::driver::RequestId;
use chainring_runtime::store::major_faults;
use stateright::actor::Envelope;
use std::cell::Cell;
use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// So many misses within a `WINDOW` make a store cold for the time `COLD`.
const MISSES: u64 = 8;
const WINDOW: Duration = Duration::from_millis(100);
const COLD: Duration = Duration::from_secs(1);
/// How often the loop asks the system for its page faults.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The most threads of a [`Pool`].
const THREADS: usize = 16;
/// The most rows of a request that the loop looks for itself.
const FEW_ROWS: usize = 512;
/// The most bytes of held requests. Each of them, and each of its rows, counts [`OVERHEAD`] more.
const CAPACITY: usize = 16 << 20;
const OVERHEAD: usize = 128;

thread_local! {
    /// This thread's page faults at the last look.
    static FAULTS: Cell<u64> = const { Cell::new(0) };
}

type Sent<P> = Envelope<Box<<P as Protocol>::Msg>>;
/// A request whose rows have been read, with its bytes and the page faults of that.
type Fetched<P> = (Sent<P>, usize, u64);

pub(super) struct Prefetch<P: Traffic> {
    activity: Arc<Activity>,
    next_look: Duration,
    window_end: Duration,
    misses: u64,
    cold_until: Duration,
    /// The threads for requests that may need the disk, and for those that do.
    pools: [Pool; 2],
    fetched: (Sender<Fetched<P>>, Receiver<Fetched<P>>),
    held: HashSet<RequestId>,
    bytes: usize,
}

impl<P: Traffic> Prefetch<P> {
    pub fn new(activity: Arc<Activity>) -> Self {
        let (next_look, window_end, misses, cold_until, pools, bytes) = Default::default();
        Prefetch {
            activity,
            next_look,
            window_end,
            misses,
            cold_until,
            pools,
            fetched: channel(),
            held: HashSet::new(),
            bytes,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns whether the same request is being held.
    #[inline]
    pub fn has_copy(&self, msg: &P::Msg) -> bool {
        !self.is_empty() && P::request(msg).is_some_and(|id| self.held.contains(&id))
    }

    #[inline]
    pub fn is_cold(&mut self, now: Duration) -> bool {
        if now >= self.next_look {
            self.look(now);
        }
        now < self.cold_until
    }

    fn look(&mut self, now: Duration) {
        self.misses += new_faults();
        if self.misses >= MISSES {
            self.cold_until = now + COLD;
        }
        if now >= self.window_end {
            (self.misses, self.window_end) = (0, now + WINDOW);
        }
        self.next_look = now + LOOK_INTERVAL;
        self.activity.is_cold.store(now < self.cold_until, Relaxed);
    }

    /// Keeps a message until its rows are in memory. Returns it if they are, or there is no room.
    pub fn hold(&mut self, store: &StoreOf<P>, sent: Sent<P>) -> Option<Sent<P>> {
        let Some(Needs { keys, trial, bytes }) = P::needs(&sent.msg) else { return Some(sent) };
        let bytes = bytes + OVERHEAD * (1 + keys.len());
        let is_missing = keys.iter().take(FEW_ROWS).any(|key| !store.is_resident(key));
        self.misses += u64::from(is_missing);
        let is_ready = !is_missing && trial.is_none() && keys.len() <= FEW_ROWS;
        let pool = &mut self.pools[usize::from(is_missing)];
        if is_ready || self.bytes + bytes > CAPACITY || !pool.grow() {
            return Some(sent);
        }
        self.bytes += bytes;
        self.held.extend(P::request(&sent.msg));
        let (store, fetched) = (store.checkpointed(), self.fetched.0.clone());
        pool.run(Box::new(move || {
            // A damaged row stops the actor when it reads that row itself.
            _ = catch_unwind(AssertUnwindSafe(|| {
                store.prefetch(&keys);
                trial.into_iter().for_each(|trial| trial(&store));
            }));
            _ = fetched.send((sent, bytes, new_faults())); // the node may have stopped
        }));
        None
    }

    /// Returns a message whose rows have been read, and its size.
    pub fn release(&mut self) -> Option<(Sent<P>, usize)> {
        let (sent, bytes, faults) = self.fetched.1.try_recv().ok()?;
        self.bytes -= bytes;
        self.misses += faults;
        if let Some(id) = P::request(&sent.msg) {
            self.held.remove(&id);
        }
        Some((sent, bytes))
    }
}

/// Returns how often this thread has waited for a page since the last call.
fn new_faults() -> u64 {
    let faults = major_faults();
    faults.saturating_sub(FAULTS.replace(faults))
}

type Job = Box<dyn FnOnce() + Send>;

/// Threads that start when they are first needed.
struct Pool {
    jobs: Sender<Job>,
    queue: Arc<Mutex<Receiver<Job>>>,
    threads: Vec<JoinHandle<()>>,
}

impl Pool {
    /// Starts one more thread if it may, and returns whether there is any.
    fn grow(&mut self) -> bool {
        if self.threads.len() < THREADS {
            let queue = Arc::clone(&self.queue);
            let jobs = std::iter::from_fn(move || lock(&queue).recv().ok());
            let thread = thread::Builder::new().name("prefetch".into());
            self.threads.extend(thread.spawn(|| jobs.for_each(|job| job())));
        }
        !self.threads.is_empty()
    }

    fn run(&self, job: Job) {
        _ = self.jobs.send(job); // the receiver lives as long as `self`
    }
}

impl Default for Pool {
    fn default() -> Self {
        let (jobs, queue) = channel();
        Pool { jobs, queue: Arc::new(Mutex::new(queue)), threads: Vec::new() }
    }
}

impl Drop for Pool {
    /// Drops the waiting jobs and awaits the running ones, since each keeps the store open.
    fn drop(&mut self) {
        self.jobs = channel().0;
        lock(&self.queue).try_iter().for_each(drop);
        self.threads.drain(..).for_each(|thread| _ = thread.join());
    }
}
