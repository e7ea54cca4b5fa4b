//! The steps that a gateway's call maps to for a group of reads.
//!
//! A group remembers how many replicas have voted for a key's ballot, and not which. The view is
//! stable, so any of those that have answered can stand for them.

use super::Exchange;
use super::facts::{Abstract, Evidence, Fact, OWN};
use super::gateway::voters;
use super::operation::Operation;
use crate::refinement::{Steps, Verdict};
use chainring_model::kv::{Key, Value};
use chainring_model::ring::group::{InvokeReads, KeyVote, ReadKeys, Tally, Votes};
use chainring_model::ring::msg::{Invoke, Return};
use chainring_model::ring::place::position;
use chainring_model::ring::{Ballot, Message, ProposerState, ReadGroup, View};
use stateright::actor::Id;
use std::collections::BTreeMap;

/// What a gateway may know about a key, after it has counted an answer.
struct Known<'a> {
    ballot: Ballot,
    voters: Vec<Id>,
    /// The value of the ballot, once a replica has sent it.
    value: Option<&'a Option<Value>>,
}

/// A gateway's call, as far as it concerns its groups of reads.
pub(super) struct Reads<'a, S> {
    pub io: &'a Exchange<'a>,
    /// The replica whose answers alone have values, for the keys that it has.
    pub own: Option<Id>,
    pub before: &'a ProposerState<S>,
    pub after: &'a ProposerState<S>,
}

