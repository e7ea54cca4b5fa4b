//! Rules for when a message can never again affect a chain's actor. Only the checker uses them.

use super::encoding::{self, Message};
use super::replica::Admission;
use super::{
    ChainActor, ChainState, Cursor, Gateway, GatewayState, Key, Msg, Replica, ReplicaState, Row,
    Script, ScriptState, Term, View,
};
use crate::chain::msg::{
    Ack, Caught, Changes, Durable, Fetch, Invoke, Missing, Opened, Redirect, Reply, Request,
    Resume, Resumed, Return, Rows, Scanned, Update,
};
use crate::coordinator;
use crate::coordinator::msg::Install;
use crate::mechanism::{Keeps, Mechanism, Mechanisms};
use crate::prune::Prune;
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::Id;

/// The mechanisms that make old state-transfer messages harmless. If a mutant disables any of them,
/// such messages must not be pruned.
const TRANSFERS: [Mechanism; 8] = [
    Mechanism::RowsOfThisSince,
    Mechanism::CaughtOfThisSince,
    Mechanism::PartsOnce,
    Mechanism::ChangesOnce,
    Mechanism::PlaceDurable,
    Mechanism::HandoverDurable,
    Mechanism::TrimWhenCaughtUp,
    Mechanism::JoinsByLearning,
];

