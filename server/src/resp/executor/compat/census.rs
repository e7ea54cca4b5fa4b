//! Sends and answers the [queries for subscriber counts](crate::resp::events::compat).

use crate::resp::backend::{Failure, encoded};
use crate::resp::events::compat::Signal;
use crate::resp::executor::Executor;
use crate::resp::topic::Topic;
use chainring_runtime::codec::encode;
use std::time::Duration;

/// Maximum time to wait for the members' subscriber counts after the query has committed.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Executor {
    /// Returns whether a member may tell of its subscribers only when it is asked through the log.
    pub(in crate::resp) fn needs_census(&self) -> bool {
        !self.level().shares_subscribers() && self.chains_in_use() == 1 && self.members() > 1
    }

    /// Counts this node's subscribers of each channel.
    fn subscribers_here(&self, topic: Topic, channels: &[Vec<u8>]) -> Vec<u64> {
        channels
            .iter()
            .map(|name| self.events().subscribers.count_here(topic, name) as u64)
            .collect()
    }

    /// Counts each channel's subscribers at all members of the cluster's only chain.
    pub(in crate::resp) async fn take_census(
        &self,
        topic: Topic,
        channels: &[Vec<u8>],
    ) -> Result<Vec<u64>, Failure> {
        // The responses arrive through the log, so only a chain member receives them.
        self.node().follows(0).ok_or(Failure::Unavailable)?;
        let (number, mut answers) = self.events().census.begin(self.members());
        let is_sharded = topic == Topic::Shard;
        self.signal(&Signal::Question { number, is_sharded, channels: channels.to_vec() }).await?;
        let (mut sums, mut answered) = (self.subscribers_here(topic, channels), 1);
        let end = tokio::time::Instant::now() + TIMEOUT;
        // Read the member count in each iteration, since the chain may lose a member during the
        // wait.
        while answered < self.members() {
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
            let questions = self.events().census.questions().await;
            if self.node().follows(0).is_none() {
                continue;
            }
            let executor = &self;
            let answers = questions.into_iter().map(|(number, topic, channels)| async move {
                let counts = executor.subscribers_here(topic, &channels);
                // If this response is lost, the querying node reports an error to its client.
                let _ = executor.signal(&Signal::Counts { number, counts }).await;
            });
            futures_util::future::join_all(answers).await;
        }
    }

    async fn signal(&self, signal: &Signal) -> Result<(), Failure> {
        let content = encode(signal).map_err(|_| Failure::TooLarge)?;
        self.ask(0, None, &encoded(|run| run.signal(&content))).await.map(drop)
    }
}
