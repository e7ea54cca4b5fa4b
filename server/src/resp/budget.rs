//! Bounds the total memory of a server's connections.
//!
//! Each connection has a memory limit, but many connections at their limits would still exhaust a
//! node. So each connection keeps an account of its buffered input, queued commands and unsent
//! replies. When the sum exceeds [`Limits::memory_bytes`], the largest connections are closed until
//! the rest fits, as with Redis's `maxmemory-clients`. Unauthenticated connections are small but
//! can be many: while they hold more than a [share](UNAUTHENTICATED_SHARE) of the limit, they are
//! closed first.
//!
//! Clients that send faster than the cluster executes are slowed down before any is closed. Once
//! queued commands take a third of the limit, the budget is *crowded*, and each connection takes
//! one command at a time.
//!
//! Clients that only read large values should not be closed: twenty clients that each read 60 MiB
//! are served one after another. A connection that buffers more than [`BULK`] bytes for one reply
//! waits for one of a few permits. It keeps the permit until the reply is sent, or until its client
//! stops reading. Reads with large expected replies pass a [`Window`], and wait while half of the
//! limit is in use and clients are reading. A large command is read from the socket only as far as
//! its memory reservation ([`Grant`]) allows.
//!
//! A command keeps its share of the memory until it ends, and still runs if its client has closed
//! the connection. One that was not sent on is dropped only after a reset, at its deadline, or when
//! the node closes the connection. The node does that to a client that has gone if one of its
//! commands blocks, its unread replies exceed 4 MiB, or memory runs short.
//!
//! [`Limits::memory_bytes`]: super::Limits::memory_bytes

use super::window::{Share, Window};
use crate::mutex::lock;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Size in bytes above which a connection needs a permit to buffer a reply.
pub(super) const BULK: usize = 1 << 20;

/// Maximum KiB that all connections together may reserve for receiving large commands. In addition,
/// one [`Grant`] at a time may be unlimited.
const INTAKE: usize = 64 << 10;

/// A smaller budget allows a quarter of its limit for that, but at least this many KiB.
const LEAST_INTAKE: usize = 16 << 10;

/// Maximum time that a large read waits for slow clients to free memory by reading their replies.
/// After this time reads proceed, and the connections that use the most memory are closed if the
/// limit is reached.
const SLOW_CLIENTS: Duration = Duration::from_secs(2);

/// Interval at which a waiting read checks the memory in use.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Unauthenticated connections are evicted first while they use more than
/// `1 / UNAUTHENTICATED_SHARE` of the memory limit.
const UNAUTHENTICATED_SHARE: usize = 8;

/// After this many evictions, only a few more are logged.
const LOGGED: usize = 256;

/// The wait for a large-reply permit fails if no connection obtains a permit for this long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The memory budget shared by a server's connections.
#[derive(Debug)]
pub(super) struct Budget {
    limit: usize,
    /// Total bytes used by all connections, except connections that are being evicted.
    used: AtomicUsize,
    /// The part of `used` that belongs to commands which wait only for the cluster.
    commands: AtomicUsize,
    closed: AtomicUsize,
    accounts: Mutex<HashMap<u64, Arc<Entry>>>,
    permits: Arc<Semaphore>,
    /// Number of large-reply permits issued so far. Waiting connections use it to detect progress.
    permits_issued: AtomicUsize,
    reads: Arc<Window>,
    /// Whether the last wait for memory timed out. The first waiting read holds the lock.
    has_timed_out: tokio::sync::Mutex<bool>,
    intake: Arc<Semaphore>,
    /// Lets one command at a time be received in full even if the `intake` semaphore is exhausted,
    /// which prevents deadlock.
    unlimited: Arc<Semaphore>,
    /// When a connection last found the cluster stalled.
    stalled: Mutex<Option<Instant>>,
}

/// A memory reservation for receiving a large command. Dropping it releases the memory.
#[derive(Debug, Default)]
pub(super) struct Grant {
    kibibytes: Option<OwnedSemaphorePermit>,
    unlimited: Option<OwnedSemaphorePermit>,
}

impl Grant {
    fn add(&mut self, more: OwnedSemaphorePermit) {
        match &mut self.kibibytes {
            Some(held) => held.merge(more),
            None => self.kibibytes = Some(more),
        }
    }
}

fn kibibytes(bytes: usize) -> u32 {
    bytes.div_ceil(1024).min(INTAKE) as u32
}

