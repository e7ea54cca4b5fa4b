//! Dispatches the messages between nodes that bypass the protocol's actors.
//!
//! These messages share the address of the node's rollback detector (witness). Their first byte
//! identifies the topic, and never matches the first byte of a detector message. Like any other
//! message, they may be lost.

use stateright::actor::Id;

/// The topic of protocol extension messages: the audit's, and the busy message.
pub(super) const EXTENSIONS: u8 = chainring_model::extension::FIRST_BYTE;
/// The topic of the messages with which nodes compare their clocks.
pub(super) const CLOCKS: u8 = 201;
/// The topic of node statistics for the live status page.
pub(super) const FIGURES: u8 = 210;
/// The topic of a node's announcement that it is shutting down.
pub(super) const STOPPING: u8 = 220;
/// The topic of the requests with which nodes share subscriptions, scripts and cursors.
pub(super) const CALLS: u8 = 231;
/// The topic of the consensus on the metadata, from feature level 4.
pub(super) const METADATA: u8 = 240;

/// A callback for one topic. It receives the sender and the message, including the topic byte, and
/// must not block.
pub(super) type Listener = Box<dyn Fn(Id, &[u8]) + Send + Sync>;

/// Returns a function that passes each message to its topic's listener, or to the rollback detector
/// (`witness`) if no topic matches.
pub(super) fn dispatch(
    listeners: [(u8, Listener); 6],
    witness: impl Fn(Id, &[u8]) + Send + Sync,
) -> impl Fn(Id, &[u8]) + Send + Sync {
    move |src, bytes| match listeners.iter().find(|(topic, _)| bytes.first() == Some(topic)) {
        Some((_, listener)) => listener(src, bytes),
        None => witness(src, bytes),
    }
}

#[cfg(test)]
mod golden;
