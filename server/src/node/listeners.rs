//! Connects each topic to the task that handles its messages.

use super::activity::Activity;
use super::http::{PeerMessages, peer_listener};
use super::metadata;
use super::peers::Stopping;
use super::shaper::Heartbeats;
use super::topics::{CALLS, CLOCKS, EXTENSIONS, FIGURES, Listener, METADATA, STOPPING};
use chainring_model::extension::{Extension, LIST, Packet};
use chainring_model::kv::Value;
use chainring_model::witness;
use chainring_runtime::codec;
use stateright::actor::Id;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Capacity of the message queue of the auditor, the task that compares replicas' data. Each other
/// chain member sends two messages per second.
const AUDIT_QUEUE: usize = 32;

/// Capacity of the queue of other nodes' requests and responses, and the maximum size of one.
const CALL_QUEUE: usize = 1024;
const CALL_BYTES: usize = 512 << 10;

/// The receiving ends of the topics.
pub(super) struct Receivers {
    pub audit: mpsc::Receiver<(Id, Extension)>,
    pub peers: PeerMessages,
    pub stopping: Stopping,
    pub calls: mpsc::Receiver<(Id, Value)>,
    pub metadata: metadata::Heard,
}

/// Returns the listener of each topic, and the receivers of those that it has created.
pub(super) fn listeners(
    activity: &Arc<Activity>,
    heartbeats: &Heartbeats,
    of_clocks: Listener,
) -> ([(u8, Listener); 6], Receivers) {
    let (of_extensions, audit) = extension_listener(Arc::clone(activity));
    let (of_peers, peers) = peer_listener();
    let (of_stops, stopping) = Stopping::listener(heartbeats.clone());
    let (of_calls, calls) = call_listener();
    let (of_metadata, metadata) = metadata::listener();
    let topics = [
        (EXTENSIONS, of_extensions),
        (CLOCKS, of_clocks),
        (FIGURES, of_peers),
        (STOPPING, of_stops),
        (CALLS, of_calls),
        (METADATA, of_metadata),
    ];
    (topics, Receivers { audit, peers, stopping, calls, metadata })
}

/// Creates a listener that queues requests and responses, and the queue's receiver.
fn call_listener() -> (Listener, mpsc::Receiver<(Id, Value)>) {
    let (queue, heard) = mpsc::channel(CALL_QUEUE);
    let listener = move |src, bytes: &[u8]| {
        if bytes.len() <= CALL_BYTES
            && let Ok(((CALLS, message), _)) = codec::decode_message(bytes)
        {
            _ = queue.try_send((src, message));
        }
    };
    (Box::new(listener), heard)
}

/// Creates a listener that records busy messages and queues the audit's, and the queue's receiver.
fn extension_listener(activity: Arc<Activity>) -> (Listener, mpsc::Receiver<(Id, Extension)>) {
    let (auditor, heard) = mpsc::channel(AUDIT_QUEUE);
    let listener = move |src, bytes: &[u8]| {
        let listed = LIST.iter().find(|it| bytes.get(1) == Some(&it.number));
        let fits = listed.is_some_and(|it| bytes.len() <= it.max_bytes);
        let decoded = fits.then(|| codec::decode_message::<Packet<witness::Msg>>(bytes));
        let Some(Ok((Packet::Extension(msg), _))) = decoded else {
            return debug!(bytes = bytes.len(), "dropped an unknown or oversized extension");
        };
        match msg {
            Extension::AuditQuestion { .. } | Extension::AuditAnswer { .. } => {
                _ = auditor.try_send((src, msg));
            }
            Extension::Busy | Extension::Backlog | Extension::Executing { .. } => {
                activity.on_message(src, &msg);
            }
            // These have other addresses.
            Extension::ReadKeys(_)
            | Extension::Votes(_)
            | Extension::InvokeKeys(_)
            | Extension::PrepareKeys(_)
            | Extension::PromiseKeys(_)
            | Extension::AcceptKeys(_)
            | Extension::AcceptedKeys(_)
            | Extension::Synced
            | Extension::Stopping => {}
        }
    };
    (Box::new(listener), heard)
}