#[derive(Debug, Default)]
struct Entry {
    bytes: AtomicUsize,
    commands: AtomicUsize,
    /// Whether the connection is being evicted. Its bytes then no longer count in `used`.
    closing: AtomicBool,
    /// Whether the client has yet to log in.
    is_unauthenticated: AtomicBool,
    eviction: Notify,
}

/// One connection's memory account. Dropping it releases the bytes.
#[derive(Debug)]
pub(super) struct Account {
    budget: Arc<Budget>,
    number: u64,
    entry: Arc<Entry>,
}

impl Budget {
    /// Creates a budget of `limit` bytes, where one reply may have up to `reply` bytes.
    pub(super) fn new(limit: usize, reply: usize) -> Self {
        // Half of the limit is for large replies being built or sent, and half for everything else.
        let permits = (limit / 2 / reply.max(1)).clamp(1, 16);
        Budget {
            limit,
            used: AtomicUsize::new(0),
            commands: AtomicUsize::new(0),
            closed: AtomicUsize::new(0),
            accounts: Mutex::default(),
            permits: Arc::new(Semaphore::new(permits)),
            permits_issued: AtomicUsize::new(0),
            reads: Window::new(),
            has_timed_out: tokio::sync::Mutex::new(false),
            intake: Arc::new(Semaphore::new((limit / 4 / 1024).clamp(LEAST_INTAKE, INTAKE))),
            unlimited: Arc::new(Semaphore::new(1)),
            stalled: Mutex::new(None),
        }
    }

    /// Opens the account of the connection with this id.
    pub(super) fn open(self: &Arc<Self>, number: u64) -> Account {
        let entry = Arc::new(Entry::default());
        self.accounts().insert(number, Arc::clone(&entry));
        Account { budget: Arc::clone(self), number, entry }
    }

    /// Returns the bytes that all connections hold.
    pub(super) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns the number of connections evicted for their memory.
    pub(super) fn closed(&self) -> usize {
        self.closed.load(Ordering::Relaxed)
    }

    /// Waits for a permit to buffer a large reply or to list keys. Returns `None` if no permit is
    /// issued for [`TIMEOUT`], or if the cluster has stalled meanwhile.
    pub(super) async fn permit(&self) -> Option<OwnedSemaphorePermit> {
        let asked = Instant::now();
        let mut acquire = std::pin::pin!(Arc::clone(&self.permits).acquire_owned());
        loop {
            let given = self.permits_issued.load(Ordering::Relaxed);
            if let Ok(acquire) = tokio::time::timeout(TIMEOUT, &mut acquire).await {
                self.permits_issued.fetch_add(1, Ordering::Relaxed);
                return acquire.ok().filter(|_| !self.has_stalled(asked));
            }
            if given == self.permits_issued.load(Ordering::Relaxed) {
                return None;
            }
        }
    }

