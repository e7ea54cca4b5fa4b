//! Reads of many keys in one exchange with each replica. `group/writes.rs` has the same for writes.
//!
//! Each key of a *group* is read by the rule of a [single read](super#one-read): its value is
//! chosen and current if a majority of its replicas votes for one ballot. The keys only share their
//! messages, so a group is no snapshot.
//!
//! | message | from → to | purpose |
//! |---|---|---|
//! | [`InvokeReads`] / [`ReturnReads`] | client ↔ gateway | an `Invoke` and its `Return`, for each key |
//! | [`ReadKeys`] / [`Votes`] | gateway ↔ node | a `Read` and its `Vote`, for each key |
//!
//! Equal ballots have equal values, so a node that is a replica of a key takes the value from its
//! own replica, and asks the others only for their ballots.
//!
//! A read changes nothing, and may be repeated. So a group has no retries, and completes no write.
//! A key that it cannot decide *goes on alone*: its client invokes it again, as a single read. That
//! happens if the ballots differ, if the value is large, if the epoch is over, or if the answers
//! are late. In a joint view all keys do. `gateway/reads.rs` has the gateway's handlers.

mod writes;

pub use super::limits::MAX_VALUE_BYTES;
pub use writes::{KeyPrepare, KeyPromise, PromiseKeys};

use super::msg::{Invoke, Return};
use super::place::position;
use super::{Ballot, View};
use crate::kv::{self, OpId, Value};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of keys in a group.
pub const MAX_KEYS: usize = 256;

/// A client's request to its gateway to read several keys.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct InvokeReads {
    /// The group's id. Its request slot must have no other operation.
    pub id: OpId,
    /// The reads. Their ids only tell their answers apart, and take no request slots.
    pub reads: Vec<Invoke>,
    /// The replicas to ask only if the others are late.
    pub spare: BTreeSet<Id>,
}

/// A gateway's answer to some reads of an [`InvokeReads`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[non_exhaustive]
pub struct ReturnReads {
    /// The group's id.
    pub id: OpId,
    /// The reads that have an outcome.
    pub returns: Vec<Return>,
    /// The reads that go on alone.
    pub alone: Vec<OpId>,
    /// In a group's last answer, the replicas without whose votes it has ended.
    pub unneeded: Option<BTreeSet<Id>>,
}

impl ReturnReads {
    pub(super) fn of(id: OpId) -> Self {
        ReturnReads { id, returns: Vec::new(), alone: Vec::new(), unneeded: None }
    }
}

/// A gateway's request to a replica for its votes on several keys.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct ReadKeys {
    /// The epoch of the sender's view.
    pub epoch: u64,
    /// The group's id, which no other group has, even after a restart.
    pub id: OpId,
    /// Each key, and whether its value is wanted.
    pub keys: Vec<(kv::Key, bool)>,
}

/// A replica's answer to a [`ReadKeys`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Votes {
    /// The group's id.
    pub id: OpId,
    /// The vote on each key, in the request's order. It is `None` for a key that has to be read
    /// alone.
    pub votes: Vec<Option<KeyVote>>,
}

/// The fields of a [`Vote`](super::msg::Vote) that differ between the keys of a group.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct KeyVote {
    pub accepted: Ballot,
    pub voted: bool,
    /// `None` if the key is absent, or its value was not wanted.
    #[serde(with = "kv::held")]
    pub value: Option<Value>,
}

/// The end of a key's part in a group.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Verdict {
    /// A majority has voted for this value, or for the key's absence.
    Chosen(Option<Value>),
    /// The key has to be read alone.
    Alone,
}

/// A rule that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Rule {
    /// Only answers to this group's requests count.
    OwnAnswers,
    /// Votes count only if they are for one ballot.
    OneBallot,
    /// A value needs the votes of a majority.
    Majority,
    /// A key is decided only when a replica has sent its value.
    ValueAwaited,
}

/// The rule that a mutant lacks, if any.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
struct Rules(Option<Rule>);

impl Rules {
    fn keeps(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }
}

/// The count of the votes on a group of keys.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct GroupRead {
    id: OpId,
    /// The count of each key, or `None` once it has its verdict.
    tallies: Vec<Option<Tally>>,
    /// The replicas that have not answered. Each has the indexes of the keys in its request, and
    /// whether their values were wanted.
    asked: BTreeMap<Id, Vec<(usize, bool)>>,
    rules: Rules,
}

