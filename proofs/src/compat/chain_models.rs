//! The models of a chain's released actor, which [`Setup::model`] builds.
//!
//! They have the properties and the reductions of the built-in models. Those read the states and
//! the messages of a node's actor, so this module converts them.

use super::chain_actors::{map, real_message, real_state};
use super::chain_world::{ChainModel, ProofActor, ProofStore, System};
use crate::chain::Setup;
use crate::chain::access::{self, Action, AnyActor};
use crate::chain::moment::ClusterSnapshot;
use crate::chain::reductions::{Senders, arrives_unseen, may_come_now};
use crate::checker::checked::ActionOf;
use crate::checker::intern::Interned;
use crate::checker::liveness::Fair;
use crate::checker::reduce::Pruning;
use crate::checker::state::{EnvelopeOf, opened};
use crate::history::History;
use crate::refinement::{Call, Steps, Verdict};
use chainring_model::Without;
use chainring_model::chain::{ActorState, ChainState, Key, Message, Msg, Row};
use chainring_model::machine::Machine;
use chainring_model::store::Store;
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::borrow::Cow;

// What is `#[inline]` here is compiled only for programs that call it, since no command does.
impl Setup {
    /// Builds the model for this configuration, with its properties. It runs the released actor,
    /// which reads no pages ahead. The models of the [catalogue](crate::catalogue) run that of a
    /// node.
    #[inline]
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> ChainModel {
        self.config().build(mechanisms, pruning)
    }

    /// Builds the liveness model of the released actor, with its fairness assumptions and
    /// properties.
    #[inline]
    pub fn fair(&self, mechanisms: Without) -> (ChainModel, Fair<ProofActor, History>) {
        self.config().build_fair(mechanisms)
    }

    /// Builds the released actors and their initial stores.
    pub fn actors(&self, mechanisms: Without) -> Vec<(ProofActor, Option<ProofStore>)> {
        self.config()
            .roles(mechanisms)
            .into_iter()
            .map(|(actor, store)| (actor.into(), store))
            .collect()
    }
}

impl AnyActor for ProofActor {
    fn state(state: &Self::State) -> &ActorState<ProofStore> {
        real_state(state)
    }

    fn message(sent: Envelope<&Msg>) -> &Message {
        real_message(sent)
    }

    fn action(action: &ActionOf<Self>) -> Cow<'_, Action> {
        let real =
            |src, dst, msg: &Msg| Interned::new(real_message(Envelope { src, dst, msg }).clone());
        Cow::Owned(match action.clone() {
            ActorModelAction::Deliver { src, dst, msg } => {
                ActorModelAction::Deliver { src, dst, msg: real(src, dst, &msg) }
            }
            ActorModelAction::Drop(Envelope { src, dst, msg }) => {
                ActorModelAction::Drop(Envelope { src, dst, msg: real(src, dst, &msg) })
            }
            ActorModelAction::Timeout(id, timer) => ActorModelAction::Timeout(id, timer),
            ActorModelAction::Crash(id) => ActorModelAction::Crash(id),
            ActorModelAction::Recover(id) => ActorModelAction::Recover(id),
            ActorModelAction::SelectRandom { actor, key, random } => {
                ActorModelAction::SelectRandom { actor, key, random }
            }
        })
    }

    fn wrap(msg: Message) -> Option<Msg> {
        msg.try_into().ok()
    }

    fn is_replica(&self) -> bool {
        matches!(self, ProofActor::Replica(_))
    }

    #[inline]
    fn map(call: &Call<'_, Self>, machine: Option<&dyn Machine>, steps: &mut Steps) -> Verdict {
        map(call, machine, steps)
    }
}

impl Senders {
    /// Computes the groups for a list of released actors.
    pub fn among(actors: &[ProofActor]) -> Self {
        Senders::of(&Vec::from_iter(actors.iter().cloned().map(access::ProofActor::from)))
    }
}

/// Returns the interchangeable senders of a message: all coordinators for a view announcement, and
/// all actors for a request, reply or redirect.
pub fn equivalent_senders(senders: Senders, msg: &Msg) -> Option<Interned<Vec<Id>>> {
    senders.equivalent(&msg.clone().into())
}

/// Returns whether no actor can observe when a message is delivered.
pub fn is_unseen(state: &ChainState<ProofStore>, envelope: &EnvelopeOf<ProofActor>) -> bool {
    arrives_unseen(real_state(state), envelope.dst, real_message(opened(envelope)))
}

/// Returns `false` for an action that can be postponed.
pub fn is_in_order(system: &System, action: &ActionOf<ProofActor>) -> bool {
    may_come_now(system, &ProofActor::action(action))
}

impl ClusterSnapshot {
    /// Works like [`add_actor`](Self::add_actor), with the state of a released actor.
    ///
    /// # Errors
    /// When the actor's store has too many rows to explore.
    pub fn believes<S: Store<Key, Row>>(
        &mut self,
        id: Id,
        state: &ChainState<S>,
        runs: bool,
    ) -> Result<(), String> {
        self.add_actor(id, state.clone().into(), runs)
    }

    /// Works like [`add_message`](Self::add_message), with a released message.
    pub fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        self.add_message(src, dst, real_message(Envelope { src, dst, msg: &msg }).clone());
    }
}
