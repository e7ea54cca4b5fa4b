//! Deliberate bugs for [mutants](crate::mechanism) of a chain's gateway. The correct protocol runs
//! none of this code.

use super::RequestSlot;
use crate::rule::{Keeps, Rule};

/// Injects a bug: the gateway forgets that an operation was sent in an earlier view.
pub(super) fn after_install(gateway: &impl Keeps, lane: &mut RequestSlot) {
    if !gateway.keeps(Rule::SentRemembered) {
        lane.sent = false;
    }
}
