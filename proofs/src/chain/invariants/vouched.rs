//! A replica's `Durable` message covers its own disk and those of all its predecessors.

use crate::chain::access::{Member, SystemAccess, World, members, messages};
use crate::claim::Claim;
use chainring_model::chain::msg::Durable;
use chainring_model::chain::{ActorState, Message};
use stateright::Property;
use stateright::actor::Id;
use std::rc::Rc;

/// Checks each `Durable` message in flight: the sender and its predecessors must have synced the
/// log up to that index, in that term or a later one, or have installed a later view. An entry that
/// some replica has committed counts in any term, since *agreement* and *held* check that such
/// entries are equal. `Synced` and `Committed` cover only the sender's disk.
/// Lost disks are exempt.
pub fn vouched<W: World>() -> Property<W> {
    Claim::Vouched.always(|_, state| {
        let system = W::system(state);
        let members = members(system);
        let member = |id: Id| members.iter().find(|member| member.id == id);
        let beliefs = system.states().filter_map(|state| {
            let ActorState::Replica(state) = state else { return None };
            Some(state.committed)
        });
        let committed = beliefs.chain(members.iter().map(|member| member.committed)).max();
        let has_it = |member: &Member, Durable { term, index }: &Durable| {
            let is_head = member.view.head() == Some(member.id);
            let entered = if is_head { member.started >= term.boot } else { member.term >= *term };
            member.view.epoch > term.epoch
                || member.committed >= *index
                || (entered || committed >= Some(*index)) && member.last() >= *index
        };
        messages(system).all(|envelope| {
            let (Message::Durable(durable)
            | Message::Committed(durable)
            | Message::Synced(durable)) = envelope.msg
            else {
                return true;
            };
            let Some(sender) = member(envelope.src) else { return true };
            let has = |member: &Rc<Member>| has_it(member, durable);
            if sender.view.epoch != durable.term.epoch {
                return true;
            }
            let mut before = sender.view.chain.iter().take_while(|id| **id != sender.id);
            match envelope.msg.clone().heard_by(envelope.dst, &sender.view) {
                Message::Committed(_) => sender.last() >= durable.index,
                Message::Synced(_) => has(sender),
                _ => before.all(|id| member(*id).is_none_or(has)) && has(sender),
            }
        })
    })
}
