//! The failure detector's liveness properties and fairness assumptions: see
//! [`liveness`](crate::checker::liveness).
//!
//! *Every suspicion is refuted or decided* is pending while a running member suspects another. *All
//! tables agree* is pending while two running members have different rows for either of them. Probe
//! periods are numbered and therefore bounded, and no new suspicion arises after the last period.
//! Full table syncs repeat identical messages, so they are unbounded.

use super::setup::Setup;
use super::world::{MembershipModel, ProofActor, State, TableHistory, agree};
use crate::checker::entry::{Entry, Steps};
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::reduce::Pruning;
use crate::claim::Claim;
use chainring_model::Without;

impl Setup {
    /// Builds the liveness model, with its fairness assumptions and properties.
    pub fn fair(&self, mechanisms: Without) -> (MembershipModel, Fair<ProofActor, TableHistory>) {
        let model = self.model(mechanisms, Pruning::Senders);
        let fair = Fair::new(|_: &State, deed: &DeedOf<ProofActor>| {
            matches!(deed, Deed::Fires(..) | Deed::Recovers(_))
        });
        let fair = fair.claim(Claim::SuspicionsEnd, |state: &State| {
            state.system.up().any(|(_, member)| !member.suspicions.is_empty())
        });
        (model, fair.claim(Claim::TablesAgree, |state: &State| !agree(state)))
    }
}

/// Returns the failure detector's liveness models.
pub fn models() -> Vec<Entry<Setup>> {
    let entry = |name, about, setup| Entry { steps: Steps::Fair, ..Entry::new(name, about, setup) };
    vec![
        entry(
            "ends-members",
            "a member suspects another or declares it dead; lost gossip is repeated",
            Setup::new([3, 0]).comparing([0]),
        ),
        entry(
            "ends-members-crash",
            "a member suspects another, which may crash; lost gossip is repeated",
            Setup::new([2, 0]).comparing([0, 1]).crashes(1, [1]),
        ),
    ]
}
