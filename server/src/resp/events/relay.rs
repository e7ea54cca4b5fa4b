//! What a node keeps of its own chain's messages, for the nodes of other chains.

use crate::mutex::lock;
use crate::resp::peers::calls::join_messages;
use chainring_model::front::backlog::{Backlog, Page, Place};
use chainring_model::front::delivery::Member;
use chainring_model::kv::Value;
use std::sync::Mutex;
use tokio::sync::Notify;

const KEPT_BYTES: usize = 32 << 20;

const PAGE_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(in crate::resp) struct Relay {
    backlog: Mutex<Backlog<KEPT_BYTES>>,
    pub has_grown: Notify,
}

impl Relay {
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
