//! The properties of a system with groups: the ring's own, and one about promises in memory.

use super::{Model, Searched};
use crate::checker::state::System;
use crate::checker::walk::{Invariant, Live};
use crate::claim::{Claim, LISTED_IS_CHOSEN};
use crate::history::History;
use crate::ring::actor::{Actor, State, singles};
use crate::ring::invariants::{
    are_pages_chosen, is_at_most_once, is_durable, is_held, is_one_lineage,
};
use crate::ring::setup::Setup;
use crate::ring::walk::{cached_nodes, invariants};
use crate::ring::world::{DEFAULT_RECENT, ProofStore, StoredNode, SystemAccess};
use chainring_model::extension::{Extension, Packet};
use chainring_model::ring::Memory;
use chainring_model::ring::{Msg, RingState};
use chainring_model::store::Store;
use stateright::Property;
use stateright::actor::{Actor as _, Command, Envelope, Id, Out};
use std::borrow::Cow;
use std::rc::Rc;

pub(crate) const ON_DISK: &str = "a promise that needs no sync reports only what its disk has";

/// A system as the ring's properties see it.
pub(crate) struct Unpacked<'a> {
    history: &'a History,
    states: Vec<&'a State>,
    disks: Vec<Option<&'a ProofStore>>,
    sent: Vec<Envelope<&'a Packet<Msg>>>,
    /// The proposals in groups. No property of the ring looks at the other messages in groups.
    accepts: Vec<Envelope<Msg>>,
}

impl<'a> Unpacked<'a> {
    fn new(
        history: &'a History,
        states: Vec<&'a State>,
        disks: Vec<Option<&'a ProofStore>>,
        sent: Vec<Envelope<&'a Packet<Msg>>>,
    ) -> Self {
        let groups =
            sent.iter().filter(|it| matches!(it.msg, Packet::Extension(Extension::AcceptKeys(_))));
        let accepts = groups.flat_map(|&Envelope { src, dst, msg }| {
            singles(msg).into_iter().map(move |msg| Envelope { src, dst, msg })
        });
        Unpacked { history, states, disks, accepts: accepts.collect(), sent }
    }

    pub fn of(system: &'a System<Actor, History>) -> Self {
        let states = system.actor_states.iter().map(|state| &**state).collect();
        let disks = system.actor_storages.iter().map(|store| store.as_deref()).collect();
        Self::new(&system.history, states, disks, system.network.iter_deliverable().collect())
    }

    fn of_walk(live: &'a Live<Actor>) -> Self {
        let disks = live.disks.iter().map(Option::as_ref).collect();
        Self::new(&live.history, live.states.iter().collect(), disks, live.messages().collect())
    }

    /// Tells whether each promise that has left at once would outlast a crash of its node, and
    /// reports no vote that the disk lacks. A promise is judged while its gateway waits for it.
    fn are_promises_on_disk(&self) -> bool {
        let nodes = self.nodes();
        self.sent.iter().all(|Envelope { src, dst, msg }| {
            let (Packet::Extension(Extension::PromiseKeys(answer)), RingState::Gateway(gateway)) =
                (msg, self.states[usize::from(*dst)].ring())
            else {
                return true;
            };
            let disk = self.disks[usize::from(*src)];
            let ceiling = Memory::ceiling_in(|key| disk?.get(key)).unwrap_or_default();
            let Some(node) = nodes.iter().find(|node| node.id == *src) else { return false };
            answer.promises.iter().all(|promise| {
                let Some(pending) = gateway.pending(&promise.id) else { return true };
                let stored = node.register(&pending.key);
                // A later view may have moved the key away, and a purge raises the floor.
                node.view.epoch > promise.ballot.epoch
                    || promise.ballot <= ceiling.max(stored.promised)
                        && promise.accepted <= stored.accepted.max(node.floors.ballot)
            })
        })
    }

