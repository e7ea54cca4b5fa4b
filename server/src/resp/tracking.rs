//! The state of a connection that has `CLIENT TRACKING` on.

use super::backend::encoded;
use super::client::Client;
use super::executor::Executor;
use super::item::{Encoded, Item};
use super::pushes::{Keys, Push};
use super::users::{Rights, User};
use chainring_commands::Bytes;
use chainring_commands::tracking::{Reading, Tag};
use chainring_model::chain::Reads;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The options of `CLIENT TRACKING ON`.
#[derive(Default)]
pub(super) struct Options {
    pub redirect: Option<Arc<Client>>,
    pub prefixes: BTreeSet<Bytes>,
    pub is_broadcast: bool,
    pub opts_in: bool,
    pub opts_out: bool,
    pub no_loop: bool,
}

/// Dropping this ends the tracking.
pub(super) struct Tracking {
    executor: Executor,
    client: Arc<Client>,
    /// Identifies the tracker in log entries, which all nodes see.
    id: u64,
    /// Whether `NOLOOP` has ever been on.
    had_no_loop: bool,
    /// The user at the last broadcast.
    user: Option<Arc<User>>,
    pub options: Options,
    /// Whether `CLIENT CACHING` applies to the current command.
    pub is_excepted: bool,
    /// Whether it also applies to the next one.
    stays_excepted: bool,
    /// Whether an invalidation has found the connection of `REDIRECT` closed.
    pub is_broken: bool,
}

impl Tracking {
    /// Creates the state. Tracking starts with [`set`](Self::set).
    pub fn new(executor: &Executor, client: &Arc<Client>) -> Self {
        Tracking {
            executor: executor.clone(),
            client: Arc::clone(client),
            id: fastrand::u64(1..),
            had_no_loop: false,
            user: client.user(),
            options: Options::default(),
            is_excepted: false,
            stays_excepted: false,
            is_broken: false,
        }
    }

    /// Sets the options.
    pub fn set(&mut self, options: Options) {
        let clients = (Arc::clone(&self.client), options.redirect.clone());
        self.executor.events().trackers.enter(self.id, clients, &options.prefixes);
        self.had_no_loop |= options.no_loop;
        self.options = options;
        self.set_broken(false);
    }

    /// Handles a write with an unknown outcome, which `NOLOOP` must not hide. If it has happened,
    /// emptying the cache covers it. If it happens later, its id is no longer this tracker's.
    pub fn on_unknown_write(&mut self) {
        if self.had_no_loop {
            let old = std::mem::replace(&mut self.id, fastrand::u64(1..));
            self.executor.events().trackers.rename(old, self.id, &self.options.prefixes);
        }
    }

    /// Sets [`is_broken`](Self::is_broken), and updates the fields of `CLIENT LIST`.
    pub fn set_broken(&mut self, is_broken: bool) {
        self.is_broken = is_broken;
        let flags = [["t", "tB"], ["tR", "tRB"]][usize::from(is_broken)];
        self.client.show_tracking(flags[usize::from(self.options.is_broadcast)], self.redirect());
    }

    /// Returns the id of the connection that gets the invalidations, or 0 for this one.
    pub fn redirect(&self) -> i64 {
        self.options.redirect.as_ref().map_or(0, |target| target.number.cast_signed())
    }

    /// Begins a command. `CLIENT CACHING` lasts through `CLIENT` commands and a transaction.
    pub fn begin(&mut self, keeps_caching: bool, is_in_transaction: bool) {
        self.is_excepted &= self.stays_excepted || is_in_transaction;
        self.stays_excepted = keeps_caching;
    }

    /// Tracks the reads of an item before it is sent. Its reply has the number `reply`.
    pub fn prepare(&self, reply: u64, item: &mut Item) {
        let Options { opts_in, opts_out, is_broadcast, no_loop, .. } = self.options;
        let is_tracked = if self.is_excepted { !opts_out } else { !opts_in };
        let reading = if is_tracked { Reading::of(&item.bytes) } else { Reading::default() };
        let needs_notes = reading.has_script && !is_broadcast;
        let has_notes = self.executor.level().has_tracking_notes();
        if needs_notes && !has_notes {
            self.client.push(reply + 1, Push::Invalidation(None));
        } else if reading.may_wait && !reading.keys.is_empty() {
            // Other invalidations must not wait for this reply.
            let keys = reading.keys.into_iter().map(Bytes::from).collect();
            self.client.push(reply + 1, Push::Invalidation(Some(keys)));
        } else if reading.has_script || !reading.keys.is_empty() {
            self.executor.events().trackers.read(self.id, reply, &reading.keys);
            item.reads = match item.reads {
                _ if needs_notes => None,
                // It could miss a write whose invalidation has already passed.
                Some(Reads::Eventual) => Some(Reads::Any),
                reads => reads,
            };
        }
        if has_notes && (needs_notes || no_loop && item.writes) {
            let tag = Tag { tracker: self.id, reply: needs_notes.then_some(reply), no_loop };
            item.bytes = Encoded::Own(encoded(|run| {
                run.tag(tag);
                run.append(&item.bytes);
            }));
        }
    }

    /// Leaves the keys that the user may not read out of a broadcast. After a change of the user,
    /// such keys may be cached, so all are invalidated once.
    pub fn permitted(&mut self, mut keys: Vec<Bytes>) -> Keys {
        if self.options.is_broadcast {
            let before = std::mem::replace(&mut self.user, self.client.user())?;
            let user = self.user.as_ref().filter(|user| Arc::ptr_eq(user, &before))?;
            keys.retain(|key| user.rights().has(Rights::READ) && user.may_use(key));
        }
        Some(keys)
    }
}

impl Drop for Tracking {
    fn drop(&mut self) {
        self.executor.events().trackers.leave(self.id);
        self.client.show_tracking("", -1);
    }
}
