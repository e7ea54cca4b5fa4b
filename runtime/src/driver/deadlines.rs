//! A priority queue of timer deadlines.
//!
//! Nearly every timer is cancelled long before it is due, so removal is lazy: a cancelled entry
//! stays until it reaches the front, or most entries are cancelled.

use hashbrown::HashMap;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::hash::Hash;
use std::time::Duration;

/// A timer's deadline, and a sequence number that breaks ties.
type Place = (Duration, u64);

/// How far cancelled entries may outnumber active ones before the heap is purged.
const CANCELLED: usize = 256;

/// The active timers. Invariants: `alarms` has each entry of `places` exactly once, its top is
/// active, and so is every timer in `early`.
pub(super) struct Deadlines<K> {
    /// The deadline of each active timer.
    places: HashMap<K, Place>,
    /// The active timers, and some cancelled ones.
    alarms: BinaryHeap<Queued<K>>,
    /// The few timers that may fire before their deadline, each with its earliest time.
    early: Vec<(Place, K)>,
    set_so_far: u64,
}

/// A heap entry, ordered in reverse so that the earliest deadline is on top.
struct Queued<K> {
    place: Place,
    key: K,
}

impl<K: Clone + Eq + Hash> Deadlines<K> {
    pub fn new() -> Self {
        let (places, alarms) = (HashMap::new(), BinaryHeap::new());
        Self { places, alarms, early: Vec::new(), set_so_far: 0 }
    }

    /// Sets a timer, replacing any with the same key.
    pub fn set(&mut self, key: K, due: Duration) {
        self.early.retain(|(_, early)| *early != key);
        let place = (due, self.set_so_far);
        self.set_so_far += 1;
        let before = self.places.insert(key.clone(), place);
        self.alarms.push(Queued { place, key });
        if let Some(before) = before {
            self.leave(before);
        }
    }

    /// Sets a timer that is due at `due`, but may fire as early as `from`.
    pub fn set_early(&mut self, key: K, from: Duration, due: Duration) {
        let place = (from, self.set_so_far);
        self.set(key.clone(), due);
        self.early.push((place, key));
    }

    pub fn cancel(&mut self, key: &K) {
        if let Some(place) = self.places.remove(key) {
            self.early.retain(|(_, early)| early != key);
            self.leave(place);
        }
    }

    pub fn clear(&mut self) {
        self.places.clear();
        self.alarms.clear();
        self.early.clear();
    }

    /// Returns the active timers with their deadlines, earliest first.
    pub fn iter(&self) -> impl Iterator<Item = (Duration, &K)> {
        let mut alarms: Vec<_> = self.places.iter().map(|(key, place)| (*place, key)).collect();
        alarms.sort_unstable_by_key(|(place, _)| *place);
        alarms.into_iter().map(|((due, _), key)| (due, key))
    }

    /// Returns the earliest deadline.
    pub fn next(&self) -> Option<Duration> {
        self.alarms.peek().map(|first| first.place.0)
    }

    /// Returns the next sequence number, which separates existing timers from later ones.
    pub fn mark(&self) -> u64 {
        self.set_so_far
    }

    /// Removes the earliest due timer, or else one that may fire early. Timers set after `mark` are
    /// skipped, so that zero-delay timers cannot prolong an iteration forever.
    pub fn take_due(&mut self, now: Duration, mark: u64) -> Option<K> {
        let is_ready = |(from, age): &Place| *from <= now && *age < mark;
        // Checking the top is enough: a timer set after `mark` is never due before `now`, so it
        // sorts after every older due one.
        let first = self.alarms.peek().filter(|alarm| is_ready(&alarm.place));
        let early = || self.early.iter().find(|(place, _)| is_ready(place));
        let key = first.map(|alarm| &alarm.key).or_else(|| early().map(|(_, key)| key))?.clone();
        self.cancel(&key);
        Some(key)
    }

