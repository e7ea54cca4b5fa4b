//! A definite answer is definite (jepsen-io/maelstrom, `doc/protocol.md`: definite and indefinite
//! errors).

use crate::chain::world::{SystemAccess, World, members};
use crate::claim::Claim;
use stateright::Property;

/// Checks that an operation refused to its client never appears in a log or operation table.
pub fn refused<W: World>() -> Property<W> {
    Claim::RefusedIsRefused.always(|_, state| {
        let system = W::system(state);
        let members = members(system);
        system
            .history()
            .denied()
            .iter()
            .all(|id| members.iter().all(|member| !member.is_newest(id) && !member.has_logged(id)))
    })
}
