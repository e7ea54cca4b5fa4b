//! Reads and writes the short values of many keys with shared messages.
//!
//! The model's `ring/group.rs` decides each key. This module chooses the batches that take part,
//! sends the requests of reads, and ends their wait. [`writes`](super::writes) sends the writes.

use super::hedge::Hedge;
use super::unknown_sizes::UnknownSizes;
use crate::node::operate::Context;
use crate::node::ring::observe::log_outcome;
use crate::node::ring::{RingProtocol, machine};
use crate::node::session::batches::Runs;
use crate::resp::LARGE;
use chainring_model::kv::{Key, Op, OpId, Outcome};
use chainring_model::ring::Message;
use chainring_model::ring::group::{
    GroupRead, MAX_KEYS, MAX_VALUE_BYTES, ReadKeys, Verdict, Votes,
};
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Maximum number of groups in flight, which bounds the memory of their answers.
const GROUPS: usize = 8;

/// Capacity of the queue of answers. Further ones are dropped, like lost messages.
const ANSWERS: usize = 256;

/// Maximum size of a batch's commands. Those of a whole group run without a break.
const BATCH_BYTES: usize = 4 << 10;

/// How long a group waits for votes, beyond two round trips.
const PATIENCE: Duration = Duration::from_millis(100);

/// How long it waits before it asks all replicas, beyond two round trips.
const HEDGE_DELAY: Duration = Duration::from_millis(10);

// The node learns which values are large, and keeps their keys out of later groups.
const _: () = assert!(MAX_VALUE_BYTES == LARGE);

/// The commands for one key that are sent together.
pub(super) struct KeyBatch {
    pub key: Key,
    pub op: Op,
    pub runs: Runs,
    /// The index of its [`Pace`](super::pace::Pace), and when that has let it go.
    pub pace: usize,
    pub sent: Instant,
}

/// A node's groups of reads in flight. The gateway keeps the groups of writes.
pub(super) struct Groups {
    pub node: Arc<Context<RingProtocol>>,
    answers: mpsc::Receiver<(Id, Votes)>,
    /// The sequence number of the newest group.
    newest: u64,
    /// The groups by their sequence numbers.
    in_flight: BTreeMap<u64, Group>,
    hedge: Hedge,
}

struct Group {
    read: GroupRead,
    /// The batches whose keys have no verdict yet.
    batches: Vec<Option<KeyBatch>>,
    due: Instant,
    /// The requests that are sent only if the others do not decide all keys by `spare_due`.
    spare: Vec<(Id, ReadKeys)>,
    spare_due: Instant,
    /// The number of requests that were sent and have no answer.
    unanswered: usize,
}

impl Groups {
    pub fn new(node: Arc<Context<RingProtocol>>) -> Self {
        let (queue, answers) = mpsc::channel(ANSWERS);
        node.clients[0].on_votes(move |src, votes| _ = queue.try_send((src, votes)));
        Groups { node, answers, newest: 0, in_flight: BTreeMap::new(), hedge: Hedge::default() }
    }

    /// Tells whether the node sends groups. In a cold store all keys would wait for the disk.
    fn are_in_use(&self) -> bool {
        self.node.level.in_use().groups_keys() && !self.node.activity.is_cold.load(Relaxed)
    }

    fn is_small(&self, batch: &KeyBatch) -> bool {
        batch.op.bytes() <= BATCH_BYTES
            && batch.runs.iter().all(|(run, _)| run.scripts.is_empty())
            && self.node.registry.sizes().of(&batch.key) == 0
    }

    /// Returns whether a write may have to wait for a distant gateway, and would hold up its group.
    fn has_rival(&self, key: &Key) -> bool {
        let Context { activity, round_trips, clients, .. } = &*self.node;
        activity.rivals.may_delay(key, clients[0].gateway(), &**round_trips)
    }

    /// Takes those of `batches` that can be written in groups, and leaves the others there. Even a
    /// single write saves a sync.
    pub fn take_writes(
        &self,
        batches: &mut Vec<KeyBatch>,
        unknown: &UnknownSizes,
    ) -> Vec<KeyBatch> {
        // A group would first wait for this node's replica.
        let is_held = || self.node.activity.holds_writes.load(Relaxed);
        let is_open = || self.node.clients[0].incarnation().is_some();
        if batches.iter().all(|it| it.op.is_read()) || !self.are_in_use() || is_held() || !is_open()
        {
            return Vec::new();
        }
        let may_join = |it: &mut KeyBatch| {
            !it.op.is_read()
                && self.is_small(it)
                && !unknown.includes(&it.key)
                && !self.has_rival(&it.key)
        };
        batches.extract_if(.., may_join).collect()
    }

