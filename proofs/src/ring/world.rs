//! What properties look at: a system of ring actors.

use crate::checker::intern::{Interned, QuickMap};
use crate::checker::model::Checked;
use crate::checker::state::{self, CheckedState};
use crate::history::History;
use chainring_model::Without;
use chainring_model::coordinator;
use chainring_model::kv::{Key as ClientKey, OpId};
use chainring_model::ring::{
    Floors, Key, Msg, Pending, Register, RingActor, RingState, Row, Timer, View,
};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The epoch that models begin in.
pub const EPOCH: u64 = 1;

/// How many operations registers remember where that is not what a model is about: all of them.
pub const PLENTY: usize = 8;

/// The store of proofs.
pub type ProofStore = MapStore<Key, Row>;

/// A ring actor as it is checked.
pub type ProofActor = RingActor<ProofStore, Without>;

/// A system of ring actors.
pub type System = state::System<ProofActor, History>;

/// A model of a ring.
pub type RingModel = Checked<ProofActor, History>;

/// A state of it.
pub type State = CheckedState<ProofActor, History>;

/// An action of it.
pub type Action = ActorModelAction<Interned<Msg>, Timer, ()>;

/// A system of ring actors, as properties look at it, whichever model interprets them.
pub trait Sight {
    /// What clients saw, and what happened to views.
    fn history(&self) -> &History;

    /// What each actor believes, by id.
    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>>;

    /// What each actor has saved, by id.
    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// The messages that are under way.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>>;

    /// What all nodes hold, by id.
    fn nodes(&self) -> Vec<Rc<Held>>;
}

impl Sight for System {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>> {
        self.actor_states.iter().map(|state| &**state)
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.actor_storages.iter().map(|store| store.as_deref())
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>> {
        self.network.iter_deliverable()
    }

    fn nodes(&self) -> Vec<Rc<Held>> {
        nodes(self)
    }
}

/// What a node holds durably, whether it is up or down.
#[derive(Clone, Debug, PartialEq)]
pub struct Held {
    /// Which actor it is.
    pub id: Id,
    /// The newest view that it installed.
    pub view: View,
    /// How what is missing reads there.
    pub floors: Floors,
    /// What it holds.
    pub registers: BTreeMap<ClientKey, Register>,
    /// Whether its view gives it something to fetch.
    pub is_newcomer: bool,
    /// Whether it has still to fetch.
    pub fetching: bool,
}

impl Held {
    /// What a node's saved store holds; `None` for other actors' stores.
    pub fn of(id: Id, store: &ProofStore) -> Option<Held> {
        let (Some(Row::View(view)), Some(Row::Floors(floors))) =
            (store.get(&Key::View), store.get(&Key::Floors))
        else {
            return None;
        };
        let is_newcomer = view.newcomers().contains(&id);
        let registers = BTreeMap::new();
        let mut held = Held { id, view, floors, registers, is_newcomer, fetching: false };
        for (key, row) in store.iter() {
            match (key, row) {
                (Key::Register(_, key), Row::Register(register)) => {
                    held.registers.insert(key.clone(), register.clone());
                }
                (Key::Transfer(_), _) => held.fetching = true,
                _ => {}
            }
        }
        Some(held)
    }

    /// What it holds of a key.
    pub fn register(&self, key: &ClientKey) -> Register {
        let register = self.registers.get(key).cloned();
        register.unwrap_or_else(|| Register::missing(&self.floors))
    }
}

/// All nodes, by id. Remembered by store: few different ones occur in a run.
pub fn nodes(system: &System) -> Vec<Rc<Held>> {
    /// Nodes that a thread remembers at the most.
    const REMEMBERED: usize = 1 << 16;
    type Known = QuickMap<(Id, Interned<ProofStore>), Option<Rc<Held>>>;
    thread_local! {
        static KNOWN: RefCell<Known> = RefCell::default();
    }
    KNOWN.with_borrow_mut(|known| {
        if known.len() > REMEMBERED {
            known.clear();
        }
        let stores = system.actor_storages.iter().enumerate();
        let nodes = stores.filter_map(|(id, store)| {
            let (id, store) = (Id::from(id), (*store)?);
            let node = known.entry((id, store));
            node.or_insert_with(|| Held::of(id, &store).map(Rc::new)).clone()
        });
        nodes.collect()
    })
}

/// The view that a node or a gateway has saved.
pub fn installed(store: &ProofStore) -> Option<&View> {
    match store.row(&Key::View) {
        Some(Row::View(view)) => Some(view),
        _ => None,
    }
}

/// The newest view that a coordinator knows to be decided.
pub fn decided(store: &ProofStore) -> Option<&View> {
    match store.row(&Key::Views(coordinator::Key::Decided)) {
        Some(Row::Views(coordinator::Row::Decided(view))) => Some(view),
        _ => None,
    }
}

/// Whether every script has done what it had to do.
pub fn finished(model: &RingModel, state: &State) -> bool {
    let states = &state.system.actor_states;
    model.actors().iter().zip(states).all(|(actor, state)| match (actor, &**state) {
        (RingActor::Script(script), RingState::Script(state)) => script.is_finished(state),
        _ => true,
    })
}

/// The messages that are under way.
pub fn messages(system: &System) -> impl Iterator<Item = Envelope<&Msg>> {
    system.network.iter_deliverable()
}

/// What clients that list keys have found last: each key, and whether its replicas agree that it is
/// there.
pub fn found(system: &System) -> impl Iterator<Item = &(ClientKey, bool)> {
    let found = system.actor_states.iter().filter_map(|state| match &**state {
        RingState::Script(script) => script.found.as_ref(),
        _ => None,
    });
    found.flat_map(|(_, found)| found)
}

/// Every operation that is under way, with its identity.
pub fn pending(system: &System) -> impl Iterator<Item = (OpId, &Pending)> {
    let gateways =
        system.actor_states.iter().enumerate().filter_map(|(id, state)| match &**state {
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
