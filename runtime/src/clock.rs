//! The clock for actors' timers.
//!
//! Actors only specify durations, which the driver turns into deadlines. The driver's clock must
//! keep running while the machine is suspended, or an expired lease would seem valid. On Linux it
//! is `CLOCK_BOOTTIME`, and elsewhere the monotonic clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// A monotonic clock.
pub trait Clock: Send + 'static {
    /// Returns the time since an origin that is fixed for the life of the process.
    fn now(&self) -> Duration;
}

/// A clock that measures the time since boot, including time spent suspended.
#[derive(Clone, Copy, Debug, Default)]
pub struct BootClock;

impl BootClock {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    const ID: ClockId = ClockId::Boottime;
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    const ID: ClockId = ClockId::Monotonic;
}

impl Clock for BootClock {
    fn now(&self) -> Duration {
        let reading = clock_gettime(Self::ID);
        // The casts are lossless: the time since boot is never negative, and `tv_nsec` is below a
        // billion.
        Duration::new(reading.tv_sec.max(0) as u64, reading.tv_nsec.clamp(0, 999_999_999) as u32)
    }
}

/// A clock for tests that advances only when told to.
///
/// A sleeping driver does not notice [`ManualClock::advance`], so wake it with
/// [`Inbox::wake`](crate::driver::Inbox::wake).
#[derive(Clone, Debug, Default)]
pub struct ManualClock(Arc<AtomicU64>);

impl ManualClock {
    /// Creates a clock at zero. Clones show the same time.
    pub fn new() -> Self {
        Self::default()
    }

    /// Moves the clock forward.
    pub fn advance(&self, by: Duration) {
        self.0.fetch_add(by.as_nanos() as u64, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::SeqCst))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_boot_clock_never_goes_back() {
        let readings: Vec<_> = (0..1000).map(|_| BootClock.now()).collect();
        assert!(readings.is_sorted());
        assert!(readings[0] > Duration::ZERO);
    }
}
