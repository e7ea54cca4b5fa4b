//! The backoff between a coordinator's ballots.
//!
//! A ballot takes two round trips and four disk syncs. If that exceeded the retry timeout, every
//! ballot would be preempted by the next, and no view would ever be decided. So the timeout grows
//! with the round number, which restarts in each epoch.

use super::Timeouts;
use std::ops::Range;
use std::time::Duration;

/// Number of rounds before the backoff begins. Some rounds normally pass while a lease expires.
const PROMPT_ROUNDS: u32 = 8;

/// Number of ballot rounds between doublings of the retry timeout.
const ROUNDS_A_DOUBLING: u32 = 4;

/// Maximum number of times that the ballot retry timeout doubles.
const DOUBLINGS: u32 = 4;

impl Timeouts {
    /// Returns the retry timeout ([`drive`](Self::drive)) for a ballot of this round. Only the
    /// upper bound of the range grows, which also spreads out competing proposers.
    pub(super) fn drive_in(&self, round: u32) -> Range<Duration> {
        let doublings = round.saturating_sub(PROMPT_ROUNDS).div_ceil(ROUNDS_A_DOUBLING);
        self.drive.start..self.drive.end * (1 << doublings.min(DOUBLINGS))
    }

    /// Returns how long to withhold lease grants from the members that a proposed view removes:
    /// long enough for a grant to expire, and for the view to be proposed again.
    pub(super) fn withholding(&self, round: u32) -> Range<Duration> {
        let again = self.drive_in(round).end;
        let after = self.grant + again;
        after..after + again
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::Timer;
    use crate::coordinator::tests::*;

    #[test]
    fn the_wait_doubles_every_four_rounds_after_the_eighth_and_is_bounded() {
        let ends = [1, 8, 9, 12, 13, 21, 25, u32::MAX].map(|round| {
            let wait = Timeouts::default().drive_in(round);
            assert_eq!(wait.start.as_millis(), 100);
            wait.end.as_millis()
        });
        assert_eq!(ends, [200, 200, 400, 400, 800, 3200, 3200, 3200]);
    }

    #[test]
    fn a_voter_a_proposer_and_one_that_withholds_grants_all_wait_by_the_round() {
        let (mut this, millis) = (coordinator(0, &ALL), Duration::from_millis);
        this.hears(1, accept(ballot(12, 1), teaching(2, &ALL)));
        assert_eq!(this.timer(&Timer::Drive), Some(millis(100)..millis(400)));
        this.fires(Timer::Drive);
        assert_eq!(this.timer(&Timer::Drive), Some(millis(100)..millis(800)));
        this.hears(1, accept(ballot(14, 1), view(2, &[HEAD, MIDDLE])));
        assert_eq!(this.timer(&Timer::Drive), Some(millis(1100)..millis(1900)));
    }
}
