//! A connection's interface to the cluster's chains or ring, which execute groups of commands
//! called *runs*.
//!
//! A run consists of the commands that one connection has ready to send, encoded for
//! [`chainring_commands`]. The node gathers the runs of all connections into batches. The entries
//! that the local replica commits are reported to [`Events`], which wake blocked clients and reach
//! subscribers.
//!
//! A ring accepts these runs of commands too, but each run addresses the register of one key: see
//! [`ring`](super::ring).
//!
//! A command answers `TRYAGAIN` in these cases:
//!
//! - A read missed its deadline, or clients overwrote too much data during one long read.
//! - A write was never sent: it was queued behind one that missed its deadline, `min-copies` is
//!   above the chain's length, or on a ring its deadline passed before any replica was sent its
//!   value.
//! - The chain was recovered by force, and another one has not answered since.
//! - The command needs the time, and the nodes have agreed on none.
//! - A script ends with a `TRYAGAIN` error of its own.
//! - An `UNSUBSCRIBE` cannot be confirmed by its deadline.
//! - The node is busy with other large replies, or has too many commands under way.

mod admission;
mod backlogs;
mod backup;
mod compat;
mod delivery;
mod detached;
mod large_reads;
mod maps;
mod memory;
mod moves;
mod relay;
mod rounds;
mod sharing;
mod time_wait;
mod wake_ups;

pub(super) use admission::Sender;
pub(super) use backup::Pages;
pub(super) use compat::Stamps;
pub(super) use maps::MOVE_PAUSE;
pub(super) use memory::{MemoryLimit, OVER_MEMORY};

use super::backend::{Backend, Failure, Run, RunResult, encoded};
use super::budget::BULK;
use super::cursor::Cursors;
use super::events::Events;
use super::peers::calls::Calls;
use super::peers::scripts::Scripts;
use super::peers::updates::{Session, Updates};
use super::users::User;
use admission::Admission;
use chainring_commands::limits::{ENTRY_BYTES, Limits, Memory};
use chainring_commands::move_state::Route;
use chainring_commands::shard_map::Hashing;
use chainring_commands::{Answer, Answers, Header, Level, RunWriter};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use rounds::Rounds;
use stateright::actor::Id;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::iter::{once, repeat_n};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, RwLock};
use time_wait::{TimeWait, lacks_time};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// A handle for executing batches of commands on a cluster's chains or ring. Only a node can create
/// it.
#[derive(Clone)]
pub struct Executor(Arc<Inner>);

struct Inner {
    node: Box<dyn Backend>,
    /// The entry of each chain that the node has ever had a gateway to.
    admissions: RwLock<Vec<Admission>>,
    events: Arc<Events>,
    scripts: Scripts,
    cursors: Mutex<Cursors>,
    calls: Calls,
    /// The sessions in which other nodes send their changes.
    sessions: Mutex<BTreeMap<Id, Session>>,
    memory: MemoryLimit,
    time_wait: TimeWait,
    chains: moves::Chains,
    copies: Copies,
    awaited: wake_ups::Awaited,
    limits: OnceLock<Limits>,
    /// The smallest memory among the nodes, in MiB.
    smallest_memory: AtomicU32,
    /// Whether the node has reached the newest level, and so need not be asked again.
    is_newest: AtomicBool,
}

/// The copies of all shared rows, and those of the setting alone. Concurrent copies would make each
/// other's patches stale. A copy's result is the chains that are importing.
type Copies = [Rounds<Result<Vec<u32>, Failure>>; 2];

/// A [`Run`] for a chain, before it is submitted.
#[derive(Clone)]
pub(super) struct Request {
    chain: usize,
    pub bytes: Value,
    key: Option<Key>,
    scripts: Vec<Value>,
    reads: Option<Reads>,
    is_persistent: bool,
    /// Whether it needs a [ticket](Backend::ticket). The steps of moves do not.
    needs_ticket: bool,
}

