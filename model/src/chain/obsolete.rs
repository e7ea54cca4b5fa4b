//! Rules for when a message can never again affect a chain's actor. Only the checker uses them.

use super::gateway::Reach;
use super::replica::{Admission, DiskCheck};
use super::wire::PARTIAL_FAILURES;
use super::{
    Actor, ActorState, Cursor, Gateway, Key, Links, Message, Replica, Row, Script, ScriptState,
    Term, View, gateway, replica,
};
use crate::chain::msg::{
    Ack, Caught, Changes, Durable, Fetch, Invoke, Missing, Opened, Redirect, Reply, Request,
    Resume, Resumed, Return, Rows, Scanned, Unsure, Update,
};
use crate::coordinator;
use crate::coordinator::msg::Install;
use crate::mechanism::Mechanisms;
use crate::prune::Prune;
use crate::rule::{Keeps, Rule};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::Id;

/// The mechanisms that make old state-transfer messages harmless. If a mutant disables any of them,
/// such messages must not be pruned.
const TRANSFERS: [Rule; 8] = [
    Rule::RowsOfThisSince,
    Rule::CaughtOfThisSince,
    Rule::PartsOnce,
    Rule::ChangesOnce,
    Rule::PlaceDurable,
    Rule::HandoverDurable,
    Rule::TrimWhenCaughtUp,
    Rule::JoinsByLearning,
];

/// Returns an actor's state at a feature level without the rules for partial failures. With them,
/// actors keep sending pings that never become obsolete, so no search would end.
pub fn without_partial_failures<S>(mut state: ActorState<S>) -> ActorState<S> {
    match &mut state {
        ActorState::Replica(replica) => {
            replica.level = replica.level.min(PARTIAL_FAILURES - 1);
            replica.disk = DiskCheck::default();
            replica.pace = None;
        }
        ActorState::Gateway(gateway) => gateway.reach = Reach::at_level(1),
        ActorState::Coordinator(_, links) => *links = Links::at_level(1),
        ActorState::Script(_) | ActorState::Stopped => {}
    }
    state
}

