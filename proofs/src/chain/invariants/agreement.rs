//! State machine replication (Schneider, "Implementing Fault-Tolerant Services Using the State
//! Machine Approach", Computing Surveys 1990): equal prefixes of one history have equal effects.

use crate::chain::access::{Member, SystemAccess, World, chain, holds, teachings};
use crate::claim::Claim;
use chainring_model::chain::Cursor;
use chainring_model::kv::Table;
use stateright::Property;

/// Checks that members with the same commit index have equal data and deduplication tables. Also
/// compares a tail with its learner, once the learner has copied all rows.
pub fn agreement<W: World>() -> Property<W> {
    Claim::Agreement.always(|_, state| {
        let system = W::system(state);
        holds(system, Claim::Agreement, || agree(system))
    })
}

fn agree(system: &impl SystemAccess) -> bool {
    let (chain, teachings) = (chain(system), teachings(system));
    let pairs = chain.iter().flat_map(|one| chain.iter().map(move |other| (one, other)));
    let mut pairs = pairs.filter(|(one, other)| one.committed == other.committed);
    pairs.all(|(one, other)| equal(one, other))
        && teachings.iter().all(|(tail, learner)| {
            let done = learner.learns().is_some_and(|(_, place)| *place == Cursor::Done);
            !done || tail.committed != learner.committed || equal(tail, learner)
        })
}

fn equal(one: &Member, other: &Member) -> bool {
    one.data == other.data
        && one.lanes == other.lanes
        && one.keys == other.keys
        && one.keys == one.data.keys().filter(|key| key.table() != Table::Parts).count() as u64
}
