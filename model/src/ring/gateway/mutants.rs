//! Deliberately faulty code for [mutants](crate::mechanism) of a ring's gateway. The real protocol
//! never runs it.

use super::{Gateway, PiggybackedPrepare};
use crate::kv::{self, Value};
use crate::mechanism::Mechanisms;
use crate::ring::{Ballot, Content, Key, Row, View};
use crate::store::Store;
use stateright::actor::Id;
use std::collections::BTreeMap;

/// Answers a read with the highest vote of a quorum, whether or not the quorum agrees.
pub(super) fn highest_vote<S: Store<Key, Row>, M: Mechanisms>(
    gateway: &Gateway<S, M>,
    view: &View,
    at: u64,
    votes: &BTreeMap<Id, (Ballot, bool, Option<Value>)>,
) -> Option<Option<Value>> {
    let highest = votes.values().max_by_key(|(ballot, ..)| *ballot);
    let answered = gateway.is_quorum(view, at, |id| votes.contains_key(&id));
    highest.filter(|_| answered).map(|(.., value)| value.clone())
}

/// Ignores the old replicas of a joint view.
pub(super) fn is_quorum_of_new_ring(view: &View, at: u64, has: impl Fn(Id) -> bool) -> bool {
    View::stable(view.epoch, view.new.clone()).is_quorum(at, has)
}

/// Uses a key's piggybacked promise without removing it, so that its ballot is used twice.
pub(super) fn reuse_rider(
    kept: &BTreeMap<kv::Key, PiggybackedPrepare>,
    key: &kv::Key,
) -> Option<PiggybackedPrepare> {
    kept.get(key).cloned()
}

/// Counts a piggybacked prepare as promised as soon as it is sent.
pub(super) fn promised_without_quorum(rider: Ballot, content: &Content) -> PiggybackedPrepare {
    PiggybackedPrepare::Promised(rider, content.clone())
}
