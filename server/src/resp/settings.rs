//! A connection's settings, subscriptions and transaction. `RESET` drops them all.

use super::client::Client;
use super::events::Listener;
use super::executor::Pages;
use super::monitors::Monitoring;
use super::topic::Topic;
use super::tracking::Tracking;
use super::users::User;
use chainring_commands::glob::Pattern;
use chainring_commands::{RunWriter, Version};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::task::JoinSet;

/// Bytes charged per subscription or watched key, in addition to its name.
const OVERHEAD: usize = 128;

/// The memory of a subscription's entries in the maps of its connection and its node.
const SUBSCRIPTION_BYTES: usize = 512;

/// The state that a client's commands set on its connection.
#[derive(Default)]
pub(super) struct Settings {
    /// Which replica may answer the connection's reads, as set by `CONFIG SET read-policy`.
    pub(super) reads: Reads,
    pub(super) replies: Replies,
    /// Whether `CLIENT REPLY` suppresses the reply to the current command.
    pub(super) is_silent: bool,
    /// The selected database.
    pub(super) db: u8,
    /// Whether the client has asked `SENTINEL` for a master.
    pub(super) is_of_sentinel: bool,
    /// Whether commands without keys cover all chains, even in cluster mode.
    pub(super) covers_all_chains: bool,
    /// Whether the client has sent `READONLY`, as cluster clients do to a replica.
    pub(super) is_readonly: bool,
    pub(super) subscriptions: Subscriptions,
    pub(super) transaction: Transaction,
    pub(super) tracking: Option<Box<Tracking>>,
    pub(super) monitoring: Option<Monitoring>,
    /// The backup that the client is reading.
    pub(super) backup: Option<Arc<tokio::sync::Mutex<Option<Pages>>>>,
}

/// The mode of `CLIENT REPLY`.
#[derive(Clone, Copy, Default, Eq, PartialEq)]
pub(super) enum Replies {
    #[default]
    On,
    SkipNext,
    Off,
}

/// A connection's channels, patterns and shard channels.
#[derive(Default)]
pub(super) struct Subscriptions {
    /// The subscribed channel names and patterns, indexed by [`Topic`].
    names: [BTreeSet<Vec<u8>>; 3],
    /// Bytes charged against the connection's limit on subscriptions.
    bytes: usize,
    /// Estimated memory of the subscriptions, for the server's budget.
    memory: usize,
    /// Whether a subscription was added since the connection last checked for a `+switch-master`
    /// subscription.
    pub(super) has_new: bool,
    /// The receiver of published messages. Sentinel events need none.
    listener: Option<Listener>,
    /// The task that will close the connection, because a subscription may miss messages.
    pub(super) closer: Option<JoinSet<()>>,
}

/// A connection's queued commands and watched keys.
#[derive(Default)]
pub(super) struct Transaction {
    /// The queued commands, or `None` outside `MULTI`.
    pub(super) steps: Option<Vec<Vec<Vec<u8>>>>,
    /// The commands of a long transaction that were encoded when they were queued.
    pub(super) encoded: Vec<Encoded>,
    /// Whether a command was refused after `MULTI`, so that `EXEC` aborts.
    pub(super) is_refused: bool,
    /// Whether `EXEC` is currently processing the queued commands.
    pub(super) is_running: bool,
    /// The versions of the watched keys, by database and key.
    pub(super) watched: BTreeMap<(u8, Key), Version>,
    /// Whether a `WATCH` has failed. `EXEC` must then abort, since the client may have sent it
    /// before seeing the error.
    pub(super) is_unwatched: bool,
    /// Estimated bytes of the queued commands and watched keys.
    pub(super) bytes: usize,
}

/// Consecutive commands of a transaction, encoded for the replicas.
pub(super) struct Encoded {
    /// The number of [`Transaction::steps`] before them.
    pub(super) after: usize,
    pub(super) count: usize,
    pub(super) items: RunWriter,
    /// The user whose rights were checked.
    pub(super) user: Option<Arc<User>>,
    pub(super) needs: Needs,
}

