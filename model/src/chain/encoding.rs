//! Translates between a chain's wire and storage enums, which are frozen for compatibility, and
//! internal enums that have one variant per meaning.
//!
//! [`Msg`], [`Report`], [`Key`] and [`Row`] fix the bytes on the wire and on disk. Several of their
//! variants have more than one meaning, and only this module tells those apart. Handlers match on
//! [`Message`] and `Reported`. How a batch fits into an [`Op`](crate::kv::Op) is the same for
//! both protocols, and is in `kv/batch.rs`.

use super::msg::{
    Ack, Caught, Changes, Durable, Fetch, Missing, Request, Resume, Resumed, Rows, Scan, ScanFor,
    Unsure, Update,
};
use super::{Cursor, Entry, Key, Msg, Report, Row, Term, Transfer, View};
use crate::coordinator;
use crate::coordinator::msg::{Install, Lease};
use crate::encoding::{CHANGE_COORDINATORS, Route, prints_decoded};
use crate::store::Store;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};

/// The sentinel transfer state of a member whose data has diverged from the other members'. It
/// cannot collide with a real transfer, because none begins in epoch 0.
pub const DIVERGED: Transfer = Transfer::Learning { since: 0, place: Cursor::After(None) };

/// [`View::allowed`] of a chain that an operator has re-bootstrapped from older data.
pub const REBOOTSTRAPPED: Option<u32> = Some(0);

/// The sentinel [`Term::boot`] of an epoch's final term, which a tail enters to freeze its log
/// while the head is down.
const FINAL_BOOT: u32 = u32::MAX;

/// The sentinel epoch that turns a `Silent` report into a request that a replica leave its chain.
const LEAVE_EPOCH: u64 = u64::MAX;

/// The store key that marks a replica as leaving its chain. It reuses the coordinator's vote key,
/// which is otherwise unused in a replica's store.
const LEAVING: Key = Key::Views(coordinator::Key::Vote);

/// The store key of the index that [`consistent_at`] returns. It is free because log indexes start
/// at 1.
const CONSISTENT_AT: Key = Key::Log(0);

/// A decoded [`Msg`], with one variant per meaning. An undocumented variant corresponds to the
/// `Msg` variant of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A batch of commands that change nothing.
    ReadBatch(Request),
    /// A batch of commands that may write.
    WriteBatch(Request),
    /// A read of one key.
    Read(Request),
    /// A write of one key.
    Write(Request),
    /// An entry for the successor's log.
    Update(Update),
    /// The replica's own disk has the log up to `index`.
    Synced {
        term: Term,
        index: u64,
    },
    /// The disks of all members before the receiver have the log up to an index.
    Durable(Durable),
    Ack(Ack),
    Missing(Missing),
    /// A replica tells its node that it has committed a batch.
    CommitNotice {
        term: Term,
        index: u64,
        entry: Entry,
    },
    /// A request for the receiver's commit index. The sender is unsure which of its log entries are
    /// committed, or is checking whether its own disk was rolled back.
    CommitQuery {
        epoch: u64,
    },
    /// A member tells the head how far it has committed, and in which term.
    Committed {
        term: Term,
        index: u64,
    },
    Fetch(Fetch),
    Rows(Rows),
    Caught(Caught),
    Changes(Changes),
    Resume(Resume),
    Resumed(Resumed),
    /// The audit has found that this replica's data differs from that of a majority.
    DataDiverged {
        epoch: u64,
    },
    Install(Install<View>),
    Lease(Lease),
    /// An operator tells the replica to join its chain, or to stay in it.
    Join,
    /// An operator tells the replica to leave its chain.
    Leave,
    /// An operator asks to re-bootstrap the chain from this replica's data.
    Rebootstrap {
        epoch: u64,
    },
    Scan(Scan),
    ScanFor(ScanFor),
    /// A message for a gateway, a client or a coordinator.
    Other(Msg),
}

/// Classifies a message by its receiver: the sender itself, the head of `view`, or another replica.
#[inline]
pub fn route(src: Id, dst: Id, view: &View) -> Route {
    if src == dst {
        Route::ToSelf
    } else if view.head() == Some(dst) {
        Route::ToHead
    } else {
        Route::ToPeer
    }
}

/// Returns whether a message is [`Message::Synced`], without decoding it.
#[inline]
pub fn is_synced(src: Id, dst: Id, msg: &Msg) -> bool {
    src == dst && matches!(msg, Msg::Durable(_))
}

