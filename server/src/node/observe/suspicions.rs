//! Logs when an actor starts and stops suspecting other nodes.
//!
//! An actor's state has no timestamps, so it cannot show how long a suspected node has been silent.
//! The actor's observer can, because it sees the arrival time of each message.

use super::{ActorStatus, Observe};
use chainring_runtime::driver::{Event, Step};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Tracks when an actor last heard from each node, and which nodes it suspects of failure.
#[derive(Debug, Default)]
pub(crate) struct SuspicionLog {
    /// When each node's last message arrived.
    last_message: BTreeMap<u32, Duration>,
    /// The nodes that are suspected, and since when.
    suspected: BTreeMap<u32, Duration>,
}

impl SuspicionLog {
    /// Records a step after which the actor suspects `suspects`, and logs the changes.
    pub fn observe<'a, P: Observe>(
        &mut self,
        of: &ActorStatus<P>,
        step: &Step<'_, P::Actor>,
        suspects: impl IntoIterator<Item = &'a Id>,
    ) {
        if let Event::Deliver { src, .. } = step.event
            && let Some(node) = of.node_of(*src)
        {
            self.last_message.insert(node, step.now);
        }
        let suspects = suspects.into_iter().filter_map(|replica| of.node_of(*replica));
        for change in self.changes(step.now, suspects.collect()) {
            match change {
                Change::Suspected { node, silence: Some(silence) } => warn!(
                    node,
                    silence_ms = silence.as_millis() as u64,
                    "node {node} is suspected: no message from it for {} ms",
                    silence.as_millis()
                ),
                Change::Suspected { node, silence: None } => warn!(
                    node,
                    "node {node} is suspected: no message from it since this node started, or \
                     another node reports it as failed"
                ),
                Change::Recovered { node } => {
                    info!(node, "node {node} is heard again, and is not suspected any more");
                }
            }
        }
    }

    /// Replaces the set of suspects, and returns the changes.
    fn changes(&mut self, now: Duration, suspects: BTreeSet<u32>) -> Vec<Change> {
        let mut changes = Vec::new();
        for node in suspects.iter().filter(|node| !self.suspected.contains_key(node)) {
            let silence =
                self.last_message.get(node).map(|last_message| now.saturating_sub(*last_message));
            changes.push(Change::Suspected { node: *node, silence });
        }
        for (node, since) in &self.suspected {
            // A suspicion also ends when the node is removed from the view, without any message.
            if !suspects.contains(node)
                && self.last_message.get(node).is_some_and(|last_message| last_message > since)
            {
                changes.push(Change::Recovered { node: *node });
            }
        }
        self.suspected.retain(|node, _| suspects.contains(node));
        for node in suspects {
            self.suspected.entry(node).or_insert(now);
        }
        changes
    }
}

/// A change in an actor's suspicions.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Change {
    /// The node became suspected. `silence` is the time since its last message, if any.
    Suspected { node: u32, silence: Option<Duration> },
    /// A suspected node has sent a message and is no longer suspected.
    Recovered { node: u32 },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_said_once_and_so_is_its_end() {
        let ms = Duration::from_millis;
        let mut suspicions = SuspicionLog::default();
        suspicions.last_message.insert(2, ms(1_000));
        assert_eq!(suspicions.changes(ms(1_200), [].into()), []);
        let suspected = Change::Suspected { node: 2, silence: Some(ms(310)) };
        assert_eq!(suspicions.changes(ms(1_310), [2].into()), [suspected]);
        assert_eq!(suspicions.changes(ms(1_400), [2].into()), []);
        let never = Change::Suspected { node: 3, silence: None };
        assert_eq!(suspicions.changes(ms(1_500), [2, 3].into()), [never]);
        suspicions.last_message.insert(2, ms(1_600));
        // Node 3 was removed from the view without sending a message, so it has not recovered.
        assert_eq!(suspicions.changes(ms(1_600), [].into()), [Change::Recovered { node: 2 }]);
        assert_eq!(suspicions.changes(ms(1_700), [].into()), []);
    }
}
