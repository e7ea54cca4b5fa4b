//! Counts the subscribers of channels at all members of a chain, below feature level 2.
//!
//! A node broadcasts a query for subscriber counts through the replicated log. Every other member
//! receives the query when the entry commits, and sends its own counts through the log. Nothing is
//! stored, so a failed node leaves no stale counts.

use crate::mutex::lock;
use crate::resp::topic::Topic;
use chainring_runtime::codec::decode;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc};

/// Maximum total size of the subscriber-count queries queued at this node. Further queries are
/// dropped.
const WAITING_BYTES: usize = 8 << 20;

/// A subscriber-count query or response, sent through the log. A random `number` matches responses
/// to their query.
#[derive(Deserialize, Serialize)]
pub(in crate::resp) enum Signal {
    Question { number: u64, is_sharded: bool, channels: Vec<Vec<u8>> },
    Counts { number: u64, counts: Vec<u64> },
}

#[derive(Default)]
pub(in crate::resp) struct Census {
    state: Mutex<State>,
    has_questions: Notify,
}

#[derive(Default)]
struct State {
    /// The response channel of each subscriber-count query that this node has sent, by query id.
    asked: HashMap<u64, mpsc::Sender<Vec<u64>>>,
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
                let _ = state.asked.get(&number).map(|answers| answers.try_send(counts));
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

    /// Registers a query of this node. Returns its number, and the channel for the responses of
    /// so many members.
    pub fn begin(&self, members: usize) -> (u64, mpsc::Receiver<Vec<u64>>) {
        let number = fastrand::u64(..);
        let (sender, answers) = mpsc::channel(members.max(1));
        let asked = &mut self.state().asked;
        asked.retain(|_, answers| !answers.is_closed());
        asked.insert(number, sender);
        (number, answers)
    }

    /// Waits for queries of other nodes, and takes them.
    pub async fn questions(&self) -> Vec<(u64, Topic, Vec<Vec<u8>>)> {
        self.has_questions.notified().await;
        let mut state = self.state();
        state.bytes = 0;
        std::mem::take(&mut state.questions)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

#[cfg(test)]
mod golden;
