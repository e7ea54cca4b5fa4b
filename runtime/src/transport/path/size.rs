//! How long a datagram may be on the path to a peer (after RFC 8899).
//!
//! Where a tunnel drops long datagrams, nothing tells their sender. So only a size is used that a
//! padded probe has shown to pass within the last [`VALID`], and else [`BASE`]. The first probe has
//! the full MTU; if that is too long, the search goes on by halves. A size is too long when
//! [`TRIES`] probes of it in a row were lost while a short one behind each was answered.

use std::time::{Duration, Instant};

/// What passes an IP MTU of 1280, with the headers of IPv6 and UDP.
pub(in crate::transport) const BASE: usize = 1232;
/// The search goes no lower: every IPv4 host takes this much.
const LEAST: usize = 512;
const TRIES: u8 = 5;
/// How often the size in use is probed again.
const CONFIRM: Duration = Duration::from_millis(200);
/// For how long a size above [`BASE`] is used after a probe of it was answered.
const VALID: Duration = Duration::from_millis(700);
/// After how long a path that was narrow is searched again.
const RAISE: Duration = Duration::from_secs(60);

/// Invariant: `good < bad <= mtu + 1`.
pub(super) struct Search {
    mtu: usize,
    /// The longest size that has passed, or is taken to.
    good: usize,
    /// When it last did.
    confirmed: Option<Instant>,
    /// The shortest size that does not pass.
    bad: usize,
    /// Which size was lost last, and how often in a row.
    lost: (usize, u8),
    /// What the last search found.
    found: Option<usize>,
    /// When the next search may begin.
    raise: Option<Instant>,
}

impl Search {
    pub fn new(mtu: usize) -> Self {
        let good = mtu.min(BASE);
        Search { mtu, good, confirmed: None, bad: mtu + 1, lost: (0, 0), found: None, raise: None }
    }

    /// The longest datagram to send.
    pub fn size(&self, now: Instant) -> usize {
        if self.is_confirmed(now, VALID) { self.good } else { self.good.min(BASE) }
    }

    /// The same, for a peer that answers no probes.
    pub fn unprobed(&self) -> usize {
        self.found.unwrap_or(self.mtu)
    }

    /// Whether a search has begun and not ended, or has yet to begin.
    pub fn is_open(&self) -> bool {
        self.mtu > BASE && self.found != Some(self.good)
    }

    /// The size to probe now, if any.
    pub fn candidate(&mut self, now: Instant) -> Option<usize> {
        if self.mtu <= BASE {
            return None;
        }
        if self.bad == self.good + 1 && self.raise.is_some_and(|at| now >= at) {
            (self.bad, self.raise) = (self.mtu + 1, Some(now + RAISE));
        }
        let is_in_doubt = self.good > BASE || self.bad <= self.mtu && self.good > LEAST;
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

    /// A probe of this size was answered.
    pub fn passed(&mut self, size: usize, now: Instant) {
        if (self.good..self.bad).contains(&size) {
            (self.good, self.confirmed) = (size, Some(now));
            self.lost.1 *= u8::from(self.lost.0 > size);
        }
    }

    /// A probe of this size was not answered, and a short one behind it was.
    pub fn was_lost(&mut self, size: usize) {
        self.lost = (size, if self.lost.0 == size { self.lost.1 + 1 } else { 1 });
        if self.lost.1 < TRIES {
            return;
        }
        self.lost.1 = 0;
        if size == self.good {
            (self.good, self.confirmed) = (if size > BASE { BASE } else { LEAST }, None);
        }
        if size > self.good {
            self.bad = size;
        }
    }

    /// The size that a search has just found, if it is not the one that was expected.
    pub fn news(&mut self, now: Instant) -> Option<usize> {
        let is_over = self.bad == self.good + 1 && (self.confirmed.is_some() || self.good == LEAST);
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

    /// Probes a path for some seconds, and returns what was news.
    fn probe(search: &mut Search, now: &mut Instant, passes: usize, seconds: u32) -> Vec<usize> {
        let mut news = Vec::new();
        for _ in 0..seconds * 100 {
            *now += Duration::from_millis(10);
            match search.candidate(*now) {
                Some(size) if size <= passes => search.passed(size, *now),
                Some(size) => search.was_lost(size),
                None => {}
            }
            news.extend(search.news(*now));
        }
        news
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
            assert_eq!((search.size(now), search.news(now)), (1400, None));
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
