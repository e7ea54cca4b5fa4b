//! Reads the state of an import from its replicated row.

use crate::node::chain::ChainProtocol;
use crate::node::protocol::StoreOf;
use chainring_commands::import_state::{ImportState, ROW};
use chainring_model::chain::{Key, Row, replica};
use chainring_model::kv::{self, Table};
use chainring_model::store::Store;

/// Returns the committed state, if the chain has an import.
pub(super) fn read(replica: &replica::State<StoreOf<ChainProtocol>>) -> Option<ImportState> {
    match replica.store.get(&Key::Data(kv::Key::of(Table::Parts, ROW.into())))? {
        Row::Data { value, .. } => ImportState::decode(&value[..]),
        _ => None,
    }
}
