//! Runs any stateright actors, and keeps the promise on which their proof rests.
//!
//! A model runs a handler as one atomic step: the state changes, the storage is saved and the
//! messages are in the network, all at once or not at all. A process has no such step. The driver
//! makes one, out of two threads: a *loop* computes for all actors of the driver, and a *disk
//! thread* stores. This is a second interpreter of the commands that `ActorModel` interprets;
//! nothing in an actor can tell which of the two it runs under.
//!
//! # The duties of one turn
//!
//! 1. **Take a batch** of messages from the inbox. When there is none, wait until one comes or the
//!    next deadline is due.
//! 2. **Then read the clock, once.** After the batch was taken, because a message of the batch was
//!    sent before that reading: so a lease that is live at the reading was live when the message
//!    that relies on it was sent, however long this process slept in between. Once, because two
//!    readings in one turn could disagree about what is due. The clock is one that counts while the
//!    machine is suspended.
//! 3. **Fire every timer that is due at that reading**, before any message of the batch. A timer is
//!    forgotten before its handler runs. One that a handler of this turn sets for "at once" belongs
//!    to the next turn. Of the moments that a timer is set for, one is drawn at random. But a timer
//!    that [waits for company](Releases::waits_for_company) fires in the first turn from the start
//!    of its range on, and a turn is taken for it alone only near the end.
//! 4. **Run the handlers** for the messages, in order, and for what the actors of this driver say
//!    to each other, up to a bound. New deadlines count from the reading of this turn, not from the
//!    moment in which they are set: a handler that says "in a second" means a second after the time
//!    at which it believes to run.
//! 5. **Hand the saves over** to the disk thread: the newest of each actor, which contains its
//!    earlier ones. It stores all that has piled up with one sync.
//! 6. **Release a message only when the saves of its actor are durable**, all of them up to the
//!    step that said it, in order. This also holds for messages between two actors of one driver.
//!
//! # What may speak, and when
//!
//! A message tells of its actor's state, so it waits for that actor's saves, **also when its own
//! step saved nothing**: it may tell of a write that an earlier step made, and a power cut could
//! take that back. What other actors of the driver have saved does not concern it.
//! ```text
//! loop          actor A saves, says a │ actor B says b ──▶ │ A says a' │ …
//! disk thread                         │ sync of A's save        │ ──▶ a, a'
//! ```
//! A protocol can be proved to need less: [`Releases`] names messages that *leave at once*,
//! although a crash may take back what they tell of, and *barriers*: before and after such a
//! message is handled, everything is durable, and nothing that it says leaves earlier. A barrier
//! ends the turn. A start is a barrier for every actor.
//!
//! # What turns the loop
//!
//! [`Driver::spawn`] gives it a thread of its own. [`Driver::start`] gives it to the caller,
//! which may have other work for the same thread, such as the sockets of clients.
//!
//! # Ways to end
//!
//! - [`Handle::stop`]: the turn in hand is finished, everything computed is committed and released.
//! - A commit fails: the actors end, and nothing that waits for it, or comes after it, leaves.
//!   There is no second try.
//! - A disk finds that its store is gone, which it is asked twice a second: as if a commit had
//!   failed.
//! - A handler panics: the actors end; nothing of that turn is saved or leaves. What was handed
//!   over before is, as it was sound.
//! - The trace cannot be written: the actors end as if the commit had failed. A trace that was
//!   asked for has to be whole.
//!
//! In each case the actors are, to the others, ones that crashed: which is what the proofs have
//! seen.

mod commits;
mod deadlines;
mod hand;
mod inbox;
mod lead;
mod observe;
mod route;
mod seat;
mod shaper;
mod turn;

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

pub use self::inbox::Inbox;
pub use self::lead::{Choice, Lead, Offer};
pub use self::observe::{CommandOf, Event, Observer, Step};
pub use self::route::{Outbox, Router, Routes};
pub use self::shaper::Shaper;
pub use self::turn::{Loop, Next};

use self::commits::{Commits, Committer};
use self::hand::{Hand, Held};
use self::inbox::Shared;
use self::seat::Seat;
use crate::clock::{BootClock, Clock};
use crate::disk::{Disk, DiskError, Disks, Failed};

