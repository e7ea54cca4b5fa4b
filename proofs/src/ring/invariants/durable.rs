//! Persist, then send (etcd-io/raft, `doc.go`; Lamport, "Paxos Made Simple", section 2.5: acceptors
//! answer from stable storage).

use crate::checker::intern::Interned;
use crate::checker::memo::Memo;
use crate::claim::Claim;
use crate::ring::world::access::{AnyActor, AnyModel};
use crate::ring::world::{Access, ProofStore, StoredNode, decided};
use chainring_model::ring::ActorState;
use stateright::Property;
use stateright::actor::Id;
use std::rc::Rc;

/// Checks that the memory of each fully synced actor matches its disk.
pub fn durable<W: AnyModel>() -> Property<W> {
    Claim::Durable.always(|_, state: &W::State| {
        let system = &state.system;
        let ids = (0..).map(Id::from);
        let actors = ids.zip(system.actor_states.iter().zip(&system.actor_storages));
        let mut whole = actors.filter(|(id, _)| !state.is_mid_step(*id));
        whole.all(|(id, (actor, saved))| {
            let judge = || {
                let held = saved.and_then(|saved| StoredNode::of(id, &saved));
                is_saved(W::Actor::state(actor), saved.as_deref(), held.as_ref())
            };
            let key = (id, Interned::address(*actor), *saved);
            system.disks.newest(id).is_some() || *IS_SAVED.get(key, judge)
        })
    })
}

/// The verdicts, by an actor's id, the address of its state, and its disk.
static IS_SAVED: Memo<(Id, usize, Option<Interned<ProofStore>>), bool> = Memo::new();

/// Returns whether each running actor's store equals the version that it saved, and the fields it
/// caches in memory match the store. Skips actors that are partway through a step.
pub fn is_durable(system: &impl Access, is_mid_step: impl Fn(Id) -> bool) -> bool {
    let nodes = system.nodes();
    let actors = system.states().zip(system.stores()).enumerate();
    let mut whole = actors.filter(|(id, _)| !is_mid_step(Id::from(*id)));
    whole.all(|(id, (actor, saved))| {
        let held = nodes.iter().find(|held| usize::from(held.id) == id);
        is_saved(actor, saved, held.map(Rc::as_ref))
    })
}

/// Returns whether one actor's memory matches `saved`. For a node, `held` is that store decoded.
fn is_saved(
    actor: &ActorState<ProofStore>,
    saved: Option<&ProofStore>,
    held: Option<&StoredNode>,
) -> bool {
    match actor {
        ActorState::Stopped | ActorState::Script(_) | ActorState::Oracle(_) => true,
        ActorState::Member(member) => saved == Some(&member.store.0),
        ActorState::Gateway(gateway) => saved == Some(&gateway.store),
        ActorState::Coordinator(coordinator) => {
            saved.is_some_and(|saved| *saved == coordinator.store.0)
                && saved.and_then(decided) == Some(&coordinator.decided)
        }
        ActorState::Node(node) => {
            let Some(held) = held else { return false };
            saved == Some(&node.store)
                && held.view == node.view
                && held.floors == node.floors
                && held.fetching != node.transfers.is_empty()
        }
        _ => false, // a new role has to say what it saves
    }
}
