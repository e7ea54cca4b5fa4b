//! Path MTU discovery, based on RFC 8899.
//!
//! A tunnel may drop large datagrams silently. So a size above [`BASE`] is used only if a padded
//! probe has confirmed it within [`VALID`]. The search tries the full MTU first, and then bisects.
//! A size is too large if [`TRIES`] consecutive probes were lost while the short probe after each
//! was answered.

use std::time::{Duration, Instant};

/// The UDP payload that fits IPv6's minimum MTU of 1280.
pub(in crate::transport) const BASE: usize = 1232;
/// Smallest datagram size that the MTU search considers. Every IPv4 host accepts this size.
const MIN_SIZE: usize = 512;
const TRIES: u8 = 5;
/// Interval at which the current datagram size is probed again, to check that it still gets
/// through.
const CONFIRM: Duration = Duration::from_millis(200);
/// How long a datagram size above [`BASE`] stays in use after a probe of that size was answered.
const VALID: Duration = Duration::from_millis(700);
/// Delay before a path with a reduced MTU is probed again to see whether its MTU has increased.
const RAISE: Duration = Duration::from_secs(60);

/// A binary search for the path MTU. Invariant: `good < bad <= mtu + 1`.
pub(super) struct Search {
    mtu: usize,
    /// The largest size that is known or assumed to get through.
    good: usize,
    /// When a probe of size `good` was last answered.
    confirmed: Option<Instant>,
    /// The smallest size that the path is known to drop.
    bad: usize,
    /// Size of the last lost probe, and its number of consecutive losses.
    lost: (usize, u8),
    /// The path MTU that the last completed search found.
    found: Option<usize>,
    /// When the next search for a larger MTU may begin.
    raise: Option<Instant>,
}

impl Search {
    pub fn new(mtu: usize) -> Self {
        let good = mtu.min(BASE);
        Search { mtu, good, confirmed: None, bad: mtu + 1, lost: (0, 0), found: None, raise: None }
    }

    /// Returns the current maximum datagram size, in bytes.
    pub fn size(&self, now: Instant) -> usize {
        if self.is_confirmed(now, VALID) { self.good } else { self.good.min(BASE) }
    }

    /// Returns the datagram size for a peer that answers no probes.
    pub fn unprobed(&self) -> usize {
        self.found.unwrap_or(self.mtu)
    }

    /// Returns whether a search is pending or in progress.
    pub fn is_open(&self) -> bool {
        self.mtu > BASE && self.found != Some(self.good)
    }

    /// Returns the size to probe now, if any.
    pub fn candidate(&mut self, now: Instant) -> Option<usize> {
        if self.mtu <= BASE {
            return None;
        }
        if self.bad == self.good + 1 && self.raise.is_some_and(|at| now >= at) {
            (self.bad, self.raise) = (self.mtu + 1, Some(now + RAISE));
        }
        let is_in_doubt = self.good > BASE || self.bad <= self.mtu && self.good > MIN_SIZE;
        if is_in_doubt && !self.is_confirmed(now, CONFIRM) {
            Some(self.good)
        } else if self.bad == self.good + 1 {
            None
        } else if self.bad > self.mtu {
            Some(self.mtu)
        } else {
            Some(self.good.midpoint(self.bad))
        }
    }

    /// Records that a probe of this size was answered.
    pub fn passed(&mut self, size: usize, now: Instant) {
        if (self.good..self.bad).contains(&size) {
            (self.good, self.confirmed) = (size, Some(now));
            self.lost.1 *= u8::from(self.lost.0 > size);
        }
    }

    /// Records that a probe of this size was lost, although the short control probe sent after it
    /// was answered.
    pub fn was_lost(&mut self, size: usize) {
        self.lost = (size, if self.lost.0 == size { self.lost.1 + 1 } else { 1 });
        if self.lost.1 < TRIES {
            return;
        }
        self.lost.1 = 0;
        if size == self.good {
            (self.good, self.confirmed) = (if size > BASE { BASE } else { MIN_SIZE }, None);
        }
        if size > self.good {
            self.bad = size;
        }
    }

    /// Returns the result of a search that has just finished, if the MTU has changed.
    pub fn take_change(&mut self, now: Instant) -> Option<usize> {
        let is_over =
            self.bad == self.good + 1 && (self.confirmed.is_some() || self.good == MIN_SIZE);
        if !is_over || self.found == Some(self.good) {
            return None;
        }
        let expected = self.unprobed();
        (self.found, self.raise) = (Some(self.good), Some(now + RAISE));
        (self.good != expected).then_some(self.good)
    }

    fn is_confirmed(&self, now: Instant, within: Duration) -> bool {
        self.confirmed.is_some_and(|at| now < at + within)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Probes a simulated path with MTU `passes`, and returns the MTU changes that the search
    /// reports.
    fn probe(search: &mut Search, now: &mut Instant, passes: usize, seconds: u32) -> Vec<usize> {
        let mut changes = Vec::new();
        for _ in 0..seconds * 100 {
            *now += Duration::from_millis(10);
            match search.candidate(*now) {
                Some(size) if size <= passes => search.passed(size, *now),
                Some(size) => search.was_lost(size),
                None => {}
            }
            changes.extend(search.take_change(*now));
        }
        changes
    }

    #[test]
    fn the_search_finds_what_passes_and_follows_changes() {
        for mtu in [1400, 16_384, 65_507] {
            for passes in [512, 548, 1231, 1232, 1233, 1252, 1392, 1399] {
                let (mut search, mut now) = (Search::new(mtu), Instant::now());
                assert_eq!(search.size(now), BASE);
                assert!(probe(&mut search, &mut now, mtu, 1).is_empty());
                assert_eq!((search.size(now), search.size(now + VALID)), (mtu, BASE));
                assert_eq!(probe(&mut search, &mut now, passes, 2), [passes]);
                assert!(probe(&mut search, &mut now, passes, 70).is_empty());
                assert_eq!((search.size(now), search.is_open()), (passes, false));
                assert_eq!(probe(&mut search, &mut now, mtu, 70), [mtu]);
                assert_eq!(search.size(now), mtu);
            }
        }
    }

    #[test]
    fn a_few_lost_probes_change_nothing() {
        let (mut search, mut now) = (Search::new(1400), Instant::now());
        for _ in 0..10 {
            now += CONFIRM;
            (1..TRIES).for_each(|_| search.was_lost(1400));
            search.passed(1400, now);
            assert_eq!((search.size(now), search.take_change(now)), (1400, None));
        }
    }

    #[test]
    fn a_small_mtu_is_not_probed() {
        let (mut search, now) = (Search::new(1200), Instant::now());
        assert_eq!(
            (search.size(now), search.candidate(now), search.is_open()),
            (1200, None, false)
        );
    }
}
