//! Lets a node's tasks wait for a snapshot of the replica's rows, or for the replica to stop
//! because its disk was rolled back.

use crate::node::chain::ChainProtocol;
use crate::node::protocol::StoreOf;
use chainring_model::chain::snapshot::has_committed_rows;
use chainring_model::chain::{View, replica};
use stateright::actor::Id;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::{oneshot, watch};

/// A replica's rows as of one commit index. Drop it soon: it keeps later writes in memory.
pub(crate) struct Snapshot {
    pub store: StoreOf<ChainProtocol>,
    pub committed: u64,
    /// The index of the last entry in the log.
    pub last: u64,
    pub keys: u64,
    pub view: View,
}

/// Shared by the observer of a replica and the tasks that wait for it.
#[derive(Debug, Default)]
pub(crate) struct ReplicaMonitor {
    wanted: Mutex<Vec<oneshot::Sender<Box<Snapshot>>>>,
    /// The chain member whose message revealed a disk rollback and so stopped the replica.
    stopped_by: watch::Sender<Option<Id>>,
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Snapshot at {}", self.committed)
    }
}

impl ReplicaMonitor {
    /// Returns a snapshot after the replica's next step, or `None` if the replica is not a chain
    /// member or its data has diverged.
    pub async fn snapshot(&self) -> Option<Box<Snapshot>> {
        let (sender, receiver) = oneshot::channel();
        self.wanted().retain(|other| !other.is_closed());
        self.wanted().push(sender);
        receiver.await.ok()
    }

    /// Waits until the replica stops because its disk was rolled back. Returns the chain member
    /// whose message revealed the rollback.
    pub async fn stopped(&self) -> Id {
        let mut stopped_by = self.stopped_by.subscribe();
        loop {
            if let Some(member) = *stopped_by.borrow_and_update() {
                return member;
            }
            // The sender lives as long as `self`.
            let _ = stopped_by.changed().await;
        }
    }

    /// Answers the waiting requests for a snapshot, after a step of the replica.
    pub(super) fn observe(&self, id: Id, replica: &replica::State<StoreOf<ChainProtocol>>) {
        for wanted in self.wanted().drain(..).filter(|_| has_committed_rows(id, replica)) {
            let (store, view) = (replica.store.clone(), replica.view.clone());
            let (committed, last, keys) = (replica.committed, replica.last(), replica.keys);
            // The task may have stopped waiting.
            let _ = wanted.send(Box::new(Snapshot { store, committed, last, keys, view }));
        }
    }

    /// Records the sender of the message that stopped the replica. Only the first call counts.
    pub(super) fn stop(&self, src: Id) {
        self.stopped_by.send_modify(|member| _ = member.get_or_insert(src));
    }

    fn wanted(&self) -> MutexGuard<'_, Vec<oneshot::Sender<Box<Snapshot>>>> {
        self.wanted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
