//! Runs stateright actors with the atomic steps that their model assumes.
//!
//! In a model, a handler changes its state, saves and sends in one atomic step. The driver gives
//! the same effect with two threads: an *event loop* runs the handlers of all its actors, and a
//! *disk thread* stores their saves. It interprets the same commands as `ActorModel`, and an actor
//! cannot tell the two apart.
//!
//! # One iteration (*turn*) of the loop
//!
//! 1. **Take a batch** of messages from the inbox. If it is empty, wait until a message arrives or
//!    the next deadline is due.
//! 2. **Then read the clock, once.** Every message of the batch was sent before that reading. So a
//!    lease that is valid at the reading was valid when the message was sent, however long this
//!    process slept. Two readings could disagree about which timers are due. The clock keeps
//!    running while the machine is suspended.
//! 3. **Fire every timer that is due**, before any message. A timer is removed before its handler
//!    runs, and one that is set with zero delay fires in the next iteration. Its deadline is drawn
//!    at random from its range. A [coalesced](SendRules::waits_for_company) timer instead fires in
//!    the first iteration within its range, and wakes the loop only near the end of that range.
//! 4. **Run the handlers** for the batch and for messages between this driver's actors, in order,
//!    up to a limit. New deadlines count from the reading of step 2, which is the time at which the
//!    handlers logically run.
//! 5. **Submit the saves** to the disk thread: the newest of each actor, which contains its earlier
//!    ones. All pending saves share one sync.
//! 6. **Release a message only when its actor's saves are durable**, up to the step that sent it,
//!    in order. This also holds between two actors of one driver.
//!
//! # Persist, then send
//!
//! A message waits for its actor's saves **even if its own step saved nothing**: it may reveal an
//! earlier write that a power cut could undo. It does not wait for other actors' saves.
//! ```text
//! loop          A saves, then sends a │ B sends b ───────▶ │ A sends a' │ …
//! disk thread                         │ sync of A's save        │ ──▶ a, a'
//! ```
//! A protocol may be proved safe with a weaker rule. [`SendRules`] names messages that are sent at
//! once, although a crash may undo what they reveal. It also names *barriers*: everything is
//! durable before and after such a message is handled, and its handler's messages wait for that. A
//! barrier ends the iteration. Startup is a barrier for every actor.
//!
//! # Running the loop
//!
//! [`Driver::spawn`] runs the event loop on a dedicated thread. [`Driver::start`] returns the loop
//! to the caller, which can then share a thread between the loop and other work, such as serving
//! client sockets.
//!
//! # How the actors stop
//!
//! - [`Handle::stop`]: the current iteration finishes, and its output is committed and sent.
//! - A commit fails: it is not retried, and no message that waits for it or follows it is sent.
//! - A disk reports a missing store, which is checked twice a second: like a failed commit.
//! - A handler panics: that iteration's output is dropped. Earlier saves are valid, and complete.
//! - The trace cannot be written: like a failed commit, because a trace must be complete.
//!
//! To their peers, each case looks like a crash, which the models cover.

mod backlog;
pub(crate) mod changes;
mod commits;
mod deadlines;
mod detached;
mod event_loop;
mod inbox;
mod iteration;
mod observe;
mod route;
mod scheduler;
mod shaper;
mod slot;

use std::any::Any;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Wake, Waker};
use std::thread::{self, JoinHandle, Thread};
use std::time::Duration;

use stateright::actor::{Actor, Id};
use thiserror::Error;

#[doc(hidden)]
pub use self::detached::{Detached, Turn};
pub use self::event_loop::{Loop, Next};
pub use self::inbox::Inbox;
pub use self::observe::{CommandOf, Event, Observer, Step};
pub use self::route::{Outbox, Router, Routes};
pub use self::scheduler::{Choice, Offer, Scheduler};
#[doc(hidden)]
pub use self::shaper::RequestId;
pub use self::shaper::Shaper;
pub use crate::compat::{Lead, Releases};

use self::backlog::Backlog;
use self::commits::{Commits, Committer};
use self::inbox::Shared;
use self::iteration::{Current, Held, Iteration};
use self::slot::Slots;
use crate::clock::{BootClock, Clock};
use crate::disk::{Disk, DiskError, Disks, Failed};

