//! The subscribers of a node, and the messages that wait for them.
//!
//! Messages come from the local replica, in log order. A connection that stays open receives each
//! message exactly once. The connection is closed when this cannot be guaranteed: when log entries
//! were skipped, when the replica is not a chain member, or when too many messages are queued.
//! [`Delivery`] detects the first two cases. The [relay](super::relay) adds other chains' messages.
//!
//! A node also knows how many subscribers the other nodes have.
//!
//! Matching a message can cost the length of its channel times that of a pattern after its first
//! `*`.

use super::audience::{Audiences, Match};
use crate::mutex::lock;
use crate::resp::client::Client;
use crate::resp::peers::updates::{Change, Updates};
use crate::resp::topic::Topic;
use crate::resp::users::Rights;
use crate::resp::wire::Protocol;
use chainring_commands::{Message, MessageKind, Reply};
use chainring_model::front::delivery::{Barrier, Delivery, Member};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, oneshot};

/// Maximum bytes of messages queued for one connection, as in Redis.
const MAX_BYTES: usize = 32 << 20;

/// The longest channel whose subscribers the other nodes count.
const SHARED_NAME: usize = 256 << 10;

/// All subscribers of a node. Clones share their state.
#[derive(Clone, Default)]
pub(in crate::resp) struct Subscribers {
    state: Arc<Mutex<State>>,
    pub updates: Arc<Updates>,
}

#[derive(Default)]
struct State {
    here: Audiences<Group>,
    /// The numbers of subscribers at each other node.
    elsewhere: BTreeMap<Id, Audiences<usize>>,
    /// Whether the other nodes have had the time to send those numbers since this one started.
    is_counting: bool,
    /// All subscribers' mailboxes, by connection id.
    mailboxes: BTreeMap<u64, Arc<Mailbox>>,
    delivery: Delivery,
    /// One sender for each command that waits for message delivery to reach a log index. The next
    /// commit or poll drops the senders, which wakes the commands.
    barriers: Vec<oneshot::Sender<()>>,
}

/// The subscribers of one channel or pattern, by connection id.
type Group = BTreeMap<u64, (Arc<Mailbox>, Option<Start>)>;

/// The log position after which the subscriptions created by one command receive messages.
pub(in crate::resp) type Start = Arc<Mutex<Barrier>>;

struct Mailbox {
    client: Arc<Client>,
    /// The queued messages, encoded in RESP2, and their total size in bytes.
    mail: Mutex<(VecDeque<Reply>, usize)>,
    has_mail: Notify,
    /// Whether it gets the keyspace notifications of other chains in cluster mode too.
    covers_all_chains: AtomicBool,
}

/// A connection's handle for receiving published messages. Dropping it unregisters the mailbox.
pub(in crate::resp) struct Listener {
    all: Subscribers,
    mailbox: Arc<Mailbox>,
    /// The number of queued messages that arrived before the last call of [`Listener::mark`].
    marked: AtomicUsize,
}

impl Subscribers {
    /// Creates the mailbox of a client.
    pub fn listen(&self, client: &Arc<Client>) -> Listener {
        client.listens.store(true, Relaxed);
        let (client, mail) = (Arc::clone(client), Mutex::default());
        let (has_mail, covers_all_chains) = Default::default();
        let mailbox = Arc::new(Mailbox { client, mail, has_mail, covers_all_chains });
        lock(&self.state).mailboxes.insert(mailbox.client.number, Arc::clone(&mailbox));
        Listener { all: self.clone(), mailbox, marked: AtomicUsize::new(0) }
    }

    /// Returns the log position at which a new subscription starts, if one can start now.
    pub fn start(&self, member: Member) -> Option<Start> {
        lock(&self.state).delivery.start(member).map(|it| Arc::new(it.into()))
    }

