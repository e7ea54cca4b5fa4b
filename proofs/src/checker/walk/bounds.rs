//! The bounds of a walk through a system of the user's.

use super::live::Live;
use crate::checker::state::Internable;

/// The timers with which a coordinator begins a view change.
const CHANGING: [&str; 2] = ["Suspect", "Drive"];

/// How many crashes and view changes a walk may still have.
pub(crate) struct Bounds<A: Internable> {
    pub crashes: u8,
    pub last_epoch: u64,
    /// Returns the epoch of the view that a coordinator's store has decided.
    pub decided: fn(&A::Storage) -> Option<u64>,
}

impl<A: Internable> Bounds<A> {
    fn epoch(&self, live: &Live<A>) -> u64 {
        live.newest_stores().flatten().filter_map(self.decided).max().unwrap_or(0)
    }

    /// Returns whether a timer of this kind may fire.
    pub(super) fn allow(&self, live: &Live<A>, kind: &str) -> bool {
        !CHANGING.contains(&kind) || self.epoch(live) < self.last_epoch
    }

    /// Returns whether a ballot that was under way has decided one view too many.
    pub(super) fn are_exceeded(&self, live: &Live<A>) -> bool {
        self.epoch(live) > self.last_epoch
    }
}
