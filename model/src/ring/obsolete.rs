//! Rules for when a message can never again affect a ring's actor. Only the checker uses them.

use super::place::position;
use super::{
    AcceptorState, Actor, ActorState, Ballot, Gateway, Key, Message, Node, Oracle, OracleState,
    Phase, ProposerState, Report, Row, Script, ScriptState,
};
use crate::coordinator;
use crate::coordinator::msg::Install;
use crate::kv::{self, OpId};
use crate::mechanism::Mechanisms;
use crate::prune::Prune;
use crate::ring::msg::{
    Accepted, Copies, Invoke, Opened, Promise, Refuse, Return, Rows, Scanned, Vote,
};
use crate::rule::{Keeps, Rule};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::Id;

/// The mechanisms without which an answer to an old attempt may still affect a gateway, and so
/// cannot be pruned.
const ATTEMPTS: [Rule; 3] = [Rule::BallotPerAttempt, Rule::BallotIncarnation, Rule::RingEpochCheck];

impl<S: Store<Key, Row>, M: Mechanisms> Prune for Actor<S, M> {
    fn is_obsolete(&self, id: Id, state: &ActorState<S>, src: Id, msg: &Message) -> bool {
        match (self, state) {
            (Actor::Node(node), ActorState::Node(state)) => node.is_obsolete(id, state, src, msg),
            (Actor::Gateway(gateway), ActorState::Gateway(state)) => {
                gateway.is_obsolete(state, src, msg, true)
            }
            (Actor::Coordinator(coordinator), ActorState::Coordinator(state)) => {
                let Message::Views(msg) = msg else { return true };
                coordinator.is_obsolete(state, msg)
            }
            (Actor::Member(member), ActorState::Member(state)) => {
                let Message::Members(msg) = msg else { return true };
                member.is_obsolete(id, state, src, msg)
            }
            (Actor::Oracle(oracle), ActorState::Oracle(state)) => {
                oracle.is_obsolete(state, src, msg)
            }
            (Actor::Script(script), ActorState::Script(state)) => script.is_obsolete(state, msg),
            (
                Actor::Node(_)
                | Actor::Gateway(_)
                | Actor::Coordinator(_)
                | Actor::Member(_)
                | Actor::Oracle(_)
                | Actor::Script(_),
                _, // the actor is down
            ) => false,
        }
    }
}

