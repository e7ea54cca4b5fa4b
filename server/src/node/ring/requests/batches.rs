//! Combines the commands from a node's connections into per-key batches. The unit of batching is a
//! `Run`: a group of one connection's commands that is sent together.
//!
//! Each key has at most one batch in flight, so the node's clients never preempt each other's
//! ballots. A run for an idle key is sent immediately, and runs that arrive meanwhile form the next
//! batch. A batch is read-only if all of its runs are. Batches for different keys are sent in
//! groups: see [`pace`](super::pace), and [`groups`](super::groups).

use super::groups::{Groups, KeyBatch};
use super::pace::Pace;
use super::reads::Reads as GroupedReads;
use super::unknown_sizes::UnknownSizes;
use super::writes::Writes;
use crate::node::ring::RingProtocol;
use crate::node::session::batches::{Runs, settle, take_batch};
use crate::node::session::client::GatewayClient;
use crate::resp::Run;
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Outcome, Refusal};
use futures_util::future::{FutureExt, OptionFuture};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// Pause before a key's next batch, after a write batch from several clients took longer than
/// [`SLOW`]. It lets those clients' next commands join the next batch, and gives other gateways
/// that contend for the key an uncontested Paxos round.
const REST: Duration = Duration::from_micros(500);

const SLOW: Duration = Duration::from_millis(2);

/// The queued client commands for each key that has a batch pending or in flight.
struct Queues<'a> {
    client: &'a GatewayClient<RingProtocol>,
    waiting: HashMap<Key, Runs>,
    /// The keys whose next batch is ready to send: `[0]` if it starts with a write, `[1]` if with a
    /// read.
    paces: [Pace; 2],
    /// The key with the longest observed queue, and the length of that queue.
    hottest: Option<(Key, usize)>,
}

/// Combines the client commands from `runs` into per-key batches and sends them to the gateway,
/// alone or in `groups`, until the channel closes. Passes commands without a key on to `keyless`.
pub(super) async fn gather(
    client: GatewayClient<RingProtocol>,
    mut runs: mpsc::UnboundedReceiver<Run>,
    keyless: mpsc::UnboundedSender<Run>,
    unknown: UnknownSizes,
    groups: Groups,
) {
    let (waiting, paces) = Default::default();
    let mut queues = Queues { client: &client, waiting, paces, hottest: None };
    let mut reads = GroupedReads::new(groups.node.clone());
    let mut writes = Writes::new(groups.node.clone());
    let (mut in_flight, mut resting) = (FuturesUnordered::new(), FuturesUnordered::new());
    let (mut arrived, mut ready, mut alone) = (Vec::new(), Vec::new(), Vec::new());
    // Tokio makes system calls for a timer that is due before all others. So this one is not
    // cancelled, and may fire in vain.
    let (mut timer, mut is_set) = (pin!(sleep(Duration::ZERO)), false);
    loop {
        let due = queues.paces.iter().filter_map(Pace::due).min();
        if let Some(due) = due.filter(|&due| !is_set || due < timer.deadline()) {
            timer.as_mut().reset(due);
            is_set = true;
        }
        tokio::select! {
            biased;
            Some(answer) = reads.next_answer() => {
                reads.on_answer(answer, |batch, outcome| match outcome {
                    Some(outcome) => {
                        let key = queues.settle(batch, &outcome);
                        queues.go_on(key);
                    }
                    None => alone.push(batch),
                });
            }
            Some(first) = in_flight.next() => {
                let others = std::iter::from_fn(|| in_flight.next().now_or_never()?);
                for (batch, outcome) in [first].into_iter().chain(others) {
                    let KeyBatch { op, runs, sent, .. } = &batch;
                    let rests = runs.len() > 1 && !op.is_read() && sent.elapsed() > SLOW;
                    let key = queues.settle(batch, &outcome);
                    if rests {
                        resting.push(sleep(REST).map(|()| key));
                    } else {
                        queues.go_on(key);
                    }
                }
            }
            Some(()) = writes.next_turn() => {}
            Some(key) = resting.next() => queues.go_on(key),
            count = runs.recv_many(&mut arrived, usize::MAX) => if count == 0 { return },
            () = &mut timer, if is_set => is_set = false,
        }
        let now = Instant::now();
        for mut run in arrived.drain(..).chain(std::iter::from_fn(|| runs.try_recv().ok())) {
            match run.key.take() {
                Some(key) => queues.add(key, (run, now)),
                None => _ = keyless.send(run),
            }
        }
        queues.take_ready(now, &mut ready);
        writes.add(groups.take_writes(&mut ready, &unknown));
        writes.submit(|batch, outcome| {
            let outcome = outcome.map(|outcome| (batch, outcome.unwrap_or(Outcome::Unknown)));
            in_flight.push(outcome.left_future());
        });
        let mut unread = groups.take_reads(&mut ready);
        reads.submit(&mut unread);
        for batch in alone.drain(..).chain(ready.drain(..)).chain(unread) {
            // Boxed, to keep the future of a write in a group small.
            in_flight.push(Box::pin(call(&client, &unknown, batch)).right_future());
        }
    }
}

