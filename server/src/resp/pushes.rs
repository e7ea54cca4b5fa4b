//! The invalidations and `MONITOR` lines that wait for a connection.

use crate::mutex::lock;
use chainring_commands::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll, Waker};

/// Maximum memory of one connection's pushes, as for published messages.
const MAX_BYTES: usize = 32 << 20;

/// The keys of an invalidation. `None` stands for all.
pub(super) type Keys = Option<Vec<Bytes>>;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Push {
    /// An invalidation for the connection's own tracking.
    Invalidation(Keys),
    /// An invalidation that another connection has redirected to this one.
    Redirected(Keys),
    /// An encoded line of `MONITOR`.
    Line(Bytes),
}

/// Pushes, each of which waits until the connection has written a number of replies.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// By the number of replies, and then in order of arrival.
    pushes: BTreeMap<(u64, u64), Push>,
    arrivals: u64,
    bytes: usize,
}

/// A [`Queue`] that other tasks fill.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    queue: Mutex<Queue>,
    /// A copy of [`Queue::bytes`], so that an empty inbox costs no lock.
    bytes: AtomicUsize,
    has_news: AtomicBool,
    /// Wakes the connection's task. It is set before the first command is read.
    waker: OnceLock<Waker>,
}

impl Push {
    fn bytes(&self) -> usize {
        96 + match self {
            Push::Invalidation(keys) | Push::Redirected(keys) => {
                keys.iter().flatten().map(|key| key.len() + 32).sum()
            }
            Push::Line(line) => line.len(),
        }
    }
}

impl Queue {
    /// Adds a push. Returns `false` from the first one on that does not fit.
    pub fn put(&mut self, replies: u64, push: Push) -> bool {
        self.bytes += push.bytes();
        self.arrivals += 1;
        self.pushes.insert((replies, self.arrivals), push);
        if self.bytes > MAX_BYTES {
            self.pushes.clear();
        }
        self.bytes <= MAX_BYTES
    }

    /// Takes the next push that may follow this many replies.
    pub fn take(&mut self, replies: u64) -> Option<Push> {
        let push = self.pushes.first_entry().filter(|first| first.key().0 <= replies)?.remove();
        self.bytes -= push.bytes();
        Some(push)
    }
}

impl Inbox {
    /// Does [`Queue::put`], and wakes the connection.
    pub fn put(&self, replies: u64, push: Push) -> bool {
        let mut queue = self.queue();
        let fits = queue.put(replies, push);
        self.bytes.store(queue.bytes, SeqCst);
        self.has_news.store(true, SeqCst);
        self.waker.get().into_iter().for_each(Waker::wake_by_ref);
        fits
    }

    /// Does [`Queue::take`].
    pub fn take(&self, replies: u64) -> Option<Push> {
        let mut queue = self.queue();
        queue.take(replies).inspect(|_| self.bytes.store(queue.bytes, SeqCst))
    }

    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Polls for new pushes. Only the connection's task may call this.
    #[inline]
    pub fn poll(&self, context: &Context<'_>) -> Poll<()> {
        self.waker.get_or_init(|| context.waker().clone());
        let has_news = self.has_news.load(SeqCst) && self.has_news.swap(false, SeqCst);
        if has_news { Poll::Ready(()) } else { Poll::Pending }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_push_follows_a_lost_one() {
        let (mut queue, line) = (Queue::default(), Push::Line(vec![0; MAX_BYTES / 2].into()));
        assert!(queue.put(0, line.clone()) && !queue.put(0, line));
        assert!(!queue.put(0, Push::Invalidation(None)) && queue.take(0).is_none());
    }
}
