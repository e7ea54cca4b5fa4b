//! Encodes extra options as sentinel values in the public fields of [`Setup`], and decodes them.
//!
//! Sentinel values are needed because adding a field to `Setup` would break its public API.

use super::{Mortal, Reached, Setup};

/// The sentinel value of `Setup::crashes` that selects a random walk with unlimited crashes.
const UNBOUNDED: u8 = u8::MAX;

/// The value of `Setup::coordinators` that, in a random walk, means three coordinators and a
/// standby.
pub(crate) const WITH_STANDBY: usize = 4;

/// The sole entry of `Setup::gives_up` in a bounded model whose last coordinator is a standby.
const STANDBY: usize = usize::MAX;

/// The sentinel value of `Setup::floored` that selects slow clients.
const SLOW_CLIENTS: usize = usize::MAX;

/// The options that a [`Setup`] encodes.
pub(in crate::ring) struct Decoded {
    /// Whether the setup is for random walks, with no bound on crashes or timers.
    pub is_walk: bool,
    /// Whether every actor's disk syncs may be delayed, throughout the execution.
    pub all_disks_slow: bool,
    /// Whether the last coordinator starts as a standby. If so, an operator asks to replace one
    /// coordinator in each of the first four epochs of a walk, or the first one in any epoch of a
    /// bounded model.
    pub has_standby: bool,
    /// The view in which clients list keys: 0 for the initial view, or `n` for the `n`th view in
    /// `Setup::plan`.
    pub listed_view: u64,
    /// Whether the operator force-removes nodes in the second view, after a joining replica has
    /// fetched data.
    pub removes_during_move: bool,
    /// Whether messages between a client and its gateway may be delayed.
    pub slow_clients: bool,
}

impl Setup {
    pub(in crate::ring) fn decoded(&self) -> Decoded {
        let is_walk = self.crashes == UNBOUNDED;
        let all_crash = matches!(self.mortal, Mortal::All | Mortal::Whole);
        Decoded {
            is_walk,
            all_disks_slow: is_walk || self.syncs && all_crash,
            has_standby: is_walk && self.plan.is_empty() && self.coordinators == WITH_STANDBY
                || self.gives_up == [STANDBY],
            listed_view: if self.plan.is_empty() { 0 } else { self.views },
            removes_during_move: self.reform && self.reached.contains(&Reached::Fetched),
            slow_clients: self.floored == Some(SLOW_CLIENTS),
        }
    }

    /// Adds a standby to a bounded model, which an operator asks to replace the first coordinator.
    pub(in crate::ring) fn with_standby(self) -> Self {
        Setup { coordinators: self.coordinators + 1, ..self.gives_up([STANDBY]) }
    }

    /// Lets the network delay the messages between a client and its gateway.
    pub(in crate::ring) fn slow_clients(self) -> Self {
        Setup { floored: Some(SLOW_CLIENTS), ..self }
    }

    /// Makes this a system for random walks, in which these actors crash any number of times.
    pub(in crate::ring) fn unbounded(self, targets: Mortal, has_standby: bool) -> Self {
        let coordinators = if has_standby { WITH_STANDBY } else { self.coordinators };
        Setup { coordinators, ..self.crashes(UNBOUNDED, targets) }
    }
}
