//! `/health/ready`: whether this node is [ready](Unready), which a probe then confirms.
//!
//! In a chain, the probe commits a no-op log entry. A ring has no such operation. Its writes need a
//! majority of the key's replicas, so the probe requires a majority of the members to respond.

use super::peers::{Peer, Peers};
use super::source::{Fields, Source};
use crate::resp::Unready;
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
        let mut unready = source.node.unready_before_probe();
        if unready.is_none() {
            unready = probe(source, peers).await;
            source.node.note_probe(unready);
        }
        let checked = unready.map_or(Ok(()), |unready| Err(unready.why()));
        *last = Some((Instant::now(), checked));
        checked
    }
}

async fn probe(source: &Source, peers: &Peers) -> Option<Unready> {
    let config = source.node.config();
    let Some(chains) = source.server.chains() else {
        let has_majority = has_majority(&source.node.fields(), config.id, peers).await;
        return (!has_majority).then_some(Unready::WithoutMajority);
    };
    let commit = timeout(TIMEOUT, chains.commit_nothing(config.chain as usize - 1));
    // A long command delays all nodes alike, so clients gain nothing by leaving.
    (!commit.await.unwrap_or_else(|_| source.node.is_busy())).then_some(Unready::Stalled)
}

async fn has_majority(fields: &Fields, own: u32, peers: &Peers) -> bool {
    let members: Vec<_> = field(fields, "members").split(' ').map(str::parse::<u32>).collect();
    let is_majority = |others: &BTreeMap<u32, Peer>| {
        let answers = |id: &&u32| {
            **id == own || others.get(id).is_some_and(|peer| peer.silent_since.is_none())
        };
        members.iter().flatten().filter(answers).count() > members.len() / 2
    };
    peers.ask(TIMEOUT, is_majority).await
}

fn field<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).map_or("", String::as_str)
}
