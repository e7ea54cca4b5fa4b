//! The durations of a cluster that its file may set.
//!
//! Retries and windows follow the measured round trip, but leases and deadlines do not. A ring's
//! failure detector and some requests between nodes wait for a fixed time of about half a second.
//!
//! The deadline is extended while a node is busy, and for up to 5 s afterwards: by at most 20 times
//! `busy` on a chain, and by `busy` on a ring. If a chain's membership changes while a node syncs a
//! large write, that node's clients wait for the sync. A node counts as cut off after 3 s, or after
//! twice `suspect` if that is longer.
//!
//! A member that is removed again and again for slow syncs waits twice as long before each return,
//! up to about a minute. It may wait less if `min-copies` needs it, or if it is a coordinator.

use super::units;
use chainring_model::{chain, coordinator, ring};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// A chain's timeouts, in milliseconds. Unset ones have the model's defaults. (A ring has no
/// leases, and its gossip has timeouts of its own.)
///
/// Shorter timeouts speed up a failover, but also remove a slow member sooner. Use the same values
/// on all nodes: those that differ in `lease` or `grant` refuse each other's messages.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TimeoutsConfig {
    /// Interval between a member's heartbeats, give or take a fifth.
    #[serde(default, deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<u32>,
    /// How long a member may answer reads after a heartbeat that was granted.
    #[serde(default, deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    pub lease: Option<u32>,
    /// How long a coordinator honours a lease that it granted. It must exceed `lease` by more than
    /// two clocks can drift apart.
    #[serde(default, deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    pub grant: Option<u32>,
    /// After how much silence a member is suspected, or up to a sixth later.
    #[serde(default, deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    pub suspect: Option<u32>,
}

impl TimeoutsConfig {
    /// Converts these settings to the timeouts of a chain's actors.
    pub fn of_chain(&self) -> chain::Timeouts {
        let millis = |number: u32| Duration::from_millis(number.into());
        let mut timeouts = chain::Timeouts { views: self.views(), ..chain::Timeouts::default() };
        if let Some(suspect) = self.suspect.map(millis) {
            // `unheard` counts resends to a silent successor. Its default amounts to about 3 s, and
            // each further resend adds 1.6 s.
            let usual = coordinator::Timeouts::default().suspect_newcomer.start;
            let longer = (suspect * 4).saturating_sub(usual).as_millis() / 1600;
            timeouts.unheard = timeouts.unheard.map(|unheard| unheard + longer as u32);
        }
        timeouts
    }

    /// Converts these settings to the timeouts of a ring's actors.
    pub fn of_ring(&self) -> ring::Timeouts {
        ring::Timeouts { views: self.views(), ..ring::Timeouts::default() }
    }

    /// Converts these settings to the coordinators' timeouts.
    pub fn views(&self) -> coordinator::Timeouts {
        let millis = |number: u32| Duration::from_millis(number.into());
        let mut views = coordinator::Timeouts::default();
        if let Some(heartbeat) = self.heartbeat.map(millis) {
            views.heartbeat = heartbeat * 4 / 5..heartbeat * 6 / 5;
        }
        if let Some(lease) = self.lease.map(millis) {
            views.lease = lease;
        }
        if let Some(grant) = self.grant.map(millis) {
            views.grant = grant;
        }
        if let Some(suspect) = self.suspect.map(millis) {
            views.suspect = suspect..suspect * 7 / 6;
            let Range { start, end } = views.first_heartbeat.clone();
            views.first_heartbeat = start.max(suspect * 2)..end.max(suspect * 5 / 2);
            let Range { start, end } = views.suspect_newcomer.clone();
            views.suspect_newcomer = start.max(suspect * 4)..end.max(suspect * 9 / 2);
        }
        views
    }

    /// Returns an error message if these settings are invalid.
    pub(super) fn mistake(&self) -> Option<String> {
        let views = self.views();
        let millis = |time: Duration| time.as_millis();
        let (heartbeat, lease) = (millis(views.heartbeat.end), millis(views.lease));
        let (grant, suspect) = (millis(views.grant), millis(views.suspect.start));
        if self.heartbeat == Some(0) {
            return Some(
                "heartbeat = 0 is not allowed: nodes would send heartbeats without pause"
                    .to_string(),
            );
        }
        if lease >= grant {
            return Some(format!(
                "lease = {lease} is not less than grant = {grant}: a member could answer reads \
                 after the coordinators consider its lease expired, and return stale values"
            ));
        }
        let (slow, fast) = (u128::from(coordinator::RATES.0), u128::from(coordinator::RATES.1));
        if lease * fast > grant * slow {
            let most = grant * slow / fast;
            return Some(format!(
                "lease = {lease} is too close to grant = {grant}: clock rates may differ by \
                 {slow} to {fast}, so lease can be at most {most}, or a member could return \
                 stale values"
            ));
        }
        if heartbeat >= lease {
            return Some(format!(
                "lease = {lease} expires before the next heartbeat (up to {heartbeat} ms later), \
                 so reads would stall repeatedly"
            ));
        }
        if heartbeat * 2 >= suspect {
            return Some(format!(
                "suspect = {suspect} is not longer than two heartbeats (up to {heartbeat} ms \
                 each), so one lost datagram would remove a member"
            ));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_the_models_and_are_right() {
        let none = TimeoutsConfig::default();
        assert_eq!(none.of_chain(), chain::Timeouts::default());
        assert_eq!(none.of_ring(), ring::Timeouts::default());
        assert_eq!(none.mistake(), None);
        let same = TimeoutsConfig {
            heartbeat: Some(50),
            lease: Some(250),
            grant: Some(300),
            suspect: Some(300),
        };
        assert_eq!(same.of_chain(), chain::Timeouts::default());
        let slow = TimeoutsConfig { suspect: Some(2000), ..none }.of_chain();
        assert_eq!(slow.views.suspect_newcomer.start, Duration::from_secs(8));
        assert_eq!(slow.unheard, Some(9));
    }

    #[test]
    fn what_cannot_work_is_refused() {
        let none = TimeoutsConfig::default();
        for (timeouts, what) in [
            (TimeoutsConfig { lease: Some(300), ..none }, "is not less than grant = 300"),
            (TimeoutsConfig { grant: Some(250), ..none }, "is not less than grant = 250"),
            (TimeoutsConfig { lease: Some(251), ..none }, "lease can be at most 250"),
            (TimeoutsConfig { heartbeat: Some(0), ..none }, "without pause"),
            (TimeoutsConfig { heartbeat: Some(220), ..none }, "expires before the next heartbeat"),
            (TimeoutsConfig { suspect: Some(100), ..none }, "one lost datagram"),
        ] {
            assert!(timeouts.mistake().is_some_and(|said| said.contains(what)), "{timeouts:?}");
        }
    }
}
