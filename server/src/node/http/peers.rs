//! Collects the other nodes' statistics for the live status page.
//!
//! A node's HTTP port may listen only on loopback, so nodes query each other over their encrypted
//! UDP links. They do so while the page is open or a ring's readiness is probed, and a chain's
//! members also to compare themselves. A request is an empty message. A response is a JSON object
//! of `INFO` fields, so that nodes of different versions can read it.
//!
//! The page shows a node as down when it has not answered for 0.4 s.

use super::source::{Fields, Source};
use crate::config::NodeConfig;
use crate::node::topics::{FIGURES, Listener};
use crate::resp::Latencies;
use crate::status::MeasuredLink;
use chainring_commands::internal::cold;
use chainring_runtime::codec;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};

/// Capacity of the queue of incoming peer messages, and the maximum size of each message.
const QUEUE: usize = 256;
const MESSAGE_BYTES: usize = 8 << 10;

/// Maximum number of characters of an `INFO` field that are sent to a peer.
const FIELD_CHARS: usize = 400;

/// Maximum number of links that a response describes, so that it fits [`MESSAGE_BYTES`].
const LINKS: usize = 64;

/// Minimum interval between requests for the other nodes' statistics, and between updates of this
/// node's cached statistics, however many browsers show the status page.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Bounds of the window over which rates and percentiles are computed.
const SHORTEST_WINDOW: Duration = Duration::from_secs(1);
const LONGEST_WINDOW: Duration = Duration::from_secs(5);

/// The `INFO` fields that the status page shows. None contains stored keys or values.
const SHOWN: [&str; 26] = [
    "chain",
    "chain_role",
    "chainring_version",
    "committed",
    "connected_clients",
    "coordinator_epoch",
    "epoch",
    "http_address",
    "keys",
    "keys_behind",
    "lease",
    "member",
    "members",
    "move",
    "next_members",
    "problems",
    "ranges_to_fetch",
    "ready",
    "received",
    "room_bytes",
    "slow_members",
    "sync_median_us",
    "tombstones",
    "uptime_in_seconds",
    "warnings",
    "zone",
];

/// The queue of statistics requests and responses from other nodes, each with its sender's number.
pub(in crate::node) struct PeerMessages(mpsc::Receiver<(u32, Vec<u8>)>);

/// Exchanges statistics with the other nodes, and caches their answers.
pub(super) struct Peers {
    source: Arc<Source>,
    others: watch::Sender<BTreeMap<u32, Peer>>,
    asked: Mutex<Option<Instant>>,
    own: Mutex<OwnFigures>,
}

/// The latest statistics from another node.
#[derive(Clone, Default)]
pub(super) struct Peer {
    /// The `INFO` fields in the peer's last response.
    pub fields: Fields,
    /// When that response arrived.
    pub heard: Option<Instant>,
    /// When the oldest unanswered request to the peer was sent.
    pub silent_since: Option<Instant>,
}

/// This node's cached statistics, and the cumulative counts from which throughput and latency are
/// computed.
#[derive(Default)]
struct OwnFigures {
    answer: Option<(Instant, Fields)>,
    totals: Option<Totals>,
    rates: Fields,
}

struct Totals {
    at: Instant,
    commands: Latencies,
    syncs: Latencies,
}

/// Creates a listener that queues other nodes' statistics requests and responses, and the queue's
/// receiver.
pub(in crate::node) fn peer_listener() -> (Listener, PeerMessages) {
    let (queue, messages) = mpsc::channel(QUEUE);
    let listener = move |src, bytes: &[u8]| {
        if bytes.len() <= MESSAGE_BYTES
            && let Ok(((_, message), _)) = codec::decode_message::<(u8, Vec<u8>)>(bytes)
        {
            _ = queue.try_send((NodeConfig::of_witness(src), message));
        }
    };
    (Box::new(listener), PeerMessages(messages))
}

impl Peers {
    pub fn new(source: Arc<Source>) -> Self {
        let (others, asked, own) = Default::default();
        Peers { source, others, asked, own }
    }