/// The options shared by all commands of a [`Run`].
#[derive(Clone, Copy, Default)]
pub(super) struct RunOptions<'a> {
    pub(super) resp3: bool,
    /// See [`Run::reads`].
    pub(super) reads: Option<Reads>,
    /// See [`Run::is_persistent`].
    pub(super) is_persistent: bool,
    /// See [`Header::is_brief`].
    pub(super) is_brief: bool,
    /// See [`Run::key`].
    pub(super) key: Option<&'a Key>,
    /// The user whose rights apply inside scripts and transactions.
    pub(super) user: Option<&'a User>,
    /// The number of the map by which the chain was chosen.
    pub(super) map: u32,
    /// Whether the chain has to be told which it is, even if no key has ever moved.
    pub(super) needs_route: bool,
}

impl Executor {
    pub(crate) fn new(
        node: impl Backend + 'static,
        queues: Vec<mpsc::UnboundedSender<Run>>,
        events: Arc<Events>,
    ) -> Self {
        let (cursors, calls, sessions, memory, time_wait, limits) = Default::default();
        let scripts = Scripts::new(Arc::clone(&events.subscribers.updates));
        events.maps.start(node.base());
        let executor = Executor(Arc::new(Inner {
            node: Box::new(node),
            admissions: RwLock::default(),
            events,
            scripts,
            cursors,
            calls,
            sessions,
            memory,
            time_wait,
            chains: Default::default(),
            copies: Default::default(),
            awaited: Default::default(),
            limits,
            smallest_memory: AtomicU32::new(u32::MAX),
            is_newest: AtomicBool::new(false),
        }));
        queues.into_iter().for_each(|queue| executor.add_chain(queue));
        executor
    }

    /// Begins to use the next chain, whose batching task reads `queue`.
    pub(crate) fn add_chain(&self, queue: mpsc::UnboundedSender<Run>) {
        self.admit_to(self.events().chains_in_use(), queue);
        self.events().add_chain(self.node().own_chain());
    }

    /// Stops using the last chain. Its commands fail once its batching task ends.
    pub(crate) fn remove_chain(&self) {
        self.events().remove_chain();
    }

    /// Counts the chains that the node has a gateway to.
    #[inline]
    pub(crate) fn chains_in_use(&self) -> u32 {
        self.events().chains_in_use() as u32
    }

    /// Returns how many members the shortest chain with keys has.
    pub(super) fn members(&self) -> usize {
        let members = |chain: &u32| self.node().members(*chain as usize);
        self.map().active().iter().map(members).min().unwrap_or(0)
    }

    pub(crate) fn node(&self) -> &dyn Backend {
        &*self.0.node
    }

    /// Returns whether `cluster-mode` is in effect.
    pub(crate) fn is_in_cluster_mode(&self) -> bool {
        self.slot_ranges().is_some()
    }

    pub(super) fn events(&self) -> &Arc<Events> {
        &self.0.events
    }

    pub(super) fn copies(&self) -> &Copies {
        &self.0.copies
    }

    pub(super) fn scripts(&self) -> &Scripts {
        &self.0.scripts
    }

    pub(super) fn cursors(&self) -> &Mutex<Cursors> {
        &self.0.cursors
    }

    pub(super) fn updates(&self) -> &Updates {
        &self.0.events.subscribers.updates
    }

    pub(super) fn memory(&self) -> &MemoryLimit {
        &self.0.memory
    }

    /// Returns the feature level in use.
    #[inline]
    pub(super) fn level(&self) -> Level {
        if self.0.is_newest.load(Relaxed) { Level::NEWEST } else { self.ask_level() }
    }

    #[cold]
    fn ask_level(&self) -> Level {
        let level = self.node().level();
        self.0.is_newest.fetch_or(level == Level::NEWEST, Relaxed);
        level
    }

    /// Returns the limits on commands that are in force.
    #[inline]
    pub(super) fn limits(&self) -> Limits {
        self.carried_limits().lowered()
    }

    /// Returns the limits for a run's header, which the memory has not lowered yet.
    #[inline]
    pub(super) fn carried_limits(&self) -> Limits {
        let level = self.level();
        if !level.carries_limits() {
            return Limits::FIXED;
        }
        let mut limits = *self.0.limits.get_or_init(|| self.node().limits());
        let smallest = Memory(self.0.smallest_memory.load(Relaxed));
        limits.memory = limits.memory.filter(|_| level.carries_memory()).min(Some(smallest));
        limits
    }

