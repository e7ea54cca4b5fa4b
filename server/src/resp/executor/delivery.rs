//! Waits until acknowledged entries have reached this node's subscribers and trackers.

use super::Executor;
use crate::resp::backend::encoded;
use crate::resp::events::Start;
use chainring_model::chain::Reads;
use chainring_model::front::delivery::Barrier;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::timeout;

impl Executor {
    /// Waits until the local replica has committed every entry that was acknowledged before the
    /// call. Returns `None` if it is not a chain member.
    pub(super) async fn await_own_chain(&self) -> Option<()> {
        // After a process pause, the replica's status shows an expired lease until the replica
        // handles an event. Send a read to make it handle one.
        let nothing = encoded(|run| run.literal(b"+OK\r\n"));
        self.ask(self.node().own_chain(), Some(Reads::Any), &nothing).await.ok()?;
        self.pass(&Mutex::default()).await
    }

    /// Waits for `work` until the deadline, and beyond it while a node is busy.
    pub(in crate::resp) async fn within<T>(
        &self,
        mut left: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = std::pin::pin!(work);
        loop {
            match timeout(left, &mut work).await {
                Ok(done) => return Some(done),
                Err(_) => left = self.node().grace()?,
            }
        }
    }

    /// Returns the log position at which a new subscription starts, or `None` if the subscription
    /// cannot start yet. With several chains, their members have to be asked first.
    pub(in crate::resp) fn start_subscription(&self) -> Option<Start> {
        let member = self.node().member(0).filter(|_| self.node().count() == 1)?;
        self.events().subscribers.start(member)
    }

    /// Waits until messages have been delivered up to the log index in `barrier`. Returns `None` if
    /// the local replica is not a chain member.
    pub(in crate::resp) async fn pass(&self, barrier: &Mutex<Barrier>) -> Option<()> {
        while let Some(progress) =
            self.events().subscribers.wait_at(barrier, self.node().member(self.node().own_chain())?)
        {
            let _ = progress.await; // ends when its sender is dropped
        }
        Some(())
    }

    /// Waits until the trackers get the changes of each other chain, or are closed.
    pub(in crate::resp) async fn await_other_chains(&self) {
        let spawn = |chain| {
            let this = self.clone();
            tokio::spawn(async move {
                this.events().trackers.follow(this.node(), &this.0.calls, chain).await;
            });
        };
        self.events().trackers.await_other_chains(self.node(), spawn).await;
    }
}
