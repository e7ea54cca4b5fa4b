//! The time that the nodes have agreed on.

use chainring_commands::inputs::Clock;
use chainring_model::clocks::Micros;
use chainring_runtime::clock::{BootClock, Clock as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

/// The sentinel value of the clock offset while the nodes have not agreed on a time.
const UNKNOWN: Micros = Micros::MIN;

/// A node's clock, which follows the time that the cluster has agreed on.
pub(crate) struct Time {
    /// The cluster's agreed time minus the local monotonic clock, or [`UNKNOWN`].
    offset: AtomicI64,
    /// The timestamp last used by a batch of commands on this node.
    used: AtomicI64,
}

impl Time {
    pub fn new() -> Arc<Self> {
        Arc::new(Time { offset: UNKNOWN.into(), used: Micros::MIN.into() })
    }

    pub fn set(&self, offset: Option<Micros>) {
        self.offset.store(offset.unwrap_or(UNKNOWN), Relaxed);
    }

    /// Returns the cluster's agreed time in Unix microseconds, or `None` if there is no agreement.
    pub fn micros(&self) -> Option<Micros> {
        let offset = self.offset.load(Relaxed);
        (offset != UNKNOWN).then(|| monotonic().saturating_add(offset))
    }

    /// Returns the clock for a batch of commands that starts now.
    pub fn clock(&self) -> Clock {
        Clock::new(self.after(self.used.load(Relaxed)))
    }

    /// Calls `execute` with the time and the clock of a batch that starts now. Later batches begin
    /// no earlier than the time that it uses.
    pub fn with_clock<T>(&self, execute: impl FnOnce(Option<Micros>, &Clock) -> T) -> T {
        let before = self.used.load(Relaxed);
        let micros = self.after(before);
        let clock = Clock::new(micros);
        let result = execute(micros, &clock);
        if let Some(used) = clock.used()
            && self.used.compare_exchange(before, used, Relaxed, Relaxed).is_err()
        {
            self.used.fetch_max(used, Relaxed); // another thread has executed commands meanwhile
        }
        result
    }

    fn after(&self, used: Micros) -> Option<Micros> {
        self.micros().map(|now| Clock::after(used, now))
    }
}

/// Returns the microseconds since the host booted.
pub(super) fn monotonic() -> Micros {
    BootClock.now().as_micros() as Micros
}

/// Returns how far [`monotonic`] is ahead of the hardware's clock, which no time daemon adjusts.
#[cfg(target_os = "linux")]
pub(super) fn slew() -> Micros {
    use rustix::time::{ClockId, clock_gettime};
    let raw = std::time::Duration::try_from(clock_gettime(ClockId::MonotonicRaw));
    monotonic() - raw.unwrap_or_default().as_micros() as Micros
}

#[cfg(not(target_os = "linux"))]
pub(super) fn slew() -> Micros {
    0
}
