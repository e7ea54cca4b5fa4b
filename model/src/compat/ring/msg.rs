//! The released messages of a ring, and their conversions to and from [`Message`].

use crate::coordinator;
use crate::extension::{Extension, Packet};
use crate::kv::OpId;
use crate::membership;
use crate::ring::group::KeyPromise;
use crate::ring::msg::{
    Accept, Accepted, Behind, Belong, Compare, Compared, Copies, Fetch, Held, Invoke, Opened,
    Outbid, Prepare, Promise, Read, Refuse, Return, Rows, Scan, Scanned, Sweep, Vote, Want,
};
use crate::ring::{Content, Message, View};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Debug, Formatter};

/// A message between [`RingActor`](super::RingActor)s. Each variant is also a [`Message`], with the
/// same bytes.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Msg {
    /// A gateway has started. Its clients give up any operations that were in flight.
    Opened(Opened),
    /// A client submits an operation to its gateway.
    Invoke(Invoke),
    /// A gateway returns an operation's outcome to its client.
    Return(Return),
    /// A gateway asks a replica for its register of a key.
    Read(Read),
    /// A replica answers a `Read`.
    Vote(Vote),
    /// A gateway asks replicas to promise a ballot.
    Prepare(Prepare),
    /// A replica promises to accept no lower ballot.
    Promise(Promise),
    /// A gateway proposes a register's next content.
    Accept(Accept),
    /// A replica has accepted a proposal.
    Accepted(Accepted),
    /// A replica refuses a ballot, because it has promised a higher one.
    Refuse(Refuse),
    /// A node sends a tombstone that it wants to purge to the other replicas.
    Sweep(Sweep),
    /// A replica confirms that it holds a tombstone, or has purged it.
    Held(Held),
    /// A new replica asks an old replica for the registers in a token range.
    Fetch(Fetch),
    /// An old replica answers a `Fetch`.
    Rows(Rows),
    /// A client asks for a page of keys in ring order: see `node/list.rs`.
    Scan(Scan),
    /// A node answers a `Scan`.
    Scanned(Scanned),
    /// An operator tells a node to join the ring, or to leave it.
    Belong(Belong),
    /// A message about views: see [`coordinator`].
    Views(coordinator::MsgOf<View>),
    /// A message of the failure detector: see [`membership`].
    Members(membership::Msg),
    /// A node asks another replica to compare a range of registers: see `node/repair.rs`.
    Compare(Compare),
    /// A replica answers a `Compare`.
    Compared(Compared),
    /// A node asks another replica for registers that it has missed.
    Want(Want),
    /// A replica answers a `Want`.
    Copies(Copies),
    /// A gateway tells a replica that a read found its register out of date (read repair).
    Behind(Behind),
    /// A node tells a gateway that another gateway has superseded its piggybacked ballot.
    Outbid(Outbid),
}

impl Debug for Msg {
    /// Prints only the payload, since its type has the variant's name.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Msg::Opened(payload) => payload.fmt(f),
            Msg::Invoke(payload) => payload.fmt(f),
            Msg::Return(payload) => payload.fmt(f),
            Msg::Read(payload) => payload.fmt(f),
            Msg::Vote(payload) => payload.fmt(f),
            Msg::Prepare(payload) => payload.fmt(f),
            Msg::Promise(payload) => payload.fmt(f),
            Msg::Accept(payload) => payload.fmt(f),
            Msg::Accepted(payload) => payload.fmt(f),
            Msg::Refuse(payload) => payload.fmt(f),
            Msg::Sweep(payload) => payload.fmt(f),
            Msg::Held(payload) => payload.fmt(f),
            Msg::Fetch(payload) => payload.fmt(f),
            Msg::Rows(payload) => payload.fmt(f),
            Msg::Scan(payload) => payload.fmt(f),
            Msg::Scanned(payload) => payload.fmt(f),
            Msg::Belong(payload) => payload.fmt(f),
            Msg::Views(inner) => f.debug_tuple("Views").field(inner).finish(),
            Msg::Members(inner) => f.debug_tuple("Members").field(inner).finish(),
            Msg::Compare(payload) => payload.fmt(f),
            Msg::Compared(payload) => payload.fmt(f),
            Msg::Want(payload) => payload.fmt(f),
            Msg::Copies(payload) => payload.fmt(f),
            Msg::Behind(payload) => payload.fmt(f),
            Msg::Outbid(payload) => payload.fmt(f),
        }
    }
}

/// Implements the conversions of the variants that have the same name in both enums.
macro_rules! same_variants {
    ($($single:ident)+; $($group:ident)+; $($local:ident)+) => {
        impl From<Msg> for Message {
            fn from(msg: Msg) -> Self {
                match msg {
                    $(Msg::$single(it) => Message::$single(it),)+
                }
            }
        }

        impl TryFrom<Packet<Msg>> for Message {
            /// The extension, which is not meant for an actor of a ring.
            type Error = Extension;

            fn try_from(packet: Packet<Msg>) -> Result<Self, Extension> {
                Ok(match packet {
                    Packet::Released(msg) => msg.into(),
                    $(Packet::Extension(Extension::$group(it)) => Message::$group(it),)+
                    $(Packet::Extension(Extension::$local) => Message::$local,)+
                    Packet::Extension(other) => return Err(other),
                })
            }
        }

        impl TryFrom<Message> for Packet<Msg> {
            /// The releases have no such message.
            type Error = ();

            fn try_from(msg: Message) -> Result<Self, ()> {
                Ok(match msg {
                    $(Message::$single(it) => Packet::Released(Msg::$single(it)),)+
                    $(Message::$group(it) => Packet::Extension(Extension::$group(it)),)+
                    $(Message::$local => Packet::Extension(Extension::$local),)+
                    Message::Rewrite(key) => Packet::Released(Msg::Behind(key)),
                    _ => return Err(()),
                })
            }
        }
    };
}

same_variants! {
    Opened Invoke Return Read Vote Prepare Promise Accept Accepted Refuse Sweep Held Fetch
    Rows Scan Scanned Belong Views Members Compare Compared Want Copies Behind Outbid;
    ReadKeys Votes InvokeKeys PrepareKeys PromiseKeys AcceptKeys AcceptedKeys;
    Synced Stopping
}

impl TryFrom<Message> for Msg {
    /// The enum has no such message.
    type Error = ();

    fn try_from(msg: Message) -> Result<Self, ()> {
        match Packet::try_from(msg)? {
            Packet::Released(msg) => Ok(msg),
            Packet::Extension(_) => Err(()),
        }
    }
}

impl Msg {
    /// Returns the operation that the message belongs to.
    #[doc(hidden)]
    pub fn operation(&self) -> Option<OpId> {
        Message::from(self.clone()).operation()
    }
}

impl Packet<Msg> {
    /// Returns the messages of single keys that this one stands for, except those of a group's
    /// reads. `omitted` supplies the content that a promise leaves out.
    pub fn singles(&self, omitted: impl Fn(&KeyPromise) -> Content) -> Vec<Msg> {
        let singles = Message::try_from(self.clone()).map(|msg| msg.singles_with(omitted));
        singles.into_iter().flatten().flat_map(Msg::try_from).collect()
    }
}
