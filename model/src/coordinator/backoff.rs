//! The backoff between a coordinator's ballots.
//!
//! A ballot takes two round trips and four disk syncs. If that exceeded the retry timeout, every
//! ballot would be preempted by the next, and no view would ever be decided. So the timeout grows
//! with the round number, which restarts in each epoch.
//!
//! It also grows while no majority runs. When that returns, a heartbeat or report starts a ballot
//! soon, but an acceptor that has just started votes only once its lease grants have expired. So
//! the proposer repeats its `Accept`, which preempts nothing, instead of waiting for a new ballot.
//!
//! A `Prepare` is not repeated. Its promise could overtake the first heartbeat from the same node,
//! and the proposer would remove the member that has just returned.

use super::msg::Accept;
use super::{Coordinator, Key, Msg, Proposal, Row, StateOf, Timeouts, View};
use crate::mechanism::Mechanisms;
use crate::store::Store;
use stateright::actor::{Id, Out};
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

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Sends the `Accept` of a ballot that has backed off to those that have not voted for it.
    /// Members' heartbeats set the pace.
    pub(super) fn repeat_accept(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        let Some(Proposal { ballot, view: Some(view), votes, .. }) = &state.proposal else {
            return;
        };
        if ballot.round <= PROMPT_ROUNDS || state.promised != Some(*ballot) {
            return;
        }
        // Otherwise this coordinator's own grants would end only when a voter begins a ballot.
        if !votes.is_empty() {
            state.withheld.insert(view.clone());
        }
        let lacks_vote = |other: &&Id| **other != id && !votes.contains(other);
        let accept = Msg::Accept(Accept { ballot: *ballot, view: view.clone() });
        out.broadcast(state.decided.coordinators().iter().filter(lacks_vote), &accept);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::View as Chain;
    use crate::coordinator::msg::{Accepted, Promise};
    use crate::coordinator::tests::*;
    use crate::coordinator::{MsgOf, Timer};

    /// Returns a coordinator whose ballots to remove the tail were unanswered up to this round.
    fn alone_until(round: u32) -> One {
        let mut this = coordinator(0, &ALL);
        this.fires(suspect(TAIL));
        while known(&this).promised < Some(ballot(round, 0)) {
            this.fires(Timer::Drive);
        }
        this
    }

    /// Delivers the head's heartbeat `n`, and returns what is sent to coordinators.
    fn repeats(this: &mut One, n: u64) -> Vec<(usize, MsgOf<Chain>)> {
        this.hears(HEAD, heartbeat(n, 1)).into_iter().filter(|(to, _)| *to != HEAD).collect()
    }

    fn promise(round: u32) -> MsgOf<Chain> {
        Msg::Promise(Promise { epoch: 2, ballot: ballot(round, 0), accepted: None })
    }

    #[test]
    fn only_the_accept_of_a_current_ballot_that_has_backed_off_is_repeated() {
        let mut this = alone_until(8);
        this.hears(1, promise(8));
        assert_eq!(repeats(&mut this, 1), []);
        let mut this = alone_until(9);
        assert_eq!(repeats(&mut this, 1), []);
        this.hears(1, promise(9));
        assert_eq!(repeats(&mut this, 2).len(), 2);
        this.hears(1, prepare(ballot(10, 1), view(1, &ALL)));
        assert_eq!(repeats(&mut this, 3), []);
    }

    #[test]
    fn a_ballot_that_has_backed_off_removes_a_live_member_without_a_further_one() {
        let mut this = alone_until(9);
        this.hears(1, promise(9));
        let removal = known(&this).proposal.clone().unwrap().view.unwrap();
        let asked = accept(ballot(9, 0), removal.clone());
        assert_eq!(repeats(&mut this, 1), to_others(asked.clone()));
        assert!(grants(&mut this, TAIL, 1), "nobody has voted");
        this.hears(1, Msg::Accepted(Accepted { epoch: 2, ballot: ballot(9, 0) }));
        assert_eq!(repeats(&mut this, 2), [(2, asked)]);
        assert!(!grants(&mut this, TAIL, 2));
        this.fires(expire(TAIL));
        assert_eq!(known(&this).decided, removal);
    }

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
