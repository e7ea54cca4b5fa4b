//! Gathers the runs of a node's connections into batches for one gateway.
//!
//! No timer gathers a batch. A lone run leaves at once. While writes are under way, the next batch
//! first takes what the node's sockets have ready. Only a few batches are under way at a time, and
//! what arrives meanwhile forms the next one.
//!
//! A run that a reply leaves out was not executed, so it goes again in another batch, under a new
//! identity: to the tail if the member that was asked found it dirty.

use super::door::Door;
use crate::node::protocol::Traffic;
use crate::resp::{Failure, Run};
use chainring_model::chain::Reads;
use chainring_model::kv::{Batch, Op, Outcome, Value};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// After how many bytes a batch takes no further run.
const BATCH_BYTES: usize = 256 << 10;

/// A run of more bytes is a large one. Small writes do not wait behind those.
const LARGE_RUN: usize = 64 << 10;

/// For each queue: which replica may answer its runs, and how many batches it has under way at the
/// most. Reads may wait for a tail that is down, and others must not wait for them.
const QUEUES: [(Option<Reads>, usize); 5] = [
    (None, 8),
    (None, 4), // large runs
    (Some(Reads::Any), 64),
    (Some(Reads::Tail), 64),
    (Some(Reads::Eventual), 64),
];

/// How often small writes let the node read its sockets before they leave behind earlier ones. A
/// batch costs the chain as much as ten writes in it.
const YIELDS: usize = 2;

/// Runs, each with the moment when it came.
pub(crate) type Runs = VecDeque<(Run, Instant)>;

/// The runs of one kind that wait for a batch.
#[derive(Default)]
struct Queue {
    runs: Runs,
    in_flight: usize,
}

/// Takes runs until their senders are gone.
pub(crate) async fn gather<P: Traffic>(door: Door<P>, mut runs: mpsc::UnboundedReceiver<Run>) {
    let mut queues: [Queue; QUEUES.len()] = Default::default();
    let (mut in_flight, mut arrived) = (FuturesUnordered::new(), Vec::new());
    loop {
        tokio::select! {
            biased;
            Some((number, batch, outcome)) = in_flight.next() => {
                settle(&door, &mut queues, number, batch, &outcome);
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
            while queue.in_flight < max && !queue.runs.is_empty() {
                queue.in_flight += 1;
                let (op, batch) = take_batch(&mut queue.runs);
                let outcome = door.call("".into(), op, reads.unwrap_or_default());
                in_flight.push(async move { (number, batch, outcome.await) });
            }
        }
    }
}

fn queue_of(run: &Run) -> usize {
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

/// Fails the runs of a batch that has no replies. Also refuses the runs that have waited long for
/// it, since they would add a deadline of their own.
pub(crate) fn fail_batch(batch: Runs, outcome: &Outcome, waiting: &mut Runs, deadline: Duration) {
    let failure =
        if *outcome == Outcome::Unknown { Failure::Unknown } else { Failure::Unavailable };
    batch.into_iter().for_each(|(run, _)| drop(run.reply_to.send(Err(failure))));
    let late =
        waiting.iter().take_while(|(_, arrived_at)| arrived_at.elapsed() > deadline / 8).count();
    waiting.drain(..late).for_each(|(run, _)| drop(run.reply_to.send(Err(Failure::Unavailable))));
}

/// Tells the runs of a batch what has become of them, and queues those that go again.
fn settle<P: Traffic>(
    door: &Door<P>,
    queues: &mut [Queue],
    number: usize,
    batch: Runs,
    outcome: &Outcome,
) {
    queues[number].in_flight -= 1;
    let Some(replies) = outcome.replies() else {
        return fail_batch(batch, outcome, &mut queues[number].runs, door.deadline());
    };
    let mut again = Vec::new();
    for (place, (mut run, arrived_at)) in batch.into_iter().enumerate() {
        let result = match replies.get(place) {
            Some(Some(reply)) if !reply.is_empty() => Ok(reply.clone()),
            Some(Some(_)) | None if place == 0 => Err(Failure::TooLarge),
            _ if arrived_at.elapsed() > door.deadline() * 4 => Err(Failure::Unavailable),
            reply => {
                run.reads = if reply == Some(&None) { Some(Reads::Tail) } else { run.reads };
                again.push((run, arrived_at));
                continue;
            }
        };
        drop(run.reply_to.send(result));
    }
    for (run, arrived_at) in again.into_iter().rev() {
        queues[queue_of(&run)].runs.push_front((run, arrived_at));
    }
}
