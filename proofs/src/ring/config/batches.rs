//! Ring models whose clients send batches, as nodes do.

use super::Config;
use crate::machine::single;
use crate::ring::machine::ANNOTATED_KEY;
use chainring_model::kv::{Key, Op};

impl Config {
    /// Sends each operation as a [batch of a single command](single), and lets the coordinators
    /// follow the rules for changing their set.
    #[doc(hidden)]
    pub fn in_batches(mut self) -> Self {
        for (key, op) in self.clients.iter_mut().flat_map(|client| &mut client.ops) {
            single::convert_for_ring(key, op);
        }
        self
    }

    /// Renames the main key to the one whose values are annotated, and sends batches.
    pub(in crate::ring) fn annotated(mut self) -> Self {
        let (main, annotated) = (Key::from(self.key), Key::from(ANNOTATED_KEY));
        let ops = self.clients.iter_mut().flat_map(|client| &mut client.ops);
        ops.filter(|(key, _)| *key == main).for_each(|(key, _)| *key = annotated.clone());
        Config { key: ANNOTATED_KEY, ..self.in_batches() }
    }

    fn ops(&self) -> impl Iterator<Item = &Op> {
        self.clients.iter().flat_map(|client| &client.ops).map(|(_, op)| op)
    }

    /// Returns whether any client sends a batch.
    pub(crate) fn has_batches(&self) -> bool {
        self.ops().any(|op| op.batch().is_some())
    }

    /// Returns whether any client sends a batch that is more than a single command.
    pub(in crate::ring) fn has_runs(&self) -> bool {
        self.ops().any(|op| op.batch().is_some() && single::operation(op).is_none())
    }

    /// Returns whether the main key's values are annotated.
    pub(in crate::ring) fn is_annotated(&self) -> bool {
        self.key == ANNOTATED_KEY && self.has_batches()
    }

    /// Returns whether the coordinators follow the rules for changing their set. Only a model of
    /// single operations has the fixed set that programs of earlier releases have.
    pub(crate) fn is_reconfigurable(&self) -> bool {
        self.has_batches() || self.clients.is_empty() || self.has_standby
    }
}
