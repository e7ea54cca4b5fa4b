//! Counts expired keys for `INFO`, from a counter that the Redis commands keep in a replicated row.

use crate::node::chain::ChainProtocol;
use crate::node::protocol::StoreOf;
use chainring_commands::EXPIRED_ROW;
use chainring_model::chain::{Key, Row, replica};
use chainring_model::kv::{self, Table};
use chainring_model::store::Store;

/// The counter's value when it was last read.
#[derive(Debug, Default)]
pub(super) struct Count(Option<u64>);

impl Count {
    /// Returns how many keys have expired since the last call. Nothing is counted while the replica
    /// has incomplete data (`is_whole` is false).
    pub(super) fn observe(
        &mut self,
        replica: &replica::State<StoreOf<ChainProtocol>>,
        is_whole: bool,
    ) -> u64 {
        self.0.take_if(|_| !is_whole);
        if !is_whole {
            return 0;
        }
        let count =
            match replica.store.get(&Key::Data(kv::Key::of(Table::Parts, EXPIRED_ROW.into()))) {
                Some(Row::Data { value, .. }) => value[..].try_into().map_or(0, u64::from_be_bytes),
                _ => 0,
            };
        self.0.replace(count).map_or(0, |before| count.saturating_sub(before))
    }
}
