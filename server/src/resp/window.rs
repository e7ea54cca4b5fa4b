//! Back-pressure that bounds the bytes in flight in the cluster.
//!
//! An operation's deadline runs from when it is sent. Sixty values of 1 MiB that are sent at once
//! wait for each other inside the cluster, miss their deadlines, and hold up everything else. So
//! operations wait here instead, first come, first served.
//!
//! The window grows while operations complete within a small fraction of the deadline, and shrinks
//! otherwise. Waiting has no time limit as long as operations succeed. When an operation misses its
//! deadline and none has succeeded recently, the cluster has *stalled*, and all waiting operations
//! are refused. Their clients thus get a reply within one deadline, however long the queue is.

use crate::mutex::lock;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Size in bytes above which an operation counts as large.
pub(crate) const LARGE: usize = 8 << 10;

/// The maximum window size, in KiB.
const MAX_WIDTH: u32 = 8 << 10;

/// The minimum and initial window size, in KiB: the size of the largest value.
const MIN_WIDTH: u32 = 1 << 10;

/// An operation grows the window if it completes in less than `deadline / QUICK`.
const QUICK: u32 = 16;

/// An adaptive limit on the total size of the operations in flight.
#[derive(Debug)]
pub(crate) struct Window {
    /// Held by the first waiter, so that its permits are computed from the current width.
    first: tokio::sync::Mutex<()>,
    /// A semaphore with a fixed total of [`MAX_WIDTH`] permits. The window shrinks by charging more
    /// permits per KiB.
    permits: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The window's size in KiB.
    width: u32,
    /// When an operation last completed before its deadline.
    answered: Option<Instant>,
    /// When the cluster was last found stalled.
    stalled: Option<Instant>,
}

/// An operation's reserved share of a [`Window`]. Dropping it releases the share.
#[derive(Debug)]
pub(crate) struct Share {
    window: Arc<Window>,
    kibibytes: u32,
    since: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Window {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Window {
            first: tokio::sync::Mutex::new(()),
            permits: Arc::new(Semaphore::new(MAX_WIDTH as usize)),
            state: Mutex::new(State { width: MIN_WIDTH, answered: None, stalled: None }),
        })
    }

    /// Waits until `bytes` fit in the window. Returns `None` if the cluster has stalled since
    /// `asked`.
    pub(crate) async fn enter(self: &Arc<Self>, bytes: usize, asked: Instant) -> Option<Share> {
        let _first = self.first.lock().await;
        if self.has_stalled(asked) {
            return None;
        }
        let (kibibytes, permits) = self.price(bytes);
        // The semaphore is never closed.
        let permit = Arc::clone(&self.permits).acquire_many_owned(permits).await.ok()?;
        (!self.has_stalled(asked)).then(|| self.share(kibibytes, permit))
    }

    /// Enters if `bytes` fit in the window now, and nobody waits.
    pub(crate) fn try_enter(self: &Arc<Self>, bytes: usize) -> Option<Share> {
        let _first = self.first.try_lock().ok()?;
        let (kibibytes, permits) = self.price(bytes);
        let permit = Arc::clone(&self.permits).try_acquire_many_owned(permits).ok()?;
        Some(self.share(kibibytes, permit))
    }

    /// Returns an operation's size in KiB, and the permits that it needs at the current width.
    fn price(&self, bytes: usize) -> (u32, u32) {
        let kibibytes = u32::try_from(bytes.div_ceil(1024)).unwrap_or(MAX_WIDTH).min(MAX_WIDTH);
        (kibibytes, (kibibytes * MAX_WIDTH / self.state().width).clamp(1, MAX_WIDTH))
    }

    fn share(self: &Arc<Self>, kibibytes: u32, permit: OwnedSemaphorePermit) -> Share {
        Share { window: Arc::clone(self), kibibytes, since: Instant::now(), _permit: permit }
    }

    /// Returns whether the cluster was found stalled after `since`.
    fn has_stalled(&self, since: Instant) -> bool {
        self.state().stalled.is_some_and(|stalled| stalled > since)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl Share {
    /// Leaves a time out of the operation's latency that no smaller window would save.
    pub(crate) fn excusing(self, time: Duration) -> Share {
        Share { since: self.since + time, ..self }
    }

    /// Releases the share of a finished operation, and adapts the window to its latency.
    pub(crate) fn leave(self, is_answered: bool, deadline: Duration) {
        let now = Instant::now();
        let took = now.duration_since(self.since);
        self.window.state().note(self.kibibytes, (now, took), is_answered, deadline);
    }
}

impl State {
    fn note(
        &mut self,
        kibibytes: u32,
        (now, took): (Instant, Duration),
        is_answered: bool,
        deadline: Duration,
    ) {
        // A full window's worth of operations grows or shrinks the window by 50%.
        let step = kibibytes.div_ceil(2);
        let is_quick = is_answered && took < deadline / QUICK;
        let width = if is_quick { self.width + step } else { self.width.saturating_sub(step) };
        self.width = width.clamp(MIN_WIDTH, MAX_WIDTH);
        let is_long_ago = |answered: Instant| now.duration_since(answered) > deadline / 2;
        if is_answered {
            self.answered = Some(now);
        } else if took > deadline / 2 && self.answered.is_none_or(is_long_ago) {
            self.stalled = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::collections::VecDeque;
    use std::pin::pin;

    const DEADLINE: Duration = Duration::from_millis(2500);

    /// Simulates a cluster that takes `millis` for each value of 1 MiB, one at a time. Returns how
    /// many of 200 operations miss their deadline, and the final window in MiB.
    fn late_where_each_takes(millis: u64) -> (usize, u32) {
        let mut state = State { width: MAX_WIDTH, answered: None, stalled: None };
        let (mut now, mut in_flight, mut late) = (Instant::now(), VecDeque::new(), 0);
        for _ in 0..200 {
            in_flight.resize(in_flight.len().max(state.width as usize / 1024), now);
            now += Duration::from_millis(millis);
            let took = now - in_flight.pop_front().unwrap();
            late += usize::from(took >= DEADLINE);
            state.note(1024, (now, took), took < DEADLINE, DEADLINE);
        }
        (late, state.width / 1024)
    }

    #[test]
    fn a_slow_cluster_gets_fewer_values_at_once() {
        assert_eq!(late_where_each_takes(5), (0, 8));
        assert_eq!(late_where_each_takes(300), (0, 1));
        let (late, width) = late_where_each_takes(1000);
        assert!(late < 20 && width == 1, "{late} of 200 are late, {width} at a time");
    }

    #[tokio::test]
    async fn those_that_wait_go_on_after_an_answer_and_are_refused_after_a_stall() {
        for is_answered in [true, false] {
            let (window, asked) = (Window::new(), Instant::now());
            let mut share = window.enter(2 << 20, asked).await.unwrap();
            let mut next = pin!(window.enter(1 << 20, asked));
            assert!(next.as_mut().now_or_never().is_none());
            share.since -= DEADLINE;
            share.leave(is_answered, DEADLINE);
            assert_eq!(next.await.is_some(), is_answered);
            assert!(window.enter(1 << 20, Instant::now()).await.is_some());
        }
    }
}
