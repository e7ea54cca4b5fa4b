//! The pages of a state transfer that are on their way.
//!
//! A newcomer repeats its request until the page arrives, and each request would build the page
//! again. So the source's node drops requests for a page that it has sent, until that is overdue. A
//! request for a later page acknowledges the earlier ones.
//!
//! The *window* is how many bytes are worth having under way. It grows while pages are acknowledged
//! within two round trips, and shrinks otherwise. So pages fill a long link, and form no long queue
//! at a narrow link or a slow disk.

use super::link::Link;
use std::collections::VecDeque;
use std::time::Duration;

/// The smallest window, which one full page fills: 256 KiB.
const MIN_WINDOW: usize = 262_144;

/// The most that the window grows by: 8 MiB.
const MAX_GROWTH: usize = 8_388_608;

/// The time for reading and saving a page, which is no sign of a queue.
const WORK: Duration = Duration::from_millis(10);

/// The longest wait that a page's size earns it.
const MAX_TRANSFER: Duration = Duration::from_secs(5);

/// The longest wait that slow or lost pages earn the next one.
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// The unacknowledged pages of one sequence. `P` is the position at which a page starts.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Pages<P> {
    /// Each page's position, its size and when it was sent, in ascending order.
    sent: VecDeque<(P, usize, Duration)>,
    /// When a page was last acknowledged.
    progressed: Duration,
    /// Twice the time that the last page took, or was awaited in vain.
    backoff: Duration,
    /// By how much the window exceeds [`MIN_WINDOW`].
    growth: usize,
}

impl<P: Ord> Pages<P> {
    /// Records a page, which replaces those from its position on.
    pub fn on_send(&mut self, position: P, bytes: usize, now: Duration) {
        self.sent.retain(|page| page.0 < position);
        self.sent.push_back((position, bytes, now));
    }

    /// Records a request for the page at `position`, and returns whether to answer it.
    pub fn on_request(&mut self, position: &P, link: Link, now: Duration) -> bool {
        let Some((_, bytes, sent)) = self.sent.front() else { return true };
        let waited = now.saturating_sub(self.progressed.max(*sent));
        let expected = link.answer_time(2) + link.transfer_time(*bytes).min(MAX_TRANSFER);
        let arrived = self.sent.partition_point(|page| page.0 < *position);
        if arrived == 0 && waited < expected.max(self.backoff) {
            return false;
        }
        (self.progressed, self.backoff) = (now, MAX_BACKOFF.min(waited * 2));
        for (_, bytes, sent) in self.sent.drain(..arrived) {
            self.growth = match now < sent + link.round_trip * 2 + WORK {
                true => MAX_GROWTH.min(self.growth + bytes),
                false => self.growth.saturating_sub(bytes / 2),
            };
        }
        if arrived == 0 {
            self.growth = 0;
        } else if self.sent.front().is_some_and(|page| page.0 == *position) {
            return false;
        }
        self.sent.clear();
        true
    }

    /// Returns whether the window has room for another page.
    pub fn has_room(&self) -> bool {
        self.sent.iter().map(|page| page.1).sum::<usize>() < MIN_WINDOW + self.growth
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shaping::link::tests::{link, ms};

    fn sent(count: u32, bytes: usize) -> Pages<u32> {
        let mut pages = Pages::default();
        (0..count).for_each(|page| pages.on_send(page * 2, bytes, ms(100)));
        pages
    }

    #[test]
    fn a_page_is_sent_again_only_when_it_is_overdue_and_then_ever_later() {
        for (bytes, waits) in [(20_000, &[300, 600, 1200, 2000][..]), (MAX_GROWTH, &[5280])] {
            let (mut this, mut now) = (Pages { growth: 1, ..Pages::default() }, ms(0));
            for wait in waits {
                assert!(this.on_request(&0, link(120), now));
                this.on_send(0, bytes, now + ms(7));
                now += ms(7 + wait);
                assert!(!this.on_request(&0, link(120), now - ms(1)));
                assert!(this.on_request(&0, link(120), now) && this.growth == 0);
            }
        }
    }

    #[test]
    fn a_request_acknowledges_earlier_pages_and_is_answered_unless_its_own_follows() {
        let answers = [0, 1, 2, 4, 6].map(|page| sent(3, 0).on_request(&page, link(30), ms(110)));
        assert_eq!(answers, [false, true, false, false, true]);
        let mut this = sent(3, 0);
        let answers = [110, 209, 210].map(|now| this.on_request(&2, link(30), ms(now)));
        assert_eq!(answers, [false, false, true]);
    }

    #[test]
    fn the_window_grows_with_prompt_pages_and_shrinks_with_late_ones() {
        for (growth, now, after) in [(50, 169, 70), (50, 170, 40), (MAX_GROWTH, 169, MAX_GROWTH)] {
            let mut this = Pages { growth, ..sent(3, 10) };
            this.on_request(&4, link(30), ms(now));
            assert_eq!(this.growth, after);
        }
        let mut full = sent(2, MIN_WINDOW / 2);
        assert!(!full.has_room() && Pages { growth: 1, ..full.clone() }.has_room());
        full.on_send(2, 1, ms(0));
        assert!(full.has_room());
    }
}
