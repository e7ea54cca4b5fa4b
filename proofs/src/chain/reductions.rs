//! The chain's state-space reductions and bounds, in addition to dropping obsolete messages.
//!
//! [`reduce`](crate::checker::reduce) justifies them, in the sections *Equivalent senders*, *Local
//! messages* and *Sync notices*. The checker asserts only that senders are equivalent. The same
//! page names the default models that run without each of the other two.

use super::access::{Action, ChainCoordinatorState, FIRST_EPOCH, ProofActor, ProofStore};
use super::access::{SystemAccess, messages};
use super::config::Config;
use crate::checker::intern::Interned;
pub use crate::compat::chain_models::{equivalent_senders, is_in_order, is_unseen};
use crate::coordinators;
use chainring_model::chain::{Actor, ActorState, Message, Report, Timer, View};
use chainring_model::coordinator::{self, Msg::Install};
use stateright::actor::{ActorModelAction, Envelope, Id};

/// The groups of chain actors that can be interchangeable as senders.
#[derive(Clone, Copy)]
pub struct Senders {
    coordinators: Interned<Vec<Id>>,
    all: Interned<Vec<Id>>,
}

impl Senders {
    /// Computes the groups for a list of actors.
    pub(crate) fn of(actors: &[ProofActor]) -> Self {
        let ids = |wanted: fn(&ProofActor) -> bool| {
            let ids = actors.iter().enumerate().filter(|(_, actor)| wanted(actor));
            Interned::new(ids.map(|(id, _)| Id::from(id)).collect())
        };
        Senders {
            coordinators: ids(|actor| matches!(actor, Actor::Coordinator(_))),
            all: ids(|_| true),
        }
    }

    /// Returns the interchangeable senders of a message: all coordinators for a view announcement,
    /// and all actors for a request, reply or redirect.
    pub(crate) fn equivalent(self, msg: &Message) -> Option<Interned<Vec<Id>>> {
        match msg {
            Message::Views(Install { .. }) => Some(self.coordinators),
            Message::Request(_) | Message::Reply(_) | Message::Redirect(_) => Some(self.all),
            _ => None,
        }
    }
}

/// Returns whether no actor can observe when a message is delivered. True for the notice of a sync
/// to a replica with a successor: the replica only passes it on, and the network may delay that
/// message, too.
pub(crate) fn arrives_unseen(state: &ActorState<ProofStore>, dst: Id, msg: &Message) -> bool {
    let (Message::Durable(sync) | Message::Committed(sync) | Message::Synced(sync)) = msg else {
        return false;
    };
    let ActorState::Replica(state) = state else { return false };
    sync.term == state.progress.term && state.view.successor(dst).is_some()
}

/// Returns `false` for an action that can be postponed. A `Durable` that arrives before its
/// `Update` does nothing until the `Update` arrives, so it is delivered afterwards.
pub(crate) fn may_come_now(system: &impl SystemAccess, action: &Action) -> bool {
    let ActorModelAction::Deliver { dst, msg, .. } = action else { return true };
    let (Message::Durable(sync) | Message::Committed(sync)) = &**msg else { return true };
    let ActorState::Replica(state) = system.state(*dst) else { return true };
    sync.term != state.progress.term || sync.index <= state.progress.said
}

impl Config {
    /// Returns whether a message is delivered immediately. This holds for in-process messages,
    /// heartbeats and lease grants. If `swift_leases` is off, the heartbeats and grants of members
    /// that may be suspected can be delayed.
    pub(super) fn is_local(&self, Envelope { src, dst, msg }: Envelope<&Message>) -> bool {
        use coordinator::Msg::{Heartbeat, Lease};
        let is_slow = |replica: Id| !self.swift_leases && self.is_suspect(replica.into());
        match msg {
            Message::Opened(_) | Message::Invoke(_) | Message::Return(_) => !self.slow_clients,
            Message::Views(Heartbeat { .. }) => !is_slow(src),
            Message::Views(Lease { .. }) => !is_slow(dst),
            _ => false,
        }
    }

