//! Where values are in a chain's messages and rows, and how to probe one of its nodes.

use super::ChainProtocol;
use crate::config::NodeConfig;
use crate::node::protocol::{StoreOf, Traffic};
use chainring_model::chain::{self, ChainState};
use chainring_model::coordinator::{self, msg::Ask};
use chainring_model::kv::{Key, Table};
use stateright::actor::Id;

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
            // The values of a batch are noted when it is committed.
            _ => {}
        }
    }

    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>> {
        let ChainState::Replica(replica) = state else { return None };
        Some(&replica.store)
    }

    fn value<'a>(key: &'a chain::Key, row: &chain::Row) -> Option<(&'a Key, usize)> {
        match (key, row) {
            (chain::Key::Data(key), chain::Row::Data { value, .. })
                if key.table() == Table::Plain =>
            {
                Some((key, value.len()))
            }
            _ => None,
        }
    }

    /// A coordinator tells its view to whoever knows an older one.
    fn probe(node: &NodeConfig, _: u64) -> Option<(Id, chain::Msg)> {
        Some((node.coordinator()?, chain::Msg::Views(coordinator::Msg::Ask(Ask { epoch: 0 }))))
    }
}
