//! Chain extension: once the tail has handed over to a learner (a joining replica), the learner
//! decides what is committed, so it needs all data.

use crate::chain::access::{World, teachings};
use crate::claim::Claim;
use chainring_model::chain::Cursor;
use stateright::Property;

/// Checks that a tail hands over only to a learner with every row, and that until then the learner
/// commits nothing ahead of the tail. A former tail that asks to rejoin with its old data may be
/// ahead, but only by entries in the tail's log.
pub fn handover<W: World>() -> Property<W> {
    Claim::Handover.always(|_, state| {
        teachings(W::system(state)).iter().all(|(tail, learner)| {
            let is = |at: Cursor| learner.learns().is_some_and(|(_, place)| *place == at);
            if tail.has_handed_over() {
                return is(Cursor::Done);
            }
            let known = if is(Cursor::Resuming) { tail.last() } else { tail.committed };
            learner.committed <= known
        })
    })
}