impl Message {
    /// Decodes `msg`, whose meaning may depend on its sender and receiver (`route`).
    #[inline]
    pub fn decode(msg: Msg, route: Route) -> Self {
        match msg {
            Msg::Request(request) => match (request.op.batch(), request.op.is_read()) {
                (Some(_), true) => Self::ReadBatch(request),
                (Some(_), false) => Self::WriteBatch(request),
                (None, true) => Self::Read(request),
                (None, false) => Self::Write(request),
            },
            Msg::Update(Update { term, index, entry }) if route == Route::ToClient => {
                Self::CommitNotice { term, index, entry }
            }
            Msg::Update(update) => Self::Update(update),
            Msg::Durable(durable @ Durable { term, index }) => match route {
                Route::ToSelf => Self::Synced { term, index },
                Route::ToHead => Self::Committed { term, index },
                Route::ToClient | Route::ToPeer => Self::Durable(durable),
            },
            Msg::Ack(ack) => Self::Ack(ack),
            Msg::Missing(missing) => Self::Missing(missing),
            Msg::Unsure(Unsure { epoch }) => Self::CommitQuery { epoch },
            Msg::Fetch(fetch) => Self::Fetch(fetch),
            Msg::Rows(rows) => Self::Rows(rows),
            Msg::Caught(caught) => Self::Caught(caught),
            Msg::Changes(changes) => Self::Changes(changes),
            Msg::Resume(resume) => Self::Resume(resume),
            Msg::Resumed(Resumed { since, .. }) if route == Route::ToSelf => {
                Self::DataDiverged { epoch: since }
            }
            Msg::Resumed(resumed) => Self::Resumed(resumed),
            Msg::Views(coordinator::Msg::Install(install)) => Self::Install(install),
            Msg::Views(coordinator::Msg::Lease(lease)) => Self::Lease(lease),
            Msg::Views(coordinator::Msg::Report(ref report)) => match Reported::decode(report) {
                Reported::Join => Self::Join,
                Reported::Leave => Self::Leave,
                Reported::Rebootstrap { epoch } => Self::Rebootstrap { epoch },
                _ => Self::Other(msg),
            },
            Msg::Scan(scan) => Self::Scan(scan),
            Msg::ScanFor(scan) => Self::ScanFor(scan),
            _ => Self::Other(msg),
        }
    }

    /// Encodes this message for the wire. It decodes to the same variant only if it travels between
    /// the sender and receiver that the variant documents.
    #[inline]
    pub fn encode(self) -> Msg {
        let report = |report| Msg::Views(coordinator::Msg::Report(report));
        match self {
            Self::ReadBatch(request) | Self::WriteBatch(request) => Msg::Request(request),
            Self::Read(request) | Self::Write(request) => Msg::Request(request),
            Self::Update(update) => Msg::Update(update),
            Self::Synced { term, index } => Msg::Durable(Durable { term, index }),
            Self::Durable(durable) => Msg::Durable(durable),
            Self::Ack(ack) => Msg::Ack(ack),
            Self::Missing(missing) => Msg::Missing(missing),
            Self::CommitNotice { term, index, entry } => Msg::Update(Update { term, index, entry }),
            Self::CommitQuery { epoch } => Msg::Unsure(Unsure { epoch }),
            Self::Committed { term, index } => Msg::Durable(Durable { term, index }),
            Self::Fetch(fetch) => Msg::Fetch(fetch),
            Self::Rows(rows) => Msg::Rows(rows),
            Self::Caught(caught) => Msg::Caught(caught),
            Self::Changes(changes) => Msg::Changes(changes),
            Self::Resume(resume) => Msg::Resume(resume),
            Self::Resumed(resumed) => Msg::Resumed(resumed),
            Self::DataDiverged { epoch } => Msg::Resumed(Resumed { since: epoch, goes_on: false }),
            Self::Install(install) => Msg::Views(coordinator::Msg::Install(install)),
            Self::Lease(lease) => Msg::Views(coordinator::Msg::Lease(lease)),
            Self::Join => report(Report::Join),
            Self::Leave => report(Report::Silent { epoch: LEAVE_EPOCH }),
            Self::Rebootstrap { epoch } => report(Report::BeginAnew { epoch }),
            Self::Scan(scan) => Msg::Scan(scan),
            Self::ScanFor(scan) => Msg::ScanFor(scan),
            Self::Other(msg) => msg,
        }
    }
}

/// A decoded [`Report`], with one variant per meaning. An undocumented variant corresponds to the
/// `Report` variant of the same name.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reported<'a> {
    Join,
    /// See [`Message::Leave`].
    Leave,
    Ready {
        since: u64,
    },
    Silent {
        epoch: u64,
    },
    /// A request to remove the `lost` members, even if fewer than `min-copies` remain.
    ForceRemove {
        epoch: u64,
        lost: &'a BTreeSet<Id>,
    },
    /// A request that the view after `epoch` have these coordinators.
    ChangeCoordinators {
        epoch: u64,
        coordinators: &'a BTreeSet<Id>,
    },
    /// A request to re-bootstrap the chain from the sender's data.
    Rebootstrap {
        epoch: u64,
    },
}

impl<'a> Reported<'a> {
    pub(super) fn decode(report: &'a Report) -> Self {
        match *report {
            Report::Join => Self::Join,
            Report::Ready { since } => Self::Ready { since },
            Report::Silent { epoch: LEAVE_EPOCH } => Self::Leave,
            Report::Silent { epoch } => Self::Silent { epoch },
            Report::Reform { epoch, ref lost } => match epoch.checked_sub(CHANGE_COORDINATORS) {
                Some(epoch) => Self::ChangeCoordinators { epoch, coordinators: lost },
                None => Self::ForceRemove { epoch, lost },
            },
            Report::BeginAnew { epoch } => Self::Rebootstrap { epoch },
        }
    }
}

