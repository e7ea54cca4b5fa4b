//! Liveness of `SET … GET` when it is implemented as a read and a conditional write: see
//! [`liveness`](crate::checker::liveness).
//!
//! The property *every operation ends* is pending while a client waits for a reply. Other models
//! show that a cluster replies, so here all requests and replies are delivered. A `SET … GET` that
//! loses a race retries. It can lose only to a write that takes effect, and there are finitely many
//! writes.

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

/// Returns the liveness models of the client front end.
pub fn models() -> Vec<Entry<Setup>> {
    let update = |value: &str| exchanges([Op::Put(value.into())]);
    let clients = vec![update("a"), update("b"), update("c")];
    let setup = Setup { clients, deadlines: false, room: None, reached: Vec::new() };
    let about = "SET … GET for a program's own service: three clients, and the losers retry";
    vec![Entry { steps: Steps::Fair, ..Entry::new("ends-front", about, setup) }]
}
