//! The cluster's time, by which keys expire.
//!
//! An expiry cannot be undone, so no single clock decides it. Once a second each node asks the
//! others for their wall clocks, on a ring only a few. [`vote`] turns the answers into one time,
//! kept as an offset from the monotonic clock. An answer carries the time of its question, so
//! one that was delayed, or waited while the process was paused, is not taken for a wrong clock.

mod vote;

use super::{Context, Operate};
use crate::config::{NodeConfig, Protocol};
use crate::node::board::ActorStatus;
use crate::node::topics::{CLOCKS, Listener};
use crate::status::NodeHealth;
use chainring_model::coordinator::View as _;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::codec;
use chainring_runtime::driver::Outbox;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use vote::{Micros, Outcome};

/// How often the other nodes are asked.
const ROUND: Duration = Duration::from_secs(1);

/// How often they are asked at a start, when the first questions may find no link yet.
const FIRST_ROUND: Duration = Duration::from_millis(25);

/// How many of those short rounds a node waits for the others before it takes clients.
const FIRST_ROUNDS: u64 = 20;

/// For how many rounds an answer counts. They are counted and not timed, so that a node does not
/// take its own pause for the silence of others.
const FRESH: u64 = 10;

/// How many clocks a node of a ring compares, its own among them.
const PANEL: usize = 7;

/// An answer that takes longer says too little.
const SLOWEST: Micros = 2_000_000;

/// How many messages may wait for the task.
const QUEUE: usize = 1024;

/// In place of an offset while there is no time.
const UNKNOWN: Micros = Micros::MIN;

/// `sent` is by the monotonic clock of the node that asks.
#[derive(Deserialize, Serialize)]
enum Wire {
    Question { sent: Micros },
    Answer { sent: Micros, wall: Micros },
}

/// The messages of other nodes, each with its sender and the monotonic time of its arrival.
pub(crate) struct Heard(mpsc::Receiver<(u32, Wire, Micros)>);

/// What a node has concluded from the clocks.
pub(crate) struct Clocks {
    /// The cluster's time less the monotonic clock, or [`UNKNOWN`].
    offset: AtomicI64,
    /// `None` until there is a time, or the first rounds have passed without one.
    outcome: watch::Sender<Option<Outcome>>,
}

impl Default for Clocks {
    fn default() -> Self {
        Clocks { offset: AtomicI64::new(UNKNOWN), outcome: watch::Sender::new(None) }
    }
}

impl Clocks {
    /// Waits until there is a time, or the other nodes have had half a second to answer.
    pub async fn compared(&self) {
        // The sender is `self`, so this cannot fail.
        let _ = self.outcome.subscribe().wait_for(Option::is_some).await;
    }

    /// Adds which clocks are wrong.
    pub(super) fn report(&self, health: &mut NodeHealth) {
        if let Some(outcome) = &*self.outcome.borrow() {
            let all = if outcome.is_split() { &mut health.problems } else { &mut health.warnings };
            all.extend(outcome.sentence());
        }
    }
}

impl<P: Operate> Context<P> {
    /// The cluster's time in milliseconds since 1970, unless too few clocks answer or agree. It may
    /// go back.
    pub fn now(&self) -> Option<i64> {
        self.micros().map(|micros| micros.div_euclid(1000))
    }

    /// The same in microseconds.
    pub fn micros(&self) -> Option<i64> {
        let offset = self.clocks.offset.load(Relaxed);
        (offset != UNKNOWN).then(|| monotonic().saturating_add(offset))
    }
}

/// Queues the messages about clocks, each with the time of its arrival.
pub(crate) fn hear_clocks() -> (Listener, Heard) {
    let (queue, heard) = mpsc::channel(QUEUE);
    let listener = move |src, bytes: &[u8]| {
        if let Ok(((CLOCKS, wire), _)) = codec::decode_message(bytes) {
            _ = queue.try_send((NodeConfig::of_witness(src), wire, monotonic()));
        }
    };
    (Box::new(listener), Heard(heard))
}