impl<S: Store<Key, Row>, M: Mechanisms> Prune for Actor<S, M> {
    fn is_obsolete(&self, id: Id, state: &ActorState<S>, src: Id, msg: &Message) -> bool {
        match (self, state) {
            (Actor::Replica(replica), ActorState::Replica(state)) => {
                replica.is_obsolete(id, state, src, msg)
            }
            (Actor::Gateway(gateway), ActorState::Gateway(state)) => {
                gateway.is_obsolete(state, msg)
            }
            (Actor::Coordinator(coordinator), ActorState::Coordinator(state, links)) => {
                !links.are_judged()
                    && match msg {
                        Message::Views(msg) => coordinator.is_obsolete(state, msg),
                        Message::Level(_) => false,
                        // A coordinator handles these even before it is told of their level.
                        other => other.level() < PARTIAL_FAILURES,
                    }
            }
            (Actor::Script(script), ActorState::Script(state)) => script.is_obsolete(state, msg),
            (
                Actor::Replica(_) | Actor::Gateway(_) | Actor::Coordinator(_) | Actor::Script(_),
                _, // the actor is down
            ) => false,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether a message can never affect this replica. This assumes that the epoch, the
    /// commit index and each request slot's sequence number never decrease.
    fn is_obsolete(&self, id: Id, state: &replica::State<S>, src: Id, msg: &Message) -> bool {
        match msg {
            Message::Request(Request { id: op_id, op, .. }) => {
                // With coordinators the head may change, and would then redirect the request.
                !op.is_read()
                    && state.view.coordinators.is_empty()
                    && state.view.head() == Some(id)
                    && matches!(self.admission(state, op_id), Admission::Stale)
            }
            Message::Update(Update { term, .. }) => self.is_past_term(state, term),
            Message::Synced(it) => self.adds_nothing(state, it, state.progress.synced),
            // A head takes either for `Committed`.
            Message::Durable(it) | Message::Committed(it) if state.view.head() == Some(id) => {
                it.term.epoch < state.view.epoch && self.keeps(Rule::EpochCheck)
            }
            // Compare with the commit index, because the sync progress that the predecessor has
            // reported is lost in a crash.
            Message::Durable(it) | Message::Committed(it) => {
                self.adds_nothing(state, it, state.committed)
            }
            Message::CommitQuery(_) if self.probes => false,
            Message::CommitQuery(Unsure { epoch }) => {
                let is_in_view =
                    state.view.chain.contains(&src) || state.view.learner() == Some(src);
                *epoch < state.view.epoch
                    || *epoch == state.view.epoch && (state.view.head() != Some(id) || !is_in_view)
            }
            Message::DataDiverged(epoch) => *epoch < state.view.epoch,
            Message::Ack(Ack { epoch, index }) => {
                *epoch < state.view.epoch && self.keeps(Rule::EpochCheck)
                    || *epoch == state.view.epoch
                        && *index <= state.committed
                        && self.timeouts.unheard.is_none()
            }
            Message::Missing(Missing { epoch, .. }) => {
                *epoch < state.view.epoch
                    || *epoch == state.view.epoch && self.successor(id, state) != Some(src)
            }
            Message::Views(msg) => self.view_is_obsolete(state, src, msg),
            _ => self.transfer_is_obsolete(id, state, msg),
        }
    }

    /// Returns whether a confirmation of a sync is of a past term, or says no more than is `known`.
    fn adds_nothing(&self, state: &replica::State<S>, sync: &Durable, known: u64) -> bool {
        let Durable { term, index } = *sync;
        self.is_past_term(state, &term) && self.keeps(Rule::DurableOfTerm)
            || term == state.progress.term && index <= known && self.keeps(Rule::Terms)
    }

    /// Returns whether a later epoch or term has superseded `term`.
    fn is_past_term(&self, state: &replica::State<S>, term: &Term) -> bool {
        term.epoch < state.view.epoch && self.keeps(Rule::EpochCheck)
            || term.epoch == state.view.epoch && self.is_over(state, term)
    }

    /// Returns whether a coordinator's message can never affect this replica.
    fn view_is_obsolete(
        &self,
        state: &replica::State<S>,
        src: Id,
        msg: &coordinator::MsgOf<View>,
    ) -> bool {
        match msg {
            coordinator::Msg::Install(Install { view }) => view.epoch <= state.view.epoch,
            coordinator::Msg::Lease(coordinator::msg::Lease { boot, n }) => {
                let (grant, newest) = ((*boot, *n), (state.lease.boot, state.lease.n));
                self.keeps(Rule::BootCheck)
                    && grant <= newest
                    && (*boot < state.lease.boot || !state.lease.awaits(src, *n))
            }
            _ => false,
        }
    }

    /// Returns whether a message of a state transfer is obsolete. An ended transfer never resumes,
    /// and cursors and indexes only advance.
    fn transfer_is_obsolete(&self, id: Id, state: &replica::State<S>, msg: &Message) -> bool {
        if !TRANSFERS.iter().all(|rule| self.keeps(*rule)) {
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
            Message::Fetch(Fetch { since, .. }) | Message::ReadAhead(Fetch { since, .. }) => {
                // If the tail monitors its learner, even a late `Fetch` has an effect: it resets
                // the tail's silence timer.
                is_past(*since)
                    || is_transfer_source(*since)
                        && state.has_handed_over(id)
                        && self.timeouts.unheard.is_none()
            }
            Message::Caught(Caught { since, upto, .. }) => {
                is_past(*since)
                    || is_transfer_source(*since) && upto.saturating_add(1) < state.retained
            }
            Message::Rows(Rows { since, after, .. }) => {
                is_past(*since)
                    || learns.is_some_and(|(this, place)| {
                        this == *since
                            && *place > Cursor::After(after.clone())
                            && *place != Cursor::Resuming
                    })
            }
            Message::Changes(Changes { since, from, .. }) => {
                is_past(*since)
                    || learns.is_some_and(|(this, place)| {
                        this == *since
                            && *place > Cursor::After(None)
                            && *place != Cursor::Resuming
                            && *from <= state.committed
                    })
            }
            Message::Resume(Resume { since, .. }) => {
                is_past(*since)
                    || is_transfer_source(*since)
                        && state.has_handed_over(id)
                        && self.timeouts.unheard.is_none()
            }
            Message::Resumed(Resumed { since, .. }) => {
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
    fn is_obsolete(&self, state: &gateway::State<S>, msg: &Message) -> bool {
        if !self.keeps(Rule::IncarnationGrows) {
            return false;
        }
        match msg {
            Message::Invoke(Invoke { id, .. }) => state.has_come_to(id),
            Message::Reply(Reply { id, .. }) => state.has_come_to(id) && !state.is_pending(id),
            Message::Redirect(Redirect { view })
            | Message::Views(coordinator::Msg::Install(Install { view })) => {
                view.epoch <= state.view.epoch
            }
            // Not for gateways.
            _ => false,
        }
    }
}

impl Script {
    fn is_obsolete(&self, state: &ScriptState, msg: &Message) -> bool {
        match msg {
            Message::Return(Return { id, .. }) => !self.is_waiting_for(state, id),
            Message::Scanned(Scanned { ticket, .. }) => self.awaits(state, *ticket).is_none(),
            Message::Opened(Opened { incarnation }) => *incarnation <= state.incarnation,
            // Not addressed to scripted clients.
            _ => false,
        }
    }
}
