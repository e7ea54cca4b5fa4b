//! Exactly-once semantics, Lee et al., "Implementing Linearizability at Large Scale and Low
//! Latency" (RIFL), SOSP '15.

use crate::chain::access::{Member, World, holds, members};
use crate::claim::Claim;
use stateright::Property;
use std::collections::BTreeSet;
use std::rc::Rc;

/// Checks that no operation is in a log twice, or both logged and already applied.
pub fn at_most_once<W: World>() -> Property<W> {
    Claim::AtMostOnce.always(|_, state| {
        let system = W::system(state);
        let is_once = |member: &Rc<Member>| {
            let mut seen = BTreeSet::new();
            let mut log = member.log.values();
            log.all(|entry| seen.insert(entry.id) && !member.has_applied(&entry.id))
        };
        holds(system, Claim::AtMostOnce, || members(system).iter().all(is_once))
    })
}
