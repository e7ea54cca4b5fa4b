//! Translates between the released fields of [`Setup`] and what their values mean.
//!
//! `Setup` cannot take a new field, so some values of its fields stand for later options.

use super::{Mortal, Reached, Setup};

/// The number of `crashes` of a random walk.
const UNBOUNDED: u8 = u8::MAX;

/// The number of `coordinators` of a walk with three coordinators and a standby.
const WITH_STANDBY: usize = 4;

/// The options that a [`Setup`] encodes.
pub(in crate::ring) struct Decoded {
    /// Neither crashes nor timers are bounded: the system is for random walks.
    pub is_walk: bool,
    /// Every disk is slow for the whole run.
    pub all_disks_slow: bool,
    /// The last coordinator begins as a standby. An operator asks to replace one coordinator in
    /// each of the first epochs.
    pub has_standby: bool,
    /// The view of the plan in which clients list keys, counted from 1; 0 is the view before them.
    pub listed_view: u64,
    /// The operator force-removes nodes in the second view, once a newcomer has fetched.
    pub removes_during_move: bool,
}

impl Setup {
    pub(in crate::ring) fn decoded(&self) -> Decoded {
        let is_walk = self.crashes == UNBOUNDED;
        let all_crash = matches!(self.mortal, Mortal::All | Mortal::Whole);
        Decoded {
            is_walk,
            all_disks_slow: is_walk || self.syncs && all_crash,
            has_standby: is_walk && self.plan.is_empty() && self.coordinators == WITH_STANDBY,
            listed_view: if self.plan.is_empty() { 0 } else { self.views },
            removes_during_move: self.reform && self.reached.contains(&Reached::Fetched),
        }
    }

    /// Makes this a system for random walks, in which these actors crash any number of times.
    pub(in crate::ring) fn unbounded(self, targets: Mortal, has_standby: bool) -> Self {
        let coordinators = if has_standby { WITH_STANDBY } else { self.coordinators };
        Setup { coordinators, ..self.crashes(UNBOUNDED, targets) }
    }
}
