//! The rules for busy nodes, on the released types of a chain.

use super::chain::without_store;
use crate::busy::{Heard, Policy, Rule};
use crate::chain::{ChainState, Msg, Report, Timer};
use crate::coordinator;
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

impl Policy {
    /// Works like [`Self::postpone_chain_timer`].
    pub fn postpone_in_chain<S>(
        &self,
        heard: &Heard,
        state: &ChainState<S>,
        timer: Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        self.postpone_chain_timer(heard, &without_store(state), timer, set)
    }

    /// Returns whether a message is the heartbeat of a member that a sole coordinator removes for a
    /// cut link. The coordinator grants that member nothing, so the message need not be dropped.
    pub fn ignores<S>(&self, state: &ChainState<S>, src: Id, msg: &Msg) -> bool {
        let (ChainState::Coordinator(state), Msg::Views(coordinator::Msg::Heartbeat(_))) =
            (state, msg)
        else {
            return false;
        };
        let proposed = state.proposal.as_ref().and_then(|proposal| proposal.view.as_ref());
        state.decided.coordinators.len() == 1
            && proposed.is_some_and(|view| !view.chain.contains(&src))
            && state.reports.values().any(|report| matches!(report, Report::Silent { .. }))
            && self.keeps(Rule::ReportedIsIgnored)
    }
}
