//! The time of a batch, as read by the node that executes it.
//!
//! Nodes' times differ a little. So a chain stores the last time that an entry has used, and a ring
//! stores it with the key's value. The next batch begins no earlier.

use std::cell::Cell;

/// The longest step back, in microseconds, that is waited out. A longer one is a correction of most
/// clocks, and waiting for it could stop expiry for years.
const LONGEST_WAIT: i64 = 1_000_000;

/// The time of one batch. It replaces [`Header::now`](crate::Header::now) in all of its runs.
#[derive(Debug)]
pub struct Clock {
    /// Microseconds since 1970, or `None` if the node has no agreed time.
    micros: Cell<Option<i64>>,
    is_used: Cell<bool>,
    /// Whether the running item has called `TIME`.
    is_shown: Cell<bool>,
}

impl Clock {
    /// Creates the clock of a batch.
    pub fn new(micros: Option<i64>) -> Self {
        let (is_used, is_shown) = Default::default();
        Clock { micros: micros.into(), is_used, is_shown }
    }

    /// Returns the time that follows `last`, if the node's time is `now`.
    pub fn after(last: i64, now: i64) -> i64 {
        if last.saturating_sub(now) <= LONGEST_WAIT { now.max(last) } else { now }
    }

    /// Returns the earliest time of the next batch, if this one has used its time.
    pub fn used(&self) -> Option<i64> {
        self.micros.get().filter(|_| self.is_used.get())
    }

    /// Moves the clock up to the time that an earlier batch has stored.
    pub(crate) fn resume(&self, stored: Option<i64>) {
        self.micros.set(self.micros.get().map(|now| Self::after(stored.unwrap_or(now), now)));
    }

    pub(crate) fn millis(&self) -> Option<i64> {
        self.is_used.set(true);
        self.micros.get().map(|micros| micros.div_euclid(1000))
    }

    /// Returns the microseconds within the millisecond, for `TIME`.
    pub(crate) fn show_micros(&self) -> i64 {
        self.is_shown.set(true);
        self.micros.get().unwrap_or(0).rem_euclid(1000)
    }

    /// Moves on after an item that has called `TIME`, since queues make ids of its reply.
    pub(crate) fn end_item(&self) {
        if self.is_shown.take() {
            self.micros.set(self.micros.get().map(|micros| micros.saturating_add(1)));
        }
    }
}

#[cfg(test)]
mod tests;