    /// Waits until a read of about `bytes` may start. Returns `None` if the cluster has stalled
    /// meanwhile. A connection that holds a large-reply permit does not wait for memory.
    pub(super) async fn room(&self, bytes: usize, has_permit: bool) -> Option<Share> {
        let asked = Instant::now();
        if has_permit {
            return self.reads.enter(bytes, asked).await;
        }
        let mut has_timed_out = self.has_timed_out.lock().await;
        let end = Instant::now() + SLOW_CLIENTS;
        while self.is_tight() && !*has_timed_out && Instant::now() < end {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        *has_timed_out = self.is_tight();
        self.reads.enter(bytes, asked).await
    }

    /// Returns whether more than half of the limit is in use.
    pub(super) fn is_tight(&self) -> bool {
        self.used() > self.limit / 2
    }

    /// Returns whether queued commands take more than a third of the limit.
    pub(super) fn is_crowded(&self) -> bool {
        self.commands.load(Ordering::Relaxed) > self.limit / 3
    }

    /// Tries to reserve `bytes` more memory for `grant` without waiting. Returns whether it
    /// succeeded.
    pub(super) fn try_grant(&self, grant: &mut Grant, bytes: usize) -> bool {
        let more = || Arc::clone(&self.intake).try_acquire_many_owned(kibibytes(bytes));
        grant.unlimited.is_some() || more().map(|more| grant.add(more)).is_ok()
    }

    /// Reserves `bytes` more memory for `grant`, waiting until the memory is available.
    pub(super) async fn grant(&self, grant: &mut Grant, bytes: usize) {
        // The semaphores are never closed.
        tokio::select! {
            biased;
            Ok(more) = Arc::clone(&self.intake).acquire_many_owned(kibibytes(bytes)) => {
                grant.add(more);
            }
            unlimited = Arc::clone(&self.unlimited).acquire_owned() => {
                grant.unlimited = unlimited.ok();
            }
        }
    }

    /// Records that all operations of some connection have missed their deadline.
    pub(super) fn note_stall(&self) {
        *lock(&self.stalled) = Some(Instant::now());
    }

    /// Returns whether a cluster stall was recorded after `since`.
    pub(super) fn has_stalled(&self, since: Instant) -> bool {
        let stalled = *lock(&self.stalled);
        stalled.is_some_and(|stalled| stalled > since)
    }

    /// Evicts the connections that use the most memory until the total is within the limit.
    fn evict(&self) {
        let accounts = self.accounts();
        while self.used() > self.limit {
            let bytes = |entry: &Entry| entry.bytes.load(Ordering::Relaxed);
            let open = || accounts.iter().filter(|(_, entry)| !entry.is_closing());
            let unauthenticated = || open().filter(|(_, entry)| entry.is_unauthenticated());
            let before_login: usize = unauthenticated().map(|(_, entry)| bytes(entry)).sum();
            let largest = if before_login > self.limit / UNAUTHENTICATED_SHARE {
                unauthenticated().max_by_key(|(_, entry)| bytes(entry))
            } else {
                open().max_by_key(|(_, entry)| bytes(entry))
            };
            let Some((number, entry)) = largest else { return };
            entry.closing.store(true, Ordering::Relaxed);
            let bytes = entry.bytes.swap(0, Ordering::Relaxed);
            self.used.fetch_sub(bytes, Ordering::Relaxed);
            let closed = self.closed.fetch_add(1, Ordering::Relaxed) + 1;
            entry.eviction.notify_one();
            // Clients can connect again at once, so evictions must not flood the log.
            if (entry.is_unauthenticated() || closed > LOGGED) && !closed.is_power_of_two() {
                continue;
            }
            let limit = self.limit;
            warn!(
                connection = number,
                bytes,
                limit,
                "closing a connection: clients exceed `memory-mib` together, or with large \
                 commands four times `command-size`, or their share of `memory`, and this one is \
                 among the largest"
            );
        }
    }

    fn accounts(&self) -> MutexGuard<'_, HashMap<u64, Arc<Entry>>> {
        lock(&self.accounts)
    }
}

impl Entry {
    fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    fn is_unauthenticated(&self) -> bool {
        self.is_unauthenticated.load(Ordering::Relaxed)
    }
}

impl Account {
    /// Records the connection's current memory use, and evicts connections if the limit is
    /// exceeded.
    pub(super) fn note(&self, bytes: usize) {
        let Account { budget, entry, .. } = self;
        if entry.bytes.load(Ordering::Relaxed) == bytes {
            return;
        }
        // The lock keeps an account that is evicted meanwhile from being counted again.
        let accounts = budget.accounts();
        if entry.is_closing() {
            return;
        }
        let before = entry.bytes.swap(bytes, Ordering::Relaxed);
        budget.used.fetch_add(bytes, Ordering::Relaxed);
        let used = budget.used.fetch_sub(before, Ordering::Relaxed) - before;
        drop(accounts);
        if used > budget.limit {
            budget.evict();
        }
    }

    /// Records how much of that memory belongs to commands which wait only for the cluster.
    pub(super) fn note_commands(&self, bytes: usize) {
        let before = self.entry.commands.load(Ordering::Relaxed);
        if before != bytes {
            self.entry.commands.store(bytes, Ordering::Relaxed);
            self.budget.commands.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Records whether the client has yet to log in.
    pub(super) fn set_needs_login(&self, needs_login: bool) {
        self.entry.is_unauthenticated.store(needs_login, Ordering::Relaxed);
    }

    /// Waits until the connection is chosen for eviction, and returns the exceeded limit.
    pub(super) async fn eviction(&self) -> usize {
        while !self.entry.is_closing() {
            self.entry.eviction.notified().await;
        }
        self.budget.limit
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.note(0);
        self.note_commands(0);
        self.budget.accounts().remove(&self.number);
    }
}

/// Limits a connection's reads in flight, according to the size of recent replies.
///
/// The window starts narrow. Each small reply widens it by one read, up to the limit on operations
/// in flight; a large reply narrows it to what fits in [`ReadWindow::BYTES`]. A read that times out
/// never widens it, since too many large reads may be the cause.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadWindow {
    width: usize,
    expected: usize,
}

impl ReadWindow {
    /// Target for the total reply bytes of one connection's reads in flight.
    const BYTES: usize = 2 << 20;
    /// Size above which a reply counts as large.
    pub(super) const LARGE: usize = 32 << 10;
    /// Initial number of reads allowed in flight.
    const FIRST: usize = 2;

