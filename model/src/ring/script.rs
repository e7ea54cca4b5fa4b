//! A scripted client, which stands in for a node's client connections in models.

use super::listing::{Page, merge};
use super::{Actor, Key, Message, Row, View};
use crate::kv::{self, Op, OpId};
use crate::mechanism::{Mechanisms, Without};
use crate::ring::msg::{Invoke, Opened, Return, Scan, Scanned};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The page size of a scripted client's key listings. It exceeds the number of keys in any model.
const LISTED: usize = 8;

/// A client that runs a list of operations, one at a time, in one request slot of a gateway. It
/// never crashes. When its gateway restarts, it abandons the operation in flight and continues.
#[derive(Clone, Debug)]
pub struct Script {
    /// The gateway that this client uses.
    pub gateway: Id,
    /// The gateway's request slot that this client uses.
    pub lane: u32,
    /// The operations to run, in order.
    pub ops: Vec<(kv::Key, Op)>,
    /// If set, each read becomes a listing of all keys, with these settings.
    pub lists: Option<Lists>,
}

/// The settings of a scripted client's key listings. The client lists keys as a node does, but does
/// not go on to read the keys on which replicas disagree, since those are ordinary reads.
#[derive(Clone, Debug)]
pub struct Lists {
    /// The view whose members and epoch the listing uses.
    pub view: View,
    /// The protocol mechanisms that are enabled when answers are merged. A mutant disables one.
    pub mechanisms: Without,
}

/// The progress of a scripted client.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct ScriptState {
    /// The gateway's newest known incarnation. Gateways of a model begin with 1.
    pub incarnation: u32,
    /// Number of operations invoked so far.
    pub invoked: usize,
    /// Sequence number of the last operation, counted from the gateway's start.
    pub seq: u64,
    /// Whether the last operation is in flight.
    pub waiting: bool,
    /// Each node's answer to the current listing.
    pub answers: BTreeMap<Id, Page>,
    /// The request id and the keys of the last completed listing. Each key's flag says whether its
    /// replicas agree that it exists.
    pub found: Option<(u64, Vec<(kv::Key, bool)>)>,
}

