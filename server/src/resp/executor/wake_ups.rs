//! Wakes the clients that are blocked on keys of another chain.
//!
//! The client's node asks a member of that chain to watch the keys, and asks again every second.
//! The member tells it of each write. A lost message only delays a client until its next retry.

use super::Executor;
use crate::mutex::lock;
use crate::resp::peers::calls::{FEW_TRIES, PAUSE, Packet, Request, Response};
use chainring_model::kv::Value;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

/// The interval between two requests for the same key.
const RENEWAL: Duration = Duration::from_secs(1);

/// How long a key stays watched after a client has last found it empty. This is longer than any
/// pause between a blocked client's retries.
const KEPT: Duration = Duration::from_secs(15);

/// The most keys in one message.
const ROWS: usize = 256;

/// The keys of other chains that clients wait for.
#[derive(Default)]
pub(super) struct Awaited {
    /// When a client last found each empty, and whether a member watches it.
    rows: Mutex<BTreeMap<ChainAndRow, (Instant, bool)>>,
    added: Notify,
}

type ChainAndRow = (usize, Vec<u8>);

impl Executor {
    /// Has a member of another chain watch these main rows. Returns whether it does so already.
    pub(in crate::resp) fn watch_rows(&self, chain: usize, rows: &[Vec<u8>]) -> bool {
        if chain == self.node().own_chain() || !self.level().wakes_other_chains() {
            return false;
        }
        let (mut all, now, mut are_watched) = (lock(&self.0.awaited.rows), Instant::now(), true);
        for row in rows {
            let (used, is_watched) = all.entry((chain, row.clone())).or_insert((now, false));
            (*used, are_watched) = (now, are_watched && *is_watched);
        }
        if !are_watched {
            self.0.awaited.added.notify_waiters();
        }
        are_watched
    }

    /// Tells the nodes of other chains of writes in this one.
    pub(super) async fn tell_wake_ups(self) {
        loop {
            for (node, rows) in self.events().watchers.news().await {
                for rows in Vec::from_iter(rows).chunks(ROWS) {
                    self.0.calls.send(&[node], &Packet::Written(rows.into()));
                }
            }
        }
    }

    /// Asks another chain to watch the keys that clients wait for.
    pub(super) async fn keep_watched(&self, chain: usize) {
        let (mut turn, mut renewal) = (fastrand::usize(..1 << 16), Instant::now());
        loop {
            let (added, now) = (self.0.awaited.added.notified(), Instant::now());
            let renews = now >= renewal;
            let mut rows = Vec::new();
            lock(&self.0.awaited.rows).retain(|(its, row), (used, is_watched)| {
                let is_due = *its == chain && (renews || !*is_watched);
                rows.extend((is_due && now < *used + KEPT).then(|| Value::from(&row[..])));
                now < *used + KEPT
            });
            renewal = if renews { now + RENEWAL } else { renewal };
            let nodes = if rows.is_empty() { Vec::new() } else { self.0.calls.others(Some(chain)) };
            let member = nodes.get(turn % nodes.len().max(1));
            if rows.is_empty() || self.ask_to_watch(member, chain, &rows).await {
                _ = timeout_at(renewal, added).await;
            } else {
                let is_own = |(key, _): &(&(usize, _), _)| key.0 == chain;
                lock(&self.0.awaited.rows).iter_mut().filter(is_own).for_each(|it| it.1.1 = false);
                turn += 1;
                sleep(PAUSE).await;
            }
        }
    }

    /// Returns whether the member watches all these rows. Clients whose keys were not watched
    /// before try again, since they may have missed a write.
    async fn ask_to_watch(&self, member: Option<&Id>, chain: usize, rows: &[Value]) -> bool {
        let Some(member) = member else { return false };
        for rows in rows.chunks(ROWS) {
            let response = self.0.calls.call(*member, Request::Watch(rows.into()), FEW_TRIES).await;
            if !matches!(response, Some(Response::Done)) {
                return false;
            }
            for row in rows {
                let known = lock(&self.0.awaited.rows)
                    .get_mut(&(chain, row.to_vec()))
                    .map(|it| std::mem::replace(&mut it.1, true));
                if known == Some(false) {
                    self.events().waiters.retry(Some(row));
                }
            }
        }
        true
    }

    /// Answers `Request::Watch`.
    pub(super) fn watch_for(&self, node: Id, rows: &[Value]) -> Response {
        let is_member = self.node().follows(self.node().own_chain()).is_some();
        if is_member && self.events().watchers.watch(node, rows) {
            Response::Done
        } else {
            Response::Gone
        }
    }
}
