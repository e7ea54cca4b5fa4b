//! Encodes newer values in the types that fix a ring's bytes on the wire, and decodes them.
//!
//! Some values of [`Report`] and [`Listed`] have a second meaning, and only this module knows
//! which. Batches and values with a deadline are encoded in `kv/batch.rs` and `kv/annotated.rs`.

use super::{Ballot, Listed, Report};
pub use crate::compat::ring::encoding::Message;
use crate::encoding::{CHANGE_COORDINATORS, prints_decoded};
use crate::kv::{self, Outcome};
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};

/// The sentinel in [`RepairCursor::again`](super::RepairCursor::again) that marks a repair round as
/// running at the slow pace.
pub(super) const SLOW_PACE: u8 = u8::MAX;

/// A decoded [`Report`]. Undocumented variants match the `Report` variant of the same name.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reported<'a> {
    Stabilized {
        epoch: u64,
    },
    Join,
    Leave,
    Stay,
    Members {
        gone: &'a BTreeSet<Id>,
    },
    GiveUp {
        epoch: u64,
        lost: &'a BTreeSet<Id>,
    },
    /// An operator force-removes the `lost` nodes, accepting the loss of their data.
    ForceRemove {
        epoch: u64,
        lost: &'a BTreeSet<Id>,
    },
    /// Requests that the view after `epoch` have these coordinators.
    ChangeCoordinators {
        epoch: u64,
        coordinators: &'a BTreeSet<Id>,
    },
}

impl<'a> Reported<'a> {
    pub(super) fn decode(report: &'a Report) -> Self {
        match *report {
            Report::Stabilized { epoch } => Self::Stabilized { epoch },
            Report::Join => Self::Join,
            Report::Leave => Self::Leave,
            Report::Stay => Self::Stay,
            Report::Members { ref gone } => Self::Members { gone },
            Report::GiveUp { epoch, ref lost } => Self::GiveUp { epoch, lost },
            Report::Reform { epoch, ref lost } => match epoch.checked_sub(CHANGE_COORDINATORS) {
                Some(epoch) => Self::ChangeCoordinators { epoch, coordinators: lost },
                None => Self::ForceRemove { epoch, lost },
            },
        }
    }
}

/// Encodes [`Reported::ChangeCoordinators`]. Returns `None` if the epoch is too large to encode.
pub(super) fn change_coordinators(epoch: u64, coordinators: BTreeSet<Id>) -> Option<Report> {
    Some(Report::Reform { epoch: epoch.checked_add(CHANGE_COORDINATORS)?, lost: coordinators })
}

/// Encodes the index of one of a batch's proposals as an `Outcome`. A register stores this index
/// instead of the batch's replies.
#[doc(hidden)]
pub fn encode_proposal(number: usize) -> Outcome {
    Outcome::Number(number as i64)
}

/// Decodes the proposal index that a register stores as a batch's outcome.
pub(super) fn decode_proposal(outcome: &Outcome) -> Option<usize> {
    let Outcome::Number(number) = outcome else { return None };
    Some(*number as usize)
}

impl Listed {
    /// Returns the key's expiry time, if this is the extra row that encodes it. That row follows
    /// the key's regular row and has a ballot of epoch 0, so it never wins when listings are
    /// merged.
    pub fn deadline(&self) -> Option<i64> {
        let Ballot { epoch: 0, n, incarnation: 0, .. } = self.accepted else { return None };
        Some(n.cast_signed())
    }

    pub(super) fn of_deadline(key: kv::Key, deadline: i64) -> Self {
        let accepted = Ballot { n: deadline.cast_unsigned(), ..Ballot::default() };
        Listed { key, accepted, is_live: true }
    }

    /// Marks this row as copied by `node` rather than voted for. The node's id replaces the
    /// gateway's in the ballot, so the row cannot form a quorum with other replicas' rows.
    pub(super) fn without_vote(self, node: Id) -> Self {
        Listed { accepted: Ballot { gateway: node, ..self.accepted }, ..self }
    }
}

impl Debug for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reform { epoch, lost } if !prints_decoded(f) => {
                f.debug_struct("Reform").field("epoch", epoch).field("lost", lost).finish()
            }
            _ => Reported::decode(self).fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::print_decoded;

    #[test]
    fn a_change_of_coordinators_travels_as_a_reform() {
        let report = change_coordinators(5, [Id::from(9)].into()).unwrap();
        assert_eq!(format!("{report:?}"), "Reform { epoch: 9223372036854775813, lost: {Id(9)} }");
        let decoded = "ChangeCoordinators { epoch: 5, coordinators: {Id(9)} }";
        assert_eq!(print_decoded(&report), decoded);
    }
}
