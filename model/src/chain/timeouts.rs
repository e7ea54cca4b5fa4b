//! The timers and timeouts of a chain's actors.

use crate::coordinator;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// The timers of a chain's actors.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Timer {
    /// Fires when the successor has acknowledged nothing for a while, to resend the uncommitted
    /// entries.
    Resend,
    /// Fires when a replica's next heartbeat is due.
    Heartbeat,
    /// Fires one lease period after a heartbeat was sent, and expires any lease granted for it. The
    /// number identifies the heartbeat's timer slot.
    Lapse(u8),
    /// Fires when a tail has received nothing from its learner for too long.
    Silence,
    /// Fires when a learner should delete more old rows, or repeat its requests.
    Learn,
    /// Fires when a gateway should poll for a newer view.
    Follow,
    /// A coordinator's timer.
    Views(coordinator::Timer),
    /// Fires when the operation in this request slot has had no reply for a while, to resend it.
    Retry(u32),
    /// Fires when the operation in this request slot times out, to end it as unavailable or
    /// unknown.
    Deadline(u32),
}

/// The timeouts of a chain. The runtime picks a random duration from each range, so that actors do
/// not fire in lockstep; for exceptions see
/// [`waits_for_company`](crate::release::Release::waits_for_company).
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// Initial delay of [`Timer::Resend`], and the interval of [`Timer::Learn`].
    pub resend: Range<Duration>,
    /// Maximum number of times that the resend delay doubles while nothing is acknowledged.
    pub resend_doublings: u32,
    /// Number of consecutive unanswered resends after which a replica reports its successor as
    /// silent. `None` turns off these reports, and those about a silent learner.
    pub unheard: Option<u32>,
    /// Delay of [`Timer::Retry`].
    pub retry: Range<Duration>,
    /// Delay of [`Timer::Deadline`]; `None` waits for ever.
    pub deadline: Option<Duration>,
    /// Interval of [`Timer::Follow`].
    pub follow: Range<Duration>,
    /// The timeouts for views and leases.
    pub views: coordinator::Timeouts,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts {
            resend: Duration::from_millis(40)..Duration::from_millis(60),
            resend_doublings: 5,
            unheard: Some(6),
            retry: Duration::from_millis(200)..Duration::from_millis(300),
            deadline: Some(Duration::from_secs(5)),
            follow: Duration::from_millis(200)..Duration::from_millis(300),
            views: coordinator::Timeouts::default(),
        }
    }
}
