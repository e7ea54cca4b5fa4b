//! Fits the protocols' traffic to the links that a node has measured.
//!
//! The actors' timeouts suit a local network, and they ask for one page at a time. A node runs a
//! [`Shaping`] between its actors and the network, which postpones their retries, and drops or
//! delays some messages. A network may do all that, so safety does not depend on it. The exception
//! is a tail that reads pages ahead: see `shaping/early.rs`.

mod backoff;
mod chain;
mod early;
pub(crate) mod link;
mod pages;
mod patience;
pub(crate) mod ring;
mod turns;

pub use crate::compat::ring::RingShaping;
pub use chain::ChainShaping;
pub use link::{LONG, Link, Network};

use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

/// A rule that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Rule {
    /// A request for a page that is on its way is dropped.
    PagesOnce,
    /// A learner takes no page that was read before its commit index.
    FreshPages,
    /// Changes wait for a page that is as new as they are.
    ChangesWait,
}

/// A message for one of a node's actors.
pub type Incoming<Msg> = Envelope<Box<Msg>>;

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
