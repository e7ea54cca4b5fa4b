//! What a node has to know of a protocol to look after its clients: where values travel and lie,
//! and how to ask other nodes for a sign of life.

use super::{ChainProtocol, Protocol, RingProtocol, StoreOf};
use crate::config::NodeConfig;
use chainring_model::chain::{self, ChainState};
use chainring_model::coordinator::{self, msg::Ask};
use chainring_model::kv::Key;
use chainring_model::ring::{self, RingState};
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
}

impl Traffic for ChainProtocol {
    const MOVES_OLD_VALUE: bool = false;
    const SERVES_BY_QUORUM: bool = false;

    fn values(msg: &chain::Msg, mut each: impl FnMut(&Key, usize)) {
        let mut rows = |rows: &[(chain::Key, chain::Row)]| {
            for (key, bytes) in rows.iter().filter_map(|(key, row)| Self::value(key, row)) {
                each(key, bytes);
            }
        };
        match msg {
            chain::Msg::Rows(copied) => rows(&copied.rows),
            chain::Msg::Changes(missed) => missed.changes.iter().for_each(|change| rows(change)),
            chain::Msg::Request(request) => each(&request.key, request.op.bytes()),
            chain::Msg::Update(update) => each(&update.entry.key, update.entry.op.bytes()),
            _ => {}
        }
    }

    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>> {
        let ChainState::Replica(replica) = state else { return None };
        Some(&replica.store)
    }

    fn value<'a>(key: &'a chain::Key, row: &chain::Row) -> Option<(&'a Key, usize)> {
        match (key, row) {
            (chain::Key::Data(key), chain::Row::Data { value, .. }) => Some((key, value.len())),
            _ => None,
        }
    }

    /// A coordinator tells its view to whoever knows an older one.
    fn probe(node: &NodeConfig, _: u64) -> Option<(Id, chain::Msg)> {
        Some((node.coordinator()?, chain::Msg::Views(coordinator::Msg::Ask(Ask { epoch: 0 }))))
    }
}

impl Traffic for RingProtocol {
    const MOVES_OLD_VALUE: bool = true;
    const SERVES_BY_QUORUM: bool = true;

    fn values(msg: &ring::Msg, mut each: impl FnMut(&Key, usize)) {
        let copies = match msg {
            ring::Msg::Accept(accept) => return each(&accept.key, length(&accept.content)),
            ring::Msg::Rows(fetched) => &fetched.rows,
            ring::Msg::Copies(repaired) => &repaired.rows,
            _ => return,
        };
        for copy in copies {
            each(&copy.key, length(&copy.content));
        }
    }

    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>> {
        let RingState::Node(node) = state else { return None };
        Some(&node.store)
    }

    fn value<'a>(key: &'a ring::Key, row: &ring::Row) -> Option<(&'a Key, usize)> {
        match (key, row) {
            (ring::Key::Register(_, key), ring::Row::Register(register)) => {
                Some((key, length(&register.content)))
            }
            _ => None,
        }
    }

    /// A ring's view may be large, so this asks for the keys behind the end of the circle. No
    /// listing has that ticket.
    fn probe(node: &NodeConfig, epoch: u64) -> Option<(Id, ring::Msg)> {
        let after = Some((u64::MAX, Key::from("")));
        let scan = ring::msg::Scan { epoch, ticket: u64::MAX, after, limit: 1 };
        Some((node.replica(), ring::Msg::Scan(scan)))
    }
}

fn length(content: &ring::Content) -> usize {
    content.value.as_ref().map_or(0, |value| value.len())
}
