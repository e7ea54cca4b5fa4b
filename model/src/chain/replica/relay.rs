//! Serves the gateways and coordinators that test their links, and relays writes to the head.
//!
//! A relayed write goes from each member to its predecessor. The chain needs those links anyway,
//! and a view change mends them if they are cut.

use super::{Admission, Replica, State};
use crate::chain::msg::{Ping, Pong, Redirect, Reply, Request};
use crate::chain::{Actor, Key, Message, Row};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    pub(super) fn on_ping(
        state: &State<S>,
        src: Id,
        Ping { origin, target }: Ping,
        out: &mut Out<Actor<S, M>>,
    ) {
        out.send(src, Message::Pong(Pong { origin, target, has_lease: state.lease.is_live() }));
    }

    /// Passes a write on towards the head. If it is committed already, the member answers, because
    /// the gateway may hear neither the head nor the tail.
    pub(super) fn on_relay(
        &self,
        id: Id,
        state: &State<S>,
        src: Id,
        request: Request,
        out: &mut Out<Actor<S, M>>,
    ) {
        let gateway = request.id.gateway;
        // Two members whose views have them in different orders must not pass it back and forth.
        if src != gateway && state.view.successor(id) != Some(src) {
            return;
        }
        let Some(predecessor) = state.view.predecessor(id) else {
            // This is the head, or no member, so the sender has another view.
            return out.send(gateway, Message::Redirect(Redirect { view: state.view.clone() }));
        };
        match self.admission(state, &request.id) {
            Admission::Committed(outcome) if self.keeps(Rule::RelayAnswers) => {
                out.send(gateway, Message::Reply(Reply { id: request.id, outcome }));
            }
            _ if state.view.head() == Some(predecessor) => {
                out.send(predecessor, Message::Request(request));
            }
            _ => out.send(predecessor, Message::Relay(request)),
        }
    }
}

#[cfg(test)]
mod tests;
