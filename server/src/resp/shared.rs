//! A server's limits and options, and the state that its connections share.

use super::budget::Budget;
use super::client::Clients;
use super::cursor::Cursors;
use super::executor::Executor;
use super::guard::Authenticator;
use super::info_cache::InfoCache;
use super::large::Large;
use super::mode::Mode;
use super::monitors::Monitors;
use super::stats::Stats;
use super::tls::Tls;
use super::wire::Bounds;
use crate::mutex::lock;
use chainring_commands::limits::Limits as CommandLimits;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// A server's resource limits.
///
/// A connection holds up to [`command_bytes`](Limits::command_bytes) of one command,
/// [`buffered_bytes`](Limits::buffered_bytes) of replies, and the values that its
/// [`operations`](Limits::operations) in flight return. If the client is not reading replies, the
/// connection holds up to [`waiting_bytes`](Limits::waiting_bytes) of commands and the same amount
/// of replies. All connections together hold up to [`memory_bytes`](Limits::memory_bytes).
/// A node takes larger commands on keys, as the table `[limits]` of its cluster file allows.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum number of connections. At the limit, a new connection replaces a client that has yet
    /// to log in, or is refused with an error.
    pub connections: usize,
    /// Maximum operations in flight, and unanswered commands, per connection. At the limit the
    /// connection is not read.
    pub operations: usize,
    /// Unsent reply bytes per connection at which execution pauses, unless the client is not
    /// reading at all.
    pub buffered_bytes: usize,
    /// Maximum bytes of queued commands, and of unread replies, for a client that is not reading. A
    /// client that exceeds the limit is disconnected with an error.
    pub waiting_bytes: usize,
    /// Maximum memory used by all connections, in bytes. Above the limit, the connections that use
    /// the most are closed. Unauthenticated connections go first if together they use a large
    /// share.
    pub memory_bytes: usize,
    /// Timeout for more input in the middle of a command, and for logging in.
    pub unfinished_time: Duration,
    /// Maximum size of a command, including all arguments. A larger command closes the connection.
    pub command_bytes: usize,
    /// Maximum number of arguments of a command. Exceeding it closes the connection.
    pub arguments: usize,
    /// Maximum size of the reply to a command on several keys. A larger reply becomes an error.
    pub reply_bytes: usize,
    /// Maximum number of keys in one page of `SCAN`.
    pub scan_page: usize,
    /// Maximum number of keys that `KEYS` returns. If more keys match, it returns an error.
    pub keys: usize,
    /// Maximum number of `SCAN` cursors that the server remembers.
    pub cursors: usize,
    /// Maximum attempts of a `SET … GET` that conflicts with other writers, for a service without
    /// [`Chains`](super::Chains).
    pub exchange_tries: usize,
    /// Maximum time for retrying a `SET … GET` that conflicts with other writers, for a service
    /// without [`Chains`](super::Chains).
    pub exchange_time: Duration,
    /// How long a shutdown waits for operations in flight and for clients to read their replies.
    pub drain_time: Duration,
}

/// A server's limits, users and TLS settings.
#[derive(Clone, Debug, Default)]
pub struct ServerOptions {
    /// The resource limits.
    pub limits: Limits,
    /// The users. By default every client may do everything.
    pub guard: Authenticator,
    /// The certificate and key, if the server uses TLS.
    pub tls: Option<Tls>,
}

impl From<Limits> for ServerOptions {
    fn from(limits: Limits) -> Self {
        ServerOptions { limits, ..ServerOptions::default() }
    }
}

/// State shared by all connections of a server.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) limits: Limits,
    pub(super) mode: Mode,
    pub(super) started: Instant,
    /// Total number of connections accepted since startup.
    pub(super) connections: AtomicU64,
    /// Number of connections refused or displaced at the connection limit.
    pub(super) rejected: AtomicU64,
    /// Total number of commands received since startup.
    pub(super) commands: AtomicU64,
    /// Total bytes received from clients, and sent to them.
    pub(super) bytes_in: AtomicU64,
    pub(super) bytes_out: AtomicU64,
    pub(super) guard: Authenticator,
    pub(super) tls: Option<Tls>,
    /// The clients that are connected.
    pub(super) clients: Arc<Clients>,
    /// Cached statistics for `INFO`, and master names for `SENTINEL`.
    pub(super) info_cache: InfoCache,
    pub(super) stats: Stats,
    pub(super) monitors: Arc<Monitors>,
    /// Whether the server has been told to shut down.
    pub(super) is_stopping: AtomicBool,
    /// The setting `answer-as-redis`.
    pub(super) answers_as_redis: AtomicBool,
    /// The memory budget of all connections.
    pub(super) budget: Arc<Budget>,
    pub(super) large: Large,
    pub(super) slots: Arc<Semaphore>,
    cursors: Mutex<Cursors>,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connections: 10_000,
            operations: 128,
            buffered_bytes: 1 << 20,
            waiting_bytes: 64 << 20,
            memory_bytes: 256 << 20,
            unfinished_time: Duration::from_secs(60),
            command_bytes: 64 << 20,
            arguments: 1 << 17,
            reply_bytes: 64 << 20,
            scan_page: 1_000,
            keys: 100_000,
            cursors: Cursors::CAPACITY,
            exchange_tries: 64,
            exchange_time: Duration::from_secs(5),
            drain_time: Duration::from_secs(5),
        }
    }
}

