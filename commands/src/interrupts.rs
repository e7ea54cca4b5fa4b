//! The events that end a script and do not follow from its input: `SCRIPT KILL`, and CPU time.
//!
//! A script affects its entry only when it starts and when it calls a command. So an interrupt is
//! recorded with the number of those calls in the batch, and a replay repeats it at that number.
//! Any command also ends if it is overdue, which is checked at fixed amounts of work. That is
//! recorded with the number of those checks. A command during which another node has died is not
//! begun, which is recorded with its id.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How many killed runs are remembered.
const REMEMBERED: usize = 64;

/// Ends the slow scripts of a node, from any thread.
#[derive(Debug, Default)]
pub struct KillSwitch {
    running: AtomicU64,
    kills: AtomicU64,
    /// The id of the command that the node's step is executing, or 0.
    command: AtomicU64,
    /// The seeds of the runs that were killed last. A ring executes a run again for each attempt,
    /// and so does a chain for each retry of a read.
    killed: Mutex<VecDeque<u64>>,
}

impl KillSwitch {
    /// Ends the slow scripts that are running, and returns whether there are any.
    pub fn kill(&self) -> bool {
        let is_busy = self.has_slow_script();
        self.kills.fetch_add(is_busy.into(), SeqCst);
        is_busy
    }

    /// Returns whether a slow script is running, on any thread.
    pub fn has_slow_script(&self) -> bool {
        self.running.load(SeqCst) > 0
    }

    /// Returns the id of the client's command that the node's step is executing. A command keeps
    /// its id when its request is sent to another node.
    pub fn command(&self) -> Option<u64> {
        Some(self.command.load(Relaxed)).filter(|id| *id != 0)
    }

    /// Counts a script of the run with this seed as slow, until the result is dropped.
    pub(crate) fn watch(self: &Arc<Self>, seed: u64) -> Watched {
        let kills = self.kills.load(SeqCst);
        self.running.fetch_add(1, SeqCst);
        let was_killed = self.killed().contains(&seed);
        Watched { switch: Arc::clone(self), kills, seed, was_killed }
    }

    fn killed(&self) -> MutexGuard<'_, VecDeque<u64>> {
        self.killed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A slow script.
pub(crate) struct Watched {
    switch: Arc<KillSwitch>,
    kills: u64,
    seed: u64,
    was_killed: bool,
}

impl Watched {
    pub fn is_killed(&self) -> bool {
        self.was_killed || self.switch.kills.load(SeqCst) != self.kills
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.switch.running.fetch_sub(1, SeqCst);
        if self.is_killed() {
            let mut killed = self.switch.killed();
            killed.push_front(self.seed);
            killed.truncate(REMEMBERED);
        }
    }
}

/// The kinds of interrupt. Traces hold their numbers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Interrupt {
    Killed = 0,
    /// The script has reached the limit on CPU time.
    OutOfTime = 1,
    /// The script has taken too long for the data that it has touched.
    Idle = 2,
    /// The script has outgrown a brief read, which depends on the scripts before it.
    NotBrief = 3,
    /// The entry's scripts have taken so long that it takes no further item.
    EntryFull = 4,
    /// The item has reached the limit on time.
    Overdue = 5,
    /// The same has happened between two calls of a script.
    ScriptOverdue = 6,
    /// Another node has died while it executed the item.
    Fatal = 16,
}

/// The interrupts of one batch.
#[derive(Debug, Default)]
pub struct Interrupts {
    pub(crate) switch: Option<Arc<KillSwitch>>,
    pub(crate) is_replay: bool,
    /// In a node's step: the ids of the commands to refuse.
    fatal: Option<Vec<u64>>,
    calls: Cell<u64>,
    checks: Cell<u64>,
    /// The number of calls before each interrupt, and its kind.
    recorded: RefCell<Vec<(u64, u8)>>,
}

impl Interrupts {
    /// Lets `switch` end the batch's scripts.
    pub fn by(switch: Arc<KillSwitch>) -> Self {
        Interrupts { switch: Some(switch), ..Interrupts::default() }
    }

    /// Makes the batch [show](KillSwitch::command) each command that it executes, and refuse those
    /// with these ids.
    pub fn refusing(self, fatal: Vec<u64>) -> Self {
        Interrupts { fatal: Some(fatal), ..self }
    }

    /// Notes that the command with this id begins, or with 0 that none runs. Returns whether it has
    /// to be refused.
    #[inline]
    pub(crate) fn begin_command(&self, id: u64) -> bool {
        let refusal = (id, Interrupt::Fatal as u8);
        let Some((switch, fatal)) = self.switch.as_ref().zip(self.fatal.as_ref()) else {
            return self.is_replay && self.recorded.borrow().contains(&refusal);
        };
        switch.command.store(id, Relaxed);
        let is_fatal = !fatal.is_empty() && fatal.contains(&id);
        if is_fatal {
            self.recorded.borrow_mut().push(refusal);
        }
        is_fatal
    }

    /// Repeats the [recorded](Self::into_recorded) interrupts, and allows no others.
    pub fn replaying(recorded: Vec<(u64, u8)>) -> Self {
        Interrupts { is_replay: true, recorded: recorded.into(), ..Interrupts::default() }
    }

    /// Returns the interrupts that have happened.
    pub fn into_recorded(self) -> Vec<(u64, u8)> {
        self.recorded.into_inner()
    }

    /// Counts a call. Fails if a replayed script ends after it.
    pub(crate) fn count_call(&self) -> Result<(), Interrupt> {
        use Interrupt::{Idle, Killed, NotBrief, OutOfTime, ScriptOverdue};
        self.calls.set(self.calls.get() + 1);
        let mut kinds = [Killed, OutOfTime, Idle, NotBrief, ScriptOverdue].into_iter();
        kinds.find(|kind| self.is_replay && self.has(*kind)).map_or(Ok(()), Err)
    }

    /// Counts a check of the time, and returns its result. A replay returns the recorded one.
    pub(crate) fn count_check(&self, is_overdue: bool) -> bool {
        self.checks.set(self.checks.get() + 1);
        let overdue = (self.checks.get(), Interrupt::Overdue as u8);
        let mut recorded = self.recorded.borrow_mut();
        recorded.extend((is_overdue && !self.is_replay).then_some(overdue));
        recorded.contains(&overdue)
    }

    pub(crate) fn record(&self, kind: Interrupt) {
        if !self.is_replay {
            self.recorded.borrow_mut().push((self.calls.get(), kind as u8));
        }
    }

    /// Returns whether this interrupt follows the last call.
    pub(crate) fn has(&self, kind: Interrupt) -> bool {
        self.recorded.borrow().contains(&(self.calls.get(), kind as u8))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_killed_run_stays_killed_when_it_is_executed_again() {
        let switch = Arc::<KillSwitch>::default();
        let first = switch.watch(7);
        assert!(!first.is_killed() && switch.kill() && first.is_killed());
        drop(first);
        assert!(!switch.kill());
        assert!(switch.watch(7).is_killed() && !switch.watch(8).is_killed());
    }
}
