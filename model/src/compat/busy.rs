//! The filter with which the nodes of 0.1.10 kept heartbeats from a sole coordinator.

use crate::busy::{Policy, Rule};
use crate::chain::{ChainState, Msg, Report};
use crate::coordinator;
use stateright::actor::Id;

impl Policy {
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
