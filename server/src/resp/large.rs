//! Bounds the memory of large commands and replies in sum.
//!
//! One of them may exceed the [budget](super::budget) of all connections, so they count against a
//! second budget. They queue for it: a large command is received only with a
//! [`Grant`](super::budget::Grant), and a command with a large reply waits for its turn. Its first
//! attempt has found that out, and has changed nothing.

mod turns;

use super::backend::{Failure, RunResult};
use super::budget::Budget;
use super::executor::{Executor, Request};
use chainring_commands::limits::Limits;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use turns::{Turn, Turns};

/// The size above which a command, a transaction or a reply counts against the second budget.
pub(super) const LARGE_BYTES: usize = 16 << 20;

/// The number of large reads, and of writes with large replies, that run at once.
const READS: usize = 2;

/// How many times the size of its reply a command may use: for rows, values and their encoding.
const COPIES: usize = 3;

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
    turns: Turns,
    /// Whether the last read has waited in vain. The next ones then do not wait.
    has_timed_out: AtomicBool,
    /// The same for writes, whose shorter wait must not end that of reads.
    has_write_timed_out: AtomicBool,
}

/// What ends the waits of a large request.
pub(super) enum Patience {
    /// Nothing does.
    Read,
    /// It is refused if the queue makes no progress for this long.
    Write(Duration),
    /// The first future ends the wait for its turn, and the second that for its result.
    Blocking { turn: BoxFuture<'static, ()>, result: BoxFuture<'static, ()> },
}

impl Large {
    /// Makes room for one command and the replies to [`READS`] reads, with slack.
    pub fn new(limits: Limits) -> Self {
        let command_bytes = limits.lowered().command_bytes;
        // A value that was stored with more memory has to fit as well.
        let bytes = (4 * command_bytes).max(2 * limits.value_bytes + command_bytes);
        let is_lowered = command_bytes < limits.command_bytes;
        let least = if is_lowered { 0 } else { 16 * LARGE_BYTES };
        Large {
            budget: Arc::new(Budget::new(bytes.max(least), command_bytes)),
            command_bytes,
            turns: Turns::new(READS * COPIES * command_bytes),
            has_timed_out: false.into(),
            has_write_timed_out: false.into(),
        }
    }

    /// Executes a request that was too large to be brief, when it is its turn. It is known to read
    /// `stored` bytes.
    pub async fn run(
        &self,
        ordinary: &Budget,
        executor: &Executor,
        request: Request,
        stored: usize,
        began: std::time::Instant,
        patience: Patience,
    ) -> RunResult {
        let (longest, has_timed_out) = match &patience {
            // Slow clients alone must not make a write miss its deadline.
            Patience::Write(deadline) => {
                (SLOW_CLIENTS.min(*deadline / 2), &self.has_write_timed_out)
            }
            Patience::Read | Patience::Blocking { .. } => (SLOW_CLIENTS, &self.has_timed_out),
        };
        let (refused, abandoned) = match patience {
            Patience::Read => (pending().boxed(), None),
            Patience::Write(deadline) => (self.turns.stuck(deadline).boxed(), None),
            Patience::Blocking { turn, result } => (turn, Some(result)),
        };
        let turn = Arc::new(self.turns.ask(self.command_bytes.max(stored).saturating_mul(COPIES)));
        tokio::select! {
            biased;
            () = refused => return Err(Failure::Unavailable),
            () = self.wait(&turn, ordinary, longest, has_timed_out) => {}
        }
        if ordinary.has_stalled(began) {
            return Err(Failure::Unavailable);
        }
        let result = executor.run_large(request, Arc::clone(&turn));
        let Some(abandoned) = abandoned else {
            turn.execute();
            return result.await;
        };
        tokio::select! {
            biased;
            // A blocking pop has no deadline, so it counts as progress only when it has ended.
            result = result => result.inspect(|_| turn.execute()),
            () = abandoned => Err(Failure::Unknown),
        }
    }

    /// Waits until a large command may run. Its reply may also be small enough for the `ordinary`
    /// budget. It waits for slow clients for at most `longest`.
    async fn wait(
        &self,
        turn: &Turn,
        ordinary: &Budget,
        longest: Duration,
        has_timed_out: &AtomicBool,
    ) {
        turn.admitted().await;
        // Let the last read's connection count its reply.
        tokio::task::yield_now().await;
        let end = Instant::now() + longest;
        let is_tight = || self.budget.used() > self.command_bytes || ordinary.is_tight();
        while is_tight() && !has_timed_out.load(Relaxed) && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
        }
        has_timed_out.store(is_tight(), Relaxed);
    }
}