impl Script {
    pub(super) fn on_start<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        out: &mut Out<Actor<S, M>>,
    ) -> ScriptState {
        let (answers, found) = (BTreeMap::new(), None);
        let mut state =
            ScriptState { incarnation: 1, invoked: 0, seq: 0, waiting: false, answers, found };
        self.invoke_next(&mut state, out);
        state
    }

    pub(super) fn on_msg<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        state: &mut Cow<'_, ScriptState>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        match msg {
            Message::Return(Return { id, .. }) if self.is_waiting_for(state, &id) => {
                self.invoke_next(state.to_mut(), out);
            }
            Message::Scanned(Scanned { epoch, ticket, rows, upto })
                if self.awaits(state, ticket) =>
            {
                self.on_answer(state.to_mut(), src, Page { epoch, rows, upto }, out);
            }
            Message::Opened(Opened { incarnation }) if incarnation > state.incarnation => {
                let state = state.to_mut();
                (state.incarnation, state.seq) = (incarnation, 0);
                if state.waiting {
                    self.invoke_next(state, out);
                }
            }
            // The message is stale, or is not meant for a client.
            _ => {}
        }
    }

    /// Records a node's page, and ends the listing once the answers suffice.
    fn on_answer<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        state: &mut ScriptState,
        src: Id,
        page: Page,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(Lists { view, mechanisms }) = &self.lists else { return };
        state.answers.insert(src, page);
        if let Some((found, _)) = merge(view, None, &state.answers, LISTED, mechanisms) {
            state.found = Some((state.invoked as u64, found));
            self.invoke_next(state, out);
        }
    }

    /// Tells whether all operations have been invoked and have ended.
    pub fn is_finished(&self, state: &ScriptState) -> bool {
        !state.waiting && state.invoked == self.ops.len()
    }

    pub(super) fn is_waiting_for(&self, state: &ScriptState, id: &OpId) -> bool {
        state.waiting && id.incarnation == state.incarnation && id.seq == state.seq
    }

    /// Returns whether `ticket` identifies the key listing in progress. A listing's ticket is its
    /// 1-based position in `ops`.
    pub(super) fn awaits(&self, state: &ScriptState, ticket: u64) -> bool {
        let newest = state.invoked.checked_sub(1).and_then(|last| self.ops.get(last));
        let is_listing = self.lists.is_some() && newest.is_some_and(|(_, op)| op.is_read());
        is_listing && state.waiting && ticket == state.invoked as u64
    }

    fn invoke_next<S: Store<Key, Row>, M: Mechanisms>(
        &self,
        state: &mut ScriptState,
        out: &mut Out<Actor<S, M>>,
    ) {
        let next = self.ops.get(state.invoked).cloned();
        state.waiting = next.is_some();
        state.answers.clear();
        if let Some((key, op)) = next {
            state.invoked += 1;
            state.seq += 1;
            if let Some(Lists { view, .. }) = self.lists.as_ref().filter(|_| op.is_read()) {
                let (epoch, ticket, limit) = (view.epoch, state.invoked as u64, LISTED as u32);
                let scan = Message::Scan(Scan { epoch, ticket, after: None, limit });
                return out.broadcast(&view.members(), &scan);
            }
            let id = OpId {
                gateway: self.gateway,
                incarnation: state.incarnation,
                lane: self.lane,
                seq: state.seq,
            };
            out.send(self.gateway, Message::Invoke(Invoke { id, key, op }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Outcome;
    use crate::ring::{ActorState, Ring};
    use crate::store::MapStore;
    use crate::tests::Solo;

    type Running = Solo<Actor<MapStore<Key, Row>>>;

    const GATEWAY: usize = 4;

    fn started(ops: [Op; 3], lists: Option<Lists>) -> (Script, Running) {
        let ops = ops.map(|op| ("k".into(), op)).to_vec();
        let script = Script { gateway: GATEWAY.into(), lane: 0, ops, lists };
        (script.clone(), Solo::start(Actor::Script(script), 5, MapStore::default()))
    }

    fn state(client: &Running) -> &ScriptState {
        let ActorState::Script(state) = &client.state else { panic!("it is a script") };
        state
    }

    fn id(incarnation: u32, seq: u64) -> OpId {
        OpId { gateway: GATEWAY.into(), incarnation, lane: 0, seq }
    }

    fn ended(id: OpId) -> Message {
        Message::Return(Return { id, outcome: Outcome::Unknown })
    }

    #[test]
    fn a_script_goes_on_when_its_operation_ends_or_its_gateway_starts_again() {
        let get = |id| [(GATEWAY, Message::Invoke(Invoke { id, key: "k".into(), op: Op::Get }))];
        let (script, mut client) = started([Op::Get, Op::Get, Op::Get], None);
        assert!(!script.awaits(state(&client), 1), "its reads are no listings");
        assert_eq!(
            client.hears(GATEWAY, Message::Opened(Opened { incarnation: 2 })),
            get(id(2, 1))
        );
        assert!(client.ignores(GATEWAY, ended(id(1, 1))), "it has given that one up");
        assert_eq!(client.hears(GATEWAY, ended(id(2, 1))), get(id(2, 2)));
        assert!(client.ignores(GATEWAY, ended(id(2, 1))), "that is a duplicate");
        assert!(!script.is_finished(state(&client)));
        assert_eq!(client.hears(GATEWAY, ended(id(2, 2))), []);
        assert!(script.is_finished(state(&client)));
        assert!(!script.is_waiting_for(state(&client), &id(2, 2)));
    }

    #[test]
    fn each_listing_needs_a_quorum_of_answers_of_its_own() {
        let page =
            |ticket| Message::Scanned(Scanned { epoch: 1, ticket, rows: vec![], upto: None });
        let view = View::stable(1, Ring::of([0, 1, 2].map(Id::from)));
        let lists = Lists { view, mechanisms: Without(None) };
        let (_, mut client) = started([Op::Delete, Op::Get, Op::Get], Some(lists));
        assert!(client.ignores(0, page(1)), "a write is no listing");
        client.hears(GATEWAY, ended(id(1, 1)));
        for ticket in [2, 3] {
            let found = Some((ticket, Vec::new()));
            client.hears(0, page(ticket));
            assert_ne!(state(&client).found, found);
            client.hears(1, page(ticket));
            assert_eq!(state(&client).found, found);
            assert!(client.ignores(2, page(ticket)), "that listing has ended");
        }
    }
}
