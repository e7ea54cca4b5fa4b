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
//! once it answers the newest operation of a request slot. So a dead replica costs one wait, and a
//! distant one at most [`WAIT`] for each new key. Safety needs only the quorum.

use super::{Gateway, Pending, Phase, ProposerState};
use crate::kv::OpId;
use crate::mechanism::Mechanisms;
use crate::ring::place::position;
use crate::ring::{Actor, Ballot, Key, Row};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a gateway waits for further promises once it has a quorum. A node waits longer for a
/// replica that is as near as the quorum: see `shaping/patience.rs`.
pub(super) const WAIT: Duration = Duration::from_millis(1);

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

    /// Marks replicas as late, and goes on with all attempts that wait for no others.
    pub(super) fn stop_awaiting(
        &self,
        gateway: Id,
        state: &mut ProposerState<S>,
        replicas: BTreeSet<Id>,
        out: &mut Out<Actor<S, M>>,
    ) {
        state.late.extend(replicas);
        let ids = state.lanes.iter().map(|(lane, slot)| state.op_id(gateway, *lane, slot.seq));
        let ready = ids.filter(|id| self.awaited(state, *id).is_some_and(|it| it.is_empty()));
        let mut singles = Out::new();
        for id in Vec::from_iter(ready) {
            self.end_preparing(state, id, &mut singles);
        }
        self.pack_accepts(state, singles, out, |_, msg| Some(msg));
    }
}

/// Awaits a late replica again if its promise is for the newest operation of a request slot.
pub(super) fn note_promise<S: Clone>(state: &mut Cow<'_, ProposerState<S>>, replica: Id, id: OpId) {
    if state.late.contains(&replica) && state.is_newest(&id) {
        state.to_mut().late.remove(&replica);
    }
}

#[cfg(test)]
mod tests;
