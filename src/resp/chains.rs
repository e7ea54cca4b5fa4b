//! The chains behind a node, as connections see them: they take *runs* of commands.
//!
//! A run is what one connection has ready, encoded for [`chainring_commands`]. The node gathers the
//! runs of all connections into batches. What the node's replica commits comes back as [`Events`],
//! which wake blocked clients and reach subscribers.
//!
//! A ring takes runs in the same way, each for the register of one key: see [`ring`](super::ring).

mod backup;
mod census;
mod detached;
mod memory;
mod scripts;
mod stamps;
mod subscribers;
mod time_wait;
mod waiters;

pub(crate) use backup::BackupSnapshot;
pub(super) use backup::Pages;
pub use chainring_model::front::resend::Failure;
pub(super) use memory::{MemoryLimit, OVER_MEMORY};
pub(super) use scripts::Scripts;
pub(super) use stamps::Stamps;
pub(super) use subscribers::{Listener, Start, Topic};
pub(super) use waiters::{Moves, Purpose, Unblock, Waiter};

use super::Registers;
use super::users::User;
use census::Census;
use chainring_commands::{Answer, Answers, Header, Message, Placement, RunWriter, decode_signal};
use chainring_model::chain::Reads;
use chainring_model::front::delivery::Member;
use chainring_model::kv::{Effects, Key, Table, Value};
use futures_util::future::BoxFuture;
use std::fmt;
use std::iter::once;
use std::sync::Arc;
use subscribers::Subscribers;
use time_wait::{TimeWait, lacks_time};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};
use waiters::Waiters;

/// The chains of a cluster, or its ring, which execute batches of commands. Only a node makes one.
#[derive(Clone)]
pub struct Chains(Arc<Inner>);

struct Inner {
    node: Box<dyn Backend>,
    /// For each chain, the queue of the task that makes its batches. That task answers or drops a
    /// run by its deadline. A connection has few runs in flight, which bounds the queue.
    queues: Vec<mpsc::UnboundedSender<Run>>,
    events: Arc<Events>,
    scripts: Scripts,
    memory: MemoryLimit,
    time_wait: TimeWait,
}

/// The node's services to its connections. Chains are numbered from 0.
pub(crate) trait Backend: Send + Sync {
    /// Returns how keys are spread over the chains.
    fn placement(&self) -> Placement;
    /// Returns the agreed time in microseconds since 1970, if the node has one.
    fn micros(&self) -> Option<i64>;
    /// Returns the same time for a run's header, while a node of release 0.1.8 may execute the run.
    fn stamp(&self) -> Option<i64> {
        self.micros()
    }
    /// See [`Service::full`](super::Service::full).
    fn full(&self, chain: usize) -> Option<String>;
    /// See [`Service::size_hint`](super::Service::size_hint).
    fn size_hint(&self, key: &[u8]) -> usize;
    /// Returns how many members the shortest chain has.
    fn members(&self) -> usize;
    /// How far the node's replica has committed, if it is a member of this chain with a lease.
    fn follows(&self, chain: usize) -> Option<u64>;
    /// Returns how many keys have expired in the chain of the node's replica since the node
    /// started.
    fn expired(&self) -> u64;

    /// Returns the state of the node's replica, if that is a member of this chain.
    fn member(&self, chain: usize) -> Option<Member> {
        self.follows(chain).map(|it| Member { committed: it, received: it, has_lease: true })
    }

    /// Snapshots the rows of the node's replica, with every write that has been acknowledged so
    /// far. `None` if it is no member with a lease. It waits for as long as entries do not commit.
    fn freeze(&self) -> BoxFuture<'_, Option<BackupSnapshot>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the listing of a ring's registers, or `None` in a cluster of chains.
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

/// A run on its way to a batch.
#[doc(hidden)]
pub struct Run {
    pub bytes: Value,
    /// On a ring, the key of the run's register, unless its commands have no key.
    pub key: Option<Key>,
    /// The scripts that the run calls.
    pub scripts: Vec<Value>,
    /// Which replica may answer it; `None` if it goes through the log.
    pub reads: Option<Reads>,
    /// Whether it has no deadline once it is sent.
    pub is_persistent: bool,
    pub reply_to: oneshot::Sender<RunResult>,
}

/// The answers to a run, at least one, or why there are none.
pub(crate) type RunResult = Result<Value, Failure>;

/// The options that all items of a run share.
#[derive(Clone, Copy, Default)]
pub(super) struct RunOptions<'a> {
    pub(super) resp3: bool,
    /// As [`Run::reads`].
    pub(super) reads: Option<Reads>,
    /// As [`Run::is_persistent`].
    pub(super) is_persistent: bool,
    /// As [`Run::key`].
    pub(super) key: Option<&'a Key>,
    /// The user whose rights apply inside scripts and transactions.
    pub(super) user: Option<&'a User>,
}