    pub(crate) fn set_smallest_memory(&self, memory: Memory) {
        self.0.smallest_memory.store(memory.0, Relaxed);
        self.scripts().set_memory(memory);
    }

    pub(crate) fn set_own_memory(&self, memory: Memory) {
        self.events().trackers.set_memory(memory);
    }

    /// Returns the size of a write for which the disk has room: it takes about four times that.
    fn largest_write(&self) -> usize {
        usize::try_from(self.node().disk_room() / 4).unwrap_or(usize::MAX).max(ENTRY_BYTES)
    }

    /// Adds to an error about `command-size` that the disk has lowered that limit, if it has.
    pub(super) fn explain(&self, error: &mut Cow<'static, str>) {
        let is_lowered = self.largest_write() < self.limits().command_bytes;
        if is_lowered && error.contains("`command-size`") {
            *error += ". This node's disk is nearly full, which lowers that limit for writes";
        }
    }

    /// Puts encoded commands behind a header.
    pub(super) fn request(
        &self,
        chain: usize,
        options: RunOptions<'_>,
        items: &mut dyn ExactSizeIterator<Item = &[u8]>,
        scripts: Vec<Value>,
        stamps: &mut Stamps,
    ) -> Request {
        let RunOptions { resp3, reads, is_persistent, is_brief, key, user, map, needs_route } =
            options;
        // A ring always reads from a quorum, whatever the read policy.
        let reads = if key.is_some() { reads.and(Some(Reads::Any)) } else { reads };
        let full = if reads.is_none() { self.node().full(chain) } else { None };
        let (level, mut limits) = (self.level(), self.carried_limits());
        if reads.is_none() {
            limits.command_bytes = limits.command_bytes.min(self.largest_write());
        }
        let mut header = Header::at(level, limits);
        (header.seed, header.resp3) = (fastrand::u64(..u64::MAX / 1000) * 1000, resp3);
        if !level.stores_time()
            && let Some(micros) = self.node().micros()
        {
            stamps.stamp(&mut header, micros, items.len());
        }
        (header.hides_due, header.full) = (reads == Some(Reads::Eventual), full.as_deref());
        header.over_memory = self.memory().is_exceeded();
        header.rights = user.map(User::inside_scripts).unwrap_or_default();
        let (base, count) = (self.node().base(), self.chains_in_use());
        header.home = base.placement().filter(|_| map == 0).map(|it| (it, chain as u32));
        // Otherwise a node of an earlier release may execute the run.
        if needs_route || map > 0 || count > base.chains || base.hashing == Hashing::Slot {
            header.route = Some(Route { number: map, chain: chain as u32, base });
        }
        // A ring has no snapshot to read from, but its long scripts take turns too, and so do
        // writes that make a value much longer.
        let may_grow = reads.is_none() && level.carries_memory();
        header.is_brief = is_brief && (key.is_none() || !scripts.is_empty() || may_grow);
        let mut run = RunWriter::new(&header);
        let mut large = None;
        while let Some(item) = items.next() {
            if item.len() > BULK && items.len() == 0 {
                large = Some(item);
            } else {
                run.append(item);
            }
        }
        // A batch of reads has no scripts of its own.
        scripts.iter().filter(|_| reads.is_some()).for_each(|script| run.script(script));
        let bytes = large.map_or_else(|| run.as_bytes().into(), |it| joined(run.as_bytes(), it));
        let needs_ticket = count > 1 && !needs_route;
        Request { chain, bytes, key: key.cloned(), scripts, reads, is_persistent, needs_ticket }
    }