/// Carries a batch out as an operation of the gateway.
async fn call(
    client: &GatewayClient<RingProtocol>,
    unknown: &UnknownSizes,
    batch: KeyBatch,
) -> (KeyBatch, Outcome) {
    let is_unknown = unknown.includes(&batch.key);
    let room = is_unknown.then(|| Box::pin(unknown.reserve()));
    let outcome = match OptionFuture::from(room).await {
        Some(None) => Outcome::Refused(Refusal::Unavailable),
        _room => client.call(batch.key.clone(), batch.op.clone(), Reads::Any).await,
    };
    if is_unknown && outcome.replies().is_some() {
        unknown.learn();
    }
    (batch, outcome)
}

impl Queues<'_> {
    fn add(&mut self, key: Key, run: (Run, Instant)) {
        match self.waiting.entry(key) {
            Entry::Vacant(free) => {
                self.paces[usize::from(run.0.reads.is_some())].ready.push(free.key().clone());
                free.insert(Runs::from([run]));
            }
            Entry::Occupied(mut busy) => {
                busy.get_mut().push_back(run);
                let length = busy.get().len() + 1;
                if self.hottest.as_ref().is_none_or(|(_, longest)| length > *longest) {
                    self.hottest = Some((busy.key().clone(), length));
                    self.client.note_hottest(length);
                }
            }
        }
    }

    /// Schedules the next batch for a key whose previous batch has finished, or removes the key's
    /// queue if it is empty.
    fn go_on(&mut self, key: Key) {
        let Entry::Occupied(busy) = self.waiting.entry(key) else { return };
        if let Some((_, longest)) = self.hottest.as_mut().filter(|(key, _)| key == busy.key()) {
            *longest = busy.get().len();
            self.client.note_hottest(*longest);
        }
        match busy.get().front() {
            Some((run, _)) => {
                self.paces[usize::from(run.reads.is_some())].ready.push(busy.key().clone());
            }
            None => drop(busy.remove()),
        }
    }

    /// Forms the batches of the keys whose turn has come.
    fn take_ready(&mut self, sent: Instant, ready: &mut Vec<KeyBatch>) {
        for (pace, keys) in self.paces.iter_mut().enumerate() {
            for key in keys.next_group(sent) {
                if let Some((op, runs)) = self.waiting.get_mut(&key).map(take_batch) {
                    ready.push(KeyBatch { key, op, runs, pace, sent });
                }
            }
        }
    }

    /// Delivers a batch's replies to the waiting clients, and requeues the commands that must be
    /// resent. Returns its key.
    fn settle(&mut self, batch: KeyBatch, outcome: &Outcome) -> Key {
        let KeyBatch { key, runs, pace, sent, .. } = batch;
        self.paces[pace].end(sent);
        if let Some(waiting) = self.waiting.get_mut(&key) {
            let again = settle(runs, outcome, waiting, self.client.deadline());
            again.into_iter().rev().for_each(|run| waiting.push_front(run));
        }
        key
    }
}
