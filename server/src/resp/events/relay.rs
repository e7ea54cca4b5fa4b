//! A node's state for passing messages and changes between chains: what it keeps of its own chain's
//! messages, and how far it has read the other chains.

use crate::mutex::lock;
use crate::resp::peers::calls::join_messages;
use chainring_model::front::backlog::{Backlog, Page, Place};
use chainring_model::front::delivery::Member;
use chainring_model::front::reader::{Audience, Reader};
use chainring_model::kv::Value;
use stateright::actor::Id;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use tokio::sync::{Notify, watch};

const KEPT_BYTES: usize = 32 << 20;

const PAGE_BYTES: usize = 256 << 10;

pub(in crate::resp) struct Relay {
    backlog: Mutex<Backlog<KEPT_BYTES>>,
    pub has_grown: Notify,
    pub feeds: Vec<Feed>,
    /// The number of chains that have not been removed.
    pub chains: AtomicUsize,
}

/// One other chain, as it is read for one audience.
pub(in crate::resp) struct Feed {
    pub chain: usize,
    pub audience: Audience,
    /// Clients are told or reset under its lock, so whoever sees its progress comes after that.
    pub reader: watch::Sender<Reader>,
    /// The member that gave the last useful answer.
    pub source: Mutex<Option<Id>>,
}

impl Relay {
    /// Creates the state of a node in the chain `own`.
    pub fn new(own: usize, chains: usize) -> Self {
        let feeds = (0..chains).filter(|chain| *chain != own).flat_map(|chain| {
            [Audience::Subscribers, Audience::Caches].map(|audience| {
                let reader = watch::Sender::new(Reader::new(audience));
                Feed { chain, audience, reader, source: Mutex::default() }
            })
        });
        let (backlog, has_grown) = Default::default();
        Relay { backlog, has_grown, feeds: feeds.collect(), chains: chains.into() }
    }

    /// Keeps the messages of an entry that the local replica has committed.
    pub fn committed(&self, index: u64, messages: &[Value]) {
        lock(&self.backlog).push(index, join_messages(messages));
        if !messages.is_empty() {
            self.has_grown.notify_waiters();
        }
    }

    pub fn poll(&self, member: Option<Member>) {
        lock(&self.backlog).poll(member);
    }

    /// Does [`Backlog::end`].
    pub fn end(&self) -> u64 {
        lock(&self.backlog).end()
    }

    /// Does [`Backlog::read`].
    pub fn read(&self, from: Place) -> Option<Page> {
        lock(&self.backlog).read(from, PAGE_BYTES)
    }
}

impl Feed {
    /// Waits until the reader meets a condition.
    pub async fn until(&self, holds: impl FnMut(&Reader) -> bool) {
        // This fails only without a sender.
        _ = self.reader.subscribe().wait_for(holds).await;
    }
}