/// Compares the clocks, and answers other nodes; ends with the node.
pub(crate) async fn watch_clocks<P: Operate>(node: Arc<Context<P>>, Heard(mut heard): Heard) {
    let (others, asked_back, logged) = Default::default();
    let mut poll = Poll { node: &node, round: 0, shift: 0, own: 0, others, asked_back, logged };
    loop {
        // A round reads this node's own clock, so the first comes before any answer is counted.
        poll.next_round();
        let end = Instant::now() + if poll.is_starting() { FIRST_ROUND } else { ROUND };
        loop {
            tokio::select! {
                biased;
                () = sleep_until(end) => break,
                Some((other, wire, at)) = heard.recv() => poll.hear(other, wire, at),
            }
        }
    }
}

/// The clocks as one node sees them, each as an offset from its own monotonic clock.
struct Poll<'a, P: Operate> {
    node: &'a Context<P>,
    round: u64,
    /// See [`shift`].
    shift: Micros,
    own: Micros,
    /// With the round of the answer.
    others: BTreeMap<u32, (Micros, u64)>,
    /// The nodes whose question has prompted one in return, in this round.
    asked_back: BTreeSet<u32>,
    /// Which clocks the log has called wrong, and whether that left no time.
    logged: (BTreeSet<u32>, bool),
}

