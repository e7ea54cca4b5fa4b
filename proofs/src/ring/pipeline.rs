//! A client that sends its writes and its reads in groups, as a node does for its connections.

use chainring_model::kv::{Key, Op, OpId};
use chainring_model::ring::group::{InvokeReads, ReturnReads};
use chainring_model::ring::msg::{Invoke, Opened, Return};
use chainring_model::ring::{Message, Script};
use stateright::actor::Id;
use std::collections::BTreeSet;

/// The most operations of one step.
const WIDTH: u32 = 3;

/// What a request slot's number is raised by for a group of reads, and for a read that goes on
/// alone.
const GROUP_LANES: u32 = 64;
const ALONE_LANES: u32 = 128;

/// The replica that a group of reads asks last.
const SPARE: usize = 2;

/// A client that invokes operations on different keys together, and then waits for all of them.
#[derive(Clone, Debug)]
pub struct Pipeline {
    pub gateway: Id,
    first_lane: u32,
    steps: Vec<Vec<(Key, Op)>>,
}

/// The progress of a [`Pipeline`].
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub struct Progress {
    /// The number of times that the gateway has restarted.
    restarts: u32,
    /// The number of steps so far, which is the sequence number of the operations in flight.
    steps: usize,
    open: BTreeSet<OpId>,
}

impl Pipeline {
    /// Takes a script's operations, as many in each step as have different keys.
    pub fn of(script: &Script) -> Self {
        let mut steps = Vec::<Vec<(Key, Op)>>::new();
        for op in script.ops.iter().cloned() {
            let has_room = |step: &&mut Vec<(Key, Op)>| {
                step.len() < WIDTH as usize && step.iter().all(|(key, _)| *key != op.0)
            };
            match steps.last_mut().filter(has_room) {
                Some(step) => step.push(op),
                None => steps.push(vec![op]),
            }
        }
        // The gateway's scripts have the lowest request slots.
        Pipeline { gateway: script.gateway, first_lane: (script.lane + 2) * WIDTH, steps }
    }

    /// Begins the next step, and returns its messages to the gateway.
    pub fn invoke_next(&self, progress: &mut Progress) -> Vec<Message> {
        progress.open.clear();
        let Some(step) = self.steps.get(progress.steps) else { return Vec::new() };
        progress.steps += 1;
        let (gateway, incarnation, seq) =
            (self.gateway, progress.restarts + 1, progress.steps as u64);
        let invoke =
            |(lane, (key, op))| Invoke { id: OpId { gateway, incarnation, lane, seq }, key, op };
        let invokes = (self.first_lane..).zip(step.iter().cloned()).map(invoke);
        let (reads, writes): (Vec<_>, Vec<_>) = invokes.partition(|it| it.op.is_read());
        progress.open.extend(reads.iter().chain(&writes).map(|it| it.id));
        let group = (!writes.is_empty()).then_some(Message::InvokeKeys(writes));
        if reads.len() < 2 {
            return reads.into_iter().map(Message::Invoke).chain(group).collect();
        }
        let id = OpId { gateway, incarnation, lane: self.first_lane + GROUP_LANES, seq };
        let reads = InvokeReads { id, reads, spare: [SPARE.into()].into() };
        group.into_iter().chain([Message::InvokeReads(reads)]).collect()
    }

    /// Ends the reads that a group has decided, and invokes again those that go on alone.
    fn on_return_reads(&self, progress: &mut Progress, answer: &ReturnReads) -> Vec<Message> {
        answer.returns.iter().for_each(|it| _ = progress.open.remove(&it.id));
        let mut again = Vec::new();
        for id in &answer.alone {
            if progress.open.remove(id) {
                let (key, op) =
                    self.steps[progress.steps - 1][(id.lane - self.first_lane) as usize].clone();
                let id = OpId { lane: id.lane + ALONE_LANES, ..*id };
                progress.open.insert(id);
                again.push(Message::Invoke(Invoke { id, key, op }));
            }
        }
        again
    }

    /// Handles a message that [concerns](Progress::is_concerned) the client.
    pub fn on_msg(&self, progress: &mut Progress, msg: &Message) -> Vec<Message> {
        let mut again = Vec::new();
        match msg {
            Message::Return(Return { id, .. }) => _ = progress.open.remove(id),
            Message::ReturnReads(answer) => again = self.on_return_reads(progress, answer),
            Message::Opened(Opened { incarnation }) => {
                progress.restarts = incarnation - 1;
                progress.open.clear();
            }
            _ => {}
        }
        if progress.open.is_empty() { self.invoke_next(progress) } else { again }
    }

    pub fn is_finished(&self, progress: &Progress) -> bool {
        progress.open.is_empty() && progress.steps == self.steps.len()
    }
}

impl Progress {
    /// Tells whether a message ends an operation in flight, or announces a restart of the gateway.
    pub fn is_concerned(&self, msg: &Message) -> bool {
        match msg {
            Message::Return(Return { id, .. }) => self.open.contains(id),
            Message::ReturnReads(answer) => {
                let mut ids = answer.returns.iter().map(|it| &it.id).chain(&answer.alone);
                ids.any(|id| self.open.contains(id))
            }
            Message::Opened(Opened { incarnation }) => *incarnation > self.restarts + 1,
            _ => false,
        }
    }
}
