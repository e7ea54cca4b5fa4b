//! Decodes the values of [`Report`], [`Key`] and [`Row`] that have a second meaning.
//!
//! These enums fix the bytes on the wire and on disk, and cannot grow. Only this module tells the
//! meanings apart. How a batch fits into an [`Op`](crate::kv::Op) is the same for both protocols,
//! and is in `kv/batch.rs`.

use super::{Cursor, Key, Report, Row, Term, Transfer};
pub use crate::compat::chain::encoding::{Message, is_synced, route};
use crate::coordinator;
use crate::encoding::{CHANGE_COORDINATORS, prints_decoded};
use crate::store::Store;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};

/// The sentinel transfer state of a member whose data has diverged from the other members'. It
/// cannot collide with a real transfer, because none begins in epoch 0.
pub const DIVERGED: Transfer = Transfer::Learning { since: 0, place: Cursor::After(None) };

/// `View::allowed` of a chain that an operator has re-bootstrapped from older data.
pub const REBOOTSTRAPPED: Option<u32> = Some(0);

/// The sentinel [`Term::boot`] of an epoch's final term, which a tail enters to freeze its log
/// while the head is down.
const FINAL_BOOT: u32 = u32::MAX;

/// The sentinel epoch that turns a `Silent` report into a request that a replica leave its chain.
pub(crate) const LEAVE_EPOCH: u64 = u64::MAX;

/// The store key that marks a replica as leaving its chain. It reuses the coordinator's vote key,
/// which is otherwise unused in a replica's store.
const LEAVING: Key = Key::Views(coordinator::Key::Vote);

/// The store key of the index that [`consistent_at`] returns. It is free because log indexes start
/// at 1.
const CONSISTENT_AT: Key = Key::Log(0);

/// A decoded [`Report`], with one variant per meaning. An undocumented variant corresponds to the
/// `Report` variant of the same name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reported<'a> {
    Join,
    /// An operator of an earlier release tells a replica to leave.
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
    pub(crate) fn decode(report: &'a Report) -> Self {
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
