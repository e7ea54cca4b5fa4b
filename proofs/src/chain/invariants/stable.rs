//! The stable store of a successor is a superset of its predecessor's (after van Renesse &
//! Schneider, OSDI '04).

use crate::chain::access::{World, chain};
use crate::claim::Claim;
use stateright::Property;

/// Checks that a successor has committed or logged everything that its predecessor has committed.
/// The successor commits first, but a crash may roll back its commit index.
pub fn stable<W: World>() -> Property<W> {
    Claim::Stable.always(|_, state| {
        let chain = chain(W::system(state));
        chain.windows(2).all(|pair| pair[0].committed <= pair[1].last())
    })
}
