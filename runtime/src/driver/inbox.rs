//! The inbox: a bounded queue that the event loop drains in batches.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use stateright::actor::Id;

/// Delivers messages to one actor of a driver. Clones deliver to the same actor.
///
/// All actors of a driver share one queue, bounded in messages and bytes. On overflow a message is
/// dropped and counted: protocols tolerate loss, and an unbounded queue would only postpone the
/// loss.
pub struct Inbox<Msg> {
    shared: Arc<Shared<Msg>>,
    index: usize,
}

impl<Msg> Clone for Inbox<Msg> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), index: self.index }
    }
}

/// A queued message that its actor has not handled yet.
pub(super) struct Waiting<Msg> {
    /// The actor's index in its driver.
    pub index: usize,
    pub src: Id,
    /// Boxed, since a message may be hundreds of bytes and is moved a dozen times.
    pub msg: Box<Msg>,
    /// Size in memory if the message came from the network, or else 0.
    pub bytes: usize,
    /// Whether the shaper has fetched its rows.
    pub is_fetched: bool,
}

impl<Msg> Waiting<Msg> {
    pub fn new(index: usize, src: Id, msg: Box<Msg>, bytes: usize) -> Self {
        Waiting { index, src, msg, bytes, is_fetched: false }
    }
}

/// The queue that the event loop shares with all [`Inbox`] handles.
pub(super) struct Shared<Msg> {
    queue: Mutex<Queue<Msg>>,
    messages: usize,
    bytes: usize,
    lost: AtomicU64,
}

struct Queue<Msg> {
    waiting: VecDeque<Waiting<Msg>>,
    /// Total size of the queued messages.
    bytes: usize,
    /// The event loop's waker, while it sleeps.
    loop_waker: Option<Waker>,
    /// Whether the loop was asked to run even without a message.
    woken: bool,
    /// For each actor, whether it has stopped or was asked to.
    stopped: Vec<bool>,
    /// How many [changes of the actors](super::changes) the loop has not taken yet.
    changes: usize,
}

impl<Msg> Shared<Msg> {
    pub fn new(actors: usize, messages: usize, bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            queue: Mutex::new(Queue {
                waiting: VecDeque::new(),
                bytes: 0,
                loop_waker: None,
                woken: false,
                stopped: vec![false; actors],
                changes: 0,
            }),
            messages,
            bytes,
            lost: AtomicU64::new(0),
        })
    }

    /// Returns the inbox of the actor with this index.
    pub fn inbox(self: &Arc<Self>, index: usize) -> Inbox<Msg> {
        Inbox { shared: Arc::clone(self), index }
    }

    /// Makes the event loop run now, even without a message or a due timer.
    pub fn wake(&self) {
        let mut queue = self.lock();
        queue.woken = true;
        wake_loop(queue);
    }

    /// Returns how many messages were dropped, for all actors of the driver.
    pub fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// Counts a message that was dropped after it had left the queue.
    pub fn count_loss(&self) {
        self.lost.fetch_add(1, Ordering::Relaxed);
    }

    /// Asks all actors to stop, without handling the queued messages.
    pub fn stop(&self) {
        let mut queue = self.lock();
        queue.stopped.fill(true);
        wake_loop(queue);
    }

    /// Counts a change of the actor with this index, which may start or stop it, and wakes the
    /// loop.
    pub fn note_change(&self, index: usize, is_stopped: Option<bool>) {
        let mut queue = self.lock();
        let actors = queue.stopped.len().max(index + 1);
        queue.stopped.resize(actors, true);
        queue.stopped[index] = is_stopped.unwrap_or(queue.stopped[index]);
        queue.changes += 1;
        queue.woken = true;
        wake_loop(queue);
    }

    /// Drops the queued messages, and refuses new ones.
    pub fn close(&self) {
        let mut queue = self.lock();
        queue.stopped.fill(true);
        let waiting = std::mem::take(&mut queue.waiting);
        queue.bytes = 0;
        drop(queue);
        self.lost.fetch_add(waiting.len() as u64, Ordering::Relaxed);
    }

    /// Fills `batch` up to `limit` messages, and copies the actors' stop flags to `stopped`.
    /// Returns the number of changes of the actors that precede those messages.
    pub fn take(
        &self,
        batch: &mut VecDeque<Waiting<Msg>>,
        limit: usize,
        stopped: &mut Vec<bool>,
    ) -> usize {
        let mut queue = self.lock();
        queue.woken = false;
        stopped.clone_from(&queue.stopped);
        if batch.is_empty() && queue.waiting.len() <= limit {
            queue.bytes = 0;
            std::mem::swap(&mut queue.waiting, batch);
        }
        while batch.len() < limit
            && let Some(next) = queue.waiting.pop_front()
        {
            queue.bytes -= next.bytes;
            batch.push_back(next);
        }
        std::mem::take(&mut queue.changes)
    }

    /// Checks whether the event loop has work. If not, registers `waker` to be woken when work
    /// arrives.
    pub fn is_ready(&self, waker: &Waker) -> bool {
        let mut queue = self.lock();
        let ready = !queue.waiting.is_empty() || queue.woken;
        match &mut queue.loop_waker {
            loop_waker if ready => *loop_waker = None,
            Some(loop_waker) => loop_waker.clone_from(waker),
            loop_waker => *loop_waker = Some(waker.clone()),
        }
        ready
    }

    /// Locks the queue, ignoring poisoning, since no update can panic halfway.
    fn lock(&self) -> MutexGuard<'_, Queue<Msg>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn wake_loop<Msg>(mut queue: MutexGuard<'_, Queue<Msg>>) {
    queue.woken |= queue.stopped.iter().any(|stopped| *stopped);
    let loop_waker = queue.loop_waker.take();
    drop(queue);
    if let Some(loop_waker) = loop_waker {
        loop_waker.wake();
    }
}

