//! Sends items that concern several chains, all by the same map of the keys.

use super::{Executor, RunOptions};
use crate::resp::backend::Failure;
use crate::resp::events::SlotRanges;
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{Answer, Answers};
use chainring_model::kv::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The pause before an item is sent again to a chain that is about to get its keys.
pub(in crate::resp) const MOVE_PAUSE: Duration = Duration::from_millis(3);

/// How long such an item is tried.
const PATIENCE: Duration = Duration::from_millis(2500);

/// Why a chain has not answered an item.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::resp) enum Miss {
    /// The node has a newer map now. The item has changed nothing.
    Moved,
    Failed(Failure),
}

impl Executor {
    /// Returns the newest map that this node knows.
    pub(crate) fn map(&self) -> Arc<ShardMap> {
        self.events().maps.newest()
    }

    /// Returns whether the node knows of no second chain. One that has missed `chains add` may
    /// have learned of it from the map.
    pub(in crate::resp) fn has_one_chain(&self) -> bool {
        self.node().count() == 1 && !self.events().lacks_a_chain()
    }

    /// Returns the chain of each slot, if cluster mode is in effect.
    pub(in crate::resp) fn slot_ranges(&self) -> Option<SlotRanges> {
        self.events().maps.slot_ranges()
    }

    /// Takes the map with which a chain has answered *moved*.
    pub(in crate::resp) fn learn(&self, encoded: &[u8]) {
        ShardMap::decode(encoded).inspect(|map| self.events().learn(map));
    }

    /// Returns the chain for an item that any chain with keys can answer. That is this node's own
    /// if possible, so that the item does not depend on another one.
    pub(in crate::resp) fn any_chain(&self, map: &ShardMap) -> u32 {
        Some(self.node().own_chain() as u32).filter(|own| map.active().contains(own)).unwrap_or(0)
    }

    /// Executes one encoded item as [`ask_as`](Self::ask_as) does, at a chain that `map` names.
    pub(in crate::resp) async fn ask_by(
        &self,
        map: &ShardMap,
        chain: u32,
        options: RunOptions<'_>,
        item: &[u8],
    ) -> Result<Value, Miss> {
        let (options, began) = (RunOptions { map: map.number, ..options }, Instant::now());
        while chain < self.chains_in_use() && began.elapsed() < PATIENCE {
            let answers = self.ask_as(chain as usize, options, item).await.map_err(Miss::Failed)?;
            let Some(Answer::Moved(theirs)) = Answers::new(&answers).next() else {
                return Ok(answers);
            };
            self.learn(theirs);
            if self.events().maps.number() > map.number {
                return Err(Miss::Moved);
            }
            sleep(MOVE_PAUSE).await;
        }
        Err(Miss::Failed(Failure::Unavailable))
    }

    /// Does `work` by the newest map, and again whenever it meets a newer one.
    pub(in crate::resp) async fn by_one_map<T, F: Future<Output = Result<T, Miss>>>(
        &self,
        work: impl Fn(Arc<ShardMap>) -> F,
    ) -> Result<T, Failure> {
        loop {
            match work(self.map()).await {
                Ok(done) => return Ok(done),
                Err(Miss::Failed(failure)) => return Err(failure),
                Err(Miss::Moved) => {}
            }
        }
    }
}
