//! *In-process Requests Invariant*: van Renesse & Schneider, OSDI '04, section 3.

use crate::chain::access::{World, chain};
use crate::claim::Claim;
use stateright::Property;

/// Checks that no log has gaps, and that a predecessor has committed or logged everything that its
/// successor has committed.
pub fn in_process_requests<W: World>() -> Property<W> {
    Claim::InProcessRequests.always(|_, state| {
        let chain = chain(W::system(state));
        let no_gaps = chain.iter().all(|member| {
            let above = member.log.keys().filter(|index| **index > member.committed);
            above.copied().eq(member.committed + 1..=member.last())
        });
        no_gaps && chain.windows(2).all(|pair| pair[1].committed <= pair[0].last())
    })
}
