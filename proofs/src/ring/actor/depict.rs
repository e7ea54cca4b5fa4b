//! Draws a node's actor. A group appears with its own name, and with what its keys carry.

use super::{Actor, State, singles};
use crate::picture::{Depict, OperationEvent, Stage};
use crate::refinement::{Call, Event};
use crate::ring::world::ProofActor;
use crate::source::{Handler, identifier};
use chainring_model::encoding::{Route, print_decoded};
use chainring_model::extension::{Extension, Packet};
use chainring_model::ring::Msg;
use chainring_model::ring::group::PromiseKeys;
use stateright::actor::{Envelope, Id};

impl Depict for Actor {
    fn letter(&self) -> char {
        self.node.actor.letter()
    }

    fn is_client(&self) -> bool {
        self.node.actor.is_client()
    }

    fn marks(before: &State, after: &State) -> Vec<String> {
        ProofActor::marks(&before.grouping.ring, &after.grouping.ring)
    }

    fn operation(msg: &Packet<Msg>) -> Option<OperationEvent> {
        singles(msg).iter().find_map(ProofActor::operation)
    }

    fn print(msg: &Packet<Msg>, route: Route) -> String {
        match msg {
            Packet::Released(msg) => ProofActor::print(msg, route),
            Packet::Extension(Extension::PromiseKeys(answer)) => print_decoded(answer),
            Packet::Extension(msg) => print_decoded(msg),
        }
    }

    fn label(msg: &Packet<Msg>) -> Option<String> {
        match msg {
            Packet::Released(msg) => ProofActor::label(msg),
            Packet::Extension(Extension::PromiseKeys(answer)) => Some(label_promises(answer)),
            Packet::Extension(group) => {
                let labels = singles(msg).iter().map(ProofActor::label).collect::<Option<_>>();
                let labels: Vec<_> = labels.filter(|it: &Vec<String>| !it.is_empty())?;
                let details =
                    labels.iter().map(|label| label[identifier(label).len()..].to_string());
                let name = format!("{group:?}");
                Some(identifier(&name).to_string() + &Vec::from_iter(details).join(","))
            }
        }
    }

    fn route(src: Id, dst: Id, receiver: &State) -> Route {
        ProofActor::route(src, dst, &receiver.grouping.ring)
    }

    fn handler(call: &Call<'_, Self>) -> Option<Handler> {
        let event = match call.event {
            Event::Start(store) => Event::Start(store),
            Event::Deliver(src, Packet::Released(msg)) => Event::Deliver(src, msg),
            Event::Deliver(_, Packet::Extension(msg)) => return handler_of(msg),
            Event::Timeout(timer) => Event::Timeout(timer),
        };
        ProofActor::handler(&Call {
            actor: &call.actor.node.actor,
            id: call.id,
            event,
            before: &call.before.grouping.ring,
            after: &call.after.grouping.ring,
            out: &[],
        })
    }

    fn stages_of_message(Envelope { src, dst, msg }: Envelope<&Packet<Msg>>) -> Vec<Stage> {
        let stages = |msg| ProofActor::stages_of_message(Envelope { src, dst, msg });
        singles(msg).iter().flat_map(stages).collect()
    }

    fn stages_of_change(&self, id: Id, before: &State, after: &State) -> Vec<Stage> {
        self.node.actor.stages_of_change(id, &before.grouping.ring, &after.grouping.ring)
    }
}

fn label_promises(answer: &PromiseKeys) -> String {
    let promised = answer.promises.iter().map(|promise| match &promise.content {
        None => "as known".to_string(),
        Some(content) => match &content.value {
            None => "absent".to_string(),
            Some(value) => value.escape_ascii().to_string(),
        },
    });
    let delayed = answer.delayed.iter().map(|_| "after a sync".to_string());
    format!("PromiseKeys: {}", Vec::from_iter(promised.chain(delayed)).join(", "))
}

/// Returns the function that takes a message which only a node's actor knows.
fn handler_of(msg: &Extension) -> Option<Handler> {
    let (module, function) = match msg {
        Extension::InvokeKeys(_) => ("grouping/gateway", "on_invoke_keys"),
        Extension::PromiseKeys(_) => ("grouping/gateway", "on_promise_keys"),
        Extension::AcceptedKeys(_) => ("grouping/gateway", "on_accepted_keys"),
        Extension::PrepareKeys(_) => ("grouping/node", "on_prepare_keys"),
        Extension::AcceptKeys(_) => ("grouping/node", "on_accept_keys"),
        Extension::Synced => ("ring/node", "on_synced"),
        _ => return None,
    };
    Some(Handler { module, function, variant: None })
}