impl<P: Operate> Poll<'_, P> {
    fn is_starting(&self) -> bool {
        self.round <= FIRST_ROUNDS && self.node.clocks.outcome.borrow().is_none()
    }

    fn wall(&self) -> Micros {
        let micros = |time: Duration| Micros::try_from(time.as_micros()).unwrap_or(Micros::MAX);
        let wall = SystemTime::now().duration_since(UNIX_EPOCH);
        wall.map_or_else(|early| -micros(early.duration()), micros).saturating_add(self.shift)
    }

    fn next_round(&mut self) {
        self.log();
        self.round += 1;
        self.asked_back.clear();
        self.shift = shift(&self.node.dir);
        let (before, wall) = (monotonic(), self.wall());
        self.own = nearest(self.own, wall, before, monotonic());
        let all = || self.node.with_roster(|it| it.nodes.iter().map(|node| node.id).collect());
        let mut asked = BTreeSet::from_iter(self.panel().unwrap_or_else(all));
        asked.remove(&self.node.node.id);
        self.others.retain(|id, (_, round)| asked.contains(id) && self.round - *round <= FRESH);
        for other in &asked {
            self.send(*other, Wire::Question { sent: monotonic() });
        }
        self.decide();
    }

    fn hear(&mut self, other: u32, wire: Wire, at: Micros) {
        match wire {
            Wire::Question { sent } => {
                self.send(other, Wire::Answer { sent, wall: self.wall() });
                // It may have just started, and be all that a majority lacks.
                if !self.others.contains_key(&other)
                    && self.panel().is_none_or(|panel| panel.contains(&other))
                    && self.asked_back.insert(other)
                {
                    self.send(other, Wire::Question { sent: monotonic() });
                }
            }
            Wire::Answer { sent, wall } if (0..=SLOWEST).contains(&at.saturating_sub(sent)) => {
                let offset = nearest(self.own, wall, sent, at);
                let before = self.others.insert(other, (offset, self.round));
                if before.is_none_or(|(before, _)| before != offset) {
                    self.decide();
                }
            }
            Wire::Answer { .. } => {}
        }
    }

    fn decide(&self) {
        let own = self.node.node.id;
        let others = self.others.iter().map(|(id, (offset, _))| (*id, *offset));
        let clocks: BTreeMap<_, _> = others.chain([(own, self.own)]).collect();
        // One clock may be a majority, but the others get their chance to contradict it.
        let has_others = self.node.with_roster(|cluster| cluster.nodes.len() > 1);
        if clocks.len() == 1 && has_others && self.is_starting() {
            return;
        }
        let outcome = vote::count(&clocks, own, &self.groups());
        self.node.clocks.offset.store(outcome.offset.unwrap_or(UNKNOWN), Relaxed);
        if outcome.offset.is_some() || !self.is_starting() {
            self.node.clocks.outcome.send_replace(Some(outcome));
        }
    }

    /// On a ring: the members whose clocks this node compares. They are itself and those that
    /// follow it by number, so the cost does not grow with the ring.
    fn panel(&self) -> Option<Vec<u32>> {
        self.node.with_roster(|cluster| cluster.protocol == Protocol::Ring).then(|| {
            let members = self.node.gateway(0).and_then(ActorStatus::view).map(|it| it.members());
            let is_member = |node: &&NodeConfig| {
                members.as_ref().map_or(!node.joins, |members| members.contains(&node.replica()))
            };
            let mut ids: Vec<_> = self
                .node
                .with_roster(|it| it.nodes.iter().filter(is_member).map(|it| it.id).collect());
            ids.sort_by_key(|id| id.wrapping_sub(self.node.node.id));
            ids.truncate(PANEL);
            ids
        })
    }

    /// The groups of nodes of which a majority keeps a chain serving: of each chain, its members
    /// and its coordinators. A ring has its panel.
    fn groups(&self) -> Vec<Vec<u32>> {
        if let Some(panel) = self.panel() {
            return vec![panel];
        }
        let mut groups = Vec::new();
        for (door, chain) in (0..self.node.doors.len()).zip(1..) {
            let view = self.node.gateway(door).and_then(ActorStatus::view);
            self.node.with_roster(|cluster| {
                let first = || cluster.first_members(chain);
                let members = view.as_ref().map_or_else(first, |view| view.leased().to_vec());
                let nodes = || cluster.nodes_of(chain);
                // A member that the cluster file lacks counts, as one that does not answer.
                let id = |member| nodes().find(|node| node.replica() == member).map(|it| it.id);
                groups.push(members.into_iter().map(|it| id(it).unwrap_or(u32::MAX)).collect());
                let first = || cluster.coordinators(chain);
                let deciders = view.as_ref().map_or_else(first, |it| it.coordinators().to_vec());
                let id = |actor| cluster.node_of_coordinator(actor).map_or(u32::MAX, |it| it.id);
                groups.push(deciders.into_iter().map(id).collect());
            });
        }
        groups
    }

    /// Logs at the end of a round, when the answers are in: a step of all clocks is not an error.
    fn log(&mut self) {
        let Some(outcome) = self.node.clocks.outcome.borrow().clone() else { return };
        let wrong = (outcome.wrong.keys().copied().collect(), outcome.is_split());
        if std::mem::replace(&mut self.logged, wrong) != self.logged {
            match outcome.sentence() {
                Some(sentence) => tracing::warn!("{sentence}"),
                None => tracing::info!("the clocks of the nodes that answer agree again"),
            }
        }
    }

    fn send(&self, other: u32, wire: Wire) {
        let witness = self.node.with_roster(|it| it.node(other).ok().map(NodeConfig::witness));
        if let Some((witness, transport)) = witness.zip(self.node.transport.get()) {
            let mut post = transport.post();
            post.send(self.node.node.witness(), witness, (CLOCKS, wire));
            post.flush();
        }
    }
}

fn monotonic() -> Micros {
    BootClock.now().as_micros() as Micros // since the machine started
}

/// The offset of a clock that showed `wall` at some moment from `from` to `to`. Of the possible
/// ones it takes the nearest to `known`, so that the network's delays do not make the time jitter.
fn nearest(known: Micros, wall: Micros, from: Micros, to: Micros) -> Micros {
    known.clamp(wall.saturating_sub(to), wall.saturating_sub(from))
}

/// For tests and `chainring torture`: the milliseconds in the file `clock-shift` in a node's
/// directory are added to its wall clock.
fn shift(dir: &std::path::Path) -> Micros {
    let read = || crate::files::read_text(&dir.join("clock-shift")).ok();
    let millis = cfg!(feature = "lab").then(read).flatten();
    millis.and_then(|text| text.trim().parse::<i64>().ok()).unwrap_or(0).saturating_mul(1000)
}