/// The answers so far on one key.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
#[non_exhaustive]
pub struct Tally {
    replicas: usize,
    pub answers: usize,
    /// The number of answers that are votes, and not copies.
    pub votes: usize,
    /// The ballot of all answers so far.
    pub ballot: Ballot,
    /// The value of that ballot, once a replica has sent it.
    pub value: Option<Option<Value>>,
}

impl GroupRead {
    /// Starts to read at most [`MAX_KEYS`] keys, and returns the request for each replica. `own` is
    /// the replica on the sender's node. Returns `None` in a joint view.
    pub fn start<'a>(
        id: OpId,
        (view, own): (&View, Id),
        keys: impl ExactSizeIterator<Item = &'a kv::Key>,
        without: Option<Rule>,
    ) -> Option<(Self, Vec<(Id, ReadKeys)>)> {
        if !view.is_stable() {
            return None;
        }
        let (count, mut requests) = (keys.len(), BTreeMap::new());
        let mut tallies = Vec::with_capacity(count);
        for (index, key) in keys.enumerate() {
            let replicas = view.old.replicas(position(key));
            let is_local = replicas.contains(&own);
            tallies.push(Some(Tally { replicas: replicas.len(), ..Tally::default() }));
            for replica in replicas {
                let wants_value = replica == own || !is_local;
                let empty = || (Vec::with_capacity(count), Vec::with_capacity(count));
                let (keys, indexes) = requests.entry(replica).or_insert_with(empty);
                keys.push((key.clone(), wants_value));
                indexes.push((index, wants_value));
            }
        }
        let epoch = view.epoch;
        let split = |(replica, (keys, indexes))| {
            ((replica, indexes), (replica, ReadKeys { epoch, id, keys }))
        };
        let (asked, requests) = requests.into_iter().map(split).unzip();
        Some((GroupRead { id, tallies, asked, rules: Rules(without) }, requests))
    }

    /// Counts a replica's first answer. Calls `end` with the index of each key that this decides.
    pub fn on_votes(&mut self, src: Id, answer: Votes, mut end: impl FnMut(usize, Verdict)) {
        if answer.id != self.id && self.rules.keeps(Rule::OwnAnswers) {
            return;
        }
        let mut votes = answer.votes.into_iter();
        for (index, has_value) in self.asked.remove(&src).unwrap_or_default() {
            let (vote, tally) = (votes.next().flatten(), &mut self.tallies[index]);
            if let Some(verdict) =
                tally.as_mut().and_then(|it| it.count(vote, has_value, self.rules))
            {
                *tally = None;
                end(index, verdict);
            }
        }
    }

    /// Returns the replicas that were asked, and have not answered.
    pub fn unanswered(&self) -> impl Iterator<Item = Id> {
        self.asked.keys().copied()
    }

    /// Returns the index of each key that a replica has yet to answer, in the order of its request,
    /// and whether its value is wanted.
    pub fn places(&self, replica: Id) -> &[(usize, bool)] {
        self.asked.get(&replica).map_or(&[], Vec::as_slice)
    }

    pub(super) fn awaits(&self, replica: Id) -> bool {
        self.asked.contains_key(&replica)
    }

    /// Returns the count of the key with this index, until that has its verdict.
    pub fn tally(&self, index: usize) -> Option<&Tally> {
        self.tallies.get(index)?.as_ref()
    }

    /// Returns whether every key has its verdict.
    pub fn is_over(&self) -> bool {
        self.tallies.iter().all(Option::is_none)
    }
}

impl Tally {
    fn count(&mut self, vote: Option<KeyVote>, has_value: bool, rules: Rules) -> Option<Verdict> {
        let Some(KeyVote { accepted, voted, value }) = vote else { return Some(Verdict::Alone) };
        if self.answers > 0 && accepted != self.ballot && rules.keeps(Rule::OneBallot) {
            return Some(Verdict::Alone);
        }
        self.ballot = accepted;
        self.answers += 1;
        self.votes += usize::from(voted);
        if has_value || !rules.keeps(Rule::ValueAwaited) {
            self.value.get_or_insert(value);
        }
        let is_chosen = self.votes * 2 > self.replicas || !rules.keeps(Rule::Majority);
        match self.value.take_if(|_| is_chosen) {
            Some(value) => Some(Verdict::Chosen(value)),
            None => (self.answers == self.replicas).then_some(Verdict::Alone),
        }
    }
}

#[cfg(test)]
mod tests;
