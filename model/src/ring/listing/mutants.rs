//! Deliberately faulty code for [mutants](crate::mechanism) of key listings. The real protocol
//! never runs it.

use crate::ring::View;
use stateright::actor::Id;

/// Treats a single replica's answer as a quorum.
pub(super) fn has_any_replica(view: &View, at: u64, has: impl Fn(Id) -> bool) -> bool {
    view.old_replicas(at).into_iter().any(has)
}

/// Ignores the new replicas of a joint view.
pub(super) fn is_majority_of_old_ring(view: &View, at: u64, holders: &[Id]) -> bool {
    holders.len() * 2 > view.old_replicas(at).len()
}
