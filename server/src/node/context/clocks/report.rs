//! Tells the operator which clocks are wrong.

use chainring_commands::internal::cold;
use chainring_model::clocks::{Interval, MARGIN, Micros, PRECISION};
use std::collections::BTreeMap;
use std::time::Duration;

/// The result of one round of comparing clocks with the other nodes.
#[derive(Clone, Default)]
pub(super) struct Report {
    pub has_time: bool,
    /// The nodes with skewed clocks, and how far each is ahead of the agreed time. If there is no
    /// agreed time, the skew is relative to this node's clock.
    pub wrong: BTreeMap<u32, Micros>,
}

impl Report {
    /// Compares each node's clock offset with `agreed`, or with this node's offset `own` if there
    /// is no agreed time.
    pub fn new(
        agreed: Option<Micros>,
        own: Micros,
        clocks: impl Iterator<Item = (u32, Interval)>,
    ) -> Self {
        let (right, bound) = agreed.map_or((own, PRECISION), |agreed| (agreed, MARGIN));
        let ahead = clocks.map(|(node, clock)| (node, clock.ahead_of(right)));
        let wrong = cold::map(ahead.filter(|(_, ahead)| ahead.saturating_abs() > bound));
        Report { has_time: agreed.is_some(), wrong }
    }

    /// Returns a message that names the skewed clocks and the remedy, or `None` if all clocks
    /// agree.
    pub fn sentence(&self) -> Option<String> {
        let each = self.wrong.iter().map(|(node, ahead)| {
            let way = if *ahead > 0 { "ahead" } else { "behind" };
            format!("the clock of node {node} is {} {way}", roughly(ahead.unsigned_abs()))
        });
        let each = each.collect::<Vec<_>>().join(", and ");
        let effect = match self.has_time {
            true => "so expiry ignores it",
            false => "and too few clocks agree, so no key expires and no timeout can be set",
        };
        let remedy = "synchronize the machines' clocks (NTP)";
        (!self.wrong.is_empty()).then(|| format!("{each}, {effect}: {remedy}"))
    }
}

/// Formats a duration in one unit, rounded.
fn roughly(micros: u64) -> String {
    let seconds = Duration::from_micros(micros).as_secs_f64();
    let units = [(86_400.0, "days"), (3600.0, "hours"), (60.0, "minutes"), (1.0, "seconds")];
    let unit = units.into_iter().find(|(size, _)| seconds >= 2.0 * size);
    let (size, name) = unit.unwrap_or((0.001, "ms"));
    format!("{:.0} {name}", seconds / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_is_named_and_a_late_answer_is_not() {
        let said = |agreed, lowest, highest| {
            Report::new(agreed, 0, [(2, Interval(lowest, highest))].into_iter()).sentence()
        };
        assert_eq!(said(Some(0), MARGIN, 900_000), None);
        assert!(said(Some(6_000_000), 0, 0).unwrap().contains("node 2 is 6 seconds behind, so"));
        assert!(said(None, 70_000, 71_000).unwrap().contains("node 2 is 70 ms ahead, and too few"));
    }
}
