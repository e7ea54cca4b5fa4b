//! The connections of a node that have `CLIENT TRACKING` on, which are called *trackers*.
//!
//! The [`table`] decides on invalidations, from the entries that the local replica commits and
//! those of other chains. All trackers are closed when the replica has missed an entry, and their
//! caches are emptied when the node [cannot follow](chainring_model::front::reader) a chain.
//!
//! A node that has trackers answers a write only when it has queued the invalidations. An
//! invalidation waits for the reply to a read of its key (with `BCAST` or a flush, to any read),
//! and up to 2 s for that to a write. A tracked script goes through the log even if it only reads,
//! except with `BCAST`. The keys of `XREAD BLOCK` are invalidated right after its reply.
//!
//! Besides flushes and `SWAPDB`, these invalidate all keys:
//!
//! - Queuing a write's invalidations takes a second, or a write with `NOLOOP` answers `UNKNOWN`.
//! - The node has been unable to follow some chain for 3 s, and again every 3 s, as after a failed
//!   link or during a long command. A cluster of one node has no such timeout.
//! - The member from which the node reads another chain's changes fails, or the node is 16 MiB of
//!   changes behind. These two do not always cause it.
//! - The scripts of one log entry read over 256 KiB of key names, or one entry of another chain
//!   changes over 240 KiB of them. With `BCAST`, a key of over 384 bytes is deleted.
//!
//! Trackers, and the connections that they redirect to, are closed if the node is removed from its
//! chain, has caught up by a copy or is cut off, or if 32 MiB of invalidations wait.

mod recent;
mod table;

pub(in crate::resp) use recent::FULL_PAGE;
pub(in crate::resp) use table::overlap;

