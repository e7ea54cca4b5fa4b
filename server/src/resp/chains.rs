//! A connection's interface to the cluster's chains, which execute groups of commands called
//! *runs*.
//!
//! A run consists of the commands that one connection has ready to send, encoded for
//! [`chainring_commands`]. The node gathers the runs of all connections into batches. The entries
//! that the local replica commits are reported to [`Events`], which wake blocked clients and reach
//! subscribers.
//!
//! A ring accepts these runs of commands too, but each run addresses the register of one key: see
//! [`ring`](super::ring).

mod audience;
mod backlog;
mod backup;
mod calls;
mod census;
mod detached;
mod large_reads;
mod memory;
mod peers;
mod relay;
mod scripts;
mod stamps;
mod subscribers;
mod time_wait;
mod trackers;
mod updates;
mod waiters;

pub(super) use audience::Topic;
pub(crate) use backup::BackupSnapshot;
pub(super) use backup::Pages;
pub(crate) use calls::Network;
pub use chainring_model::front::resend::Failure;
pub(crate) use large_reads::ReadSnapshot;
pub(super) use memory::{MemoryLimit, OVER_MEMORY};
pub(super) use scripts::Scripts;
pub(super) use stamps::Stamps;
pub(super) use subscribers::{Listener, Start};
pub(super) use trackers::overlap;
pub(super) use waiters::{Moves, Purpose, Unblock, Waiter};

use super::Registers;
use super::cursor::Cursors;
use super::users::User;
use calls::Calls;
use census::Census;
use chainring_commands::CountReceivers;
use chainring_commands::limits::{ENTRY_BYTES, Limits};
use chainring_commands::{Answer, Answers, Header, Message, Placement, RunWriter, decode_signal};
use chainring_model::chain::Reads;
use chainring_model::front::delivery::Member;
use chainring_model::kv::{Effects, Key, Table, Value};
use futures_util::future::BoxFuture;
use relay::Relay;
use stateright::actor::Id;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::iter::once;
use std::sync::{Arc, Mutex, OnceLock};
use subscribers::Subscribers;
use time_wait::{TimeWait, lacks_time};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};
use trackers::Trackers;
use updates::{Session, Updates};
use waiters::Waiters;

/// A handle for executing batches of commands on a cluster's chains or ring. Only a node can create
/// it.
#[derive(Clone)]
pub struct Chains(Arc<Inner>);

struct Inner {
    node: Box<dyn Backend>,
    /// For each chain, the input queue of its batching task, which answers or drops each [`Run`] by
    /// the deadline. The queue stays short because each connection has few requests in flight.
    queues: Vec<mpsc::UnboundedSender<Run>>,
    events: Arc<Events>,
    scripts: Scripts,
    cursors: Mutex<Cursors>,
    calls: Calls,
    /// The sessions in which other nodes send their changes.
    sessions: Mutex<BTreeMap<Id, Session>>,
    memory: MemoryLimit,
    time_wait: TimeWait,
    limits: OnceLock<Limits>,
}

/// The interface that a node provides to its client connections. Chains are numbered from 0.
pub(crate) trait Backend: Send + Sync {
    /// Returns how keys are spread over the chains.
    fn placement(&self) -> Placement;
    /// Returns the cluster's agreed time in microseconds since 1970, if this node knows it.
    fn micros(&self) -> Option<i64>;
    /// Returns the cluster's agreed time for the header of a [`Run`]. The timestamp is needed only
    /// while a node of release 0.1.8 may execute the commands.
    fn stamp(&self) -> Option<i64> {
        self.micros()
    }
    /// See [`Service::full`](super::Service::full).
    fn full(&self, chain: usize) -> Option<String>;
    /// See [`Service::size_hint`](super::Service::size_hint).
    fn size_hint(&self, key: &[u8]) -> usize;
    /// Returns how many members the shortest chain has.
    fn members(&self) -> usize;
    /// Returns the local replica's commit index, if the replica is a member of `chain` and holds a
    /// lease.
    fn follows(&self, chain: usize) -> Option<u64>;
    /// Returns the number of keys that have expired in this node's chain since the node started.
    fn expired(&self) -> u64;

    /// Returns the node's limits on commands, and whether the cluster's feature level allows them.
    fn limits(&self) -> (Limits, bool) {
        (Limits::FIXED, false)
    }

    /// Returns the free bytes of the node's disk.
    fn disk_room(&self) -> u64 {
        u64::MAX
    }

    /// Ends this node's slow scripts, and returns whether there were any.
    fn kill_scripts(&self) -> bool {
        false
    }

    /// Returns the chain of the local replica.
    fn own_chain(&self) -> usize {
        0
    }

    /// Takes a snapshot after the local replica's next step, if that is a chain member.
    fn snapshot(&self) -> BoxFuture<'_, Option<ReadSnapshot>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the local replica's state, if the replica is a member of `chain`.
    fn member(&self, chain: usize) -> Option<Member> {
        self.follows(chain).map(|it| Member { committed: it, received: it, has_lease: true })
    }

