//! Read access to a system of a chain's released actors, for properties.

pub use crate::chain::access::{
    ChainCoordinatorState, FIRST_EPOCH, Member, ProofStore, TransferPair, chain, coordinators,
    decided, finished, holds, installed, member, members, newest, teachings, views,
};

use super::chain_actors::{real_message, real_state};
use crate::chain::access;
use crate::checker::intern::Interned;
use crate::checker::model::Checked;
use crate::checker::state::{self as system, CheckedState};
use crate::history::History;
use chainring_model::Without;
use chainring_model::chain::{ActorState, ChainActor, ChainState, Message, Msg, ReplicaState};
use stateright::Model;
use stateright::actor::{Envelope, Id};
use std::borrow::Cow;

// Aliases kept for backward compatibility.
pub use self::{
    ChainCoordinatorState as CouncilState, SystemAccess as Sight, TransferPair as Teaching,
};

/// The released actor of a chain with an in-memory store, whose protocol mechanisms can be disabled
/// for mutation testing.
pub type ProofActor = ChainActor<ProofStore, Without>;

/// A system of chain actors.
pub type System = system::System<ProofActor, History>;

/// A model of a chain.
pub type ChainModel = Checked<ProofActor, History>;

/// A model whose state is a system of chain actors. The invariants apply to any such model.
pub trait World: Model {
    /// The part of the state that properties inspect.
    type System: SystemAccess;

    /// Returns the system within a state.
    fn system(state: &Self::State) -> &Self::System;

    /// Returns the actors, by id.
    fn actors(&self) -> &[ProofActor];

    /// Returns how many crashes there were.
    fn crashes(state: &Self::State) -> u8;

    /// Returns whether the actor has performed only some of a step's output commands, so that its
    /// in-memory store may be ahead of what it has saved.
    fn is_mid_step(state: &Self::State, id: Id) -> bool;
}

/// Read access to a system of chain actors, for properties.
pub trait SystemAccess {
    /// Returns the history of client operations and view changes.
    fn history(&self) -> &History;

    /// Returns each actor's in-memory state, by id.
    fn states(&self) -> impl Iterator<Item = &ChainState<ProofStore>>;

    /// Returns each actor's synced store, by id.
    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the store that each actor last saved, synced or not, by id.
    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the system if its parts are interned, which allows memoization.
    fn interned(&self) -> Option<&System> {
        None
    }

    /// Returns the messages in flight.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>>;

    /// Returns whether any actor is down.
    fn is_anyone_down(&self) -> bool;
}

impl SystemAccess for System {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &ChainState<ProofStore>> {
        self.actor_states.iter().map(|state| &**state)
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.actor_storages.iter().map(|store| store.as_deref())
    }

    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        let ids = (0..self.actor_storages.len()).map(Id::from);
        ids.map(|id| self.newest_storage(id).map(Interned::get))
    }

    fn interned(&self) -> Option<&System> {
        Some(self)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>> {
        self.network.iter_deliverable()
    }

    fn is_anyone_down(&self) -> bool {
        self.crashed.contains(&true)
    }
}

impl World for ChainModel {
    type System = System;

    fn system(state: &CheckedState<ProofActor, History>) -> &System {
        &state.system
    }

    fn actors(&self) -> &[ProofActor] {
        Checked::actors(self)
    }

    fn crashes(state: &Self::State) -> u8 {
        state.crashes
    }

    fn is_mid_step(state: &Self::State, id: Id) -> bool {
        state.is_mid_step(id)
    }
}

/// Returns a replica's in-memory state, if it is running.
pub fn believed(system: &impl SystemAccess, id: Id) -> Option<&ReplicaState<ProofStore>> {
    match system.states().nth(usize::from(id))? {
        ChainState::Replica(state) => Some(state),
        _ => None,
    }
}

/// Returns the id and state of each running replica.
pub fn replicas(
    system: &impl SystemAccess,
) -> impl Iterator<Item = (Id, &ReplicaState<ProofStore>)> {
    system.states().enumerate().filter_map(|(id, state)| match state {
        ChainState::Replica(state) => Some((Id::from(id), state)),
        _ => None,
    })
}

/// Returns the messages in flight.
pub fn messages(system: &impl SystemAccess) -> impl Iterator<Item = Envelope<&Msg>> {
    system.messages()
}

impl<W: World> access::World for W {
    type System = W::System;

    fn system(state: &W::State) -> &W::System {
        <W as World>::system(state)
    }

    fn actors(&self) -> Cow<'_, [access::ProofActor]> {
        World::actors(self).iter().cloned().map(Into::into).collect()
    }

    fn crashes(state: &W::State) -> u8 {
        <W as World>::crashes(state)
    }

    fn is_mid_step(state: &W::State, id: Id) -> bool {
        <W as World>::is_mid_step(state, id)
    }
}

impl<T: SystemAccess> access::SystemAccess for T {
    fn history(&self) -> &History {
        SystemAccess::history(self)
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        #[expect(clippy::redundant_closure, reason = "the closure shortens the static lifetime")]
        SystemAccess::states(self).map(|state| real_state(state))
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        SystemAccess::stores(self)
    }

    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        SystemAccess::newest_stores(self)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        let real = |sent: Envelope<&Msg>| Envelope {
            src: sent.src,
            dst: sent.dst,
            msg: real_message(sent),
        };
        SystemAccess::messages(self).map(real)
    }

    fn is_anyone_down(&self) -> bool {
        SystemAccess::is_anyone_down(self)
    }
}
