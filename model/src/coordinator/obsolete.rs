//! Rules for when a message can never again affect a coordinator. Only the checker uses them.

use super::{Ballot, Coordinator, Key, Msg, MsgOf, Row, StateOf, View};
use crate::coordinator::msg::{Accept, Accepted, Install, Prepare, Promise};
use crate::mechanism::Mechanisms;
use crate::prune::Prune;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::Id;

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Returns whether a message can never affect this coordinator. This assumes that its epoch and
    /// its promised ballot never decrease.
    pub(crate) fn is_obsolete(&self, state: &StateOf<V, S>, msg: &MsgOf<V>) -> bool {
        let next = state.decided.epoch() + 1;
        let lasting = self.keeps(Rule::PromiseSaved);
        let below = |ballot: &Ballot| lasting && Some(*ballot) < state.promised;
        // A proposer never returns to an abandoned ballot.
        let pursued =
            |ballot: &Ballot| state.proposal.as_ref().filter(|proposal| proposal.ballot == *ballot);
        let foreign = |ballot: &Ballot| {
            lasting && Some(*ballot) <= state.promised && pursued(ballot).is_none()
        };
        match msg {
            Msg::Install(Install { view }) => view.epoch() < next,
            Msg::Prepare(Prepare { decided, ballot }) => {
                decided.epoch() + 1 == next && lasting && Some(*ballot) <= state.promised
            }
            Msg::Promise(Promise { epoch, ballot, .. }) => {
                *epoch < next
                    || *epoch == next
                        && (below(ballot)
                            || foreign(ballot)
                            || lasting
                                && pursued(ballot).is_some_and(|proposal| proposal.view.is_some()))
            }
            Msg::Accept(Accept { ballot, view }) => {
                view.epoch() == next
                    && (below(ballot)
                        || state.accepted.as_ref().is_some_and(|(voted, _)| voted >= ballot))
            }
            Msg::Accepted(Accepted { epoch, ballot }) => {
                *epoch < next || *epoch == next && foreign(ballot)
            }
            Msg::Unheard(unheard) => unheard.epoch < state.decided.epoch(),
            Msg::Lease(_) => true,
            Msg::Heartbeat(_) | Msg::Ask(_) | Msg::Report(_) => false,
        }
    }
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Prune for Coordinator<V, S, M> {
    fn is_obsolete(&self, _: Id, state: &Self::State, _: Id, msg: &Self::Msg) -> bool {
        state.as_ref().is_some_and(|state| Coordinator::is_obsolete(self, state, msg))
    }
}