    /// Returns for how much longer busy nodes postpone deadlines, if they do.
    fn grace(&self) -> Option<std::time::Duration> {
        None
    }

    /// Takes a snapshot of the local replica that includes every write acknowledged so far. Returns
    /// `None` unless the replica is a chain member with a lease. Waits without a timeout for
    /// pending log entries to commit.
    fn freeze(&self) -> BoxFuture<'_, Option<BackupSnapshot>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the interface for listing a ring's keys, or `None` in a cluster of chains.
    fn registers(&self) -> Option<&dyn Registers> {
        None
    }

    /// Returns the number of chains.
    fn count(&self) -> usize {
        self.placement().chains as usize
    }

    /// Returns the chain of a key.
    fn place(&self, key: &[u8]) -> usize {
        self.placement().place(key) as usize
    }
}

/// A group of one connection's commands, sent together to be included in a batch.
#[doc(hidden)]
pub struct Run {
    pub bytes: Value,
    /// On a ring, the key that the commands operate on. `None` on a chain, or if they have no key.
    pub key: Option<Key>,
    /// The Lua scripts that the commands call.
    pub scripts: Vec<Value>,
    /// The read policy for the commands, or `None` if they must go through the replicated log.
    pub reads: Option<Reads>,
    /// Whether the request, once sent, waits for its result without a deadline.
    pub is_persistent: bool,
    pub reply_to: oneshot::Sender<RunResult>,
}

/// A [`Run`] for a chain, before it is submitted.
#[derive(Clone)]
pub(super) struct Request {
    chain: usize,
    bytes: Value,
    key: Option<Key>,
    scripts: Vec<Value>,
    reads: Option<Reads>,
    is_persistent: bool,
}

/// The encoded answers (at least one) to the commands of a [`Run`], or the reason for its failure.
pub(crate) type RunResult = Result<Value, Failure>;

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
}

/// The blocked clients and subscribers that wait for the replica's commits.
#[derive(Default)]
pub(crate) struct Events {
    pub(super) trackers: Trackers,
    pub(super) waiters: Waiters,
    pub(super) subscribers: Subscribers,
    census: Census,
    /// Set in a cluster of several chains.
    relay: OnceLock<Relay>,
    is_backing_up: std::sync::atomic::AtomicBool,
}

impl Events {
    /// Wakes blocked clients and delivers messages for the committed entry at `index`.
    pub(crate) fn committed(&self, index: u64, effects: &Effects) {
        self.trackers.committed(index, effects);
        let rows = effects.writes.iter().filter(|(key, _)| key.table() == Table::Keys);
        self.waiters.wake(rows.map(|(key, value)| (&key[..], value.is_some())));
        let messages = effects.messages.iter().filter_map(|bytes| Message::decode(bytes));
        self.relay.get().inspect(|relay| relay.committed(index, &effects.messages));
        self.subscribers.deliver(index, messages);
        let signals = effects.messages.iter().filter_map(|bytes| decode_signal(bytes));
        signals.for_each(|signal| self.census.receive(signal));
    }

    /// Disconnects all subscribers if the local replica has skipped log entries or is not a chain
    /// member.
    pub(crate) fn poll(&self, member: Option<Member>) {
        self.trackers.poll(member);
        self.relay.get().inspect(|relay| relay.poll(member));
        self.subscribers.poll(member);
    }

    /// Returns the function that counts a message's receivers at all nodes.
    pub(crate) fn receivers(&self) -> CountReceivers {
        let all = self.subscribers.clone();
        Arc::new(move |kind, channel| all.receivers(kind, channel).map(|count| count as u32))
    }
}

impl Chains {
    pub(crate) fn new(
        node: impl Backend + 'static,
        queues: Vec<mpsc::UnboundedSender<Run>>,
        events: Arc<Events>,
    ) -> Self {
        let (cursors, calls, sessions, memory, time_wait, limits) = Default::default();
        let scripts = Scripts::new(Arc::clone(&events.subscribers.updates));
        if node.count() > 1 {
            events.relay.get_or_init(|| Relay::new(node.count()));
        }
        Chains(Arc::new(Inner {
            node: Box::new(node),
            queues,
            events,
            scripts,
            cursors,
            calls,
            sessions,
            memory,
            time_wait,
            limits,
        }))
    }

    pub(crate) fn node(&self) -> &dyn Backend {
        &*self.0.node
    }

