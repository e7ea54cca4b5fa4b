//! The models of a ring's released actor, which [`Setup::model`] builds.
//!
//! They have the properties and the reductions of the built-in models. Those read the states and
//! the messages of a node's actor, so this module converts them.

use super::conversions::{Conversions, converted};
use crate::checker::intern::Interned;
use crate::checker::liveness::Fair;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::{self, CheckedState};
use crate::history::History;
use crate::refinement;
use crate::ring::Setup;
use crate::ring::actor::NodeActor;
use crate::ring::invariants::of_any_ring;
use crate::ring::model::Cast;
use crate::ring::world::access::{self, Access, AnyActor};
use crate::ring::world::{ProofStore, StoredNode};
use chainring_model::Without;
use chainring_model::kv::{Key as ClientKey, OpId};
use chainring_model::ring::msg::Accept;
use chainring_model::ring::{ActorState, Message, Msg, Pending, RingActor, RingState, Timer};
use stateright::Property;
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;

/// The released actor of a ring with an in-memory store, whose protocol mechanisms can be disabled
/// for mutation testing.
pub type ProofActor = RingActor<ProofStore, Without>;

/// A system of ring actors.
pub type System = state::System<ProofActor, History>;

/// A model of a ring.
pub type RingModel = Checked<ProofActor, History>;

/// A state of a ring model.
pub type State = CheckedState<ProofActor, History>;

/// An action of a ring model.
pub type Action = ActorModelAction<Interned<Msg>, Timer, ()>;

/// Read access to a [`System`].
pub trait SystemAccess {
    /// Returns the history of client operations and view changes.
    fn history(&self) -> &History;

    /// Returns each actor's in-memory state, by id.
    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>>;

    /// Returns each actor's saved store, by id.
    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the messages in flight.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>>;

    /// Returns the proposals in flight.
    fn proposals(&self) -> impl Iterator<Item = &Accept> {
        self.messages().filter_map(|envelope| match envelope.msg {
            Msg::Accept(accept) => Some(accept),
            _ => None,
        })
    }

    /// Returns each node's decoded store, by id.
    fn nodes(&self) -> Vec<Rc<StoredNode>>;
}

/// Returns each node's decoded store, by id. Cached, since few distinct stores occur.
pub fn nodes(system: &System) -> Vec<Rc<StoredNode>> {
    Access::nodes(system)
}

/// Returns whether every client script has finished.
pub fn finished(model: &RingModel, state: &State) -> bool {
    access::finished(model, state)
}

/// Returns the messages in flight.
pub fn messages(system: &System) -> impl Iterator<Item = Envelope<&Msg>> {
    system.network.iter_deliverable()
}

/// Returns the keys in each client's last key listing. The flag says whether the key's replicas
/// agreed that it exists.
pub fn found(system: &System) -> impl Iterator<Item = &(ClientKey, bool)> {
    access::found(system)
}

/// Returns every pending operation with its id.
pub fn pending(system: &System) -> impl Iterator<Item = (OpId, &Pending)> {
    access::pending(system)
}

/// Returns the properties of a ring whose registers record their last `recent` operations. Panics
/// unless `recent` is a value that models use: 1, 2, 3 or 8.
pub fn of_ring(recent: usize) -> Vec<Property<RingModel>> {
    of_any_ring(recent)
}

impl Setup {
    /// Builds the model for this configuration, with its properties. It runs the released actor,
    /// which knows no groups. The models of the [catalogue](crate::catalogue) run that of a node.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> RingModel {
        let actors = self.actors(mechanisms);
        let mapping = refinement::ring::map;
        self.config().build(Cast { actors, mechanisms, mapping }, pruning)
    }

    /// Builds the liveness model of the released actor, with its fairness assumptions and
    /// properties.
    pub fn fair(&self, mechanisms: Without) -> (RingModel, Fair<ProofActor, History>) {
        self.config().with_fairness(self.model(mechanisms, Pruning::Senders))
    }

    /// Builds the released actors, which know no groups, and their initial stores.
    pub fn actors(&self, mechanisms: Without) -> Vec<(ProofActor, Option<ProofStore>)> {
        let roles = self.config().roles(mechanisms).into_iter();
        roles.map(|(actor, store)| (actor.into(), store)).collect()
    }

    /// Returns the system under every permutation of its symmetric nodes.
    pub fn images(&self, model: &RingModel, system: &System) -> Vec<System> {
        self.config().images_of(model.actors(), system)
    }
}

impl SystemAccess for System {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>> {
        self.actor_states.iter().map(|state| &**state)
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        Access::stores(self)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>> {
        messages(self)
    }

    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        nodes(self)
    }
}

impl AnyActor for ProofActor {
    fn role(&self) -> Cow<'_, NodeActor> {
        Cow::Owned(self.clone().into())
    }

    fn asks_first(&self) -> Option<Id> {
        None
    }

    fn is_finished(&self, state: &Self::State) -> bool {
        match (self, state) {
            (ProofActor::Script(script), RingState::Script(state)) => script.is_finished(state),
            _ => true,
        }
    }

    fn state(state: &Self::State) -> &ActorState<ProofStore> {
        thread_local! {
            static KNOWN: Conversions<RingState<ProofStore>, ActorState<ProofStore>> =
                RefCell::default();
        }
        KNOWN.with(|known| converted(state, known))
    }

    fn with_state(_: &Self::State, role: ActorState<ProofStore>) -> Self::State {
        role.into()
    }

    fn message(msg: &Msg) -> &Message {
        thread_local! {
            static KNOWN: Conversions<Msg, Message> = RefCell::default();
        }
        KNOWN.with(|known| converted(msg, known))
    }

    fn wrap(msg: Message) -> Msg {
        msg.try_into().expect("a model without groups has only released messages")
    }
}
