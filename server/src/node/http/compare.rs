//! Collects the measurements by which a node of a chain finds slow members.

use super::peers::Peers;
use super::source::{Fields, Source};
use crate::mutex::lock;
use crate::node::context::{Measurements, SlowMembers};
use crate::status::MeasuredLink;
use chainring_commands::internal::cold;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(2);

/// The intervals over which the median of syncs is taken, and the fewest syncs that have one.
const WINDOW: usize = 5;
const FEWEST_SYNCS: u64 = 3;

/// The window grows up to this many intervals to hold enough syncs, since a slow disk makes few.
const LONGEST_WINDOW: usize = 30;

/// How long a member's answer counts. One that has failed is not called slow.
const MAX_AGE: Duration = Duration::from_secs(7);

/// Keeps `slow` up to date, until the node stops.
pub(super) async fn run(source: &Source, peers: &Peers, slow: &Mutex<SlowMembers>) {
    let mut syncs = VecDeque::new();
    loop {
        syncs.truncate(LONGEST_WINDOW);
        syncs.push_front(source.syncs.snapshot());
        let starts = WINDOW.min(syncs.len() - 1)..syncs.len();
        let recent =
            starts.map(|at| syncs[0].since(&syncs[at])).find(|it| it.count() >= FEWEST_SYNCS);
        let median = recent.and_then(|it| it.percentile(50.0));
        lock(slow).sync_us = median.map(|median| median.as_micros() as u64);
        // A ring waits only for a majority.
        if source.server.chains().is_some() {
            let all = collect(source, peers);
            lock(slow).compare(&all);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Returns the members' latest measurements, and asks for the next.
fn collect(source: &Source, peers: &Peers) -> BTreeMap<u32, Measurements> {
    let (id, own, others) = (source.node.config().id, source.node.fields(), peers.others());
    let members = own.get("chain").map_or("", String::as_str).split(' ').flat_map(str::parse);
    peers.request(&members.clone().filter(|member| *member != id).collect::<Vec<_>>());
    let measured = |(place, member): (usize, u32)| {
        let peer = others.get(&member);
        let peer = peer.filter(|peer| peer.heard.is_some_and(|at| at.elapsed() < MAX_AGE));
        Some((member, measurements(place, if member == id { &own } else { &peer?.fields })))
    };
    cold::map(members.enumerate().filter_map(measured))
}

fn measurements(place: usize, fields: &Fields) -> Measurements {
    Measurements {
        place,
        links: fields.iter().filter_map(MeasuredLink::from_field).collect(),
        sync_us: fields.get("sync_median_us").and_then(|micros| micros.parse().ok()),
    }
}
