//! The subscribers of a node, and the messages that wait for them.
//!
//! Messages come from the local replica, in log order. A connection that stays open receives each
//! message exactly once. The connection is closed when this cannot be guaranteed: when log entries
//! were skipped, when the replica is not a chain member, or when too many messages are queued.
//! [`Delivery`] detects the first two cases.

use super::{Chains, encoded};
use crate::resp::client::Client;
use crate::resp::users::Rights;
use crate::resp::wire::Protocol;
use chainring_commands::glob::Pattern;
use chainring_commands::{Message, MessageKind, Reply};
use chainring_model::chain::Reads;
use chainring_model::front::delivery::{Barrier, Delivery, Member};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

/// Maximum bytes of messages queued for one connection, as in Redis.
const MAX_BYTES: usize = 32 << 20;

/// The kind of a subscription.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::resp) enum Topic {
    Channel,
    Pattern,
    Shard,
}

/// All subscribers of a node. Clones share their state.
#[derive(Clone, Default)]
pub(in crate::resp) struct Subscribers(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// For each [`Topic`], the subscribers by channel or pattern.
    topics: [BTreeMap<Vec<u8>, Audience>; 3],
    /// All subscribers' mailboxes, by connection id.
    mailboxes: BTreeMap<u64, Arc<Mailbox>>,
    delivery: Delivery,
    /// One sender for each command that waits for message delivery to reach a log index. The next
    /// commit or poll drops the senders, which wakes the commands.
    barriers: Vec<oneshot::Sender<()>>,
}

struct Audience {
    pattern: Option<Pattern>,
    mailboxes: BTreeMap<u64, (Arc<Mailbox>, Option<Start>)>,
}

/// The log position after which the subscriptions created by one command receive messages.
pub(in crate::resp) type Start = Arc<Mutex<Barrier>>;

struct Mailbox {
    client: Arc<Client>,
    /// The queued messages, encoded in RESP2, and their total size in bytes.
    mail: Mutex<(VecDeque<Reply>, usize)>,
    has_mail: Notify,
}

/// A connection's handle for receiving published messages. Dropping it unregisters the mailbox.
pub(in crate::resp) struct Listener {
    all: Subscribers,
    mailbox: Arc<Mailbox>,
    /// The number of queued messages that arrived before the last call of [`Listener::mark`].
    marked: AtomicUsize,
}

impl Chains {
    /// Waits until every message that was acknowledged before the call is in the mailboxes. Returns
    /// `false` if the deadline passes first, or the node's replica is not a chain member.
    pub(in crate::resp) async fn await_delivery(&self, deadline: Duration) -> bool {
        let wait = async {
            // After a process pause, the replica's status shows an expired lease until the replica
            // handles an event. Send a read to make it handle one.
            self.ask(0, Some(Reads::Any), &encoded(|run| run.literal(b"+OK\r\n"))).await.ok()?;
            self.pass(&Mutex::default()).await
        };
        self.within(deadline, wait).await == Some(Some(()))
    }

    /// Waits for `work` until the deadline, and beyond it while a node is busy.
    pub(in crate::resp) async fn within<T>(
        &self,
        mut left: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = std::pin::pin!(work);
        loop {
            match timeout(left, &mut work).await {
                Ok(done) => return Some(done),
                Err(_) => left = self.node().grace()?,
            }
        }
    }

    /// Returns the log position at which a new subscription starts, or `None` if the subscription
    /// cannot start yet.
    pub(in crate::resp) fn start_subscription(&self) -> Option<Start> {
        let member = self.node().member(0)?;
        lock(&self.events().subscribers.0).delivery.start(member).map(|it| Arc::new(it.into()))
    }

    /// Waits until messages have been delivered up to the log index in `barrier`. Returns `None` if
    /// the local replica is not a chain member.
    pub(in crate::resp) async fn pass(&self, barrier: &Mutex<Barrier>) -> Option<()> {
        while let Some(progress) =
            self.events().subscribers.wait_at(barrier, self.node().member(0)?)
        {
            let _ = progress.await; // ends when its sender is dropped
        }
        Some(())
    }
}

impl Subscribers {
    /// Creates the mailbox of a client.
    pub fn listen(&self, client: &Arc<Client>) -> Listener {
        client.listens.store(true, Relaxed);
        let (client, mail) = (Arc::clone(client), Mutex::default());
        let mailbox = Arc::new(Mailbox { client, mail, has_mail: Notify::new() });
        lock(&self.0).mailboxes.insert(mailbox.client.number, Arc::clone(&mailbox));
        Listener { all: self.clone(), mailbox, marked: AtomicUsize::new(0) }
    }