/// Works like [`Prune::is_obsolete`], for an actor that never restarts.
pub fn is_obsolete_until_restart<S: Store<Key, Row>, M: Mechanisms>(
    actor: &Actor<S, M>,
    id: Id,
    state: &ActorState<S>,
    src: Id,
    msg: &Message,
) -> bool {
    match (actor, state) {
        (Actor::Gateway(gateway), ActorState::Gateway(state)) => {
            gateway.is_obsolete(state, src, msg, false)
        }
        _ => actor.is_obsolete(id, state, src, msg),
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Tells whether a message can never affect this node. Its epoch, its fetch cursors and its
    /// accepted ballots only advance.
    fn is_obsolete(&self, id: Id, state: &AcceptorState<S>, src: Id, msg: &Message) -> bool {
        let epoch = state.view.epoch;
        let has = |mechanism| self.keeps(mechanism);
        let leaves_epochs = has(Rule::RingEpochCheck);
        let repairs = leaves_epochs && has(Rule::RepairNewer) && has(Rule::RepairFloor);
        let is_done = |key: &kv::Key, ballot: Ballot| is_stale_copy(id, state, src, key, ballot);
        match msg {
            Message::Views(coordinator::Msg::Install(Install { view })) => view.epoch <= epoch,
            Message::Held(held) => held.epoch < epoch && leaves_epochs,
            // A node writes its promises to the store before it looks at copied registers.
            Message::Rows(Rows { epoch: of, .. }) | Message::Copies(Copies { epoch: of, .. })
                if *of == epoch && self.has_memory =>
            {
                false
            }
            Message::Rows(rows) if rows.epoch == epoch => {
                let transfer = state.transfers.get(&rows.span.upto);
                transfer.is_none_or(|transfer| {
                    transfer.done.contains(&src) || transfer.partly.get(&src) > rows.after.as_ref()
                })
            }
            Message::Rows(rows) => rows.epoch < epoch && leaves_epochs,
            Message::Compared(compared) if compared.epoch == epoch => {
                let mut rows = compared.rows.iter().flatten();
                repairs
                    && compared.looked.is_none()
                    && rows.all(|row| is_done(&row.key, row.accepted))
            }
            Message::Compared(compared) => compared.epoch < epoch && repairs,
            Message::Copies(copies) if copies.epoch == epoch => {
                repairs
                    && copies.then.is_none()
                    && copies.rest.is_empty()
                    && copies.rows.iter().all(|row| is_done(&row.key, row.accepted))
            }
            Message::Copies(copies) => copies.epoch < epoch && repairs,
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
    state: &AcceptorState<S>,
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
    fn is_obsolete(
        &self,
        state: &ProposerState<S>,
        src: Id,
        msg: &Message,
        may_restart: bool,
    ) -> bool {
        if !ATTEMPTS.iter().all(|rule| self.keeps(*rule)) {
            return false;
        }
        let is_past = |id: &OpId| state.has_come_to(id);
        let phase = |id: &OpId| state.pending(id).map(|pending| &pending.phase);
        let is_needless_promise = |id: &OpId, of: &Ballot| {
            let is_awaited = matches!(
                phase(id),
                Some(Phase::Preparing { ballot, promised, .. })
                    if ballot == of && !promised.contains(&src)
            );
            is_past(id) && !is_awaited
        };
        let is_needless_vote = |Accepted { id, ballot: of }: &Accepted| {
            is_past(id)
                && match phase(id) {
                    Some(Phase::Preparing { ballot, .. }) => ballot != of,
                    Some(Phase::Accepting { ballot, accepted, .. }) => {
                        ballot != of || accepted.contains(&src)
                    }
                    _ => true,
                }
        };
        match msg {
            Message::Invoke(Invoke { id, .. }) => is_past(id),
            Message::InvokeKeys(invokes) => invokes.iter().all(|it| is_past(&it.id)),
            Message::Vote(Vote { epoch, id, .. }) => {
                *epoch < state.view.epoch
                    || (*epoch == state.view.epoch
                        && is_past(id)
                        && state.last_read(id).is_none()
                        && !matches!(
                            phase(id),
                            Some(Phase::Reading { votes }) if !votes.contains_key(&src)
                        ))
            }
            Message::Promise(Promise { id, ballot, .. }) => is_needless_promise(id, ballot),
            Message::PromiseKeys(answer) => {
                answer.promises.iter().all(|it| is_needless_promise(&it.id, &it.ballot))
                    && answer.delayed.iter().all(|(id, ballot)| is_needless_promise(id, ballot))
            }
            Message::Accepted(vote) => is_needless_vote(vote),
            Message::AcceptedKeys(votes) => votes.iter().all(is_needless_vote),
            Message::Refuse(Refuse { id, ballot: of, promised }) => {
                // A restart resets the ballot counter.
                let may_raise = self.heeds_late_refusals && (may_restart || state.n < promised.n);
                let is_awaited = matches!(
                    phase(id),
                    Some(Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. })
                        if ballot == of
                );
                is_past(id) && !is_awaited && !may_raise
            }
            // A piggybacked ballot is recorded before any node promises it, and is never reused.
            Message::Outbid(outbid) => !state.has_rider(outbid) && self.keeps(Rule::RiderFresh),
            Message::Views(coordinator::Msg::Install(Install { view })) => {
                view.epoch <= state.view.epoch
            }
            // Keep all other messages. In particular, a request for the view may always need an
            // answer.
            _ => false,
        }
    }
}

impl<M: Mechanisms> Oracle<M> {
    fn is_obsolete(&self, state: &OracleState, src: Id, msg: &Message) -> bool {
        match msg {
            Message::Views(coordinator::Msg::Report(Report::Stabilized { epoch })) => {
                *epoch < state.view.epoch
                    || (*epoch == state.view.epoch && state.reported.contains(&src))
            }
            _ => false,
        }
    }
}

impl Script {
    fn is_obsolete(&self, state: &ScriptState, msg: &Message) -> bool {
        match msg {
            Message::Return(Return { id, .. }) => !self.is_waiting_for(state, id),
            Message::Opened(Opened { incarnation }) => *incarnation <= state.incarnation,
            Message::Scanned(Scanned { ticket, .. }) => !self.awaits(state, *ticket),
            // Other messages are not sent to scripted clients.
            _ => false,
        }
    }
}
