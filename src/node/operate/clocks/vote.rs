//! Which time a set of clocks agrees on, and which of them are wrong.

use std::collections::BTreeMap;
use std::time::Duration;

/// A time, or the difference of two, in microseconds.
pub(super) type Micros = i64;

/// How far from the median a clock may be and still agree.
const BOUND: u64 = 5_000_000;

/// What a vote has found.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Outcome {
    /// The median of the clocks that agree, if they are enough.
    pub offset: Option<Micros>,
    /// The nodes whose clocks differ, each with how far it is ahead: of the majority, or without
    /// one, of the counting node's clock.
    pub wrong: BTreeMap<u32, Micros>,
}

/// Counts the clocks of the nodes that answer, among which is `own`. Those that agree have to be a
/// majority of these, and of one of the groups.
pub(super) fn count(clocks: &BTreeMap<u32, Micros>, own: u32, groups: &[Vec<u32>]) -> Outcome {
    let Some(middle) = median(clocks.values()) else { return Outcome::default() };
    let is_near = |clock: &Micros, to: Micros| clock.abs_diff(to) <= BOUND;
    let agreeing = || clocks.values().filter(|clock| is_near(clock, middle));
    let agrees = |node: &&u32| clocks.get(node).is_some_and(|clock| is_near(clock, middle));
    let is_majority = agreeing().count() > clocks.len() / 2;
    let is_enough = groups.iter().any(|all| all.iter().filter(agrees).count() > all.len() / 2);
    let right = if is_majority { middle } else { clocks.get(&own).copied().unwrap_or(middle) };
    let wrong = clocks.iter().filter(|(_, clock)| !is_near(clock, right));
    Outcome {
        offset: median(agreeing()).filter(|_| is_majority && is_enough),
        wrong: wrong.map(|(node, clock)| (*node, clock.saturating_sub(right))).collect(),
    }
}

/// Of an even number it takes the earlier of the two in the middle: a late expiry is the safer one.
fn median<'a>(clocks: impl Iterator<Item = &'a Micros>) -> Option<Micros> {
    let mut clocks: Vec<_> = clocks.copied().collect();
    clocks.sort_unstable();
    clocks.get(clocks.len().checked_sub(1)? / 2).copied()
}

impl Outcome {
    /// Whether there is no time, and clocks differ.
    pub fn is_split(&self) -> bool {
        self.offset.is_none() && !self.wrong.is_empty()
    }

    /// Which clocks differ, and what to do, if any does.
    pub fn sentence(&self) -> Option<String> {
        let each = self.wrong.iter().map(|(node, ahead)| {
            let way = if *ahead > 0 { "ahead" } else { "behind" };
            format!("the clock of node {node} is {} {way}", roughly(ahead.unsigned_abs()))
        });
        let each = each.collect::<Vec<_>>().join(", and ");
        let effect = match self.offset {
            Some(_) => "so expiry ignores it",
            None => "and too few clocks agree, so no key expires and no timeout can be set",
        };
        let remedy = "synchronize the machines' clocks (NTP)";
        (!self.wrong.is_empty()).then(|| format!("{each}, {effect}: {remedy}"))
    }
}

/// In one unit, rounded.
fn roughly(micros: u64) -> String {
    let seconds = Duration::from_micros(micros).as_secs_f64();
    let units = [(86_400.0, "days"), (3600.0, "hours"), (60.0, "minutes")];
    let unit = units.into_iter().find(|(size, _)| seconds >= 2.0 * size);
    let (size, name) = unit.unwrap_or((1.0, "seconds"));
    format!("{:.0} {name}", seconds / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: Micros = 365 * 86_400 * 1_000_000;

    /// The clocks are those of nodes 1, 2 and so on, and node 1 counts.
    fn outcome(clocks: &[Micros], group: &[u32]) -> Outcome {
        count(&(1..).zip(clocks.iter().copied()).collect(), 1, &[Vec::new(), group.to_vec()])
    }

    #[test]
    fn the_time_is_the_median_of_a_majority() {
        let three = &[1, 2, 3][..];
        for (clocks, group, offset, wrong) in [
            (&[3, 1, 2][..], three, Some(2), &[][..]),
            (&[YEAR, 1, 2], three, Some(1), &[1]),
            (&[1, 2, -YEAR], three, Some(1), &[3]),
            (&[1, Micros::MIN, 2], three, Some(1), &[2]),
            (&[2, 1], three, Some(1), &[]),
            (&[7], &[1], Some(7), &[]),
            // Too few answer, or too few agree.
            (&[7], three, None, &[]),
            (&[7, 7], &[1, 2, 3, 4], None, &[]),
            (&[0, YEAR], three, None, &[2]),
            (&[0, YEAR], &[1], None, &[2]),
            (&[0, YEAR, -YEAR], three, None, &[2, 3]),
            (&[0, 0, YEAR], &[1, 2, 3, 4, 5], None, &[3]),
        ] {
            let found = outcome(clocks, group);
            let named: Vec<_> = found.wrong.keys().copied().collect();
            assert_eq!((found.offset, &named[..]), (offset, wrong), "{clocks:?} of {group:?}");
        }
    }

    #[test]
    fn a_wrong_clock_is_named() {
        let said = |clocks: &[Micros]| outcome(clocks, &[1, 2, 3]).sentence().unwrap_or_default();
        assert_eq!(said(&[0, 0, 5_000_000]), "");
        assert!(said(&[YEAR, 0, 0]).starts_with("the clock of node 1 is 365 days ahead, so"));
        assert!(said(&[0, -6_000_000]).starts_with("the clock of node 2 is 6 seconds behind, and"));
    }
}
