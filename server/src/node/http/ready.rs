//! `/health/ready`: whether this node is a full member, and can commit a write.
//!
//! In a chain, the check commits a no-op log entry. A ring has no such operation. Its writes need a
//! majority of the key's replicas, so the check requires a majority of the members to respond.

use super::peers::{Peer, Peers};
use super::source::{Fields, Source};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Timeout of a readiness check. HTTP health probes commonly time out after one second.
const TIMEOUT: Duration = Duration::from_millis(800);

/// How long the result of a readiness check is cached.
const CACHE_TIME: Duration = Duration::from_millis(100);

/// The result of a readiness check, with the reason if the node is not ready.
type Checked = Result<(), &'static str>;

/// The completion time and result of the last readiness check.
#[derive(Default)]
pub(super) struct Readiness(Mutex<Option<(Instant, Checked)>>);

impl Readiness {
    /// Checks whether the node is ready. Concurrent probes share one check.
    pub async fn check(&self, source: &Source, peers: &Peers) -> Checked {
        if source.server.is_stopping() {
            return Err("the node is shutting down");
        }
        let mut last = self.0.lock().await;
        if let Some((_, checked)) = last.filter(|(at, _)| at.elapsed() < CACHE_TIME) {
            return checked;
        }
        let fields = source.node.fields();
        let config = source.node.config();
        let checked = match source.server.chains() {
            Some(chains) => {
                let commit = timeout(TIMEOUT, chains.commit_nothing(config.chain as usize - 1));
                // A long command delays all nodes alike, so clients gain nothing by leaving.
                let is_busy = || field(&fields, "ready") == "yes" && source.node.is_busy();
                check_chain(&fields, async { commit.await.unwrap_or_else(|_| is_busy()) }).await
            }
            None => check_ring(&fields, config.id, peers).await,
        };
        *last = Some((Instant::now(), checked));
        checked
    }
}

async fn check_chain(fields: &Fields, commit: impl Future<Output = bool>) -> Checked {
    match field(fields, "chain_role") {
        "learner" => Err("the node is still copying the data of its chain"),
        "not a member" => Err("the node is not a member of its chain"),
        _ if commit.await => Ok(()),
        _ => Err("its chain did not commit an entry in time"),
    }
}

async fn check_ring(fields: &Fields, own: u32, peers: &Peers) -> Checked {
    if field(fields, "member") != "yes" {
        return Err("the node is not a member of the ring");
    }
    if field(fields, "ranges_to_fetch") != "0" {
        return Err("the node is still fetching its token ranges");
    }
    let members: Vec<_> = field(fields, "members").split(' ').map(str::parse::<u32>).collect();
    let is_majority = |others: &BTreeMap<u32, Peer>| {
        let answers = |id: &&u32| {
            **id == own || others.get(id).is_some_and(|peer| peer.silent_since.is_none())
        };
        members.iter().flatten().filter(answers).count() > members.len() / 2
    };
    match peers.ask(TIMEOUT, is_majority).await {
        true => Ok(()),
        false => Err("no majority of the ring's members answered in time"),
    }
}

fn field<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).map_or("", String::as_str)
}
