//! The released messages of a chain, and their conversions to and from [`Message`].

use super::encoding::{self, Message as Decoded};
use crate::chain::msg::{
    Ack, Caught, Changes, Durable, Fetch, Invoke, Missing, Opened, Redirect, Reply, Request,
    Resume, Resumed, Return, Rows, Scan, ScanFor, Scanned, Unsure, Update,
};
use crate::chain::{Message, Report, View};
use crate::coordinator;
use crate::encoding::Route;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::fmt::{self, Debug, Formatter};

/// A message between [`ChainActor`](super::ChainActor)s. Some variants stand for several
/// [`Message`]s, which differ in their receivers.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Msg {
    /// A gateway has started. Its client abandons any operations that were in flight.
    Opened(Opened),
    /// A client submits an operation to its gateway.
    Invoke(Invoke),
    /// A gateway returns an operation's outcome to its client.
    Return(Return),
    /// A gateway sends an operation to the chain, or a replica forwards a read to the tail.
    Request(Request),
    /// A replica sends the outcome of a committed write or of a read to the gateway.
    Reply(Reply),
    /// A replica answers a misdirected request with its view.
    Redirect(Redirect),
    /// A replica sends a log entry to its successor.
    Update(Update),
    /// A replica asks its predecessor to resend entries after a gap.
    Missing(Missing),
    /// A replica acknowledges that entries are committed.
    Ack(Ack),
    /// A client asks for a page of keys.
    Scan(Scan),
    /// A replica answers a `Scan` with a consistent page of keys.
    Scanned(Scanned),
    /// A learner asks the tail for the next page of rows.
    Fetch(Fetch),
    /// The tail answers a `Fetch`.
    Rows(Rows),
    /// A learner reports how far it has caught up, and asks for later changes.
    Caught(Caught),
    /// The tail sends the rows written by committed entries that its learner lacks.
    Changes(Changes),
    /// A message about views or leases: see [`coordinator`].
    Views(coordinator::Msg<View, Report>),
    /// A replica forwards a `Scan` to the tail, because a key in its range is dirty.
    ScanFor(ScanFor),
    /// A learner that already has data asks whether it can skip the full copy.
    Resume(Resume),
    /// The tail answers a `Resume`.
    Resumed(Resumed),
    /// A replica tells itself, and then its successor, how far the log is synced.
    Durable(Durable),
    /// A replica asks the head, or another member, for its commit index.
    Unsure(Unsure),
}

impl Debug for Msg {
    /// Prints only the payload, since its type has the variant's name.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Msg::Opened(payload) => payload.fmt(f),
            Msg::Invoke(payload) => payload.fmt(f),
            Msg::Return(payload) => payload.fmt(f),
            Msg::Request(payload) => payload.fmt(f),
            Msg::Reply(payload) => payload.fmt(f),
            Msg::Redirect(payload) => payload.fmt(f),
            Msg::Update(payload) => payload.fmt(f),
            Msg::Missing(payload) => payload.fmt(f),
            Msg::Ack(payload) => payload.fmt(f),
            Msg::Scan(payload) => payload.fmt(f),
            Msg::Scanned(payload) => payload.fmt(f),
            Msg::Fetch(payload) => payload.fmt(f),
            Msg::Rows(payload) => payload.fmt(f),
            Msg::Caught(payload) => payload.fmt(f),
            Msg::Changes(payload) => payload.fmt(f),
            Msg::Views(inner) => f.debug_tuple("Views").field(inner).finish(),
            Msg::ScanFor(payload) => payload.fmt(f),
            Msg::Resume(payload) => payload.fmt(f),
            Msg::Resumed(payload) => payload.fmt(f),
            Msg::Durable(payload) => payload.fmt(f),
            Msg::Unsure(payload) => payload.fmt(f),
        }
    }
}

/// Implements the conversions, given the variants that have the same name in both enums.
macro_rules! same_variants {
    ($($same:ident)+) => {
        impl From<Msg> for Message {
            /// Gives a message the meaning that it has between two nodes.
            fn from(msg: Msg) -> Self {
                match msg {
                    $(Msg::$same(it) => Message::$same(it),)+
                    Msg::Unsure(it) => Message::CommitQuery(it),
                }
            }
        }

        impl TryFrom<Message> for Msg {
            /// The enum has no such message.
            type Error = ();

            fn try_from(msg: Message) -> Result<Self, ()> {
                Ok(match msg {
                    $(Message::$same(it) => Msg::$same(it),)+
                    Message::CommitQuery(it) => Msg::Unsure(it),
                    Message::CommitNotice(it) => Msg::Update(it),
                    Message::Committed(it) | Message::Synced(it) => Msg::Durable(it),
                    Message::DataDiverged(epoch) => resync(epoch),
                    Message::Join => belong(true),
                    Message::Leave => belong(false),
                    Message::Rebootstrap(epoch) => Decoded::Rebootstrap { epoch }.encode(),
                    Message::ReadAhead(_)
                    | Message::Level(_)
                    | Message::Ping(_)
                    | Message::Pong(_)
                    | Message::Relay(_)
                    | Message::DiskProbe
                    | Message::JoinIfNeeded(_) => return Err(()),
                })
            }
        }
    };
}

same_variants! {
    Opened Invoke Return Request Reply Redirect Update Missing Ack Scan Scanned Fetch Rows Caught
    Changes Views ScanFor Resume Resumed Durable
}

/// Returns what a message means to an actor that is a replica, or is not.
pub fn meaning(msg: Msg, src: Id, dst: Id, is_to_replica: bool) -> Message {
    if !is_to_replica {
        let Msg::Update(update) = msg else { return msg.into() };
        return Message::CommitNotice(update);
    }
    let route = if src == dst { Route::ToSelf } else { Route::ToPeer };
    match Decoded::decode(msg, route) {
        Decoded::Synced { term, index } => Message::Synced(Durable { term, index }),
        Decoded::DataDiverged { epoch } => Message::DataDiverged(epoch),
        Decoded::Join => Message::Join,
        Decoded::Leave => Message::Leave,
        Decoded::Rebootstrap { epoch } => Message::Rebootstrap(epoch),
        other => other.encode().into(),
    }
}

/// Returns the message that tells a replica to join its chain (if `wanted`) or to leave it.
pub fn belong(wanted: bool) -> Msg {
    Decoded::encode(if wanted { Decoded::Join } else { Decoded::Leave })
}

/// Works like [`Message::DataDiverged`], for a [`ChainActor`](super::ChainActor).
pub fn resync(epoch: u64) -> Msg {
    Decoded::DataDiverged { epoch }.encode()
}

/// Returns whether a message may be sent before its sender's pending writes are synced to disk:
/// see [`Message::leaves_at_once`].
pub fn leaves_at_once(src: Id, dst: Id, msg: &Msg) -> bool {
    !encoding::is_synced(src, dst, msg) && Message::from(msg.clone()).leaves_at_once(src)
}

/// Works like [`Message::is_barrier`].
pub fn is_barrier(msg: &Msg) -> bool {
    Message::from(msg.clone()).is_barrier()
}
