//! A majority decides each view (Lamport, "Paxos Made Simple"), including one that abandons data.

use crate::chain::access::{World, views};
use crate::claim::Claim;
use stateright::Property;

/// Checks that no actor saves a view that re-bootstraps the chain. Applies to models in which an
/// operator declares the only member lost while a majority of coordinators still reach it.
pub fn nothing_given_up<W: World>() -> Property<W> {
    Claim::NothingGivenUp.always(|_, state| {
        let views = views(W::system(state));
        views.iter().all(|view| !view.is_begun_anew())
    })
}
