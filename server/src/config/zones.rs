//! The zones of a cluster's nodes: groups of machines that may fail together.
//!
//! A name that differs from another only in case is refused.
//!
//! A ring uses zones if every node has one, and there are at least as many zones as replicas. A
//! coordinator that does not know a new node's zone yet takes it to be the one with the fewest live
//! nodes. When a failed zone returns, those of its nodes that come back later than the first are
//! removed, join again, and fetch their share anew.

use super::{Cluster, Tuning};
use chainring_commands::internal::cold;
use chainring_model::coordinator::Zones;
use std::collections::BTreeSet;

impl Cluster {
    /// Numbers the zone of each replica. There are none unless every node has a zone.
    #[doc(hidden)]
    pub fn zones(&self, tuning: &Tuning) -> Zones {
        let named =
            self.nodes.iter().map(|node| Some((node.replica(), tuning.addresses(node).zone?)));
        let named: Vec<_> = named.collect::<Option<_>>().unwrap_or_default();
        let names = BTreeSet::from_iter(named.iter().map(|(_, name)| name));
        let number = |name| names.range::<&String, _>(..name).count() as u32;
        cold::map(named.iter().map(|(replica, name)| (*replica, number(name))))
    }
}
