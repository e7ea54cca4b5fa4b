//! Lets the ring's properties and reductions read a system: of a search, a walk or a simulation.

use super::{NodeActor, ProofStore, StoredNode};
use crate::checker::intern::{Interned, QuickMap};
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, Internable, System};
use crate::history::{History, Recorder};
use chainring_model::kv::{Key, OpId};
use chainring_model::prune::Prune;
use chainring_model::ring::msg::Accept;
use chainring_model::ring::{ActorState, Message, Pending, Timer};
use stateright::Model;
use stateright::actor::{Envelope, Id};
use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;

/// Read access to a system of a ring's actors.
pub(crate) trait Access {
    /// Returns the history of client operations and view changes.
    fn history(&self) -> &History;

    /// Returns each actor's in-memory state, by id.
    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>>;

    /// Returns each actor's saved store, by id.
    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the messages in flight.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>>;

    /// Returns the proposals in flight, also those in groups.
    fn proposals(&self) -> impl Iterator<Item = &Accept> {
        self.messages().flat_map(|envelope| envelope.msg.proposals())
    }

    /// Returns each node's decoded store, by id.
    fn nodes(&self) -> Vec<Rc<StoredNode>>;
}

/// An actor of a ring's model: that of the built-in models, or the released one.
pub(crate) trait AnyActor:
    Prune<Timer = Timer, Storage = ProofStore> + Internable + Clone + Send + Sync
{
    /// Returns the actor's role, with its settings.
    fn role(&self) -> Cow<'_, NodeActor>;

    /// Returns the replica that a gateway asks first for the promises of a group.
    fn asks_first(&self) -> Option<Id>;

    /// Returns whether the actor has no operations of a client left.
    fn is_finished(&self, state: &Self::State) -> bool;

    /// Returns the state of the actor's role.
    fn state(state: &Self::State) -> &ActorState<ProofStore>;

    /// Returns a copy of `state` in which the role has the state `role`.
    fn with_state(state: &Self::State, role: ActorState<ProofStore>) -> Self::State;

    /// Returns a message as a node's actor has it.
    fn message(msg: &Self::Msg) -> &Message;

    /// Does the opposite of [`message`](Self::message).
    fn wrap(msg: Message) -> Self::Msg;
}

/// A model of a ring.
pub(crate) trait AnyModel: Model<State = StateOf<Self::Actor>> {
    type Actor: AnyActor;

    /// Returns the actors, by id.
    fn all_actors(&self) -> &[Self::Actor];

    /// Returns the stores that the actors start from, by id.
    fn first_stores(&self) -> &[Option<ProofStore>];
}

impl<A: AnyActor> AnyModel for Checked<A, History>
where
    History: Recorder<A::Msg>,
{
    type Actor = A;

    fn all_actors(&self) -> &[A] {
        self.actors()
    }

    fn first_stores(&self) -> &[Option<ProofStore>] {
        self.stores()
    }
}

/// A state of a ring's model.
pub(crate) type StateOf<A> = CheckedState<A, History>;

/// A system of a ring's actors.
pub(crate) type SystemOf<A> = System<A, History>;

impl<A: AnyActor> Access for SystemOf<A> {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        self.actor_states.iter().map(|state| A::state(state))
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.actor_storages.iter().map(|store| store.as_deref())
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        let sent = self.network.iter_deliverable();
        sent.map(|Envelope { src, dst, msg }| Envelope { src, dst, msg: A::message(msg) })
    }

    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        decode_nodes(&self.actor_storages)
    }
}

/// Returns the state of one actor's role.
pub(crate) fn state_of<A: AnyActor>(system: &SystemOf<A>, id: Id) -> &ActorState<ProofStore> {
    A::state(&system.actor_states[usize::from(id)])
}

/// Returns each node's decoded store, by id. Cached, since few distinct stores occur.
fn decode_nodes(stores: &[Option<Interned<ProofStore>>]) -> Vec<Rc<StoredNode>> {
    /// Maximum number of cache entries per thread.
    const MAX_CACHED: usize = 1 << 16;
    type Cache = QuickMap<(Id, Interned<ProofStore>), Option<Rc<StoredNode>>>;
    thread_local! {
        static CACHE: RefCell<Cache> = RefCell::default();
    }
    CACHE.with_borrow_mut(|known| {
        if known.len() > MAX_CACHED {
            known.clear();
        }
        let nodes = stores.iter().enumerate().filter_map(|(id, store)| {
            let (id, store) = (Id::from(id), (*store)?);
            let node = known.entry((id, store));
            node.or_insert_with(|| StoredNode::of(id, &store).map(Rc::new)).clone()
        });
        nodes.collect()
    })
}

/// Returns whether every client has finished.
pub(crate) fn finished<W: AnyModel>(model: &W, state: &W::State) -> bool {
    let mut actors = model.all_actors().iter().zip(&state.system.actor_states);
    actors.all(|(actor, state)| actor.is_finished(state))
}

/// Returns the keys in each client's last key listing, and whether their replicas agreed.
pub(crate) fn found(system: &impl Access) -> impl Iterator<Item = &(Key, bool)> {
    let found = system.states().filter_map(|state| match state {
        ActorState::Script(script) => script.found.as_ref(),
        _ => None,
    });
    found.flat_map(|(_, found)| found)
}

/// Returns every pending operation with its id.
pub(crate) fn pending(system: &impl Access) -> impl Iterator<Item = (OpId, &Pending)> {
    let gateways = system.states().enumerate().filter_map(|(id, state)| match state {
        ActorState::Gateway(gateway) => Some((Id::from(id), gateway)),
        _ => None,
    });
    gateways.flat_map(|(gateway, state)| {
        state.lanes.iter().filter_map(move |(lane, known)| {
            let id = OpId { gateway, incarnation: state.incarnation, lane: *lane, seq: known.seq };
            known.pending.as_ref().map(|pending| (id, pending))
        })
    })
}
