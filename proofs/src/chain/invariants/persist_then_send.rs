//! Lamport, "Paxos Made Simple", section 2.5: an actor answers from stable storage.
//!
//! The messages that may be sent before a sync are deliberately listed here as well as in the
//! protocol. Adding a message to the protocol's list alone then fails every model that sends it.

use crate::chain::access::AnyActor;
use chainring_model::chain::Message;
use stateright::actor::Envelope;

/// Returns whether a message may be sent before its sender has synced its disk. Only replicas send
/// such messages that say anything; the models with slow replica disks check that this is safe.
pub(crate) fn may_leave_early<A: AnyActor>(actor: &A, sent: Envelope<&A::Msg>) -> bool {
    use Message::{Ack, CommitNotice, CommitQuery, Committed, Durable, Missing, Update};
    use Message::{JoinIfNeeded, Ping, Pong, ReadAhead, Relay, Reply, Request, ScanFor, Scanned};
    let msg = A::message(sent);
    let is_of_an_update = matches!(msg, Update(_) | Missing(_) | Durable(_) | Ack(_));
    let is_of_a_commit = matches!(msg, CommitNotice(_) | CommitQuery(_) | Committed(_));
    let is_of_a_client = matches!(msg, Request(_) | Relay(_) | Reply(_) | ScanFor(_) | Scanned(_));
    matches!(msg, Ping(_) | Pong(_) | JoinIfNeeded(_))
        || actor.is_replica()
            && (is_of_an_update || is_of_a_commit || is_of_a_client || matches!(msg, ReadAhead(_)))
}
