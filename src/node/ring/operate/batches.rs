//! Gathers the runs of a node's connections into batches, one key at a time.
//!
//! A key has one batch under way, so the node's clients never outbid each other. A lone run leaves
//! at once, and what arrives meanwhile forms the next batch. That is a read if all of its runs are.
//! The batches of different keys leave together: see [`pace`](super::pace).

use super::pace::Pace;
use crate::node::ring::RingProtocol;
use crate::node::session::batches::{Runs, settle, take_batch};
use crate::node::session::door::GatewayClient;
use crate::node::session::sizes::Sizes;
use crate::node::time::with_clock;
use crate::resp::{LARGE, Run};
use chainring_commands::register::Register;
use chainring_commands::{Answer, Answers};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Outcome};
use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

/// How long a key rests after a batch of several writers that took [`SLOW`]. Their next commands
/// then join the next batch, and the gateways that compete for the key get a round undisturbed.
const REST: Duration = Duration::from_micros(500);

const SLOW: Duration = Duration::from_millis(2);

/// The waiting runs of each busy key.
struct Queues<'a> {
    door: &'a GatewayClient<RingProtocol>,
    sizes: &'a Sizes,
    waiting: HashMap<Key, Runs>,
    /// The keys whose next batch is to leave: those that begin with a write, and with a read.
    paces: [Pace; 2],
    /// The key with the longest queue, as far as that was seen, and its length.
    hottest: Option<(Key, usize)>,
}

/// A batch that has its outcome.
struct Ended {
    key: Key,
    batch: Runs,
    outcome: Outcome,
    pace: usize,
    group: Instant,
    may_rest: bool,
}

/// Sends arriving runs in batches, until the channel closes.
pub(super) async fn gather(
    door: GatewayClient<RingProtocol>,
    sizes: Arc<Sizes>,
    mut runs: mpsc::UnboundedReceiver<Run>,
) {
    let (door, sizes) = (&door, &*sizes);
    let (waiting, paces) = Default::default();
    let mut queues = Queues { door, sizes, waiting, paces, hottest: None };
    let (mut in_flight, mut resting) = (FuturesUnordered::new(), FuturesUnordered::new());
    let mut arrived = Vec::new();
    loop {
        let due = queues.paces.iter().filter_map(Pace::due).min();
        tokio::select! {
            biased;
            Some(ended) = in_flight.next() => {
                let Ended { key, batch, outcome, pace, group, may_rest } = ended;
                queues.paces[pace].end(group);
                queues.settle(&key, batch, &outcome);
                if may_rest && group.elapsed() > SLOW {
                    resting.push(async move {
                        sleep(REST).await;
                        key
                    });
                } else {
                    queues.go_on(key);
                }
            }
            Some(key) = resting.next() => queues.go_on(key),
            count = runs.recv_many(&mut arrived, usize::MAX) => if count == 0 { return },
            Some(()) = OptionFuture::from(due.map(sleep_until)) => {}
        }
        let now = Instant::now();
        for mut run in arrived.drain(..).chain(std::iter::from_fn(|| runs.try_recv().ok())) {
            match run.key.take() {
                Some(key) => queues.add(key, (run, now)),
                None => execute_here(run),
            }
        }
        for pace in 0..queues.paces.len() {
            for key in queues.paces[pace].next_group(now) {
                let Some((op, batch)) = queues.waiting.get_mut(&key).map(take_batch) else {
                    continue;
                };
                in_flight.push(async move {
                    let may_rest = batch.len() > 1 && !op.is_read();
                    let outcome = door.call(key.clone(), op, Reads::Any).await;
                    Ended { key, batch, outcome, pace, group: now, may_rest }
                });
            }
        }
    }
}

/// Executes commands without a key, which need no other node.
fn execute_here(run: Run) {
    let scripts: Vec<_> = run.scripts.iter().map(|script| &script[..]).collect();
    let (_, replies) =
        with_clock(|clock| Register::default().execute_at(clock, &[&run.bytes], &scripts));
    drop(run.reply_to.send(Ok(replies.concat().into())));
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
                    self.door.note_hottest(length);
                }
            }
        }
    }

    /// Schedules a key's next batch after its last one, or forgets the key if no run waits.
    fn go_on(&mut self, key: Key) {
        let Entry::Occupied(busy) = self.waiting.entry(key) else { return };
        if let Some((_, longest)) = self.hottest.as_mut().filter(|(key, _)| key == busy.key()) {
            *longest = busy.get().len();
            self.door.note_hottest(*longest);
        }
        match busy.get().front() {
            Some((run, _)) => {
                self.paces[usize::from(run.reads.is_some())].ready.push(busy.key().clone());
            }
            None => drop(busy.remove()),
        }
    }

    /// Passes the outcome of a batch to its runs, and queues those that go again.
    fn settle(&mut self, key: &Key, batch: Runs, outcome: &Outcome) {
        let Some(waiting) = self.waiting.get_mut(key) else { return };
        for ((run, _), reply) in batch.iter().zip(outcome.replies().unwrap_or_default()) {
            if let Some(reply) = reply.as_ref().filter(|reply| !reply.is_empty()) {
                note_size(self.sizes, key, run, reply);
            }
        }
        let again = settle(batch, outcome, waiting, self.door.deadline());
        again.into_iter().rev().for_each(|run| waiting.push_front(run));
    }
}

/// Guesses from a run how large its key is. A node that is no replica has no other way to know.
fn note_size(sizes: &Sizes, key: &Key, run: &Run, reply: &[u8]) {
    let lengths = Answers::new(reply).map(|answer| match answer {
        Answer::Reply(bytes) => bytes.len(),
        _ => 0,
    });
    if run.reads.is_some() {
        sizes.note(key, lengths.max().unwrap_or(0));
    } else if run.bytes.len() > LARGE {
        sizes.note(key, run.bytes.len() / lengths.count().max(1));
    }
}