/// The blocked clients and subscribers that wait for the replica's commits.
#[derive(Default)]
pub(crate) struct Events {
    pub(super) waiters: Waiters,
    pub(super) subscribers: Subscribers,
    census: Census,
    is_backing_up: std::sync::atomic::AtomicBool,
}

impl Events {
    /// Wakes blocked clients and delivers messages for the committed entry at `index`.
    pub(crate) fn committed(&self, index: u64, effects: &Effects) {
        let rows = effects.writes.iter().filter(|(key, _)| key.table() == Table::Keys);
        self.waiters.wake(rows.map(|(key, value)| (&key[..], value.is_some())));
        let messages = effects.messages.iter().filter_map(|bytes| Message::decode(bytes));
        self.subscribers.deliver(index, messages);
        let signals = effects.messages.iter().filter_map(|bytes| decode_signal(bytes));
        signals.for_each(|signal| self.census.receive(signal));
    }

    /// Closes the connections of subscribers if the replica has skipped entries, or is no member.
    pub(crate) fn poll(&self, member: Option<Member>) {
        self.subscribers.poll(member);
    }
}

impl Chains {
    pub(crate) fn new(
        node: impl Backend + 'static,
        queues: Vec<mpsc::UnboundedSender<Run>>,
        events: Arc<Events>,
    ) -> Self {
        let (scripts, memory, time_wait) = Default::default();
        Chains(Arc::new(Inner { node: Box::new(node), queues, events, scripts, memory, time_wait }))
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

    pub(super) fn memory(&self) -> &MemoryLimit {
        &self.0.memory
    }

    /// Sends encoded items to a chain as one run. Its stamp is for a node of release 0.1.8, since
    /// later ones read the time when they execute a run.
    pub(super) fn send(
        &self,
        chain: usize,
        options: RunOptions<'_>,
        items: &mut dyn ExactSizeIterator<Item = &[u8]>,
        scripts: Vec<Value>,
        stamps: &mut Stamps,
    ) -> impl Future<Output = RunResult> + use<> {
        let RunOptions { resp3, reads, is_persistent, key, user } = options;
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
        let mut run = RunWriter::new(&header);
        items.for_each(|item| run.append(item));
        let (this, bytes, key) = (self.clone(), Value::from(run.as_bytes()), key.cloned());
        let submit = move |chains: &Chains| {
            let (reply_to, answers) = oneshot::channel();
            let (bytes, key, scripts) = (bytes.clone(), key.clone(), scripts.clone());
            // The task ends only with the node. Then the run is dropped, which is handled below.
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
        let (mut pending, mut refused_at) = (submit(self), None);
        async move {
            loop {
                let answers = pending.await.unwrap_or(Err(dropped))?;
                let mut retries =
                    |now| this.0.time_wait.retries(*refused_at.get_or_insert(now), now);
                if !lacks_time(&answers) || !retries(Instant::now()) {
                    return Ok(answers);
                }
                // The box keeps the future of every other run small.
                Box::pin(sleep(time_wait::PAUSE)).await;
                pending = submit(&this);
            }
        }
    }

    /// Executes one item: as a read if `reads` allows that and it needs no write, and otherwise
    /// through the log.
    pub(super) async fn ask(&self, chain: usize, reads: Option<Reads>, item: &[u8]) -> RunResult {
        self.ask_as(chain, RunOptions { reads, ..RunOptions::default() }, item).await
    }

    /// Executes one item as [`ask`](Self::ask) does, with these options.
    pub(super) async fn ask_as(
        &self,
        chain: usize,
        options: RunOptions<'_>,
        item: &[u8],
    ) -> RunResult {
        let send = |options| {
            self.send(chain, options, &mut once(item), Vec::new(), &mut Stamps::default())
        };
        let answers = send(options).await?;
        if Answers::new(&answers).next() != Some(Answer::NeedsWrite) {
            return Ok(answers);
        }
        send(RunOptions { reads: None, ..options }).await
    }

    /// Has a chain commit an entry that writes nothing, and says whether it did.
    pub(crate) async fn commit_nothing(&self, chain: usize) -> bool {
        self.ask(chain, None, &encoded(|run| run.literal(b"+OK\r\n"))).await.is_ok()
    }

    /// Deletes a slice of the keys that are due, and of what deleted collections have left. Returns
    /// whether more is left. The first slice begins as a read, so that nothing is written where
    /// there is nothing. A later one does not: its rows may be dirty, and the tail would have to
    /// scan past all that has been deleted lately, while commits wait.
    pub(crate) async fn sweep(&self, chain: usize, is_first: bool) -> bool {
        let reads = is_first.then_some(Reads::Any);
        let swept = self.ask(chain, reads, &encoded(RunWriter::sweep)).await;
        swept.is_ok_and(|answers| Answers::new(&answers).next() == Some(Answer::Reply(b":1\r\n")))
    }
}

/// Returns the bytes of the items that `write` adds.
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
