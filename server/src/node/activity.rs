//! What a node knows about long work: the progress of its own loop, and which replicas are busy.

use chainring_model::busy::{Heard, INTERVAL, Policy};
use chainring_runtime::clock::{BootClock, Clock};
use stateright::actor::Id;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The state that a node's threads share about long work.
pub(crate) struct Activity {
    pub policy: Policy,
    /// When the turn began whose detached step is running.
    pub step: Moment,
    /// When the loop's current turn began, or its next one is due.
    pub turn: Moment,
    /// Since when the loop has had a backlog.
    pub backlog: Moment,
    /// Since when the loop has waited for the same commit.
    pub commit: Moment,
    /// Whether a long step has ended, and the timers that fell due in it have yet to fire.
    pub lease_is_unknown: AtomicBool,
    heard: Mutex<Heard>,
}

impl Activity {
    /// Creates the state for the node of the replica `own`, which counts as hung after `bound`.
    pub fn new(own: Id, bound: Duration) -> Arc<Self> {
        let (step, turn, backlog, commit, lease_is_unknown, heard) = Default::default();
        let policy = Policy { own, bound, without: None };
        Arc::new(Activity { policy, step, turn, backlog, commit, lease_is_unknown, heard })
    }

    /// Locks the record of busy messages.
    pub fn heard(&self) -> MutexGuard<'_, Heard> {
        // No code that holds this lock can panic half way through a change.
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a turn of the loop begins, and whether it is late.
    pub fn begin_turn(&self, now: Duration) {
        if let Some(due) = self.turn.get().filter(|due| now > *due + INTERVAL * 2) {
            self.heard().on_stall(due..now);
        }
        self.turn.set(Some(now));
    }

    /// Records a busy message.
    pub fn on_busy(&self, replica: Id) {
        self.heard().on_busy(replica, BootClock.now());
    }

    /// Returns for how much longer the selected replicas postpone deadlines, if they do.
    pub fn grace(&self, selects: &dyn Fn(Id) -> bool) -> Option<Duration> {
        self.heard().grace(selects)?.checked_sub(BootClock.now())
    }
}

/// An optional reading of the [`BootClock`] that threads share.
#[derive(Default)]
pub(crate) struct Moment(AtomicU64);

impl Moment {
    pub fn set(&self, moment: Option<Duration>) {
        self.0.store(moment.map_or(0, |it| it.as_nanos() as u64), Ordering::Release);
    }

    pub fn get(&self) -> Option<Duration> {
        Some(Duration::from_nanos(self.0.load(Ordering::Acquire))).filter(|it| !it.is_zero())
    }

    /// Keeps the moment at which a condition became true, for as long as it `holds`.
    pub fn track(&self, holds: bool, now: Duration) {
        self.set(holds.then(|| self.get().unwrap_or(now)));
    }

    /// Returns the time from this moment to `now`, or zero if it is unset or later.
    pub fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.get().unwrap_or(now))
    }
}
