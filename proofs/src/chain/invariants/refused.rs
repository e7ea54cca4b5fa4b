//! An operation that fails with a definite error never takes effect (jepsen-io/maelstrom,
//! `doc/protocol.md`: definite and indefinite errors).

use crate::chain::access::{SystemAccess, World, members};
use crate::claim::Claim;
use stateright::Property;

/// Checks that no replica logs or applies an operation whose client was told that it was refused.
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