    /// Cleans up the heap after this entry was cancelled or replaced.
    fn leave(&mut self, place: Place) {
        if self.alarms.len() > 2 * self.places.len() + CANCELLED {
            self.alarms.retain(|alarm| alarm.is_set(&self.places));
        } else if self.alarms.peek().is_some_and(|first| first.place == place) {
            self.clear_front();
        }
    }

    /// Pops cancelled entries until the top is active.
    fn clear_front(&mut self) {
        while self.alarms.peek().is_some_and(|first| !first.is_set(&self.places)) {
            self.alarms.pop();
        }
    }
}

impl<K: Eq + Hash> Queued<K> {
    fn is_set(&self, places: &HashMap<K, Place>) -> bool {
        places.get(&self.key) == Some(&self.place)
    }
}

impl<K> Ord for Queued<K> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.place.cmp(&self.place)
    }
}

impl<K> PartialOrd for Queued<K> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<K> PartialEq for Queued<K> {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place
    }
}

impl<K> Eq for Queued<K> {}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn the_earliest_comes_first_and_only_once() {
        let mut table = Deadlines::new();
        table.set("b", at(20));
        table.set("a", at(30));
        table.set("c", at(20));
        table.set("a", at(10));
        table.set("d", at(40));
        table.cancel(&"c");
        table.cancel(&"never set");
        assert_eq!(table.next(), Some(at(10)));
        let mark = table.mark();
        assert_eq!(table.take_due(at(9), mark), None);
        assert_eq!(table.take_due(at(30), mark), Some("a"));
        assert_eq!(table.take_due(at(30), mark), Some("b"));
        assert_eq!(table.take_due(at(30), mark), None);
        assert_eq!(table.next(), Some(at(40)));
        assert!(table.places.len() == 1 && table.alarms.len() == 1);
    }

    #[test]
    fn what_is_set_during_a_turn_waits_for_the_next() {
        let mut table = Deadlines::new();
        table.set("a", at(10));
        table.set("b", at(10));
        let mark = table.mark();
        assert_eq!(table.take_due(at(10), mark), Some("a"));
        table.set("a", at(10));
        assert_eq!(table.take_due(at(10), mark), Some("b"));
        assert_eq!(table.take_due(at(10), mark), None);
        assert_eq!(table.take_due(at(10), table.mark()), Some("a"));
    }

    #[test]
    fn what_may_come_early_comes_behind_what_is_due() {
        let mut table = Deadlines::new();
        table.set_early("a", at(10), at(30));
        table.set_early("b", at(10), at(30));
        table.set_early("c", at(10), at(30));
        table.set("d", at(20));
        table.set("b", at(40));
        table.cancel(&"c");
        let mark = table.mark();
        assert_eq!((table.next(), table.take_due(at(9), mark)), (Some(at(20)), None));
        assert_eq!(table.take_due(at(20), mark), Some("d"));
        assert_eq!(table.take_due(at(20), mark), Some("a"));
        table.set_early("a", at(20), at(50));
        assert_eq!(table.take_due(at(20), mark), None);
        assert_eq!(table.take_due(at(40), mark), Some("b"));
        assert_eq!(table.take_due(at(50), table.mark()), Some("a"));
        assert!(table.places.is_empty() && table.alarms.is_empty() && table.early.is_empty());
    }

    #[test]
    fn cancelled_alarms_do_not_pile_up() {
        let mut table = Deadlines::new();
        table.set(0, at(5));
        for key in 1..10_000 {
            table.set(key, at(10 + key % 7));
            table.cancel(&key);
            table.set(0, at(5));
        }
        assert!(table.alarms.len() <= CANCELLED + 3);
        assert_eq!(table.iter().collect::<Vec<_>>(), [(at(5), &0)]);
        assert_eq!(table.take_due(at(99), table.mark()), Some(0));
        assert_eq!((table.next(), table.alarms.len()), (None, 0));
    }
}
