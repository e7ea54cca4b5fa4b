//! How long the write of an absent key waits for the replicas beyond its quorum.
//!
//! The gateway's own wait is short: see `ring/gateway/absent.rs`. A node extends it for a replica
//! that is about as near as the quorum, because a busy moment there would otherwise leave the
//! outcome of a race unknown. It stops doing so for a replica that is silent, or that keeps being
//! slow. To find that out, it measures one attempt at a time.

use super::link::{LONG, Network};
use crate::ring::Ballot;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest wait. A dead replica or a lost message costs it once.
const MAX_WAIT: Duration = Duration::from_millis(100);

/// A promise is slow if it follows the quorum by more than this.
const SLOW: Duration = Duration::from_millis(20);

/// The time that a replica's slow promises may cost in a row. No measurement takes longer.
const BUDGET: Duration = Duration::from_secs(1);

/// What a node has measured of each replica's promises.
#[derive(Debug, Default)]
pub(super) struct Patience(BTreeMap<Id, Measured>);

#[derive(Debug, Default)]
struct Measured {
    /// The attempt that is being measured, and when it had its quorum.
    attempt: Option<(Ballot, Duration)>,
    /// The earliest quorum that has waited for the replica since its last promise.
    silent_since: Option<Duration>,
    /// The delays of the slow promises since the last prompt one.
    cost: Duration,
}

impl Patience {
    /// Returns until when an attempt waits for the `missing` replicas. It has had its quorum
    /// `since` that time, over links with the round trip `to_quorum`.
    pub fn until(
        &mut self,
        ballot: Ballot,
        since: Duration,
        missing: impl Iterator<Item = Id>,
        to_quorum: Duration,
        network: &impl Network,
    ) -> Option<Duration> {
        // Jitter grows with the distance.
        let near = to_quorum + LONG.max(to_quorum / 4);
        let mut until = None;
        for replica in missing.filter(|id| network.round_trip([*id]) <= near) {
            let measured = self.0.entry(replica).or_default();
            if measured.attempt.is_none_or(|(_, began)| began + BUDGET < since) {
                measured.attempt = Some((ballot, since));
            }
            let silent_since = *measured.silent_since.get_or_insert(since);
            if measured.cost < BUDGET {
                until = until.max(Some(since.min(silent_since) + MAX_WAIT));
            }
        }
        until
    }

    /// Notes that a replica has promised these ballots.
    pub fn on_promises(
        &mut self,
        replica: Id,
        mut of: impl Iterator<Item = Ballot>,
        now: Duration,
    ) {
        let Some(measured) = self.0.get_mut(&replica) else { return };
        measured.silent_since = None;
        let answered = measured.attempt.take_if(|(ballot, _)| of.any(|it| it == *ballot));
        let Some((_, since)) = answered else { return };
        let delay = now.saturating_sub(since);
        measured.cost = if delay > SLOW { measured.cost + delay } else { Duration::ZERO };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shaping::link::tests::ms;

    fn ballot(n: u64) -> Ballot {
        Ballot { n, ..Ballot::default() }
    }

    /// Returns whether an attempt that has its quorum at `since` waits for replica 2.
    fn waits(this: &mut Patience, since: u64) -> bool {
        let until = this.until(ballot(since), ms(since), [2.into()].into_iter(), ms(0), &[0; 4]);
        until > Some(ms(since))
    }

    fn answers(this: &mut Patience, since: u64, delay: u64) {
        this.on_promises(2.into(), [ballot(since)].into_iter(), ms(since + delay));
    }

    #[test]
    fn only_a_replica_that_is_about_as_near_as_the_quorum_is_awaited() {
        for (quorum, other, is_near) in
            [(1, 6, true), (1, 7, false), (40, 50, true), (40, 51, false)]
        {
            let missing = [2, 3].map(Id::from).into_iter();
            let network = [0, 0, other, 900];
            let until = Patience::default().until(ballot(1), ms(0), missing, ms(quorum), &network);
            assert_eq!(until.is_some(), is_near, "{network:?}");
        }
    }

    #[test]
    fn a_replica_that_stays_slow_is_not_awaited_until_it_is_prompt_again() {
        let mut this = Patience::default();
        for since in [0, 500] {
            assert!(waits(&mut this, since) && waits(&mut this, since + 90));
            answers(&mut this, since + 90, 1);
            answers(&mut this, since, 500);
        }
        for (since, delay) in [(1000, 21), (1100, 20)] {
            assert!(!waits(&mut this, since));
            answers(&mut this, since, delay);
        }
        assert!(waits(&mut this, 1200));
    }

    #[test]
    fn a_silent_replica_costs_one_wait_until_it_promises_again() {
        let mut this = Patience::default();
        assert_eq!(
            [0, 99, 100, 5000].map(|since| waits(&mut this, since)),
            [true, true, false, false]
        );
        answers(&mut this, 7, 5000);
        assert!(waits(&mut this, 6000));
        let missing = [2.into()].into_iter();
        assert_eq!(this.until(ballot(1), ms(5990), missing, ms(0), &[0; 4]), Some(ms(6090)));
    }

    #[test]
    fn a_lost_promise_ends_its_measurement() {
        let mut this = Patience::default();
        for (since, measured) in [(5, 5), (1005, 5), (1006, 1006)] {
            waits(&mut this, since);
            assert_eq!(this.0[&2.into()].attempt, Some((ballot(measured), ms(measured))));
        }
    }
}
