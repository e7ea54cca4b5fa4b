//! A promise may leave before a sync only if no crash can make it false.

use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use chainring_model::ring::{ActorState, Memory, Message};
use chainring_model::store::Store;
use stateright::Property;
use stateright::actor::Envelope;

/// The name of [`promises_on_disk`].
pub const ON_DISK: &str = "a promise that needs no sync reports only what its disk has";

/// Checks that each promise in a group would outlast a crash of its node, and reports no vote that
/// the disk lacks.
pub fn promises_on_disk<W: AnyModel>() -> Property<W> {
    Property::always(ON_DISK, |_, state: &W::State| are_promises_on_disk(&state.system))
}

/// Evaluates [`promises_on_disk`] on any system, which has the messages `sent` in flight. A promise
/// is judged while its gateway waits for it.
pub fn are_promises_on_disk(system: &impl Access) -> bool {
    let nodes = system.nodes();
    system.messages().all(|Envelope { src, dst, msg }| {
        let Message::PromiseKeys(answer) = msg else { return true };
        let Some(ActorState::Gateway(gateway)) = system.states().nth(dst.into()) else {
            return true;
        };
        let disk = system.stores().nth(src.into()).flatten();
        let ceiling = Memory::ceiling_in(|key| disk?.get(key)).unwrap_or_default();
        let Some(node) = nodes.iter().find(|node| node.id == src) else { return false };
        answer.promises.iter().all(|promise| {
            let Some(pending) = gateway.pending(&promise.id) else { return true };
            let stored = node.register(&pending.key);
            // A later view may have moved the key away, and a purge raises the floor.
            node.view.epoch > promise.ballot.epoch
                || promise.ballot <= ceiling.max(stored.promised)
                    && promise.accepted <= stored.accepted.max(node.floors.ballot)
        })
    })
}
