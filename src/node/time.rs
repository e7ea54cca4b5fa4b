//! The node's agreed time, and how a batch reads it at the moment of its execution.
//!
//! A machine is a `'static` value, and a process may run several nodes. So the time reaches the
//! machine through the task that runs it. A trace records each reading for its replay.

use chainring_commands::Clock;
use chainring_model::clocks::Micros;
use chainring_runtime::clock::{BootClock, Clock as _};
use chainring_runtime::trace::{record_input, replayed_input};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

/// Stands for the offset while there is no time.
const UNKNOWN: Micros = Micros::MIN;

tokio::task_local! {
    /// The time of the task's node, and whether the task's steps are traced.
    static TIME: (Arc<Time>, bool);
}

/// The agreed time of one node.
pub(crate) struct Time {
    /// The agreed time less the monotonic clock, or [`UNKNOWN`].
    offset: AtomicI64,
    /// The last time that a batch has used on this node.
    used: AtomicI64,
    /// Whether the feature level lets batches store their time.
    is_stored: AtomicBool,
}

impl Time {
    pub fn new() -> Arc<Self> {
        Arc::new(Time { offset: UNKNOWN.into(), used: Micros::MIN.into(), is_stored: false.into() })
    }

    pub fn set(&self, offset: Option<Micros>) {
        self.offset.store(offset.unwrap_or(UNKNOWN), Relaxed);
    }

    /// Lets batches store their time from now on.
    pub fn start_storing(&self) {
        self.is_stored.store(true, Relaxed);
    }

    /// Returns the microseconds since 1970, if the node has a time.
    pub fn micros(&self) -> Option<Micros> {
        let offset = self.offset.load(Relaxed);
        (offset != UNKNOWN).then(|| monotonic().saturating_add(offset))
    }

    /// Returns the time for a run's header, until the feature level shows that no node needs it.
    pub fn stamp(&self) -> Option<Micros> {
        if self.is_stored.load(Relaxed) { None } else { self.micros() }
    }

    /// Makes the batches that `task` executes read this time.
    pub fn scope<F: Future>(
        self: &Arc<Self>,
        is_traced: bool,
        task: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        TIME.scope((Arc::clone(self), is_traced), task)
    }
}

/// Calls `execute` with the clock of a batch that begins now. There is none in the replay of an
/// older release's trace, whose runs carry their times.
pub(super) fn with_clock<T>(execute: impl FnOnce(Option<&Clock>) -> T) -> T {
    let reading = TIME.try_with(|(time, is_traced)| {
        let micros = time.micros().map(|now| Clock::after(time.used.load(Relaxed), now));
        let reading = (micros, time.is_stored.load(Relaxed));
        if *is_traced {
            record_input(&reading);
        }
        reading
    });
    let reading = reading.ok().or_else(replayed_input);
    let clock = reading.map(|(micros, is_stored)| Clock::new(micros, is_stored));
    let result = execute(clock.as_ref());
    if let Some(used) = clock.and_then(|clock| clock.used()) {
        _ = TIME.try_with(|(time, _)| time.used.store(used, Relaxed));
    }
    result
}

/// Returns the microseconds since the machine started.
pub(super) fn monotonic() -> Micros {
    BootClock.now().as_micros() as Micros
}
