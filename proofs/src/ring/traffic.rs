//! How a model's clients send their writes.

use chainring_model::kv::Op;

/// Whether a model has groups and late refusals.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Traffic {
    /// Clients send their writes in groups, and replicas keep their promises in memory.
    Grouped,
    /// Clients send no groups, and gateways ignore late refusals. A node's actor then takes the
    /// same steps as the released one.
    Single,
}

impl Traffic {
    pub fn has_groups(self) -> bool {
        self == Traffic::Grouped
    }

    /// Returns whether a node would send this operation in a group of writes. It sends the single
    /// operations that rewrite, list and flush keys alone.
    pub fn may_be_grouped(op: &Op) -> bool {
        op.batch().is_some() && !op.is_read()
    }
}
