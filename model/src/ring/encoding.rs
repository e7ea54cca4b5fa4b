//! Translates between a ring's released types and what their values mean.
//!
//! [`Msg`], [`Report`] and [`Listed`] fix the bytes on the wire. Some of their values have a second
//! meaning, and only this module knows which. Batches and values with a deadline are encoded in
//! `kv/batch.rs` and `kv/annotated.rs`.

use super::msg::{Behind, Scan};
use super::{Ballot, Listed, Msg, Report};
use crate::coordinator::{self, msg::Ask};
use crate::encoding::{CHANGE_COORDINATORS, Route, prints_decoded};
use crate::kv::{self, Outcome};
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};

/// [`RepairCursor::again`](super::RepairCursor::again) of a node that compares slices slowly.
pub(super) const SLOW_PACE: u8 = u8::MAX;

/// The messages that travel as a [`Msg`] of another name. Every other `Msg` means what it says.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A node asks its client to write a key again.
    Rewrite { epoch: u64, key: kv::Key },
    /// Asks a node for a sign of life. It is a scan behind the last key, so its answer is short.
    Ping { epoch: u64 },
    /// Makes a node take a step that does nothing. It asks for a view that cannot exist.
    Wake,
}

impl Message {
    /// Returns what `msg` means on this route, if that is not what it says.
    pub fn decode(msg: &Msg, route: Route) -> Option<Self> {
        match *msg {
            Msg::Behind(Behind { epoch, ref key }) if route == Route::ToClient => {
                Some(Self::Rewrite { epoch, key: key.clone() })
            }
            Msg::Scan(Scan { epoch, ticket: u64::MAX, .. }) => Some(Self::Ping { epoch }),
            Msg::Views(coordinator::Msg::Ask(Ask { epoch: u64::MAX })) => Some(Self::Wake),
            _ => None,
        }
    }

    /// Returns the `Msg` to send.
    pub fn encode(self) -> Msg {
        match self {
            Self::Rewrite { epoch, key } => Msg::Behind(Behind { epoch, key }),
            Self::Ping { epoch } => {
                let after = Some((u64::MAX, kv::Key::from("")));
                Msg::Scan(Scan { epoch, ticket: u64::MAX, after, limit: 1 })
            }
            Self::Wake => Msg::Views(coordinator::Msg::Ask(Ask { epoch: u64::MAX })),
        }
    }
}

/// The meaning of a [`Report`]. A variant without a comment is the `Report` of the same name.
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
    /// An operator gives up these nodes with their data.
    ForceRemove {
        epoch: u64,
        lost: &'a BTreeSet<Id>,
    },
    /// The view after `epoch` is to have these coordinators.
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

/// Encodes [`Reported::ChangeCoordinators`], unless the epoch is beyond that of any view.
pub(super) fn change_coordinators(epoch: u64, coordinators: BTreeSet<Id>) -> Option<Report> {
    Some(Report::Reform { epoch: epoch.checked_add(CHANGE_COORDINATORS)?, lost: coordinators })
}

/// Encodes which proposal of a batch has taken effect. A register keeps that as the outcome.
pub(super) fn encode_proposal(number: usize) -> Outcome {
    Outcome::Number(number as i64)
}

/// Returns the number of the proposal, given the outcome that a register keeps for a batch.
pub(super) fn decode_proposal(outcome: &Outcome) -> Option<usize> {
    let Outcome::Number(number) = outcome else { return None };
    Some(*number as usize)
}

impl Listed {
    /// Returns the key's deadline, if this row carries one. Such a row follows the key's own row,
    /// with a ballot of epoch 0, which no merge prefers to a real one.
    pub fn deadline(&self) -> Option<i64> {
        let Ballot { epoch: 0, n, incarnation: 0, .. } = self.accepted else { return None };
        Some(n.cast_signed())
    }

    pub(super) fn of_deadline(key: kv::Key, deadline: i64) -> Self {
        let accepted = Ballot { n: deadline.cast_unsigned(), ..Ballot::default() };
        Listed { key, accepted, is_live: true }
    }

    /// Marks this row as a copy that `node` has not voted for. Its ballot then names the node in
    /// place of a gateway, so it agrees with no other replica's row.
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
    fn a_message_is_decoded_as_it_was_meant() {
        let rewrite = Message::Rewrite { epoch: 5, key: "x".into() };
        assert_eq!(Message::decode(&rewrite.clone().encode(), Route::ToPeer), None);
        for meaning in [rewrite, Message::Ping { epoch: 5 }, Message::Wake] {
            assert_eq!(Message::decode(&meaning.clone().encode(), Route::ToClient), Some(meaning));
        }
    }

    #[test]
    fn a_change_of_coordinators_travels_as_a_reform() {
        let report = change_coordinators(5, [Id::from(9)].into()).unwrap();
        assert_eq!(format!("{report:?}"), "Reform { epoch: 9223372036854775813, lost: {Id(9)} }");
        let decoded = "ChangeCoordinators { epoch: 5, coordinators: {Id(9)} }";
        assert_eq!(print_decoded(&report), decoded);
    }
}
