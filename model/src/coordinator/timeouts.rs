//! The timers and timeouts of a coordinator.

use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// The bound on clock drift: any machine's clock runs at least 5/6 as fast as any other's. So a
/// lease ends before the coordinator's timer for it, which starts later, if
/// `lease * 6 <= grant * 5`. This is the one assumption about clocks.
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
    /// Fires when keys have lacked a majority of live replicas for too long, to propose
    /// force-removing the failed nodes.
    GiveUp,
}

/// The timeouts for views and leases.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// Interval between a member's heartbeats.
    pub heartbeat: Range<Duration>,
    /// How long a lease lasts, from when its heartbeat was sent. It must be less than `grant` by
    /// enough to cover clock drift: see [`RATES`].
    pub lease: Duration,
    /// How long a coordinator waits for a lease that it granted to end ([`Timer::Expire`]).
    pub grant: Duration,
    /// Time without a heartbeat after which a member is suspected ([`Timer::Suspect`]).
    pub suspect: Range<Duration>,
    /// Suspicion timeout for a member whose first heartbeat has not arrived yet. It is long because
    /// nodes do not all start at once, and a member that is removed too early has to rejoin.
    pub first_heartbeat: Range<Duration>,
    /// Added to the suspicion timeout once per position in the list of coordinators, so that
    /// usually only the first coordinator proposes.
    pub stagger: Duration,
    /// Suspicion timeout for a learner. It can be long, because nothing waits for a learner, and
    /// dropping one wastes its state transfer.
    pub suspect_newcomer: Range<Duration>,
    /// Delay between suspecting a member and proposing its removal. It lets members that fail
    /// together be removed in one view, and lets a stalled coordinator read its queued heartbeats
    /// first.
    pub gather: Duration,
    /// Initial delay before a coordinator starts or retries a ballot ([`Timer::Drive`]).
    pub drive: Range<Duration>,
    /// Maximum number of doublings of the suspicion timeout. Each false suspicion adds one, and
    /// each stable period removes one.
    pub doublings: u32,
    /// Number of join requests to ignore from a learner that was dropped, or from a live member
    /// that was removed twice in a short time. It doubles with each failure, up to 64-fold. The
    /// same base number is ignored from a node that another coordinator cannot hear from. Requests
    /// arrive as often as heartbeats. 0 turns off both delays.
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
