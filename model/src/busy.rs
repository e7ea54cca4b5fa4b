//! Tells a busy node from a dead one.
//!
//! A replica in a long step sends no heartbeats and answers nothing. Another thread of its node
//! then sends [`Extension::Busy`] to all nodes, its own included. No actor handles that message. It
//! only postpones the timers that would take the silence for a failure:
//!
//! | timer | is postponed while | so that |
//! |---|---|---|
//! | `Suspect` | that member is busy | it is not suspected |
//! | `Drive` | all suspects are busy, and no ballot has begun | a late message still counts |
//! | `Resend`, `Learn`, `Silence` | a silent neighbour is busy | it is not reported as `Silent` |
//! | `Resend`, `Retry` | a member is busy, and much would be sent | copies do not pile up |
//! | `Deadline` | a member is busy | a slow command does not fail |
//!
//! A replica with a queue of short requests still answers its peers. Its node sends
//! [`Extension::Backlog`], which postpones only large resends, and the deadlines of requests that
//! may be in that queue. [`Sender`] decides which message a node sends, and to whom.
//!
//! A coordinator whose own loop was stalled has missed heartbeats and busy messages alike. A
//! `Suspect` that fell due in that time waits until it has had time to read them.
//!
//! The protocols are safe however late these timers fire. A lease's timers are never postponed, so
//! a busy replica loses its lease, and needs a new one before it answers another read.
//!
//! Two bounds keep a hung node from stalling the others. It stops sending the message once it has
//! made no progress for a set time, and no timer is postponed for ever.

pub(crate) mod policy;
mod sender;

pub use crate::compat::busy::Policy;
pub use crate::compat::rules::busy::Rule;
pub use sender::{Observation, Sender};

use crate::chain::Timer;
use crate::coordinator;
use crate::extension::Extension;
use crate::ring;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The interval between busy messages, and the delay after which a node counts as busy.
pub const INTERVAL: Duration = Duration::from_millis(50);

/// Minimum time for which a message postpones a timer. It bridges two lost messages.
const MIN_DELAY: Duration = Duration::from_millis(200);

/// Maximum time for which a message postpones deadlines.
const MAX_GRACE: Duration = Duration::from_secs(5);

/// The busy messages that a node has received. Times are readings of its own clock.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Heard {
    /// When each replica's latest message arrived.
    latest: BTreeMap<Id, Duration>,
    /// Until when each replica postpones deadlines.
    grace: BTreeMap<Id, Duration>,
    /// The same two times for each replica's backlog messages.
    backlogs: BTreeMap<Id, (Duration, Duration)>,
    /// The latest period in which this node read no messages.
    stall: Range<Duration>,
}

impl Heard {
    /// Records a busy or a backlog message, and ignores any other.
    pub fn on_message(&mut self, replica: Id, msg: &Extension, now: Duration) {
        if *msg == Extension::Busy {
            self.on_busy(replica, now);
        } else if *msg == Extension::Backlog {
            let (latest, grace) = self.backlogs.entry(replica).or_default();
            (*latest, *grace) = (now, extended(*grace, now));
        }
    }

    /// Records a busy message.
    pub fn on_busy(&mut self, replica: Id, now: Duration) {
        self.latest.insert(replica, now);
        let grace = self.grace.entry(replica).or_default();
        *grace = extended(*grace, now);
    }

    /// Records a period in which this node read no messages.
    pub fn on_stall(&mut self, stall: Range<Duration>) {
        self.stall = stall;
    }

    /// Returns until when the selected replicas postpone deadlines.
    pub fn grace(&self, selects: &dyn Fn(Id) -> bool) -> Option<Duration> {
        self.grace_of(selects, selects)
    }

    /// Works like [`Self::grace`], but selects busy replicas and those with a backlog apart.
    fn grace_of(&self, busy: &dyn Fn(Id) -> bool, behind: &dyn Fn(Id) -> bool) -> Option<Duration> {
        let steps = self.grace.iter().filter(|(id, _)| busy(**id)).map(|(_, until)| *until);
        steps.chain(self.backlogs.iter().filter(|(id, _)| behind(**id)).map(|(_, it)| it.1)).max()
    }

    fn latest(&self, replica: Id) -> Option<Duration> {
        self.latest.get(&replica).copied()
    }
}

/// Makes deadlines wait for about as long again as a replica has been busy: a long step leaves work
/// to finish, whereas a short delay must not hide an outage.
fn extended(grace: Duration, now: Duration) -> Duration {
    (grace + INTERVAL * 2).clamp(now + MIN_DELAY, now + MAX_GRACE)
}

/// Returns whether a chain's timer is ever postponed.
pub fn may_postpone_in_chain(timer: Timer) -> bool {
    use coordinator::Timer::{Drive, Expire, GiveUp, Suspect};
    match timer {
        Timer::Resend | Timer::Learn | Timer::Silence | Timer::Retry(_) | Timer::Deadline(_) => {
            true
        }
        Timer::Views(Suspect(_) | Drive) => true,
        Timer::Heartbeat | Timer::Lapse(_) | Timer::Follow => false,
        Timer::Views(Expire(_) | GiveUp) => false,
    }
}

/// Returns whether a ring's timer is ever postponed, here or by [`crate::shaping`].
pub fn may_postpone_in_ring(timer: ring::Timer) -> bool {
    use ring::Timer::{Backoff, Deadline, Resend, Views};
    matches!(timer, Deadline(_) | Resend(_) | Backoff(_) | Views(coordinator::Timer::Drive))
}
