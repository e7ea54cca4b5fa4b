//! A node's state for passing messages between chains: what it keeps of its own chain's messages,
//! and how far it has read those of the others.

use crate::mutex::lock;
use crate::resp::peers::backlog::Backlog;
use chainring_model::front::delivery::Member;
use chainring_model::kv::Value;
use std::sync::Mutex;
use tokio::sync::{Notify, watch};

/// The index up to which a chain's messages are delivered, or `None` before they are read.
pub(in crate::resp) type Progress = Option<u64>;

pub(in crate::resp) struct Relay {
    pub backlog: Mutex<Backlog>,
    pub has_grown: Notify,
    /// The progress of each chain.
    pub progress: Vec<watch::Sender<Progress>>,
}

impl Relay {
    pub fn new(chains: usize) -> Self {
        let progress = (0..chains).map(|_| watch::Sender::new(None)).collect();
        Relay { backlog: Mutex::default(), has_grown: Notify::new(), progress }
    }

    /// Keeps the messages of an entry that the local replica has committed.
    pub fn committed(&self, index: u64, messages: &[Value]) {
        lock(&self.backlog).push(index, messages);
        if !messages.is_empty() {
            self.has_grown.notify_waiters();
        }
    }

    pub fn poll(&self, member: Option<Member>) {
        lock(&self.backlog).poll(member);
    }
}
