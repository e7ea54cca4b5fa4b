//! Holds a script to its budget, and collects its garbage.
//!
//! A step is one instruction of Lua, and library functions pay in steps for what they do. Lua's own
//! collector is stopped: the meter runs whole collections, when the memory has grown by enough. So
//! the budgets of steps and memory depend on the script's inputs alone.
//!
//! Lua does not report what a single instruction costs. Comparing two long strings, or filling a
//! table with keys of one hash, is slow and counts as one step. A limit on the thread's CPU time
//! ends such scripts.

use super::budget::{Budget, FULL_BUDGET, HOOK_INTERVAL, MUCH_DATA, NANOS_PER_STEP, SLOW};
use super::garbage;
use crate::error::Error;
use crate::interrupts::{Interrupt, KillSwitch, Watched};
use crate::stopwatch::Stopwatch;
use mlua::Lua;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

/// Memory that grows by this much between two checks may hold a new [slow](is_slow) string.
const LEAP_BYTES: usize = 8 << 20;

/// The garbage that a script may always have before it is collected.
const GARBAGE_BYTES: usize = 8 << 20;

/// Steps of library functions between two checks of memory and time.
const CHECK_INTERVAL: usize = 256;

/// Whether one instruction can take milliseconds on this string: Lua compares strings piece by
/// piece between their zero bytes, and reads all digits of a number. Once a script has such a
/// string, the hook runs after every instruction.
pub(super) fn is_slow(text: &[u8]) -> bool {
    const MANY_ZEROS: usize = 256 << 10;
    text.len() > 2 << 20
        || (text.len() > MANY_ZEROS && memchr::memchr_iter(0, text).count() > MANY_ZEROS)
}

/// Why a script was ended. No script can catch these.
pub(super) enum Stop {
    Steps,
    Memory,
    Interrupt(Interrupt),
    /// One of its commands, or its reply, passed a bound of the entry or lacked the time.
    Entry(Error),
    /// Its second attempt did not call the commands of its first.
    Diverged,
    /// It depended on the order of keys that Lua hashes by their address.
    ObjectKey,
    /// `mlua` ran out of handles for values, or out of stack.
    Values,
    Panic(Box<dyn Any + Send>),
}

/// The script has been ended. The meter knows why.
pub(super) struct Stopped;

/// The time of a script, over both of its attempts.
pub(super) struct Timer {
    pub stopwatch: Stopwatch,
    /// The stopwatch's reading at the script's start.
    began: Duration,
    /// The steps that the script has earned, which bring time too.
    earned: u64,
    /// What may kill the script, and the seed of its run.
    switch: Option<(Arc<KillSwitch>, u64)>,
    pub watched: Option<Watched>,
}

impl Timer {
    pub fn new(mut stopwatch: Stopwatch, switch: Option<(Arc<KillSwitch>, u64)>) -> Self {
        Timer { began: stopwatch.used(), stopwatch, earned: 0, switch, watched: None }
    }

    fn check(&mut self, budget: &Cell<Budget>) -> Result<(), Interrupt> {
        let used = self.stopwatch.used();
        if used.is_zero() {
            return Ok(());
        }
        if used > SLOW && self.watched.is_none() {
            self.watched = self.switch.as_ref().map(|(switch, seed)| switch.watch(*seed));
        }
        let earned = Duration::from_nanos(self.earned.saturating_mul(NANOS_PER_STEP));
        if self.watched.as_ref().is_some_and(Watched::is_killed) {
            Err(Interrupt::Killed)
        } else if used > budget.get().time {
            Err(Interrupt::OutOfTime)
        } else if used > self.began + budget.get().idle_time + earned {
            Err(Interrupt::Idle)
        } else if self.stopwatch.elapsed() > budget.get().wall_time {
            Err(Interrupt::ScriptOverdue)
        } else {
            Ok(())
        }
    }
}

/// What is left of a budget.
#[derive(Default)]
pub(super) struct Meter {
    budget: Cell<Budget>,
    steps: Cell<usize>,
    /// The steps that the attempt has had, with those that it has earned.
    granted: Cell<usize>,
    unchecked_steps: Cell<usize>,
    memory_limit: Cell<usize>,
    /// The memory at which garbage is collected next.
    collect_at: Cell<usize>,
    /// The memory at the last check.
    memory: Cell<usize>,
    has_leapt: Cell<bool>,
    /// `None` in a replay.
    timer: RefCell<Option<Timer>>,
    stop: RefCell<Option<Stop>>,
}

impl Meter {
    pub fn start(&self, lua: &Lua, budget: Budget, timer: Option<Timer>) {
        let memory = lua.used_memory();
        self.budget.set(budget);
        self.steps.set(budget.steps);
        self.granted.set(budget.steps);
        self.unchecked_steps.set(0);
        self.memory_limit.set(memory + budget.memory);
        self.collect_at.set(if budget.grows { memory + GARBAGE_BYTES } else { usize::MAX });
        self.memory.set(memory);
        self.timer.replace(timer);
    }

