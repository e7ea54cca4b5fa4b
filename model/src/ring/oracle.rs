//! The oracle: a stand-in for the coordinators, in models.
//!
//! It decides views in one place and never fails, so that models of the ring need not contain a
//! consensus as well. When it decides, and what, is arbitrary within a predefined list of views: a
//! suspicion may be wrong at any time. What it guarantees is what the coordinators guarantee: one
//! view per epoch, permitted successions only, and a switch to the new ring only after every new
//! replica has reported a finished fetch in the current epoch.

use super::node::install;
use super::{Actor, Key, Message, Report, Ring, Row, Timer, View};
use crate::coordinator;
use crate::coordinator::msg::Ask;
use crate::mechanism::{Intact, Mechanisms};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out, model_timeout};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// An actor that decides views from a predefined list. Its state is an [`OracleState`].
#[derive(Clone, Debug)]
pub struct Oracle<M = Intact> {
    /// The view that everyone begins with.
    pub view: View,
    /// The old and the new ring of each view that may be decided, in order. Some may be skipped.
    pub plan: Vec<(Ring, Ring)>,
    /// The nodes and gateways that views are announced to.
    pub told: Vec<Id>,
    /// The oracle's enabled protocol mechanisms. A mutant disables one of them.
    pub mechanisms: M,
}

/// The state of an oracle.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct OracleState {
    /// The newest view.
    pub view: View,
    /// The number of views in `Oracle::plan` that have been decided or skipped.
    pub planned: usize,
    /// The new replicas that have finished fetching their data in the newest view.
    pub reported: BTreeSet<Id>,
}

impl<M: Mechanisms> Oracle<M> {
    pub(super) fn on_start<S: Store<Key, Row>>(&self, out: &mut Out<Actor<S, M>>) -> OracleState {
        let view = self.view.clone();
        let state = OracleState { view, planned: 0, reported: BTreeSet::new() };
        self.set_timers(&state, out);
        state
    }

    pub(super) fn on_msg<S: Store<Key, Row>>(
        &self,
        state: &mut Cow<'_, OracleState>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        match msg {
            Message::Views(coordinator::Msg::Report(Report::Stabilized { epoch }))
                if epoch == state.view.epoch
                    && !state.reported.contains(&src)
                    && state.view.newcomers().contains(&src) =>
            {
                state.to_mut().reported.insert(src);
                self.set_timers(state, out);
            }
            Message::Views(coordinator::Msg::Ask(Ask { epoch })) if epoch < state.view.epoch => {
                out.send(src, install(&state.view));
            }
            // The message is stale, or is not meant for an oracle.
            _ => {}
        }
    }

    pub(super) fn on_timeout<S: Store<Key, Row>>(
        &self,
        state: &mut Cow<'_, OracleState>,
        timer: &Timer,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Timer::Decide(index) = timer else { return };
        let index = usize::from(*index);
        let Some(view) = self.permitted(state, index) else { return };
        let state = state.to_mut();
        *state = OracleState { view, planned: index + 1, reported: BTreeSet::new() };
        out.broadcast(&self.told, &install(&state.view));
        for over in 0..=index {
            out.cancel_timer(Timer::Decide(over as u8));
        }
        self.set_timers(state, out);
    }

    /// Returns the view at `index` in `self.plan`, if it may be decided now.
    fn permitted(&self, state: &OracleState, index: usize) -> Option<View> {
        if index < state.planned {
            return None;
        }
        let (old, new) = self.plan.get(index)?.clone();
        let view =
            View::joint(state.view.epoch + 1, old, new).decided_by(state.view.coordinators.clone());
        let reported = state.view.newcomers().is_subset(&state.reported)
            || !self.mechanisms.keeps(Rule::ReportsAwaited);
        view.may_follow(&state.view, reported, false).then_some(view)
    }

    /// Sets a timer for each view that may be decided now, so that the checker tries each.
    fn set_timers<S: Store<Key, Row>>(&self, state: &OracleState, out: &mut Out<Actor<S, M>>) {
        for index in 0..self.plan.len() {
            if self.permitted(state, index).is_some() {
                out.set_timer(Timer::Decide(index as u8), model_timeout());
            } else {
                out.cancel_timer(Timer::Decide(index as u8));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MapStore;
    use crate::tests::Solo;

    type Running = Solo<Actor<MapStore<Key, Row>>>;

    fn ring(node: usize) -> Ring {
        Ring::of([Id::from(node)])
    }

    /// Starts an oracle with three possible views: moving the data from node 0 to node 1, finishing
    /// the move, and cancelling it.
    fn started() -> Running {
        let plan = [(0, 1), (1, 1), (0, 0)].map(|(old, new)| (ring(old), ring(new))).to_vec();
        let view = View::stable(1, ring(0));
        let oracle = Oracle { view, plan, told: Vec::new(), mechanisms: Intact };
        Solo::start(Actor::Oracle(oracle), 9, MapStore::default())
    }

    /// Returns the indexes of the views that the oracle may decide next.
    fn offered(oracle: &Running) -> Vec<u8> {
        (0..3).filter(|index| oracle.timer(&Timer::Decide(*index)).is_some()).collect()
    }

    fn report(epoch: u64) -> Message {
        Message::Views(coordinator::Msg::Report(Report::Stabilized { epoch }))
    }

    #[test]
    fn a_new_ring_is_decided_alone_when_its_newcomers_have_reported_in_this_epoch() {
        let mut oracle = started();
        oracle.fires(Timer::Decide(0));
        assert_eq!(offered(&oracle), [2]);
        assert!(oracle.ignores(1, report(1)), "that epoch is over");
        assert!(oracle.ignores(0, report(2)), "node 0 is no newcomer");
        oracle.hears(1, report(2));
        assert_eq!(offered(&oracle), [1, 2]);
        oracle.fires(Timer::Decide(1));
        assert!(offered(&oracle).is_empty(), "the way back is closed");
    }

    #[test]
    fn an_oracle_tells_its_view_to_actors_that_lag() {
        let ask = |epoch| Message::Views(coordinator::Msg::Ask(Ask { epoch }));
        let mut oracle = started();
        assert!(oracle.ignores(0, ask(1)));
        oracle.fires(Timer::Decide(0));
        assert_eq!(oracle.hears(0, ask(1)), [(0, install(&View::joint(2, ring(0), ring(1))))]);
    }
}