/// The sizes of a driver.
#[derive(Clone, Debug)]
pub struct DriverConfig {
    /// How many messages wait in the inbox before more are lost.
    pub inbox_messages: usize,
    /// How many bytes of messages from the wire wait in the inbox, by what they take in memory,
    /// before more are lost.
    pub inbox_bytes: usize,
    /// How many messages one turn handles at most.
    pub batch: usize,
    /// How long a random choice (`Out::choose_random`) takes.
    pub random_delay: Range<Duration>,
    /// What random choices and the spread of timers are drawn from; `None` for a new seed at each
    /// start.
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

/// What a protocol says of the messages and the timers of its actors. By default all messages leave
/// when their actor's saves are durable, there are no barriers, and no timer waits for company.
pub struct Releases<A: Actor> {
    /// Whether a message of an actor, from one `Id` to another, leaves when it is said: then the
    /// protocol bears that a crash takes back what it tells of. Any other leaves when the saves of
    /// its actor are durable.
    pub leaves_at_once: fn(actor: &A, src: Id, dst: Id, msg: &A::Msg) -> bool,
    /// Whether everything has to be durable before an actor handles a message, and what it makes of
    /// it before anything is sent or handled after it.
    pub barrier: fn(actor: &A, msg: &A::Msg) -> bool,
    /// Whether an actor that is told the later of two messages needs not be told the earlier one:
    /// then it is not, if the sender said both in one turn.
    pub covers: fn(actor: &A, earlier: &A::Msg, later: &A::Msg) -> bool,
    /// Whether a timer fires as soon as its range has begun and there is a turn anyway, so that
    /// fewer turns are taken, and what it says shares datagrams.
    pub waits_for_company: fn(actor: &A, timer: &A::Timer) -> bool,
}

impl<A: Actor> Clone for Releases<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A: Actor> Copy for Releases<A> {}

impl<A: Actor> Default for Releases<A> {
    fn default() -> Self {
        Self {
            leaves_at_once: |_, _, _, _| false,
            barrier: |_, _| false,
            covers: |_, _, _| false,
            waits_for_company: |_, _| false,
        }
    }
}

/// Why actors did not start, or ended.
#[derive(Debug, Error)]
pub enum DriverError {
    /// When the disk has nothing good to start from.
    #[error("actor {id} cannot start: {source}")]
    Load {
        /// Which actor.
        id: usize,
        /// What the disk said.
        source: DiskError,
    },

