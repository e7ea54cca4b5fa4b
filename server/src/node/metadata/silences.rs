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

/// What a node has heard of the others, by the ids of their coordinators.
#[derive(Default)]
pub(super) struct Silences {
    /// When each listed node was last heard, or else first listed.
    heard: BTreeMap<Id, Instant>,
    /// Whether each node of this node's chain or ring is silent, and since when that is so.
    since: BTreeMap<Id, (bool, Instant)>,
}

impl Silences {
    pub fn hear(&mut self, node: Id) {
        self.heard.insert(node, Instant::now());
    }

    /// Returns the listed nodes that are not among those `answering` handshakes. An unencrypted
    /// cluster has no handshakes, so there each node asks all others in each round.
    pub fn silent(&mut self, listed: &[Id], answering: Option<BTreeSet<Id>>) -> BTreeSet<Id> {
        self.heard.retain(|node, _| listed.contains(node));
        let is_silent = |node: &Id| match &answering {
            Some(answering) => !answering.contains(node),
            None => self.heard.entry(*node).or_insert_with(Instant::now).elapsed() > SILENCE,
        };
        listed.iter().copied().filter(is_silent).collect()
    }

    /// Returns those of these nodes that have only just begun or ceased to answer.
    pub fn unsteady(&mut self, nodes: &[Id], silent: &BTreeSet<Id>) -> BTreeSet<Id> {
        self.since.retain(|node, it| nodes.contains(node) && it.0 == silent.contains(node));
        let is_unsteady = |node: &Id| {
            let now = (silent.contains(node), Instant::now());
            self.since.entry(*node).or_insert(now).1.elapsed() < UNSTEADY
        };
        nodes.iter().copied().filter(is_unsteady).collect()
    }
}
