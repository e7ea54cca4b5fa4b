//! Persist, then send: an actor acts only on state that it has saved.

use crate::chain::access::{ProofActor, ProofStore, SystemAccess, World, member};
use crate::checker::memo::Remembered;
use crate::checker::state::Mind;
use crate::claim::Claim;
use chainring_model::chain::{ActorState, Key, Row};
use chainring_model::coordinator;
use chainring_model::store::Store;
use stateright::Property;
use stateright::actor::Id;

/// Checks that a running actor's store equals the version that it last saved, synced or not, and
/// that the fields it caches in memory match the store.
pub fn durable<W: World>() -> Property<W> {
    Claim::Durable.always(|_, state| {
        let system = W::system(state);
        let is_whole = |id: Id| !W::is_mid_step(state, id);
        if let Some(system) = system.interned() {
            return system.minds().all(|mind| !is_whole(mind.0) || IS_DURABLE.of(mind));
        }
        let actors = system.states().zip(system.newest_stores()).enumerate();
        let mut actors = actors.map(|(id, actor)| (Id::from(id), actor));
        actors.all(|(id, (actor, saved))| !is_whole(id) || is_durable(id, actor, saved))
    })
}

static IS_DURABLE: Remembered<Mind<ProofActor>, bool> =
    Remembered::new(|(id, actor, saved)| is_durable(id, &actor, saved.as_deref()));

fn is_durable(id: Id, actor: &ActorState<ProofStore>, saved: Option<&ProofStore>) -> bool {
    match actor {
        ActorState::Gateway(gateway) => saved == Some(&gateway.store),
        ActorState::Coordinator(coordinator, _) => {
            let vote = coordinator.promised.map(|promised| {
                let accepted = coordinator.accepted.clone();
                Row::Views(coordinator::Row::Vote { promised, accepted })
            });
            let decided = Row::Views(coordinator::Row::Decided(coordinator.decided.clone()));
            let row = |key| saved.and_then(|saved| saved.get(&Key::Views(key)));
            saved == Some(&coordinator.store.0)
                && row(coordinator::Key::Vote) == vote
                && row(coordinator::Key::Decided) == Some(decided)
        }
        ActorState::Replica(replica) => {
            let Some(member) = saved.and_then(|saved| member(id, saved)) else { return false };
            let is_head = replica.view.head() == Some(member.id);
            saved == Some(&replica.store)
                && (is_head || member.term == replica.progress.term)
                && member.view == replica.view
                && member.committed == replica.committed
                && member.keys == replica.keys
                && member.transfer == replica.transfer
                && replica.window.iter().eq(member.log.iter().map(|(i, entry)| (*i, entry)))
        }
        _ => true,
    }
}
