//! RIFL (Lee et al., SOSP '15): an operation is not executed twice.

use super::{content_verdicts, contents};
use crate::claim::Claim;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use stateright::Property;
use std::collections::BTreeSet;

/// Checks that no register records an operation twice.
pub fn at_most_once<W: AnyModel, const RECENT: usize>() -> Property<W> {
    Claim::AtMostOnce
        .always(|_, state: &W::State| content_verdicts(&state.system, RECENT).at_most_once)
}

/// Returns whether each register's recent operations are distinct.
pub fn is_at_most_once(system: &impl Access) -> bool {
    contents(system, &system.nodes(), |_, _, content| {
        let mut seen = BTreeSet::new();
        content.recent.iter().all(|(id, _)| seen.insert(id))
    })
}
