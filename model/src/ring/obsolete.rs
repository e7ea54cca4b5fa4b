//! Rules for when a message can never again affect a ring's actor. Only the checker uses them.

use super::place::position;
use super::{
    Ballot, Gateway, GatewayState, Key, Msg, Node, NodeState, Oracle, OracleState, Phase, Report,
    RingActor, RingState, Row, Script, ScriptState,
};
use crate::coordinator;
use crate::coordinator::msg::Install;
use crate::kv::{self, OpId};
use crate::mechanism::{Keeps, Mechanism, Mechanisms};
use crate::prune::Prune;
use crate::ring::msg::{Accepted, Invoke, Opened, Promise, Refuse, Return, Scanned, Vote};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::Id;

/// The mechanisms without which an answer to an old attempt may still affect a gateway, and so
/// cannot be pruned.
const ATTEMPTS: [Mechanism; 3] =
    [Mechanism::BallotPerAttempt, Mechanism::BallotIncarnation, Mechanism::RingEpochCheck];

impl<S: Store<Key, Row>, M: Mechanisms> Prune for RingActor<S, M> {
    fn is_obsolete(&self, id: Id, state: &RingState<S>, src: Id, msg: &Msg) -> bool {
        match (self, state) {
            (RingActor::Node(node), RingState::Node(state)) => {
                node.is_obsolete(id, state, src, msg)
            }
            (RingActor::Gateway(gateway), RingState::Gateway(state)) => {
                gateway.is_obsolete(state, src, msg)
            }
            (RingActor::Coordinator(coordinator), RingState::Coordinator(state)) => {
                let Msg::Views(msg) = msg else { return true };
                coordinator.is_obsolete(state, msg)
            }
            (RingActor::Member(member), RingState::Member(state)) => {
                let Msg::Members(msg) = msg else { return true };
                member.is_obsolete(id, state, src, msg)
            }
            (RingActor::Oracle(oracle), RingState::Oracle(state)) => {
                oracle.is_obsolete(state, src, msg)
            }
            (RingActor::Script(script), RingState::Script(state)) => script.is_obsolete(state, msg),
            (
                RingActor::Node(_)
                | RingActor::Gateway(_)
                | RingActor::Coordinator(_)
                | RingActor::Member(_)
                | RingActor::Oracle(_)
                | RingActor::Script(_),
                _, // the actor is down
            ) => false,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Tells whether a message can never affect this node. Its epoch, its fetch cursors and its
    /// accepted ballots only advance.
    fn is_obsolete(&self, id: Id, state: &NodeState<S>, src: Id, msg: &Msg) -> bool {
        let epoch = state.view.epoch;
        let has = |mechanism| self.keeps(mechanism);
        let leaves_epochs = has(Mechanism::RingEpochCheck);
        let repairs = leaves_epochs && has(Mechanism::RepairNewer) && has(Mechanism::RepairFloor);
        let is_done = |key: &kv::Key, ballot: Ballot| is_stale_copy(id, state, src, key, ballot);
        match msg {
            Msg::Views(coordinator::Msg::Install(Install { view })) => view.epoch <= epoch,
            Msg::Held(held) => held.epoch < epoch && leaves_epochs,
            Msg::Rows(rows) if rows.epoch == epoch => {
                let transfer = state.transfers.get(&rows.span.upto);
                transfer.is_none_or(|transfer| {
                    transfer.done.contains(&src) || transfer.partly.get(&src) > rows.after.as_ref()
                })
            }
            Msg::Rows(rows) => rows.epoch < epoch && leaves_epochs,
            Msg::Compared(compared) if compared.epoch == epoch => {
                let mut rows = compared.rows.iter().flatten();
                repairs
                    && compared.looked.is_none()
                    && rows.all(|row| is_done(&row.key, row.accepted))
            }
            Msg::Compared(compared) => compared.epoch < epoch && repairs,
            Msg::Copies(copies) if copies.epoch == epoch => {
                repairs
                    && copies.then.is_none()
                    && copies.rest.is_empty()
                    && copies.rows.iter().all(|row| is_done(&row.key, row.accepted))
            }
            Msg::Copies(copies) => copies.epoch < epoch && repairs,
            _ => false,
        }
    }
}

/// Returns whether a node will ignore a copied register for the rest of this epoch. This
/// deliberately duplicates the check in the repair code, and the checker asserts that the two
/// agree. If pruning called the repair code, it would drop the very messages that expose a bug
/// there.
fn is_stale_copy<S: Store<Key, Row>>(
    id: Id,
    state: &NodeState<S>,
    src: Id,
    key: &kv::Key,
    ballot: Ballot,
) -> bool {
    let at = position(key);
    let replicas = state.view.replicas(at);
    let accepted = state.register(at, key).accepted;
    let newest = if accepted == Ballot::default() { state.floors.ballot } else { accepted };
    !replicas.contains(&id) || !replicas.contains(&src) || ballot <= newest
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Tells whether a message can never affect this gateway. Sequence numbers only grow, answers
    /// count only during their attempt, and a restart ends all earlier operations.
    fn is_obsolete(&self, state: &GatewayState<S>, src: Id, msg: &Msg) -> bool {
        if !ATTEMPTS.iter().all(|mechanism| self.keeps(*mechanism)) {
            return false;
        }
        let is_past = |id: &OpId| state.has_come_to(id);
        let phase = |id: &OpId| state.pending(id).map(|pending| &pending.phase);
        match msg {
            Msg::Invoke(Invoke { id, .. }) => is_past(id),
            Msg::Vote(Vote { epoch, id, .. }) => {
                *epoch < state.view.epoch
                    || (*epoch == state.view.epoch
                        && is_past(id)
                        && state.last_read(id).is_none()
                        && !matches!(
                            phase(id),
                            Some(Phase::Reading { votes }) if !votes.contains_key(&src)
                        ))
            }
            Msg::Promise(Promise { id, ballot: of, .. }) => {
                is_past(id)
                    && !matches!(
                        phase(id),
                        Some(Phase::Preparing { ballot, promised, .. })
                            if ballot == of && !promised.contains(&src)
                    )
            }
            Msg::Accepted(Accepted { id, ballot: of }) => {
                is_past(id)
                    && match phase(id) {
                        Some(Phase::Preparing { ballot, .. }) => ballot != of,
                        Some(Phase::Accepting { ballot, accepted, .. }) => {
                            ballot != of || accepted.contains(&src)
                        }
                        _ => true,
                    }
            }
            Msg::Refuse(Refuse { id, ballot: of, .. }) => {
                is_past(id)
                    && !matches!(
                        phase(id),
                        Some(Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. })
                            if ballot == of
                    )
            }
            // A piggybacked ballot is recorded before any node promises it, and is never reused.
            Msg::Outbid(outbid) => !state.has_rider(outbid) && self.keeps(Mechanism::RiderFresh),
            Msg::Views(coordinator::Msg::Install(Install { view })) => {
                view.epoch <= state.view.epoch
            }
            // Keep all other messages. In particular, a request for the view may always need an
            // answer.
            _ => false,
        }
    }
}

impl<M: Mechanisms> Oracle<M> {
    fn is_obsolete(&self, state: &OracleState, src: Id, msg: &Msg) -> bool {
        match msg {
            Msg::Views(coordinator::Msg::Report(Report::Stabilized { epoch })) => {
                *epoch < state.view.epoch
                    || (*epoch == state.view.epoch && state.reported.contains(&src))
            }
            _ => false,
        }
    }
}

impl Script {
    fn is_obsolete(&self, state: &ScriptState, msg: &Msg) -> bool {
        match msg {
            Msg::Return(Return { id, .. }) => !self.is_waiting_for(state, id),
            Msg::Opened(Opened { incarnation }) => *incarnation <= state.incarnation,
            Msg::Scanned(Scanned { ticket, .. }) => !self.awaits(state, *ticket),
            // Other messages are not sent to scripted clients.
            _ => false,
        }
    }
}
