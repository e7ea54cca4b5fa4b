//! How far a node has read the other chains' messages and changed keys.
//!
//! Clients depend only on the chains that may have keys, so no other chain delays or resets them.
//! The node still reads such a chain if it can. When the chain gets keys, the clients go on if the
//! node has had a place in its stream since before, and are reset otherwise.

use super::Events;
use crate::mutex::lock;
use chainring_model::front::reader::{Audience, Phase, Reader};
use stateright::actor::Id;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

/// The most that one poll adds to the subscribers' timeout, so that a node that was paused does not
/// blame the other chains. A cache grows stale in a pause too.
const LONGEST_TICK: Duration = Duration::from_millis(500);

/// One other chain, as it is read for one audience.
pub(in crate::resp) struct Feed {
    pub chain: usize,
    pub audience: Audience,
    /// Clients are told or reset under its lock, so whoever sees its progress comes after that.
    pub reader: watch::Sender<Reader>,
    /// The member that gave the last useful answer.
    pub source: Mutex<Option<Id>>,
    /// Whether the chain may have keys, or entries about its former keys that were not read yet.
    is_needed: AtomicBool,
}

impl Feed {
    fn new(chain: usize, audience: Audience) -> Arc<Self> {
        Arc::new(Feed {
            chain,
            audience,
            reader: watch::Sender::new(Reader::new(audience)),
            source: Mutex::default(),
            is_needed: AtomicBool::new(false),
        })
    }

    /// Returns whether clients depend on the chain.
    pub fn is_needed(&self) -> bool {
        self.is_needed.load(SeqCst)
    }

    pub fn phase(&self) -> Phase {
        self.reader.borrow().phase()
    }

    /// Waits until the reader meets a condition.
    pub async fn until(&self, holds: impl FnMut(&Reader) -> bool) {
        // This fails only without a sender.
        _ = self.reader.subscribe().wait_for(holds).await;
    }
}

impl Events {
    /// Returns the readers of the other chains.
    pub(in crate::resp) fn feeds(&self) -> Vec<Arc<Feed>> {
        lock(&self.feeds).clone()
    }

    /// Returns whether clients depend on another chain than the node's own.
    pub(in crate::resp) fn needs_other_chains(&self) -> bool {
        lock(&self.feeds).iter().any(|feed| feed.is_needed())
    }

    pub(super) fn add_feeds(&self, chain: usize) {
        let feeds = [Audience::Subscribers, Audience::Caches].map(|it| Feed::new(chain, it));
        lock(&self.feeds).extend(feeds);
        self.need_active_chains();
    }

    /// Forgets a removed chain, and resets the clients that may lack its last entries.
    pub(super) fn remove_feeds(&self, chain: usize) {
        let removed = Vec::from_iter(lock(&self.feeds).extract_if(.., |feed| feed.chain == chain));
        removed.iter().filter(|feed| feed.is_needed()).for_each(|feed| self.reset(feed.audience));
    }

    /// Makes clients depend on each chain that may have keys by the newest map.
    pub(super) fn need_active_chains(&self) {
        let map = self.maps.newest();
        for feed in self.feeds().iter().filter(|it| map.active().contains(&(it.chain as u32))) {
            if feed.is_needed.swap(true, SeqCst) {
                continue;
            }
            feed.reader.send_modify(|reader| {
                if matches!(reader.phase(), Phase::At(_)) {
                    return;
                }
                // Caches fill again at once. After a timeout, the reader empties them again when
                // it has found its place.
                if feed.audience == Audience::Caches && self.has_clients(feed.audience) {
                    reader.start();
                    reader.on_tick(feed.audience.timeout());
                }
                self.reset(feed.audience);
            });
        }
    }

    /// Ends the dependence on a chain that has given up its keys.
    pub(in crate::resp) fn release(&self, feed: &Feed) {
        feed.is_needed.store(false, SeqCst);
        // It may have got keys again meanwhile.
        self.need_active_chains();
    }

    /// Resets the clients that have had no news of a chain for too long, and starts to read the
    /// chains that no client has waited for.
    pub(super) fn poll_feeds(&self, elapsed: Duration) {
        for feed in self.feeds() {
            let Feed { chain, audience, reader, .. } = &*feed;
            if !feed.is_needed() {
                if feed.phase() == Phase::Idle && self.has_clients(*audience) {
                    reader.send_modify(Reader::start);
                }
                continue;
            }
            let elapsed = match audience {
                // `PUBLISH` uses the first chain, and must reach its subscribers while another is
                // down. The reader keeps its place there, so it still notices a gap.
                Audience::Subscribers if *chain != 0 => continue,
                Audience::Subscribers => elapsed.min(LONGEST_TICK),
                Audience::Caches => elapsed,
            };
            reader.send_if_modified(|it| {
                it.on_tick(elapsed).then(|| self.reset(*audience)).is_some()
            });
        }
    }

    fn has_clients(&self, audience: Audience) -> bool {
        match audience {
            Audience::Subscribers => self.subscribers.totals()[0] > 0,
            Audience::Caches => self.trackers.has_clients(),
        }
    }
}