    pub(super) fn deliver<'a>(&self, index: u64, messages: impl Iterator<Item = Message<'a>>) {
        let mut state = lock(&self.state);
        if state.delivery.on_commit(index) {
            state.close_all(&self.updates);
        }
        state.barriers.clear();
        messages.for_each(|message| state.deliver(message, false));
    }

    /// Delivers messages of another chain. In cluster mode, libraries subscribe to keyspace
    /// notifications at each shard, so those are withheld.
    pub fn relay<'a>(&self, messages: impl Iterator<Item = Message<'a>>, is_cluster_mode: bool) {
        let state = lock(&self.state);
        for message in messages {
            let prefixes: [&[u8]; 2] = [b"__keyspace@", b"__keyevent@"];
            let is_notification = prefixes.iter().any(|it| message.channel.starts_with(it));
            state.deliver(message, is_cluster_mode && is_notification);
        }
    }

    pub fn close_all(&self) {
        lock(&self.state).close_all(&self.updates);
    }

    pub(super) fn poll(&self, member: Option<Member>) {
        let mut state = lock(&self.state);
        if state.delivery.on_poll(member) {
            state.close_all(&self.updates);
        }
        state.barriers.clear();
    }

    /// Returns `None` if messages have been delivered up to `barrier`. Otherwise returns a receiver
    /// that completes when the caller should check again.
    pub fn wait_at(
        &self,
        barrier: &Mutex<Barrier>,
        member: Member,
    ) -> Option<oneshot::Receiver<()>> {
        let mut state = lock(&self.state);
        let has_passed = state.delivery.has_passed(&mut lock(barrier), member);
        (!has_passed).then(|| {
            let (sender, receiver) = oneshot::channel();
            state.barriers.push(sender);
            receiver
        })
    }

    /// Counts this node's subscriptions that a message to this channel would reach.
    pub fn receivers_here(&self, kind: MessageKind, channel: &[u8]) -> usize {
        lock(&self.state).here.receivers(kind, channel, Group::len)
    }

    pub fn start_counting(&self) {
        lock(&self.state).is_counting = true;
    }

    /// Counts all nodes' subscriptions that a message would reach, once they are known.
    pub fn receivers(&self, kind: MessageKind, channel: &[u8]) -> Option<usize> {
        let state = lock(&self.state);
        let others = state.elsewhere.values().map(|it| it.receivers(kind, channel, |count| *count));
        let here = state.here.receivers(kind, channel, Group::len);
        state.is_counting.then(|| here + others.sum::<usize>())
    }

    /// Counts this node's connections that have subscribed to the channel or pattern `name`.
    pub fn count_here(&self, topic: Topic, name: &[u8]) -> usize {
        lock(&self.state).here.get(topic, name).map_or(0, Group::len)
    }

    /// Counts all nodes' connections that have subscribed to the channel or pattern `name`.
    pub fn count(&self, topic: Topic, name: &[u8]) -> usize {
        let here = self.count_here(topic, name);
        here + lock(&self.state)
            .elsewhere
            .values()
            .filter_map(|it| it.get(topic, name))
            .sum::<usize>()
    }

    /// Returns the channels or patterns that have a subscriber at this node.
    pub fn names_here(&self, topic: Topic) -> BTreeSet<Vec<u8>> {
        lock(&self.state).here.of(topic).map(|it| Vec::from(it.0)).collect()
    }

    /// Returns the channels or patterns that have a subscriber at any node.
    pub fn names(&self, topic: Topic) -> BTreeSet<Vec<u8>> {
        let state = lock(&self.state);
        let others = state.elsewhere.values().flat_map(|it| it.of(topic)).map(|it| it.0);
        state.here.of(topic).map(|it| it.0).chain(others).map(Vec::from).collect()
    }

    /// Returns the numbers of this node's subscribers, channels and patterns.
    pub fn totals(&self) -> [usize; 3] {
        let State { mailboxes, here, .. } = &*lock(&self.state);
        [mailboxes.len(), here.of(Topic::Channel).len(), here.of(Topic::Pattern).len()]
    }

    /// Applies a [`Change::Subscribers`] of another node.
    pub fn set_count(&self, node: Id, topic: Topic, name: &[u8], count: usize) {
        let mut state = lock(&self.state);
        let counts = state.elsewhere.entry(node).or_default();
        match count {
            0 => counts.remove(topic, name),
            _ => *counts.entry(topic, name) = count,
        }
    }

    /// Stops counting the subscribers of another node.
    pub fn forget(&self, node: Id) {
        lock(&self.state).elsewhere.remove(&node);
    }

    /// Returns the changes that tell another node of all subscriptions.
    pub fn as_changes(&self) -> Vec<Change> {
        let here = &lock(&self.state).here;
        let of = |topic| here.of(topic).map(move |(name, group)| change(topic, name, group.len()));
        Topic::ALL.into_iter().flat_map(of).collect()
    }
}

fn change(topic: Topic, name: &[u8], count: usize) -> Change {
    if name.len() > SHARED_NAME {
        return Change::Nothing;
    }
    Change::Subscribers { topic, name: name.into(), count: count as u32 }
}

