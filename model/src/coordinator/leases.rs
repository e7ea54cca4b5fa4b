//! A coordinator's handling of heartbeats and lease grants.

use super::{Coordinator, Key, Msg, Row, StateOf, Timer, View};
use crate::coordinator::msg::{Ask, Heartbeat, Install, Lease};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Records that a member is alive, and grants it a lease if that is safe. A late or duplicate
    /// heartbeat does neither.
    pub(super) fn on_heartbeat(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        Heartbeat { boot, n, epoch }: Heartbeat,
        out: &mut Out<Self>,
    ) {
        if epoch < state.decided.epoch() {
            if self.keeps(Rule::OldHeartbeatsAnswered) {
                let view = state.decided.clone();
                out.send(src, Msg::Install(Install { view }));
            }
        } else if epoch > state.decided.epoch() {
            let epoch = state.decided.epoch();
            self.broadcast(id, &state.decided, Msg::Ask(Ask { epoch }), out);
        }
        let known = state.heard.get(&src);
        if !state.decided.members().contains(&src) || known >= Some(&(boot, n)) {
            return;
        }
        let state = state.to_mut();
        let before = state.heard.insert(src, (boot, n)).map(|(boot, _)| boot);
        let was_suspected = state.suspects.remove(&src);
        state.reports.retain(|_, report| !V::is_urgent(report)); // no need to re-bootstrap
        let left_out = state.doubt.left_out.remove(&src);
        if left_out == Some(boot) {
            self.note_returned(state, src);
        }
        self.forgive(state, src);
        if was_suspected && before == Some(boot) || left_out == Some(boot) {
            self.doubt(state);
        } else {
            self.trust(state);
        }
        // Propose any change that the member's silence has held up. A ballot may have backed off
        // only because the coordinator on the member's node was down too.
        let is_open = state.proposal.is_some() || state.accepted.is_some();
        let was_silent = was_suspected || before.is_none();
        if was_silent && self.desired_view(state).is_some() || was_suspected && is_open {
            out.set_timer(Timer::Drive, self.timeouts.drive.clone());
        }
        self.repeat_accept(id, state, out);
        out.set_timer(
            Timer::Suspect(src),
            self.suspect(&state.decided, id, src, state.doubt.level),
        );
        if !state.decided.leased().contains(&src)
            || epoch > state.decided.epoch() && self.keeps(Rule::GrantsInView)
            || state.is_against(src, self.keeps(Rule::VoteEndsGrants))
            || self.may_be_replaced(state, epoch)
        {
            return;
        }
        if state.leases.insert(src, true) != Some(true) || self.keeps(Rule::GrantsTimed) {
            out.set_timer(Timer::Expire(src), self.grant());
        }
        out.send(src, Msg::Lease(Lease { boot, n }));
    }

    pub(super) fn grant(&self) -> Range<Duration> {
        self.timeouts.grant..self.timeouts.grant
    }
}

impl<V: View, S: Store<Key, Row<V>>> StateOf<V, S> {
    /// Returns whether this coordinator's grants to all members that `view` removes have expired.
    pub(super) fn may_leave_out(&self, view: &V) -> bool {
        let mut left_out = self.decided.leased().iter().filter(|id| !view.leased().contains(id));
        left_out.all(|member| self.leases.get(member) != Some(&true))
    }

    /// Returns whether this is the only coordinator, and `view` removes a member that it does not
    /// suspect. That member's heartbeats would renew its grant for ever.
    pub(super) fn removes_heard_member_alone(&self, view: &V) -> bool {
        let is_removed = |id: &Id| !view.leased().contains(id) && !self.suspects.contains(id);
        self.decided.coordinators().len() == 1 && self.decided.leased().iter().any(is_removed)
    }

