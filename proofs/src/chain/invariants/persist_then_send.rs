//! Lamport, "Paxos Made Simple", section 2.5: an actor answers from stable storage.
//!
//! The exceptions are listed here a second time, apart from the protocol's own list, so that a
//! change of that one fails in the first model that sends the message.

use crate::chain::world::ProofActor;
use chainring_model::chain::Msg;
use chainring_model::chain::encoding::is_synced;
use stateright::actor::Envelope;

/// Returns whether a message may be sent before its sender's sync. Only a replica's may: the models
/// in which a replica's disk is slow check that these do no harm.
pub fn may_leave_early(actor: &ProofActor, Envelope { src, dst, msg }: Envelope<&Msg>) -> bool {
    let is_of_an_update =
        matches!(msg, Msg::Update(_) | Msg::Missing(_) | Msg::Unsure(_) | Msg::Ack(_))
            || matches!(msg, Msg::Durable(_)) && !is_synced(src, dst, msg);
    let is_of_a_client =
        matches!(msg, Msg::Request(_) | Msg::Reply(_) | Msg::ScanFor(_) | Msg::Scanned(_));
    matches!(actor, ProofActor::Replica(_)) && (is_of_an_update || is_of_a_client)
}
