//! The only clock in this crate. It ends scripts whose single instructions are slow, and commands
//! that would make their node count as hung.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// How often the CPU time is read, which takes a system call.
const CPU_TIME_INTERVAL: Duration = Duration::from_millis(2);

/// Scripts read this clock every few instructions, and need only milliseconds.
#[cfg(target_os = "linux")]
const WALL_CLOCK: ClockId = ClockId::MonotonicCoarse;
#[cfg(not(target_os = "linux"))]
const WALL_CLOCK: ClockId = ClockId::Monotonic;

fn read(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}

/// Measures the CPU time of an entry's scripts.
#[derive(Clone, Copy)]
pub(crate) struct Stopwatch {
    started: Duration,
    next_reading: Duration,
    first_reading: Option<Duration>,
    used: Duration,
}

impl Stopwatch {
    pub fn start() -> Self {
        let started = read(WALL_CLOCK);
        let next_reading = started + CPU_TIME_INTERVAL;
        Stopwatch { started, next_reading, first_reading: None, used: Duration::ZERO }
    }

    /// Returns the wall-clock time from the start to the last reading of [`used`](Self::used).
    pub fn elapsed(&self) -> Duration {
        self.next_reading - CPU_TIME_INTERVAL - self.started
    }

    pub fn used(&mut self) -> Duration {
        let now = read(WALL_CLOCK);
        if now >= self.next_reading {
            self.next_reading = now + CPU_TIME_INTERVAL;
            let total = read(ClockId::ThreadCPUTime);
            self.used = total.saturating_sub(*self.first_reading.get_or_insert(total));
        }
        self.used
    }
}
