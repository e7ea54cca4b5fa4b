//! Bounds the memory of large commands and replies in sum.
//!
//! One of them may exceed the [budget](super::budget) of all connections, so they count against a
//! second budget. They queue for it: a large command is received only with a
//! [`Grant`](super::budget::Grant), and a command with a large reply waits for its turn. Its first
//! attempt has found that out, and has changed nothing.

use super::backend::{Failure, RunResult};
use super::budget::Budget;
use super::executor::{Executor, Request};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

/// The size above which a command, a transaction or a reply counts against the second budget.
pub(super) const LARGE_BYTES: usize = 16 << 20;

/// The number of large reads, and of writes with large replies, that run at once.
const READS: usize = 2;

/// How long a large read waits for other clients to take their replies. If it then overruns a
/// budget, the largest connection is closed.
const SLOW_CLIENTS: Duration = Duration::from_secs(10);

/// Interval at which a waiting read checks the memory in use.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The budget of large commands and replies, and the queue of large reads.
#[derive(Debug)]
pub(super) struct Large {
    pub budget: Arc<Budget>,
    command_bytes: usize,
    turns: Arc<Semaphore>,
    /// Whether the last read has waited in vain. The next ones then do not wait.
    has_timed_out: AtomicBool,
}

/// The futures that end the waits of a large request. By default they never do.
pub(super) struct Timeouts {
    /// Ends the wait for its turn. Nothing was changed then.
    pub turn: BoxFuture<'static, ()>,
    /// Ends the wait for its result, which is then unknown.
    pub result: BoxFuture<'static, ()>,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts { turn: pending().boxed(), result: pending().boxed() }
    }
}

impl Large {
    /// Makes room for one command of this size and the replies to [`READS`] reads, with slack.
    pub fn new(command_bytes: usize) -> Self {
        let budget = Arc::new(Budget::new(4 * command_bytes.max(4 * LARGE_BYTES), command_bytes));
        Large {
            budget,
            command_bytes,
            turns: Arc::new(Semaphore::new(READS)),
            has_timed_out: false.into(),
        }
    }

    /// Executes a request that was too large to be brief, when it is its turn.
    pub async fn run(
        &self,
        ordinary: &Budget,
        executor: &Executor,
        request: Request,
        began: std::time::Instant,
        timeouts: Timeouts,
    ) -> RunResult {
        let turn = tokio::select! {
            biased;
            () = timeouts.turn => return Err(Failure::Unavailable),
            turn = self.turn(ordinary) => turn,
        };
        if ordinary.has_stalled(began) {
            return Err(Failure::Unavailable);
        }
        tokio::select! {
            biased;
            result = executor.run_large(request, turn) => result,
            () = timeouts.result => Err(Failure::Unknown),
        }
    }

    /// Waits until a large read may run, which it may until the result is dropped. Its reply may
    /// also be small enough for the `ordinary` budget.
    async fn turn(&self, ordinary: &Budget) -> Option<OwnedSemaphorePermit> {
        // The semaphore is never closed.
        let turn = Arc::clone(&self.turns).acquire_owned().await.ok();
        // Let the last read's connection count its reply.
        tokio::task::yield_now().await;
        let end = Instant::now() + SLOW_CLIENTS;
        let is_tight = || self.budget.used() > self.command_bytes || ordinary.is_tight();
        while is_tight() && !self.has_timed_out.load(Relaxed) && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
        }
        self.has_timed_out.store(is_tight(), Relaxed);
        turn
    }
}
