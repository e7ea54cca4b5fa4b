//! The figures of the other nodes, for the live page.
//!
//! Their HTTP ports may be on their own loopback addresses, so nodes ask each other over their
//! encrypted UDP links. They ask only while a page is open or a ring's readiness is probed. An
//! answer is a JSON object of `INFO` fields, so that nodes of different versions can read it. A
//! question has no bytes.

use super::source::{Fields, Source};
use crate::config::NodeConfig;
use crate::node::topics::{FIGURES, Listener};
use crate::resp::Latencies;
use chainring_runtime::codec;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};

/// How many messages may wait for the task, and how long one may be.
const QUEUE: usize = 256;
const MESSAGE_BYTES: usize = 8 << 10;

/// How many characters of a field are sent.
const FIELD_CHARS: usize = 400;

/// Minimum interval between requests to the other nodes, and between rebuilds of this node's
/// answer, however many pages are open.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Bounds of the window over which rates and percentiles are computed.
const SHORTEST_WINDOW: Duration = Duration::from_secs(1);
const LONGEST_WINDOW: Duration = Duration::from_secs(5);

/// The fields of `INFO` that the page shows. None of them has a key or a value in it.
const SHOWN: [&str; 22] = [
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
    "next_members",
    "problems",
    "ranges_to_fetch",
    "ready",
    "received",
    "room_bytes",
    "tombstones",
    "uptime_in_seconds",
    "warnings",
];

/// The messages of other nodes, each with its sender.
pub(in crate::node) struct PeerMessages(mpsc::Receiver<(u32, Vec<u8>)>);

/// Exchanges figures with the other nodes, and caches their answers.
pub(super) struct Peers {
    source: Arc<Source>,
    others: watch::Sender<BTreeMap<u32, Peer>>,
    asked: Mutex<Option<Instant>>,
    own: Mutex<OwnFigures>,
}

/// The latest figures from another node.
#[derive(Clone, Default)]
pub(super) struct Peer {
    /// The fields of the peer's last answer.
    pub fields: Fields,
    /// When the oldest unanswered request to the peer was sent.
    pub silent_since: Option<Instant>,
}

/// This node's cached answer, and the totals from which its rates are computed.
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

/// Queues the questions and answers of other nodes.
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

    /// Answers questions and keeps answers, until the node ends.
    pub async fn run(&self, PeerMessages(mut messages): PeerMessages) {
        while let Some((other, message)) = messages.recv().await {
            if message.is_empty() {
                // A map of strings always has a JSON form.
                let answer = serde_json::to_vec(&self.own()).unwrap_or_default();
                self.source.node.send(&[other], FIGURES, &answer);
            } else if let Ok(fields) = serde_json::from_slice(&message) {
                self.others.send_modify(|others| {
                    if let Some(peer) = others.get_mut(&other) {
                        *peer = Peer { fields, silent_since: None };
                    }
                });
            }
        }
    }

    /// Requests the other nodes' figures, unless that was just done. Returns whether `is_enough`
    /// came to hold within `max_wait`.
    pub async fn ask(
        &self,
        max_wait: Duration,
        is_enough: impl FnMut(&BTreeMap<u32, Peer>) -> bool,
    ) -> bool {
        self.send_questions();
        let mut others = self.others.subscribe();
        tokio::time::timeout(max_wait, others.wait_for(is_enough)).await.is_ok()
    }

    /// Returns the latest figures of the other nodes.
    pub fn others(&self) -> BTreeMap<u32, Peer> {
        self.others.borrow().clone()
    }

    /// Returns this node's figures, cached for [`REFRESH_INTERVAL`].
    pub fn own(&self) -> Fields {
        // After a panic under the lock, at worst one rate is wrong.
        let mut own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, answer)) =
            own.answer.as_ref().filter(|(at, _)| at.elapsed() < REFRESH_INTERVAL)
        {
            return answer.clone();
        }
        let fields = self.source.fields().into_iter().filter(|(name, _)| SHOWN.contains(&&**name));
        let cut = |(name, text): (_, String)| (name, text.chars().take(FIELD_CHARS).collect());
        let mut answer: Fields = fields.map(cut).collect();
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
    /// Recomputes the rates once a window has passed. Clears them if the last totals are too old.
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
