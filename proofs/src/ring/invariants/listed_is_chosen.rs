//! A key listing trusts a register value on which a quorum agrees, so that value must be chosen in
//! the Paxos sense.

use super::{contents, newest_view};
use crate::claim::LISTED_IS_CHOSEN;
use crate::ring::world::{ProofActor, RingModel, State, SystemAccess};
use chainring_model::ring::msg::Scan;
use chainring_model::ring::place::position;
use chainring_model::ring::{Listed, Msg};
use stateright::Property;
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;

/// Checks that if a quorum would report the same register in a key listing, the values of all
/// higher ballots derive from that register. The check queries the nodes directly in every state,
/// so it does not depend on a client listing keys at the right moment.
pub fn listed_is_chosen() -> Property<RingModel> {
    Property::always(LISTED_IS_CHOSEN, |model: &RingModel, state: &State| {
        let system = &state.system;
        is_listed_chosen(model.actors(), system, |id| system.disks.newest(id).is_some())
    })
}

/// Evaluates [`listed_is_chosen`] on any system. Skips nodes with unsynced saves (`is_ahead`),
/// which would not reply yet.
pub fn is_listed_chosen(
    actors: &[ProofActor],
    system: &impl SystemAccess,
    is_ahead: impl Fn(Id) -> bool,
) -> bool {
    let states = Vec::from_iter(system.states());
    are_pages_chosen(system, |id, scan| {
        let (index, mut out) = (usize::from(id), Out::new());
        let state = Some(states[index]).filter(|_| !is_ahead(id))?;
        actors[index].on_msg(id, &mut Cow::Borrowed(state), id, scan, &mut out);
        out.into_iter().find_map(|command| match command {
            Command::Send(_, page @ Msg::Scanned(_)) => Some(page),
            _ => None,
        })
    })
}

/// Evaluates [`listed_is_chosen`], given a function that has a node answer a `Scan`.
pub(in crate::ring) fn are_pages_chosen(
    system: &impl SystemAccess,
    answer: impl Fn(Id, Msg) -> Option<Msg>,
) -> bool {
    let nodes = system.nodes();
    let Some(view) = newest_view(&nodes) else { return true };
    let mut listed: Vec<(Id, Listed)> = Vec::new();
    for id in nodes.iter().map(|node| node.id) {
        let scan = Msg::Scan(Scan { epoch: view.epoch, ticket: 0, after: None, limit: u32::MAX });
        if let Some(Msg::Scanned(page)) = answer(id, scan) {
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