    /// Returns whether an action is within the model. The following are excluded:
    ///
    /// - suspicions and heartbeats beyond their limits, ballots beyond those that a crash or an
    ///   impatient proposer needs, and other reports while [a re-bootstrap is
    ///   disputed](Self::is_rebootstrap_disputed). These are the model's bounds;
    /// - in the last allowed view, a handover to the learner by a tail that cannot be removed
    ///   because of `min-copies` and is unsure of its commit index. Writes would then need one more
    ///   view, so this is a bound too;
    /// - suspecting every member, since the coordinator would only wait for one to respond;
    /// - suspicions and ballots while a coordinator's own proposal is pending, unless `impatient`
    ///   is set. They would not change the proposal, and can follow it;
    /// - gateways polling for views, since no announcement is lost permanently;
    /// - the expiry of a lease or grant that no actor waits for. It would have the same effect as
    ///   delaying a read.
    pub(super) fn is_in_scope(&self, system: &impl SystemAccess, action: &Action) -> bool {
        if !self.is_planned(system, action) {
            return false;
        }
        let state = |id: Id| system.state(id);
        let (id, timer) = match action {
            ActorModelAction::Timeout(id, timer) => (id, timer),
            // With bounded heartbeats a view is never announced again, so the announcement must not
            // be lost.
            ActorModelAction::Drop(envelope) => {
                return !matches!(
                    Interned::get(envelope.msg),
                    Message::Views(coordinator::Msg::Install(_))
                );
            }
            ActorModelAction::Deliver { dst, msg, .. }
                if self.cut
                    && usize::from(*dst) < 2
                    && matches!(
                        Interned::get(*msg),
                        Message::Update(_)
                            | Message::Ack(_)
                            | Message::Missing(_)
                            | Message::CommitQuery(_)
                    ) =>
            {
                return false;
            }
            ActorModelAction::Deliver { dst, msg, .. } => {
                return match (state(*dst), Interned::get(*msg)) {
                    (
                        ActorState::Coordinator(state, _),
                        Message::Views(coordinator::Msg::Report(report)),
                    ) => {
                        let is_word = matches!(report, Report::BeginAnew { .. });
                        self.is_open(&state.decided) && (is_word || !self.is_rebootstrap_disputed())
                    }
                    (ActorState::Replica(tail), Message::Caught(caught)) => {
                        let is_kept = (2..=self.copies).contains(&tail.view.chain.len());
                        let is_last = tail.view.learner.is_some() && !self.is_open(&tail.view);
                        let is_in_doubt = tail.committed < tail.doubt;
                        !(caught.done && is_kept && is_last && is_in_doubt)
                    }
                    _ => true,
                };
            }
            ActorModelAction::Crash(_)
            | ActorModelAction::Recover(_)
            | ActorModelAction::SelectRandom { .. } => return true,
        };
        match (timer, state(*id)) {
            (Timer::Heartbeat, ActorState::Replica(state)) => state.lease.n <= self.heartbeats,
            (Timer::Follow, _) => false,
            (Timer::Lapse(_), _) => {
                self.all_coordinators().iter().any(|other| awaits_end(system, *other, *id))
            }
            (Timer::Views(timer), ActorState::Coordinator(state, _)) => match timer {
                coordinator::Timer::Suspect(member) => {
                    let mut chain = state.decided.chain.iter();
                    let remains = |id: &Id| id != member && !state.suspects.contains(id);
                    self.may_begin(state)
                        && self.may_suspect(coordinator_index(*id, state), *member)
                        && (self.anew || chain.any(remains))
                }
                coordinator::Timer::Expire(member) => awaits_end(system, *id, *member),
                coordinator::Timer::GiveUp => false, // only rings set this timer
                coordinator::Timer::Drive => {
                    let rounds = self.rounds_of(coordinator_index(*id, state));
                    self.may_begin(state)
                        && state.promised.is_none_or(|promised| promised.round < rounds)
                }
            },
            _ => true,
        }
    }

    /// Returns whether the bounds allow another view after this one.
    fn is_open(&self, view: &View) -> bool {
        view.epoch < FIRST_EPOCH + self.views + self.skipped(view)
    }

    /// Returns whether a coordinator may suspect another member or start another ballot, given the
    /// limit on view changes and any proposal that it has pending.
    fn may_begin(&self, state: &ChainCoordinatorState) -> bool {
        self.is_open(&state.decided) && (self.impatient || state.proposal.is_none())
    }
}

/// Returns a coordinator's index in its decided view.
fn coordinator_index(id: Id, state: &ChainCoordinatorState) -> usize {
    state.decided.coordinators.iter().take_while(|other| **other != id).count()
}

/// Returns whether only an unexpired lease grant keeps the coordinator from voting to remove the
/// member.
pub(super) fn awaits_end(system: &impl SystemAccess, coordinator: Id, member: Id) -> bool {
    let ActorState::Coordinator(state, _) = system.state(coordinator) else {
        return false;
    };
    let to_it = messages(system).filter(|envelope| envelope.dst == coordinator);
    let asked = to_it.filter_map(|Envelope { msg, .. }| {
        let Message::Views(coordinator::Msg::Accept(accept)) = msg else { return None };
        Some(&accept.view)
    });
    coordinators::world::awaits_end(state, member, asked)
}

/// Returns the member whose lease or grant a timer measures. See [`clock`](crate::checker::clock).
pub(super) fn measured(id: Id, timer: &Timer) -> Option<Id> {
    match timer {
        Timer::Lapse(_) => Some(id),
        Timer::Views(coordinator::Timer::Expire(member)) => Some(*member),
        _ => None,
    }
}