    /// Returns the number of keys in the largest group of proposals in flight.
    pub fn widest_proposal(&self) -> usize {
        let width = |it: &Envelope<&Packet<Msg>>| match it.msg {
            Packet::Extension(Extension::AcceptKeys(accepts)) => accepts.len(),
            _ => 0,
        };
        self.sent.iter().map(width).max().unwrap_or(0)
    }
}

impl SystemAccess for Unpacked<'_> {
    fn history(&self) -> &History {
        self.history
    }

    fn states(&self) -> impl Iterator<Item = &RingState<ProofStore>> {
        self.states.iter().map(|state| state.ring())
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.disks.iter().copied()
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Msg>> {
        let released = self.sent.iter().filter_map(|&Envelope { src, dst, msg }| {
            Some(Envelope { src, dst, msg: msg.released()? })
        });
        let accepts = self.accepts.iter();
        released.chain(accepts.map(|it| Envelope { src: it.src, dst: it.dst, msg: &it.msg }))
    }

    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        cached_nodes(self.stores())
    }
}

/// Returns the invariants of a search, whose registers remember all operations.
pub(crate) fn of_search() -> [Property<Model>; 6] {
    [
        Claim::Linearizable.always(|_, it: &Searched| it.system.history.is_linearizable()),
        Claim::OneLineage
            .always(|_, it: &Searched| is_one_lineage(&Unpacked::of(&it.system), DEFAULT_RECENT)),
        Claim::Held.always(|_, it: &Searched| is_held(&Unpacked::of(&it.system), DEFAULT_RECENT)),
        Claim::AtMostOnce.always(|_, it: &Searched| is_at_most_once(&Unpacked::of(&it.system))),
        Claim::Durable.always(|_, it: &Searched| {
            is_durable(&Unpacked::of(&it.system), |id| it.system.disks.newest(id).is_some())
        }),
        Property::always(ON_DISK, |_, it: &Searched| {
            Unpacked::of(&it.system).are_promises_on_disk()
        }),
    ]
}

/// Returns the invariants of a walk: all that a walk of the released actors has, and [`ON_DISK`].
pub(crate) fn of_walk(setup: &Setup, actors: &[Actor]) -> Vec<Invariant<Actor>> {
    let recent = setup.recent;
    let of_ring = invariants::<Unpacked<'_>>(setup).into_iter().enumerate();
    let mut all = Vec::from_iter(of_ring.map(|(place, (name, _))| {
        let setup = setup.clone();
        let holds =
            move |live: &Live<Actor>| invariants(&setup)[place].1(&Unpacked::of_walk(live), recent);
        (name, Box::new(holds) as Box<dyn Fn(&Live<Actor>) -> bool>)
    }));
    let actors = actors.to_vec();
    let is_listed = move |live: &Live<Actor>| {
        are_pages_chosen(&Unpacked::of_walk(live), |id, scan| page(&actors, live, id, scan))
    };
    all.push((LISTED_IS_CHOSEN, Box::new(is_listed)));
    let is_saved =
        |live: &Live<Actor>| is_durable(&Unpacked::of_walk(live), |id| live.is_ahead_of_disk(id));
    all.push((Claim::Durable.name(), Box::new(is_saved)));
    all.push((ON_DISK, Box::new(|live| Unpacked::of_walk(live).are_promises_on_disk())));
    all
}

/// Returns a node's answer to a listing, unless that would wait for an earlier save.
fn page(actors: &[Actor], live: &Live<Actor>, id: Id, scan: Msg) -> Option<Msg> {
    let (index, mut out) = (usize::from(id), Out::new());
    let state =
        &mut Cow::Borrowed(Some(&live.states[index]).filter(|_| !live.is_ahead_of_disk(id))?);
    actors[index].on_msg(id, state, id, Packet::Released(scan), &mut out);
    out.into_iter().find_map(|command| match command {
        Command::Send(_, Packet::Released(page @ Msg::Scanned(_))) => Some(page),
        _ => None,
    })
}
