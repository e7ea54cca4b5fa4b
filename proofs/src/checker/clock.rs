//! The model of time: a partial order on pending timers.
//!
//! A model has no clock readings. Its timers fire at any moment and in any order, except for one
//! rule, the only assumption about clocks: **a timer that was armed earlier, for a shorter time,
//! fires first**, even on another machine. It must be shorter by a margin, because clocks run at
//! different rates: see [`ends_first`].
//!
//! A [`Clock`] therefore stores pairs of pending timers, in which the later and longer one waits
//! for the earlier one. The wait ends when the earlier one fires, is cancelled, is re-armed, or is
//! lost in a crash. A state records nothing else about when timers were armed.
//!
//! The rule ignores the purpose of a timer. That a grant outlasts its lease must *follow* from
//! when, for how long and under which name the two are armed. The runtime keeps the rule for a
//! paused process by firing expired timers before it handles any message.
//!
//! A model selects the timers that the rule applies to (the *measured* ones) and assigns each to a
//! member. Timers of different members are not compared, and unmeasured timers fire at any moment.
//! Fewer comparisons mean a weaker assumption.

use crate::sorted::{VecMap, VecSet};
use chainring_model::coordinator::RATES;
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// A timer of an actor.
type Armed<Timer> = (Id, Timer);

/// The constraints on the order in which pending timers fire.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Clock<Timer: Ord> {
    /// For each pending timer that the clock orders: the cluster member whose lease it tracks, and
    /// its minimum and maximum duration.
    lasts: VecMap<Armed<Timer>, (Id, Duration, Duration)>,
    /// Pairs `(a, b)` in which timer `a` cannot fire while timer `b` is pending. Invariant: both
    /// timers are in `lasts`.
    waits: VecSet<(Armed<Timer>, Armed<Timer>)>,
}

/// Returns whether a timer of duration `earlier` is sure to fire before one of duration `later`
/// that is armed no sooner. Assumes that the ratio of their clock rates is at least [`RATES`].
pub fn ends_first(earlier: &Range<Duration>, later: &Range<Duration>) -> bool {
    let (slow, fast) = RATES;
    earlier.end * fast <= later.start * slow
}

impl<Timer: Ord> Default for Clock<Timer> {
    fn default() -> Self {
        Clock { lasts: VecMap::new(), waits: VecSet::new() }
    }
}

impl<Timer: Clone + Ord> Clock<Timer> {
    /// Arms or re-arms a timer, and orders it after the shorter pending timers that track the lease
    /// of the same cluster member, `whose`.
    pub fn arm(&mut self, id: Id, timer: &Timer, whose: Id, lasts: &Range<Duration>) {
        self.end(id, timer);
        let armed = (id, timer.clone());
        for (other, (of, start, end)) in self.lasts.iter() {
            if *of == whose && ends_first(&(*start..*end), lasts) {
                self.waits.insert((armed.clone(), other.clone()));
            }
        }
        self.lasts.insert(armed, (whose, lasts.start, lasts.end));
    }

    /// Removes a timer that fired or was cancelled.
    pub fn end(&mut self, id: Id, timer: &Timer) {
        let ended = (id, timer.clone());
        if self.lasts.remove(&ended).is_some() {
            self.waits.retain(|(waiting, other)| *waiting != ended && *other != ended);
        }
    }

    /// Removes all timers of a crashed actor.
    pub fn crash(&mut self, id: Id) {
        self.lasts.retain(|((of, _), _)| *of != id);
        self.waits.retain(|((waiting, _), (other, _))| *waiting != id && *other != id);
    }

    /// Returns whether a timer may fire now, because no other pending timer must fire first.
    pub fn may_fire(&self, id: Id, timer: &Timer) -> bool {
        self.waits.is_empty()
            || !self.waits.iter().any(|((waiting, this), _)| (*waiting, this) == (id, timer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lasts(ms: u64) -> Range<Duration> {
        Duration::from_millis(ms)..Duration::from_millis(ms)
    }

    fn id(id: usize) -> Id {
        Id::from(id)
    }

    #[test]
    fn what_was_armed_earlier_for_less_ends_first() {
        let mut clock = Clock::default();
        clock.arm(id(0), &"lease", id(0), &lasts(250));
        clock.arm(id(1), &"grant", id(0), &lasts(300));
        assert!(clock.may_fire(id(0), &"lease") && !clock.may_fire(id(1), &"grant"));
        clock.end(id(0), &"lease");
        assert!(clock.may_fire(id(1), &"grant"));
    }

    #[test]
    fn what_was_armed_again_or_later_or_for_nearly_as_long_is_not_waited_for() {
        let mut clock = Clock::default();
        clock.arm(id(0), &"lease", id(0), &lasts(250));
        clock.arm(id(1), &"grant", id(0), &lasts(300));
        clock.arm(id(0), &"lease", id(0), &lasts(250));
        assert!(clock.may_fire(id(1), &"grant"), "the lease goes on after the grant was given");
        clock.arm(id(1), &"grant", id(0), &lasts(299));
        assert!(clock.may_fire(id(1), &"grant"), "a slow clock may take 250 ms for 299 of another");
        clock.arm(id(1), &"grant", id(0), &lasts(300));
        assert!(!clock.may_fire(id(1), &"grant"));
    }

    #[test]
    fn timers_of_different_members_are_not_compared() {
        let mut clock = Clock::default();
        clock.arm(id(0), &"lease", id(0), &lasts(250));
        clock.arm(id(1), &"grant", id(2), &lasts(300));
        assert!(clock.may_fire(id(1), &"grant"));
    }

    #[test]
    fn a_crash_ends_what_was_waited_for_and_what_waits() {
        for crashed in [0, 1] {
            let mut clock = Clock::default();
            clock.arm(id(0), &"lease", id(0), &lasts(250));
            clock.arm(id(1), &"grant", id(0), &lasts(300));
            clock.crash(id(crashed));
            assert!(clock.may_fire(id(1), &"grant"));
            assert!(clock.waits.is_empty());
        }
    }
}