/// A driver's queue limits and its settings for random choices.
#[derive(Clone, Debug)]
pub struct DriverConfig {
    /// Maximum number of messages in the inbox. Messages beyond the limit are dropped.
    pub inbox_messages: usize,
    /// Maximum total size in bytes of the decoded network messages in the inbox. Messages beyond
    /// the limit are dropped.
    pub inbox_bytes: usize,
    /// Maximum messages handled in one loop iteration.
    pub batch: usize,
    /// Delay before a random choice (`Out::choose_random`) is delivered.
    pub random_delay: Range<Duration>,
    /// Seed for random choices and timer jitter; `None` for a new seed at each start.
    pub seed: Option<u64>,
}

impl Default for DriverConfig {
    fn default() -> Self {
        Self {
            inbox_messages: 16 * 1024,
            inbox_bytes: 64 << 20,
            batch: 1024,
            random_delay: Duration::ZERO..Duration::from_millis(10),
            seed: None,
        }
    }
}

/// A protocol's rules for sending messages and firing timers. By default every message waits until
/// its actor's saves are durable, and there are no barriers or coalesced timers.
pub struct SendRules<A: Actor> {
    /// Whether a message may be sent before its actor's saves are durable. The protocol must then
    /// tolerate a crash that undoes what the message reveals.
    pub leaves_at_once: fn(actor: &A, src: Id, dst: Id, msg: &A::Msg) -> bool,
    /// Whether a message is a barrier: all saves are synced before it is handled, and again before
    /// anything else is sent or handled.
    pub barrier: fn(actor: &A, msg: &A::Msg) -> bool,
    /// Whether `later` supersedes `earlier`, which is then dropped if both are sent in one loop
    /// iteration.
    pub covers: fn(actor: &A, earlier: &A::Msg, later: &A::Msg) -> bool,
    /// Whether a timer is coalesced: within its delay range, it fires as soon as the event loop
    /// wakes for any other reason. This saves wake-ups, and lets the timer's messages share
    /// datagrams with other messages.
    pub waits_for_company: fn(actor: &A, timer: &A::Timer) -> bool,
}

impl<A: Actor> Clone for SendRules<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A: Actor> Copy for SendRules<A> {}

impl<A: Actor> Default for SendRules<A> {
    fn default() -> Self {
        Self {
            leaves_at_once: |_, _, _, _| false,
            barrier: |_, _| false,
            covers: |_, _, _| false,
            waits_for_company: |_, _| false,
        }
    }
}

/// Why a driver failed to start, or stopped.
#[derive(Debug, Error)]
pub enum DriverError {
    /// An actor's storage could not be loaded.
    #[error("actor {id} cannot start: {source}")]
    Load {
        /// The actor's id.
        id: usize,
        /// The disk's error.
        source: DiskError,
    },

