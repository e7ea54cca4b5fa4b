//! Follows the memory that the nodes announce, and returns freed memory to the system.
//!
//! Each run carries the smallest setting, by which the head limits its commands. So the head's
//! verdict depends on the run alone, and a trace replays it.
//!
//! A node counts only the settings that it has heard since its own start.

use super::greeting::MEMORY;
use crate::config::Settings;
use crate::node::context::{Context, Operate};
use crate::resp::Executor;
use chainring_commands::limits::Memory;
use chainring_model::front::admission::smallest;
use chainring_runtime::transport::Transport;
use chainring_runtime::{allocator, codec};
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(250);

/// A node whose loop takes so many turns in an interval would soon fault its freed memory in again.
/// It returns that less often.
const BUSY_TURNS: u64 = 100;
const BUSY_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until the node stops.
pub(crate) async fn watch_memory<P: Operate>(node: Arc<Context<P>>, executor: Executor) {
    executor.set_own_memory(node.members.memory);
    let mut released = Instant::now();
    loop {
        executor.set_smallest_memory(node.smallest_memory());
        let turns = node.activity.turns();
        tokio::time::sleep(INTERVAL).await;
        if node.activity.turns() - turns < BUSY_TURNS || released.elapsed() >= BUSY_INTERVAL {
            allocator::release();
            released = Instant::now();
        }
    }
}

impl<P: Operate> Context<P> {
    /// Returns the smallest memory among the listed nodes. One that is in no view counts too: it
    /// will have to catch up.
    pub fn smallest_memory(&self) -> Memory {
        let greetings = self.transport.get().map(Transport::greetings).unwrap_or_default();
        let listed = greetings.iter().filter(|(at, _)| self.node_at(**at).is_some());
        smallest(self.members.memory, listed.filter_map(|(_, greeting)| announced(greeting)))
    }
}

fn announced(greeting: &[u8]) -> Option<Memory> {
    let (settings, _) = codec::decode_message::<Settings>(greeting).ok()?;
    Some(Memory(settings.get(MEMORY)?.parse().ok()?).max(Memory::LEAST))
}
