//! Counts the subscribers of channels at all members of a chain, below feature level 2.
//!
//! A node broadcasts a query for subscriber counts through the replicated log. Every other member
//! receives the query when the entry commits, and sends its own counts through the log. Nothing is
//! stored, so a failed node leaves no stale counts.

use super::{Chains, Failure, Topic, encoded};
use crate::mutex::lock;
use chainring_runtime::codec::{decode, encode};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};

/// Maximum time to wait for the members' subscriber counts after the query has committed.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum total size of the subscriber-count queries queued at this node. Further queries are
/// dropped.
const WAITING_BYTES: usize = 8 << 20;

/// A subscriber-count query or response, sent through the log. A random `number` matches responses
/// to their query.
#[derive(Deserialize, Serialize)]
enum Signal {
    Question { number: u64, is_sharded: bool, channels: Vec<Vec<u8>> },
    Counts { number: u64, counts: Vec<u64> },
}

#[derive(Default)]
pub(super) struct Census {
    state: Mutex<State>,
    has_questions: Notify,
}

#[derive(Default)]
struct State {
    /// The response channel of each subscriber-count query that this node has sent, by query id.
    asked: HashMap<u64, mpsc::UnboundedSender<Vec<u64>>>,
    /// Other nodes' unanswered subscriber-count queries. `bytes` is their total size.
    questions: Vec<(u64, Topic, Vec<Vec<u8>>)>,
    bytes: usize,
}

impl Census {
    /// Handles a subscriber-count query or response from a committed log entry.
    pub(super) fn receive(&self, signal: &[u8]) {
        let (decoded, mut state) = (decode(signal), self.state());
        match decoded {
            Ok(Signal::Counts { number, counts }) => {
                // The client that requested the counts may have disconnected.
                let _ = state.asked.get(&number).map(|answers| answers.send(counts));
            }
            Ok(Signal::Question { number, is_sharded, channels })
                if !state.asked.contains_key(&number) && state.bytes < WAITING_BYTES =>
            {
                let topic = if is_sharded { Topic::Shard } else { Topic::Channel };
                state.questions.push((number, topic, channels));
                state.bytes += signal.len();
                self.has_questions.notify_one();
            }
            _ => {}
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl Chains {
    /// Counts this node's subscribers of each channel.
    fn subscribers_here(&self, topic: Topic, channels: &[Vec<u8>]) -> Vec<u64> {
        channels
            .iter()
            .map(|name| self.events().subscribers.count_here(topic, name) as u64)
            .collect()
    }

    /// Counts each channel's subscribers at all members of the cluster's only chain.
    pub(in crate::resp) async fn subscribers(
        &self,
        topic: Topic,
        channels: &[Vec<u8>],
    ) -> Result<Vec<u64>, Failure> {
        // The responses arrive through the log, so only a chain member receives them.
        self.node().follows(0).ok_or(Failure::Unavailable)?;
        let (number, (sender, mut answers)) = (fastrand::u64(..), mpsc::unbounded_channel());
        {
            let asked = &mut self.events().census.state().asked;
            asked.retain(|_, answers| !answers.is_closed());
            asked.insert(number, sender);
        }
        let is_sharded = topic == Topic::Shard;
        self.signal(&Signal::Question { number, is_sharded, channels: channels.to_vec() }).await?;
        let (mut sums, mut answered) = (self.subscribers_here(topic, channels), 1);
        let end = tokio::time::Instant::now() + TIMEOUT;
        // Read the member count in each iteration, since the chain may lose a member during the
        // wait.
        while answered < self.node().members() {
            match tokio::time::timeout(TIMEOUT / 50, answers.recv()).await {
                Ok(Some(counts)) => {
                    sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
                    answered += 1;
                }
                Err(_) if tokio::time::Instant::now() < end => {}
                _ => return Err(Failure::Unavailable),
            }
        }
        Ok(sums)
    }

    /// Answers other nodes' subscriber-count queries, for as long as the node runs.
    pub(crate) async fn answer_census(self) {
        loop {
            self.events().census.has_questions.notified().await;
            let questions = {
                let mut state = self.events().census.state();
                state.bytes = 0;
                std::mem::take(&mut state.questions)
            };
            if self.node().follows(0).is_none() {
                continue;
            }
            let chains = &self;
            let answers = questions.into_iter().map(|(number, topic, channels)| async move {
                let counts = chains.subscribers_here(topic, &channels);
                // If this response is lost, the querying node reports an error to its client.
                let _ = chains.signal(&Signal::Counts { number, counts }).await;
            });
            futures_util::future::join_all(answers).await;
        }
    }

    async fn signal(&self, signal: &Signal) -> Result<(), Failure> {
        let content = encode(signal).map_err(|_| Failure::TooLarge)?;
        self.ask(0, None, &encoded(|run| run.signal(&content))).await.map(drop)
    }
}

#[cfg(test)]
mod golden;
