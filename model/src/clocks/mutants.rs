//! The wrong code of the timekeeper's mutants.

use super::{Micros, Rule, State, Timekeeper};

/// Passes an adopted time off as a reading of the wall clock.
pub(super) fn second_vote(actor: &Timekeeper, state: &State) -> Option<Micros> {
    let (offset, _) = state.adopted.filter(|_| !actor.keeps(Rule::NoSecondVote))?;
    Some(actor.monotonic + offset)
}