    /// Returns whether a view that this coordinator has voted for, or was asked to vote for,
    /// removes the member. `has_voted_alone` is `false` only in a mutant, which then disregards the
    /// vote already cast.
    pub(super) fn is_against(&self, member: Id, has_voted_alone: bool) -> bool {
        let without = |view: &V| !view.leased().contains(&member);
        self.withheld.iter().any(without)
            || has_voted_alone && self.accepted.as_ref().is_some_and(|(_, view)| without(view))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::Timeouts;
    use crate::coordinator::tests::*;

    #[test]
    fn a_heartbeat_costs_one_grant_and_counts_once_and_of_members_alone() {
        let mut this = coordinator(0, &ALL);
        let grant = Msg::Lease(Lease { boot: 1, n: 1 });
        assert_eq!(this.hears(HEAD, heartbeat(1, 1)), [(HEAD, grant)]);
        assert!(this.ignores(NEWCOMER, heartbeat(1, 1)));
        let next = teaching(2, &ALL);
        this.hears(1, install(next.clone()));
        assert_eq!(this.hears(HEAD, heartbeat(1, 1)), [(HEAD, install(next))]);
    }

    #[test]
    fn a_grant_outlives_a_view_that_keeps_its_member() {
        let mut this = coordinator(0, &ALL);
        assert!(grants(&mut this, MIDDLE, 1));
        this.hears(1, install(view(2, &[HEAD, MIDDLE])));
        assert_eq!(this.hears(1, accept(ballot(1, 1), view(3, &[HEAD]))), []);
        this.fires(expire(MIDDLE));
        this.hears(1, accept(ballot(2, 1), view(3, &[HEAD])));
        assert!(known(&this).accepted.is_some());
    }

    /// Removal cancels the grant's expiry timer. If the grant were kept, it would never expire, and
    /// the member could not be removed again after rejoining.
    #[test]
    fn a_grant_is_forgotten_when_its_member_is_left_out() {
        let mut this = coordinator(0, &ALL);
        this.hears(1, install(view(2, &[HEAD, MIDDLE])));
        assert_eq!(this.timer(&expire(TAIL)), None);
        this.hears(1, install(view(4, &ALL)));
        this.hears(1, accept(ballot(1, 1), view(5, &[HEAD, MIDDLE])));
        assert!(known(&this).accepted.is_some());
    }

    #[test]
    fn grants_are_withheld_until_they_have_ended_and_a_proposer_could_ask_again() {
        let (mut this, timeouts) = (coordinator(0, &ALL), Timeouts::default());
        let asked = accept(ballot(1, 1), view(2, &[HEAD, MIDDLE]));
        this.hears(1, asked.clone());
        let wait = this.timer(&Timer::Drive).expect("the wait has an end");
        assert!(wait.start >= timeouts.grant + timeouts.drive.end);
        assert!(this.ignores(1, asked), "a duplicate does not put that end off");
    }

    #[test]
    fn grants_go_on_when_a_view_with_their_member_is_voted_for_or_decided() {
        for other in [accept(ballot(1, 2), teaching(2, &ALL)), install(teaching(2, &ALL))] {
            let mut this = coordinator(0, &ALL);
            this.hears(1, accept(ballot(1, 1), view(2, &[HEAD, MIDDLE])));
            assert!(!grants(&mut this, TAIL, 1));
            this.hears(2, other);
            assert!(grants(&mut this, TAIL, 2));
        }
    }

    #[test]
    fn a_wish_that_waited_behind_a_suspicion_is_proposed_when_the_suspect_is_heard() {
        let mut this = coordinator(0, &[HEAD]);
        this.fires(suspect(HEAD));
        this.hears(HEAD, heartbeat(1, 1));
        assert!(!drives(&this), "no wish has waited");
        this.fires(suspect(HEAD));
        assert_eq!(this.hears(NEWCOMER, JOIN), []);
        this.hears(HEAD, heartbeat(2, 1));
        assert!(drives(&this));
        this.cancel(&Timer::Drive);
        this.hears(HEAD, heartbeat(3, 1));
        assert!(!drives(&this), "further heartbeats do not put the proposal off");
    }
}
