//! The budgets of a script.
//!
//! A step is one instruction of Lua, and library functions pay in steps for what they do. The
//! collector does not run during a script, so the budget of memory also bounds the copying that
//! `..` does. Both budgets depend on the script's inputs alone.
//!
//! Lua does not report what a single instruction costs. Comparing two long strings, or filling a
//! table with keys of one hash, is slow and counts as one step. A limit on the thread's CPU time
//! ends such scripts.

use crate::error::Error;
use crate::stopwatch::Stopwatch;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// What one attempt at a script may use.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub steps: usize,
    /// Bytes beyond those that the Lua state held at the start.
    pub memory: usize,
}

/// Instructions between two calls of the hook.
pub(super) const HOOK_INTERVAL: usize = 16;

/// The budget of a script.
pub(super) const FULL: Budget = Budget { steps: 3_000_000, memory: 32 << 20 };

/// The budget of an attempt in the thread's long-lived state. Its memory is less than Lua needs
/// to grow its call stack to the limit, where the depth reached would depend on earlier scripts.
pub(super) const SMALL: Budget = Budget { steps: 250_000, memory: 512 << 10 };

/// The limit on the CPU time of one entry, from its first script on: half of the silence after
/// which the head is suspected by default. Builds with debug assertions are often not optimized,
/// and the tests of the other budgets must not depend on the speed of the machine.
pub(super) const CPU_TIME: Duration =
    Duration::from_millis(if cfg!(any(debug_assertions, test)) { 3000 } else { 150 });

/// Steps of library functions between two checks of memory and time.
const CHECK_INTERVAL: usize = 256;

/// Whether one instruction can take milliseconds on this string: Lua compares strings piece by
/// piece between their zero bytes, and reads all digits of a number. Once a script has such a
/// string, the hook runs after every instruction, and so each costs [`HOOK_INTERVAL`] steps.
pub(super) fn is_slow(text: &[u8]) -> bool {
    const MANY_ZEROS: usize = 256 << 10;
    text.len() > 2 << 20
        || (text.len() > MANY_ZEROS && memchr::memchr_iter(0, text).count() > MANY_ZEROS)
}

/// Why a script was ended. No script can catch these.
pub(super) enum Stop {
    Steps,
    Memory,
    CpuTime,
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

/// What is left of a budget.
pub(super) struct Meter {
    steps: Cell<usize>,
    unchecked_steps: Cell<usize>,
    memory_limit: Cell<usize>,
    stopwatch: Cell<Stopwatch>,
    stop: RefCell<Option<Stop>>,
}

impl Meter {
    pub fn new() -> Self {
        Meter {
            steps: Cell::new(0),
            unchecked_steps: Cell::new(0),
            memory_limit: Cell::new(0),
            stopwatch: Cell::new(Stopwatch::start()),
            stop: RefCell::new(None),
        }
    }

    pub fn start(&self, lua: &mlua::Lua, budget: Budget, stopwatch: Stopwatch) {
        self.steps.set(budget.steps);
        self.unchecked_steps.set(0);
        self.memory_limit.set(lua.used_memory() + budget.memory);
        self.stopwatch.set(stopwatch);
    }

    pub fn finish(&self) -> (Option<Stop>, Stopwatch) {
        (self.stop.take(), self.stopwatch.get())
    }

    /// Ends the script. The first reason stands.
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

    pub fn spend(&self, lua: &mlua::Lua, steps: usize) -> Result<(), Stopped> {
        let left = self.steps.get().checked_sub(steps).ok_or_else(|| self.stop(Stop::Steps))?;
        self.steps.set(left);
        let unchecked = self.unchecked_steps.get() + steps;
        if unchecked < CHECK_INTERVAL {
            self.unchecked_steps.set(unchecked);
            return Ok(());
        }
        self.unchecked_steps.set(0);
        self.check_memory(lua, 0)?;
        self.check_time()
    }

    /// Pays for the instructions since the last call of the hook.
    pub fn tick(&self) -> Result<(), Stopped> {
        let left = self.steps.get().checked_sub(HOOK_INTERVAL).filter(|_| !self.is_stopped());
        self.steps.set(left.ok_or_else(|| self.stop(Stop::Steps))?);
        self.check_time()
    }

    /// Ends the script unless it may allocate `bytes` more.
    pub fn check_memory(&self, lua: &mlua::Lua, bytes: usize) -> Result<(), Stopped> {
        if lua.used_memory().saturating_add(bytes) > self.memory_limit.get() {
            return Err(self.stop(Stop::Memory));
        }
        Ok(())
    }

    fn check_time(&self) -> Result<(), Stopped> {
        let mut stopwatch = self.stopwatch.get();
        let has_run_out = stopwatch.used() > CPU_TIME;
        self.stopwatch.set(stopwatch);
        if has_run_out { Err(self.stop(Stop::CpuTime)) } else { Ok(()) }
    }
}
