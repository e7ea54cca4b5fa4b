//! A histogram of durations from 1 µs to 90 s, whose bucket bounds grow by about 12% each.
//!
//! `INFO` and the HTTP status page need fine-grained buckets for percentiles, while Prometheus
//! needs only a few. The bucket bounds therefore include the round values that are exported to
//! Prometheus.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The buckets' upper bounds within each power of ten, in tenths: 25 means 2.5 times that power.
const STEPS: [u64; 20] =
    [10, 11, 12, 14, 16, 18, 20, 22, 25, 28, 32, 36, 40, 45, 50, 56, 63, 71, 80, 90];

/// The upper bound of each bucket in nanoseconds. The last one also takes all longer durations.
const BOUNDS: [u64; 8 * STEPS.len()] = {
    let (mut bounds, mut at) = ([0; 8 * STEPS.len()], 0);
    while at < bounds.len() {
        bounds[at] = STEPS[at % STEPS.len()] * 100 * 10_u64.pow((at / STEPS.len()) as u32);
        at += 1;
    }
    bounds
};

/// A latency histogram that several threads can update concurrently.
#[derive(Debug)]
pub(crate) struct Histogram {
    micros: AtomicU64,
    buckets: [AtomicU64; BOUNDS.len()],
}

/// A snapshot of a [`Histogram`].
#[derive(Clone, Debug)]
pub(crate) struct Latencies {
    /// The sum of all durations, in microseconds.
    pub micros: u64,
    buckets: [u64; BOUNDS.len()],
}

impl Default for Histogram {
    fn default() -> Self {
        Histogram { micros: AtomicU64::new(0), buckets: BOUNDS.map(|_| AtomicU64::new(0)) }
    }
}

impl Default for Latencies {
    fn default() -> Self {
        Latencies { micros: 0, buckets: [0; BOUNDS.len()] }
    }
}

impl Histogram {
    /// Counts a duration `count` times.
    pub fn add(&self, took: Duration, count: u64) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let bucket = BOUNDS.partition_point(|bound| *bound < nanos).min(BOUNDS.len() - 1);
        self.buckets[bucket].fetch_add(count, Relaxed);
        self.micros.fetch_add(nanos.saturating_mul(count).div_ceil(1000), Relaxed);
    }

    /// Copies the current counts.
    pub fn snapshot(&self) -> Latencies {
        let buckets = self.buckets.each_ref().map(|bucket| bucket.load(Relaxed));
        Latencies { micros: self.micros.load(Relaxed), buckets }
    }
}

impl Latencies {
    /// Returns the number of recorded durations.
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Counts the durations up to `longest`. The count is exact if `longest` is 1, 2.5 or 5 times a
    /// power of ten.
    pub fn count_up_to(&self, longest: Duration) -> u64 {
        let buckets = BOUNDS.partition_point(|bound| u128::from(*bound) <= longest.as_nanos());
        self.buckets[..buckets].iter().sum()
    }

    /// Returns the upper bound of the bucket that holds this percentile, or `None` if empty.
    pub fn percentile(&self, percent: f64) -> Option<Duration> {
        let rank = ((self.count() as f64 * percent / 100.0).ceil() as u64).max(1);
        let mut seen = 0;
        let bucket = self.buckets.iter().position(|count| {
            seen += count;
            seen >= rank
        });
        bucket.map(|bucket| Duration::from_nanos(BOUNDS[bucket]))
    }

    /// Adds the durations of another histogram.
    pub fn add(&mut self, other: &Latencies) {
        self.micros += other.micros;
        self.buckets.iter_mut().zip(other.buckets).for_each(|(sum, count)| *sum += count);
    }

    /// Returns the increase since an earlier snapshot.
    pub fn since(&self, earlier: &Latencies) -> Latencies {
        let bucket = |at: usize| self.buckets[at].saturating_sub(earlier.buckets[at]);
        let micros = self.micros.saturating_sub(earlier.micros);
        Latencies { micros, buckets: std::array::from_fn(bucket) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_and_counts_follow_the_durations() {
        let (histogram, micros) = (Histogram::default(), Duration::from_micros);
        assert_eq!(histogram.snapshot().percentile(50.0), None);
        histogram.add(micros(250), 98);
        let earlier = histogram.snapshot();
        histogram.add(micros(251), 1);
        histogram.add(Duration::from_secs(1000), 1);
        let all = histogram.snapshot();
        assert_eq!((all.count(), all.micros), (100, 98 * 250 + 251 + 1_000_000_000));
        let counts = [100, 250, 500, 10_000_000].map(|bound| all.count_up_to(micros(bound)));
        assert_eq!(counts, [0, 98, 99, 99]);
        let percentiles = [50.0, 99.0, 99.9].map(|percent| all.percentile(percent).unwrap());
        assert_eq!(percentiles, [250, 280, 90_000_000].map(micros));
        assert_eq!(all.since(&earlier).percentile(50.0), Some(micros(280)));
    }
}
