//! Deliberately faulty code for [mutants](crate::mechanism) of a ring's node. The real protocol
//! never runs it.

use super::{AcceptorState, Node, forget_promises};
use crate::mechanism::Mechanisms;
use crate::ring::{Actor, Ballot, Key, Row};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::Out;

/// Makes a mutant forget its promises when it restarts.
pub(super) fn before_start<S: Store<Key, Row>, M: Mechanisms>(
    node: &Node<S, M>,
    store: &mut S,
    out: &mut Out<Actor<S, M>>,
) {
    if !node.keeps(Rule::PromiseDurable) {
        forget_promises(store);
        out.save(store.clone());
    }
}

/// Makes a mutant report its fetch as complete while it is still fetching.
pub(super) fn before_fetching<S: Store<Key, Row>, M: Mechanisms>(
    node: &Node<S, M>,
    state: &AcceptorState<S>,
    out: &mut Out<Actor<S, M>>,
) {
    if !node.keeps(Rule::FetchThenVote) {
        node.report(state, out);
    }
}

/// Makes a mutant forget the highest purged ballot, so that the next purge can lower it.
pub(super) fn before_purging<S, M: Mechanisms>(node: &Node<S, M>, state: &mut AcceptorState<S>) {
    if !node.keeps(Rule::FloorRaised) {
        state.floors.ballot = Ballot::default();
    }
}