    pub(super) fn events(&self) -> &Arc<Events> {
        &self.0.events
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

    /// Returns the node's limits on commands, once they are in use.
    pub(super) fn limits(&self) -> Option<&Limits> {
        let known = &self.0.limits;
        known.get().or_else(|| {
            let (limits, is_in_use) = self.node().limits();
            is_in_use.then(|| known.get_or_init(|| limits))
        })
    }

    /// Returns the size of a write for which the disk has room: it takes about four times that.
    fn largest_write(&self) -> usize {
        usize::try_from(self.node().disk_room() / 4).unwrap_or(usize::MAX).max(ENTRY_BYTES)
    }

    /// Adds to an error about `command-size` that the disk has lowered that limit, if it has.
    pub(super) fn explain(&self, error: &mut Cow<'static, str>) {
        let is_lowered = self.limits().is_some_and(|it| self.largest_write() < it.command_bytes);
        if is_lowered && error.contains("`command-size`") {
            *error += ". This node's disk is nearly full, which lowers that limit for writes";
        }
    }

    /// Puts encoded commands behind a header. Only nodes of release 0.1.8 use the timestamp in it;
    /// later releases read the clock when they execute the commands.
    pub(super) fn request(
        &self,
        chain: usize,
        options: RunOptions<'_>,
        items: &mut dyn ExactSizeIterator<Item = &[u8]>,
        scripts: Vec<Value>,
        stamps: &mut Stamps,
    ) -> Request {
        let RunOptions { resp3, reads, is_persistent, is_brief, key, user } = options;
        // A ring always reads from a quorum, whatever the read policy.
        let reads = if key.is_some() { reads.and(Some(Reads::Any)) } else { reads };
        let full = if reads.is_none() { self.node().full(chain) } else { None };
        let mut header = Header::default();
        let stamp = self.node().stamp().map(|micros| stamps.next(micros, items.len()));
        (header.now, header.resp3) = (stamp.map(|(millis, _)| millis), resp3);
        header.seed = fastrand::u64(..u64::MAX / 1000) * 1000 + stamp.map_or(0, |it| it.1);
        (header.hides_due, header.full) = (reads == Some(Reads::Eventual), full.as_deref());
        header.over_memory = self.memory().is_exceeded();
        header.rights = user.map(User::inside_scripts).unwrap_or_default();
        let placement = self.node().placement();
        header.home = (placement.chains > 1).then_some((placement, chain as u32));
        // A ring has no snapshot to read from, but its long scripts take turns too.
        header.is_brief = is_brief && (key.is_none() || !scripts.is_empty());
        header.limits = self.limits().copied();
        if let Some(limits) = header.limits.as_mut().filter(|_| reads.is_none()) {
            limits.command_bytes = limits.command_bytes.min(self.largest_write());
        }
        let mut run = RunWriter::new(&header);
        items.for_each(|item| run.append(item));
        // A batch of reads has no scripts of its own.
        scripts.iter().filter(|_| reads.is_some()).for_each(|script| run.script(script));
        let (bytes, key) = (Value::from(run.as_bytes()), key.cloned());
        Request { chain, bytes, key, scripts, reads, is_persistent }
    }

    /// Sends a request to its chain.
    pub(super) fn submit(&self, mut request: Request) -> impl Future<Output = RunResult> + use<> {
        let (this, reads) = (self.clone(), request.reads);
        let submit = |chains: &Chains, request: &Request| {
            let (reply_to, answers) = oneshot::channel();
            let Request { chain, bytes, key, scripts, reads, is_persistent } = request.clone();
            // Sending fails only at shutdown, when the batching task has ended. The reply channel
            // is then dropped, which is handled below.
            let _ = chains.0.queues[chain].send(Run {
                bytes,
                key,
                scripts,
                reads,
                is_persistent,
                reply_to,
            });
            answers
        };
        let dropped = if reads.is_some() { Failure::Unavailable } else { Failure::Unknown };
        let is_whole = !request.scripts.iter().any(Scripts::is_missing);
        let (sent, mut refused_at) = (is_whole.then(|| submit(self, &request)), None);
        async move {
            let mut pending = match sent {
                Some(pending) => pending,
                None => {
                    Box::pin(this.find_scripts(&mut request.scripts, request.bytes.len())).await?;
                    submit(&this, &request)
                }
            };
            loop {
                let answers = pending.await.unwrap_or(Err(dropped))?;
                if reads.is_none() && this.events().trackers.has_clients() {
                    let (trackers, calls) = (&this.events().trackers, &this.0.calls);
                    Box::pin(trackers.await_invalidations(this.node(), calls, request.chain)).await;
                }
                let mut retries =
                    |now| this.0.time_wait.retries(*refused_at.get_or_insert(now), now);
                if !lacks_time(&answers) || !retries(Instant::now()) {
                    return Ok(answers);
                }
                // Boxing the rarely needed timer keeps the enclosing future small.
                Box::pin(sleep(time_wait::PAUSE)).await;
                pending = submit(&this, &request);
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
            self.submit(self.request(chain, options, &mut once(item), Vec::new(), stamps))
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

/// Returns the encoding of the commands that `write` appends, without a header.
pub(super) fn encoded(write: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
    let mut items = RunWriter::without_header();
    write(&mut items);
    items.into_bytes()
}

impl fmt::Debug for Chains {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Chains({})", self.node().count())
    }
}
