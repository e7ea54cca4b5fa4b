//! Passes what the local replica commits to the clients that wait for it: blocked clients,
//! subscribers, and clients with `CLIENT TRACKING`.

mod audience;
pub(super) mod compat;
mod maps;
mod relay;
mod subscribers;
pub(super) mod subscribing;
mod trackers;
mod waiters;
mod watchers;

pub(super) use maps::SlotRanges;
pub(super) use relay::{Feed, Relay};
pub(super) use subscribers::{Listener, Start};
pub(super) use trackers::{FULL_PAGE, overlap};
pub(super) use waiters::{Moves, Purpose, Unblock, Waiter};

use crate::mutex::lock;
use chainring_commands::move_state::{self, Ownership};
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{CountReceivers, Message, decode_signal};
use chainring_model::front::delivery::Member;
use chainring_model::front::reader::{Audience, Phase};
use chainring_model::kv::{Effects, Table};
use chainring_runtime::clock::{BootClock, Clock};
use compat::Census;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use subscribers::Subscribers;
use subscribing::Subscribing;
use trackers::Trackers;
use waiters::Waiters;

/// The most that one poll adds to the subscribers' timeout, so that a node that was paused does not
/// blame the other chains. A cache grows stale in a pause too.
const LONGEST_TICK: Duration = Duration::from_millis(500);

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
    /// Set in a cluster of several chains.
    pub(super) relay: OnceLock<Relay>,
    pub(super) is_backing_up: std::sync::atomic::AtomicBool,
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
        }
    }

    /// Counts the chains that this node has a gateway to, and that have not been removed since.
    pub(super) fn chains_in_use(&self) -> usize {
        self.relay.get().map_or(1, |relay| relay.chains.load(Relaxed))
    }

    /// Returns whether keys are in a chain that was added while this node was down.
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
        for Feed { chain, audience, reader, .. } in self.feeds_in_use() {
            let elapsed = match audience {
                // `PUBLISH` uses the first chain, and must reach its subscribers while another is
                // down. The reader keeps its place there, so it still notices a gap.
                Audience::Subscribers if *chain != 0 => continue,
                Audience::Subscribers => elapsed.min(LONGEST_TICK),
                Audience::Caches => elapsed,
            };
            reader.send_if_modified(|it| {
                it.on_tick(elapsed).then(|| self.reset(*audience)).is_some()
            });
        }
    }

    /// Returns the readers of the other chains.
    pub(super) fn feeds(&self) -> &[Feed] {
        self.relay.get().map_or(&[], |relay| &relay.feeds)
    }

    /// Returns the same without those of chains that have been removed since the node started.
    pub(super) fn feeds_in_use(&self) -> impl Iterator<Item = &Feed> {
        let count = self.chains_in_use();
        self.feeds().iter().filter(move |feed| feed.chain < count)
    }

    /// Records how many chains the cluster has now. A chain that is added later with the number of
    /// a removed one is read only after a restart. Resets the clients for which a removed chain was
    /// read, since they may lack its last entries.
    pub(crate) fn set_chains(&self, count: usize) {
        let Some(relay) = self.relay.get() else { return };
        let removed = count..relay.chains.fetch_min(count, Relaxed);
        for feed in relay.feeds.iter().filter(|feed| removed.contains(&feed.chain)) {
            if matches!(feed.reader.borrow().phase(), Phase::At(_)) {
                self.reset(feed.audience);
            }
        }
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
