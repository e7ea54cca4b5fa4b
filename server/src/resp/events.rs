//! Passes what the local replica commits to the clients that wait for it: blocked clients,
//! subscribers, and clients with `CLIENT TRACKING`.

mod audience;
pub(super) mod compat;
mod relay;
mod subscribers;
mod trackers;
mod waiters;

pub(super) use relay::{Progress, Relay};
pub(super) use subscribers::{Listener, Start};
pub(super) use trackers::overlap;
pub(super) use waiters::{Moves, Purpose, Unblock, Waiter};

use chainring_commands::{CountReceivers, Message, decode_signal};
use chainring_model::front::delivery::Member;
use chainring_model::kv::{Effects, Table};
use compat::Census;
use std::sync::{Arc, OnceLock};
use subscribers::Subscribers;
use trackers::Trackers;
use waiters::Waiters;

/// The blocked clients and subscribers that wait for the replica's commits.
#[derive(Default)]
pub(crate) struct Events {
    pub(super) trackers: Trackers,
    pub(super) waiters: Waiters,
    pub(super) subscribers: Subscribers,
    pub(super) census: Census,
    /// Set in a cluster of several chains.
    pub(super) relay: OnceLock<Relay>,
    pub(super) is_backing_up: std::sync::atomic::AtomicBool,
}

impl Events {
    /// Wakes blocked clients and delivers messages for the committed entry at `index`.
    pub(crate) fn committed(&self, index: u64, effects: &Effects) {
        self.trackers.committed(index, effects);
        let rows = effects.writes.iter().filter(|(key, _)| key.table() == Table::Keys);
        self.waiters.wake(rows.map(|(key, value)| (&key[..], value.is_some())));
        let messages = effects.messages.iter().filter_map(|bytes| Message::decode(bytes));
        self.relay.get().inspect(|relay| relay.committed(index, &effects.messages));
        self.subscribers.deliver(index, messages);
        let signals = effects.messages.iter().filter_map(|bytes| decode_signal(bytes));
        signals.for_each(|signal| self.census.receive(signal));
    }

    /// Disconnects all subscribers if the local replica has skipped log entries or is not a chain
    /// member.
    pub(crate) fn poll(&self, member: Option<Member>) {
        self.trackers.poll(member);
        self.relay.get().inspect(|relay| relay.poll(member));
        self.subscribers.poll(member);
    }

    /// Returns the function that counts a message's receivers at all nodes.
    pub(crate) fn receivers(&self) -> CountReceivers {
        let all = self.subscribers.clone();
        Arc::new(move |kind, channel| all.receivers(kind, channel).map(|count| count as u32))
    }
}
