//! Models in which one member starts with a faulty disk, and their properties.

use super::{Config, CrashTargets, Features, Stored};
use crate::chain::access::{
    AnyActor, FIRST_EPOCH, ProofStore, SystemAccess, World, believed, members,
};
use crate::chain::invariants::{agreement, linearizable};
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, System};
use crate::claim::Claim;
use crate::history::{History, Recorder};
use chainring_model::chain::encoding::DIVERGED;
use chainring_model::chain::{ActorState, Key, Message, Row};
use chainring_model::store::Store;
use stateright::Property;
use stateright::actor::{Envelope, Id};

/// The initial fault of a member's disk.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Fault {
    /// The disk was rolled back, and lacks the one write that the others have committed.
    WentBack,
    /// The disk has a wrong value for key `y`, which the member's consistency audit may report at
    /// any time.
    Differs,
}

impl Config {
    /// Starts a member with a faulty disk, whose syncs may be delayed.
    pub(in crate::chain) fn faulty(self, member: usize, fault: Fault) -> Self {
        let stored = if fault == Fault::WentBack { Stored::Value } else { Stored::Values };
        let config = self.stored(stored).crashes(0, CrashTargets::Replica(member));
        Config { faulty_disk: Some((member, fault)), ..config }
    }

    /// Applies the configured fault to a replica's store, if this replica is the faulty one.
    pub(super) fn damage(&self, place: usize, store: &mut ProofStore) {
        if self.faulty_disk == Some((place, Fault::WentBack)) {
            store.delete(&Key::Data("x".into()));
            store.put(Key::Committed, Row::Committed { index: 0, keys: 0 });
        } else if self.faulty_disk == Some((place, Fault::Differs)) {
            store.put(Key::Data("y".into()), Row::Data { index: 3, value: "7".into() });
        }
    }

    /// Returns the message with which the consistency audit tells a member that its data has
    /// diverged.
    pub(super) fn finding(&self) -> Option<Envelope<Message>> {
        let (place, _) = self.faulty_disk.filter(|(_, fault)| *fault == Fault::Differs)?;
        let id = Id::from(place);
        Some(Envelope { src: id, dst: id, msg: Message::DataDiverged(FIRST_EPOCH) })
    }

    /// Removes the properties that a faulty disk violates, and adds those about detecting the
    /// fault.
    pub(in crate::chain) fn adjust_claims_for_faults<A: AnyActor>(
        &self,
        mut claims: Vec<Property<Checked<A, History>>>,
    ) -> Vec<Property<Checked<A, History>>>
    where
        History: Recorder<A::Msg>,
        Checked<A, History>: World<State = CheckedState<A, History>>,
    {
        match self.faulty_disk {
            // The invariants that compare disks are violated from the start.
            Some((_, Fault::WentBack)) => {
                let refused = Property::sometimes(
                    "an older copy is refused",
                    |_, state: &CheckedState<A, History>| has_stopped(&state.system),
                );
                return vec![linearizable(), refused];
            }
            Some((_, Fault::Differs)) => {
                claims.retain(|claim| claim.name != Claim::Agreement.name());
                claims.extend([agreement_after_finding(), resynced()]);
            }
            None => {}
        }
        claims.extend((self.features >= Features::LikeANode).then(only_older_copies_are_refused));
        claims
    }

    /// Returns whether the member with the faulty disk is still running.
    pub(in crate::chain) fn is_undetected(&self, system: &impl SystemAccess) -> bool {
        self.faulty_disk.is_some_and(|(place, _)| believed(system, Id::from(place)).is_some())
    }
}

/// Returns whether an actor has stopped by itself.
fn has_stopped<A: AnyActor>(system: &System<A, History>) -> bool {
    let mut states = system.actor_states.iter().zip(system.crashed.iter());
    states.any(|(state, crashed)| !crashed && matches!(A::state(state), ActorState::Stopped))
}

/// Checks that no replica mistakes a sound disk for a rolled-back one.
fn only_older_copies_are_refused<A: AnyActor>() -> Property<Checked<A, History>>
where
    History: Recorder<A::Msg>,
{
    Claim::OnlyOlderCopiesAreRefused
        .always(|_, state: &CheckedState<A, History>| !has_stopped(&state.system))
}

/// Returns whether a diverged member has been notified and no longer waits for its removal. Nothing
/// crashes in these models, so only the notification increments `started`.
fn has_begun_resync(system: &impl SystemAccess) -> bool {
    members(system).iter().any(|member| member.started > 1 && member.transfer != Some(DIVERGED))
}

/// Checks that a diverged member never rejoins with its old rows.
fn agreement_after_finding<W: World>() -> Property<W> {
    Claim::Agreement.always(|model: &W, state: &W::State| {
        !has_begun_resync(W::system(state)) || (agreement::<W>().condition)(model, state)
    })
}

fn resynced<W: World>() -> Property<W> {
    Property::sometimes("a member that differed is a member again", |_: &W, state: &W::State| {
        members(W::system(state))
            .iter()
            .any(|member| member.started > 1 && member.transfer.is_none())
    })
}
