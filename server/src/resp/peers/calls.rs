//! Requests from one node to another, outside the log. A request is repeated until it is answered,
//! so it must do no harm if it arrives twice or late.

use super::updates::Change;
use crate::mutex::lock;
use chainring_model::front::backlog::{Page, Place};
use chainring_model::kv::Value;
use chainring_runtime::codec::encode;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long each try waits for the response.
pub(in crate::resp) const PAUSE: Duration = Duration::from_millis(100);

/// The number of tries after which a node counts as silent. Tries are counted instead of time, so
/// that a node that was paused does not blame the others.
pub(in crate::resp) const TRIES: u32 = 15;

/// The same for a request that its sender can do without.
pub(in crate::resp) const FEW_TRIES: u32 = 5;

/// A node's way to the others.
pub(crate) trait Network: Send + Sync {
    /// Lists the other nodes with their chains, except those that are known to take no requests.
    fn others(&self) -> Vec<(Id, usize)>;
    /// Sends a message, which may be lost.
    fn send(&self, to: &[Id], message: &[u8]);
}

#[derive(Deserialize, Serialize)]
pub(in crate::resp) enum Packet {
    /// A request, with a random ticket that its response repeats.
    Request(u64, Request),
    Response(u64, Response),
    /// A change whose order does not matter, ahead of its update.
    Early(Change),
    /// [Watched](Request::Watch) main rows that have been written, and whether their keys exist.
    Written(Vec<(Value, bool)>),
}

#[derive(Deserialize, Serialize)]
pub(in crate::resp) enum Request {
    /// Ends the slow scripts. The response is `Killed`.
    Kill,
    /// Carries an [update](super::updates). The response is `Done` or `BeginAt`.
    Update { number: Option<u64>, changes: Vec<Change> },
    /// Asks for all changes so far. The response is `Done`, once they are acknowledged.
    CatchUp,
    /// Asks where the chain's acknowledged messages end. The response is `End`.
    End,
    /// Asks for the chain's messages. The response is `Page` or `Gone`.
    Read(Place),
    /// Asks for the chain's changed keys after an index, or else for where the member's changes
    /// end. The response is `Changes` or `Gone`.
    Changes(Option<u64>),
    /// Asks to be told of writes of these main rows for a few seconds. The response is `Done` or
    /// `Gone`.
    Watch(Vec<Value>),
}

#[derive(Deserialize, Serialize)]
pub(in crate::resp) enum Response {
    Killed { was_busy: bool },
    Done,
    BeginAt(u64),
    End(u64),
    Page { page: Page, is_current: bool },
    Gone,
    Changes { last: u64, changes: Value },
}

/// The requests of this node that wait for their responses.
#[derive(Default)]
pub(in crate::resp) struct Calls {
    pub network: OnceLock<Arc<dyn Network>>,
    waiting: Mutex<HashMap<u64, oneshot::Sender<Response>>>,
}

/// Forgets a request when it is dropped.
struct Ticket<'a>(&'a Calls, u64);

impl Calls {
    /// Lists the other nodes of one chain, or of all.
    pub fn others(&self, chain: Option<usize>) -> Vec<Id> {
        let all = self.network.get().into_iter().flat_map(|network| network.others());
        all.filter(|it| chain.is_none_or(|chain| chain == it.1)).map(|it| it.0).collect()
    }

    pub fn send(&self, to: &[Id], packet: &Packet) {
        if let (Some(network), Ok(message)) = (self.network.get(), encode(packet)) {
            network.send(to, &message);
        }
    }

    /// Sends a request up to `tries` times, and returns its response.
    pub async fn call(&self, to: Id, request: Request, tries: u32) -> Option<Response> {
        let (ticket, (sender, mut response)) =
            (Ticket(self, fastrand::u64(..)), oneshot::channel());
        lock(&self.waiting).insert(ticket.1, sender);
        let packet = Packet::Request(ticket.1, request);
        for _ in 0..tries {
            self.send(&[to], &packet);
            if let Ok(response) = timeout(PAUSE, &mut response).await {
                return response.ok();
            }
        }
        None
    }

    /// Passes a response to its request, if that still waits.
    pub fn finish(&self, ticket: u64, response: Response) {
        if let Some(sender) = lock(&self.waiting).remove(&ticket) {
            _ = sender.send(response);
        }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        lock(&self.0.waiting).remove(&self.1);
    }
}

/// Encodes messages for the stream that `Read` asks for, each behind its length.
pub(in crate::resp) fn join_messages(messages: &[Value]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for message in messages {
        bytes.extend_from_slice(&(message.len() as u32).to_be_bytes());
        bytes.extend_from_slice(message);
    }
    bytes
}

/// Takes the first message off a piece of the stream, if it is whole.
pub(in crate::resp) fn take_message<'a>(stream: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = stream.split_first_chunk()?;
    let (message, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *stream = rest;
    Some(message)
}

#[cfg(test)]
mod golden;
