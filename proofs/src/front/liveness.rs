//! Liveness of `SET … GET` as single operations: see [`liveness`](crate::checker::liveness).
//!
//! *Every operation ends*: it is open while a client waits for an answer. Other models show that a
//! cluster answers, so here all that is said to it arrives, and so do its answers. An exchange that
//! loses begins again. But it loses only to a write that takes effect, and there are finitely many.

use super::models::exchanges;
use super::setup::Setup;
use super::world::{FrontModel, ProofActor, Seen, State, finished};
use crate::checker::entry::{Entry, Steps};
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::reduce::Pruning;
use crate::claim::Claim;
use chainring_model::Without;
use chainring_model::kv::Op;

impl Setup {
    /// Returns the liveness model, with its fairness assumptions and properties.
    pub fn fair(&self, mechanisms: Without) -> (FrontModel, Fair<ProofActor, Seen>) {
        let model = self.model(mechanisms, Pruning::Senders);
        let fair =
            Fair::new(|_: &State, deed: &DeedOf<ProofActor>| matches!(deed, Deed::Arrives(_)));
        (model, fair.claim(Claim::OperationsEnd, |state: &State| !finished(state)))
    }
}

/// Returns the liveness models of this family.
pub fn models() -> Vec<Entry<Setup>> {
    let update = |value: &str| exchanges([Op::Put(value.into())]);
    let clients = vec![update("a"), update("b"), update("c")];
    let setup = Setup { clients, deadlines: false, room: None, reached: Vec::new() };
    let about = "SET … GET for a program's own service: three clients, and the losers retry";
    vec![Entry { steps: Steps::Fair, ..Entry::new("ends-front", about, setup) }]
}
