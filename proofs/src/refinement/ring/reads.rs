//! The steps that a gateway's call maps to for a group of reads.
//!
//! A group remembers how many replicas have voted for a key's ballot, and not which. The view is
//! stable, so any of those that have answered can stand for them.

use super::Exchange;
use super::facts::{Abstract, Evidence, Fact, OWN};
use super::gateway::voters;
use super::operation::Operation;
use crate::refinement::{Steps, Verdict};
use chainring_model::kv::{OpId, Value};
use chainring_model::ring::group::{KeyVote, Tally, Votes};
use chainring_model::ring::msg::{Invoke, Return};
use chainring_model::ring::place::position;
use chainring_model::ring::{Ballot, Message, ProposerState, ReadGroup, View};
use stateright::actor::Id;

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
    /// Checks each outcome that the call returns, and what it remembers of the other reads.
    pub fn map<'a>(
        &self,
        received: Option<(Id, &Message)>,
        sent: impl Iterator<Item = &'a Message>,
        steps: &mut Steps,
    ) -> Verdict {
        let returns = sent.filter(|msg| matches!(msg, Message::ReturnReads(_)));
        let mut returns = returns.flat_map(Message::returns).peekable();
        match received {
            Some((_, Message::InvokeReads(group))) => self.check_start(group.id, steps)?,
            Some((src, Message::Votes(votes))) => {
                if let Some(group) = self.before.groups.get(&votes.id.lane) {
                    self.count(group, (src, votes), &mut returns, steps)?;
                }
            }
            _ => {}
        }
        steps.need("a group returns only reads that votes decide", returns.next().is_none())
    }

    /// Checks that a new group has a new id, and no answers yet.
    fn check_start(&self, id: OpId, steps: &Steps) -> Verdict {
        let [before, after] = [self.before, self.after].map(|it| it.groups.get(&id.lane));
        let Some(group) = after.filter(|_| before != after) else { return Ok(()) };
        let is_new = group.id.incarnation == self.before.incarnation
            && self.before.lanes.get(&id.lane).is_none_or(|slot| slot.seq < group.id.seq)
            && self.after.lanes.get(&id.lane).is_some_and(|slot| slot.seq == group.id.seq);
        let mut tallies = (0..group.reads.len()).filter_map(|index| group.count.tally(index));
        steps.need("a group has a new id", is_new)?;
        steps.need("a group begins without votes", tallies.all(|it| it.votes == 0))?;
        let view = &self.after.view;
        steps.need("a group begins in a stable view", view.is_stable() && group.epoch == view.epoch)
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
        let counts =
            answer.id == group.id && group.epoch == view.epoch && unanswered.contains(&src);
        let after = self.after.groups.get(&group.id.lane);
        if !counts {
            return steps.need("a group counts only its own answers, once", after == Some(group));
        }
        let is_counted = after.is_none_or(|it| it.count.unanswered().all(|other| other != src));
        steps.need("a group counts only its own answers, once", is_counted)?;
        let places = group.count.places(src).iter().map(|(index, _)| *index);
        for (index, vote) in places.zip(&answer.votes) {
            let (Some(read), Some(tally)) = (&group.reads[index], group.count.tally(index)) else {
                continue;
            };
            let known = self.known(read, tally, &unanswered, (src, vote.as_ref()));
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
        if let Some(vote) = vote.filter(|it| tally.answers == 0 || it.accepted == tally.ballot) {
            known.ballot = vote.accepted;
            known.voters.extend(vote.voted.then_some(src));
            let has_value = self.own.is_none_or(|own| own == src || !replicas.contains(&own));
            known.value = known.value.or(has_value.then_some(&vote.value));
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
