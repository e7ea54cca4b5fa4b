//! The keys of this node's chain on which clients are blocked at nodes of other chains.

use crate::mutex::lock;
use chainring_model::kv::Value;
use stateright::actor::Id;
use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long a key stays watched, unless its node asks again.
const LEASE: Duration = Duration::from_secs(4);

/// The most keys that are watched. The clients of further ones poll.
const MAX_ROWS: usize = 1 << 16;

/// Main rows that have been written, each with whether its key exists.
pub(in crate::resp) type Written = BTreeMap<Value, bool>;

#[derive(Default)]
pub(in crate::resp) struct Watchers {
    state: Mutex<State>,
    has_news: Notify,
}

#[derive(Default)]
struct State {
    /// For each main row, its nodes and when they last asked.
    by_row: HashMap<Vec<u8>, BTreeMap<Id, Instant>>,
    pruned: Option<Instant>,
    untold: BTreeMap<Id, Written>,
}

impl Watchers {
    /// Watches main rows for a node. Returns `false` if there are too many.
    pub fn watch(&self, node: Id, rows: &[Value]) -> bool {
        let (State { by_row, pruned, .. }, now) = (&mut *lock(&self.state), Instant::now());
        if pruned.is_none_or(|pruned| now > pruned + LEASE) {
            by_row.values_mut().for_each(|nodes| nodes.retain(|_, asked| now < *asked + LEASE));
            by_row.retain(|_, nodes| !nodes.is_empty());
            *pruned = Some(now);
        }
        rows.iter().all(|row| {
            let has_room = by_row.len() < MAX_ROWS || by_row.contains_key(&row[..]);
            has_room.then(|| by_row.entry(row.to_vec()).or_default().insert(node, now)).is_some()
        })
    }

    /// Records the main rows that a committed entry has written.
    pub fn committed<'a>(&self, rows: impl Iterator<Item = (&'a [u8], bool)>) {
        let State { by_row, untold, .. } = &mut *lock(&self.state);
        if by_row.is_empty() {
            return;
        }
        for (row, is_there) in rows {
            let nodes = by_row.get(row).into_iter().flatten();
            for (node, _) in nodes.filter(|(_, asked)| asked.elapsed() < LEASE) {
                untold.entry(*node).or_default().insert(row.into(), is_there);
                self.has_news.notify_one();
            }
        }
    }

    /// Waits for writes of watched rows, and returns them by node.
    pub async fn news(&self) -> BTreeMap<Id, Written> {
        self.has_news.notified().await;
        std::mem::take(&mut lock(&self.state).untold)
    }
}