    /// A save did not become durable.
    #[error(
        "the actors stopped, without sending their pending messages, because a write to disk \
         failed: {0}"
    )]
    Commit(#[source] DiskError),

    /// Periodic maintenance found a store missing or damaged.
    #[error("the actors stopped because a store is unreliable: {0}")]
    Store(#[source] DiskError),

    /// Tracing is enabled, and the trace could not be written.
    #[error(
        "the actors stopped, without sending their pending messages, because their trace could \
         not be written: {0}"
    )]
    Trace(#[source] io::Error),

    /// An actor, or something that runs on its threads, panicked.
    #[error("the actors stopped because {place} panicked: {what}")]
    Panicked {
        /// The component that panicked, such as "a handler".
        place: &'static str,
        /// The panic message.
        what: String,
    },

    /// Waiting on a socket or timer failed.
    #[error("the actors stopped because waiting on their socket or timer failed: {0}")]
    Socket(#[source] io::Error),

    /// The disk thread has stopped, and its error was already reported.
    #[error("the actors stopped because their disk thread ended")]
    Ended,

    /// A thread could not be started.
    #[error("cannot start a thread for the actors: {0}")]
    Thread(#[source] io::Error),
}

/// Activity counters of a driver.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Counters {
    /// Number of handler invocations.
    pub steps: u64,
    /// Loop iterations in which at least one handler ran.
    pub batches: u64,
    /// Disk commits. One commit may cover many saves.
    pub commits: u64,
    /// Number of messages handed over for delivery, after any saves that they depend on became
    /// durable.
    pub released: u64,
    /// Messages for these actors that were lost because their inbox was full.
    pub inbox_lost: u64,
}

/// The live counters, updated by the event loop and the disk thread.
#[derive(Default)]
struct AtomicCounters {
    steps: AtomicU64,
    batches: AtomicU64,
    commits: AtomicU64,
    released: AtomicU64,
}

impl AtomicCounters {
    fn read(&self, inbox_lost: u64) -> Counters {
        let AtomicCounters { steps, batches, commits, released } = self;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counters {
            steps: read(steps),
            batches: read(batches),
            commits: read(commits),
            released: read(released),
            inbox_lost,
        }
    }
}

/// A builder for running actors on one event loop.
///
/// The actors' inboxes exist from the start, so [`Routes`] can be set up before any actor sends.
pub struct Driver<A: Actor, D> {
    actors: Vec<(Id, A)>,
    disks: D,
    config: DriverConfig,
    clock: Box<dyn Clock>,
    observer: Option<Box<dyn Observer<A>>>,
    trace: Option<Box<dyn Write + Send>>,
    releases: SendRules<A>,
    shaper: Option<Box<dyn Shaper<A>>>,
    scheduler: Option<Box<dyn Scheduler>>,
    inbox: Arc<Shared<A::Msg>>,
}

impl<A: Actor, D: Disk> Driver<A, Vec<D>> {
    /// Creates a driver for one actor and its disk.
    pub fn new(id: Id, actor: A, disk: D) -> Self {
        Self::with(id, actor, disk, DriverConfig::default())
    }

    /// Creates a driver for one actor, with a custom configuration.
    pub fn with(id: Id, actor: A, disk: D, config: DriverConfig) -> Self {
        Self::of(vec![(id, actor)], vec![disk], config)
    }
}

impl<A: Actor, D> Driver<A, D> {
    /// Creates a driver whose actors share an event loop and a disk thread. `disks` must have one
    /// disk per actor, in the same order.
    pub fn of(actors: Vec<(Id, A)>, disks: D, config: DriverConfig) -> Self {
        let (messages, bytes) = (config.inbox_messages.max(1), config.inbox_bytes);
        Self {
            inbox: Shared::new(actors.len(), messages, bytes),
            actors,
            disks,
            clock: Box::new(BootClock),
            observer: None,
            trace: None,
            releases: SendRules::default(),
            shaper: None,
            scheduler: None,
            config,
        }
    }

    /// Replaces the default clock that drives the actors' timers.
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.clock = Box::new(clock);
        self
    }

    /// Sets the rules for when messages may be sent.
    pub fn releases(mut self, releases: SendRules<A>) -> Self {
        self.releases = releases;
        self
    }

    /// Lets `shaper` drop or delay messages.
    pub fn shaped(mut self, shaper: impl Shaper<A> + 'static) -> Self {
        self.shaper = Some(Box::new(shaper));
        self
    }

    /// Lets a scheduler choose each next step, instead of the clock and the order of arrival.
    pub fn led(mut self, scheduler: Box<dyn Scheduler>) -> Self {
        self.scheduler = Some(scheduler);
        self
    }

    /// Shows every step to `observer`, and writes its output to `trace` once per loop iteration.
    /// Use an unbuffered `File` if the trace must survive a killed process.
    pub fn observed(
        mut self,
        observer: impl Observer<A> + 'static,
        trace: impl Write + Send + 'static,
    ) -> Self {
        self.observer = Some(Box::new(observer));
        self.trace = Some(Box::new(trace));
        self
    }

    /// Returns the first actor's inbox.
    pub fn inbox(&self) -> Inbox<A::Msg> {
        self.inbox.inbox(0)
    }

    /// Returns the inboxes of all actors, in order.
    pub fn inboxes(&self) -> impl Iterator<Item = (Id, Inbox<A::Msg>)> {
        let indexed = self.actors.iter().enumerate();
        indexed.map(|(index, (id, _))| (*id, self.inbox.inbox(index)))
    }
}

