//! Lets the batches of different keys leave in groups.
//!
//! The messages of a group share datagrams, and a replica saves them with one sync, in each round.
//! Only a few groups are under way at a time, and what becomes ready meanwhile forms the next one.
//! So a lone command leaves at once. A group counts until the first of its batches ends, or for
//! [`PATIENCE`], so that keys without a quorum do not hold up the others.

use chainring_model::kv::Key;
use std::time::Duration;
use tokio::time::Instant;

/// How many groups are under way at the most.
const GROUPS: usize = 2;

const PATIENCE: Duration = Duration::from_millis(10);

/// The keys that wait for a group. A group is named by the moment when it left.
#[derive(Default)]
pub(super) struct Pace {
    pub(super) ready: Vec<Key>,
    /// The oldest first.
    under_way: Vec<Instant>,
}

impl Pace {
    /// The keys that leave now, as a group.
    pub(super) fn next_group(&mut self, now: Instant) -> Vec<Key> {
        self.under_way.retain(|left| now < *left + PATIENCE);
        if self.ready.is_empty() || self.under_way.len() >= GROUPS {
            return Vec::new();
        }
        self.under_way.push(now);
        std::mem::take(&mut self.ready)
    }

    /// A batch of this group has ended.
    pub(super) fn end(&mut self, group: Instant) {
        self.under_way.retain(|left| *left != group);
    }

    /// When the keys that wait leave at the latest, if there are any.
    pub(super) fn due(&self) -> Option<Instant> {
        self.under_way.first().filter(|_| !self.ready.is_empty()).map(|left| *left + PATIENCE)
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
        assert_eq!((add(&mut pace, at(6)), pace.due()), (0, Some(at(1) + PATIENCE)));
        assert_eq!(pace.next_group(at(1) + PATIENCE).len(), 1);
    }
}
