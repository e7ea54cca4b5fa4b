//! Provides a node's [`Inputs`] to the commands being executed.
//!
//! The state machine that executes commands is a `'static` value, and a process may run several
//! nodes, so each node passes its source in a thread-local variable. A trace records the inputs of
//! every batch for replay.

use super::activity::Activity;
use super::level::NodeLevel;
use super::session::sizes::Sizes;
use super::time::Time;
use chainring_commands::inputs::{Clock, Inputs};
use chainring_commands::{CountReceivers, Interrupts, KillSwitch, Level, Receivers};
use chainring_model::clocks::Micros;
use chainring_runtime::trace::{record_input, replayed_input};
use std::cell::RefCell;
use std::sync::{Arc, OnceLock};

/// A batch's inputs in a trace: the time and the feature level minus one, the interrupts, and the
/// counts of subscribers.
type Recorded = ((Option<Micros>, u8), Vec<(u64, u8)>, Vec<Option<u32>>);

thread_local! {
    /// The source of the node that owns this thread, and whether its steps are traced.
    static SOURCE: RefCell<Option<(Arc<InputSource>, bool)>> = const { RefCell::new(None) };
}

/// The kind of batch that an actor's step executes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Step {
    Read,
    Write,
}

/// The parts of a node from which each batch gets its inputs.
pub(crate) struct InputSource {
    pub level: Arc<NodeLevel>,
    pub time: Arc<Time>,
    /// Ends the node's slow scripts.
    pub scripts: Arc<KillSwitch>,
    /// Counts the cluster's subscribers for `PUBLISH`.
    pub receivers: OnceLock<CountReceivers>,
    /// Learns the sizes of a ring's values.
    pub sizes: OnceLock<Arc<Sizes>>,
    /// Knows the commands during which other nodes have failed.
    activity: Arc<Activity>,
}

impl InputSource {
    pub fn new(level: Arc<NodeLevel>, activity: Arc<Activity>) -> Arc<Self> {
        let (scripts, receivers, sizes) = Default::default();
        Arc::new(InputSource { level, time: Time::new(), scripts, receivers, activity, sizes })
    }

    /// Calls `execute` with the inputs of commands that start now, outside an actor's step.
    pub fn with_inputs<T>(&self, execute: impl FnOnce(Option<&Inputs>) -> T) -> T {
        self.provide(None, false, execute)
    }

    /// Calls `execute` with the inputs of commands that start now, in a `step` or outside one.
    fn provide<T>(
        &self,
        step: Option<Step>,
        is_traced: bool,
        execute: impl FnOnce(Option<&Inputs>) -> T,
    ) -> T {
        self.time.with_clock(|micros, clock| {
            let (level, mut interrupts, receivers) = self.parts();
            if let Some(step) = step {
                interrupts = interrupts.refusing(self.activity.fatal(step == Step::Read));
            }
            let inputs = Inputs { level, clock, interrupts: &interrupts, receivers: &receivers };
            let result = execute(Some(&inputs));
            if is_traced {
                let start = (micros, (level.number() - 1) as u8);
                let all: Recorded = (start, interrupts.into_recorded(), receivers.into_recorded());
                record_input(&all);
            }
            result
        })
    }

    /// Calls `read` with the inputs of a read from a snapshot, whose time binds no later batch.
    pub fn for_snapshot<T>(&self, read: impl FnOnce(Option<&Inputs>) -> T) -> T {
        let (level, interrupts, receivers) = &self.parts();
        read(Some(&Inputs { level: *level, clock: &self.time.clock(), interrupts, receivers }))
    }

    fn parts(&self) -> (Level, Interrupts, Receivers) {
        let receivers = Receivers::by(self.receivers.get().cloned());
        (self.level.in_use(), Interrupts::by(Arc::clone(&self.scripts)), receivers)
    }

    /// Makes the steps that this thread runs use this source.
    pub fn enter(self: &Arc<Self>, is_traced: bool) {
        SOURCE.set(Some((Arc::clone(self), is_traced)));
    }
}

/// Calls `execute` with the inputs of a batch that an actor executes. Passes `None` when
/// replaying a trace from an older release, whose commands carry their own timestamps.
pub(super) fn with_inputs<T>(step: Step, execute: impl FnOnce(Option<&Inputs>) -> T) -> T {
    SOURCE.with_borrow(|own| {
        if let Some((source, is_traced)) = own {
            source.provide(Some(step), *is_traced, execute)
        } else if let Some(((micros, level), interrupts, receivers)) = replayed_input::<Recorded>()
            && let Some(level) = Level::new(u32::from(level) + 1)
        {
            execute(Some(&Inputs {
                level,
                clock: &Clock::new(micros),
                interrupts: &Interrupts::replaying(interrupts),
                receivers: &Receivers::replaying(receivers),
            }))
        } else {
            execute(None)
        }
    })
}

/// Notes the size of a ring's value, for which later commands on its key reserve memory.
pub(super) fn note_size(key: &[u8], fetched: usize, bytes: usize) {
    SOURCE.with_borrow(|own| {
        if let Some(sizes) = own.as_ref().and_then(|(source, _)| source.sizes.get()) {
            sizes.note_fetched(key, fetched);
            sizes.note(key, bytes);
        }
    });
}
