//! The messages of a ring's actors.

use super::View;
use super::group::{InvokeReads, KeyPrepare, PromiseKeys, ReadKeys, ReturnReads, Votes};
use super::msg::{
    Accept, Accepted, Behind, Belong, Compare, Compared, Copies, Fetch, Held, Invoke, Opened,
    Outbid, Prepare, Promise, Read, Refuse, Return, Rows, Scan, Scanned, Sweep, Vote, Want,
};
use crate::coordinator;
use crate::kv::OpId;
use crate::membership;
use std::fmt::{self, Debug, Formatter};

/// A message for an actor of a ring. The [module's table](super) lists senders and receivers, and
/// `ring/wire.rs` has the number and the feature level of each variant.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
#[non_exhaustive]
pub enum Message {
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
    /// A client submits reads of different keys to its gateway, as a group: see `ring/group.rs`.
    InvokeReads(InvokeReads),
    /// A gateway returns some reads of a group.
    ReturnReads(ReturnReads),
    /// A gateway asks a replica for its votes on the keys of a group.
    ReadKeys(ReadKeys),
    /// A replica answers a `ReadKeys`.
    Votes(Votes),
    /// A client submits writes of different keys to its gateway, as a group.
    InvokeKeys(Vec<Invoke>),
    /// A gateway sends a `Prepare` for each key of a group.
    PrepareKeys(Vec<KeyPrepare>),
    /// A replica answers a `PrepareKeys`.
    PromiseKeys(PromiseKeys),
    /// A gateway sends an `Accept` for each key of a group.
    AcceptKeys(Vec<Accept>),
    /// A replica answers an `AcceptKeys`.
    AcceptedKeys(Vec<Accepted>),
    /// A replica tells itself that its disk has all earlier saves.
    Synced,
    /// A node tells its replica that it is about to stop.
    Stopping,
    /// A node tells its replica to compare its next slice of keys without the usual pause.
    CompareNow,
    /// A node tells its replica and its gateway which feature level it has stored. No release that
    /// lacks this level can run in the cluster any more.
    Level(u32),
    /// A replica asks the client on its node to write a key again: see `node/rewrite.rs`.
    Rewrite(Behind),
    /// A node makes its replica take a step that changes nothing, in order to look at its store.
    Wake,
}

impl Message {
    /// Returns the operation that a message about one key belongs to.
    pub fn operation(&self) -> Option<OpId> {
        Some(match self {
            Message::Invoke(it) => it.id,
            Message::Return(it) => it.id,
            Message::Read(it) => it.id,
            Message::Vote(it) => it.id,
            Message::Prepare(it) => it.id,
            Message::Promise(it) => it.id,
            Message::Accept(it) => it.id,
            Message::Accepted(it) => it.id,
            Message::Refuse(it) => it.id,
            _ => return None,
        })
    }

    /// Returns the proposals in the message.
    pub fn proposals(&self) -> &[Accept] {
        match self {
            Message::Accept(accept) => std::slice::from_ref(accept),
            Message::AcceptKeys(accepts) => accepts,
            _ => &[],
        }
    }

    /// Returns the outcomes in the message.
    pub fn returns(&self) -> &[Return] {
        match self {
            Message::Return(returned) => std::slice::from_ref(returned),
            Message::ReturnReads(answer) => &answer.returns,
            _ => &[],
        }
    }

    /// Returns the client's requests in the message.
    pub fn invocations(&self) -> &[Invoke] {
        match self {
            Message::Invoke(invoke) => std::slice::from_ref(invoke),
            Message::InvokeKeys(invokes) => invokes,
            Message::InvokeReads(group) => &group.reads,
            _ => &[],
        }
    }
}

impl Debug for Message {
    /// Prints only the fields if their type has the variant's name.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (name, fields) = self.parts();
        let Some(fields) = fields else { return f.write_str(name) };
        match self {
            Message::Views(_)
            | Message::Members(_)
            | Message::InvokeKeys(_)
            | Message::PrepareKeys(_)
            | Message::AcceptKeys(_)
            | Message::AcceptedKeys(_)
            | Message::Level(_)
            | Message::Rewrite(_) => f.debug_tuple(name).field(fields).finish(),
            _ => fields.fmt(f),
        }
    }
}
