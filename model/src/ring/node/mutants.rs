//! The wrong code that [mutants](crate::mechanism) of a ring's node run.
//! The intact protocol runs none of it.

use super::{Node, NodeState, forget_promises};
use crate::mechanism::{Keeps, Mechanism, Mechanisms, Rule};
use crate::ring::{Ballot, Key, RingActor, Row};
use crate::store::Store;
use stateright::actor::Out;

/// Forgets its promises in a crash.
pub(super) fn before_start<S: Store<Key, Row>, M: Mechanisms>(
    node: &Node<S, M>,
    store: &mut S,
    out: &mut Out<RingActor<S, M>>,
) {
    if !node.keeps(Mechanism::PromiseDurable) {
        forget_promises(store);
        out.save(store.clone());
    }
}

/// Reports that its fetch has ended while it still fetches.
pub(super) fn before_fetching<S: Store<Key, Row>, M: Mechanisms>(
    node: &Node<S, M>,
    state: &NodeState<S>,
    out: &mut Out<RingActor<S, M>>,
) {
    if !node.keeps(Mechanism::FetchThenVote) {
        node.report(state, out);
    }
}

/// Forgets its floor of ballots, so that the purge sets the floor instead of raising it.
pub(super) fn before_purging<S, M: Mechanisms>(node: &Node<S, M>, state: &mut NodeState<S>) {
    if !node.keeps(Rule::FloorRaised) {
        state.floors.ballot = Ballot::default();
    }
}
