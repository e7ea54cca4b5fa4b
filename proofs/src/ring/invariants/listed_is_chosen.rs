//! A key listing trusts a register value on which a quorum agrees, so that value must be chosen in
//! the Paxos sense.

use super::{contents, newest_view};
use crate::claim::LISTED_IS_CHOSEN;
use crate::ring::world::Access;
use crate::ring::world::access::{AnyActor, AnyModel};
use chainring_model::ring::msg::Scan;
use chainring_model::ring::place::position;
use chainring_model::ring::{Listed, Message};
use stateright::Property;
use stateright::actor::{Command, Id, Out};
use std::borrow::Cow;

/// Checks that if a quorum would report the same register in a key listing, the values of all
/// higher ballots derive from that register. The check queries the nodes directly in every state,
/// so it does not depend on a client listing keys at the right moment.
pub fn listed_is_chosen<W: AnyModel>() -> Property<W> {
    Property::always(LISTED_IS_CHOSEN, |model: &W, state: &W::State| {
        let system = &state.system;
        is_listed_chosen(model.all_actors(), system, |id| {
            let state = &*system.actor_states[usize::from(id)];
            system.disks.newest(id).is_none().then_some(state)
        })
    })
}

/// Evaluates [`listed_is_chosen`] on any system. `state_of` returns `None` for a node with unsynced
/// saves, which would not reply yet.
pub fn is_listed_chosen<'a, A: AnyActor>(
    actors: &[A],
    system: &impl Access,
    state_of: impl Fn(Id) -> Option<&'a A::State>,
) -> bool {
    are_pages_chosen(system, &|id, scan| {
        let mut out = Out::new();
        let state = &mut Cow::Borrowed(state_of(id)?);
        actors[usize::from(id)].on_msg(id, state, id, A::wrap(scan), &mut out);
        out.iter().find_map(|command| match command {
            Command::Send(_, msg) => {
                Some(A::message(msg)).filter(|it| matches!(it, Message::Scanned(_))).cloned()
            }
            _ => None,
        })
    })
}

/// Evaluates [`listed_is_chosen`], given a function that has a node answer a `Scan`.
fn are_pages_chosen(system: &impl Access, answer: &dyn Fn(Id, Message) -> Option<Message>) -> bool {
    let nodes = system.nodes();
    let Some(view) = newest_view(&nodes) else { return true };
    let mut listed: Vec<(Id, Listed)> = Vec::new();
    for id in nodes.iter().map(|node| node.id) {
        let scan =
            Message::Scan(Scan { epoch: view.epoch, ticket: 0, after: None, limit: u32::MAX });
        if let Some(Message::Scanned(page)) = answer(id, scan) {
            let registers = page.rows.into_iter().filter(|row| row.deadline().is_none());
            listed.extend(registers.map(|row| (id, row)));
        }
    }
    listed.iter().all(|(id, row)| {
        let agrees = |other| listed.iter().any(|(id, it)| (*id, it) == (other, row));
        let Some(node) = nodes.iter().find(|node| node.id == *id) else { return true };
        !view.is_quorum(position(&row.key), agrees) || {
            let chosen = node.register(&row.key);
            contents(system, &nodes, |key, ballot, content| {
                *key != row.key
                    || ballot <= chosen.accepted
                    || *content == chosen.content
                    || content.version > chosen.content.version
            })
        }
    })
}
