//! A coordinator votes only for a view that can win a majority.

use crate::chain::access::{SystemAccess, World};
use crate::claim::Claim;
use chainring_model::chain::{Actor, ActorState};
use chainring_model::coordinator::View as _;
use stateright::Property;

/// Checks that each accepted view keeps enough copies to satisfy a majority of coordinators. A vote
/// cannot be withdrawn within its epoch, so a vote for a view that all other coordinators reject
/// blocks decisions whenever its voter is needed for a majority. Assumes that at most one
/// coordinator is configured with fewer copies.
pub fn passable<W: World>() -> Property<W> {
    Claim::Passable.always(|world, state| {
        let actors = world.actors();
        let copies = || {
            actors.iter().filter_map(|actor| match actor {
                Actor::Coordinator(coordinator) => Some(coordinator.copies_bound()),
                _ => None,
            })
        };
        W::system(state).states().all(|state| {
            let ActorState::Coordinator(coordinator, _) = state else { return true };
            let Some((_, view)) = &coordinator.accepted else { return true };
            let votes = copies().filter(|copies| coordinator.decided.keeps(view, *copies)).count();
            votes * 2 > copies().count()
        })
    })
}
