//! Provides the time that the nodes have agreed on to the commands being executed.
//!
//! The state machine that executes commands is a `'static` value, and a process may run several
//! nodes, so each node passes its clock in a thread-local variable. A trace records every clock
//! reading for replay.

use chainring_commands::{Clock, CountReceivers, Interrupts, KillSwitch, Receivers};
use chainring_model::clocks::Micros;
use chainring_runtime::clock::{BootClock, Clock as _};
use chainring_runtime::trace::{record_input, replayed_input};
use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// The sentinel value of the clock offset while the nodes have not agreed on a time.
const UNKNOWN: Micros = Micros::MIN;

thread_local! {
    /// The clock of the node that owns this thread, and whether its steps are traced.
    static TIME: RefCell<Option<(Arc<Time>, bool)>> = const { RefCell::new(None) };
}

/// A node's clock, which follows the time that the cluster has agreed on.
pub(crate) struct Time {
    /// The cluster's agreed time minus the local monotonic clock, or [`UNKNOWN`].
    offset: AtomicI64,
    /// The timestamp last used by a batch of commands on this node.
    used: AtomicI64,
    /// Whether the cluster's feature level allows a batch of commands to store its timestamp with
    /// the data.
    is_stored: AtomicBool,
    /// Ends the node's slow scripts.
    pub scripts: Arc<KillSwitch>,
    /// Counts the cluster's subscribers for `PUBLISH`.
    pub receivers: OnceLock<CountReceivers>,
}

impl Time {
    pub fn new() -> Arc<Self> {
        Arc::new(Time {
            offset: UNKNOWN.into(),
            used: Micros::MIN.into(),
            is_stored: false.into(),
            scripts: Arc::default(),
            receivers: OnceLock::new(),
        })
    }

    pub fn set(&self, offset: Option<Micros>) {
        self.offset.store(offset.unwrap_or(UNKNOWN), Relaxed);
    }

    /// Makes each later batch of commands store its timestamp with the data.
    pub fn start_storing(&self) {
        self.is_stored.store(true, Relaxed);
    }

    /// Returns the cluster's agreed time in Unix microseconds, or `None` if there is no agreement.
    pub fn micros(&self) -> Option<Micros> {
        let offset = self.offset.load(Relaxed);
        (offset != UNKNOWN).then(|| monotonic().saturating_add(offset))
    }

    /// Returns the timestamp to send with a client's commands, which older releases need. Returns
    /// `None` once the feature level shows that no such release is running.
    pub fn stamp(&self) -> Option<Micros> {
        if self.is_stored.load(Relaxed) { None } else { self.micros() }
    }

    /// Returns the clock for a batch of commands that starts now.
    pub fn clock(&self) -> Clock {
        self.read().1
    }

    /// Returns the inputs of a new batch's clock, and that clock.
    fn read(&self) -> ((Option<Micros>, bool), Clock) {
        let micros = self.micros().map(|now| Clock::after(self.used.load(Relaxed), now));
        let is_stored = self.is_stored.load(Relaxed);
        let mut clock = Clock::new(micros, is_stored);
        clock.interrupts = Interrupts::by(Arc::clone(&self.scripts));
        clock.receivers = Receivers::by(self.receivers.get().cloned());
        ((micros, is_stored), clock)
    }

    /// Calls `execute` with the clock for commands that start now, on any thread. `is_traced` says
    /// whether they are part of a traced step.
    pub fn with_clock<T>(&self, is_traced: bool, execute: impl FnOnce(Option<&Clock>) -> T) -> T {
        let before = self.used.load(Relaxed);
        let (reading, clock) = self.read();
        let result = execute(Some(&clock));
        if let Some(used) = clock.used()
            && self.used.compare_exchange(before, used, Relaxed, Relaxed).is_err()
        {
            self.used.fetch_max(used, Relaxed); // another thread has executed commands meanwhile
        }
        if is_traced {
            record_input(&(
                reading,
                clock.interrupts.into_recorded(),
                clock.receivers.into_recorded(),
            ));
        }
        result
    }

    /// Makes the steps that this thread runs read this clock.
    pub fn enter(self: &Arc<Self>, is_traced: bool) {
        TIME.set(Some((Arc::clone(self), is_traced)));
    }
}

/// Calls `execute` with the clock for a batch that an actor executes. Passes `None` when
/// replaying a trace from an older release, whose commands carry their own timestamps.
pub(super) fn with_clock<T>(execute: impl FnOnce(Option<&Clock>) -> T) -> T {
    TIME.with_borrow(|own| match own {
        Some((time, is_traced)) => time.with_clock(*is_traced, execute),
        None => {
            let clock = replayed_input().map(|((micros, is_stored), interrupts, receivers)| {
                let mut clock = Clock::new(micros, is_stored);
                clock.interrupts = Interrupts::replaying(interrupts);
                clock.receivers = Receivers::replaying(receivers);
                clock
            });
            execute(clock.as_ref())
        }
    })
}

/// Returns the microseconds since the host booted.
pub(super) fn monotonic() -> Micros {
    BootClock.now().as_micros() as Micros
}
