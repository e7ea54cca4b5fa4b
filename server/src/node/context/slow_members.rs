//! Finds the members that slow their chain. Every write passes every member, so the slowest link
//! and the slowest disk set the pace. The result is only reported.
//!
//! A member is compared with the worst of the chain without it. So nobody is named if all are
//! distant, and a distant member's neighbours are not named with it.
//!
//! Members compare their figures every 2 s. Links are compared only under QUIC, among three or more
//! members, and not while one of a member's links is full. A ring names no slow member.

use crate::status::{MeasuredLink, NodeHealth};
use chainring_commands::internal::cold;
use std::collections::BTreeMap;

/// How many times worse than the rest a member has to be.
const FACTOR: u64 = 3;

/// The least differences that count. A loaded machine causes smaller ones.
const MARGIN_US: u64 = 25_000;
const MARGIN_PPM: u64 = 50_000;

/// The comparisons in a row that have to find a member slow.
const REPEATS: u32 = 4;

/// What one member has measured.
pub(crate) struct Measurements {
    /// The member's position in the chain.
    pub place: usize,
    pub links: Vec<MeasuredLink>,
    pub sync_us: Option<u64>,
}

/// The results of the recent comparisons.
#[derive(Default)]
pub(crate) struct SlowMembers {
    /// The median of this node's recent syncs.
    pub sync_us: Option<u64>,
    /// For each member that the last comparison found slow: how many in a row did, and why.
    found: BTreeMap<u32, (u32, String)>,
}

impl SlowMembers {
    /// Compares these members.
    pub fn compare(&mut self, all: &BTreeMap<u32, Measurements>) {
        let found = all.keys().filter_map(|member| {
            let before = self.found.get(member).map_or(0, |(times, _)| *times);
            Some((*member, (REPEATS.min(before + 1), why_slow(*member, all)?)))
        });
        self.found = cold::map(found);
    }

    /// Adds the slow members to the health of node `own`, and a warning if it is one of them.
    pub fn report(&self, own: u32, health: &mut NodeHealth) {
        health.sync_median_us = self.sync_us;
        for (member, (_, why)) in self.found.iter().filter(|(_, (times, _))| *times == REPEATS) {
            health.slow_members.insert(*member);
            health.warnings.extend((*member == own).then(|| format!("it slows its chain: {why}")));
        }
    }
}

fn why_slow(member: u32, all: &BTreeMap<u32, Measurements>) -> Option<String> {
    let syncs = all.iter().filter_map(|(node, it)| Some((it.sync_us?, [*node; 2])));
    if let Some((own, _, rest)) = outlier(member, syncs, MARGIN_US) {
        let [own, rest] = [own, rest].map(|micros| micros as f64 / 1e3);
        return Some(format!(
            "its syncs take {own:.0} ms, and the other members' at most {rest:.1} ms. Check its \
             disk, or replace the node"
        ));
    }
    // Without QUIC, a round trip may be a single sample from the node's start.
    let links = (all.iter())
        .flat_map(|(from, it)| it.links.iter().map(|link| (link, [*from, link.node])))
        .filter(|(link, _)| link.transport == MeasuredLink::QUIC && all.contains_key(&link.node));
    // A full link delays and drops packets, however healthy its ends are.
    if links.clone().any(|(link, ends)| link.is_full && ends.contains(&member)) {
        return None;
    }
    // Entries pass only between neighbours. Other links serve only for comparison.
    let links = links.filter(|(_, ends)| {
        !ends.contains(&member) || all[&ends[0]].place.abs_diff(all[&ends[1]].place) == 1
    });
    let round_trips = links.clone().map(|(link, ends)| (link.round_trip_us, ends));
    if let Some((own, peer, rest)) = outlier(member, round_trips, MARGIN_US) {
        let [own, rest] = [own, rest].map(|micros| micros as f64 / 1e3);
        return Some(format!(
            "a round trip to node {peer} takes {own:.0} ms, and between the other members at most \
             {rest:.1} ms. Check its network and its load, or replace it with a closer node"
        ));
    }
    let losses = links.filter_map(|(link, ends)| Some((link.loss_ppm?, ends)));
    let (own, peer, rest) = outlier(member, losses, MARGIN_PPM)?;
    let [own, rest] = [own, rest].map(|ppm| ppm as f64 / 1e4);
    Some(format!(
        "its link with node {peer} loses {own:.0} % of the packets, and those between the other \
         members at most {rest:.1} %. Check its network"
    ))
}

