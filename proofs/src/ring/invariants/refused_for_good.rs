//! An operation that fails with a definite error never takes effect (jepsen-io/maelstrom,
//! `doc/protocol.md`: definite and indefinite errors).

use super::{content_verdicts, contents};
use crate::claim::Claim;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that no register contains a write that was refused as unavailable.
pub fn refused_for_good<W: AnyModel, const RECENT: usize>() -> Property<W> {
    Claim::RefusedForGood
        .always(|_, state: &W::State| content_verdicts(&state.system, RECENT).refused_for_good)
}

/// Returns whether every write refused as unavailable is absent from all registers and proposals.
pub fn is_refused_for_good(system: &impl Access) -> bool {
    let unavailable = system.history().denied();
    unavailable.is_empty()
        || contents(system, &system.nodes(), |_, _, content| {
            !content.recent.iter().any(|(id, _)| unavailable.contains(id))
        })
}
