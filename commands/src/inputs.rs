//! What the executing node contributes to a batch, beside its runs and the rows.

use crate::interrupts::Interrupts;
use crate::level::Level;
use crate::receivers::Receivers;

pub use crate::clock::Clock;

/// The inputs of one batch. A trace records them, so that a replay has the same effects.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    /// The feature level that the executing node uses.
    pub level: Level,
    /// The batch's time.
    pub clock: &'a Clock,
    /// When the batch's scripts are ended from outside.
    pub interrupts: &'a Interrupts,
    /// How many subscribers the batch's messages reach.
    pub receivers: &'a Receivers,
}

impl Inputs<'_> {
    /// Calls `execute` with the inputs of a node that has no subscribers and kills no scripts.
    pub fn isolated<T>(
        level: Level,
        micros: Option<i64>,
        execute: impl FnOnce(Option<&Inputs>) -> T,
    ) -> T {
        let (interrupts, receivers) = &Default::default();
        execute(Some(&Inputs { level, clock: &Clock::new(micros), interrupts, receivers }))
    }

    /// Returns the time that the batch stores with the data, if it stores any.
    pub(crate) fn time_to_store(&self) -> Option<i64> {
        self.clock.used().filter(|_| self.level.stores_time())
    }
}
