//! The handler that takes an event, for each kind of actor of a chain or a ring.

use crate::refinement::{Call, Event};
use crate::source::{Handler, identifier};
use chainring_model::chain::{self, Message};
use chainring_model::internal::is_of_other_epoch;
use chainring_model::mechanism::Mechanisms;
use chainring_model::ring;
use chainring_model::store::Store;
use stateright::actor::Actor;
use std::fmt::Debug;

/// The functions that get a start, a message and a timer.
const ENTRIES: [&str; 3] = ["on_start", "on_msg", "on_timeout"];

pub(super) fn of_chain<S, M>(call: &Call<'_, chain::Actor<S, M>>) -> Handler
where
    S: Store<chain::Key, chain::Row>,
    M: Mechanisms,
{
    let module = "chain/replica";
    match (call.actor, &call.event) {
        (chain::Actor::Replica(_), Event::Deliver(_, Message::Request(request))) => {
            let function = match request.op.batch() {
                _ if !request.op.is_read() => "on_write",
                Some(_) => "on_read_batch",
                None => "on_read",
            };
            Handler { module, function, variant: None }
        }
        (chain::Actor::Replica(_), _) => of_module(module, ENTRIES, call),
        (chain::Actor::Gateway(_), _) => of_module("chain/gateway", ENTRIES, call),
        (chain::Actor::Script(_), _) => of_module("chain/script", ENTRIES, call),
        _ => of_coordinator(call),
    }
}

pub(super) fn of_ring<S, M>(call: &Call<'_, ring::Actor<S, M>>) -> Option<Handler>
where
    S: Store<ring::Key, ring::Row>,
    M: Mechanisms,
{
    let is_of_views = matches!(call.event, Event::Deliver(_, ring::Message::Views(_)));
    let entries = if is_of_views { ["on_views"; 3] } else { ENTRIES };
    Some(match (call.actor, &call.event) {
        (_, Event::Deliver(_, msg)) if is_of_other_epoch(call.actor, call.before, msg) => {
            Handler { module: "ring/node", function: "on_other_epoch", variant: None }
        }
        (ring::Actor::Node(_), ..) => of_module("ring/node", entries, call),
        (ring::Actor::Gateway(_), ..) => of_module("ring/gateway", entries, call),
        (ring::Actor::Script(_), ..) => of_module("ring/script", ENTRIES, call),
        (ring::Actor::Oracle(_), ..) => of_module("ring/oracle", ENTRIES, call),
        (ring::Actor::Coordinator(_), ..) => of_coordinator(call),
        _ => return None, // the failure detector has no specification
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
