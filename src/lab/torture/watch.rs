//! Watches which views the nodes of a tortured cluster know.

use chainring::config::Cluster;
use redis::ConnectionLike;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The first observation of a view.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Sight {
    /// In nanoseconds since the run began.
    pub at: u64,
    /// The members, by their nodes.
    pub members: String,
}

/// By chain and epoch, when each view was first seen, and its contents.
type Seen = Arc<Mutex<BTreeMap<(u32, u64), (u64, Value)>>>;

/// Polls the cluster's initial nodes for their views until it is stopped.
pub struct Watch {
    seen: Seen,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

/// How often a node is asked.
const LOOK: Duration = Duration::from_millis(100);

/// How long a node may take to answer.
const PATIENCE: Duration = Duration::from_secs(1);

impl Watch {
    /// Begins to watch the nodes of a cluster.
    pub fn start(cluster: &Cluster, start: Instant) -> Result<Self, String> {
        let mut watch = Watch { seen: Seen::default(), stop: Arc::default(), threads: Vec::new() };
        for node in &cluster.nodes {
            let (seen, stop) = (Arc::clone(&watch.seen), Arc::clone(&watch.stop));
            let (resp, chain) = (node.resp, node.chain);
            let thread = thread::Builder::new().name(format!("watch-{}", node.id));
            let thread = thread.spawn(move || follow(resp, chain, start, &seen, &stop));
            let thread = thread
                .map_err(|error| format!("cannot start a thread to watch the cluster: {error}"))?;
            watch.threads.push(thread);
        }
        Ok(watch)
    }

    /// The views that any node knew, with their epochs, in the order in which they were seen.
    pub fn stop(mut self, cluster: &Cluster) -> Vec<(u64, Sight)> {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // A thread's panic is already on stderr, and the other threads see the same views.
            let _ = thread.join();
        }
        let seen = std::mem::take(&mut *self.seen.lock().unwrap_or_else(PoisonError::into_inner));
        let sight = |(at, view): (u64, Value)| Sight { at, members: members(&view, cluster) };
        let mut views = Vec::from_iter(seen.into_iter().map(|((_, epoch), it)| (epoch, sight(it))));
        views.sort_by_key(|(_, sight)| sight.at);
        views
    }
}

/// Watches one node.
fn follow(resp: SocketAddr, chain: u32, start: Instant, seen: &Seen, stop: &AtomicBool) {
    let mut connection = None;
    while !stop.load(Ordering::Relaxed) {
        let open = connection.take().or_else(|| chainring_client::connect(resp, PATIENCE).ok());
        if let Some(mut open) = open {
            let status = redis::cmd("CHAINRING").arg("STATUS").query::<String>(&mut open);
            let status = status.ok().and_then(|text| serde_json::from_str::<Value>(&text).ok());
            let view = status.map(|mut status| status["replica"]["view"].take());
            if let Some(view) = view
                && let Some(epoch) = view["epoch"].as_u64()
            {
                let at = start.elapsed().as_nanos() as u64;
                let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
                seen.entry((chain, epoch)).or_insert((at, view));
            }
            connection = Some(open).filter(|open| open.is_open());
        }
        thread::sleep(LOOK);
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Reads an actor's id from a view in a node's status, where it is a number or an object's field.
pub fn actor_of(entry: &Value) -> Option<u64> {
    entry["actor"].as_u64().or(entry.as_u64())
}

/// The members of a view, by their nodes.
fn members(view: &Value, cluster: &Cluster) -> String {
    let node = |entry: &Value| {
        let actor = actor_of(entry)?;
        let node = cluster.nodes.iter().find(|node| u64::from(node.replica) == actor)?;
        Some(node.id.to_string())
    };
    let nodes = |list: &Value| {
        let nodes = list.as_array().into_iter().flatten().filter_map(node);
        nodes.collect::<Vec<_>>().join(" ")
    };
    match view["members"].as_array() {
        Some(_) => {
            let learner = node(&view["learner"]).map(|learner| format!(" + {learner}"));
            nodes(&view["members"]) + &learner.unwrap_or_default()
        }
        None if view["stable"] == true => nodes(&view["new"]),
        None => format!("{} → {}", nodes(&view["old"]), nodes(&view["new"])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::common::plan::Plan;
    use serde_json::json;

    #[test]
    fn members_are_named_by_their_nodes() {
        let cluster = Plan::default().make().expect("three nodes");
        let member = |actor: u32| json!({ "actor": actor });
        for (view, said) in [
            (json!({ "members": [2, 0], "learner": 1 }), "3 1 + 2"),
            (json!({ "members": [0], "learner": null }), "1"),
            (json!({ "stable": true, "new": [member(0), member(2)] }), "1 3"),
            (json!({ "stable": false, "old": [member(0)], "new": [member(1)] }), "1 → 2"),
        ] {
            assert_eq!(members(&view, &cluster), said);
        }
    }
}
