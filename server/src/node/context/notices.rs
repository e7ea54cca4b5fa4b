//! The numbers that a node announces in its greeting.

use crate::config::Settings;
use chainring_runtime::codec;
use std::collections::BTreeMap;

/// A number that a node's tasks can announce to the other nodes. Earlier releases ignore it.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Notice {
    /// Present while the node is not ready for clients.
    Unready,
    /// Present once it has been told to leave.
    Leaving,
    /// The commit index of a chain's replica.
    Committed,
    /// The epoch in which a chain's replica last began a full copy, or 0.
    CopiedIn,
    /// The epoch of the replica's view, for which `CopiedIn` holds.
    CopiedAsOf,
    /// A random number that differs after each start.
    Run,
}

impl Notice {
    pub const ALL: [(Notice, &'static str); 6] = [
        (Notice::Unready, "unready"),
        (Notice::Leaving, "leaving"),
        (Notice::Committed, "committed"),
        (Notice::CopiedIn, "copied-in"),
        (Notice::CopiedAsOf, "copied-as-of"),
        (Notice::Run, "run"),
    ];
}

/// The notices of one node.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Notices(BTreeMap<Notice, u64>);

impl Notices {
    pub fn get(&self, notice: Notice) -> Option<u64> {
        self.0.get(&notice).copied()
    }

    /// Sets a notice, or withdraws it.
    pub fn set(&mut self, notice: Notice, value: Option<u64>) {
        match value {
            Some(value) => self.0.insert(notice, value),
            None => self.0.remove(&notice),
        };
    }

    pub fn of(greeting: &[u8]) -> Option<Self> {
        let (said, _) = codec::decode_message::<Settings>(greeting).ok()?;
        let mut notices = Notices::default();
        for (notice, key) in Notice::ALL {
            notices.set(notice, said.get(key).and_then(|value| value.parse().ok()));
        }
        Some(notices)
    }
}
