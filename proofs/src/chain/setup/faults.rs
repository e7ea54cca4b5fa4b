//! Models that begin with a faulty disk at one member, and what is claimed of them.

use super::Setup;
use crate::chain::invariants::{agreement, linearizable};
use crate::chain::world::{
    ChainModel, FIRST_EPOCH, ProofActor, ProofStore, System, believed, members,
};
use crate::checker::state::CheckedState;
use crate::claim::Claim;
use crate::history::History;
use chainring_model::chain::encoding::DIVERGED;
use chainring_model::chain::{ChainState, Key, Msg, Row, audit};
use chainring_model::store::Store;
use stateright::Property;
use stateright::actor::{Envelope, Id};

type State = CheckedState<ProofActor, History>;

/// What is wrong with the disk of a member at the start.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::chain) enum Fault {
    /// It lacks the one write that the others have committed.
    WentBack,
    /// It has another value of `y`, and its auditor says so at any time.
    Differs,
}

impl Setup {
    /// Makes the store of the replica at this place faulty, if it is that one.
    pub(super) fn damage(&self, place: usize, store: &mut ProofStore) {
        if self.decoded().faulty_disk == Some((place, Fault::WentBack)) {
            store.delete(&Key::Data("x".into()));
            store.put(Key::Committed, Row::Committed { index: 0, keys: 0 });
        } else if self.decoded().faulty_disk == Some((place, Fault::Differs)) {
            store.put(Key::Data("y".into()), Row::Data { index: 3, value: "7".into() });
        }
    }

    /// What the auditor of a member that differs tells it.
    pub(in crate::chain) fn finding(&self) -> Option<Envelope<Msg>> {
        let (place, _) =
            self.decoded().faulty_disk.filter(|(_, fault)| *fault == Fault::Differs)?;
        let id = Id::from(place);
        Some(Envelope { src: id, dst: id, msg: audit::resync(FIRST_EPOCH) })
    }

    /// What is left of the claims of a sound chain, and what is claimed beside them.
    pub(in crate::chain) fn despite_faults(
        &self,
        mut claims: Vec<Property<ChainModel>>,
    ) -> Vec<Property<ChainModel>> {
        match self.decoded().faulty_disk {
            // The invariants that compare disks are violated from the start.
            Some((_, Fault::WentBack)) => {
                let refused = Property::sometimes(
                    "an older copy is refused",
                    |_: &ChainModel, state: &State| has_stopped(&state.system),
                );
                return vec![linearizable(), refused];
            }
            Some((_, Fault::Differs)) => {
                claims.retain(|claim| claim.name != Claim::Agreement.name());
                claims.extend([agreement_after_finding(), resynced()]);
            }
            None => {}
        }
        claims.extend(
            (self.decoded().like_a_node || self.is_unbounded()).then(only_older_copies_are_refused),
        );
        claims
    }

    /// Whether a member that went back still runs.
    pub(in crate::chain) fn is_undetected(&self, system: &System) -> bool {
        self.decoded()
            .faulty_disk
            .is_some_and(|(place, _)| believed(system, Id::from(place)).is_some())
    }
}

/// Whether an actor has stopped by itself.
fn has_stopped(system: &System) -> bool {
    let mut states = system.actor_states.iter().zip(system.crashed.iter());
    states.any(|(state, crashed)| !crashed && matches!(**state, ChainState::Stopped))
}

/// No replica takes a sound disk for one that went back.
fn only_older_copies_are_refused() -> Property<ChainModel> {
    Claim::OnlyOlderCopiesAreRefused
        .always(|_: &ChainModel, state: &State| !has_stopped(&state.system))
}

/// Whether a member was told that it differs, and is past waiting for its removal. Nothing crashes
/// in these models, so only the finding counts as a second start.
fn has_moved_on(system: &System) -> bool {
    members(system).iter().any(|member| member.started > 1 && member.transfer != Some(DIVERGED))
}

/// A member that was told that it differs never takes part with its old rows again.
fn agreement_after_finding() -> Property<ChainModel> {
    Claim::Agreement.always(|model: &ChainModel, state: &State| {
        !has_moved_on(&state.system) || (agreement::<ChainModel>().condition)(model, state)
    })
}

fn resynced() -> Property<ChainModel> {
    Property::sometimes(
        "a member that differed is a member again",
        |_: &ChainModel, state: &State| {
            members(&state.system)
                .iter()
                .any(|member| member.started > 1 && member.transfer.is_none())
        },
    )
}
