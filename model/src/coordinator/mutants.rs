//! The wrong code that [mutants](crate::mechanism) of a coordinator run.
//! The intact protocol runs none of it.

use super::msg::{Accepted, Promise};
use super::{Ballot, Coordinator, Key, Msg, Row, View};
use crate::mechanism::Mechanisms;
use crate::store::Store;
use stateright::actor::{Id, Out};

/// Promises in an epoch that is decided, as if it had never voted there.
pub(super) fn promise_again<V: View, S: Store<Key, Row<V>>, M: Mechanisms>(
    proposer: Id,
    epoch: u64,
    ballot: Ballot,
    out: &mut Out<Coordinator<V, S, M>>,
) {
    out.send(proposer, Msg::Promise(Promise { epoch, ballot, accepted: None }));
}

/// Votes in an epoch that is decided.
pub(super) fn vote_again<V: View, S: Store<Key, Row<V>>, M: Mechanisms>(
    proposer: Id,
    epoch: u64,
    ballot: Ballot,
    out: &mut Out<Coordinator<V, S, M>>,
) {
    out.send(proposer, Msg::Accepted(Accepted { epoch, ballot }));
}
