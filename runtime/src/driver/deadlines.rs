//! A priority queue of timer deadlines.
//!
//! Nearly every timer is cancelled long before it is due, so removal is lazy: a cancelled entry
//! stays in the heap until it reaches the top, or until most entries are cancelled.

use hashbrown::HashMap;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::hash::Hash;
use std::ops::Range;
use std::time::Duration;

/// A timer's deadline, and a sequence number that breaks ties.
type Deadline = (Duration, u64);

/// How far cancelled entries may outnumber active ones before the heap is purged.
const CANCELLED: usize = 256;

/// The active timers. Invariants: `heap` contains each entry of `indexed` exactly once, and neither
/// the top of `heap` nor any entry of `early` is a cancelled timer.
pub(super) struct Deadlines<K> {
    /// The deadline of each active timer.
    indexed: HashMap<K, Deadline>,
    /// The active timers, and some cancelled ones.
    heap: BinaryHeap<Queued<K>>,
    /// The few timers that may fire before their deadline, each with the earliest time at which it
    /// may fire.
    early: Vec<(Deadline, K)>,
    set_so_far: u64,
}

/// A heap entry, ordered in reverse so that the earliest deadline is on top.
struct Queued<K> {
    index: Deadline,
    key: K,
    /// When the timer was set, and when it was first due.
    set: Range<Duration>,
}

impl<K: Clone + Eq + Hash> Deadlines<K> {
    pub fn new() -> Self {
        let (indexed, heap) = (HashMap::new(), BinaryHeap::new());
        Self { indexed, heap, early: Vec::new(), set_so_far: 0 }
    }

    /// Sets a timer at the start of `set` for its end, replacing any with the same key.
    pub fn set(&mut self, key: K, set: Range<Duration>) {
        self.insert(key, set.end, set);
    }

    /// Postpones due timers to the times that `until` returns, up to the first that has to fire.
    pub fn postpone(
        &mut self,
        now: Duration,
        mut until: impl FnMut(&K, Range<Duration>) -> Option<Duration>,
    ) {
        while let Some(Queued { key, set, .. }) = self.heap.peek().filter(|it| it.index.0 <= now)
            && let Some(due) = until(key, set.clone()).filter(|due| *due > now)
        {
            self.insert(key.clone(), due, set.clone());
        }
    }

    fn insert(&mut self, key: K, due: Duration, set: Range<Duration>) {
        self.early.retain(|(_, early)| *early != key);
        let index = (due, self.set_so_far);
        self.set_so_far += 1;
        let before = self.indexed.insert(key.clone(), index);
        self.heap.push(Queued { index, key, set });
        if let Some(before) = before {
            self.clean_up(before);
        }
    }

    /// Sets a timer that is due at `due`, but may fire as early as `from`.
    pub fn set_early(&mut self, key: K, from: Duration, due: Duration) {
        let index = (from, self.set_so_far);
        self.set(key.clone(), from..due);
        self.early.push((index, key));
    }

    pub fn cancel(&mut self, key: &K) {
        if let Some(index) = self.indexed.remove(key) {
            self.early.retain(|(_, early)| early != key);
            self.clean_up(index);
        }
    }

    pub fn clear(&mut self) {
        self.indexed.clear();
        self.heap.clear();
        self.early.clear();
    }

    /// Returns the active timers with their deadlines, earliest first.
    pub fn iter(&self) -> impl Iterator<Item = (Duration, &K)> {
        let mut heap: Vec<_> = self.indexed.iter().map(|(key, index)| (*index, key)).collect();
        heap.sort_unstable_by_key(|(index, _)| *index);
        heap.into_iter().map(|((due, _), key)| (due, key))
    }

    /// Returns the earliest deadline.
    pub fn next(&self) -> Option<Duration> {
        self.heap.peek().map(|first| first.index.0)
    }

    /// Returns the sequence number that the next timer will get. `take_due` uses it to skip timers
    /// that are set after this call.
    pub fn mark(&self) -> u64 {
        self.set_so_far
    }

    /// Removes the earliest due timer, or else one that may fire early. Timers set after `mark` are
    /// skipped, so that zero-delay timers cannot prolong an iteration forever.
    pub fn take_due(&mut self, now: Duration, mark: u64) -> Option<K> {
        let is_ready = |(from, age): &Deadline| *from <= now && *age < mark;
        // Checking the top of the heap is enough: a timer set after `mark` is never due before
        // `now`, so it sorts after every older timer that is due.
        let first = self.heap.peek().filter(|alarm| is_ready(&alarm.index));
        let early = || self.early.iter().find(|(index, _)| is_ready(index));
        let key = first.map(|alarm| &alarm.key).or_else(|| early().map(|(_, key)| key))?.clone();
        self.cancel(&key);
        Some(key)
    }