/// Takes figures, each with the nodes that it concerns. If the member's highest is far above all
/// that do not concern it, returns that figure, its other node, and the highest of the rest.
fn outlier(
    member: u32,
    figures: impl Iterator<Item = (u64, [u32; 2])>,
    margin: u64,
) -> Option<(u64, u32, u64)> {
    let (own, rest): (Vec<_>, Vec<_>) = figures.partition(|(_, ends)| ends.contains(&member));
    let ((own, [from, to]), (rest, _)) = (own.into_iter().max()?, rest.into_iter().max()?);
    let peer = if from == member { to } else { from };
    (own / FACTOR >= rest && own - rest >= margin).then_some((own, peer, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Chain = BTreeMap<u32, Measurements>;

    /// Three members, and a node 4 that is none. `link` gives milliseconds and percent lost.
    fn chain(sync_ms: [u64; 3], link: fn([u32; 2]) -> (u64, u64)) -> Chain {
        let member = |(from, sync_ms): (u32, u64)| {
            let links = (1..=4).filter(|to| *to != from).map(|node| {
                let ((ms, percent), transport) = (link([from, node]), "quic".to_string());
                let (round_trip_us, loss_ppm) = (ms * 1000, Some(percent * 10_000));
                let link =
                    MeasuredLink { node, transport, round_trip_us, loss_ppm, is_full: false };
                let (name, text) = link.to_field();
                MeasuredLink::from_field((&name, &text)).unwrap()
            });
            (
                from,
                Measurements {
                    place: from as usize,
                    links: links.collect(),
                    sync_us: Some(sync_ms * 1000),
                },
            )
        };
        (1..).zip(sync_ms).map(member).collect()
    }

    /// The health of node 2 after these comparisons.
    fn health(comparisons: &[&Chain]) -> NodeHealth {
        let (mut slow, mut health) = (SlowMembers::default(), NodeHealth::default());
        comparisons.iter().for_each(|all| slow.compare(all));
        slow.report(2, &mut health);
        health
    }

    #[test]
    fn a_distant_or_lossy_member_is_named_and_so_is_one_with_a_slow_disk() {
        let distant = chain([1; 3], |ends| (if ends.contains(&2) { 200 } else { 1 }, 0));
        let lossy = chain([1; 3], |[_, to]| (1, if to == 2 { 20 } else { 0 }));
        let one_link = chain([1; 3], |[from, to]| (if from + to == 3 { 90 } else { 30 }, 0));
        for (all, named, why) in [
            (
                distant,
                &[2][..],
                "to node 3 takes 200 ms, and between the other members at most 1.0",
            ),
            (lossy, &[2], "with node 3 loses 20 %"),
            (one_link, &[1, 2], "to node 1 takes 90 ms"),
            (
                chain([2, 100, 1], |_| (1, 0)),
                &[2],
                "take 100 ms, and the other members' at most 2.0",
            ),
        ] {
            let NodeHealth { slow_members, warnings, .. } = health(&[&all; 5]);
            assert_eq!(Vec::from_iter(slow_members), named);
            assert!(matches!(&warnings[..], [only] if only.contains(why)), "{warnings:?}");
        }
    }

    #[test]
    fn uniform_small_stale_and_passing_differences_name_nobody() {
        let mut stale = chain([1; 3], |ends| (if ends.contains(&2) { 200 } else { 1 }, 0));
        stale.values_mut().flat_map(|it| &mut it.links).for_each(|it| it.transport = "udp".into());
        let mut full = chain([1; 3], |ends| if ends.contains(&2) { (200, 20) } else { (1, 0) });
        full.get_mut(&1).unwrap().links[0].is_full = true;
        for all in [
            full,
            chain([1; 3], |ends| (if ends.contains(&2) { 1 } else { 200 }, 0)),
            chain([100; 3], |_| (200, 10)),
            chain([1, 25, 1], |ends| if ends.contains(&2) { (25, 4) } else { (1, 0) }),
            chain([30, 89, 30], |ends| if ends.contains(&2) { (89, 14) } else { (30, 5) }),
            chain([1; 3], |ends| if ends == [2, 4] { (200, 20) } else { (1, 0) }),
            stale,
        ] {
            assert_eq!(health(&[&all; 5]), NodeHealth::default());
        }
        let (bad, good) = (&chain([1, 100, 1], |_| (1, 0)), &chain([1; 3], |_| (1, 0)));
        assert_eq!(health(&[bad, bad, bad, bad, good, bad, bad, bad]), NodeHealth::default());
    }
}