impl<S> Reads<'_, S> {
    /// Checks each request and outcome that the call sends, and what it remembers of other reads.
    pub fn map<'a>(
        &self,
        received: Option<(Id, &Message)>,
        sent: impl Iterator<Item = (Id, &'a Message)>,
        steps: &mut Steps,
    ) -> Verdict {
        let mut returns = Vec::new();
        for (dst, msg) in sent {
            match msg {
                Message::ReadKeys(request) => self.check_request(dst, request, steps)?,
                Message::ReturnReads(answer) => returns.extend(&answer.returns),
                _ => {}
            }
        }
        let mut returns = returns.into_iter().peekable();
        let mut concerned = None;
        match received {
            Some((_, Message::InvokeReads(invoke))) => {
                concerned = Some(invoke.id.lane);
                self.check_start(invoke, steps)?;
            }
            Some((src, Message::Votes(votes))) => {
                if let Some(group) = self.before.groups.get(&votes.id.lane) {
                    concerned = Some(votes.id.lane);
                    self.count(group, (src, votes), &mut returns, steps)?;
                }
            }
            _ => {}
        }
        let mut others = self.after.groups.iter().filter(|(lane, _)| Some(**lane) != concerned);
        let is_kept = |(lane, after): (&u32, &ReadGroup)| {
            let before = self.before.groups.get(lane);
            before.is_some_and(|it| {
                (it.id, &it.count, &it.reads) == (after.id, &after.count, &after.reads)
            })
        };
        steps.need("only its answers change a group", others.all(is_kept))?;
        let is_in_view = self.after.groups.is_empty() || self.before.view == self.after.view;
        steps.need("a group ends with its view", is_in_view)?;
        steps.need("a group returns only reads that votes decide", returns.next().is_none())
    }

    /// Returns whether a replica's answer has the value of a read's key.
    fn has_value(&self, read: &Invoke, replica: Id) -> bool {
        let replicas = self.before.view.replicas(position(&read.key));
        self.own.is_none_or(|own| own == replica || !replicas.contains(&own))
    }

    /// Checks that a replica is asked for the keys and values that its answer will count for.
    fn check_request(&self, dst: Id, request: &ReadKeys, steps: &Steps) -> Verdict {
        let is_of = |group: &ReadGroup| {
            let places = group.count.places(dst);
            let is_asked = |((index, _), (key, wants_value)): (&(usize, bool), &(Key, bool))| {
                let is_for =
                    |it: &Invoke| it.key == *key && self.has_value(it, dst) == *wants_value;
                group.reads[*index].as_ref().is_none_or(is_for)
            };
            (request.id, request.epoch) == (group.id, self.after.view.epoch)
                && places.len() == request.keys.len()
                && places.iter().zip(&request.keys).all(is_asked)
        };
        let group = self.after.groups.get(&request.id.lane);
        steps.need("a group asks for its keys, in its epoch", group.is_some_and(is_of))
    }

    /// Checks that a new group has a new id, its client's reads, and no answers yet.
    fn check_start(&self, invoke: &InvokeReads, steps: &Steps) -> Verdict {
        let id = invoke.id;
        let [before, after] = [self.before, self.after].map(|it| it.groups.get(&id.lane));
        let Some(group) = after.filter(|_| before != after) else { return Ok(()) };
        let is_new = group.id.incarnation == self.before.incarnation
            && self.before.lanes.get(&id.lane).is_none_or(|slot| slot.seq < group.id.seq)
            && self.after.lanes.get(&id.lane).is_some_and(|slot| slot.seq == group.id.seq);
        steps.need("a group has a new id", is_new)?;
        let has_reads = group.reads.iter().map(Option::as_ref).eq(invoke.reads.iter().map(Some));
        steps.need("a group has its client's reads", has_reads)?;
        let mut tallies = (0..group.reads.len()).filter_map(|index| group.count.tally(index));
        let is_empty = |it: &Tally| it.votes == 0 && it.value.is_none();
        steps.need("a group begins without votes", tallies.all(is_empty))?;
        steps.need("a group begins in a stable view", self.after.view.is_stable())
    }

    /// Follows each key of a group through a replica's answer.
    fn count<'a>(
        &self,
        group: &ReadGroup,
        (src, answer): (Id, &Votes),
        returns: &mut std::iter::Peekable<impl Iterator<Item = &'a Return>>,
        steps: &mut Steps,
    ) -> Verdict {
        let view = &self.before.view;
        let unanswered = Vec::from_iter(group.count.unanswered());
        let counts = answer.id == group.id && unanswered.contains(&src);
        let after = self.after.groups.get(&group.id.lane);
        if !counts {
            return steps.need("a group counts only its own answers, once", after == Some(group));
        }
        let is_counted = after.is_none_or(|it| it.count.unanswered().all(|other| other != src));
        steps.need("a group counts only its own answers, once", is_counted)?;
        let places = group.count.places(src).iter().map(|(index, _)| *index);
        let votes = BTreeMap::from_iter(places.zip(&answer.votes));
        for index in 0..group.reads.len() {
            let (Some(read), Some(tally)) = (&group.reads[index], group.count.tally(index)) else {
                continue;
            };
            let vote = votes.get(&index).and_then(|it| it.as_ref());
            let known = self.known(read, tally, &unanswered, (src, vote));
            if let Some(returned) = returns.next_if(|it| it.id == read.id) {
                self.finish(view, read, &known, returned, steps)?;
            } else if let Some(kept) = after.and_then(|it| it.count.tally(index)) {
                let is_known = kept.ballot == known.ballot
                    && kept.votes <= known.voters.len()
                    && kept.value.as_ref().is_none_or(|it| Some(it) == known.value);
                steps.need("a group remembers only the votes and values that it got", is_known)?;
            }
        }
        Ok(())
    }

    /// Adds a replica's vote to what a tally stands for, if they are of one ballot.
    fn known<'a>(
        &self,
        read: &Invoke,
        tally: &'a Tally,
        unanswered: &[Id],
        (src, vote): (Id, Option<&'a KeyVote>),
    ) -> Known<'a> {
        let replicas = self.before.view.replicas(position(&read.key));
        let answered = replicas.iter().copied().filter(|it| !unanswered.contains(it));
        let voters = answered.take(tally.votes).collect();
        let mut known = Known { ballot: tally.ballot, voters, value: tally.value.as_ref() };
        let is_empty = tally.votes == 0 && tally.value.is_none();
        if let Some(vote) = vote.filter(|it| is_empty || it.accepted == tally.ballot) {
            known.ballot = vote.accepted;
            known.voters.extend(vote.voted.then_some(src));
            known.value = known.value.or(self.has_value(read, src).then_some(&vote.value));
        }
        known
    }

    /// Takes the step `finish` for a read, and executes that read again.
    fn finish(
        &self,
        view: &View,
        read: &Invoke,
        known: &Known,
        returned: &Return,
        steps: &mut Steps,
    ) -> Verdict {
        let mut evidence = Evidence::default();
        evidence.facts.push(Fact::Request);
        known.voters.iter().for_each(|it| evidence.reply(true, view.epoch, *it, known.ballot));
        let facts = [&*evidence.facts, &[]];
        let mut it = Abstract::new(position(&read.key), [view; 2], facts, Vec::new(), Vec::new());
        let (epoch, ballot, voters) = voters(&mut it, known.ballot);
        steps.take("finish", it.state.finish(OWN, epoch, ballot, voters))?;
        let Some(value) = known.value else {
            return steps.need("a replica has sent the value that a group reads", false);
        };
        let expected = Operation::invoked(read).read(self.io, value.as_ref(), steps)?;
        steps.same("the outcome", &expected, &returned.outcome)
    }
}