    /// Answers peers' statistics requests and caches their responses, until the node stops.
    pub async fn run(&self, PeerMessages(mut messages): PeerMessages) {
        while let Some((other, message)) = messages.recv().await {
            if message.is_empty() {
                // Serializing a map of strings cannot fail.
                let answer = serde_json::to_vec(&self.own()).unwrap_or_default();
                self.source.node.send(&[other], FIGURES, &answer);
            } else if let Ok(fields) = serde_json::from_slice(&message) {
                self.others.send_modify(|others| {
                    if let Some(peer) = others.get_mut(&other) {
                        *peer = Peer { fields, heard: Some(Instant::now()), silent_since: None };
                    }
                });
            }
        }
    }

    /// Requests the other nodes' statistics, unless they were just requested. Returns whether the
    /// responses satisfied `is_enough` within `max_wait`.
    pub async fn ask(
        &self,
        max_wait: Duration,
        is_enough: impl FnMut(&BTreeMap<u32, Peer>) -> bool,
    ) -> bool {
        self.send_questions();
        let mut others = self.others.subscribe();
        tokio::time::timeout(max_wait, others.wait_for(is_enough)).await.is_ok()
    }

    /// Requests the statistics of these nodes. One that does not answer is not marked as silent.
    pub fn request(&self, ids: &[u32]) {
        self.others
            .send_modify(|others| ids.iter().for_each(|id| _ = others.entry(*id).or_default()));
        self.source.node.send(ids, FIGURES, &[]);
    }

    /// Returns the latest statistics of the other nodes.
    pub fn others(&self) -> BTreeMap<u32, Peer> {
        self.others.borrow().clone()
    }

    /// Returns this node's statistics, cached for [`REFRESH_INTERVAL`].
    pub fn own(&self) -> Fields {
        // Poisoning is harmless: at worst, one displayed statistic is wrong.
        let mut own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, answer)) =
            own.answer.as_ref().filter(|(at, _)| at.elapsed() < REFRESH_INTERVAL)
        {
            return answer.clone();
        }
        let all = self.source.fields().into_iter();
        let (shown, rest): (Vec<_>, Vec<_>) = all.partition(|(name, _)| SHOWN.contains(&&**name));
        let links = rest.into_iter().filter(|(name, _)| name.starts_with(MeasuredLink::FIELD));
        let fields = shown.into_iter().chain(links.take(LINKS));
        let cut = |(name, text): (_, String)| (name, text.chars().take(FIELD_CHARS).collect());
        let mut answer: Fields = cold::map(fields.map(cut));
        own.update_rates(&self.source);
        answer.extend(own.rates.clone());
        own.answer = Some((Instant::now(), answer.clone()));
        answer
    }

    fn send_questions(&self) {
        let now = Instant::now();
        let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        if asked.is_some_and(|asked| now - asked < REFRESH_INTERVAL) {
            return;
        }
        *asked = Some(now);
        let node = &self.source.node;
        let ids = node.nodes().into_iter().map(|(id, _)| id);
        let ids: Vec<_> = ids.filter(|id| *id != node.config().id).collect();
        self.others.send_modify(|others| {
            others.retain(|id, _| ids.contains(id));
            for id in &ids {
                others.entry(*id).or_default().silent_since.get_or_insert(now);
            }
        });
        node.send(&ids, FIGURES, &[]);
    }
}

impl OwnFigures {
    /// Recomputes throughput and latency percentiles if `SHORTEST_WINDOW` has passed since the last
    /// sample. Clears them if that sample is older than `LONGEST_WINDOW`.
    fn update_rates(&mut self, source: &Source) {
        if self.totals.as_ref().is_some_and(|totals| totals.at.elapsed() < SHORTEST_WINDOW) {
            return;
        }
        let mut commands = Latencies::default();
        source.server.commands().values().for_each(|command| commands.add(&command.latencies));
        let now = Totals { at: Instant::now(), commands, syncs: source.syncs.snapshot() };
        self.rates.clear();
        if let Some(before) = self.totals.take().filter(|it| now.at - it.at <= LONGEST_WINDOW) {
            let commands = now.commands.since(&before.commands);
            let rate = commands.count() as f64 / (now.at - before.at).as_secs_f64();
            self.rates.insert("commands_per_second".to_string(), format!("{rate:.1}"));
            let syncs = now.syncs.since(&before.syncs);
            for (name, latencies) in [("p99_us", commands), ("sync_p99_us", syncs)] {
                let p99 = latencies.percentile(99.0);
                self.rates.extend(p99.map(|p99| (name.to_string(), p99.as_micros().to_string())));
            }
        }
        self.totals = Some(now);
    }
}
