//! Submits a ring's reads to the gateway in groups, and takes their outcomes.
//!
//! A majority is enough, so a group spares the replicas without which the last one has ended. The
//! gateway asks those only if the others are late.

use super::groups::KeyBatch;
use crate::node::context::Context;
use crate::node::ring::RingProtocol;
use crate::node::session::client::LANES;
use chainring_model::kv::{OpId, Outcome};
use chainring_model::ring::Message;
use chainring_model::ring::group::{InvokeReads, MAX_KEYS, ReturnReads};
use chainring_model::ring::msg::Invoke;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Maximum number of groups in flight, which bounds the memory of their answers.
const GROUPS: usize = 8;

/// The request slot of the first group, above those of single operations.
const FIRST_LANE: u32 = 2 * LANES;

/// The slot numbers of a group: its own, and one that names each of its reads.
const LANES_OF_GROUP: u32 = 1 + MAX_KEYS as u32;

/// One group in this many asks all replicas at once, to find the fastest.
const PROBE_INTERVAL: u64 = 32;

/// A node's groups of reads in flight.
pub(super) struct Reads {
    node: Arc<Context<RingProtocol>>,
    answers: mpsc::UnboundedReceiver<ReturnReads>,
    /// The sequence number of the newest group.
    newest: u64,
    in_flight: [Group; GROUPS],
    spare: BTreeSet<Id>,
}

/// A group in flight, or a free slot if it has no batches.
#[derive(Default)]
struct Group {
    seq: u64,
    /// The batches, each until it is returned.
    batches: Vec<Option<KeyBatch>>,
}

impl Reads {
    pub fn new(node: Arc<Context<RingProtocol>>) -> Self {
        #[expect(clippy::disallowed_methods, reason = "each answer ends a read that is in flight")]
        let (queue, answers) = mpsc::unbounded_channel();
        node.clients.first().on_reads(move |answer| _ = queue.send(answer));
        Reads { node, answers, newest: 0, in_flight: Default::default(), spare: BTreeSet::new() }
    }

    /// Submits as many of `batches` as there is room for, and leaves the others there.
    pub fn submit(&mut self, batches: &mut Vec<KeyBatch>) {
        while !batches.is_empty()
            && let Some(place) = self.in_flight.iter().position(|it| it.batches.is_empty())
        {
            let first = batches.len().saturating_sub(MAX_KEYS);
            if !self.invoke(place, &batches[first..]) {
                return;
            }
            let group = &mut self.in_flight[place];
            group.seq = self.newest;
            group.batches.extend(batches.drain(first..).map(Some));
        }
    }

    /// Sends a group to the gateway. Returns `false` if that cannot take it.
    fn invoke(&mut self, place: usize, batches: &[KeyBatch]) -> bool {
        let client = self.node.clients.first();
        let Some(incarnation) = client.incarnation() else { return false };
        self.newest += 1;
        let lane = FIRST_LANE + place as u32 * LANES_OF_GROUP;
        let id = OpId { gateway: client.gateway(), incarnation, lane, seq: self.newest };
        let read = |(lane, it): (u32, &KeyBatch)| Invoke {
            id: OpId { lane, ..id },
            key: it.key.clone(),
            op: it.op.clone(),
        };
        let reads = (lane + 1..).zip(batches).map(read).collect();
        let is_probe = self.newest.is_multiple_of(PROBE_INTERVAL);
        let spare = if is_probe { BTreeSet::new() } else { self.spare.clone() };
        client.tell_gateway(Message::InvokeReads(InvokeReads { id, reads, spare }))
    }

    /// Waits for an answer of the gateway. The future may be dropped at any time.
    pub async fn next_answer(&mut self) -> Option<ReturnReads> {
        self.answers.recv().await
    }

    /// Calls `end` with each batch of an answer, and with its outcome unless it goes on alone.
    pub fn on_answer(
        &mut self,
        answer: ReturnReads,
        mut end: impl FnMut(KeyBatch, Option<Outcome>),
    ) {
        let ReturnReads { id: group, returns, alone, unneeded, .. } = answer;
        let place = group.lane.wrapping_sub(FIRST_LANE) / LANES_OF_GROUP;
        let own = self.in_flight.get_mut(place as usize).filter(|it| it.seq == group.seq);
        let Some(Group { batches, .. }) = own else { return };
        let chosen = returns.len() as u64;
        let returned = returns.into_iter().map(|it| (it.id, Some(it.outcome)));
        for (id, outcome) in returned.chain(alone.into_iter().map(|id| (id, None))) {
            let index = id.lane.wrapping_sub(group.lane + 1) as usize;
            if let Some(batch) = batches.get_mut(index).and_then(Option::take) {
                end(batch, outcome);
            }
        }
        if let Some(unneeded) = unneeded {
            batches.drain(..).flatten().for_each(|batch| end(batch, None));
            self.spare = unneeded;
        }
        if let Some(gateway) = self.node.gateway(0) {
            gateway.update(|status| status.keys_read_in_groups += chosen);
        }
    }
}
