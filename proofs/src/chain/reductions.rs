//! What a model of a chain need not tell apart, beside what each actor calls obsolete; and its
//! scope, which bounds it.
//!
//! [`reduce`](crate::checker::reduce) has the arguments and the tests, a section for each:
//! *equivalent senders*, *local messages* and *word of the disks*.

use super::setup::Setup;
use super::world::FIRST_EPOCH;
use super::world::{CouncilState, ProofActor, ProofStore, System, messages};
use crate::checker::checked::ActionOf;
use crate::checker::intern::Interned;
use crate::checker::state::EnvelopeOf;
use crate::coordinators;
use chainring_model::chain::encoding::is_synced;
use chainring_model::chain::msg::Durable;
use chainring_model::chain::{ChainActor, ChainState, Msg, Report, Timer, View};
use chainring_model::coordinator::{self, Msg::Install};
use stateright::actor::{ActorModelAction, Envelope, Id};

/// The actors of a chain whose messages may be the same to a receiver.
#[derive(Clone, Copy)]
pub struct Senders {
    coordinators: Interned<Vec<Id>>,
    all: Interned<Vec<Id>>,
}

impl Senders {
    /// Those of these actors.
    pub fn among(actors: &[ProofActor]) -> Self {
        let ids = |wanted: fn(&ProofActor) -> bool| {
            let ids = actors.iter().enumerate().filter(|(_, actor)| wanted(actor));
            Interned::new(ids.map(|(id, _)| Id::from(id)).collect())
        };
        Senders {
            coordinators: ids(|actor| matches!(actor, ChainActor::Coordinator(_))),
            all: ids(|_| true),
        }
    }
}

/// The actors from which a message is the same to its receiver, if it might be from others than its
/// sender: any coordinator that tells of a view; any actor with a request, an answer or a redirect.
pub fn equivalent_senders(senders: Senders, msg: &Msg) -> Option<Interned<Vec<Id>>> {
    match msg {
        Msg::Views(Install { .. }) => Some(senders.coordinators),
        Msg::Request(_) | Msg::Reply(_) | Msg::Redirect(_) => Some(senders.all),
        _ => None,
    }
}

/// Whether no actor can tell when a replica hears this. True for a `Durable` to a replica with a
/// successor: the replica only passes it on, and the network may delay that message, too.
pub fn is_unseen(state: &ChainState<ProofStore>, envelope: &EnvelopeOf<ProofActor>) -> bool {
    let Msg::Durable(Durable { term, .. }) = &*envelope.msg else { return false };
    let ChainState::Replica(state) = state else { return false };
    *term == state.progress.term && state.view.successor(envelope.dst).is_some()
}

/// Whether an action is taken now, and not later. A `Durable` that arrives before its `Update` does
/// nothing until the `Update` arrives, so it is delivered afterwards.
pub fn is_in_order(system: &System, action: &ActionOf<ProofActor>) -> bool {
    let ActorModelAction::Deliver { src, dst, msg } = action else { return true };
    let Msg::Durable(Durable { term, index }) = &**msg else { return true };
    let ChainState::Replica(state) = &*system.actor_states[usize::from(*dst)] else { return true };
    is_synced(*src, *dst, msg) || *term != state.progress.term || *index <= state.progress.said
}

impl Setup {
    /// Which messages arrive at once: those inside a process; and heartbeats and grants, where they
    /// are swift, and otherwise still of those that the first coordinator does not suspect.
    pub(super) fn is_local(&self, Envelope { src, dst, msg }: Envelope<&Msg>) -> bool {
        use coordinator::Msg::{Heartbeat, Lease};
        let is_slow =
            |replica: Id| !self.swift_leases && self.decoded().may_suspect(replica.into());
        match msg {
            Msg::Opened(_) | Msg::Invoke(_) | Msg::Return(_) => !self.slow_clients,
            Msg::Views(Heartbeat { .. }) => !is_slow(src),
            Msg::Views(Lease { .. }) => !is_slow(dst),
            _ => false,
        }
    }

