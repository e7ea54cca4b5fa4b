//! Draws the actor of a model as the node's actor that it runs.

use super::{Actor, NodeActor, State};
use crate::picture::{Depict, OperationEvent, Stage};
use crate::refinement::Call;
use crate::source::Handler;
use chainring_model::encoding::Route;
use chainring_model::ring::Message;
use stateright::actor::{Envelope, Id};

impl Depict for Actor {
    fn letter(&self) -> char {
        self.node.letter()
    }

    fn is_client(&self) -> bool {
        self.node.is_client()
    }

    fn marks(before: &State, after: &State) -> Vec<String> {
        NodeActor::marks(&before.role, &after.role)
    }

    fn operation(msg: &Message) -> Option<OperationEvent> {
        NodeActor::operation(msg)
    }

    fn print(msg: &Message, route: Route) -> String {
        NodeActor::print(msg, route)
    }

    fn label(msg: &Message) -> Option<String> {
        NodeActor::label(msg)
    }

    fn handler(call: &Call<'_, Self>) -> Option<Handler> {
        NodeActor::handler(&call.of_node()?)
    }

    fn stages_of_message(envelope: Envelope<&Message>) -> Vec<Stage> {
        NodeActor::stages_of_message(envelope)
    }

    fn stages_of_change(&self, id: Id, before: &State, after: &State) -> Vec<Stage> {
        self.node.stages_of_change(id, &before.role, &after.role)
    }
}
