//! No dead end.

use crate::chain::world::{World, finished};
use crate::claim::Claim;
use stateright::Property;

/// Checks that every client has finished in each state without successors.
///
/// stateright judges `eventually` only at states without steps, so it is unsound on cycles as a
/// claim of liveness. Here it is exact: once every script has finished, that stays true, and no
/// more is claimed than what holds at states without steps.
pub fn finish<W: World>() -> Property<W> {
    Claim::NoDeadEnd.eventually(|world, state| finished(world, state))
}