    /// Which timers fire. What is left out, and why nothing is lost by that:
    ///
    /// - suspicions beyond the number of view changes, heartbeats beyond theirs, ballots beyond
    ///   those that a crash or impatience makes necessary, and reports beside an operator's word
    ///   that [most coordinators contradict](Self::is_contradicted): these bound the model;
    /// - in the last view, the handover of a tail in doubt that `min-copies` keeps: writes then
    ///   wait for one more view, so this belongs to the bound, too;
    /// - suspicions of all: a coordinator that hears no member waits for one to be heard;
    /// - suspicions and ballots of a coordinator whose own proposal is under way, unless it is
    ///   impatient: they would not change the proposal, and can come after it;
    /// - gateways do not ask for views, for no announcement is lost for good;
    /// - a lease lapses, and a grant ends, when an actor waits for that: earlier it would change
    ///   nothing but what a read delayed until then would show, too.
    pub(super) fn is_in_scope(
        &self,
        system: &System,
        action: &ActorModelAction<Interned<Msg>, Timer, ()>,
    ) -> bool {
        if !self.is_planned(system, action) {
            return false;
        }
        let state = |id: Id| &*system.actor_states[usize::from(id)];
        let (id, timer) = match action {
            ActorModelAction::Timeout(id, timer) => (id, timer),
            // There is no second announcement of a view in a model whose heartbeats are counted.
            ActorModelAction::Drop(envelope) => {
                return !matches!(
                    Interned::get(envelope.msg),
                    Msg::Views(coordinator::Msg::Install(_))
                );
            }
            ActorModelAction::Deliver { dst, msg, .. }
                if self.cut
                    && usize::from(*dst) < 2
                    && matches!(
                        Interned::get(*msg),
                        Msg::Update(_) | Msg::Ack(_) | Msg::Missing(_) | Msg::Unsure(_)
                    ) =>
            {
                return false;
            }
            ActorModelAction::Deliver { dst, msg, .. } => {
                return match (state(*dst), Interned::get(*msg)) {
                    (
                        ChainState::Coordinator(state),
                        Msg::Views(coordinator::Msg::Report(report)),
                    ) => {
                        let is_word = matches!(report, Report::BeginAnew { .. });
                        self.is_open(&state.decided) && (is_word || !self.is_contradicted())
                    }
                    (ChainState::Replica(tail), Msg::Caught(caught)) => {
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
            (Timer::Heartbeat, ChainState::Replica(state)) => state.lease.n <= self.heartbeats,
            (Timer::Follow, _) => false,
            (Timer::Lapse(_), _) => {
                self.all_coordinators().iter().any(|other| awaits_end(system, *other, *id))
            }
            (Timer::Views(timer), ChainState::Coordinator(state)) => match timer {
                coordinator::Timer::Suspect(member) => {
                    let mut chain = state.decided.chain.iter();
                    let remains = |id: &Id| id != member && !state.suspects.contains(id);
                    self.may_begin(state)
                        && self.may_suspect(place_of(*id, state), *member)
                        && (self.anew || chain.any(remains))
                }
                coordinator::Timer::Expire(member) => awaits_end(system, *id, *member),
                coordinator::Timer::GiveUp => false, // a ring's
                coordinator::Timer::Drive => {
                    let rounds = self.rounds_of(place_of(*id, state));
                    self.may_begin(state)
                        && state.promised.is_none_or(|promised| promised.round < rounds)
                }
            },
            _ => true,
        }
    }

    /// Whether another view may follow this one.
    fn is_open(&self, view: &View) -> bool {
        view.epoch < FIRST_EPOCH + self.views + self.skipped(view)
    }

    /// Whether a coordinator may suspect a member, or begin a ballot, as far as views and its own
    /// proposal go.
    fn may_begin(&self, state: &CouncilState) -> bool {
        self.is_open(&state.decided) && (self.impatient || state.proposal.is_none())
    }
}

/// How many coordinators are named before this one.
fn place_of(id: Id, state: &CouncilState) -> usize {
    state.decided.coordinators.iter().take_while(|other| **other != id).count()
}

/// Whether the coordinator would vote for a view without the member if its grants had ended.
pub(super) fn awaits_end(system: &System, coordinator: Id, member: Id) -> bool {
    let ChainState::Coordinator(state) = &*system.actor_states[usize::from(coordinator)] else {
        return false;
    };
    let to_it = messages(system).filter(|envelope| envelope.dst == coordinator);
    let asked = to_it.filter_map(|Envelope { msg, .. }| {
        let Msg::Views(coordinator::Msg::Accept(accept)) = msg else { return None };
        Some(&accept.view)
    });
    coordinators::world::awaits_end(state, member, asked)
}

/// The timers of a member's lease: of its heartbeats, and of coordinators' grants to it. See
/// [`clock`](crate::checker::clock).
pub(super) fn measured(id: Id, timer: &Timer) -> Option<Id> {
    match timer {
        Timer::Lapse(_) => Some(id),
        Timer::Views(coordinator::Timer::Expire(member)) => Some(*member),
        _ => None,
    }
}
