//! Says when a message can never again affect a node's actor.

use super::{Actor, State, singles};
use crate::ring::traffic::Traffic;
use chainring_model::extension::{Extension, Packet};
use chainring_model::prune::Prune;
use chainring_model::ring::group::KeyPromise;
use chainring_model::ring::msg::{Copies, Promise, Rows};
use chainring_model::ring::{Ballot, Content, Msg, RingState};
use stateright::actor::Id;

impl Prune for Actor {
    /// A group is obsolete once the message of each of its keys is.
    fn is_obsolete(&self, id: Id, state: &State, src: Id, msg: &Packet<Msg>) -> bool {
        let ring = &state.grouping.ring;
        let is_obsolete = |msg: &Msg| self.node.actor.is_obsolete(id, ring, src, msg);
        match msg {
            _ if self.pipeline.is_some() => false,
            Packet::Released(msg) => !self.has_further_effect(state, msg) && is_obsolete(msg),
            Packet::Extension(Extension::PromiseKeys(answer)) => {
                let mut delayed = answer.delayed.iter().map(|&(id, ballot)| {
                    let accepted = Ballot::default();
                    let promise = KeyPromise { id, ballot, accepted, voted: false, content: None };
                    promise.into_promise(Content::default)
                });
                singles(msg).iter().all(is_obsolete)
                    && delayed.all(|promise: Promise| is_obsolete(&Msg::Promise(promise)))
            }
            Packet::Extension(Extension::InvokeKeys(_) | Extension::AcceptedKeys(_)) => {
                singles(msg).iter().all(is_obsolete)
            }
            Packet::Extension(_) => false,
        }
    }
}

impl Actor {
    /// Returns whether a message that the released actor would ignore may still change a node's.
    fn has_further_effect(&self, state: &State, msg: &Msg) -> bool {
        match (&state.grouping.ring, msg) {
            _ if self.traffic == Traffic::Single => false,
            // A late refusal raises the ballot counter, which a restart resets.
            (RingState::Gateway(gateway), Msg::Refuse(refuse)) => {
                self.may_crash || gateway.n < refuse.promised.n
            }
            // A replica writes its promises to the store before it looks at copied registers.
            (
                RingState::Node(node),
                Msg::Rows(Rows { epoch, .. }) | Msg::Copies(Copies { epoch, .. }),
            ) => *epoch == node.view.epoch,
            _ => false,
        }
    }
}
