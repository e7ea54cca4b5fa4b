//! The wrong code that [mutants](crate::mechanism) of a listing run.
//! The intact protocol runs none of it.

use crate::ring::View;
use stateright::actor::Id;

/// Takes the answer of one replica for that of a quorum.
pub(super) fn has_any_replica(view: &View, at: u64, has: impl Fn(Id) -> bool) -> bool {
    view.old_replicas(at).into_iter().any(has)
}

/// Ignores the new replicas of a joint view.
pub(super) fn is_majority_of_old_ring(view: &View, at: u64, holders: &[Id]) -> bool {
    holders.len() * 2 > view.old_replicas(at).len()
}
