//! The messages of a chain's actors.

use super::View;
use super::msg::{
    Ack, Caught, Changes, Durable, Fetch, Invoke, Missing, Opened, Ping, Pong, Redirect, Reply,
    Request, Resume, Resumed, Return, Rows, Scan, ScanFor, Scanned, Unsure, Update,
};
use crate::coordinator;
use stateright::actor::Id;
use std::fmt::{self, Debug, Formatter};

/// A message for an actor of a chain. The [module's table](super) lists senders and receivers, and
/// `chain/wire.rs` has the number and the feature level of each variant.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
#[non_exhaustive]
pub enum Message {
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
    /// A replica tells its [listener](super::Replica::telling) that it has committed a batch.
    CommitNotice(Update),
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
    /// A tail tells itself to send the next page, before its learner has asked for it.
    ReadAhead(Fetch),
    /// The tail answers a `Fetch`, or has read ahead.
    Rows(Rows),
    /// A learner reports how far it has caught up, and asks for later changes.
    Caught(Caught),
    /// The tail sends the rows written by committed entries that its learner lacks.
    Changes(Changes),
    /// A message about views or leases: see [`coordinator`].
    Views(coordinator::MsgOf<View>),
    /// An operator tells a replica to join its chain, or to stay in it.
    Join,
    /// An operator tells a replica to leave its chain.
    Leave,
    /// An operator who has seen this epoch asks to re-bootstrap the chain from the replica's data.
    Rebootstrap(u64),
    /// A replica forwards a `Scan` to the tail, because a key in its range is dirty.
    ScanFor(ScanFor),
    /// A learner that already has data asks whether it can skip the full copy.
    Resume(Resume),
    /// The tail answers a `Resume`.
    Resumed(Resumed),
    /// The [audit](super::audit) of this epoch has found that a member's data differs from that of
    /// a majority. It comes with the member's own id as the sender. The member then stops serving,
    /// leaves the chain, and rejoins with a full copy.
    DataDiverged(u64),
    /// A replica tells its successor how far all disks before it have the log.
    Durable(Durable),
    /// A member tells the head how far it has committed, and in which term. It has the bytes of
    /// `Durable`, so a replica takes either for the one that its role gets.
    Committed(Durable),
    /// A replica tells itself how far its own disk has the log.
    Synced(Durable),
    /// A replica asks the head, or another member, for its commit index.
    CommitQuery(Unsure),
    /// A node tells its actors which feature level it has stored. From level 3 on, the tail of a
    /// node reads ahead. From level 4 on, actors send the messages below.
    Level(u32),
    /// A gateway or a coordinator tests its path to a replica.
    Ping(Ping),
    /// A replica answers a `Ping`.
    Pong(Pong),
    /// A member is asked to pass a write on to the head, which its gateway cannot reach.
    Relay(Request),
    /// A removed replica measures how long its disk takes to sync.
    DiskProbe,
    /// A removed replica of this epoch has not shown that its disk is fast enough. It asks to join
    /// only a chain that lacks copies.
    JoinIfNeeded(u64),
}

impl Message {
    /// Returns whether `src` may send the message before its pending writes are synced to disk.
    ///
    /// - An `Update` may carry an unsynced entry, because the receiver can replace that entry
    ///   later.
    /// - An `Ack` or a `Reply` concerns committed entries, and a `Durable` synced ones. No crash
    ///   loses either.
    /// - `Ping`, `Pong` and `JoinIfNeeded` promise nothing, and must not wait for a slow disk.
    /// - `Synced` waits, because its arrival tells a replica that its disk has the entry.
    pub fn leaves_at_once(&self, src: Id) -> bool {
        match self {
            Message::Update(_)
            | Message::CommitNotice(_)
            | Message::Durable(_)
            | Message::Committed(_)
            | Message::Missing(_)
            | Message::CommitQuery(_)
            | Message::Ack(_)
            | Message::ReadAhead(_)
            | Message::Ping(_)
            | Message::Pong(_)
            | Message::JoinIfNeeded(_)
            | Message::Scanned(_)
            | Message::ScanFor(_) => true,
            // A request sent by the gateway itself waits for the disk sync, because the gateway's
            // incarnation number must be durable before it is used.
            Message::Request(Request { id, .. })
            | Message::Relay(Request { id, .. })
            | Message::Reply(Reply { id, .. }) => src != id.gateway,
            _ => false,
        }
    }

    /// Returns whether handling this message is a [barrier](crate::release): the resulting state
    /// must be synced before any further message is sent. This applies to a new view, which may
    /// change the head or the tail, and to the `Caught` that makes a tail hand over to its learner.
    pub fn is_barrier(&self) -> bool {
        matches!(
            self,
            Message::Views(coordinator::Msg::Install(_))
                | Message::Caught(Caught { done: true, .. })
        )
    }

    /// Returns what the message means to the replica `id`, which has this view. Only a head gets
    /// `Committed`, and it gets no `Durable`.
    #[inline]
    pub fn heard_by(self, id: Id, view: &View) -> Self {
        match self {
            Message::Durable(it) if view.head() == Some(id) => Message::Committed(it),
            Message::Committed(it) if view.head() != Some(id) => Message::Durable(it),
            other => other,
        }
    }
}

impl Debug for Message {
    /// Prints the variant's name, and the fields without the name of their type.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (name, fields) = self.parts();
        let Some(fields) = fields else { return f.write_str(name) };
        match self {
            Message::Views(_) | Message::Level(_) | Message::Relay(_) => {
                f.debug_tuple(name).field(fields).finish()
            }
            Message::CommitNotice(Update { term, index, entry }) => {
                let mut notice = f.debug_struct(name);
                notice.field("term", term).field("index", index).field("entry", entry).finish()
            }
            Message::Committed(Durable { term, index })
            | Message::Synced(Durable { term, index }) => {
                f.debug_struct(name).field("term", term).field("index", index).finish()
            }
            Message::ReadAhead(Fetch { since, after }) => {
                f.debug_struct(name).field("since", since).field("after", after).finish()
            }
            Message::CommitQuery(Unsure { epoch })
            | Message::DataDiverged(epoch)
            | Message::JoinIfNeeded(epoch)
            | Message::Rebootstrap(epoch) => f.debug_struct(name).field("epoch", epoch).finish(),
            _ => fields.fmt(f),
        }
    }
}
