//! Checks that the timers of a recorded run fired on time.
//!
//! The driver guarantees three things. A timer fires only if it is set, and never early. Due timers
//! fire before the messages of the same loop iteration. The clock never goes back. (An iteration's
//! steps share one time, and a timer set in it fires in a later one.)

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

/// One actor's active timers, reconstructed from its trace.
#[derive(Debug)]
pub(super) struct TimerChecker<T> {
    now: Duration,
    set: HashMap<T, Alarm>,
}

/// The time at which a timer was set, and the earliest and latest times at which it may fire.
#[derive(Clone, Copy, Debug)]
struct Alarm {
    set: Duration,
    earliest: Duration,
    latest: Duration,
}

impl<T: Copy + Debug + Eq + Hash> TimerChecker<T> {
    pub fn new() -> Self {
        TimerChecker { now: Duration::ZERO, set: HashMap::new() }
    }

    /// Checks the time of a step. `fired` is the timer that caused it, if any.
    ///
    /// # Errors
    /// A description of the timing violation.
    pub fn step(&mut self, now: Duration, fired: Option<&T>) -> Result<(), String> {
        if now < self.now {
            return Err(format!("the clock went back from {:?} to {now:?}", self.now));
        }
        self.now = now;
        let Some(timer) = fired else { return self.nothing_is_due() };
        match self.set.remove(timer) {
            None => Err(format!("{timer:?} fired, and was not set")),
            Some(alarm) if now < alarm.earliest => {
                Err(format!("{timer:?} fired at {now:?}, before {:?}", alarm.earliest))
            }
            Some(_) => Ok(()),
        }
    }

    /// Checks that no timer is overdue when a message is handled.
    fn nothing_is_due(&self) -> Result<(), String> {
        let mut late = self.set.iter().filter(|(_, it)| it.set < self.now && it.latest <= self.now);
        match late.next() {
            None => Ok(()),
            Some((timer, alarm)) => Err(format!(
                "a message was handled at {:?}, and {timer:?} had not fired, which was due at {:?}",
                self.now, alarm.latest
            )),
        }
    }

    /// Records a timer with a delay between `from` and `to`.
    pub fn set(&mut self, timer: T, from: Duration, to: Duration) {
        let after = |wait| self.now.saturating_add(wait);
        let alarm = Alarm { set: self.now, earliest: after(from), latest: after(from.max(to)) };
        self.set.insert(timer, alarm);
    }

    pub fn cancel(&mut self, timer: &T) {
        self.set.remove(timer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Sets timer `a` at 10 ms, with a delay of 20 to 30 ms.
    fn set() -> TimerChecker<char> {
        let mut timers = TimerChecker::new();
        timers.step(ms(10), None).expect("nothing is set");
        timers.set('a', ms(20), ms(30));
        timers
    }

    #[test]
    fn a_timer_fires_in_its_time_and_once() {
        let message = |fired: Result<(), String>| fired.expect_err("it must not");
        assert!(message(set().step(ms(29), Some(&'a'))).contains("before 30ms"));
        assert!(message(set().step(ms(35), Some(&'b'))).contains("was not set"));
        let mut timers = set();
        assert_eq!(timers.step(ms(30), Some(&'a')), Ok(()));
        assert!(message(timers.step(ms(90), Some(&'a'))).contains("was not set"));
        let mut timers = set();
        timers.cancel(&'a');
        assert!(message(timers.step(ms(35), Some(&'a'))).contains("was not set"));
    }

    #[test]
    fn what_is_due_fires_before_a_message_is_handled() {
        assert_eq!(set().step(ms(39), None), Ok(()));
        assert!(set().step(ms(40), None).is_err_and(|message| message.contains("due at 40ms")));
        // A zero-delay timer is not overdue until the next iteration.
        let mut timers = set();
        timers.set('b', ms(0), ms(0));
        assert_eq!(timers.step(ms(10), None), Ok(()));
        assert!(timers.step(ms(11), None).is_err());
    }

    #[test]
    fn the_clock_never_goes_back() {
        assert!(set().step(ms(9), None).is_err_and(|message| message.contains("went back")));
    }
}
