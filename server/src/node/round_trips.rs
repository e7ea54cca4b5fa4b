//! The round trips to other nodes, from which timers and windows take their sizes.
//!
//! QUIC measures a link all the time. The older transport does so only while it probes, so a node
//! also times the clock questions that it sends each second.

use super::level::NodeLevel;
use crate::mutex::lock;
use chainring_model::shaping::{Link, Network};
use chainring_runtime::transport::Transport;
use stateright::actor::Id;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// A longer round trip is that of a node that was paused, and must not delay its recovery.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(500);

/// The longest time for which a queue postpones a retry.
const MAX_QUEUE_DELAY: Duration = Duration::from_secs(5);

/// The shortest of this many answers counts, since a busy node delays some.
const SAMPLES: usize = 3;

/// How long the samples of a silent node are kept.
const MEMORY: Duration = Duration::from_secs(10);

/// A node's measurements of its links.
pub(crate) struct RoundTrips {
    transport: Arc<OnceLock<Transport>>,
    level: Arc<NodeLevel>,
    samples: Mutex<HashMap<SocketAddr, Samples>>,
    /// The longest round trip in `samples`, in microseconds.
    farthest: AtomicU64,
}

struct Samples {
    latest: [Duration; SAMPLES],
    at: Instant,
}

impl Samples {
    fn round_trip(&self) -> Duration {
        self.latest.into_iter().fold(MAX_ROUND_TRIP, Duration::min)
    }
}

impl RoundTrips {
    pub fn new(transport: &Arc<OnceLock<Transport>>, level: &Arc<NodeLevel>) -> Arc<Self> {
        let (transport, level) = (Arc::clone(transport), Arc::clone(level));
        let (samples, farthest) = Default::default();
        Arc::new(RoundTrips { transport, level, samples, farthest })
    }

    /// Records how long an actor's node took to answer.
    pub fn note(&self, actor: Id, took: Duration) {
        let Some(peer) = self.transport.get().and_then(|it| it.book().address(actor)) else {
            return;
        };
        let (mut all, at) = (lock(&self.samples), Instant::now());
        // The first answer may have waited for its node to start, so it does not count alone.
        let mut latest = all.get(&peer).map_or([took, Duration::ZERO, took], |it| it.latest);
        latest.rotate_right(1);
        latest[0] = took;
        all.insert(peer, Samples { latest, at });
        all.retain(|_, it| at < it.at + MEMORY);
        let farthest = all.values().map(Samples::round_trip).max().unwrap_or_default();
        self.farthest.store(farthest.as_micros() as u64, Relaxed);
    }
}

impl Network for RoundTrips {
    fn link(&self, actor: Id) -> Option<Link> {
        let transport = self.transport.get()?;
        let (stats, peer) = (transport.link(actor), transport.book().address(actor)?);
        let is_reliable = stats.is_some_and(|it| it.is_quic);
        let timed = lock(&self.samples).get(&peer).map(Samples::round_trip);
        let timed = timed.filter(|it| !is_reliable && !it.is_zero());
        Some(Link {
            round_trip: timed.or(stats.map(|it| it.round_trip))?.min(MAX_ROUND_TRIP),
            queue_delay: stats.map_or(Duration::ZERO, |it| it.queue_delay.min(MAX_QUEUE_DELAY)),
            is_reliable,
        })
    }

    #[inline]
    fn farthest(&self) -> Duration {
        Duration::from_micros(self.farthest.load(Relaxed))
    }

    fn reads_ahead(&self) -> bool {
        self.level.in_use().reads_pages_ahead()
    }
}
