//! The wrong code that [mutants](crate::mechanism) of a chain's gateway run.
//! The intact protocol runs none of it.

use super::RequestSlot;
use crate::mechanism::{Keeps, Mechanism, Mechanisms};

/// Forgets that an operation was sent in an earlier view.
pub(super) fn after_install(mechanisms: &impl Mechanisms, lane: &mut RequestSlot) {
    if !mechanisms.keeps(Mechanism::SentRemembered) {
        lane.sent = false;
    }
}
