//! The timers and timeouts of a ring's actors.

use crate::coordinator;
use crate::membership;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// The timers of a ring's actors.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Timer {
    /// Fires to resend the unanswered request in the given request slot.
    Resend(u32),
    /// Fires after a random backoff, to retry the refused operation in the given request slot.
    Backoff(u32),
    /// Fires when the operation in the given request slot times out, to end it as unavailable or
    /// unknown.
    Deadline(u32),
    /// Fires when a node should look for tombstones to purge.
    Sweep,
    /// Fires when a new replica should repeat its fetches, or its report that it has finished.
    Fetch,
    /// Fires when a node or a gateway should poll for a newer view.
    Follow,
    /// A coordinator's timer.
    Views(coordinator::Timer),
    /// A failure detector's timer.
    Members(membership::Timer),
    /// Fires to make a model's stand-in coordinator decide the view at this index of
    /// `Oracle::plan`.
    Decide(u8),
    /// Fires when a node should compare the next slice of the ring with its other replicas.
    Repair,
    /// Fires when a gateway should drop what may be stale: its piggybacked promises, and its list
    /// of late replicas.
    Forget,
}

/// The timeouts of a ring. The runtime picks a random duration from each range, so that actors do
/// not fire in lockstep; for exceptions see
/// [`waits_for_company`](crate::release::Release::waits_for_company).
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// Delay of [`Timer::Resend`] for small values.
    pub resend: Range<Duration>,
    /// Base delay of [`Timer::Backoff`].
    pub backoff: Range<Duration>,
    /// Maximum number of times that the upper end of `backoff` doubles after further refusals.
    pub doublings: u32,
    /// Delay of [`Timer::Deadline`]; `None` waits for ever.
    pub deadline: Option<Duration>,
    /// Delay of [`Timer::Forget`]. With `None` no prepare is piggybacked, and every write takes two
    /// rounds.
    pub keep: Option<Duration>,
    /// Pause between rounds of [`Timer::Sweep`]; `None` keeps tombstones for ever.
    pub sweep: Option<Range<Duration>>,
    /// Pause between rounds of [`Timer::Repair`]; `None` turns repair off.
    pub repair: Option<Range<Duration>>,
    /// Delay of [`Timer::Repair`] at startup and between two compared ranges. It is also the
    /// longest delay of [`Timer::Sweep`] between two pages of tombstones.
    pub slice: Range<Duration>,
    /// Interval of [`Timer::Fetch`].
    pub fetch: Range<Duration>,
    /// Interval of [`Timer::Follow`].
    pub follow: Range<Duration>,
    /// The coordinators' timeouts.
    pub views: coordinator::Timeouts,
}

impl Default for Timeouts {
    fn default() -> Self {
        let millis = |from, to| Duration::from_millis(from)..Duration::from_millis(to);
        Timeouts {
            resend: millis(100, 150),
            backoff: Duration::from_micros(500)..Duration::from_millis(2),
            doublings: 3,
            deadline: Some(Duration::from_secs(5)),
            keep: Some(Duration::from_secs(1)),
            sweep: Some(millis(2_000, 4_000)),
            repair: Some(millis(8_000, 12_000)),
            slice: millis(100, 150),
            fetch: millis(200, 300),
            follow: millis(400, 600),
            views: coordinator::Timeouts::default(),
        }
    }
}
