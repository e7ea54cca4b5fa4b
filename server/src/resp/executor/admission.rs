//! Bounds the commands that a node has handed to a chain or ring, and that have not ended.
//!
//! Each run takes a share before it is submitted, and keeps it until its result is known, also if
//! its client has gone. A run without a share waits in its connection. There it counts against the
//! [budget](crate::resp::budget) of clients, and is dropped with the connection.
//!
//! Shares come from [`Window`]s, which narrow as the cluster slows down. So the backlog in front of
//! a new command stays short in time as well as in bytes.

use super::{Executor, Request};
use crate::resp::backend::{Failure, Run, RunResult};
use crate::resp::client::Client;
use crate::resp::window::{Share, Window};
use chainring_model::chain::Reads;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError, RwLockReadGuard};
use std::time::Instant;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// Runs of up to this size are only counted while there are few of them, which is cheaper.
const SMALL_BYTES: usize = 1 << 10;
const SMALL_RUNS: usize = 1024;

/// The same number for a client that has sent one command only. It overtakes pipelines.
const LONE_RUNS: usize = 4096;

/// Runs above this size have windows of their own, so that smaller ones overtake them.
const LARGE_BYTES: usize = 64 << 10;

/// The shares of one chain, or of the ring.
pub(super) struct Admission {
    /// The input of the batching task, which answers or drops each run by the deadline.
    queue: mpsc::UnboundedSender<Run>,
    /// Each small run that bypasses the windows holds a clone.
    small: Arc<()>,
    /// A window for writes and for each read policy, so that reads do not wait for a chain that
    /// cannot write. Each has one for lone, ordinary and large runs.
    windows: [[Arc<Window>; 3]; 4],
}

/// The client of a run.
#[derive(Clone, Copy)]
pub(in crate::resp) struct Sender<'a> {
    pub client: &'a Arc<Client>,
    /// Whether the run has the only command that the client has sent.
    pub is_lone: bool,
}

enum Ticket {
    Small(#[expect(dead_code, reason = "only its count is read")] Arc<()>),
    Share(Share),
}

/// A run that has been submitted.
pub(super) struct Submitted {
    answers: Option<oneshot::Receiver<RunResult>>,
    /// A blocking pop has none. It has no deadline, and the batching task bounds such runs.
    ticket: Option<Ticket>,
}

impl Admission {
    fn new(queue: mpsc::UnboundedSender<Run>) -> Self {
        let windows = std::array::from_fn(|_| std::array::from_fn(|_| Window::new()));
        Admission { queue, small: Arc::new(()), windows }
    }

    fn window(&self, request: &Request, is_lone: bool) -> &Arc<Window> {
        let policy = match request.reads {
            None => 0,
            Some(Reads::Any) => 1,
            Some(Reads::Tail) => 2,
            Some(Reads::Eventual) => 3,
        };
        let size = match request.bytes.len() {
            ..=SMALL_BYTES if is_lone => 0,
            ..=LARGE_BYTES => 1,
            _ => 2,
        };
        &self.windows[policy][size]
    }

    fn try_admit(&self, request: &Request, is_lone: bool) -> Option<Ticket> {
        let most = if is_lone { LONE_RUNS } else { SMALL_RUNS };
        if request.bytes.len() <= SMALL_BYTES && Arc::strong_count(&self.small) <= most {
            return Some(Ticket::Small(Arc::clone(&self.small)));
        }
        self.window(request, is_lone).try_enter(request.bytes.len()).map(Ticket::Share)
    }

    fn send(&self, request: &Request, ticket: Option<Ticket>) -> Submitted {
        let (reply_to, answers) = oneshot::channel();
        let Request { bytes, key, scripts, reads, is_persistent, .. } = request.clone();
        // Sending fails at shutdown, or if the chain is removed. The reply channel is then dropped.
        _ = self.queue.send(Run { bytes, key, scripts, reads, is_persistent, reply_to });
        Submitted { answers: Some(answers), ticket }
    }
}

impl Executor {
    /// Sends a chain's runs to `queue`. A removed chain keeps its entry until its number is used
    /// again, since connections may still have runs for it.
    pub(super) fn admit_to(&self, chain: usize, queue: mpsc::UnboundedSender<Run>) {
        let mut all = self.0.admissions.write().unwrap_or_else(PoisonError::into_inner);
        match all.get_mut(chain) {
            Some(removed) => *removed = Admission::new(queue),
            None => all.push(Admission::new(queue)),
        }
    }

    fn admissions(&self) -> RwLockReadGuard<'_, Vec<Admission>> {
        self.0.admissions.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Submits a request if it gets its share without waiting.
    pub(super) fn try_send(&self, request: &Request, is_lone: bool) -> Option<Submitted> {
        let admission = &self.admissions()[request.chain];
        if request.is_persistent {
            return Some(admission.send(request, None));
        }
        let ticket = admission.try_admit(request, is_lone)?;
        Some(admission.send(request, Some(ticket)))
    }

    /// Submits a request once it has its share. A client that is still there waits for as long as
    /// the cluster makes progress, and one that has closed its connection for one deadline.
    pub(super) async fn send(
        &self,
        request: &Request,
        is_lone: bool,
        client: Option<&Client>,
    ) -> Result<Submitted, Failure> {
        if let Some(submitted) = self.try_send(request, is_lone) {
            return Ok(submitted);
        }
        let window = Arc::clone(self.admissions()[request.chain].window(request, is_lone));
        let mut entering = pin!(window.enter(request.bytes.len(), Instant::now()));
        let share = loop {
            match timeout(self.node().deadline(), &mut entering).await {
                Ok(share) => break share,
                Err(_) if client.is_some_and(|it| it.has_ended.load(Relaxed)) => break None,
                Err(_) => {}
            }
        };
        let share = share.ok_or(Failure::Unavailable)?;
        Ok(self.admissions()[request.chain].send(request, Some(Ticket::Share(share))))
    }
}

impl Submitted {
    /// Waits for the run's result, and releases its share. Returns `None` if the run was dropped.
    pub async fn result(&mut self, executor: &Executor) -> Option<RunResult> {
        let result = self.answers.as_mut()?.await.ok();
        if let Some(Ticket::Share(share)) = self.ticket.take() {
            let node = executor.node();
            let is_answered = matches!(result, Some(Ok(_)));
            share.excusing(node.round_trip() * 2).leave(is_answered, node.deadline());
        }
        result
    }
}

impl Drop for Submitted {
    /// Keeps the share of a run whose client has gone, until that run ends.
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket.take()
            && let Some(answers) = self.answers.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                _ = answers.await;
                drop(ticket);
            });
        }
    }
}
