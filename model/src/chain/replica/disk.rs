//! Keeps a replica with a slow disk out of its chain.
//!
//! A member whose syncs outlast the suspicion timeout is removed. Outside the view it syncs nothing
//! and looks healthy, so it would rejoin and stall the chain again. A removed replica therefore
//! times a few syncs first, and repeats that until all are fast. Meanwhile it asks to join only a
//! chain that lacks copies, for which a slow member is better than none.

use super::{Replica, State};
use crate::chain::wire::PARTIAL_FAILURES;
use crate::chain::{Actor, Key, Message, Report, Row};
use crate::coordinator;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// Number of consecutive syncs that must be fast.
const FAST_SYNCS: u32 = 10;

/// Number of heartbeat intervals between a slow sync and the next attempt, in which the node's
/// other actors have the disk to themselves.
const REST: u32 = 40;

/// What a removed replica has found out about its disk. Times count heartbeat intervals.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(crate) struct DiskCheck {
    phase: Phase,
    /// Whether a sync has been slow, and no attempt has succeeded since.
    is_slow: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
enum Phase {
    #[default]
    Passed,
    /// A `DiskProbe` has waited for the disk for this time, and `fast` earlier ones were fast.
    Syncing { fast: u32, waited: u32 },
    /// The next attempt begins after this time.
    Resting(u32),
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Begins to time syncs, when a view has removed this replica.
    pub(super) fn check_disk(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        let is_syncing = matches!(state.disk.phase, Phase::Syncing { .. });
        if state.level >= PARTIAL_FAILURES && !is_syncing && self.keeps(Rule::DiskChecked) {
            Self::sync(id, state, 0, out);
        }
    }

    /// Handles the end of a timed sync.
    pub(super) fn on_disk_probe(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Phase::Syncing { fast, waited } = state.disk.phase else { return };
        let state = state.to_mut();
        if waited == self.slow_sync() {
            state.disk.phase = Phase::Resting(REST);
        } else if fast + 1 < FAST_SYNCS {
            Self::sync(id, state, fast + 1, out);
        } else {
            state.disk = DiskCheck::default();
        }
    }

    /// Asks the coordinators to admit this replica, once in each heartbeat interval.
    pub(super) fn ask_to_join(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        let DiskCheck { phase, is_slow } = &mut state.disk;
        match phase {
            Phase::Passed => {
                let join = Message::Views(coordinator::Msg::Report(Report::Join));
                return out.broadcast(&state.view.coordinators, &join);
            }
            Phase::Syncing { waited, .. } => {
                *waited = self.slow_sync().min(*waited + 1);
                *is_slow |= *waited == self.slow_sync();
            }
            Phase::Resting(0) => Self::sync(id, state, 0, out),
            Phase::Resting(left) => *left -= 1,
        }
        if self.keeps(Rule::NeededJoins) {
            out.broadcast(&state.view.coordinators, &Message::JoinIfNeeded(state.view.epoch));
        }
    }

    /// Writes a row again, and sends a message that waits for its sync.
    fn sync(id: Id, state: &mut State<S>, fast: u32, out: &mut Out<Actor<S, M>>) {
        state.disk.phase = Phase::Syncing { fast, waited: 0 };
        state.store.put(Key::Started, Row::Incarnation(state.lease.boot));
        out.save(state.store.clone());
        out.send(id, Message::DiskProbe);
    }

    /// Returns the number of heartbeat intervals after which a sync may get a member suspected.
    fn slow_sync(&self) -> u32 {
        let coordinator::Timeouts { suspect, heartbeat, .. } = &self.timeouts.views;
        suspect.start.div_duration_f32(heartbeat.end) as u32
    }
}

impl<S> State<S> {
    /// Returns whether this replica stays out of its view because it has found its disk too slow.
    pub fn has_slow_disk(&self, id: Id) -> bool {
        self.disk.is_slow && !self.view.chain.contains(&id) && self.view.learner() != Some(id)
    }
}

#[cfg(test)]
mod tests;
