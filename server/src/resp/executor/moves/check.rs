//! Counts the commands that use the keys of a move while it is checked. A check that saw none of
//! them has shown nothing.

use crate::mutex::lock;
use chainring_commands::destination::Destination;
use chainring_commands::move_state::{Role, Status};
use chainring_commands::shard_map::ShardMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

#[derive(Default)]
pub(super) struct Check {
    /// Whether there are `maps`. It spares all other commands the lock.
    is_running: AtomicBool,
    /// Where keys are now, and where they would be after the move.
    maps: Mutex<Option<[ShardMap; 2]>>,
    /// Counts over all checks since the node started.
    commands: AtomicU64,
}

impl Check {
    /// Learns from the chains whether a move is being checked.
    pub fn follow(&self, chains: &[Option<Status>]) {
        let maps = chains.iter().flatten().find_map(|chain| match &chain.ownership.role {
            Role::Sending(plan) if !plan.copies() => {
                Some([chain.ownership.map.clone(), plan.after.clone()])
            }
            _ => None,
        });
        self.is_running.store(maps.is_some(), Relaxed);
        *lock(&self.maps) = maps;
    }

    #[inline]
    pub fn note(&self, item: &[u8]) {
        if self.is_running.load(Relaxed)
            && let Some([now, after]) = &*lock(&self.maps)
            && Destination::of_item(now, item) != Destination::of_item(after, item)
        {
            self.commands.fetch_add(1, Relaxed);
        }
    }

    pub fn commands(&self) -> u64 {
        self.commands.load(Relaxed)
    }
}
