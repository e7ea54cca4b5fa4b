//! Drops messages from the nodes that the rollback detector [ignores]: those that have not yet
//! confirmed that they have seen no newer state of this node's disk.
//!
//! [ignores]: chainring_model::witness::Witness::ignored

use crate::config::NodeConfig;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Minimum interval between requests for confirmation to an ignored node that sends messages.
const ASK_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum time for which a node that keeps sending is ignored. Its detector cannot answer while
/// its disk is full, and the cluster may need the node.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// The filter's state for one other node.
#[derive(Default)]
struct Peer {
    is_ignored: AtomicBool,
    /// When the peer's current stream of messages began, and when it was last asked to confirm.
    heard: Mutex<Option<(Instant, Instant)>>,
}

/// The other nodes of the cluster file, by the ids of all their actors.
pub(super) struct PeerFilter(BTreeMap<Id, Arc<Peer>>);

impl PeerFilter {
    /// Creates a filter that ignores no node yet: messages wait in the inboxes until the actors
    /// start.
    pub fn new<'a>(others: impl Iterator<Item = &'a NodeConfig>) -> Self {
        let actors = others.flat_map(|node| {
            let peer = Arc::<Peer>::default();
            node.actors().map(move |actor| (actor, Arc::clone(&peer)))
        });
        PeerFilter(actors.collect())
    }

    /// Ignores exactly the nodes of these rollback detectors from now on.
    pub fn ignore(&self, witnesses: &BTreeSet<Id>) {
        for (id, peer) in self.0.iter().filter(|(id, _)| super::is_witness(**id)) {
            peer.is_ignored.store(witnesses.contains(id), Relaxed);
        }
    }

    /// Returns whether to deliver a message from `src`. Calls `ask` if its node should be asked
    /// again for confirmation.
    pub fn admits(&self, src: Id, ask: impl FnOnce()) -> bool {
        let ignored = self.0.get(&src).filter(|peer| peer.is_ignored.load(Relaxed));
        ignored.is_none_or(|peer| peer.has_waited(Instant::now(), ask))
    }
}

impl Peer {
    fn has_waited(&self, now: Instant, ask: impl FnOnce()) -> bool {
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = heard.filter(|(_, asked)| now - *asked < MAX_WAIT);
        let since = recent.map_or(now, |(since, _)| since);
        if recent.is_none_or(|(_, asked)| now - asked >= ASK_INTERVAL) {
            *heard = Some((since, now));
            ask();
        }
        now - since >= MAX_WAIT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_heard_is_asked_at_a_bounded_rate_and_ignored_for_a_bounded_time() {
        let (peer, start) = (Peer::default(), Instant::now());
        for (millis, is_asked, is_admitted) in [
            (0, true, false),
            (49, false, false),
            (50, true, false),
            (2999, true, false),
            (3000, false, true),
            (9000, true, false), // it was away, and may have started again
        ] {
            let mut asked = false;
            let admitted = peer.has_waited(start + Duration::from_millis(millis), || asked = true);
            assert_eq!((asked, admitted), (is_asked, is_admitted), "{millis}");
        }
    }
}
