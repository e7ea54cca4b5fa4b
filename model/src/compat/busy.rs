//! The rules for busy nodes, on their released types.

use super::chain::without_store;
use crate::busy::policy::BusyPolicy;
use crate::busy::{Heard, Observation, Rule, Sender};
use crate::chain::{ChainState, Msg, Report, Timer};
use crate::coordinator;
use crate::extension::Extension;
use crate::ring;
use crate::rule::Rules;
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// A node's rules for sending and heeding busy messages.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The node's replica, in whose name it sends the messages.
    pub own: Id,
    /// The time without progress after which a node counts as hung.
    pub bound: Duration,
    /// The disabled rule, if this is a mutant.
    pub without: Option<Rule>,
}

impl From<&Policy> for BusyPolicy {
    fn from(&Policy { own, bound, without }: &Policy) -> Self {
        BusyPolicy { own, bound, rules: Rules::lacking(without) }
    }
}

impl Policy {
    /// Returns the message to send, if any, when a piece of work has lasted for `elapsed`.
    pub fn message(&self, elapsed: Duration) -> Option<Extension> {
        BusyPolicy::from(self).message(elapsed)
    }

    /// Returns the time before which a timer of a ring's actor must not fire.
    pub fn postpone_in_ring(
        &self,
        heard: &Heard,
        timer: ring::Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        BusyPolicy::from(self).postpone_in_ring(heard, timer, set)
    }

    /// Returns the time before which a timer of a chain's actor must not fire.
    pub fn postpone_in_chain<S>(
        &self,
        heard: &Heard,
        state: &ChainState<S>,
        timer: Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        BusyPolicy::from(self).postpone_chain_timer(heard, &without_store(state), timer, set)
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
            && self.without != Some(Rule::ReportedIsIgnored)
    }
}

impl Sender {
    /// Works like [`Self::on_observation`].
    pub fn observe(&mut self, policy: &Policy, seen: Observation) -> Option<Extension> {
        self.on_observation(&policy.into(), seen)
    }

    /// Works like [`Self::hears_no_peer`].
    pub fn is_deaf(&self, policy: &Policy, lease: Duration) -> bool {
        self.hears_no_peer(&policy.into(), lease)
    }

    /// Works like [`Self::tells_peer`].
    pub fn tells(policy: &Policy, silence: Duration) -> bool {
        Sender::tells_peer(&policy.into(), silence)
    }
}
