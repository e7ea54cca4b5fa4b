//! Lamport, "Paxos Made Simple", 2001: only a single value is chosen. Here the value is an epoch's
//! view.

use crate::chain::access::{SystemAccess, World, messages, views};
use crate::claim::Claim;
use crate::history::is_one_an_epoch;
use chainring_model::chain::Message;
use chainring_model::chain::msg::Redirect;
use chainring_model::coordinator;
use chainring_model::coordinator::msg::{Install, Prepare};
use stateright::Property;

/// Checks that each epoch has only one view that is decided, announced or installed.
pub fn one_view<W: World>() -> Property<W> {
    Claim::OneView.always(|_, state| {
        let system = W::system(state);
        let saved = views(system);
        let told = messages(system).filter_map(|envelope| match envelope.msg {
            Message::Redirect(Redirect { view })
            | Message::Views(
                coordinator::Msg::Install(Install { view })
                | coordinator::Msg::Prepare(Prepare { decided: view, .. }),
            ) => Some(view),
            _ => None,
        });
        system.history().decisions().are_unique() && is_one_an_epoch(saved.iter().chain(told))
    })
}
