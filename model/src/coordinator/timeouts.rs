//! The timers and timeouts of a coordinator.

use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// The bound on clock drift: any machine's clock runs at least 5/6 as fast as any other's. So a
/// lease ends before its grant, which is armed later, if `lease * 6 <= grant * 5`. This is the one
/// assumption about clocks.
pub const RATES: (u32, u32) = (5, 6);

/// The timers of a coordinator.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Timer {
    /// Fires when a current or removed member has been silent for too long.
    Suspect(Id),
    /// Fires when the lease from the newest grant to this member has certainly expired.
    Expire(Id),
    /// Fires while a view change is undecided, to begin a new ballot.
    Drive,
    /// Fires when keys have lacked a majority for too long, to propose force-removing their nodes.
    GiveUp,
}

/// The timeouts for views and leases.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// Interval between a member's heartbeats.
    pub heartbeat: Range<Duration>,
    /// How long a lease lasts, from when its heartbeat was sent. It must be less than `grant` by
    /// more than the rates of two clocks may differ: see [`RATES`].
    pub lease: Duration,
    /// How long a coordinator waits for a lease that it granted to end ([`Timer::Expire`]).
    pub grant: Duration,
    /// Time without a heartbeat after which a member is suspected ([`Timer::Suspect`]).
    pub suspect: Range<Duration>,
    /// Suspicion timeout for a member that the coordinator has not heard since its own start. Nodes
    /// do not all start at once, and a removed member has to join again.
    pub first_heartbeat: Range<Duration>,
    /// Extra delay of each further coordinator's suspicions, so that usually only one proposes.
    pub stagger: Duration,
    /// Suspicion timeout for a learner. It can be long, because nothing waits for a learner, and
    /// dropping one wastes its copy.
    pub suspect_newcomer: Range<Duration>,
    /// How long a coordinator waits after a suspicion before it proposes. So members that fail
    /// together are left out together; and a coordinator that was late itself hears them meanwhile.
    pub gather: Duration,
    /// Initial delay of [`Timer::Drive`].
    pub drive: Range<Duration>,
    /// Maximum number of doublings of the suspicion timeout. Each false suspicion adds one, and
    /// each stable period removes one.
    pub doublings: u32,
    /// Number of join requests to ignore from a learner that was dropped. It doubles with each
    /// failure, up to 64-fold. As many are ignored from a node that another coordinator does not
    /// hear. Requests come as often as heartbeats. 0 turns off both delays.
    pub pause: u32,
    /// Delay of [`Timer::GiveUp`]; with `None`, lost nodes are never force-removed automatically.
    pub give_up: Option<Duration>,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts {
            heartbeat: Duration::from_millis(40)..Duration::from_millis(60),
            lease: Duration::from_millis(250),
            grant: Duration::from_millis(300),
            suspect: Duration::from_millis(300)..Duration::from_millis(350),
            first_heartbeat: Duration::from_secs(3)..Duration::from_millis(3500),
            suspect_newcomer: Duration::from_secs(3)..Duration::from_millis(3500),
            gather: Duration::from_millis(30),
            stagger: Duration::from_millis(60),
            drive: Duration::from_millis(100)..Duration::from_millis(200),
            doublings: 3,
            pause: 20,
            give_up: None,
        }
    }
}
