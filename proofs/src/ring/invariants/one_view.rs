//! Lamport, "Paxos Made Simple" (2001): each instance chooses one value. Here an instance is an
//! epoch.

use crate::claim::Claim;
use crate::history::is_one_an_epoch;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use chainring_model::coordinator;
use chainring_model::ring::{ActorState, Message};
use stateright::Property;

/// Checks that each epoch has only one view that is decided, announced or installed.
pub fn one_view<W: AnyModel>() -> Property<W> {
    Claim::OneView.always(|_, state: &W::State| is_one_view(&state.system))
}

/// Returns whether all decided, installed and in-flight views of each epoch are equal.
pub fn is_one_view(system: &impl Access) -> bool {
    let views = system.states().filter_map(ActorState::view);
    let told = system.messages().filter_map(|envelope| match envelope.msg {
        Message::Views(coordinator::Msg::Install(coordinator::msg::Install { view })) => Some(view),
        _ => None,
    });
    system.history().decisions().are_unique() && is_one_an_epoch(views.chain(told))
}