    /// Sends a request to its chain, which has to be one that the node has a gateway to. The node's
    /// own requests have no `sender`.
    pub(super) fn submit(
        &self,
        mut request: Request,
        sender: Option<Sender<'_>>,
    ) -> impl Future<Output = RunResult> + use<> {
        let this = self.clone();
        let reads = request.reads;
        let dropped = if reads.is_some() { Failure::Unavailable } else { Failure::Unknown };
        let is_lone = sender.is_none_or(|sender| sender.is_lone);
        let is_whole = !request.scripts.iter().any(Scripts::is_missing);
        let mut ticket =
            if request.needs_ticket { self.node().ticket(request.chain) } else { Some(0) };
        let sent =
            if is_whole && ticket.is_some() { self.try_send(&request, is_lone) } else { None };
        let client = sender.filter(|_| sent.is_none()).map(|sender| Arc::clone(sender.client));
        let mut refused_at = None;
        async move {
            let mut pending = match sent {
                Some(pending) => pending,
                None => {
                    if ticket.is_none() {
                        ticket = Some(Box::pin(this.await_ticket(request.chain)).await?);
                    }
                    if !is_whole {
                        let bytes = request.bytes.len();
                        Box::pin(this.find_scripts(&mut request.scripts, bytes)).await?;
                    }
                    Box::pin(this.send(&request, is_lone, client.as_deref())).await?
                }
            };
            loop {
                let answers = pending.result(&this).await.unwrap_or(Err(dropped))?;
                if request.needs_ticket && this.node().ticket(request.chain) != ticket {
                    return Err(dropped);
                }
                if reads.is_none() && this.events().trackers.has_clients() {
                    Box::pin(this.await_invalidations(request.chain)).await;
                }
                let mut retries =
                    |now| this.0.time_wait.retries(*refused_at.get_or_insert(now), now);
                if !lacks_time(&answers) || !retries(Instant::now()) {
                    return Ok(answers);
                }
                // Boxing the rarely needed timer keeps the enclosing future small.
                Box::pin(sleep(time_wait::PAUSE)).await;
                pending = Box::pin(this.send(&request, is_lone, None)).await?;
            }
        }
    }

    /// Executes one encoded command. If `reads` is set, tries it as a read first. Otherwise, or if
    /// the command needs to write, sends it through the replicated log.
    pub(super) async fn ask(&self, chain: usize, reads: Option<Reads>, item: &[u8]) -> RunResult {
        self.ask_as(chain, RunOptions { reads, ..RunOptions::default() }, item).await
    }

    /// Executes one encoded command as [`ask`](Self::ask) does, with these options.
    pub(super) async fn ask_as(
        &self,
        chain: usize,
        options: RunOptions<'_>,
        item: &[u8],
    ) -> RunResult {
        let send = |options| {
            let stamps = &mut Stamps::default();
            self.submit(self.request(chain, options, &mut once(item), Vec::new(), stamps), None)
        };
        let answers = send(options).await?;
        if Answers::new(&answers).next() != Some(Answer::NeedsWrite) {
            return Ok(answers);
        }
        send(RunOptions { reads: None, ..options }).await
    }

    /// Commits a no-op log entry on `chain`, and returns whether that succeeded.
    pub(crate) async fn commit_nothing(&self, chain: usize) -> bool {
        self.ask(chain, None, &encoded(|run| run.literal(b"+OK\r\n"))).await.is_ok()
    }

    /// Deletes one batch of expired keys and of rows left over from deleted collections. Returns
    /// whether more remain. The first batch is tried as a read, which avoids a write if there is
    /// nothing to delete. Later batches skip the read: their rows may have uncommitted writes, so
    /// the tail would have to scan past all recently deleted rows, delaying commits.
    pub(crate) async fn sweep(&self, chain: usize, is_first: bool) -> bool {
        let reads = is_first.then_some(Reads::Any);
        let swept = self.ask(chain, reads, &encoded(RunWriter::sweep)).await;
        swept.is_ok_and(|answers| Answers::new(&answers).next() == Some(Answer::Reply(b":1\r\n")))
    }
}

/// Concatenates two parts without the copy that a `Vec` would add.
fn joined(first: &[u8], second: &[u8]) -> Value {
    let mut all: Arc<[u8]> = repeat_n(0, first.len() + second.len()).collect();
    let (start, end) = Arc::make_mut(&mut all).split_at_mut(first.len());
    start.copy_from_slice(first);
    end.copy_from_slice(second);
    Value::of(all)
}

impl fmt::Debug for Executor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Chains({})", self.chains_in_use())
    }
}
