//! Rystsov, "CASPaxos", arXiv 1802.07000, section 2.2: a ballot belongs to one proposer, which
//! proposes one value with it.

use super::{content_verdicts, contents};
use crate::claim::Claim;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use stateright::Property;
use std::collections::BTreeMap;

/// Checks that all copies of a key's ballot, stored or in flight, have the same content.
pub fn one_value_per_ballot<W: AnyModel, const RECENT: usize>() -> Property<W> {
    Claim::OneValuePerBallot
        .always(|_, state: &W::State| content_verdicts(&state.system, RECENT).one_value_per_ballot)
}

/// Returns whether each ballot of a key has only one register value.
pub fn is_one_value_per_ballot(system: &impl Access) -> bool {
    let mut known = BTreeMap::new();
    contents(system, &system.nodes(), |key, ballot, content| {
        let first = known.entry((key.clone(), ballot)).or_insert_with(|| content.clone());
        first == content
    })
}
