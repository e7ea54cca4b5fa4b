//! The round trips to other nodes, from which timers and windows take their sizes.
//!
//! QUIC measures a link all the time. The older transport does so only while it probes, so a node
//! also times the clock questions that it sends at least once a second. They also bound QUIC's
//! estimate, which stays high for a while after a peer has paused.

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

/// Answers that take over [`MAX_ROUND_TRIP`] count only once they have kept coming for this long.
const PERSISTENCE: Duration = Duration::from_secs(3);

/// After this time, the samples of a silent node only bound the transport's estimate.
const MEMORY: Duration = Duration::from_secs(10);

/// A node that has not answered for this long has missed at least two questions.
const SILENCE: Duration = Duration::from_millis(2500);

/// Answers that arrive within this time count as one, since they may have waited for one pause.
const BURST: Duration = Duration::from_millis(500);

/// A node's measurements of its links.
pub(crate) struct RoundTrips {
    transport: Arc<OnceLock<Transport>>,
    samples: Mutex<HashMap<SocketAddr, Samples>>,
    /// The longest recent round trip in `samples`, in microseconds.
    farthest: AtomicU64,
}

struct Samples {
    latest: [Duration; SAMPLES],
    /// The last answers' round trips, however long they were, and their arrivals. Newest first.
    answers: [(Duration, Instant); SAMPLES],
    /// Since when all answers have taken over [`MAX_ROUND_TRIP`].
    slow_since: Option<Instant>,
}

impl Samples {
    /// The first answer may have waited for its node to start, so it does not count alone.
    fn new(took: Duration, at: Instant) -> Self {
        let answers = [(Duration::ZERO, at); SAMPLES];
        Samples { latest: [took, Duration::ZERO, took], answers, slow_since: None }
    }

    fn note(&mut self, took: Duration, at: Instant) {
        if at - self.answers[0].1 < BURST {
            self.answers[0].0 = self.answers[0].0.min(took);
        } else {
            self.answers.rotate_right(1);
            self.answers[0] = (took, at);
        }
        self.slow_since = (took > MAX_ROUND_TRIP).then_some(self.slow_since.unwrap_or(at));
        if self.slow_since.is_none_or(|since| at >= since + PERSISTENCE) {
            self.latest.rotate_right(1);
            self.latest[0] = took;
        }
    }

    fn is_recent(&self) -> bool {
        self.answers[0].1.elapsed() < MEMORY
    }

    fn lasting(&self, now: Instant) -> Option<Duration> {
        let shortest = self.answers.iter().map(|(took, _)| *took).min();
        shortest.filter(|_| now - self.answers[0].1 < SILENCE)
    }

    fn round_trip(&self) -> Duration {
        self.latest.into_iter().fold(MAX_ROUND_TRIP, Duration::min)
    }
}

impl RoundTrips {
    pub fn new(transport: &Arc<OnceLock<Transport>>) -> Arc<Self> {
        let transport = Arc::clone(transport);
        let (samples, farthest) = Default::default();
        Arc::new(RoundTrips { transport, samples, farthest })
    }

    /// Records how long an actor's node took to answer.
    pub fn note(&self, actor: Id, took: Duration) {
        let Some(peer) = self.transport.get().and_then(|it| it.book().address(actor)) else {
            return;
        };
        let (mut all, at) = (lock(&self.samples), Instant::now());
        all.entry(peer).or_insert_with(|| Samples::new(took, at)).note(took, at);
        let recent = all.values().filter(|it| it.is_recent());
        let farthest = recent.map(Samples::round_trip).max().unwrap_or_default();
        self.farthest.store(farthest.as_micros() as u64, Relaxed);
    }

    /// Returns how long all recent answers of an actor's node took at least, unless it is silent.
    pub fn lasting(&self, actor: Id) -> Option<Duration> {
        let peer = self.transport.get()?.book().address(actor)?;
        lock(&self.samples).get(&peer)?.lasting(Instant::now())
    }
}

impl Network for RoundTrips {
    fn link(&self, actor: Id) -> Option<Link> {
        let transport = self.transport.get()?;
        let (stats, peer) = (transport.link(actor), transport.book().address(actor)?);
        let is_reliable = stats.is_some_and(|it| it.is_quic);
        let timed = lock(&self.samples).get(&peer).map(|it| (it.round_trip(), it.is_recent()));
        let round_trip = match timed.filter(|it| !it.0.is_zero()) {
            Some((timed, true)) if !is_reliable => timed,
            Some((timed, _)) => stats?.round_trip.min(timed),
            None => stats?.round_trip.min(MAX_ROUND_TRIP),
        };
        Some(Link {
            round_trip,
            queue_delay: stats.map_or(Duration::ZERO, |it| it.queue_delay.min(MAX_QUEUE_DELAY)),
            is_reliable,
        })
    }

    fn share_node(&self, own: Id, actor: Id) -> bool {
        self.transport.get().is_some_and(|it| it.book().address(own) == it.book().address(actor))
    }

    #[inline]
    fn farthest(&self) -> Duration {
        Duration::from_micros(self.farthest.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_trip_lasts_if_three_answers_in_a_row_take_that_long_and_come_apart() {
        let ms = Duration::from_millis;
        let start = Instant::now();
        let lasting = |answers: &[(u64, u64)], now| {
            let mut samples = Samples::new(ms(1), start);
            answers.iter().for_each(|(took, at)| samples.note(ms(*took), start + ms(*at)));
            samples.lasting(start + ms(now))
        };
        let distant = [(700, 1000), (690, 2000), (710, 3000)];
        assert_eq!(lasting(&distant, 3000), Some(ms(690)));
        assert_eq!(lasting(&distant[..2], 3000), Some(ms(0)));
        assert_eq!(lasting(&distant, 6000), None);
        let paused = [(2900, 3000), (1900, 3000), (900, 3001)];
        assert_eq!(lasting(&paused, 3001), Some(ms(0)));
        let frequent = Vec::from_iter((1..=40).map(|number| (700, number * 50)));
        assert_eq!(lasting(&frequent, 2000), Some(ms(700)));
    }

    #[test]
    fn slow_answers_count_only_if_they_persist() {
        let (ms, start) = (Duration::from_millis, Instant::now());
        let mut samples = Samples::new(ms(1), start);
        for (took, at, counted) in
            [(1, 0, 1), (900, 5000, 1), (2, 6000, 2), (900, 9000, 2), (900, 12_000, 500)]
        {
            (0..SAMPLES).for_each(|_| samples.note(ms(took), start + ms(at)));
            assert_eq!(samples.round_trip(), ms(counted));
        }
    }
}
