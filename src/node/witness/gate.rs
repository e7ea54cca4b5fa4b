//! Drops the messages of the nodes that the witness [ignores]: those that have not said yet that
//! this node's disk is the newest that they have seen.
//!
//! [ignores]: chainring_model::witness::Witness::ignored

use crate::config::NodeConfig;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How often a node that is heard, and ignored, is asked again.
const AGAIN: Duration = Duration::from_millis(50);

/// For how long a node that is heard again and again is ignored at the most. Its witness cannot
/// answer while its disk is full, and the cluster may need the node.
const LONGEST: Duration = Duration::from_secs(3);

/// Another node.
#[derive(Default)]
struct Peer {
    is_ignored: AtomicBool,
    /// Since when it is heard without a long pause, and when it was asked last.
    heard: Mutex<Option<(Instant, Instant)>>,
}

/// The other nodes of the cluster file, by the ids of all their actors.
pub(super) struct Gate(BTreeMap<Id, Arc<Peer>>);

impl Gate {
    /// Ignores none of these nodes yet: messages wait in the inboxes until the actors start.
    pub fn new<'a>(others: impl Iterator<Item = &'a NodeConfig>) -> Self {
        let actors = others.flat_map(|node| {
            let peer = Arc::<Peer>::default();
            node.actors().map(move |actor| (actor, Arc::clone(&peer)))
        });
        Gate(actors.collect())
    }

    /// From now on it ignores the nodes of these witnesses, and no others.
    pub fn ignore(&self, witnesses: &BTreeSet<Id>) {
        for (id, peer) in self.0.iter().filter(|(id, _)| super::is_witness(**id)) {
            peer.is_ignored.store(witnesses.contains(id), Relaxed);
        }
    }

    /// Whether a message of this actor is delivered. Calls `ask` if its node should be asked again.
    pub fn admits(&self, src: Id, ask: impl FnOnce()) -> bool {
        let ignored = self.0.get(&src).filter(|peer| peer.is_ignored.load(Relaxed));
        ignored.is_none_or(|peer| peer.has_waited(Instant::now(), ask))
    }
}

impl Peer {
    fn has_waited(&self, now: Instant, ask: impl FnOnce()) -> bool {
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = heard.filter(|(_, asked)| now - *asked < LONGEST);
        let since = recent.map_or(now, |(since, _)| since);
        if recent.is_none_or(|(_, asked)| now - asked >= AGAIN) {
            *heard = Some((since, now));
            ask();
        }
        now - since >= LONGEST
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
