//! Deliberate bugs for [mutants](crate::mechanism) of a coordinator. The correct protocol runs none
//! of this code.

use super::msg::{Accepted, Promise};
use super::{Ballot, Coordinator, Key, Msg, Row, View};
use crate::mechanism::Mechanisms;
use crate::store::Store;
use stateright::actor::{Id, Out};

/// Injects a bug: the acceptor sends a promise for an already decided epoch, as if it had never
/// voted in that epoch.
pub(super) fn promise_again<V: View, S: Store<Key, Row<V>>, M: Mechanisms>(
    proposer: Id,
    epoch: u64,
    ballot: Ballot,
    out: &mut Out<Coordinator<V, S, M>>,
) {
    out.send(proposer, Msg::Promise(Promise { epoch, ballot, accepted: None }));
}

/// Injects a bug: the acceptor votes in an already decided epoch.
pub(super) fn vote_again<V: View, S: Store<Key, Row<V>>, M: Mechanisms>(
    proposer: Id,
    epoch: u64,
    ballot: Ballot,
    out: &mut Out<Coordinator<V, S, M>>,
) {
    out.send(proposer, Msg::Accepted(Accepted { epoch, ballot }));
}