    pub(super) fn new() -> Self {
        ReadWindow { width: Self::FIRST, expected: 0 }
    }

    /// Returns how many reads may be in flight.
    pub(super) fn width(&self) -> usize {
        self.width
    }

    /// Returns the expected size of the next reply, if it is large.
    pub(super) fn expects(&self) -> Option<usize> {
        (self.expected > Self::LARGE).then_some(self.expected)
    }

    /// Adapts the window to a reply of `bytes`.
    pub(super) fn note(&mut self, bytes: usize, widest: usize) {
        if bytes > Self::LARGE {
            self.expected = self.expected.max(bytes);
            let max = (Self::BYTES / self.expected).clamp(1, widest);
            self.width = (self.width + 1).min(max);
        } else {
            self.expected = self.expected * 3 / 4;
            if self.expects().is_none() {
                self.width = (self.width + 1).min(widest);
            }
        }
    }

    /// Halves the window after a read has timed out, unless replies are known to be small and so
    /// cannot be the cause.
    pub(super) fn note_failure(&mut self) {
        if self.width <= Self::FIRST || self.expects().is_some() {
            self.width = (self.width / 2).max(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn those_that_hold_the_most_are_closed_until_the_rest_fits() {
        let budget = Arc::new(Budget::new(1000, 100));
        let accounts: Vec<_> = (0..10).map(|number| budget.open(number)).collect();
        for account in &accounts {
            account.note(90);
        }
        assert_eq!((budget.used(), budget.closed()), (900, 0));
        accounts[3].note(150);
        accounts[4].note(130);
        assert_eq!((budget.used(), budget.closed()), (1000, 0));
        accounts[5].note(91);
        assert_eq!((budget.used(), budget.closed()), (851, 1));
        accounts[3].eviction().await;
        // An evicted account is not counted again.
        accounts[3].note(500);
        assert_eq!(budget.used(), 851);
        accounts[0].note(10_000);
        accounts[0].eviction().await;
        assert_eq!((budget.used(), budget.closed()), (761, 2));
        drop(accounts);
        assert_eq!((budget.used(), budget.accounts().len()), (0, 0));
    }

    #[test]
    fn many_unauthenticated_clients_are_closed_before_a_user_and_few_are_not() {
        let budget = Arc::new(Budget::new(1000, 100));
        let user = budget.open(0);
        user.note(700);
        let unauthenticated: Vec<_> = (1..=20).map(|number| budget.open(number)).collect();
        for anonymous in &unauthenticated {
            anonymous.set_needs_login(true);
            anonymous.note(16);
        }
        assert_eq!((budget.used(), budget.closed()), (700 + 18 * 16, 2));
        assert!(!user.entry.is_closing());
        drop(unauthenticated);
        let anonymous = budget.open(21);
        anonymous.set_needs_login(true);
        anonymous.note(100);
        user.note(950);
        assert!(user.entry.is_closing() && !anonymous.entry.is_closing());
    }

    #[test]
    fn a_window_is_narrow_where_answers_are_large() {
        let mut window = ReadWindow::new();
        for _ in 0..200 {
            window.note(100, 128);
        }
        assert_eq!((window.width(), window.expects()), (128, None));
        window.note(1 << 20, 128);
        assert_eq!((window.width(), window.expects()), (2, Some(1 << 20)));
        window.note(64 << 10, 128);
        assert_eq!(window.width(), 2);
        for _ in 0..200 {
            window.note(100, 128);
        }
        assert_eq!((window.width(), window.expects()), (128, None));
    }

    #[test]
    fn a_window_does_not_get_wider_because_reads_fail() {
        let fail = |window: &mut ReadWindow| {
            for _ in 0..100 {
                window.note_failure();
            }
            (window.width(), window.expects())
        };
        let mut window = ReadWindow::new();
        assert_eq!(fail(&mut window), (1, None));
        window.note(1 << 20, 128);
        assert_eq!(window.width(), 2);
        // The expected reply size survives failures.
        assert_eq!(fail(&mut window), (1, Some(1 << 20)));
        window.note(1 << 20, 128);
        assert_eq!(window.width(), 2);
        let mut window = ReadWindow::new();
        window.note(100, 128);
        assert_eq!(fail(&mut window), (3, None));
    }
}
