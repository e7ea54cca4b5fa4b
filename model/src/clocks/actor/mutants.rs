//! The wrong code of the timekeeper's mutants.

use super::{ClockActor, Micros, State};
use crate::rule::{Keeps, Rule};

/// Passes an adopted time off as a reading of the wall clock.
pub(super) fn second_vote(actor: &ClockActor, state: &State) -> Option<Micros> {
    let (offset, _) = state.adopted.filter(|_| !actor.rules.keeps(Rule::NoSecondVote))?;
    Some(actor.monotonic + offset)
}
