//! Makes gateways that race for an absent key start from the same version.
//!
//! A replica shows an absent key at its own version floor, which purges of other keys raise. A
//! gateway takes the highest version that it is shown. Two gateways with different quorums can so
//! start far apart, and the loser cannot tell that distance from a purge of its own write: its
//! outcome is unknown. A promise fixes the replica's version of the key, so the highest of *all*
//! replicas is the same for both.
//!
//! While all promises show an absent key, a gateway therefore waits for the other replicas. If they
//! do not answer in time they are *late*, and no write waits for them. A replica is awaited again
//! once one of its promises arrives in time to count, or else after a second. So a dead or a
//! distant replica costs one short wait each second. Safety needs only the quorum.

use super::{Gateway, Pending, Phase, ProposerState};
use crate::kv::OpId;
use crate::mechanism::Mechanisms;
use crate::ring::place::position;
use crate::ring::{Actor, Ballot, Key, Row, Timer};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a gateway waits for further promises once it has a quorum. A node waits longer for a
/// replica that is as near as the quorum: see `shaping/patience.rs`.
pub(super) const WAIT: Duration = Duration::from_millis(1);

/// How long a replica stays late at most, in a gateway that has no piggybacked prepares to forget.
const LATE_FOR: Duration = Duration::from_secs(1);

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Returns the replicas whose promises an attempt still waits for, if a quorum has promised.
    pub(super) fn awaited(&self, state: &ProposerState<S>, id: OpId) -> Option<BTreeSet<Id>> {
        let Pending { key, phase: Phase::Preparing { promised, accepted, .. }, .. } =
            state.pending(&id)?
        else {
            return None;
        };
        let at = position(key);
        if !self.is_quorum(&state.view, at, |id| promised.contains(&id)) {
            return None;
        }
        if *accepted != Ballot::default() || !self.awaits_promises {
            return Some(BTreeSet::new());
        }
        let mut replicas = state.view.replicas(at);
        replicas.retain(|id| !promised.contains(id) && !state.late.contains(id));
        Some(replicas)
    }

    /// Marks the replicas that `first` awaits as late, and goes on with it and with the attempts
    /// that wait for no others. A step proposes for a key at most once, so a second attempt on a
    /// key waits for its own timer. So does one with scripts, whose times would otherwise add up to
    /// more than a step may take.
    pub(super) fn stop_awaiting(
        &self,
        first: OpId,
        state: &mut ProposerState<S>,
        replicas: BTreeSet<Id>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.has_nothing_to_forget() {
            out.set_timer(Timer::Forget, LATE_FOR..LATE_FOR);
        }
        state.late.extend(replicas);
        let lanes = state.lanes.iter().filter(|(_, slot)| !slot.pending.iter().any(has_scripts));
        let ids = lanes.map(|(lane, slot)| OpId { lane: *lane, seq: slot.seq, ..first });
        let mut keys = BTreeSet::new();
        let ready: Vec<_> = std::iter::once(first)
            .chain(ids)
            .filter(|id| self.awaited(state, *id).is_some_and(|it| it.is_empty()))
            .filter(|id| state.pending(id).is_some_and(|it| keys.insert(it.key.clone())))
            .collect();
        let mut singles = Out::new();
        for id in ready {
            self.end_preparing(state, id, &mut singles);
        }
        self.pack_accepts(state, singles, out, |_, msg| Some(msg));
    }
}

fn has_scripts(pending: &Pending) -> bool {
    pending.op.proposals().0.batch().is_some_and(|batch| !batch.shared.is_empty())
}

impl<S> ProposerState<S> {
    /// Returns whether [`Timer::Forget`] has no work, and so may not be set.
    pub(super) fn has_nothing_to_forget(&self) -> bool {
        self.kept.is_empty() && self.late.is_empty()
    }
}

#[cfg(test)]
mod tests;
