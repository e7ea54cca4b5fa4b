//! Finds a member whose rows differ from those of the other members.
//!
//! The protocol itself never lets members diverge (the property *agreement*), but a memory fault, a
//! disk fault or a bug can. So each member's node runs an *auditor*, which works in rounds:
//!
//! 1. The node takes the next range of its keys, as of one commit index, and spreads the rows over
//!    a few buckets. It gives its auditor a digest of each bucket ([`Msg::Round`]), and asks the
//!    other members for theirs.
//! 2. They [answer](Msg::Answer) for the same commit index. A member that has committed further
//!    omits the buckets that later entries have touched.
//! 3. If a majority of the members agrees on a different digest for some bucket, this member is
//!    [outvoted](Finding::Outvoted), and gets [`DataDiverged`](super::Message::DataDiverged).
//! 4. If digests differ and none has a majority, as with two members, no member can tell which is
//!    right. That is [disputed](Finding::Disputed), and reported to the operator.
//!
//! A full copy inherits the errors of its source, so the two are no majority against a third
//! member. A copy therefore has a vote against this member only if this member has since compared
//! all its keys with the others, or is itself a later copy ([`Msg::Copies`]).
//!
//! An auditor checks only its own member, and persists nothing: after a restart it detects the same
//! divergence again.

use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub use crate::compat::chain::resync;

/// A message to an auditor.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Msg {
    /// The auditor's node begins a round. Accepted only from the auditor's own id.
    Round {
        /// Round number, unique for this member even across restarts.
        number: u64,
        /// The other members.
        others: Vec<Id>,
        /// This member's digest of each bucket.
        digests: Vec<u64>,
    },
    /// Another member's digests for a round.
    Answer {
        /// Number of the round that is answered.
        number: u64,
        /// Digest of each bucket, or `None` if it has changed since the round's commit index.
        digests: Vec<Option<u64>>,
    },
    /// The auditor's node says where the members' data comes from, before it passes on any answer
    /// of the round. Accepted only from the auditor's own id.
    #[non_exhaustive]
    Copies {
        /// The epoch in which this member last agreed with the others on all keys, or in which it
        /// was copied from one of them.
        agreed_in: u64,
        /// The epoch in which each other member last began a full copy.
        copied_in: Vec<(Id, u64)>,
    },
}

impl Msg {
    /// Creates a [`Msg::Copies`].
    pub fn copies(agreed_in: u64, copied_in: Vec<(Id, u64)>) -> Self {
        Msg::Copies { agreed_in, copied_in }
    }
}

/// The result of an audit round, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
#[non_exhaustive]
pub enum Finding {
    /// No bucket has enough answers for a verdict yet.
    #[default]
    Open,
    /// A majority agrees with this member's digest for every bucket that has a verdict.
    Agreed,
    /// All members have answered for some bucket, and no digest has a majority, or one has it only
    /// through a copy.
    Disputed,
    /// For some bucket, a majority agrees on a digest that differs from this member's.
    Outvoted,
}

/// The digests that an auditor has collected in the newest round.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct AuditorState {
    number: u64,
    own: Vec<u64>,
    /// Each other member's digests; empty until it has answered.
    answers: BTreeMap<Id, Vec<Option<u64>>>,
    /// The members that may have copied another one's error.
    copies: BTreeSet<Id>,
}

impl AuditorState {
    /// Returns the result of the newest round, given the answers so far.
    pub fn finding(&self) -> Finding {
        let buckets = self.own.iter().enumerate();
        buckets.map(|(bucket, own)| self.judge(bucket, *own)).max().unwrap_or_default()
    }

    /// Counts the buckets for which every member has answered with this member's digest.
    pub fn unanimous_buckets(&self) -> usize {
        let buckets = self.own.iter().enumerate();
        let agreeing = |bucket, own| self.votes(bucket).filter(|(_, vote)| *vote == own).count();
        buckets.filter(|(bucket, own)| agreeing(*bucket, **own) == self.answers.len()).count()
    }

    /// Lists the other members that have a digest for a bucket.
    fn votes(&self, bucket: usize) -> impl Iterator<Item = (Id, u64)> {
        self.answers.iter().filter_map(move |(id, digests)| Some((*id, (*digests.get(bucket)?)?)))
    }

    fn judge(&self, bucket: usize, own: u64) -> Finding {
        let members = self.answers.len() + 1;
        let agreeing = 1 + self.votes(bucket).filter(|(_, vote)| *vote == own).count();
        let independent = || self.votes(bucket).filter(|(id, _)| !self.copies.contains(id));
        let count = |digest: u64| independent().filter(|(_, vote)| *vote == digest).count();
        if agreeing * 2 > members {
            Finding::Agreed
        } else if independent().any(|(_, digest)| count(digest) * 2 > members) {
            Finding::Outvoted
        } else if self.votes(bucket).count() == self.answers.len() {
            Finding::Disputed
        } else {
            Finding::Open
        }
    }
}

/// The actor that compares a member's data digests with those of the other members. Its state is an
/// [`AuditorState`].
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Auditor;

impl Actor for Auditor {
    type Msg = Msg;
    type Timer = ();
    type State = AuditorState;
    type Storage = ();
    type Random = ();

    fn on_start(&self, _: Id, _: &Option<()>, _: &mut Out<Self>) -> AuditorState {
        AuditorState::default()
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, AuditorState>,
        src: Id,
        msg: Msg,
        _: &mut Out<Self>,
    ) {
        match msg {
            Msg::Round { number, others, digests } if src == id => {
                let answers = others.into_iter().map(|other| (other, Vec::new())).collect();
                let copies = BTreeSet::new();
                *state = Cow::Owned(AuditorState { number, own: digests, answers, copies });
            }
            Msg::Copies { agreed_in, copied_in } if src == id => {
                let later = copied_in.into_iter().filter(|(_, epoch)| *epoch > agreed_in);
                state.to_mut().copies = later.map(|(member, _)| member).collect();
            }
            Msg::Answer { number, digests }
                if number == state.number && state.answers.contains_key(&src) =>
            {
                state.to_mut().answers.insert(src, digests);
            }
            Msg::Round { .. } | Msg::Answer { .. } | Msg::Copies { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests;
