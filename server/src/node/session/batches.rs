//! Combines the commands from a node's connections into batches for one gateway. The unit of
//! batching is a `Run`: a group of one connection's commands that is sent together.
//!
//! On an idle node a run is sent immediately. While writes are in flight, the next batch first
//! collects the commands that are ready on the node's sockets. Only a few batches are in flight at
//! a time, and runs that arrive meanwhile form the next batch. On a long link they would wait a
//! round trip for that, so further batches of writes leave at short intervals.
//!
//! [`resend`] decides which runs are retried. Persistent runs, which have no deadline once sent,
//! are batched separately so that all other runs keep their deadline.

use super::client::GatewayClient;
use crate::node::activity::Activity;
use crate::node::protocol::Traffic;
use crate::resp::{Failure, Run};
use crate::tasks::SpawnBoxed;
use chainring_model::chain::Reads;
use chainring_model::front::resend::{self, Step};
use chainring_model::internal::Rules;
use chainring_model::kv::{Batch, Op, Outcome, Value};
use chainring_model::shaping::LONG;
use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Maximum size of a batch, unless it holds only a single `Run` (one connection's commands).
const BATCH_BYTES: usize = 256 << 10;

/// Size in bytes above which a connection's group of writes goes to a separate queue, so that small
/// writes do not wait for it.
const LARGE_RUN: usize = 64 << 10;

/// The read policy of each queue (`None` for writes), and its maximum number of batches in flight.
/// The queues are separate so that reads waiting for a failed tail do not block other commands.
const QUEUES: [(Option<Reads>, usize); 6] = [
    (None, 8),
    (None, 4), // large writes
    (None, 8), // writes without a deadline
    (Some(Reads::Any), 64),
    (Some(Reads::Tail), 64),
    (Some(Reads::Eventual), 64),
];

/// The maximum number of batches in flight for a queue of reads, while they often need the disk.
const COLD_READS: usize = 256;

/// On a long link, a queue of writes sends this many batches in a round trip beyond its maximum,
/// until it has [`MAX_ON_LONG_LINK`] in flight.
const BATCHES_PER_ROUND_TRIP: u32 = 24;
const MAX_ON_LONG_LINK: usize = 64;

/// The index in [`QUEUES`] for persistent writes, which have no deadline once they are sent.
const PERSISTENT: usize = 2;

/// Number of times the batching task yields to collect more small writes while earlier writes are
/// in flight. A batch's fixed overhead equals the cost of about ten writes.
const YIELDS: usize = 2;

/// A queue of command groups from client connections, each with its arrival time.
pub(crate) type Runs = VecDeque<(Run, Instant)>;

/// The client commands waiting to be batched for one entry of `QUEUES`.
#[derive(Default)]
struct Queue {
    runs: Runs,
    in_flight: usize,
    /// When the last batch was sent.
    sent: Option<Instant>,
}

impl Queue {
    /// Returns when the waiting runs may leave although the usual number of batches is in flight.
    fn due(&self, round_trip: Duration) -> Option<Instant> {
        let may_exceed = round_trip >= LONG && self.in_flight < MAX_ON_LONG_LINK;
        let sent = self.sent.filter(|_| may_exceed && !self.runs.is_empty())?;
        Some(sent + round_trip / BATCHES_PER_ROUND_TRIP)
    }
}

/// Starts the task that batches the runs for a gateway, and returns its queue.
pub(crate) fn start_gathering<P: Traffic>(
    client: GatewayClient<P>,
    activity: &Arc<Activity>,
    tasks: &mut JoinSet<()>,
) -> mpsc::UnboundedSender<Run> {
    #[expect(clippy::disallowed_methods, reason = "each run has a share of the admission")]
    let (queue, runs) = mpsc::unbounded_channel();
    tasks.spawn_boxed(gather(client, runs, Arc::clone(activity)));
    queue
}

/// Combines the client commands from `runs` into batches and sends them to the gateway, until the
/// channel closes.
async fn gather<P: Traffic>(
    client: GatewayClient<P>,
    mut runs: mpsc::UnboundedReceiver<Run>,
    activity: Arc<Activity>,
) {
    let mut queues: [Queue; QUEUES.len()] = Default::default();
    let (mut in_flight, mut arrived) = (FuturesUnordered::new(), Vec::new());
    let mut busy_until = Instant::now();
    loop {
        // Persistent batches have no deadline and may never finish, so the commands queued after
        // them need their own timeout.
        let due = queues[PERSISTENT].runs.front().map(|(_, arrived)| *arrived + client.deadline());
        let round_trip = client.round_trip();
        let next = queues[..PERSISTENT].iter().filter_map(|queue| queue.due(round_trip)).min();
        tokio::select! {
            biased;
            Some((number, batch, outcome)) = in_flight.next() => {
                let Queue { runs, in_flight, .. }: &mut Queue = &mut queues[number];
                *in_flight -= 1;
                for run in settle(batch, &outcome, runs, client.deadline()).into_iter().rev() {
                    queues[queue_of(&run.0)].runs.push_front(run);
                }
            }
            Some(()) = OptionFuture::from(due.map(|due| sleep_until(due.max(busy_until)))) => {
                match activity.grace(&|_| true) {
                    Some(grace) => busy_until = Instant::now() + grace,
                    None => refuse_older(&mut queues[PERSISTENT].runs, client.deadline()),
                }
            }
            count = runs.recv_many(&mut arrived, usize::MAX) => if count == 0 { return },
            Some(()) = OptionFuture::from(next.map(sleep_until)) => {}
        }
        if queues[0].in_flight > 0 && arrived.iter().any(|run| queue_of(run) == 0) {
            for _ in 0..YIELDS {
                tokio::task::yield_now().await;
            }
        }
        let now = Instant::now();
        for run in arrived.drain(..).chain(std::iter::from_fn(|| runs.try_recv().ok())) {
            queues[queue_of(&run)].runs.push_back((run, now));
        }
        for (number, queue) in queues.iter_mut().enumerate().filter(|it| !it.1.runs.is_empty()) {
            let (reads, max) = QUEUES[number];
            // A batch waits for all of its rows, so reads from a cold store travel apart.
            let is_apart = reads.is_some() && activity.is_cold.load(Relaxed);
            let max = if is_apart { COLD_READS } else { max };
            if number == PERSISTENT && queue.in_flight < max {
                // Drop the commands of closed connections, so that a blocking pop does not remove
                // an element that no client will receive.
                queue.runs.retain(|(run, _)| !run.reply_to.is_closed());
            }
            while queue.in_flight < max && !queue.runs.is_empty()
                || number < PERSISTENT && queue.due(round_trip).is_some_and(|due| due <= now)
            {
                (queue.in_flight, queue.sent) = (queue.in_flight + 1, Some(now));
                let (op, batch) = match is_apart && queue.in_flight < max {
                    true => take_batch(&mut queue.runs.drain(..1).collect()),
                    false => take_batch(&mut queue.runs),
                };
                let reads = reads.unwrap_or_default();
                let outcome = client.invoke(Batch::chain_key(), op, reads, number == PERSISTENT);
                in_flight.push(async move { (number, batch, outcome.await) });
            }
        }
    }
}

fn queue_of(run: &Run) -> usize {
    if run.is_persistent {
        return PERSISTENT;
    }
    let first = QUEUES.iter().position(|(reads, _)| *reads == run.reads).unwrap_or(0);
    first + usize::from(run.reads.is_none() && run.bytes.len() > LARGE_RUN)
}

/// Builds a batch from the front of `waiting`, including each Lua script only once. The batch is
/// read-only if all of its commands are.
pub(crate) fn take_batch(waiting: &mut Runs) -> (Op, Runs) {
    let (mut runs, mut scripts, mut bytes) =
        (Vec::with_capacity(waiting.len().min(64)), Vec::<Value>::new(), 0);
    for (run, _) in &*waiting {
        let known = scripts.len();
        for script in &run.scripts {
            if scripts.iter().all(|it| it.as_ptr() != script.as_ptr()) {
                bytes += script.len();
                scripts.push(script.clone());
            }
        }
        bytes += run.bytes.len();
        if bytes > BATCH_BYTES && !runs.is_empty() {
            scripts.truncate(known);
            break;
        }
        runs.push(run.bytes.clone());
    }
    let taken = if runs.len() == waiting.len() {
        std::mem::take(waiting)
    } else {
        waiting.drain(..runs.len()).collect()
    };
    let is_read = taken.iter().all(|(run, _)| run.reads.is_some());
    let batch = if is_read { Batch::reading(runs) } else { Batch::writing(runs, scripts) };
    (Op::of_batch(batch), taken)
}

/// Delivers a batch's replies to the waiting clients, and returns the commands to resend. If the
/// batch failed, also rejects commands that have long been in `waiting`, since their clients could
/// otherwise wait through a second full timeout.
pub(crate) fn settle(
    batch: Runs,
    outcome: &Outcome,
    waiting: &mut Runs,
    deadline: Duration,
) -> Runs {
    let mut again = Runs::new();
    for (index, (run, arrived)) in batch.into_iter().enumerate() {
        // Commands that wait behind others that were executed are making progress.
        let is_stuck = || outcome.replies().into_iter().flatten().flatten().all(|it| it.is_empty());
        let is_overdue = || arrived.elapsed() > deadline * 4 && is_stuck();
        match resend::settle(outcome, index, is_overdue, Rules::default()) {
            Step::Return(result) => drop(run.reply_to.send(result)), // receiver may be closed
            Step::Resend => again.push_back((run, arrived)),
            Step::AskTail => again.push_back((Run { reads: Some(Reads::Tail), ..run }, arrived)),
        }
    }
    if outcome.replies().is_none() {
        refuse_older(waiting, deadline / 8);
    }
    again
}

/// Rejects the commands at the front of `waiting` that have been queued for at least `age`.
fn refuse_older(waiting: &mut Runs, age: Duration) {
    let late = waiting.iter().take_while(|(_, arrived)| arrived.elapsed() >= age).count();
    waiting.drain(..late).for_each(|(run, _)| drop(run.reply_to.send(Err(Failure::Unavailable))));
}