impl<S: Store<Key, Row>, M: Mechanisms> Prune for ChainActor<S, M> {
    fn is_obsolete(&self, id: Id, state: &ChainState<S>, src: Id, msg: &Msg) -> bool {
        match (self, state) {
            (ChainActor::Replica(replica), ChainState::Replica(state)) => {
                replica.is_obsolete(id, state, src, msg)
            }
            (ChainActor::Gateway(gateway), ChainState::Gateway(state)) => {
                gateway.is_obsolete(state, msg)
            }
            (ChainActor::Coordinator(coordinator), ChainState::Coordinator(state)) => {
                let Msg::Views(msg) = msg else { return true };
                coordinator.is_obsolete(state, msg)
            }
            (ChainActor::Script(script), ChainState::Script(state)) => {
                script.is_obsolete(state, msg)
            }
            (
                ChainActor::Replica(_)
                | ChainActor::Gateway(_)
                | ChainActor::Coordinator(_)
                | ChainActor::Script(_),
                _, // the actor is down
            ) => false,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether a message can never affect this replica. This assumes that the epoch, the
    /// commit index and each request slot's sequence number never decrease.
    fn is_obsolete(&self, id: Id, state: &ReplicaState<S>, src: Id, msg: &Msg) -> bool {
        match msg {
            Msg::Request(Request { id: op_id, op, .. }) => {
                // With coordinators the head may change, and would then redirect the request.
                !op.is_read()
                    && state.view.coordinators.is_empty()
                    && state.view.head() == Some(id)
                    && matches!(self.admission(state, op_id), Admission::Stale)
            }
            Msg::Update(Update { term, .. }) => self.is_past_term(state, term),
            Msg::Durable(_) | Msg::Unsure(_) | Msg::Resumed(_) => {
                self.decoded_is_obsolete(id, state, src, msg)
            }
            Msg::Fetch(_) | Msg::Rows(_) | Msg::Caught(_) | Msg::Changes(_) | Msg::Resume(_) => {
                self.transfer_is_obsolete(id, state, msg)
            }
            Msg::Ack(Ack { epoch, index }) => {
                *epoch < state.view.epoch && self.keeps(Mechanism::EpochCheck)
                    || *epoch == state.view.epoch
                        && *index <= state.committed
                        && self.timeouts.unheard.is_none()
            }
            Msg::Missing(Missing { epoch, .. }) => {
                *epoch < state.view.epoch
                    || *epoch == state.view.epoch && self.successor(id, state) != Some(src)
            }
            Msg::Views(msg) => self.view_is_obsolete(state, src, msg),
            _ => false,
        }
    }

    /// Returns whether a message with several possible meanings is obsolete. Decoding it needs a
    /// clone, which is cheap for these messages.
    fn decoded_is_obsolete(&self, id: Id, state: &ReplicaState<S>, src: Id, msg: &Msg) -> bool {
        let adds_nothing = |term: Term, index: u64, known: u64| {
            self.is_past_term(state, &term) && self.keeps(Mechanism::DurableOfTerm)
                || term == state.progress.term && index <= known && self.keeps(Mechanism::Terms)
        };
        match Message::decode(msg.clone(), encoding::route(src, id, &state.view)) {
            Message::Synced { term, index } => adds_nothing(term, index, state.progress.synced),
            // Compare with the commit index, because the sync progress that the predecessor has
            // reported is lost in a crash.
            Message::Durable(Durable { term, index }) => adds_nothing(term, index, state.committed),
            Message::Committed { term, .. } => {
                term.epoch < state.view.epoch && self.keeps(Mechanism::EpochCheck)
            }
            Message::CommitQuery { .. } if self.probes => false,
            Message::CommitQuery { epoch } => {
                epoch < state.view.epoch
                    || epoch == state.view.epoch
                        && (state.view.head() != Some(id)
                            || !state.view.chain.contains(&src)
                                && state.view.learner() != Some(src))
            }
            Message::DataDiverged { epoch } => epoch < state.view.epoch,
            _ => self.transfer_is_obsolete(id, state, msg),
        }
    }

    /// Returns whether a later epoch or term has superseded `term`.
    fn is_past_term(&self, state: &ReplicaState<S>, term: &Term) -> bool {
        term.epoch < state.view.epoch && self.keeps(Mechanism::EpochCheck)
            || term.epoch == state.view.epoch && self.is_over(state, term)
    }

    /// Returns whether a coordinator's message can never affect this replica.
    fn view_is_obsolete(
        &self,
        state: &ReplicaState<S>,
        src: Id,
        msg: &coordinator::MsgOf<View>,
    ) -> bool {
        match msg {
            coordinator::Msg::Install(Install { view }) => view.epoch <= state.view.epoch,
            coordinator::Msg::Lease(coordinator::msg::Lease { boot, n }) => {
                let (grant, newest) = ((*boot, *n), (state.lease.boot, state.lease.n));
                self.keeps(Mechanism::BootCheck)
                    && grant <= newest
                    && (*boot < state.lease.boot || !state.lease.awaits(src, *n))
            }
            _ => false,
        }
    }

    /// Returns whether a message of a state transfer is obsolete. An ended transfer never resumes,
    /// and cursors and indexes only advance.
    fn transfer_is_obsolete(&self, id: Id, state: &ReplicaState<S>, msg: &Msg) -> bool {
        if !TRANSFERS.iter().all(|mechanism| self.keeps(*mechanism)) {
            return false;
        }
        let is_past = |since: u64| {
            since <= state.view.epoch && state.view.learner.map(|(_, since)| since) != Some(since)
        };
        let is_transfer_source = |since: u64| {
            state.view.tail() == Some(id)
                && state.view.learner.is_some_and(|(_, this)| this == since)
        };
        let learns = state.learns(id);
        match msg {
            Msg::Fetch(Fetch { since, .. }) => {
                // If the tail monitors its learner, even a late `Fetch` has an effect: it resets
                // the tail's silence timer.
                is_past(*since)
                    || is_transfer_source(*since)
                        && state.has_handed_over(id)
                        && self.timeouts.unheard.is_none()
            }
            Msg::Caught(Caught { since, upto, .. }) => {
                is_past(*since)
                    || is_transfer_source(*since) && upto.saturating_add(1) < state.retained
            }
            Msg::Rows(Rows { since, after, .. }) => {
                is_past(*since)
                    || learns.is_some_and(|(this, place)| {
                        this == *since
                            && *place > Cursor::After(after.clone())
                            && *place != Cursor::Resuming
                    })
            }
            Msg::Changes(Changes { since, from, .. }) => {
                is_past(*since)
                    || learns.is_some_and(|(this, place)| {
                        this == *since
                            && *place > Cursor::After(None)
                            && *place != Cursor::Resuming
                            && *from <= state.committed
                    })
            }
            Msg::Resume(Resume { since, .. }) => {
                is_past(*since)
                    || is_transfer_source(*since)
                        && state.has_handed_over(id)
                        && self.timeouts.unheard.is_none()
            }
            Msg::Resumed(Resumed { since, .. }) => {
                is_past(*since)
                    || learns
                        .is_some_and(|(this, place)| this == *since && *place != Cursor::Resuming)
            }
            // Not part of a state transfer.
            _ => false,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Returns whether a message can never affect this gateway. Sequence numbers only grow, and a
    /// restart ends all earlier operations.
    fn is_obsolete(&self, state: &GatewayState<S>, msg: &Msg) -> bool {
        if !self.keeps(Mechanism::IncarnationGrows) {
            return false;
        }
        match msg {
            Msg::Invoke(Invoke { id, .. }) => state.has_come_to(id),
            Msg::Reply(Reply { id, .. }) => state.has_come_to(id) && !state.is_pending(id),
            Msg::Redirect(Redirect { view })
            | Msg::Views(coordinator::Msg::Install(Install { view })) => {
                view.epoch <= state.view.epoch
            }
            // Not for gateways.
            _ => false,
        }
    }
}

impl Script {
    fn is_obsolete(&self, state: &ScriptState, msg: &Msg) -> bool {
        match msg {
            Msg::Return(Return { id, .. }) => !self.is_waiting_for(state, id),
            Msg::Scanned(Scanned { ticket, .. }) => self.awaits(state, *ticket).is_none(),
            Msg::Opened(Opened { incarnation }) => *incarnation <= state.incarnation,
            // Not addressed to scripted clients.
            _ => false,
        }
    }
}
