//! Counts the votes on a group of reads.

use super::{KeyVote, ReadKeys, Verdict, Votes};
use crate::kv::{self, OpId, Value};
use crate::ring::place::position;
use crate::ring::{Ballot, View};
use crate::rule::{Keeps, Rule, Rules};
use stateright::actor::Id;
use std::collections::BTreeMap;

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
    /// Starts to read at most [`MAX_KEYS`](super::MAX_KEYS) keys, and returns the request for each
    /// replica. `own` is the replica on the sender's node. Returns `None` in a joint view.
    pub fn begin<'a>(
        id: OpId,
        view: &View,
        own: Id,
        keys: impl ExactSizeIterator<Item = &'a kv::Key>,
        rules: Rules,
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
        Some((GroupRead { id, tallies, asked, rules }, requests))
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

    pub(in crate::ring) fn awaits(&self, replica: Id) -> bool {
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
        let is_chosen = self.votes * 2 > self.replicas || !rules.keeps(Rule::MajorityOfVotes);
        match self.value.take_if(|_| is_chosen) {
            Some(value) => Some(Verdict::Chosen(value)),
            None => (self.answers == self.replicas).then_some(Verdict::Alone),
        }
    }
}
