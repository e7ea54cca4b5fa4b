//! What a node has to know of a protocol to look after its clients: where values travel and lie,
//! how to ask other nodes for a sign of life, and which messages may be dropped or delayed.

use super::{Protocol, StoreOf};
use crate::config::NodeConfig;
use chainring_model::kv::Key;
use stateright::actor::Id;

/// Pure functions of a protocol's messages and rows.
pub(crate) trait Traffic: Protocol {
    /// Whether a write sends the value that it replaces from node to node.
    const MOVES_OLD_VALUE: bool;

    /// Whether a majority of the members serves without the coordinators.
    const SERVES_BY_QUORUM: bool;

    /// Tells the key and the length of each value that a message brings to a replica.
    fn values(msg: &Self::Msg, each: impl FnMut(&Key, usize));

    /// The store in a replica's state.
    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>>;

    /// The key and the length of the value in a row, if it has one.
    fn value<'a>(key: &'a Self::Key, row: &Self::Row) -> Option<(&'a Key, usize)>;

    /// A question that changes nothing, and which actor of a node answers it in a few bytes.
    /// The asker knows the view of this epoch.
    fn probe(node: &NodeConfig, epoch: u64) -> Option<(Id, Self::Msg)>;

    /// Whether a replica says with this message that it is, or wants to be, in the view.
    fn is_heartbeat(_msg: &Self::Msg) -> bool {
        false
    }

    /// See [`Shaper::repeats`](chainring_runtime::driver::Shaper::repeats).
    fn repeats(_earlier: &Self::Msg, _later: &Self::Msg) -> bool {
        false
    }

    /// See [`Shaper::defers`](chainring_runtime::driver::Shaper::defers).
    fn defers(_msg: &Self::Msg) -> bool {
        false
    }

    /// See [`Shaper::is_ready`](chainring_runtime::driver::Shaper::is_ready).
    fn is_ready(_id: Id, _state: &Self::State) -> bool {
        true
    }

    /// See [`Shaper::work`](chainring_runtime::driver::Shaper::work).
    fn work(_msg: &Self::Msg) -> usize {
        0
    }

    /// See [`Shaper::under_way`](chainring_runtime::driver::Shaper::under_way).
    fn under_way(_id: Id, _state: &Self::State) -> usize {
        0
    }
}
