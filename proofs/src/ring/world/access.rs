//! Lets the ring's properties and reductions read a system of either type of actor.
//!
//! The built-in models run the actor of a node. `Setup::model` was released with the older
//! [`ProofActor`], and keeps the same properties and reductions.

use super::{ProofActor, ProofStore, StoredNode, SystemAccess};
use crate::checker::intern::{Interned, QuickMap};
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, Internable, System};
use crate::history::{History, Recorder};
use chainring_model::extension::Extension;
use chainring_model::kv::{Key, OpId};
use chainring_model::prune::Prune;
use chainring_model::ring::msg::Accept;
use chainring_model::ring::{Memory, Msg, Pending, RingState, Timer};
use stateright::Model;
use stateright::actor::{Envelope, Id};
use std::cell::RefCell;
use std::rc::Rc;

/// An actor of a ring's model.
pub(crate) trait AnyActor:
    Prune<Timer = Timer, Storage = ProofStore> + Internable + Clone + Send + Sync
{
    /// Returns the actor's role, with its settings.
    fn role(&self) -> &ProofActor;

    /// Returns the replica that a gateway asks first for the promises of a group.
    fn asks_first(&self) -> Option<Id>;

    /// Returns whether the actor has no operations of a client left.
    fn is_finished(&self, state: &Self::State) -> bool;

    /// Returns the state of the actor's role.
    fn state(state: &Self::State) -> &RingState<ProofStore>;

    /// Returns a copy of `state` in which the role has the state `role`.
    fn with_state(state: &Self::State, role: RingState<ProofStore>) -> Self::State;

    /// Returns a replica's promises in memory, if the actor can keep any.
    fn memory(state: &Self::State) -> Option<&Memory>;

    /// Returns the message, unless only a node's actor knows it.
    fn single(msg: &Self::Msg) -> Option<&Msg>;

    /// Returns the message, if only a node's actor knows it.
    fn extension(msg: &Self::Msg) -> Option<&Extension>;

    /// Converts a message that both types of actor know.
    fn wrap(msg: Msg) -> Self::Msg;

    /// Returns the proposals in a message.
    fn proposals(msg: &Self::Msg) -> &[Accept] {
        match (Self::single(msg), Self::extension(msg)) {
            (Some(Msg::Accept(accept)), _) => std::slice::from_ref(accept),
            (_, Some(Extension::AcceptKeys(accepts))) => accepts,
            _ => &[],
        }
    }

    /// Returns whether the message carries promises that need no sync.
    fn is_early_promise(msg: &Self::Msg) -> bool {
        matches!(Self::extension(msg), Some(Extension::PromiseKeys(it)) if it.is_synced)
    }
}

impl AnyActor for ProofActor {
    fn role(&self) -> &ProofActor {
        self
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

    fn state(state: &Self::State) -> &RingState<ProofStore> {
        state
    }

    fn with_state(_: &Self::State, role: RingState<ProofStore>) -> Self::State {
        role
    }

    fn memory(_: &Self::State) -> Option<&Memory> {
        None
    }

    fn single(msg: &Msg) -> Option<&Msg> {
        Some(msg)
    }

    fn extension(_: &Msg) -> Option<&Extension> {
        None
    }

    fn wrap(msg: Msg) -> Msg {
        msg
    }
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

impl<A: AnyActor> SystemAccess for SystemOf<A> {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>> {
        self.actor_states.iter().map(|state| A::state(state))
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.actor_storages.iter().map(|store| store.as_deref())
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>> {
        self.network.iter_deliverable().filter_map(single_in::<A>)
    }

    fn proposals(&self) -> impl Iterator<Item = &Accept> {
        self.network.iter_deliverable().flat_map(|envelope| A::proposals(envelope.msg))
    }

    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        decode_nodes(&self.actor_storages)
    }
}

/// Returns the envelope of a message that both types of actor know.
pub(crate) fn single_in<A: AnyActor>(envelope: Envelope<&A::Msg>) -> Option<Envelope<&Msg>> {
    let Envelope { src, dst, msg } = envelope;
    Some(Envelope { src, dst, msg: A::single(msg)? })
}

/// Returns the state of one actor's role.
pub(crate) fn state_of<A: AnyActor>(system: &SystemOf<A>, id: Id) -> &RingState<ProofStore> {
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
pub(crate) fn found(system: &impl SystemAccess) -> impl Iterator<Item = &(Key, bool)> {
    let found = system.states().filter_map(|state| match state {
        RingState::Script(script) => script.found.as_ref(),
        _ => None,
    });
    found.flat_map(|(_, found)| found)
}

/// Returns every pending operation with its id.
pub(crate) fn pending(system: &impl SystemAccess) -> impl Iterator<Item = (OpId, &Pending)> {
    let gateways = system.states().enumerate().filter_map(|(id, state)| match state {
        RingState::Gateway(gateway) => Some((Id::from(id), gateway)),
        _ => None,
    });
    gateways.flat_map(|(gateway, state)| {
        state.lanes.iter().filter_map(move |(lane, known)| {
            let id = OpId { gateway, incarnation: state.incarnation, lane: *lane, seq: known.seq };
            known.pending.as_ref().map(|pending| (id, pending))
        })
    })
}