impl<Msg> Inbox<Msg> {
    /// Queues a message from `src`. Returns `false` if the queue is full or the actor has stopped.
    /// A queued message is still lost if the actor stops before handling it.
    pub fn try_deliver(&self, src: Id, msg: Msg) -> bool {
        self.try_deliver_sized(src, msg, 0)
    }

    /// Works like [`Inbox::try_deliver`], and counts `bytes` towards the queue's memory limit.
    pub fn try_deliver_sized(&self, src: Id, msg: Msg, bytes: usize) -> bool {
        let (shared, index, msg) = (&self.shared, self.index, Box::new(msg));
        let mut queue = shared.lock();
        if queue.stopped.get(index) != Some(&false)
            || queue.waiting.len() >= shared.messages
            || queue.bytes.saturating_add(bytes) > shared.bytes
        {
            drop(queue);
            shared.lost.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        queue.bytes += bytes;
        queue.waiting.push_back(Waiting::new(index, src, msg, bytes));
        if queue.loop_waker.is_some() {
            wake_loop(queue);
        }
        true
    }

    /// Makes the event loop run now, even without a message or a due timer.
    pub fn wake(&self) {
        self.shared.wake();
    }

    /// Asks this actor to stop after the current loop iteration. Its output is committed and sent.
    pub fn stop(&self) {
        let mut queue = self.shared.lock();
        queue.stopped[self.index] = true;
        wake_loop(queue);
    }

    /// Returns how many messages were dropped, for all actors of the driver.
    pub fn lost(&self) -> u64 {
        self.shared.lost()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_inbox_loses_and_counts() {
        let shared = Shared::new(2, 3, 100);
        let (inbox, other) = (shared.inbox(0), shared.inbox(1));
        let id = Id::from(1);
        assert!(inbox.try_deliver_sized(id, 'a', 60));
        assert!(!inbox.try_deliver_sized(id, 'b', 60));
        assert!(!other.try_deliver_sized(id, 'c', usize::MAX));
        assert!(other.try_deliver_sized(id, 'd', 40));
        assert!(inbox.try_deliver(id, 'e'));
        assert!(!inbox.try_deliver(id, 'f'));
        assert_eq!(inbox.lost(), 3);

        let (mut batch, mut stopped) = (VecDeque::new(), Vec::new());
        shared.take(&mut batch, 1, &mut stopped);
        let first = batch.pop_front().unwrap();
        assert_eq!((first.index, first.src, *first.msg, first.bytes), (0, id, 'a', 60));
        assert!(inbox.try_deliver_sized(id, 'g', 60));
        shared.take(&mut batch, 9, &mut stopped);
        let order: String = batch.drain(..).map(|waiting| *waiting.msg).collect();
        assert_eq!(order, "deg");

        assert!(!shared.is_ready(Waker::noop()));
        inbox.wake();
        assert!(shared.is_ready(Waker::noop()));
        shared.take(&mut batch, 9, &mut stopped);
        assert!(batch.is_empty() && stopped == [false, false]);
        inbox.stop();
        assert!(!inbox.try_deliver(id, 'h') && other.try_deliver(id, 'i'));
        shared.take(&mut batch, 9, &mut stopped);
        assert!(batch.len() == 1 && stopped == [true, false]);
    }
}
