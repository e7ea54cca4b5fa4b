//! The handler that takes an event, for each kind of actor of a chain or a ring.

use crate::refinement::{Call, Event};
use crate::source::{Handler, identifier};
use chainring_model::chain::encoding::{self, Message};
use chainring_model::chain::{self, ChainActor, ChainState};
use chainring_model::mechanism::Mechanisms;
use chainring_model::ring::{self, RingActor, RingState};
use chainring_model::store::Store;
use stateright::actor::Actor;
use std::fmt::Debug;

/// The functions that get a start, a message and a timer.
const ENTRIES: [&str; 3] = ["on_start", "on_msg", "on_timeout"];

pub(super) fn of_chain<S, M>(call: &Call<'_, ChainActor<S, M>>) -> Handler
where
    S: Store<chain::Key, chain::Row>,
    M: Mechanisms,
{
    let mut handler = match call.actor {
        ChainActor::Replica(_) => of_module("chain/replica", ENTRIES, call),
        ChainActor::Gateway(_) => of_module("chain/gateway", ENTRIES, call),
        ChainActor::Script(_) => of_module("chain/script", ENTRIES, call),
        ChainActor::Coordinator(_) => of_coordinator(call),
    };
    if let (Event::Deliver(src, msg), ChainState::Replica(state)) = (&call.event, call.before) {
        let route = encoding::route(*src, call.id, &state.view);
        handler.variant = Some(variant(&Message::decode((*msg).clone(), route)));
    }
    handler
}

pub(super) fn of_ring<S, M>(call: &Call<'_, RingActor<S, M>>) -> Option<Handler>
where
    S: Store<ring::Key, ring::Row>,
    M: Mechanisms,
{
    let is_of_views = matches!(call.event, Event::Deliver(_, ring::Msg::Views(_)));
    let entries = if is_of_views { ["on_views"; 3] } else { ENTRIES };
    Some(match (call.actor, &call.event, call.before) {
        (RingActor::Node(node), Event::Deliver(_, msg), RingState::Node(state))
            if node.other_epoch(state, msg).is_some() =>
        {
            Handler { module: "ring/node", function: "on_other_epoch", variant: None }
        }
        (RingActor::Node(_), ..) => of_module("ring/node", entries, call),
        (RingActor::Gateway(_), ..) => of_module("ring/gateway", entries, call),
        (RingActor::Script(_), ..) => of_module("ring/script", ENTRIES, call),
        (RingActor::Oracle(_), ..) => of_module("ring/oracle", ENTRIES, call),
        (RingActor::Coordinator(_), ..) => of_coordinator(call),
        (RingActor::Member(_), ..) => return None, // it has no specification
    })
}

pub(super) fn of_coordinator<A: Actor>(call: &Call<'_, A>) -> Handler {
    of_module("coordinator", ["start", "receive", "timeout"], call)
}

fn of_module<A: Actor>(
    module: &'static str,
    [start, receive, timeout]: [&'static str; 3],
    call: &Call<'_, A>,
) -> Handler {
    let (function, variant) = match call.event {
        Event::Start(_) => (start, None),
        Event::Deliver(_, msg) => (receive, Some(variant(msg))),
        Event::Timeout(timer) => (timeout, Some(variant(timer))),
    };
    Handler { module, function, variant }
}

/// Returns the name of a message's or a timer's variant, inside any `Views`.
fn variant(event: &dyn Debug) -> String {
    identifier(format!("{event:?}").trim_start_matches("Views(")).to_string()
}