    /// When a save did not become durable.
    #[error(
        "the actors stopped, without sending their pending messages, because a write to disk \
         failed: {0}"
    )]
    Commit(#[source] DiskError),

    /// When the disk finds that a store is no longer what its actor relies on.
    #[error("the actors stopped because a store is unreliable: {0}")]
    Store(#[source] DiskError),

    /// When a trace was asked for and could not be written.
    #[error(
        "the actors stopped, without sending their pending messages, because their trace could \
         not be written: {0}"
    )]
    Trace(#[source] io::Error),

    /// When an actor, or something that runs on its threads, panicked.
    #[error("the actors stopped because {place} panicked: {what}")]
    Panicked {
        /// What panicked.
        place: &'static str,
        /// What it said.
        what: String,
    },

    /// When a socket or an alarm cannot be waited for.
    #[error("the actors stopped because waiting on their socket or timer failed: {0}")]
    Socket(#[source] io::Error),

    /// When the disk thread has ended, and has said why before.
    #[error("the actors stopped because their disk thread ended")]
    Ended,

    /// When there are no more threads to be had.
    #[error("cannot start a thread for the actors: {0}")]
    Thread(#[source] io::Error),
}

/// What the actors of a driver have done so far.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Counters {
    /// Handlers run.
    pub steps: u64,
    /// Turns in which at least one handler ran.
    pub batches: u64,
    /// Commits of the disks: fewer than saves, when batches grow.
    pub commits: u64,
    /// Messages released.
    pub released: u64,
    /// Messages for these actors that were lost because their inbox was full.
    pub inbox_lost: u64,
}

/// The counters that the two threads keep.
#[derive(Default)]
struct Tally {
    steps: AtomicU64,
    batches: AtomicU64,
    commits: AtomicU64,
    released: AtomicU64,
}

impl Tally {
    fn read(&self, inbox_lost: u64) -> Counters {
        let Tally { steps, batches, commits, released } = self;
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

/// Actors that are about to run.
///
/// Their inboxes exist before they do, so that a process can lay out its [`Routes`] before the
/// first actor speaks.
pub struct Driver<A: Actor, D> {
    actors: Vec<(Id, A)>,
    disks: D,
    config: DriverConfig,
    clock: Box<dyn Clock>,
    observer: Option<Box<dyn Observer<A>>>,
    trace: Option<Box<dyn Write + Send>>,
    releases: Releases<A>,
    shaper: Option<Box<dyn Shaper<A>>>,
    lead: Option<Box<dyn Lead>>,
    inbox: Arc<Shared<A::Msg>>,
}

impl<A: Actor, D: Disk> Driver<A, Vec<D>> {
    /// An actor under an `Id`, with its disk.
    pub fn new(id: Id, actor: A, disk: D) -> Self {
        Self::with(id, actor, disk, DriverConfig::default())
    }

    /// Like [`Driver::new`], with other sizes.
    pub fn with(id: Id, actor: A, disk: D, config: DriverConfig) -> Self {
        Self::of(vec![(id, actor)], vec![disk], config)
    }
}

impl<A: Actor, D> Driver<A, D> {
    /// Several actors, which share a loop and a disk thread. Each has its disk, in the same order:
    /// without one, the driver does not start.
    pub fn of(actors: Vec<(Id, A)>, disks: D, config: DriverConfig) -> Self {
        let (messages, bytes) = (config.inbox_messages.max(1), config.inbox_bytes);
        Self {
            inbox: Shared::new(actors.len(), messages, bytes),
            actors,
            disks,
            clock: Box::new(BootClock),
            observer: None,
            trace: None,
            releases: Releases::default(),
            shaper: None,
            lead: None,
            config,
        }
    }

    /// Uses another clock.
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.clock = Box::new(clock);
        self
    }

    /// Says of the messages when they may leave.
    pub fn releases(mut self, releases: Releases<A>) -> Self {
        self.releases = releases;
        self
    }

    /// Drops or delays messages as this says.
    pub fn shaped(mut self, shaper: impl Shaper<A> + 'static) -> Self {
        self.shaper = Some(Box::new(shaper));
        self
    }

    /// Lets something else than time and arrival say what the actors do next.
    pub fn led(mut self, lead: Box<dyn Lead>) -> Self {
        self.lead = Some(lead);
        self
    }

    /// Lets an observer see every step, and writes what it makes of them to `trace`, in one
    /// `write_all` a turn. Give it a `File` and not a buffered writer if the trace must survive a
    /// killed process.
    pub fn observed(
        mut self,
        observer: impl Observer<A> + 'static,
        trace: impl Write + Send + 'static,
    ) -> Self {
        self.observer = Some(Box::new(observer));
        self.trace = Some(Box::new(trace));
        self
    }

    /// The way in to the first actor.
    pub fn inbox(&self) -> Inbox<A::Msg> {
        self.inbox.inbox(0)
    }

    /// The ways in to all actors, in order.
    pub fn inboxes(&self) -> impl Iterator<Item = (Id, Inbox<A::Msg>)> {
        let places = self.actors.iter().enumerate();
        places.map(|(place, (id, _))| (*id, self.inbox.inbox(place)))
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
    /// Loads the storages and starts the disk thread. The actors start with the first turn of the
    /// loop that is returned. `outbox` gets their messages, except those to each other.
    ///
    /// # Errors
    /// When a disk has nothing good to start from, or there is no thread to be had.
    pub fn start<O: Outbox<A::Msg>>(mut self, outbox: O) -> Result<Loop<A, O>, DriverError> {
        let mut storages = Vec::new();
        for (place, (id, _)) in self.actors.iter().enumerate() {
            let failed = |source| DriverError::Load { id: usize::from(*id), source };
            storages.push(self.disks.load(place).map_err(failed)?);
        }
        let counters = Arc::new(Tally::default());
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
        let seed = self.config.seed;
        let hand = Hand {
            ids: self.actors.iter().map(|(id, _)| *id).collect(),
            queue: VecDeque::new(),
            said: Vec::new(),
            saves: Vec::new(),
            since: Duration::ZERO,
            urgent: false,
            at_barrier: false,
            commit: 1,
            durable: 0,
            releases: self.releases,
            shaper: self.shaper,
            rng: seed.map_or_else(fastrand::Rng::new, fastrand::Rng::with_seed),
            random_delay: self.config.random_delay,
        };
        let seats = self.actors.into_iter().enumerate();
        Ok(Loop {
            seats: seats.map(|(place, (id, actor))| Seat::new(place, id, actor)).collect(),
            hand,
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
            lead: self.lead,
            under_way: Vec::new(),
            storages,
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

/// Actors that run on a thread of their own. Dropping it stops them, without waiting for their end.
#[must_use = "dropping it stops the actors"]
pub struct Handle<Msg> {
    inbox: Arc<Shared<Msg>>,
    counters: Arc<Tally>,
    thread: Option<JoinHandle<Result<(), DriverError>>>,
}

impl<Msg> Handle<Msg> {
    /// The way in to the first actor.
    pub fn inbox(&self) -> Inbox<Msg> {
        self.inbox.inbox(0)
    }

    /// Asks the actors to end after the turn in hand. What they have computed is committed and
    /// released; messages that wait in their inbox are lost.
    pub fn stop(&self) {
        self.inbox.stop();
    }

    /// Whether the actors have ended, so that [`Handle::join`] does not wait.
    pub fn is_finished(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// What the actors have done so far.
    pub fn counters(&self) -> Counters {
        self.counters.read(self.inbox.lost())
    }

    /// Waits for the end, and says what it was.
    ///
    /// # Errors
    /// Why the actors ended, if they were not asked to.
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