    pub(super) fn deliver<'a>(&self, index: u64, messages: impl Iterator<Item = Message<'a>>) {
        let mut state = lock(&self.0);
        if state.delivery.on_commit(index) {
            state.close_all();
        }
        state.barriers.clear();
        for Message { kind, channel, payload } in messages {
            // Rights are checked for each message: a subscriber can log in as another user.
            let may_get = |client: &Client| {
                client.rights().has(Rights::READ) && client.may_use_channel(channel, Some(payload))
            };
            for (heading, audience) in state.audiences(kind, channel) {
                let words = heading.into_iter().flatten().chain([channel, payload]);
                let mut mail = Vec::new();
                Protocol::Resp2.encode(&Reply::bulks(words), &mut mail);
                let mail = Reply::encoded(&mail);
                for (mailbox, start) in audience.mailboxes.values() {
                    let reaches = |start: &Start| state.delivery.reaches(*lock(start));
                    if start.as_ref().is_none_or(reaches) && may_get(&mailbox.client) {
                        mailbox.put(&mail);
                    }
                }
            }
        }
    }

    pub(super) fn poll(&self, member: Option<Member>) {
        let mut state = lock(&self.0);
        if state.delivery.on_poll(member) {
            state.close_all();
        }
        state.barriers.clear();
    }

    /// Returns `None` if messages have been delivered up to `barrier`. Otherwise returns a receiver
    /// that completes when the caller should check again.
    fn wait_at(&self, barrier: &Mutex<Barrier>, member: Member) -> Option<oneshot::Receiver<()>> {
        let mut state = lock(&self.0);
        let has_passed = state.delivery.has_passed(&mut lock(barrier), member);
        (!has_passed).then(|| {
            let (sender, receiver) = oneshot::channel();
            state.barriers.push(sender);
            receiver
        })
    }

    /// Counts the subscriptions that a message to this channel would reach.
    pub fn receivers(&self, kind: MessageKind, channel: &[u8]) -> usize {
        lock(&self.0).audiences(kind, channel).map(|(_, audience)| audience.mailboxes.len()).sum()
    }

    /// Counts the connections that have subscribed to the channel or pattern `name`.
    pub fn count(&self, topic: Topic, name: &[u8]) -> usize {
        lock(&self.0).topics[topic as usize].get(name).map_or(0, |it| it.mailboxes.len())
    }

    /// Returns the channels or patterns that have a subscriber.
    pub fn names(&self, topic: Topic) -> Vec<Vec<u8>> {
        lock(&self.0).topics[topic as usize].keys().cloned().collect()
    }

    /// Returns the numbers of subscribers, channels and patterns.
    pub fn totals(&self) -> [usize; 3] {
        let state = lock(&self.0);
        let [channels, patterns, _] = &state.topics;
        [state.mailboxes.len(), channels.len(), patterns.len()]
    }
}

impl State {
    /// Returns each group of subscribers that a message reaches, with the prefix of their push
    /// reply: the message type and, for `pmessage`, the pattern.
    fn audiences<'a>(
        &'a self,
        kind: MessageKind,
        channel: &'a [u8],
    ) -> impl Iterator<Item = ([Option<&'a [u8]>; 2], &'a Audience)> {
        let [channels, patterns, shards] = &self.topics;
        let (word, named, patterns) = match kind {
            MessageKind::Plain => ("message", channels, Some(patterns)),
            MessageKind::Sharded => ("smessage", shards, None),
        };
        let matching = patterns.into_iter().flatten().filter(move |(_, audience)| {
            audience.pattern.as_ref().is_some_and(|pattern| pattern.matches(channel))
        });
        let matching = matching.map(|(name, it)| ([Some(&b"pmessage"[..]), Some(&name[..])], it));
        named.get(channel).map(|it| ([Some(word.as_bytes()), None], it)).into_iter().chain(matching)
    }

    fn close_all(&mut self) {
        self.topics = Default::default();
        std::mem::take(&mut self.mailboxes).values().for_each(|mailbox| mailbox.client.kill());
    }
}

impl Mailbox {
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
    /// Adds a subscription unless it exists. For a pattern, `pattern` is its compiled form.
    pub fn add(&self, topic: Topic, name: &[u8], pattern: Option<Pattern>, start: Option<&Start>) {
        let mut state = lock(&self.all.0);
        let audience = state.topics[topic as usize].entry(name.to_vec());
        let audience = audience.or_insert(Audience { pattern, mailboxes: BTreeMap::new() });
        let entry = audience.mailboxes.entry(self.mailbox.client.number);
        entry.or_insert_with(|| (Arc::clone(&self.mailbox), start.cloned()));
    }

    /// Removes a subscription.
    pub fn remove(&self, topic: Topic, name: &[u8]) {
        let audiences = &mut lock(&self.all.0).topics[topic as usize];
        let Some(audience) = audiences.get_mut(name) else { return };
        audience.mailboxes.remove(&self.mailbox.client.number);
        if audience.mailboxes.is_empty() {
            audiences.remove(name);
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
        lock(&self.all.0).mailboxes.remove(&self.mailbox.client.number);
        self.mailbox.client.listens.store(false, Relaxed);
        self.mailbox.has_mail.notify_one();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code that holds one of these locks can panic half way through a change.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