impl<A, D> Driver<A, D>
where
    A: Actor + Send + 'static,
    A::Msg: Send + 'static,
    A::State: Send + Sync,
    A::Storage: Send,
    A::Timer: Send,
    A::Random: Send,
    D: Disks<Storage = A::Storage>,
{
    /// Loads each actor's storage and starts the disk thread. The actors start in the first
    /// iteration of the returned event loop. `outbox` receives all messages that they send, except
    /// messages between this driver's actors.
    ///
    /// # Errors
    /// If a storage cannot be loaded, or the thread cannot start.
    pub fn start<O: Outbox<A::Msg>>(mut self, outbox: O) -> Result<Loop<A, O>, DriverError> {
        let mut storages = Vec::new();
        for (index, (id, _)) in self.actors.iter().enumerate() {
            let failed = |source| DriverError::Load { id: usize::from(*id), source };
            storages.push((index, self.disks.load(index).map_err(failed)?));
        }
        let counters = Arc::new(AtomicCounters::default());
        let commits = Commits::new();
        let committer = Committer {
            disks: self.disks,
            commits: Arc::clone(&commits),
            inbox: Arc::clone(&self.inbox),
            counters: Arc::clone(&counters),
        };
        let disk = thread::Builder::new()
            .name("disk".to_string())
            .spawn(move || committer.run())
            .map_err(DriverError::Thread)?;
        let (seed, backlog) = (self.config.seed, Backlog::new(&self.config));
        let iteration = Iteration {
            ids: self.actors.iter().map(|(id, _)| *id).collect(),
            queue: VecDeque::new(),
            outgoing: Vec::new(),
            saves: Vec::new(),
            since: Duration::ZERO,
            urgent: false,
            at_barrier: false,
            commit: 1,
            durable: 0,
            releases: self.releases,
            shaper: self.shaper,
            running: None,
            rng: seed.map_or_else(fastrand::Rng::new, fastrand::Rng::with_seed),
            random_delay: self.config.random_delay,
        };
        Ok(Loop {
            slots: Slots::new(self.actors),
            backlog,
            timer_may_take_long: |_, _| false,
            current: Current::default(),
            iteration,
            held: Held::new(),
            inbox: self.inbox,
            stopped: Vec::new(),
            clock: self.clock,
            batch: self.config.batch.max(1),
            observer: self.observer,
            trace: self.trace,
            steps: Vec::new(),
            commits,
            disk: Some(disk),
            outbox,
            counters,
            scheduler: self.scheduler,
            in_flight: Vec::new(),
            storages,
            pending: Arc::default(),
        })
    }

    /// Starts the actors on a thread of their own: see [`Driver::start`].
    ///
    /// # Errors
    /// As [`Driver::start`].
    pub fn spawn(
        self,
        outbox: impl Outbox<A::Msg> + 'static,
    ) -> Result<Handle<A::Msg>, DriverError> {
        let inbox = Arc::clone(&self.inbox);
        let mut turns = self.start(outbox)?;
        let counters = Arc::clone(&turns.counters);
        let thread = thread::Builder::new()
            .name("actors".to_string())
            .spawn(move || {
                let waker = Waker::from(Arc::new(Unpark(thread::current())));
                loop {
                    match turns.turn()? {
                        Next::Now => {}
                        Next::Ended => return Ok(()),
                        Next::Wait(_) if turns.poll_ready(&waker).is_ready() => {}
                        Next::Wait(None) => thread::park(),
                        Next::Wait(Some(pause)) => thread::park_timeout(pause),
                    }
                }
            })
            .map_err(DriverError::Thread)?;
        Ok(Handle { inbox, counters, thread: Some(thread) })
    }
}

/// Wakes a thread that is parked.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// A handle to actors that run on a dedicated thread. Dropping the handle stops them without
/// waiting for the thread to exit.
#[must_use = "dropping it stops the actors"]
pub struct Handle<Msg> {
    inbox: Arc<Shared<Msg>>,
    counters: Arc<AtomicCounters>,
    thread: Option<JoinHandle<Result<(), DriverError>>>,
}

impl<Msg> Handle<Msg> {
    /// Returns the first actor's inbox.
    pub fn inbox(&self) -> Inbox<Msg> {
        self.inbox.inbox(0)
    }

    /// Asks the actors to stop after the current loop iteration. Their output is committed and
    /// sent; messages in the inbox are lost.
    pub fn stop(&self) {
        self.inbox.stop();
    }

    /// Returns whether the actors have stopped, in which case [`Handle::join`] does not block.
    pub fn is_finished(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Returns the driver's activity counters.
    pub fn counters(&self) -> Counters {
        self.counters.read(self.inbox.lost())
    }

    /// Waits until the actors have stopped.
    ///
    /// # Errors
    /// The failure that stopped them, if any.
    pub fn join(mut self) -> Result<(), DriverError> {
        match self.thread.take().map(JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result,
            Some(Err(panic)) => {
                Err(DriverError::Panicked { place: "their outbox", what: message_of(&*panic) })
            }
        }
    }
}

impl<Msg> Drop for Handle<Msg> {
    fn drop(&mut self) {
        if self.thread.is_some() {
            self.inbox.stop();
        }
    }
}

fn message_of(panic: &(dyn Any + Send)) -> String {
    if let Some(failed) = panic.downcast_ref::<Failed>() {
        failed.to_string()
    } else if let Some(text) = panic.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = panic.downcast_ref::<String>() {
        text.clone()
    } else {
        "a panic payload that is not a string".to_owned()
    }
}