impl Limits {
    /// Returns the parser's limits for one request.
    pub(super) fn bounds(&self) -> Bounds {
        Bounds { bytes: self.command_bytes, arguments: self.arguments }
    }
}

impl Shared {
    pub(super) fn new(
        ServerOptions { mut limits, guard, tls }: ServerOptions,
        executor: Option<Executor>,
    ) -> Self {
        // A limit of zero would prevent all progress.
        limits.operations = limits.operations.max(1);
        limits.buffered_bytes = limits.buffered_bytes.max(1);
        // The input buffer must be able to hold a command of the maximum size.
        limits.waiting_bytes = limits.waiting_bytes.max(limits.command_bytes);
        limits.scan_page = limits.scan_page.max(1);
        limits.connections = limits.connections.clamp(1, Semaphore::MAX_PERMITS);
        let of_commands = executor.as_ref().map_or(CommandLimits::FIXED, |it| it.node().limits());
        // An operator who has raised `memory-mib` keeps it.
        if let Some(memory) = of_commands.memory
            && limits.memory_bytes <= Limits::default().memory_bytes
        {
            limits.memory_bytes = limits.memory_bytes.min(memory.client_bytes());
        }
        Shared {
            large: Large::new(of_commands),
            mode: Mode::of(executor),
            started: Instant::now(),
            connections: AtomicU64::new(0),
            rejected: AtomicU64::new(0),
            commands: AtomicU64::new(0),
            bytes_in: AtomicU64::new(0),
            bytes_out: AtomicU64::new(0),
            clients: Arc::clone(guard.clients()),
            guard,
            tls,
            info_cache: InfoCache::default(),
            stats: Stats::default(),
            monitors: Arc::default(),
            answers_as_redis: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
            budget: Arc::new(Budget::new(limits.memory_bytes, limits.reply_bytes)),
            slots: Arc::new(Semaphore::new(limits.connections)),
            cursors: Mutex::default(),
            limits,
        }
    }

    /// Returns whether this is a node whose feature level allows large commands and replies.
    pub(super) fn takes_large_commands(&self) -> bool {
        self.mode.executor().is_some_and(|it| it.level().carries_limits())
    }

    /// Returns the limits of the table `[limits]`, if they apply.
    pub(super) fn command_limits(&self) -> Option<CommandLimits> {
        self.mode.executor().filter(|it| it.level().carries_limits()).map(Executor::limits)
    }

    /// Returns the parser's limits for the request of a client that has logged in, and those within
    /// which the node has the memory to buffer it.
    pub(super) fn bounds(&self) -> (Bounds, Bounds) {
        let own = self.limits.bounds();
        let Some(executor) = self.mode.executor().filter(|it| it.level().carries_limits()) else {
            return (own, own);
        };
        // The slack is for framing, and lets a command just above the limit keep its connection.
        let of = |bytes: usize, least: usize| Bounds {
            bytes: least.max(bytes / 4 * 5),
            arguments: own.arguments.max(bytes / 32),
        };
        let limits = executor.carried_limits();
        let is_lowered = own.bytes < Limits::default().command_bytes;
        let bounds = if is_lowered { own } else { of(limits.command_bytes, own.bytes) };
        (bounds, limits.memory.map_or(bounds, |memory| of(memory.command_bytes(), 0)))
    }

    /// Returns the version of Redis that the server claims to be, if it does.
    pub(super) fn claimed_version(&self) -> Option<&'static str> {
        self.answers_as_redis.load(Ordering::Relaxed).then_some("7.4.0")
    }

    /// Returns the number of databases.
    pub(super) fn databases(&self) -> u8 {
        match self.mode {
            Mode::Chains(_) | Mode::Ring(_) => chainring_commands::limits::DATABASES,
            Mode::Service => 1,
        }
    }

    pub(super) fn connected(&self) -> usize {
        self.limits.connections - self.slots.available_permits()
    }

    pub(super) fn cursors(&self) -> MutexGuard<'_, Cursors> {
        let cursors = self.mode.executor().map_or(&self.cursors, Executor::cursors);
        // After a panic under the lock, at worst one cursor is lost.
        let mut cursors = lock(cursors);
        cursors.capacity = self.limits.cursors;
        cursors
    }
}
