//! Gathers the runs of a node's connections into batches for one gateway.
//!
//! No timer gathers a batch. A lone run leaves at once. While writes are under way, the next batch
//! first takes what the node's sockets have ready. Only a few batches are under way at a time, and
//! what arrives meanwhile forms the next one.
//!
//! [`resend`] decides which runs go into another batch. Persistent runs have batches of their own,
//! so that all others keep their deadline.

use super::door::GatewayClient;
use crate::node::protocol::Traffic;
use crate::resp::{Failure, Run};
use chainring_model::chain::Reads;
use chainring_model::front::resend::{self, Step};
use chainring_model::front::rules::Rules;
use chainring_model::kv::{Batch, Op, Outcome, Value};
use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The size limit of a batch with several runs.
const BATCH_BYTES: usize = 256 << 10;

/// The size above which a run has a separate queue, so that small writes do not wait for it.
const LARGE_RUN: usize = 64 << 10;

/// The read policy of each queue, and its limit on batches in flight. Reads may wait for a tail
/// that is down, and other runs must not wait for them.
const QUEUES: [(Option<Reads>, usize); 6] = [
    (None, 8),
    (None, 4), // large runs
    (None, 8), // persistent runs
    (Some(Reads::Any), 64),
    (Some(Reads::Tail), 64),
    (Some(Reads::Eventual), 64),
];

/// The index in [`QUEUES`] of the persistent runs.
const PERSISTENT: usize = 2;

/// How often the task yields to gather more small writes while earlier ones are in flight. A batch
/// costs the chain as much as ten writes in it.
const YIELDS: usize = 2;

/// Runs, each with the moment when it came.
pub(crate) type Runs = VecDeque<(Run, Instant)>;

/// The runs of one kind that wait for a batch.
#[derive(Default)]
struct Queue {
    runs: Runs,
    in_flight: usize,
}

/// Sends arriving runs in batches, until the channel closes.
pub(crate) async fn gather<P: Traffic>(
    door: GatewayClient<P>,
    mut runs: mpsc::UnboundedReceiver<Run>,
) {
    let mut queues: [Queue; QUEUES.len()] = Default::default();
    let (mut in_flight, mut arrived) = (FuturesUnordered::new(), Vec::new());
    loop {
        // The batches ahead of a persistent run may never end, so it needs a timer of its own.
        let due = queues[PERSISTENT].runs.front().map(|(_, arrived)| *arrived + door.deadline());
        tokio::select! {
            biased;
            Some((number, batch, outcome)) = in_flight.next() => {
                let Queue { runs, in_flight }: &mut Queue = &mut queues[number];
                *in_flight -= 1;
                for run in settle(batch, &outcome, runs, door.deadline()).into_iter().rev() {
                    queues[queue_of(&run.0)].runs.push_front(run);
                }
            }
            Some(()) = OptionFuture::from(due.map(sleep_until)) => {
                refuse_older(&mut queues[PERSISTENT].runs, door.deadline());
            }
            count = runs.recv_many(&mut arrived, usize::MAX) => if count == 0 { return },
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
        for (number, (queue, (reads, max))) in queues.iter_mut().zip(QUEUES).enumerate() {
            if number == PERSISTENT && queue.in_flight < max {
                // Pop nothing for a connection that has closed.
                queue.runs.retain(|(run, _)| !run.reply_to.is_closed());
            }
            while queue.in_flight < max && !queue.runs.is_empty() {
                queue.in_flight += 1;
                let (op, batch) = take_batch(&mut queue.runs);
                let reads = reads.unwrap_or_default();
                let outcome = door.invoke(Batch::chain_key(), op, reads, number == PERSISTENT);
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

/// Takes the first runs as a batch, in which a script travels once. It reads if all of them do.
pub(crate) fn take_batch(waiting: &mut Runs) -> (Op, Runs) {
    let (mut runs, mut scripts, mut bytes) = (Vec::new(), Vec::<Value>::new(), 0);
    for (run, _) in &*waiting {
        let is_new = |script: &&Value| scripts.iter().all(|it| it.as_ptr() != script.as_ptr());
        let new: Vec<_> = run.scripts.iter().filter(is_new).cloned().collect();
        bytes += run.bytes.len() + new.iter().map(|script| script.len()).sum::<usize>();
        if bytes > BATCH_BYTES && !runs.is_empty() {
            break;
        }
        scripts.extend(new);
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

/// Passes the outcome of a batch to its runs, and returns those that go again. After a failure it
/// also refuses the runs that have waited long, since they would add a deadline of their own.
pub(crate) fn settle(
    batch: Runs,
    outcome: &Outcome,
    waiting: &mut Runs,
    deadline: Duration,
) -> Runs {
    let mut again = Runs::new();
    for (index, (run, arrived)) in batch.into_iter().enumerate() {
        let is_overdue = || arrived.elapsed() > deadline * 4;
        match resend::settle(outcome, index, is_overdue, Rules::default()) {
            Step::Return(result) => drop(run.reply_to.send(result)), // the client may have gone
            Step::Resend => again.push_back((run, arrived)),
            Step::AskTail => again.push_back((Run { reads: Some(Reads::Tail), ..run }, arrived)),
        }
    }
    if outcome.replies().is_none() {
        refuse_older(waiting, deadline / 8);
    }
    again
}

/// Refuses the first unsent runs, as far as they have waited for `age`.
fn refuse_older(waiting: &mut Runs, age: Duration) {
    let late = waiting.iter().take_while(|(_, arrived)| arrived.elapsed() >= age).count();
    waiting.drain(..late).for_each(|(run, _)| drop(run.reply_to.send(Err(Failure::Unavailable))));
}
