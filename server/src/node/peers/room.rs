//! Refuses writes that add data while any member's disk is nearly full.
//!
//! A node stops if its store cannot grow. All members of a chain hold the same data, so disks of
//! equal size would stop them all, and then no key could be deleted. Each node therefore announces
//! a nearly full disk to its peers, and all nodes refuse to add data while any member's disk is
//! nearly full. Reads and deletes continue in the reserved space. The actors are not involved: a
//! command that the server refuses never becomes an operation, and to a ring's node that stops
//! fetching, the dropped pages are lost messages.

use super::greeting::DISK;
use crate::config::Settings;
use crate::node::context::{Context, Operate};
use crate::status::{ENOUGH_ROOM, nearly_full};
use chainring_model::coordinator::View as _;
use chainring_runtime::codec;
use chainring_runtime::transport::Transport;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval between checks of the free space.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Free bytes below which a disk is nearly full. With so little room, acknowledged writes reach the
/// stores within four seconds, and all nodes learn of a full disk within one more second. The
/// reserve must hold the writes of those five seconds, and the deletes that follow.
const MIN_FREE_BYTES: u64 = 256 << 20;

/// Free bytes below which a ring's node fetches no more ranges. It keeps the rows of a fetch that
/// is called off, so it has to stop before the ring refuses writes.
const FETCH_ROOM: u64 = 384 << 20;

/// For how long a dropped page shows that a fetch waits.
const FETCH_MEMORY: Duration = Duration::from_secs(10);

/// Checks and announces the free space periodically, until the node stops.
pub(crate) async fn watch_disks<P: Operate>(node: Arc<Context<P>>) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut is_full, mut announced) = (false, None);
    loop {
        ticks.tick().await;
        let room = node.room.bytes();
        is_full = is_nearly_full(room, is_full);
        node.activity.lacks_room.store(room < FETCH_ROOM, Relaxed);
        node.greet(is_full, &mut announced);
        node.update_full_disks(is_full);
    }
}

/// Returns whether a disk is nearly full, with hysteresis, so that alternating writes and deletes
/// do not make the state flap.
fn is_nearly_full(room: u64, was: bool) -> bool {
    room < if was { ENOUGH_ROOM } else { MIN_FREE_BYTES }
}

/// Returns whether a peer's handshake greeting announces a nearly full disk.
fn announces_full_disk(greeting: &[u8]) -> bool {
    let announced = codec::decode_message::<Settings>(greeting);
    announced.is_ok_and(|(announced, _)| announced.get(DISK.0).is_some_and(|disk| disk == DISK.1))
}

impl<P: Operate> Context<P> {
    /// Returns why no data may be added to the chain with this zero-based index, if a disk is
    /// nearly full: see [`Service::full`](crate::resp::Service::full).
    pub fn full(&self, chain: usize) -> Option<String> {
        self.lock_full().get(chain).filter(|nodes| !nodes.is_empty()).map(nearly_full)
    }

    /// Returns the problem to report if a fetch waits for room.
    pub fn waiting_fetch(&self) -> Option<String> {
        let refused = (*crate::mutex::lock(&self.activity.refused_keys))?;
        (self.activity.lacks_room.load(Relaxed) && refused.elapsed() < FETCH_MEMORY).then(|| {
            let mib = FETCH_ROOM >> 20;
            format!("it fetches no more keys until its disk has {mib} MiB of room: free some space")
        })
    }

    /// Returns the nodes whose nearly full disks make this node refuse writes.
    pub fn full_disks(&self) -> BTreeSet<u32> {
        self.lock_full().iter().flatten().copied().collect()
    }

    /// Updates the set of nearly full disks, and logs any change.
    fn update_full_disks(&self, is_own: bool) {
        let greetings = self.transport.get().map(Transport::greetings).unwrap_or_default();
        let others = greetings.iter().filter(|(_, greeting)| announces_full_disk(greeting));
        let others = others.filter_map(|(at, _)| self.node_at(*at));
        let announced: BTreeSet<_> = others.chain(is_own.then_some(self.node.id)).collect();
        let mut full = Vec::new();
        if !announced.is_empty() {
            full.extend(
                (0..self.clients.count()).map(|index| self.members_among(&announced, index)),
            );
        }
        let before = self.full_disks();
        *self.lock_full() = full;
        let now = self.full_disks();
        if now.is_empty() && !before.is_empty() {
            info!("the disks have enough free space again: writes are accepted");
        } else if now != before {
            let (room, why) = (self.room.bytes(), nearly_full(&now));
            warn!(room, "writes other than deletes are refused while {why}");
        }
    }

    /// Returns the subset of `nodes` that are members of the chain or ring served by the gateway
    /// at `index`. Failed nodes and learners are excluded.
    fn members_among(&self, nodes: &BTreeSet<u32>, index: usize) -> BTreeSet<u32> {
        let Some(view) = self.gateway_view(index) else {
            return BTreeSet::new();
        };
        let members = match view.leased() {
            [] => view.members(), // a ring has no leases
            members => members.to_vec(),
        };
        let gone = P::gone(self);
        self.with_roster(|cluster| {
            let nodes = cluster.nodes.iter().filter(|node| nodes.contains(&node.id));
            let there = nodes.filter(|node| {
                let replica = node.replica();
                members.contains(&replica) && !gone.contains(&replica)
            });
            there.map(|node| node.id).collect()
        })
    }

    fn lock_full(&self) -> MutexGuard<'_, Vec<BTreeSet<u32>>> {
        // Poisoning is harmless, since the value is only replaced whole.
        self.full.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::peers::greeting;

    #[test]
    fn a_disk_is_not_full_again_at_once() {
        let mut is_full = false;
        let seen =
            [MIN_FREE_BYTES, MIN_FREE_BYTES - 1, MIN_FREE_BYTES, ENOUGH_ROOM, MIN_FREE_BYTES].map(
                |room| {
                    is_full = is_nearly_full(room, is_full);
                    is_full
                },
            );
        assert_eq!(seen, [false, true, true, false, false]);
    }

    #[test]
    fn a_full_disk_is_said_beside_the_settings() {
        let mut announced = Settings::from([("lease".to_string(), "250 ms".to_string())]);
        assert!(
            !announces_full_disk(&greeting(&announced)) && !announces_full_disk(b"no greeting")
        );
        announced.insert(DISK.0.to_string(), DISK.1.to_string());
        assert!(announces_full_disk(&greeting(&announced)));
    }
}