    /// Sends those of `batches` that can be read in groups, and leaves the others there. A single
    /// read gains nothing from a group. A read's span comes from the gateway, which a group of
    /// reads does not pass.
    pub fn read(&mut self, batches: &mut Vec<KeyBatch>) {
        if batches.len() < 2 || !self.are_in_use() || self.node.members.tuning.has_spans() {
            return;
        }
        let may_join = |it: &mut KeyBatch| it.op.is_read() && self.is_small(it);
        let mut members: Vec<_> = batches.extract_if(.., may_join).collect();
        while !members.is_empty() {
            let first = members.len().saturating_sub(MAX_KEYS);
            let Some((read, mut requests)) = self.start(&members[first..]) else { break };
            let batches: Vec<_> = members.drain(first..).map(Some).collect();
            let spare =
                self.hedge.take_spare(&mut requests, batches.len(), self.node.node.replica());
            let late = Instant::now() + self.node.clients[0].round_trip() * 2;
            let (due, spare_due, unanswered) =
                (late + PATIENCE, late + HEDGE_DELAY, requests.len());
            send(&self.node, requests);
            self.in_flight
                .insert(self.newest, Group { read, batches, due, spare, spare_due, unanswered });
        }
        batches.append(&mut members);
    }

    /// Returns the newest group with its requests, if there may be another group.
    fn start(&mut self, members: &[KeyBatch]) -> Option<(GroupRead, Vec<(Id, ReadKeys)>)> {
        if self.in_flight.len() >= GROUPS {
            return None;
        }
        let gateway = self.node.gateway(0)?;
        self.newest += 1;
        let (incarnation, seq) = (self.node.clients[0].incarnation()?, self.newest);
        let id = OpId { gateway: gateway.config.id, incarnation, lane: 0, seq };
        let (own, keys) = (self.node.node.replica(), members.iter().map(|it| &it.key));
        gateway.with_view(|view| GroupRead::start(id, (view, own), keys, None))?
    }

    /// Waits for a replica's answer. The future may be dropped at any time.
    pub async fn next_answer(&mut self) -> Option<(Id, Votes)> {
        self.answers.recv().await
    }

    /// Counts a replica's votes. Calls `end` with each batch that they decide, and with its outcome
    /// unless it has to go on alone.
    pub fn on_votes(
        &mut self,
        (src, votes): (Id, Votes),
        mut end: impl FnMut(KeyBatch, Option<Outcome>),
    ) {
        let id = votes.id;
        let seq = id.seq;
        let node = &self.node;
        let mut chosen = 0;
        let Some(group) = self.in_flight.get_mut(&seq) else { return };
        let Group { read, batches, spare, unanswered, .. } = group;
        *unanswered = unanswered.saturating_sub(1);
        read.on_votes(src, votes, |index, verdict| {
            let Some(it) = batches[index].take() else { return };
            let (Verdict::Chosen(value), Some(batch)) = (verdict, it.op.batch()) else {
                return end(it, None);
            };
            let replies =
                machine::read(batch, &it.key, value.as_ref(), |run| node.inputs.with_inputs(run));
            chosen += 1;
            let outcome = Outcome::of_runs(replies.into_iter().map(Some).collect());
            log_outcome(id, &it.key, &it.op, &outcome);
            end(it, Some(outcome));
        });
        if let Some(gateway) = node.gateway(0) {
            gateway.update(|status| status.keys_read_in_groups += chosen);
        }
        if src != node.node.replica() {
            self.hedge.note_answer(seq, src);
        }
        if read.is_over() {
            self.in_flight.remove(&seq);
        } else if *unanswered == 0 {
            send(node, std::mem::take(spare));
        }
    }

    /// Returns when a group asks further replicas, or stops waiting.
    pub fn due(&self) -> Option<Instant> {
        self.in_flight
            .values()
            .map(|it| if it.spare.is_empty() { it.due } else { it.spare_due })
            .min()
    }

    /// Ends the groups that have waited in vain, and adds their undecided batches to `alone`.
    pub fn expire(&mut self, now: Instant, alone: &mut Vec<KeyBatch>) {
        self.in_flight.retain(|_, group| {
            if group.due <= now {
                alone.extend(group.batches.drain(..).flatten());
            } else if group.spare_due <= now {
                send(&self.node, std::mem::take(&mut group.spare));
            }
            now < group.due
        });
    }
}

fn send(node: &Context<RingProtocol>, requests: Vec<(Id, ReadKeys)>) {
    for (replica, request) in requests {
        node.clients[0].send(replica, Message::ReadKeys(request));
    }
}
