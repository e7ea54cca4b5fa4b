//! Announces a stopping node's final journal position, so that its peers can detect a restart from
//! an older copy of its disk.

use chainring_model::witness::Msg;
use chainring_runtime::driver::Inbox;
use chainring_runtime::journal::Length;
use stateright::actor::Id;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Minimum time that a stopping node stays up, so that it can acknowledge the announcements of
/// peers that are stopping at the same time.
const MIN_WAIT: Duration = Duration::from_millis(100);

/// Maximum wait for acknowledgements, since another node may be down.
const MAX_WAIT: Duration = Duration::from_millis(400);

/// Time allowed for the detector's thread to send its last messages.
const FLUSH_TIME: Duration = Duration::from_millis(10);

/// The rollback detector's progress in announcing this node's journal position.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Announced {
    /// The number of journal records that the detector knows of.
    pub records: u64,
    /// Whether all peers have saved the journal position `records`, ignoring peers that never
    /// responded.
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
    /// Announces the journal position to peers and waits for their acknowledgements. The node must
    /// keep receiving datagrams meanwhile.
    pub async fn announce_and_wait(&mut self) {
        tokio::join!(self.announce_until(|announced| announced.is_seen), sleep(MIN_WAIT));
    }

    /// Announces the final journal position without waiting for acknowledgements, which cannot be
    /// received once the actors have stopped.
    pub async fn announce(&mut self) {
        self.announce_until(|_| true).await;
        sleep(FLUSH_TIME).await;
    }

    async fn announce_until(&mut self, is_done: impl Fn(&Announced) -> bool) {
        let records = self.journal.records();
        self.witness.try_deliver(self.id, Msg::Grown(records));
        let done =
            self.announced.wait_for(|announced| announced.records >= records && is_done(announced));
        // A timeout is tolerable: peers then keep a journal position that is about a second old, as
        // they would after a crash.
        let _ = timeout(MAX_WAIT, done).await;
    }
}
