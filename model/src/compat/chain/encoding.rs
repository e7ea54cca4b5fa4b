//! The second meanings of some values of the released [`Msg`].

use super::Msg;
use crate::chain::encoding::{LEAVE_EPOCH, Reported};
use crate::chain::msg::{
    Ack, Caught, Changes, Durable, Fetch, Missing, Request, Resume, Resumed, Rows, Scan, ScanFor,
    Unsure, Update,
};
use crate::chain::{Entry, Report, Term, View};
use crate::coordinator;
use crate::coordinator::msg::{Install, Lease};
use crate::encoding::Route;
use stateright::actor::Id;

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

#[cfg(test)]
mod tests;
