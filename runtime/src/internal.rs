//! What only Chainring's other crates need. Any release may change or remove it.

use crate::driver::Loop;
use stateright::actor::Actor;

/// Makes a loop fire the timers that `may_take_long` picks in detached steps, like the messages
/// that its shaper picks.
pub fn detach_timers<A: Actor, O>(
    actors: &mut Loop<A, O>,
    may_take_long: fn(&A::State, &A::Timer) -> bool,
) {
    actors.timer_may_take_long = may_take_long;
}
