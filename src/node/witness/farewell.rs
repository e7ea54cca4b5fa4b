//! A node that stops tells the others how far its disk is, so that they refuse any older copy.

use chainring_model::witness::Msg;
use chainring_runtime::driver::Inbox;
use chainring_runtime::journal::Length;
use stateright::actor::Id;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long a node stays at least, to answer other nodes that stop at the same time.
const SHORTEST: Duration = Duration::from_millis(100);

/// How long it waits at the most: another node may be down.
const LONGEST: Duration = Duration::from_millis(400);

/// How long the witness's thread is given to send what it has put out.
const SENDING: Duration = Duration::from_millis(10);

/// How far a witness is in telling the others.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Told {
    /// How many records it knows its disk to have.
    pub records: u64,
    /// Whether all others have saved that, but for those that it has never heard.
    pub is_seen: bool,
}

/// The way to a node's witness, for the node's stop.
pub(in crate::node) struct Farewell {
    pub(super) witness: Inbox<Msg>,
    pub(super) id: Id,
    pub(super) journal: Length,
    pub(super) told: watch::Receiver<Told>,
}

impl Farewell {
    /// Tells the others, and waits for their answers. The node has to receive meanwhile.
    pub async fn tell_and_wait(&mut self) {
        tokio::join!(self.tell_until(|told| told.is_seen), sleep(SHORTEST));
    }

    /// Tells the others of the last records, when the actors have ended and nothing is received.
    pub async fn tell(&mut self) {
        self.tell_until(|_| true).await;
        sleep(SENDING).await;
    }

    async fn tell_until(&mut self, is_done: impl Fn(&Told) -> bool) {
        let records = self.journal.records();
        self.witness.try_deliver(self.id, Msg::Grown(records));
        let done = self.told.wait_for(|told| told.records >= records && is_done(told));
        // Otherwise the others know what they were told a second ago, as after a crash.
        let _ = timeout(LONGEST, done).await;
    }
}
