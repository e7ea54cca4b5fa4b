//! The released form of a [`Shaper`](crate::shaping::shaper::Shaper), which owns its messages.

use crate::shaping::{Incoming, Network};
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

/// A protocol's rules for the messages and timers of one node. Times are readings of its clock.
pub trait Shaping<State, Msg, Timer>: Default {
    /// Returns a message for an actor in this state, drops it, or keeps it for [`Self::release`].
    fn hold(
        &mut self,
        state: &State,
        sent: Incoming<Msg>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Msg>>;

    /// Notes a message that an actor sends.
    fn on_send(&mut self, sent: Envelope<&Msg>, now: Duration);

    /// Returns a message whose time has come, which must be its receiver's next.
    fn release<'a>(
        &mut self,
        states: &dyn Fn(Id) -> Option<&'a State>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Incoming<Msg>>;

    /// Returns when to call [`Self::release`], besides after each step.
    fn due(&self) -> Option<Duration>;

    /// Returns the time before which a due timer must not fire. Unless that is after `now`, it
    /// counts as fired. `set` runs from when the actor set it to when it was first due.
    fn postpone(
        &mut self,
        actor: (Id, &State),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration>;
}