/// What the encoded commands of a transaction need.
#[derive(Default)]
pub(super) struct Needs {
    pub(super) scripts: Vec<Value>,
    /// Whether one of them may write.
    pub(super) writes: bool,
    /// Whether one of them is not worth trying as a read.
    pub(super) is_logged: bool,
    pub(super) may_publish: bool,
}

impl Needs {
    pub(super) fn add_script(&mut self, script: Value) {
        if !self.scripts.iter().any(|known| known.as_ptr() == script.as_ptr()) {
            self.scripts.push(script);
        }
    }
}

impl Settings {
    /// Decides whether the command that has just arrived gets a reply.
    #[inline]
    pub(super) fn begin_command(&mut self) {
        self.is_silent = self.replies != Replies::On;
        if self.replies == Replies::SkipNext {
            self.replies = Replies::On;
        }
    }

    /// Switches the connection to another database.
    pub(super) fn select(&mut self, client: &Client, db: u8) {
        self.db = db;
        client.set_db(db);
    }

    /// Estimates the memory of the subscriptions and the transaction.
    pub(super) fn weight(&self) -> usize {
        self.subscriptions.memory + self.transaction.bytes
    }
}

impl Subscriptions {
    pub(super) fn listener(&self) -> Option<&Listener> {
        self.listener.as_ref()
    }

    /// Sets the receiver of published messages.
    pub(super) fn listen(&mut self, listener: Listener) {
        self.listener = Some(listener);
    }

    /// Drops the listener if no subscriptions remain, so that a gap in message delivery does not
    /// close the connection.
    pub(super) fn stop_if_empty(&mut self) {
        self.listener.take_if(|_| self.bytes == 0);
        self.closer.take_if(|_| self.bytes == 0);
    }

    pub(super) fn names(&self, topic: Topic) -> &BTreeSet<Vec<u8>> {
        &self.names[topic as usize]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the size that would count against the subscription limit after also subscribing to
    /// `names`.
    pub(super) fn bytes_with(&self, names: &[impl AsRef<[u8]>]) -> usize {
        self.bytes + names.iter().map(|name| name.as_ref().len() + OVERHEAD).sum::<usize>()
    }

    pub(super) fn add(&mut self, topic: Topic, name: &[u8]) {
        if self.names[topic as usize].insert(name.to_vec()) {
            self.bytes += name.len() + OVERHEAD;
            self.memory += memory(topic, name);
            self.has_new = true;
        }
    }

    pub(super) fn remove(&mut self, topic: Topic, name: &[u8]) {
        if self.names[topic as usize].remove(name) {
            self.bytes -= name.len() + OVERHEAD;
            self.memory -= memory(topic, name);
            self.listener.iter().for_each(|listener| listener.remove(topic, name));
        }
    }
}

/// Estimates the memory of a subscription. The connection and the node each store a copy of the
/// name.
fn memory(topic: Topic, name: &[u8]) -> usize {
    let compiled = if topic == Topic::Pattern { Pattern::compiled_bytes(name) } else { 0 };
    SUBSCRIPTION_BYTES + 2 * name.len() + compiled
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        let Some(listener) = &self.listener else { return };
        for (topic, names) in [Topic::Channel, Topic::Pattern, Topic::Shard].iter().zip(&self.names)
        {
            names.iter().for_each(|name| listener.remove(*topic, name));
        }
    }
}

impl Transaction {
    /// Drops the queued commands of an open transaction, and makes its `EXEC` fail.
    pub(super) fn refuse(&mut self) {
        if self.steps.is_some() {
            *self = Transaction { steps: Some(Vec::new()), is_refused: true, ..Self::default() };
        }
    }

    /// Records the versions of watched keys. A key that is already watched keeps its first version.
    pub(super) fn watch(&mut self, db: u8, keys: &[Key], versions: Vec<Version>) {
        for (key, version) in keys.iter().zip(versions) {
            self.watched.entry((db, key.clone())).or_insert_with(|| {
                self.bytes += key.len() + OVERHEAD;
                version
            });
        }
    }

    pub(super) fn fail_watch(&mut self) {
        self.is_unwatched = true;
    }
}
