//! What nodes say to each other outside their actors.
//!
//! These messages go to the address of a node's witness. Their first byte names their topic, and no
//! message of a witness begins with one of these. Like any other message, they may be lost.

use stateright::actor::Id;

/// Extensions, all of which belong to the audit of a chain's members.
pub(super) const AUDIT: u8 = chainring_model::extension::FIRST_BYTE;
/// The comparison of clocks.
pub(super) const CLOCKS: u8 = 201;
/// The figures of the live page.
pub(super) const FIGURES: u8 = 210;
/// That a node stops.
pub(super) const STOPPING: u8 = 220;

/// Takes the messages of one topic, each with its sender and its first byte. It must not block.
pub(super) type Listener = Box<dyn Fn(Id, &[u8]) + Send + Sync>;

/// Gives each message to the listener of its topic, and all others to the witness.
pub(super) fn dispatch(
    listeners: [(u8, Listener); 4],
    witness: impl Fn(Id, &[u8]) + Send + Sync,
) -> impl Fn(Id, &[u8]) + Send + Sync {
    move |src, bytes| match listeners.iter().find(|(topic, _)| bytes.first() == Some(topic)) {
        Some((_, listener)) => listener(src, bytes),
        None => witness(src, bytes),
    }
}
