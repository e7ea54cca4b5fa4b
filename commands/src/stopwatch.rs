//! The only clock in this crate. It ends scripts whose single instructions are slow.

use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};

/// How often the CPU time is read, which takes a system call.
const CPU_TIME_INTERVAL: Duration = Duration::from_millis(2);

/// Measures the CPU time of an entry's scripts.
#[derive(Clone, Copy)]
pub(crate) struct Stopwatch {
    next_reading: Instant,
    first_reading: Option<Duration>,
    used: Duration,
}

impl Stopwatch {
    pub fn start() -> Self {
        let next_reading = Instant::now() + CPU_TIME_INTERVAL;
        Stopwatch { next_reading, first_reading: None, used: Duration::ZERO }
    }

    pub fn used(&mut self) -> Duration {
        let now = Instant::now();
        if now >= self.next_reading {
            self.next_reading = now + CPU_TIME_INTERVAL;
            let total =
                Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
            self.used = total.saturating_sub(*self.first_reading.get_or_insert(total));
        }
        self.used
    }
}
