//! Announces a stopping node's final disk position, so that other nodes refuse any older copy.

use chainring_model::witness::Msg;
use chainring_runtime::driver::Inbox;
use chainring_runtime::journal::Length;
use stateright::actor::Id;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long a node stays at least, to answer other nodes that stop at the same time.
const MIN_WAIT: Duration = Duration::from_millis(100);

/// Maximum wait for acknowledgements, since another node may be down.
const MAX_WAIT: Duration = Duration::from_millis(400);

/// Time allowed for the detector's thread to send its last messages.
const FLUSH_TIME: Duration = Duration::from_millis(10);

/// The rollback detector's progress in announcing this node's disk position.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Announced {
    /// The number of journal records that the detector knows of.
    pub records: u64,
    /// Whether all other nodes have saved that position, except those that never answered.
    pub is_seen: bool,
}

/// A handle to the rollback detector, for use at shutdown.
pub(in crate::node) struct ShutdownNotifier {
    pub(super) witness: Inbox<Msg>,
    pub(super) id: Id,
    pub(super) journal: Length,
    pub(super) announced: watch::Receiver<Announced>,
}

impl ShutdownNotifier {
    /// Announces the disk position and waits for answers. The node must keep receiving meanwhile.
    pub async fn announce_and_wait(&mut self) {
        tokio::join!(self.announce_until(|announced| announced.is_seen), sleep(MIN_WAIT));
    }

    /// Announces the final position after the actors have stopped, when no answer can be received.
    pub async fn announce(&mut self) {
        self.announce_until(|_| true).await;
        sleep(FLUSH_TIME).await;
    }

    async fn announce_until(&mut self, is_done: impl Fn(&Announced) -> bool) {
        let records = self.journal.records();
        self.witness.try_deliver(self.id, Msg::Grown(records));
        let done =
            self.announced.wait_for(|announced| announced.records >= records && is_done(announced));
        // After a timeout the other nodes keep a position about a second old, as after a crash.
        let _ = timeout(MAX_WAIT, done).await;
    }
}