    /// Cleans up the heap after this entry was cancelled or replaced.
    fn clean_up(&mut self, index: Deadline) {
        if self.heap.len() > 2 * self.indexed.len() + CANCELLED {
            self.heap.retain(|alarm| alarm.is_set(&self.indexed));
        } else if self.heap.peek().is_some_and(|first| first.index == index) {
            self.clear_front();
        }
    }

    /// Pops cancelled entries until the top is active.
    fn clear_front(&mut self) {
        while self.heap.peek().is_some_and(|first| !first.is_set(&self.indexed)) {
            self.heap.pop();
        }
    }
}

impl<K: Eq + Hash> Queued<K> {
    fn is_set(&self, indexed: &HashMap<K, Deadline>) -> bool {
        indexed.get(&self.key) == Some(&self.index)
    }
}

impl<K> Ord for Queued<K> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.index.cmp(&self.index)
    }
}

impl<K> PartialOrd for Queued<K> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<K> PartialEq for Queued<K> {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index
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
        table.set("b", at(0)..at(20));
        table.set("a", at(0)..at(30));
        table.set("c", at(0)..at(20));
        table.set("a", at(0)..at(10));
        table.set("d", at(0)..at(40));
        table.cancel(&"c");
        table.cancel(&"never set");
        assert_eq!(table.next(), Some(at(10)));
        let mark = table.mark();
        assert_eq!(table.take_due(at(9), mark), None);
        assert_eq!(table.take_due(at(30), mark), Some("a"));
        assert_eq!(table.take_due(at(30), mark), Some("b"));
        assert_eq!(table.take_due(at(30), mark), None);
        assert_eq!(table.next(), Some(at(40)));
        assert!(table.indexed.len() == 1 && table.heap.len() == 1);
    }

    #[test]
    fn what_is_set_during_a_turn_waits_for_the_next() {
        let mut table = Deadlines::new();
        table.set("a", at(0)..at(10));
        table.set("b", at(0)..at(10));
        let mark = table.mark();
        assert_eq!(table.take_due(at(10), mark), Some("a"));
        table.set("a", at(0)..at(10));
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
        table.set("d", at(0)..at(20));
        table.set("b", at(0)..at(40));
        table.cancel(&"c");
        let mark = table.mark();
        assert_eq!((table.next(), table.take_due(at(9), mark)), (Some(at(20)), None));
        assert_eq!(table.take_due(at(20), mark), Some("d"));
        assert_eq!(table.take_due(at(20), mark), Some("a"));
        table.set_early("a", at(20), at(50));
        assert_eq!(table.take_due(at(20), mark), None);
        assert_eq!(table.take_due(at(40), mark), Some("b"));
        assert_eq!(table.take_due(at(50), table.mark()), Some("a"));
        assert!(table.indexed.is_empty() && table.heap.is_empty() && table.early.is_empty());
    }

    #[test]
    fn a_postponed_timer_lets_others_pass_and_remembers_its_first_deadline() {
        let mut table = Deadlines::new();
        table.set("a", at(5)..at(10));
        table.set("b", at(5)..at(20));
        let until = |key: &&str, set: Range<Duration>| (*key == "a").then(|| set.end + at(20));
        for (now, fired) in [(20, Some("b")), (29, None), (30, Some("a"))] {
            table.postpone(at(now), until);
            assert_eq!(table.take_due(at(now), table.mark()), fired);
        }
    }

    #[test]
    fn cancelled_alarms_do_not_pile_up() {
        let mut table = Deadlines::new();
        table.set(0, at(0)..at(5));
        for key in 1..10_000 {
            table.set(key, at(0)..at(10 + key % 7));
            table.cancel(&key);
            table.set(0, at(0)..at(5));
        }
        assert!(table.heap.len() <= CANCELLED + 3);
        assert_eq!(table.iter().collect::<Vec<_>>(), [(at(5), &0)]);
        assert_eq!(table.take_due(at(99), table.mark()), Some(0));
        assert_eq!((table.next(), table.heap.len()), (None, 0));
    }
}
