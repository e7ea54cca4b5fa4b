//! Lets a replica that may have missed writes compare all its keys at full speed. Until it has, the
//! node reports a problem, so that a rolling upgrade does not stop the next node.

use crate::mutex::lock;
use crate::node::context::{Context, Notice};
use crate::node::protocol::Role;
use crate::node::ring::RingProtocol;
use crate::node::ring::observe::Status;
use chainring_model::ring::Message;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_millis(250);

/// The most requests without an answer. Up to that, there are two for each millisecond of a round
/// trip, which is about what a slice takes.
const WIDEST: usize = 32;

/// Drives the comparison, until the node stops.
pub(crate) async fn run(node: &Context<RingProtocol>) {
    node.announce(Notice::Run, Some(fastrand::u64(..)));
    let Some(replica) = node.registry.with_role(Role::Replica).next() else { return };
    let client = node.clients.first();
    let mut checked = Instant::now();
    loop {
        let status = replica.status();
        if checked.elapsed() >= INTERVAL {
            check_absence(node, &status);
            checked = Instant::now();
        }
        let widest = (2 * client.round_trip().as_millis() as usize).min(WIDEST);
        let misses_keys = status.repairs.behind > 0;
        if compares(node)
            && status.catch_up.progress().is_next_due(widest, misses_keys, Instant::now())
        {
            client.send(node.node.replica(), Message::CompareNow);
        }
        if status.catch_up.progress().unfinished().is_some() {
            _ = timeout(INTERVAL, status.catch_up.changed()).await;
        } else {
            sleep(INTERVAL).await;
        }
    }
}

/// Returns the problem to report while the replica lacks the evidence that it has its keys.
pub(crate) fn problem(node: &Context<RingProtocol>) -> Option<String> {
    let status = node.registry.with_role(Role::Replica).next()?.status();
    check_absence(node, &status);
    let percent = status.catch_up.progress().unfinished().filter(|_| compares(node))?;
    Some(format!(
        "it may have missed writes, and has compared {percent} % of its keys with their other \
         replicas"
    ))
}

/// Returns whether the replica is a member of a stable view. In a joint one, `status` reports the
/// ranges that are still to be fetched.
fn compares(node: &Context<RingProtocol>) -> bool {
    let replica = node.registry.with_role(Role::Replica).next();
    let own = node.node.replica();
    replica.and_then(|it| it.with_view(|view| view.is_stable() && view.new.has(own))) == Some(true)
}

fn check_absence(node: &Context<RingProtocol>, status: &Status) {
    let notices = node.notices();
    let runs = notices.iter().filter_map(|(id, it)| Some((*id, it.get(Notice::Run)?))).collect();
    let was_absent = lock(&status.absence).check(&node.silent_nodes(), &runs, Instant::now());
    if was_absent || node.reach().minority.is_some() {
        status.catch_up.progress().restart();
    }
}