    pub fn finish(&self) -> (Option<Stop>, Option<Timer>) {
        (self.stop.take(), self.timer.take())
    }

    pub fn budget(&self) -> Budget {
        self.budget.get()
    }

    /// Adds to the budget for data that the script has touched.
    pub fn earn(&self, mut steps: usize) {
        let Budget { steps: starting, grows, .. } = self.budget();
        let earned = self.granted.get() - starting;
        if grows && earned < MUCH_DATA && steps >= MUCH_DATA - earned {
            steps = steps.saturating_add(starting.saturating_mul(FULL_BUDGET));
        }
        if let Some(timer) = &mut *self.timer.borrow_mut() {
            timer.earned = timer.earned.saturating_add(steps as u64);
        }
        if grows {
            self.steps.set(self.steps.get().saturating_add(steps));
            self.granted.set(self.granted.get().saturating_add(steps));
        }
    }

    /// Raises the budget to these sizes, for a stored value that is older than a lowered `memory`.
    pub fn allow(&self, reply_bytes: usize, memory: usize) {
        let mut budget = self.budget();
        budget.reply_bytes = budget.reply_bytes.max(reply_bytes);
        if budget.grows && memory > budget.memory {
            self.memory_limit.set(self.memory_limit.get() + (memory - budget.memory));
            budget.memory = memory;
        }
        self.budget.set(budget);
    }

    pub fn steps_taken(&self) -> usize {
        self.granted.get() - self.steps.get()
    }

    /// Ends the script. The first reason stands.
    #[cold]
    pub fn stop(&self, why: Stop) -> Stopped {
        self.stop.borrow_mut().get_or_insert(why);
        Stopped
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.borrow().is_some()
    }

    pub fn steps_left(&self) -> usize {
        self.steps.get()
    }

    pub fn memory_limit(&self) -> usize {
        self.memory_limit.get()
    }

    #[inline]
    pub fn spend(&self, lua: &Lua, steps: usize) -> Result<(), Stopped> {
        let left = self.steps.get().checked_sub(steps).ok_or_else(|| self.stop(Stop::Steps))?;
        self.steps.set(left);
        let unchecked = self.unchecked_steps.get() + steps;
        if unchecked < CHECK_INTERVAL {
            self.unchecked_steps.set(unchecked);
            return Ok(());
        }
        self.check(lua)
    }

    #[inline(never)]
    fn check(&self, lua: &Lua) -> Result<(), Stopped> {
        self.unchecked_steps.set(0);
        self.check_memory(lua, 0)?;
        self.check_time()
    }

    /// Pays for the instructions since the last call of the hook. Returns whether the script may
    /// have made a [slow](is_slow) string.
    pub fn tick(&self, lua: &Lua, instructions: usize) -> Result<bool, Stopped> {
        let grows = self.budget().grows;
        let steps = if grows { instructions } else { HOOK_INTERVAL };
        let left = self.steps.get().checked_sub(steps).filter(|_| !self.is_stopped());
        self.steps.set(left.ok_or_else(|| self.stop(Stop::Steps))?);
        if garbage::AT_EVERY_HOOK {
            garbage::collect(lua).map_err(|_| self.stop(Stop::Memory))?;
        }
        if grows {
            self.check_memory(lua, 0)?;
        }
        self.check_time()?;
        Ok(grows && self.has_leapt.get())
    }

    /// Ends the script unless it may allocate `bytes` more.
    pub fn check_memory(&self, lua: &Lua, bytes: usize) -> Result<(), Stopped> {
        let (mut used, limit) = (lua.used_memory(), self.memory_limit.get());
        if used > self.memory.get() + LEAP_BYTES {
            self.has_leapt.set(true);
        }
        let is_short = |used: usize| used.saturating_add(bytes) > limit;
        if used > self.collect_at.get() || is_short(used) && self.budget().grows {
            garbage::collect(lua).map_err(|_| self.stop(Stop::Memory))?;
            used = lua.used_memory();
            // Leave room for what instructions allocate, since they cannot wait for a collection.
            let growth = (used + GARBAGE_BYTES).min(limit.saturating_sub(used) / 2);
            self.collect_at.set(used + growth.max(limit / 32));
        }
        self.memory.set(used);
        if is_short(used) { Err(self.stop(Stop::Memory)) } else { Ok(()) }
    }

    /// Ends the script if it has been killed, or its time is up.
    pub fn check_time(&self) -> Result<(), Stopped> {
        let Some(timer) = &mut *self.timer.borrow_mut() else { return Ok(()) };
        timer.check(&self.budget).map_err(|why| self.stop(Stop::Interrupt(why)))
    }
}
