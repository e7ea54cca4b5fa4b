//! Waits until acknowledged entries have reached this node's subscribers and trackers.

use super::Executor;
use crate::resp::backend::encoded;
use crate::resp::events::{Feed, Start};
use crate::resp::peers::calls::PAUSE;
use chainring_model::chain::Reads;
use chainring_model::front::delivery::Barrier;
use chainring_model::front::reader::{Audience, Phase, Reader};
use futures_util::future::{join, join_all};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Maximum time for which the reply to a write waits for its invalidations.
const WRITE_WAIT: Duration = Duration::from_secs(1);

impl Executor {
    /// Waits until every message that was acknowledged before the call is in the mailboxes. Returns
    /// `false` if the deadline passes first, or the node's replica is not a chain member.
    pub(in crate::resp) async fn await_delivery(&self, deadline: Duration) -> bool {
        self.within(deadline, self.await_chains(&|_| true)).await == Some(true)
    }

    /// Does the same, but waits for no chain whose nodes are all silent, and never beyond `limit`.
    pub(in crate::resp) async fn await_live_chains(&self, limit: Duration) -> bool {
        let live = self.updates().live();
        let is_live = |chain| self.0.calls.others(Some(chain)).iter().any(|it| live.contains(it));
        timeout(limit, self.await_chains(&is_live)).await == Ok(true)
    }

    /// Waits for the own chain and the chosen others. Returns whether every chain has delivered.
    async fn await_chains(&self, is_chosen: &(dyn Fn(usize) -> bool + Sync)) -> bool {
        let others = self.needed_feeds(Audience::Subscribers).map(|feed| async move {
            is_chosen(feed.chain).then(|| feed.reader.send_modify(Reader::start))?;
            let (_, end) = self.ask_end(&feed, u32::MAX).await?;
            feed.until(|reader| reader.has_passed(end)).await;
            Some(())
        });
        let (own, others) = join(self.await_own_chain(), join_all(others)).await;
        own.is_some() && !others.contains(&None) && self.is_relaying()
    }

    /// Returns whether the node has a place in each other chain's messages, and so notices a gap.
    pub(in crate::resp) fn is_relaying(&self) -> bool {
        self.needed_feeds(Audience::Subscribers).all(|feed| feed.reader.borrow().has_passed(0))
    }

    fn feeds(&self, audience: Audience) -> impl Iterator<Item = Arc<Feed>> {
        self.events().feeds().into_iter().filter(move |feed| feed.audience == audience)
    }

    fn needed_feeds(&self, audience: Audience) -> impl Iterator<Item = Arc<Feed>> {
        self.feeds(audience).filter(|feed| feed.is_needed())
    }

    /// Waits until the local replica has committed every entry that was acknowledged before the
    /// call. Returns `None` if it is not a chain member.
    pub(super) async fn await_own_chain(&self) -> Option<()> {
        // After a process pause, the replica's status shows an expired lease until the replica
        // handles an event. Send a read to make it handle one.
        let nothing = encoded(|run| run.literal(b"+OK\r\n"));
        self.ask(self.node().own_chain(), Some(Reads::Any), &nothing).await.ok()?;
        self.pass(&Mutex::default()).await
    }

    /// Waits for `work` until the deadline, and beyond it while a node is busy. So this is only
    /// for a wait that does no harm however long it takes.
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
        let member = self.node().member(0).filter(|_| !self.events().needs_other_chains())?;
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

    /// Waits until each other chain is read for the trackers, or has timed out.
    pub(in crate::resp) async fn await_other_chains(&self) {
        self.feeds(Audience::Caches).for_each(|feed| feed.reader.send_modify(Reader::start));
        for feed in self.needed_feeds(Audience::Caches) {
            feed.until(|reader| reader.phase() != Phase::Starting).await;
        }
    }

    /// Waits until the invalidations of the acknowledged writes to `chain` are queued. The tail
    /// answers before other nodes learn of a commit, so without this wait a client would find the
    /// old value in its cache after its own write. Empties the caches if the wait fails.
    pub(super) async fn await_invalidations(&self, chain: usize) {
        let feed = self.feeds(Audience::Caches).find(|feed| feed.chain == chain);
        let wait = async {
            let Some(feed) = &feed else {
                return self.events().trackers.await_own_chain(self.node()).await;
            };
            let is_unused = |it: &Reader| matches!(it.phase(), Phase::Idle | Phase::Starting);
            while !is_unused(&feed.reader.borrow()) {
                if let Some(end) = self.ask_end_of_changes(feed).await {
                    return feed.until(|reader| is_unused(reader) || reader.has_passed(end)).await;
                }
                sleep(PAUSE).await;
            }
        };
        // The write has happened, so its reply must not wait for a failover.
        let is_lost = feed.as_ref().is_some_and(|feed| feed.phase() == Phase::Lost);
        if is_lost || timeout(WRITE_WAIT, wait).await.is_err() {
            self.events().reset(Audience::Caches);
        }
    }
}
