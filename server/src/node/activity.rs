//! What a node knows about long work: the progress of its own loop, and which replicas are busy.

use crate::mutex::lock;
use crate::node::rivals::SharedTurns;
use chainring_model::busy::{Heard, INTERVAL};
use chainring_model::extension::Extension;
use chainring_model::fatal::Named;
use chainring_model::internal::{BusyPolicy, Rules};
use chainring_runtime::clock::{BootClock, Clock};
use stateright::actor::Id;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The state that a node's threads share about long work.
pub(crate) struct Activity {
    pub policy: BusyPolicy,
    /// When the turn began whose detached step is running.
    pub step: Moment,
    /// When the loop's current turn began, or its next one is due.
    pub turn: Moment,
    /// Since when the loop has had a backlog.
    pub backlog: Moment,
    /// Whether the node hears no peer, and so withholds its heartbeats from them.
    pub is_deaf: AtomicBool,
    /// Whether the node is too far from the coordinators for a lease, and so stays out.
    pub is_distant: AtomicBool,
    /// Whether a long step has ended, and the timers that fell due in it have yet to fire.
    pub lease_is_unknown: AtomicBool,
    /// Whether the replica's reads often need the disk.
    pub is_cold: AtomicBool,
    /// Whether the replica's writes are held back for its journal.
    pub holds_writes: AtomicBool,
    /// Whether the disk has too little room for another node's keys.
    pub lacks_room: AtomicBool,
    /// When such keys were last dropped.
    pub refused_keys: Mutex<Option<std::time::Instant>>,
    /// The keys of a ring that distant gateways are writing.
    pub rivals: SharedTurns,
    turns: AtomicU64,
    heard: Mutex<Heard>,
    named: Mutex<Named>,
    /// Whether `named` may have a fatal command, so that a batch usually need not look.
    has_names: AtomicBool,
}

impl Activity {
    /// Creates the state for the node of the replica `own`, which counts as hung after `bound`.
    pub fn new(own: Id, bound: Duration) -> Arc<Self> {
        let (step, turn, backlog, is_deaf, lease_is_unknown, heard, named, has_names) =
            Default::default();
        let policy = BusyPolicy { own, bound, rules: Rules::default() };
        Arc::new(Activity {
            policy,
            step,
            turn,
            backlog,
            is_deaf,
            is_distant: AtomicBool::new(false),
            lease_is_unknown,
            is_cold: AtomicBool::new(false),
            holds_writes: AtomicBool::new(false),
            lacks_room: AtomicBool::new(false),
            refused_keys: Mutex::default(),
            rivals: SharedTurns::default(),
            turns: AtomicU64::new(0),
            heard,
            named,
            has_names,
        })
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
        self.turns.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many turns the loop has begun.
    pub fn turns(&self) -> u64 {
        self.turns.load(Ordering::Relaxed)
    }

    /// Records what a replica says about its work.
    pub fn on_message(&self, replica: Id, msg: &Extension) {
        let now = BootClock.now();
        self.heard().on_message(replica, msg, now);
        let mut named = lock(&self.named);
        named.on_message(replica, msg, now);
        self.has_names.store(*named != Named::default(), Ordering::Release);
    }

    /// Returns the commands that a batch must refuse, because another node has failed during them.
    #[inline]
    pub fn fatal(&self, is_read: bool) -> Vec<u64> {
        if !self.has_names.load(Ordering::Acquire) {
            return Vec::new();
        }
        self.fatal_at(is_read, BootClock.now())
    }

    #[cold]
    fn fatal_at(&self, is_read: bool, now: Duration) -> Vec<u64> {
        let named = lock(&self.named);
        let fatal = |is_read| named.refused(self.policy.own, is_read, now, self.policy.rules);
        // A dead node withdraws nothing. A write heeds every name until that expires.
        self.has_names.store(!fatal(false).is_empty(), Ordering::Release);
        fatal(is_read)
    }

    /// Returns whether any node is executing a long command.
    pub fn has_long_command(&self) -> bool {
        lock(&self.named).is_any_running(BootClock.now())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_look_at_a_name_until_it_has_expired() {
        let (activity, start) = (Activity::new(0.into(), Duration::MAX), BootClock.now());
        activity.on_message(1.into(), &Extension::Executing { command: Some(7) });
        for (age, looks) in [(0, true), (3600, false)] {
            assert!(activity.fatal_at(true, start + Duration::from_secs(age)).is_empty());
            assert_eq!(activity.has_names.load(Ordering::Acquire), looks);
        }
    }
}
