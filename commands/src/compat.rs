//! Adapters from the items of release 0.1.9 to [`Inputs`].

use crate::clock;
use crate::entry::{Executed, execute_with, read_with};
use crate::inputs::Inputs;
use crate::interrupts::Interrupts;
use crate::level::Level;
use crate::receivers::Receivers;
use crate::register::{Held, Register};
use crate::rows::Rows;

/// Owns all [`Inputs`] of a batch at feature level 1 or 2.
#[derive(Debug)]
pub struct Clock {
    level: Level,
    clock: clock::Clock,
    /// See [`Inputs::interrupts`].
    pub interrupts: Interrupts,
    /// See [`Inputs::receivers`].
    pub receivers: Receivers,
}

impl Clock {
    /// Creates the inputs of a batch. `is_stored` selects feature level 2.
    pub fn new(micros: Option<i64>, is_stored: bool) -> Self {
        let level = if is_stored { Level::TWO } else { Level::ONE };
        let (interrupts, receivers) = Default::default();
        Clock { level, clock: clock::Clock::new(micros), interrupts, receivers }
    }

    /// See [`clock::Clock::after`].
    pub fn after(last: i64, now: i64) -> i64 {
        clock::Clock::after(last, now)
    }

    /// See [`clock::Clock::used`].
    pub fn used(&self) -> Option<i64> {
        self.clock.used()
    }

    fn inputs(&self) -> Inputs<'_> {
        let Clock { level, clock, interrupts, receivers } = self;
        Inputs { level: *level, clock, interrupts, receivers }
    }
}

/// See [`execute_with`].
pub fn execute_at(
    clock: Option<&Clock>,
    runs: &[&[u8]],
    scripts: &[&[u8]],
    index: u64,
    rows: &dyn Rows,
) -> Executed {
    execute_with(clock.map(Clock::inputs).as_ref(), runs, scripts, index, rows)
}

/// See [`read_with`].
pub fn read_at(clock: Option<&Clock>, run: &[u8], rows: &dyn Rows, room: usize) -> Vec<u8> {
    read_with(clock.map(Clock::inputs).as_ref(), run, rows, room)
}

impl Register<'_> {
    /// See [`execute_with`](Self::execute_with).
    #[doc(hidden)]
    pub fn execute_at(
        &self,
        clock: Option<&Clock>,
        runs: &[&[u8]],
        scripts: &[&[u8]],
    ) -> (Option<Option<Held>>, Vec<Vec<u8>>) {
        self.execute_with(clock.map(Clock::inputs).as_ref(), runs, scripts)
    }

    /// See [`read_with`](Self::read_with).
    #[doc(hidden)]
    pub fn read_at(&self, clock: Option<&Clock>, run: &[u8], room: usize) -> Vec<u8> {
        self.read_with(clock.map(Clock::inputs).as_ref(), run, room)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{header, show};
    use crate::{MemoryRows, RunWriter};

    #[test]
    fn the_released_clock_supplies_the_time_the_level_and_the_subscribers() {
        let (mut run, rows) = (RunWriter::new(&header(Level::ONE)), MemoryRows::default());
        run.command(0, ["TIME"], false, 0);
        run.command(0, ["PUBLISH", "c", "m"], false, 0);
        for is_stored in [false, true] {
            let mut clock = Clock::new(Some(7_000_000), is_stored);
            clock.receivers = Receivers::replaying(vec![Some(3)]);
            let done = execute_at(Some(&clock), &[run.as_bytes()], &[], 1, &rows);
            assert_eq!(show(&done.replies[0]), r#"["7", "0"]; 3"#);
            assert_eq!((done.writes.len(), clock.used()), (is_stored.into(), Some(7_000_001)));
            let read = read_at(Some(&clock), run.as_bytes(), &rows, 99);
            assert_eq!(show(&read), r#"["7", "1"]; NeedsWrite"#);
        }
    }
}
