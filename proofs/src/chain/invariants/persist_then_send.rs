//! Lamport, "Paxos Made Simple", section 2.5: an actor answers from stable storage.
//!
//! The messages that may be sent before a sync are deliberately listed here as well as in the
//! protocol. Adding a message to the protocol's list alone then fails every model that sends it.

use crate::chain::world::ProofActor;
use chainring_model::chain::Msg;
use chainring_model::chain::encoding::is_synced;
use stateright::actor::Envelope;

/// Returns whether a message may be sent before its sender has synced its disk. Only replicas send
/// such messages; the models with slow replica disks check that this is safe.
pub fn may_leave_early(actor: &ProofActor, Envelope { src, dst, msg }: Envelope<&Msg>) -> bool {
    let is_of_an_update =
        matches!(msg, Msg::Update(_) | Msg::Missing(_) | Msg::Unsure(_) | Msg::Ack(_))
            || matches!(msg, Msg::Durable(_)) && !is_synced(src, dst, msg);
    let is_of_a_client =
        matches!(msg, Msg::Request(_) | Msg::Reply(_) | Msg::ScanFor(_) | Msg::Scanned(_));
    matches!(actor, ProofActor::Replica(_)) && (is_of_an_update || is_of_a_client)
}
