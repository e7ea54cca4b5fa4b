//! Drops messages from the nodes that the rollback detector [ignores]: those that have not yet
//! confirmed that they have seen no newer state of this node's disk.
//!
//! [ignores]: chainring_model::witness::Witness::ignored

use chainring_commands::internal::cold;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Minimum interval between requests that ask an ignored peer to confirm that this node's disk was
/// not rolled back.
const ASK_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum time for which an active peer's messages are dropped while its answer to the rollback
/// check is pending. A peer with a full disk cannot answer, but the cluster may still need it.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// The filter's state for one other node.
#[derive(Default)]
struct Peer {
    is_ignored: AtomicBool,
    /// When the peer's current stream of messages began, and when the peer was last sent a rollback
    /// check.
    heard: Mutex<Option<(Instant, Instant)>>,
}

/// Drops messages from peers that have not answered the rollback check. Maps each remote actor's id
/// to the state of its node.
pub(super) struct PeerFilter(BTreeMap<Id, Arc<Peer>>);

impl PeerFilter {
    /// Creates a filter that ignores no node yet: messages wait in the inboxes until the actors
    /// start. `others` has the actors of each other node.
    pub fn new(others: impl Iterator<Item = impl Iterator<Item = Id>>) -> Self {
        let actors = others.flat_map(|actors| {
            let peer = Arc::<Peer>::default();
            actors.map(move |actor| (actor, Arc::clone(&peer)))
        });
        PeerFilter(cold::map(actors))
    }

    /// Replaces the set of ignored peers. `witnesses` holds the ids of their rollback detectors.
    pub fn ignore(&self, witnesses: &BTreeSet<Id>) {
        for (id, peer) in self.0.iter().filter(|(id, _)| super::is_witness(**id)) {
            peer.is_ignored.store(witnesses.contains(id), Relaxed);
        }
    }

    /// Returns whether to deliver a message from `src`. Calls `ask` if the rollback check should be
    /// resent to the sender's node.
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
            (9000, true, false), // the peer was silent, and may have restarted
        ] {
            let mut asked = false;
            let admitted = peer.has_waited(start + Duration::from_millis(millis), || asked = true);
            assert_eq!((asked, admitted), (is_asked, is_admitted), "{millis}");
        }
    }
}