/// Encodes [`Reported::ChangeCoordinators`]. Returns `None` if `epoch` is too large to encode.
pub(super) fn change_coordinators(epoch: u64, coordinators: BTreeSet<Id>) -> Option<Report> {
    Some(Report::Reform { epoch: epoch.checked_add(CHANGE_COORDINATORS)?, lost: coordinators })
}

/// A decoded row of a [`Changes`] message.
pub(super) enum Change {
    /// A committed log entry that the tail has retained, with its index.
    Retained(u64, Row),
    /// The learner's rows are consistent once it has committed this index.
    ConsistentAt(u64),
    /// A row that a committed log entry has written or deleted.
    Written(Key, Row),
}

impl Change {
    pub(super) fn decode(row: (Key, Row)) -> Self {
        match row {
            (Key::Log(index), row) => Self::Retained(index, row),
            (_, Row::Committed { index, .. }) => Self::ConsistentAt(index),
            (key, row) => Self::Written(key, row),
        }
    }

    pub(super) fn encode(self) -> (Key, Row) {
        match self {
            Self::Retained(index, row) => (Key::Log(index), row),
            Self::ConsistentAt(index) => (Key::Committed, Row::Committed { index, keys: 0 }),
            Self::Written(key, row) => (key, row),
        }
    }
}

/// Returns the index that a learner has to commit before its rows are consistent, or 0.
pub fn consistent_at(store: &impl Store<Key, Row>) -> u64 {
    let Some(Row::Committed { index, .. }) = store.get(&CONSISTENT_AT) else { return 0 };
    index
}

pub(super) fn set_consistent_at(store: &mut impl Store<Key, Row>, index: u64) {
    store.put(CONSISTENT_AT, Row::Committed { index, keys: 0 });
}

/// Returns whether an operator has told the replica with this store to leave its chain.
pub(super) fn is_leaving(store: &impl Store<Key, Row>) -> bool {
    store.get(&LEAVING).is_some()
}

/// Marks the replica as leaving its chain by storing its current boot number. `None` clears the
/// mark.
pub(super) fn set_leaving(store: &mut impl Store<Key, Row>, boot: Option<u32>) {
    match boot {
        Some(boot) => store.put(LEAVING, Row::Incarnation(boot)),
        None => store.delete(&LEAVING),
    }
}

impl Term {
    /// Returns the final term of an epoch, which sorts after the terms of all its heads.
    pub(super) const fn final_of(epoch: u64, last: u64) -> Self {
        Term { epoch, boot: FINAL_BOOT, last }
    }

    pub(super) fn is_final_of(self, epoch: u64) -> bool {
        (self.epoch, self.boot) == (epoch, FINAL_BOOT)
    }
}

impl Debug for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Term { epoch, boot, last } = self;
        let name = format_args!("final");
        let boot: &dyn Debug = if prints_decoded(f) && *boot == FINAL_BOOT { &name } else { boot };
        let mut term = f.debug_struct("Term");
        term.field("epoch", epoch).field("boot", boot).field("last", last).finish()
    }
}

impl Debug for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            _ if prints_decoded(f) => Reported::decode(self).fmt(f),
            Self::Join | Self::Ready { .. } => Reported::decode(self).fmt(f),
            Self::Silent { epoch } => f.debug_struct("Silent").field("epoch", epoch).finish(),
            Self::Reform { epoch, lost } => {
                f.debug_struct("Reform").field("epoch", epoch).field("lost", lost).finish()
            }
            Self::BeginAnew { epoch } => f.debug_struct("BeginAnew").field("epoch", epoch).finish(),
        }
    }
}

impl Debug for Transfer {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            _ if prints_decoded(f) && *self == DIVERGED => f.write_str("Diverged"),
            Self::HandedOver => f.write_str("HandedOver"),
            Self::Learning { since, place } => {
                f.debug_struct("Learning").field("since", since).field("place", place).finish()
            }
        }
    }
}

impl Debug for Key {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            _ if prints_decoded(f) && *self == CONSISTENT_AT => f.write_str("ConsistentAt"),
            Self::View => f.write_str("View"),
            Self::Committed => f.write_str("Committed"),
            Self::Started => f.write_str("Started"),
            Self::Lane(gateway, lane) => f.debug_tuple("Lane").field(gateway).field(lane).finish(),
            Self::Log(index) => f.debug_tuple("Log").field(index).finish(),
            Self::Data(key) => f.debug_tuple("Data").field(key).finish(),
            Self::Views(key) => f.debug_tuple("Views").field(key).finish(),
            Self::Transfer => f.write_str("Transfer"),
            Self::Tombstone(key) => f.debug_tuple("Tombstone").field(key).finish(),
            Self::Term => f.write_str("Term"),
        }
    }
}

#[cfg(test)]
mod tests;
