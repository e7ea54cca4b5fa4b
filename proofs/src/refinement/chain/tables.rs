//! Reads an actor's store, whatever its type is.

use chainring_model::chain::{Key, Row, encoding};
use chainring_model::coordinator;
use chainring_model::kv::{self, Table};
use chainring_model::store::Store;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// A store.
pub(super) trait Tables {
    fn row(&self, key: &Key) -> Option<Row>;

    fn keys_in(&self, from: Bound<&Key>, to: Bound<&Key>, limit: usize) -> Vec<Key>;

    /// Returns the index that a learner has to commit before it is whole.
    fn consistent_at(&self) -> u64;

    /// Returns the commit index and the number of clients' keys.
    fn commit(&self) -> Option<(u64, u64)> {
        let Row::Committed { index, keys } = self.row(&Key::Committed)? else { return None };
        Some((index, keys))
    }

    /// Lists the keys after `after` that a learner copies, at most `limit` of each table.
    fn copied_keys(&self, after: Option<&Key>, limit: usize) -> Vec<Key> {
        let tables = [
            (Key::Lane(0.into(), 0), Key::Log(0)),
            (Key::Data(first(Table::Plain)), Key::Views(coordinator::Key::Decided)),
            (Key::Data(first(Table::Keys)), Key::Tombstone(first(Table::Keys))),
        ];
        let tables = tables.iter().filter(|(_, end)| after < Some(end));
        let keys = tables.flat_map(|(first, end)| {
            let from = after.filter(|after| *after >= first).map_or(Included(first), Excluded);
            self.keys_in(from, Excluded(end), limit)
        });
        keys.collect()
    }

    /// Lists the keys of the first tombstones, at most `limit` of each table.
    fn tombstones(&self, limit: usize) -> Vec<Key> {
        let tables = [(Table::Plain, Excluded(&Key::Term)), (Table::Keys, Unbounded)];
        let keys = |(table, end)| self.keys_in(Included(&Key::Tombstone(first(table))), end, limit);
        tables.map(keys).concat()
    }
}

fn first(table: Table) -> kv::Key {
    kv::Key::of(table, [].into())
}

impl<S: Store<Key, Row>> Tables for S {
    fn row(&self, key: &Key) -> Option<Row> {
        self.get(key)
    }

    fn keys_in(&self, from: Bound<&Key>, to: Bound<&Key>, limit: usize) -> Vec<Key> {
        self.keys(from, to, limit)
    }

    fn consistent_at(&self) -> u64 {
        encoding::consistent_at(self)
    }
}