impl State {
    fn deliver(&self, Message { kind, channel, payload }: Message<'_>, is_withheld: bool) {
        // Rights are checked for each message: a subscriber can log in as another user.
        let may_get = |client: &Client| {
            client.rights().has(Rights::READ) && client.may_use_channel(channel, Some(payload))
        };
        for (how, group) in self.here.matching(kind, channel) {
            let (word, pattern) = match (how, kind) {
                (Match::Name, MessageKind::Plain) => ("message", None),
                (Match::Name, MessageKind::Sharded) => ("smessage", None),
                (Match::Pattern(pattern), _) => ("pmessage", Some(pattern)),
                (Match::TooCostly, _) => {
                    group.values().for_each(|(mailbox, _)| mailbox.close());
                    continue;
                }
            };
            let words = [word.as_bytes()].into_iter().chain(pattern).chain([channel, payload]);
            let mut mail = Vec::new();
            Protocol::Resp2.encode(&Reply::bulks(words), &mut mail);
            let mail = Reply::encoded(&mail);
            for (mailbox, start) in group.values() {
                let reaches = |start: &Start| self.delivery.reaches(*lock(start));
                let is_wanted = !is_withheld || mailbox.covers_all_chains.load(Relaxed);
                if is_wanted && start.as_ref().is_none_or(reaches) && may_get(&mailbox.client) {
                    mailbox.put(&mail);
                }
            }
        }
    }

    fn close_all(&mut self, updates: &Updates) {
        let here = std::mem::take(&mut self.here);
        for topic in Topic::ALL {
            here.of(topic).for_each(|(name, _)| updates.send(None, &change(topic, name, 0)));
        }
        std::mem::take(&mut self.mailboxes).values().for_each(|mailbox| mailbox.client.kill());
    }
}

impl Mailbox {
    /// Closes the connection, and lets no later message follow one that it may have missed.
    fn close(&self) {
        *lock(&self.mail) = (VecDeque::new(), MAX_BYTES);
        self.client.kill();
    }

    fn put(&self, message: &Reply) {
        let (mail, bytes) = &mut *lock(&self.mail);
        *bytes += message.heap_bytes();
        if *bytes > MAX_BYTES {
            // `bytes` stays above the bound, so that no later message follows the lost ones.
            mail.clear();
            return self.client.kill();
        }
        mail.push_back(message.clone());
        self.has_mail.notify_one();
    }
}

impl Listener {
    /// Adds a subscription unless it exists.
    pub fn add(&self, topic: Topic, name: &[u8], start: Option<&Start>) {
        let mut state = lock(&self.all.state);
        let group = state.here.entry(topic, name);
        let entry = group.entry(self.mailbox.client.number);
        entry.or_insert_with(|| (Arc::clone(&self.mailbox), start.cloned()));
        self.all.updates.send(None, &change(topic, name, group.len()));
    }

    /// Asks for the keyspace notifications of all chains, even in cluster mode.
    pub fn cover_all_chains(&self) {
        self.mailbox.covers_all_chains.store(true, Relaxed);
    }

    /// Removes a subscription.
    pub fn remove(&self, topic: Topic, name: &[u8]) {
        let here = &mut lock(&self.all.state).here;
        let Some(group) = here.get_mut(topic, name) else { return };
        group.remove(&self.mailbox.client.number);
        self.all.updates.send(None, &change(topic, name, group.len()));
        if group.is_empty() {
            here.remove(topic, name);
        }
    }

    /// Takes the oldest message from the mailbox.
    pub fn take(&self) -> Option<Reply> {
        let (mail, bytes) = &mut *lock(&self.mailbox.mail);
        let message = mail.pop_front()?;
        *bytes -= message.heap_bytes();
        self.marked.store(self.marked.load(Relaxed).saturating_sub(1), Relaxed);
        Some(message)
    }

    /// Marks the messages now in the mailbox, to distinguish them from later arrivals.
    pub fn mark(&self) {
        self.marked.store(lock(&self.mailbox.mail).0.len(), Relaxed);
    }

    /// Returns whether the oldest queued message arrived before the last call of `mark`.
    pub fn has_marked(&self) -> bool {
        self.marked.load(Relaxed) > 0
    }

    /// Returns the bytes of messages in the mailbox.
    pub fn waiting(&self) -> usize {
        lock(&self.mailbox.mail).1
    }

    /// Waits until a message arrives, or the listener is dropped.
    pub fn mail(&self) -> impl Future<Output = ()> + use<> {
        let mailbox = Arc::clone(&self.mailbox);
        async move { mailbox.has_mail.notified().await }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        lock(&self.all.state).mailboxes.remove(&self.mailbox.client.number);
        self.mailbox.client.listens.store(false, Relaxed);
        self.mailbox.has_mail.notify_one();
    }
}
