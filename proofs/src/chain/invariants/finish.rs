//! Deadlock freedom: the system never gets stuck while a client still has work to do.

use crate::chain::access::{World, finished};
use crate::claim::Claim;
use stateright::Property;

/// Checks that every client has finished in each state without successors.
///
/// stateright evaluates `eventually` only in terminal states, so it is unsound for liveness when
/// there are cycles. Here it is exact: a finished client stays finished, and the property is only
/// about terminal states.
pub fn finish<W: World>() -> Property<W> {
    Claim::NoDeadEnd.eventually(|world, state| finished(world, state))
}