use crate::mutex::lock;
use crate::resp::backend::Backend;
use crate::resp::client::Client;
use crate::resp::pushes::Push;
use chainring_commands::limits::Memory;
use chainring_commands::tracking::Change;
use chainring_commands::{Bytes, Table as Rows};
use chainring_model::front::delivery::{Barrier, Delivery, Member};
use chainring_model::front::reader::Lag;
use chainring_model::kv::{self, Effects, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use table::{Table, Tell};
use tokio::sync::Notify;

#[derive(Default)]
pub(in crate::resp) struct Trackers {
    state: Mutex<State>,
    has_clients: AtomicBool,
    /// Notified when changes have been applied.
    progress: Notify,
}

#[derive(Default)]
struct State {
    table: Table,
    memory: Option<Memory>,
    /// The connection of each tracker, and the one to which it redirects.
    clients: BTreeMap<u64, (Arc<Client>, Option<Arc<Client>>)>,
    delivery: Delivery,
    recent: recent::Recent,
    lag: Lag,
}

impl Trackers {
    /// Bounds the remembered keys by their share of `memory`.
    pub fn set_memory(&self, memory: Memory) {
        self.state().memory = Some(memory);
    }

    /// Adds a tracker, or changes its options.
    pub fn enter(
        &self,
        tracker: u64,
        clients: (Arc<Client>, Option<Arc<Client>>),
        prefixes: &BTreeSet<Bytes>,
    ) {
        let mut state = self.state();
        state.clients.insert(tracker, clients);
        state.table.enter(tracker, prefixes);
        self.has_clients.store(true, Relaxed);
    }

    pub fn leave(&self, tracker: u64) {
        let mut state = self.state();
        state.clients.remove(&tracker);
        state.table.leave(tracker);
        self.has_clients.store(!state.clients.is_empty(), Relaxed);
        self.progress.notify_waiters();
    }

    /// Gives a tracker a new id, and empties its cache.
    pub fn rename(&self, old: u64, new: u64, prefixes: &BTreeSet<Bytes>) {
        let mut state = self.state();
        state.update(&|table, tell| table.empty_cache(old, tell));
        if let Some(clients) = state.clients.remove(&old) {
            state.clients.insert(new, clients);
            state.table.leave(old);
            state.table.enter(new, prefixes);
        }
    }

    /// Handles the changes of another chain.
    pub fn apply(&self, changes: &[Change]) {
        self.state().update(&|table, tell| table.apply(changes, tell));
    }

    pub(super) fn empty_caches(&self) {
        self.state().update(&Table::empty_caches);
    }

    /// Does [`Table::read`].
    pub fn read(&self, tracker: u64, reply: u64, keys: &[&[u8]]) {
        self.state().update(&|table, _| table.read(tracker, reply, keys));
    }

    /// Does [`Table::totals`].
    pub fn totals(&self) -> [usize; 4] {
        self.state().table.totals()
    }

    #[inline]
    pub fn has_clients(&self) -> bool {
        self.has_clients.load(Relaxed)
    }

    pub(super) fn committed(&self, index: u64, effects: &Effects) {
        let mut state = self.state();
        if state.delivery.on_commit(index) {
            state.close_all();
        }
        if state.clients.is_empty() && !state.recent.is_wanted() {
            return state.recent.skip_to(index);
        }
        let changes = changes(effects);
        state.update(&|table, tell| table.apply(&changes, tell));
        state.recent.push(index, &changes);
        self.progress.notify_waiters();
    }

    pub(super) fn poll(&self, member: Option<Member>, elapsed: Duration, is_alone: bool) {
        let mut state = self.state();
        state.recent.poll();
        if state.delivery.on_poll(member) {
            state.recent.skip_to(member.map_or(0, |member| member.committed));
            state.close_all();
        }
        let State { lag, delivery, .. } = &mut *state;
        // Nothing commits without a cluster's only node.
        if lag.on_tick(elapsed, delivery, member) && !is_alone {
            state.update(&Table::empty_caches);
        }
        self.progress.notify_waiters();
    }

    /// Does [`Lag::is_current`].
    pub fn is_current(&self, member: Member) -> bool {
        self.state().lag.is_current(member)
    }

    /// Reads the [recent](recent::Recent::read) changes, and waits up to `hold` if there are none.
    pub async fn changes_after(&self, after: Option<u64>, hold: Duration) -> Option<(u64, Value)> {
        let progress = self.progress.notified();
        let page = self.state().recent.read(after)?;
        if Some(page.0) != after {
            return Some(page);
        }
        _ = tokio::time::timeout(hold, progress).await;
        self.state().recent.read(after)
    }

    /// Waits until the invalidations of the own chain's acknowledged writes are queued. A removed
    /// replica hears of none, so all caches are emptied until the next poll closes the trackers.
    pub async fn await_own_chain(&self, node: &dyn Backend) {
        let mut barrier = Barrier::default();
        while self.has_clients() {
            let Some(member) = node.member(node.own_chain()) else {
                return self.empty_caches();
            };
            let progress = self.progress.notified();
            if self.state().delivery.has_passed(&mut barrier, member) {
                return;
            }
            progress.await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    /// Changes the table, keeps it within its bound, and queues the invalidations.
    fn update(&mut self, change: &dyn Fn(&mut Table, Tell)) {
        let tell = &mut |tracker, replies, keys| {
            if let Some((client, target)) = self.clients.get(&tracker)
                && !client.push(replies, Push::Invalidation(keys))
            {
                target.iter().for_each(|target| target.kill());
            }
        };
        change(&mut self.table, tell);
        self.table.evict(self.memory.unwrap_or(Memory::LEAST).tracking_bytes(), tell);
    }

    fn close_all(&self) {
        for (client, target) in self.clients.values() {
            target.iter().chain([client]).for_each(|client| client.kill());
        }
    }
}

fn changes(effects: &Effects) -> Vec<Change> {
    let writes = &mut effects.writes.iter().map(|(key, value)| {
        let table = match key.table() {
            kv::Table::Plain => Rows::Strings,
            kv::Table::Keys => Rows::Keys,
            _ => Rows::Parts,
        };
        (table, &key[..], value.as_deref())
    });
    Change::of_entry(writes, effects.messages.last().map(|message| &message[..]))
}
