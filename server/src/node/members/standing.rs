//! Delays serving until peers confirm that the node's store does not replace a lost store, and
//! stops the node when it is removed from the cluster. [`standing`] makes both decisions.

use super::Membership;
use crate::config::OTHER_CHAINS;
use crate::members::{Members, UNCONFIRMED};
use crate::status::me;
use chainring_commands::internal::cold;
use chainring_model::roster::{Record, Standing, standing};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Interval between polls of the UDP socket before the actors have started.
const POLL: Duration = Duration::from_millis(5);

/// The delay before a node first logs that it is waiting for its peers, and the interval at which
/// it repeats that warning.
const LOG_AFTER: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(60)];

impl Membership {
    /// Waits until the node may serve, calling `receive` repeatedly, and then returns `None`. If a
    /// peer has recorded an earlier store for this node, returns that peer's number instead.
    ///
    /// # Errors
    /// When the node was removed, or its directory cannot be written.
    pub async fn admit(&self, mut receive: impl FnMut()) -> Result<Option<u32>, String> {
        let mut log_at = Instant::now() + LOG_AFTER[0];
        loop {
            match self.standing() {
                Standing::Serves => return self.confirm().map(|()| None),
                Standing::Removed => return Err(self.until_removed().await),
                Standing::LostStore(peer) => return Ok(Some(peer)),
                Standing::Waits(_) if self.lock().has_other_chains => {
                    return Err(format!("in the cluster file, {OTHER_CHAINS}"));
                }
                Standing::Waits(nodes) if Instant::now() >= log_at => {
                    log_at += LOG_AFTER[1];
                    warn!(
                        ?nodes,
                        "this node has new stores, and serves once all other nodes have confirmed \
                         that it had none before: start them"
                    );
                }
                Standing::Waits(_) => {}
            }
            receive();
            sleep(POLL).await;
        }
    }

    /// Waits until this node is removed from the cluster, persists the removal, and returns a
    /// message for the operator.
    pub async fn until_removed(&self) -> String {
        while self.standing() != Standing::Removed {
            self.removed.notified().await;
        }
        self.save().await;
        explain_removal(&self.dir)
    }

    /// Records which store the peer's node list names for this node. The response is ignored if two
    /// nodes resolve to `address`, as when pods swap IP addresses, because its sender is ambiguous.
    pub(super) fn note_record(&self, peer: u32, address: SocketAddr, list: &Members) {
        let nodes = self.cluster().nodes;
        if !nodes.iter().filter(|node| node.udp == address).map(|node| node.id).eq([peer]) {
            return;
        }
        if list.first_chains() != self.own.gateway.iter().count() as u32 {
            return self.lock().has_other_chains = true;
        }
        let own = self.own.store.as_deref().unwrap_or_default();
        self.lock().records.insert(peer, Record::of(list.store_of(&self.own), own));
    }

    pub(super) fn standing(&self) -> Standing {
        let (state, cluster) = (self.lock(), self.cluster());
        let peers = cluster.nodes.iter().map(|node| node.id).filter(|id| *id != self.own.id);
        let record = |id| (id, state.records.get(&id).copied().unwrap_or(Record::Missing));
        let is_removed = state.known.has_forgotten(&self.own);
        standing(is_removed, state.is_confirmed, &cold::map(peers.map(record)))
    }

    fn confirm(&self) -> Result<(), String> {
        if std::mem::replace(&mut self.lock().is_confirmed, true) {
            return Ok(());
        }
        let marker = self.dir.join(UNCONFIRMED);
        let removed = fs::remove_file(&marker).and_then(|()| File::open(&self.dir)?.sync_all());
        removed.map_err(|error| format!("cannot remove {}: {error}", marker.display()))
    }
}

/// Returns the error message for a node that was removed from the cluster.
pub(super) fn explain_removal(dir: &Path) -> String {
    format!(
        "the cluster has forgotten this node (by `replace`, `forget` or `chains remove`), so it \
         must not serve. Keep {} until `{me} status` says HEALTHY. To use this machine again, add \
         a new node with `{me} join`",
        dir.display(),
        me = me()
    )
}
