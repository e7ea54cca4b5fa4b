//! Paces a ring's batches, so that those of different keys are sent in groups.
//!
//! In each round, a group's messages share datagrams and a replica saves them with one sync. Only a
//! few groups are in flight at a time, and batches that become ready meanwhile form the next. A
//! lone command is thus sent at once. A group counts as in flight until its first batch finishes,
//! or for [`TIMEOUT`], so that keys without a quorum do not hold up the others.

use chainring_model::kv::Key;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of groups of batches in flight.
const GROUPS: usize = 2;

const TIMEOUT: Duration = Duration::from_millis(10);

/// The keys whose batches are waiting to be sent, and the groups of batches in flight. A group is
/// identified by its send time.
#[derive(Default)]
pub(super) struct Pace {
    pub(super) ready: Vec<Key>,
    /// Send times of the groups in flight, oldest first.
    in_flight: Vec<Instant>,
}

impl Pace {
    /// Takes the keys to send now as one group; none if too many groups are in flight.
    pub(super) fn next_group(&mut self, now: Instant) -> Vec<Key> {
        self.in_flight.retain(|left| now < *left + TIMEOUT);
        if self.ready.is_empty() || self.in_flight.len() >= GROUPS {
            return Vec::new();
        }
        self.in_flight.push(now);
        std::mem::take(&mut self.ready)
    }

    /// Stops counting a group as in flight, because one of its batches has finished.
    pub(super) fn end(&mut self, group: Instant) {
        self.in_flight.retain(|left| *left != group);
    }

    /// Returns the latest time at which the waiting keys are sent, if there are any.
    pub(super) fn due(&self) -> Option<Instant> {
        self.in_flight.first().filter(|_| !self.ready.is_empty()).map(|left| *left + TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_wait_for_a_batch_to_end_but_not_for_long() {
        let (mut pace, start) = (Pace::default(), Instant::now());
        let at = |micros| start + Duration::from_micros(micros);
        let add = |pace: &mut Pace, now| {
            pace.ready.push("k".into());
            pace.next_group(now).len()
        };
        assert_eq!([1, 2, 3, 4].map(|micros| add(&mut pace, at(micros))), [1, 1, 0, 0]);
        pace.end(at(2));
        assert_eq!((add(&mut pace, at(5)), pace.due()), (3, None));
        assert_eq!((add(&mut pace, at(6)), pace.due()), (0, Some(at(1) + TIMEOUT)));
        assert_eq!(pace.next_group(at(1) + TIMEOUT).len(), 1);
    }
}
