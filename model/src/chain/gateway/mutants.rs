//! Deliberate bugs for [mutants](crate::mechanism) of a chain's gateway. The correct protocol runs
//! none of this code.

use super::RequestSlot;
use crate::mechanism::{Keeps, Mechanism, Mechanisms};

/// Injects a bug: the gateway forgets that an operation was sent in an earlier view.
pub(super) fn after_install(mechanisms: &impl Mechanisms, lane: &mut RequestSlot) {
    if !mechanisms.keeps(Mechanism::SentRemembered) {
        lane.sent = false;
    }
}
