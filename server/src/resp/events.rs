//! Passes what the local replica commits to the clients that wait for it: blocked clients,
//! subscribers, and clients with `CLIENT TRACKING`.

mod audience;
pub(super) mod compat;
mod feeds;
mod maps;
mod relay;
mod subscribers;
pub(super) mod subscribing;
mod trackers;
mod waiters;
mod watchers;

pub(super) use feeds::Feed;
pub(super) use maps::SlotRanges;
pub(super) use subscribers::{Listener, Start};
pub(super) use trackers::{FULL_PAGE, overlap};
pub(super) use waiters::{Moves, Purpose, Unblock, Waiter};

use crate::mutex::lock;
use chainring_commands::move_state::{self, Ownership};
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{CountReceivers, Message, decode_signal};
use chainring_model::front::delivery::Member;
use chainring_model::front::reader::Audience;
use chainring_model::kv::{Effects, Table};
use chainring_runtime::clock::{BootClock, Clock};
use compat::Census;
use relay::Relay;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use subscribers::Subscribers;
use subscribing::Subscribing;
use trackers::Trackers;
use waiters::Waiters;

/// The blocked clients and subscribers that wait for the replica's commits.
#[derive(Default)]
pub(crate) struct Events {
    pub(super) trackers: Trackers,
    pub(super) waiters: Waiters,
    pub(super) watchers: watchers::Watchers,
    pub(super) maps: maps::Maps,
    pub(super) subscribers: Subscribers,
    pub(super) subscribing: Arc<Subscribing>,
    pub(super) census: Census,
    /// Set once the node has had a gateway to a second chain.
    pub(super) relay: OnceLock<Relay>,
    feeds: Mutex<Vec<Arc<Feed>>>,
    /// The number of chains that the node has a gateway to.
    chains: AtomicUsize,
    pub(super) is_backing_up: AtomicBool,
    /// The time of the last poll.
    polled: Mutex<Option<Duration>>,
}

impl Events {
    /// Wakes blocked clients and delivers messages for the committed entry at `index`.
    pub(crate) fn committed(&self, index: u64, effects: &Effects) {
        self.trackers.committed(index, effects);
        let rows = effects.writes.iter().filter(|(key, _)| key.table() == Table::Keys);
        let rows = rows.map(|(key, value)| (&key[..], value.is_some()));
        self.waiters.wake(rows.clone());
        if self.relay.get().is_some() {
            self.watchers.committed(rows);
            let parts = effects.writes.iter().rev().take_while(|it| it.0.table() == Table::Parts);
            let mut written = parts.filter(|(key, _)| key[..] == *move_state::ROW);
            let ownership = written.find_map(|(_, row)| Ownership::decode(row.as_ref()?));
            ownership.inspect(|it| self.learn(&it.map));
        }
        let messages = effects.messages.iter().filter_map(|bytes| Message::decode(bytes));
        self.relay.get().inspect(|relay| relay.committed(index, &effects.messages));
        self.subscribers.deliver(index, messages);
        let signals = effects.messages.iter().filter_map(|bytes| decode_signal(bytes));
        signals.for_each(|signal| self.census.receive(signal));
    }

    /// Keeps a newer map. Blocked clients then try again, since their keys may be elsewhere.
    pub(super) fn learn(&self, map: &ShardMap) {
        if self.maps.learn(map) {
            self.waiters.retry(None);
            self.need_active_chains();
        }
    }

    /// Counts the chains that this node has a gateway to.
    #[inline]
    pub(super) fn chains_in_use(&self) -> usize {
        self.chains.load(Relaxed)
    }

    /// Begins to use the next chain, at a node of the chain `own`.
    pub(super) fn add_chain(&self, own: usize) {
        let chain = self.chains_in_use();
        if chain > 0 {
            self.relay.get_or_init(Relay::default);
        }
        if chain != own {
            self.add_feeds(chain);
        }
        self.chains.store(chain + 1, Relaxed);
    }

    /// Stops using the last chain.
    pub(super) fn remove_chain(&self) {
        self.remove_feeds(self.chains.fetch_sub(1, Relaxed) - 1);
    }

    /// Returns whether keys are in a chain that this node has no gateway to.
    pub(super) fn lacks_a_chain(&self) -> bool {
        let is_lacked = |chain: &u32| *chain as usize >= self.chains_in_use();
        self.maps.number() > 0 && self.maps.newest().active().iter().any(is_lacked)
    }

    /// Disconnects all subscribers and trackers if the local replica has skipped log entries or is
    /// not a chain member, or if the node lacks a chain. Resets those that have had no news of a
    /// chain for too long.
    /// `is_alone` says that the cluster has no other node.
    pub(crate) fn poll(&self, member: Option<Member>, is_alone: bool) {
        let now = BootClock.now();
        let elapsed = now.saturating_sub(lock(&self.polled).replace(now).unwrap_or(now));
        self.relay.get().inspect(|relay| relay.poll(member));
        let member = member.filter(|_| !self.lacks_a_chain());
        self.trackers.poll(member, elapsed, is_alone);
        self.subscribers.poll(member);
        self.poll_feeds(elapsed);
    }

    /// Closes the subscribers, or empties the caches.
    pub(super) fn reset(&self, audience: Audience) {
        match audience {
            Audience::Subscribers => self.subscribers.close_all(),
            Audience::Caches => self.trackers.empty_caches(),
        }
    }

    /// Returns the function that counts a message's receivers at all nodes.
    pub(crate) fn receivers(&self) -> CountReceivers {
        let all = self.subscribers.clone();
        Arc::new(move |kind, channel| all.receivers(kind, channel).map(|count| count as u32))
    }
}
