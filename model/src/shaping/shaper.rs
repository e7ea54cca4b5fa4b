//! What a protocol's shaper may do with messages and timers.

use super::{Incoming, Network};
use stateright::actor::{Envelope, Id};
use std::borrow::Borrow;
use std::ops::Range;
use std::time::Duration;

/// A message that can only be read, by reference. Code that is generic over this trait can pass it
/// on, hold it, repeat it or drop it, but can neither make nor change one.
pub trait Received<Msg>: Borrow<Incoming<Msg>> + Clone {
    /// Returns the message with its sender and its receiver.
    #[inline]
    fn read(&self) -> Envelope<&Msg> {
        let Envelope { src, dst, msg } = self.borrow();
        Envelope { src: *src, dst: *dst, msg }
    }
}

impl<Msg: Clone> Received<Msg> for Incoming<Msg> {}

/// A protocol's rules for the messages and timers of one node. Times are readings of its clock.
/// Implement it for every `R` that is [`Received`].
pub trait Shaper<State, Msg, Timer, R> {
    /// Returns a message for an actor in this state, drops it, or holds it for [`Self::release`].
    fn hold(&mut self, state: &State, sent: R, network: &impl Network, now: Duration) -> Option<R>;

    /// Notes a message that an actor sends.
    fn on_send(&mut self, sent: Envelope<&Msg>, now: Duration);

    /// Returns a message whose time has come, which must be its receiver's next.
    fn release<'a>(
        &mut self,
        states: &dyn Fn(Id) -> Option<&'a State>,
        network: &impl Network,
        now: Duration,
    ) -> Option<R>;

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
