//! Tells which nodes answer, for the metadata's actor.

use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long a node of an unencrypted cluster may be unheard before it counts as silent.
const SILENCE: Duration = Duration::from_millis(2500);

/// How long a node is unsteady after it has begun or ceased to answer. Nodes that have lost their
/// power together do not start at the same moment.
const UNSTEADY: Duration = Duration::from_secs(10);

/// The longest that a node is unsteady if it keeps starting and stopping.
const FLAPPING: Duration = Duration::from_secs(20);

/// The last change between silence and answers of a node.
struct Change {
    is_silent: bool,
    at: Instant,
    /// The first of the changes that have followed each other within [`UNSTEADY`].
    first: Instant,
}

/// What a node has heard of the others, by the ids of their coordinators.
#[derive(Default)]
pub(super) struct Silences {
    /// When each listed node was last heard, or else first listed.
    heard: BTreeMap<Id, Instant>,
    /// The last change of each node of this node's chain or ring.
    changes: BTreeMap<Id, Change>,
    /// The nodes that count as answering only because they were listed so recently.
    pub awaited: BTreeSet<Id>,
}

impl Silences {
    pub fn hear(&mut self, node: Id) {
        self.heard.insert(node, Instant::now());
        self.awaited.remove(&node);
    }

    /// Returns the listed nodes that are not among those `answering` handshakes. An unencrypted
    /// cluster has no handshakes, so there each node asks all others in each round.
    pub fn silent(&mut self, listed: &[Id], answering: Option<BTreeSet<Id>>) -> BTreeSet<Id> {
        self.heard.retain(|node, _| listed.contains(node));
        if let Some(answering) = answering {
            return listed.iter().copied().filter(|node| !answering.contains(node)).collect();
        }
        self.awaited.extend(listed.iter().filter(|node| !self.heard.contains_key(node)));
        let is_silent =
            |node: &Id| self.heard.entry(*node).or_insert_with(Instant::now).elapsed() > SILENCE;
        let silent = BTreeSet::from_iter(listed.iter().copied().filter(is_silent));
        self.awaited.retain(|node| listed.contains(node) && !silent.contains(node));
        silent
    }

    /// Returns those of these nodes that have only just begun or ceased to answer.
    pub fn unsteady(&mut self, nodes: &[Id], silent: &BTreeSet<Id>, now: Instant) -> BTreeSet<Id> {
        self.changes.retain(|node, _| nodes.contains(node));
        let is_unsteady = |node: &Id| {
            let is_silent = silent.contains(node);
            let fresh = || Change { is_silent, at: now, first: now };
            let last = self.changes.entry(*node).or_insert_with(fresh);
            if last.is_silent != is_silent {
                let first = if now - last.at < UNSTEADY { last.first } else { now };
                *last = Change { first, ..fresh() };
            }
            now - last.at < UNSTEADY && now - last.first < FLAPPING
        };
        nodes.iter().copied().filter(is_unsteady).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_handshakes_a_node_is_presumed_to_answer_until_it_is_heard_or_silent() {
        let mut silences = Silences::default();
        let nodes = [Id::from(1), Id::from(2)];
        assert!(silences.silent(&nodes, None).is_empty());
        silences.hear(nodes[0]);
        assert_eq!(silences.awaited, [nodes[1]].into());
        silences.heard.insert(nodes[1], Instant::now() - 2 * SILENCE);
        assert_eq!(silences.silent(&nodes, None), [nodes[1]].into());
        assert!(silences.awaited.is_empty());
    }

    #[test]
    fn a_node_is_unsteady_after_a_change_but_not_for_as_long_as_it_flaps() {
        let mut silences = Silences::default();
        let mut now = Instant::now();
        let node = [Id::from(1)];
        for (seconds, is_silent, is_unsteady) in [
            (0, false, true),
            (7, true, true),
            (7, false, true),
            (7, true, false),
            (11, true, false),
            (1, false, true),
            (9, false, true),
            (1, false, false),
        ] {
            now += Duration::from_secs(seconds);
            let silent = node.into_iter().filter(|_| is_silent).collect();
            assert_eq!(silences.unsteady(&node, &silent, now).len(), usize::from(is_unsteady));
        }
    }
}
