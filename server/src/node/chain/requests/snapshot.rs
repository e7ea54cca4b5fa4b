//! A snapshot of a replica for a backup or a large read.

use crate::node::chain::observe::{ReplicaMonitor, Snapshot};
use crate::resp::TooOld;
use chainring_commands::limits::Memory;
use chainring_commands::{Bytes, Order, Row, Rows, Table};
use chainring_model::chain::snapshot::Received;
use chainring_model::chain::{self, Key};
use chainring_model::store::Store;
use chainring_model::{coordinator, kv};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// The most bytes of replaced rows that a snapshot keeps in memory.
const REPLACED_BYTES: usize = 1 << 30;

/// Takes a snapshot that covers every write acknowledged before this call. `has_lease` says whether
/// the replica now has a lease in the view of an epoch.
pub(super) async fn take(
    monitor: &ReplicaMonitor,
    has_lease: impl Fn(u64) -> bool,
) -> Option<Box<Snapshot>> {
    let mut snapshot = monitor.snapshot().await?;
    let received = Received::new(snapshot.last, has_lease(snapshot.view.epoch))?;
    while !received.is_in(snapshot.committed, snapshot.last) {
        snapshot = monitor.snapshot().await?;
    }
    snapshot.store.limit_replaced_rows(REPLACED_BYTES);
    Some(snapshot)
}

/// A snapshot for a large read. Once too many of its rows are replaced it unwinds, as a store does
/// that cannot be read.
pub(super) struct Bounded(Box<Snapshot>);

impl Bounded {
    pub fn new(snapshot: Box<Snapshot>, memory: Memory) -> Self {
        snapshot.store.limit_replaced_rows(REPLACED_BYTES.min(memory.checkpoint_bytes() / 4));
        Bounded(snapshot)
    }

    fn rows(&self) -> &Snapshot {
        if self.0.store.is_too_old() {
            std::panic::resume_unwind(Box::new(TooOld));
        }
        &self.0
    }
}

impl Rows for Bounded {
    fn get(&self, table: Table, key: &[u8]) -> Option<Row> {
        self.rows().get(table, key)
    }

    fn get_with(&self, table: Table, key: &[u8], look: &mut dyn FnMut(u64, &[u8])) {
        self.rows().get_with(table, key, look);
    }

    fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Vec<(Bytes, Row)> {
        self.rows().scan(table, from, to, order, limit)
    }

    fn keys(&self) -> u64 {
        self.rows().keys()
    }
}

fn row_key(table: Table, key: &[u8]) -> Key {
    Key::Data(kv::Key::of(crate::node::chain::machine::table(table), key.into()))
}

fn data(row: chain::Row) -> Option<Row> {
    let chain::Row::Data { index, value } = row else { return None };
    Some(Row { index, value: value.into_shared() })
}

impl Rows for Snapshot {
    fn get(&self, table: Table, key: &[u8]) -> Option<Row> {
        self.store.get(&row_key(table, key)).and_then(data)
    }

    fn get_with(&self, table: Table, key: &[u8], look: &mut dyn FnMut(u64, &[u8])) {
        self.store.get_with(&row_key(table, key), look);
    }

    fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Vec<(Bytes, Row)> {
        let from = if from == Unbounded { Included(&[][..]) } else { from };
        let from = from.map(|key| row_key(table, key));
        let to = match (to, table) {
            (Unbounded, Table::Strings) => Excluded(Key::Views(coordinator::Key::Decided)),
            (Unbounded, Table::Keys) => Excluded(row_key(Table::Parts, &[])),
            (Unbounded, Table::Parts) => {
                Excluded(Key::Tombstone(kv::Key::of(kv::Table::Keys, Bytes::default())))
            }
            (to, _) => to.map(|key| row_key(table, key)),
        };
        let rows = match order {
            Order::Ascending => self.store.scan(from.as_ref(), to.as_ref(), limit),
            Order::Descending => self.store.scan_back(from.as_ref(), to.as_ref(), limit),
        };
        let row = |(key, row)| match key {
            Key::Data(key) => Some((key.into_shared(), data(row)?)),
            _ => None,
        };
        rows.into_iter().filter_map(row).collect()
    }

    fn keys(&self) -> u64 {
        self.keys
    }
}
