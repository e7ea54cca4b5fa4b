//! The channels to which a node's connections have asked to subscribe, and are not confirmed yet.
//!
//! Celery stores a result, and publishes it on a channel with the key's name. Its client sends
//! `SUBSCRIBE`, and at once `GET` on another connection. Redis usually executes them in that order,
//! so one of them brings the result. Here a subscription takes as long as a write, so a read of
//! such a key waits for it. That only delays the read, and no guarantee rests on it.
//!
//! The read waits for up to a second, and not at all with `read-policy eventual`.

use crate::mutex::lock;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use xxhash_rust::xxh3::xxh3_64;

/// For how long after its arrival a subscription holds reads up.
const LONGEST_WAIT: Duration = Duration::from_secs(1);

/// Further subscriptions hold no read up.
const MAX_PENDING: usize = 1 << 16;

/// The hash of a channel, and a serial number.
pub(in crate::resp) type Place = (u64, u64);

#[derive(Default)]
pub(in crate::resp) struct Subscribing {
    /// Until when each subscription holds reads up.
    pending: Mutex<BTreeMap<Place, Instant>>,
    /// When expired subscriptions were last removed to make room.
    swept: Mutex<Option<Instant>>,
    has_any: AtomicBool,
    serial: AtomicU64,
    confirmed: Notify,
}

/// A subscription that is pending until this is dropped.
pub(in crate::resp) struct Pending(Arc<Subscribing>, Place);

impl Subscribing {
    pub fn add(self: &Arc<Self>, channel: &[u8]) -> Option<Pending> {
        let (hash, mut pending) = (xxh3_64(channel), lock(&self.pending));
        let now = Instant::now();
        if pending.len() >= MAX_PENDING
            && lock(&self.swept).is_none_or(|at| now >= at + LONGEST_WAIT)
        {
            *lock(&self.swept) = Some(now);
            pending.retain(|_, end| now < *end);
        }
        (pending.len() < MAX_PENDING).then(|| {
            let place = (hash, self.serial.fetch_add(1, Relaxed));
            pending.insert(place, now + LONGEST_WAIT);
            self.has_any.store(true, Relaxed);
            Pending(Arc::clone(self), place)
        })
    }

    #[inline]
    pub fn has_any(&self) -> bool {
        self.has_any.load(Relaxed)
    }

    /// Returns the newest pending subscription to a channel.
    pub fn find(&self, channel: &[u8]) -> Option<Place> {
        self.newest((xxh3_64(channel), u64::MAX)).map(|(place, _)| place)
    }

    /// Waits for a subscription, and for the earlier ones to its channel.
    pub async fn wait(&self, place: Place) {
        loop {
            let confirmed = self.confirmed.notified();
            let Some((_, end)) = self.newest(place) else { return };
            _ = timeout_at(end, confirmed).await;
        }
    }

    fn newest(&self, up_to: Place) -> Option<(Place, Instant)> {
        let pending = lock(&self.pending);
        let (place, end) = pending.range((up_to.0, 0)..=up_to).next_back()?;
        (Instant::now() < *end).then_some((*place, *end))
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let mut pending = lock(&self.0.pending);
        pending.remove(&self.1);
        self.0.has_any.store(!pending.is_empty(), Relaxed);
        self.0.confirmed.notify_waiters();
    }
}
