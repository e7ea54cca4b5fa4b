//! The released start of a group of reads.

use crate::kv::{Key, OpId};
use crate::ring::View;
use crate::ring::group::{GroupRead, ReadKeys, Rule};
use crate::rule::Rules;
use stateright::actor::Id;

impl GroupRead {
    /// Starts to read some keys, and returns the request for each replica. `own` is the replica on
    /// the sender's node. Returns `None` in a joint view.
    pub fn start<'a>(
        id: OpId,
        (view, own): (&View, Id),
        keys: impl ExactSizeIterator<Item = &'a Key>,
        without: Option<Rule>,
    ) -> Option<(Self, Vec<(Id, ReadKeys)>)> {
        GroupRead::begin(id, view, own, keys, Rules::lacking(without))
    }
}
