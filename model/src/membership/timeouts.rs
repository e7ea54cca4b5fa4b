//! The timers, timeouts and retry counts of the failure detector.

use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// The timers of a member.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Timer {
    /// Fires at the end of each probe period.
    Probe,
    /// Fires when the answer to a probe is overdue.
    Wait,
    /// Fires when the next comparison of tables is due.
    Exchange,
    /// Fires when the report of failed nodes should be repeated.
    Report,
}

/// The timeouts and retry counts of the failure detector.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// Length of a probe period.
    pub period: Range<Duration>,
    /// Delay before the first probe, since the nodes of a cluster do not all start at once.
    pub first: Range<Duration>,
    /// Timeout for a probe's answer. `tries + 1` of these fit into a period.
    pub wait: Range<Duration>,
    /// Number of retries of a probe, each of which also uses relays.
    pub tries: u32,
    /// Number of members that relay each retry.
    pub relays: usize,
    /// Shortest and longest timeout of a suspicion, in periods, as multiples of log2(members).
    pub suspicion: Range<u32>,
    /// Number of times that a changed row is sent, as a multiple of log2(members).
    pub retell: u32,
    /// Interval between comparisons of tables.
    pub exchange: Range<Duration>,
    /// Interval between table comparisons during the first pass over the table after startup, and
    /// while as many members are dead as alive.
    pub join: Range<Duration>,
    /// Interval at which the report of failed nodes is repeated.
    pub report: Range<Duration>,
}

impl Default for Timeouts {
    fn default() -> Self {
        let millis = |from, to| Duration::from_millis(from)..Duration::from_millis(to);
        Timeouts {
            period: millis(450, 550),
            first: millis(3000, 3500),
            wait: millis(130, 150),
            tries: 2,
            relays: 3,
            suspicion: 1..3,
            retell: 3,
            exchange: millis(9_000, 11_000),
            join: millis(400, 600),
            report: millis(900, 1100),
        }
    }
}
