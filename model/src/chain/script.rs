//! A scripted client, which stands in for a node's client connections in models.

use super::{Actor, Key, Message, Reads, Row};
use crate::chain::msg::{Invoke, Opened, Return, Scan, Scanned};
use crate::kv::{self, Op, OpId};
use crate::mechanism::Mechanisms;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// A client that runs a list of operations in each of several request slots (lanes) of one gateway,
/// one at a time per lane. It never crashes. When its gateway restarts, it abandons the operations
/// in flight and continues with the next ones.
#[derive(Clone, Debug)]
pub struct Script {
    /// The gateway that this client uses.
    pub gateway: Id,
    /// The policy for which replica may answer this client's reads.
    pub reads: Reads,
    /// For each request slot of the gateway, the operations to run in order.
    pub lanes: Vec<Vec<(kv::Key, Op)>>,
    /// If set, each read is replaced by a key scan. Holds the replicas to send the scan to, and the
    /// maximum page size. The client uses the first answer.
    pub lists: Option<(Vec<Id>, u32)>,
}

/// The progress of a scripted client.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct ScriptState {
    /// The gateway's newest known incarnation. Gateways of a model begin with 1.
    pub incarnation: u32,
    /// The client's progress in each request slot.
    pub lanes: Vec<ScriptLane>,
}

/// A scripted client's progress through the operations of one request slot.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct ScriptLane {
    /// Number of operations invoked so far.
    pub invoked: usize,
    /// Sequence number of the last operation, counted from the gateway's start.
    pub seq: u64,
    /// Whether the last operation is in flight.
    pub waiting: bool,
}

impl Script {
    pub(super) fn on_start<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        out: &mut Out<Actor<S, M>>,
    ) -> ScriptState {
        let lanes = vec![ScriptLane::default(); self.lanes.len()];
        let mut state = ScriptState { incarnation: 1, lanes };
        for lane in 0..self.lanes.len() {
            self.invoke_next(&mut state, lane, out);
        }
        state
    }

    pub(super) fn on_msg<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        state: &mut Cow<'_, ScriptState>,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        match msg {
            Message::Return(Return { id, .. }) if self.is_waiting_for(state, &id) => {
                self.invoke_next(state.to_mut(), id.lane as usize, out);
            }
            Message::Scanned(Scanned { ticket, .. }) if self.awaits(state, ticket).is_some() => {
                if let Some(lane) = self.awaits(state, ticket) {
                    self.invoke_next(state.to_mut(), lane, out);
                }
            }
            Message::Opened(Opened { incarnation }) if incarnation > state.incarnation => {
                let state = state.to_mut();
                state.incarnation = incarnation;
                for lane in 0..self.lanes.len() {
                    state.lanes[lane].seq = 0;
                    if state.lanes[lane].waiting {
                        self.invoke_next(state, lane, out);
                    }
                }
            }
            _ => {} // stale, or not addressed to scripted clients
        }
    }

    /// Returns whether all operations have been invoked and have ended.
    pub fn is_finished(&self, state: &ScriptState) -> bool {
        let mut lanes = self.lanes.iter().zip(&state.lanes);
        lanes.all(|(ops, lane)| !lane.waiting && lane.invoked == ops.len())
    }

    pub(super) fn is_waiting_for(&self, state: &ScriptState, id: &OpId) -> bool {
        let lane = state.lanes.get(id.lane as usize);
        id.incarnation == state.incarnation
            && lane.is_some_and(|lane| lane.waiting && lane.seq == id.seq)
    }

    /// Returns the request slot that is waiting for the answer to the scan with id `ticket`.
    pub(super) fn awaits(&self, state: &ScriptState, ticket: u64) -> Option<usize> {
        let number = (ticket >> 32) as usize;
        let lane = state.lanes.get(number)?;
        let op = self.lanes[number].get(lane.invoked.checked_sub(1)?); // `number` is checked above
        let is_listing = self.lists.is_some() && op.is_some_and(|(_, op)| op.is_read());
        (is_listing && lane.waiting && ticket == Self::ticket(number, lane)).then_some(number)
    }

    /// Returns the request id for a scan that is the latest operation of request slot `number`.
    fn ticket(number: usize, lane: &ScriptLane) -> u64 {
        (number as u64) << 32 | lane.invoked as u64
    }

    fn invoke_next<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        state: &mut ScriptState,
        number: usize,
        out: &mut Out<Actor<S, M>>,
    ) {
        let incarnation = state.incarnation;
        let lane = &mut state.lanes[number]; // `state.lanes` is as long as `self.lanes`
        let next = self.lanes[number].get(lane.invoked).cloned();
        lane.waiting = next.is_some();
        if let Some((key, op)) = next {
            lane.invoked += 1;
            lane.seq += 1;
            if let Some((replicas, limit)) = self.lists.as_ref().filter(|_| op.is_read()) {
                let (ticket, limit) = (Self::ticket(number, lane), *limit);
                return out
                    .broadcast(replicas, &Message::Scan(Scan { ticket, after: None, limit }));
            }
            let (gateway, seq) = (self.gateway, lane.seq);
            let id = OpId { gateway, incarnation, lane: number as u32, seq };
            let reads = self.reads;
            out.send(self.gateway, Message::Invoke(Invoke { id, key, op, reads }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::ActorState;
    use crate::chain::replica::tests::{GATEWAY, Ours, Tested, op_id};
    use crate::kv::Outcome;
    use crate::tests::Solo;

    /// Starts a client that deletes a key and then reads it. If `lists` is set, the read is a key
    /// scan at replica 0.
    fn started(lists: bool) -> Tested {
        let lanes = vec![vec![("x".into(), Op::Delete), ("x".into(), Op::Get)]];
        let lists = lists.then(|| (vec![Id::from(0)], 8));
        let script = Script { gateway: GATEWAY.into(), reads: Reads::Any, lanes, lists };
        Solo::start(Actor::Script(script), 5, Ours::default())
    }

    fn is_finished(client: &Tested) -> bool {
        match (&client.actor, &client.state) {
            (Actor::Script(script), ActorState::Script(state)) => script.is_finished(state),
            _ => panic!("it is no script"),
        }
    }

    fn returned(id: OpId) -> Message {
        Message::Return(Return { id, outcome: Outcome::Done })
    }

    fn scanned(ticket: u64) -> Message {
        Message::Scanned(Scanned { ticket, keys: Vec::new(), total: 0 })
    }

    #[test]
    fn a_script_abandons_its_operation_when_its_gateway_restarts() {
        let mut client = started(false);
        let id = OpId { incarnation: 2, ..op_id(1) };
        let next = Message::Invoke(Invoke { id, key: "x".into(), op: Op::Get, reads: Reads::Any });
        assert_eq!(
            client.hears(GATEWAY, Message::Opened(Opened { incarnation: 2 })),
            [(GATEWAY, next)]
        );
        assert!(client.ignores(GATEWAY, returned(op_id(1))), "it is of the first start");
        assert!(!is_finished(&client));
        client.hears(GATEWAY, returned(id));
        assert!(is_finished(&client));
    }

    #[test]
    fn a_page_ends_only_the_listing_that_asked_for_it() {
        for lists in [false, true] {
            let mut client = started(lists);
            assert!(client.ignores(0, scanned(1)), "a delete is under way");
            client.hears(GATEWAY, returned(op_id(1)));
            assert!(client.ignores(0, scanned(1)), "it is of another ticket");
            client.hears(0, scanned(2));
            assert_eq!(is_finished(&client), lists);
        }
    }
}
