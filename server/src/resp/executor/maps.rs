//! The map by which a node finds the chain of a key.

use super::Executor;
use crate::resp::backend::Failure;
use crate::resp::events::SlotRanges;
use chainring_commands::shard_map::ShardMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause before an item is sent again to a chain that is about to get its keys.
pub(in crate::resp) const MOVE_PAUSE: Duration = Duration::from_millis(3);

/// The pause between two looks at a recovered chain.
const TICKET_PAUSE: Duration = Duration::from_millis(50);

impl Executor {
    /// Returns the newest map that this node knows.
    pub(crate) fn map(&self) -> Arc<ShardMap> {
        self.events().maps.newest()
    }

    /// Returns whether the node knows of no second chain. One that has missed `chains add` may
    /// have learned of it from the map.
    pub(in crate::resp) fn has_one_chain(&self) -> bool {
        self.chains_in_use() == 1 && !self.events().lacks_a_chain()
    }

    /// Returns the chain of each slot, if cluster mode is in effect.
    pub(in crate::resp) fn slot_ranges(&self) -> Option<SlotRanges> {
        self.events().maps.slot_ranges()
    }

    /// Returns whether cluster mode is wanted, even if the map does not allow it.
    pub(crate) fn wants_cluster_mode(&self) -> bool {
        self.events().maps.wants_cluster_mode()
    }

    /// Switches cluster mode, for all connections.
    pub(crate) fn set_cluster_mode(&self, is_on: bool) {
        self.events().maps.set_cluster_mode(is_on);
    }

    /// Waits up to the deadline for a ticket to a recovered chain.
    pub(super) async fn await_ticket(&self, chain: usize) -> Result<u64, Failure> {
        let waiting = async {
            loop {
                match self.node().ticket(chain) {
                    Some(ticket) => return ticket,
                    None => sleep(TICKET_PAUSE).await,
                }
            }
        };
        timeout(self.node().deadline(), waiting).await.map_err(|_| Failure::Unavailable)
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
}
