//! The steps that a gateway's call maps to.
//!
//! Apart from the operations that have begun, a gateway's state only remembers messages of `ring`.
//! It forgets who promised a piggybacked ballot, so that ballot counts as proposed as soon as its
//! quorum is complete, as if its `Accept` were delayed.
//!
//! The specification lets a ballot stand for a value. So this module also checks that a ballot is
//! used once, and [`Operation`] computes its content and its outcome again.

use super::facts::{Abstract, Evidence, Fact, OTHER, OWN, key_of};
use super::operation::Operation;
use super::recent::Parent;
use super::replica::Rows;
use super::{Exchange, exemption};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::kv::{self, OpId, Outcome, Refusal};
use chainring_model::ring::PiggybackedPrepare::{self, Named, Promised};
use chainring_model::ring::msg::Accept;
use chainring_model::ring::place::position;
use chainring_model::ring::{
    Ballot, Content, Key, Message, Pending, Phase, ProposerState, RequestSlot, Row, Timer, View,
};
use chainring_spec::logic::Logic;
use chainring_spec::ring as spec;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// Number of request slots, from the first, that each call is checked for although it names none.
const WATCHED_SLOTS: usize = 4;

/// The content with which a gateway begins to collect promises.
static MISSING: Content = Content { version: 0, value: None, recent: Vec::new() };

const USED_ONCE: &str = "a ballot is used once";

const NEW_ID: &str = "a request slot remembers the ids that it has used";

/// A gateway's state, without its store.
pub struct Gateway<'a> {
    view: &'a View,
    incarnation: u32,
    n: u64,
    lanes: &'a BTreeMap<u32, RequestSlot>,
    kept: &'a BTreeMap<kv::Key, PiggybackedPrepare>,
}

impl<'a> Gateway<'a> {
    pub fn of<S>(state: &'a ProposerState<S>) -> Self {
        let ProposerState { view, incarnation, n, lanes, kept, .. } = state;
        Gateway { view, incarnation: *incarnation, n: *n, lanes, kept }
    }

    /// Tells whether the gateway `own` may begin an operation with this id.
    fn is_new(&self, own: Id, id: OpId) -> bool {
        (id.gateway, id.incarnation) == (own, self.incarnation)
            && self.lanes.get(&id.lane).is_none_or(|slot| slot.seq < id.seq)
    }

    fn pending(&self, id: OpId) -> Option<&'a Pending> {
        let is_it = |slot: &&RequestSlot| (self.incarnation, slot.seq) == (id.incarnation, id.seq);
        self.lanes.get(&id.lane).filter(is_it)?.pending.as_ref()
    }

    fn attempt(&self, id: OpId, key: &kv::Key) -> Attempt<'a> {
        let phase = self.pending(id).map(|pending| &pending.phase);
        Attempt { epoch: self.view.epoch, phase, kept: self.kept.get(key) }
    }
}

/// What a gateway knows about one operation and its key.
struct Attempt<'a> {
    epoch: u64,
    /// The phase, if the operation is in flight.
    phase: Option<&'a Phase>,
    kept: Option<&'a PiggybackedPrepare>,
}

/// An `Accept` in flight, with the outcome that its client gets if a quorum accepts it.
#[derive(Clone, Copy, PartialEq)]
struct Proposal<'a> {
    ballot: Ballot,
    content: &'a Content,
    rider: Option<Ballot>,
    outcome: &'a Outcome,
}

impl<'a> Attempt<'a> {
    /// Returns the messages that the gateway remembers.
    fn evidence(&self) -> Evidence<'a> {
        let mut it = Evidence::default();
        it.facts.extend(self.phase.map(|_| Fact::Request));
        match self.phase.unwrap_or(&Phase::Waiting) {
            Phase::Reading { votes } => {
                for (src, (ballot, voted, value)) in votes {
                    it.reply(*voted, self.epoch, *src, *ballot);
                    it.values.push((*ballot, value));
                }
            }
            Phase::Preparing { ballot, promised, accepted, content, agreed } => {
                for src in promised {
                    it.promise(*ballot, *src, *accepted);
                    if *agreed {
                        it.reply(true, ballot.epoch, *src, *accepted);
                    }
                }
                it.content(*accepted, content);
            }
            Phase::Accepting { ballot, accepted, content, rider, .. } => {
                it.facts.push(Fact::Proposed(*ballot));
                accepted.iter().for_each(|src| it.accepted(*src, *ballot, *rider));
                it.content(*ballot, content);
            }
            Phase::Waiting => {}
        }
        it.facts.extend(self.promised().map(|(rider, _)| Fact::Proposed(rider)));
        it
    }

    /// Returns the piggybacked ballot that a quorum has promised, with the content of its base.
    fn promised(&self) -> Option<(Ballot, &'a Content)> {
        if let Promised(rider, base) = self.kept? { Some((*rider, base)) } else { None }
    }

    fn proposal(&self) -> Option<Proposal<'a>> {
        let Phase::Accepting { ballot, content, rider, outcome, .. } = self.phase? else {
            return None;
        };
        Some(Proposal { ballot: *ballot, content, rider: *rider, outcome })
    }

    /// Returns the ballots that have no content yet: the operation's, and the piggybacked one.
    fn unused(&self) -> [Option<Ballot>; 2] {
        [
            if let Some(Phase::Preparing { ballot, .. }) = self.phase {
                Some(*ballot)
            } else {
                None
            },
            if let Some(Named(rider) | Promised(rider, _)) = self.kept {
                Some(*rider)
            } else {
                None
            },
        ]
    }
}

/// Checks that a gateway starts with ballots that it has never used, and remembers no message.
pub fn start(io: &Exchange, disk: Option<&dyn Rows>, after: &Gateway, steps: &Steps) -> Verdict {
    let started = |store: Option<&dyn Rows>| match store?.row(&Key::Started)? {
        Row::Incarnation(started) => Some(started),
        _ => None,
    };
    let is_new = started(disk).is_some_and(|last| last < after.incarnation)
        && started(io.saved) == Some(after.incarnation);
    steps.need(USED_ONCE, is_new && after.lanes.is_empty() && after.kept.is_empty())
}

pub fn map(io: &Exchange, before: &Gateway, after: &Gateway, steps: &mut Steps) -> Verdict {
    io.follows_views(before.view, after.view, steps)?;
    if let Some(exemption) = exemption(after.view, after.view) {
        return steps.exempt(exemption);
    }
    steps.need(USED_ONCE, before.incarnation == after.incarnation && before.n <= after.n)?;
    steps.need(NEW_ID, before.lanes.len() <= after.lanes.len())?;
    let messages = io.received.iter().map(|(_, msg)| msg).chain(&io.sent);
    let mut ids: BTreeSet<_> = messages.filter_map(|msg| msg.operation()).collect();
    let is_new_view = before.view != after.view;
    for (lane, slot) in
        after.lanes.iter().take(if is_new_view { usize::MAX } else { WATCHED_SLOTS })
    {
        let is_in_group =
            io.group.iter().any(|msg| msg.operation().is_some_and(|it| it.lane == *lane));
        if is_new_view || before.lanes.get(lane) != Some(slot) && !is_in_group {
            let incarnation = after.incarnation;
            ids.insert(OpId { gateway: io.id, incarnation, lane: *lane, seq: slot.seq });
        }
    }
    let mut call = GatewayCall { io, before, after, drawn: Vec::new() };
    ids.into_iter().try_for_each(|id| call.map(id, steps))
}

struct GatewayCall<'a> {
    io: &'a Exchange<'a>,
    before: &'a Gateway<'a>,
    after: &'a Gateway<'a>,
    /// The new ballots of the operations that were checked so far.
    drawn: Vec<Ballot>,
}

impl GatewayCall<'_> {
    /// Checks the call for one operation. Only messages with its id count.
    fn map(&mut self, id: OpId, steps: &mut Steps) -> Verdict {
        let GatewayCall { io, before, after, .. } = *self;
        let received = io.received.filter(|(_, msg)| msg.operation() == Some(id));
        let mut sent = io.sent.clone();
        sent.retain(|msg| msg.operation() == Some(id));
        let slots = [before, after].map(|it| it.lanes.get(&id.lane));
        steps.need(NEW_ID, slots[0].map(|it| it.seq) <= slots[1].map(|it| it.seq))?;
        let invoke = match received {
            Some((_, Message::Invoke(it))) if slots[0] != slots[1] || !sent.is_empty() => Some(it),
            _ => None,
        };
        let pending = || before.pending(id).map(|pending| Operation::remembered(id, pending));
        let Some(mut op) = invoke.map(Operation::invoked).or_else(pending) else {
            let is_idle = sent.is_empty() && after.pending(id).is_none();
            return steps.need("only an operation in flight takes steps", is_idle);
        };
        let is_of_key = |msg: &&Message| key_of(msg).is_none_or(|key| key == op.key);
        steps.need("an operation has one key", sent.iter().all(is_of_key))?;
        let (old, new) = (before.attempt(id, op.key), after.attempt(id, op.key));
        self.check_ballots(&old, &new, steps)?;
        let (mut known, mut claimed) = (old.evidence(), new.evidence());
        known.content(Ballot::default(), &MISSING);
        if let Some((src, msg)) = received {
            let answers = |of| matches!(msg, Message::Accepted(it) if it.ballot == of);
            let answered = old.proposal().filter(|it| answers(it.ballot));
            known.message(src, msg, answered.and_then(|it| it.rider));
        }
        sent.iter().for_each(|msg| claimed.message(io.id, msg, None));
        let facts = [&*known.facts, &*claimed.facts];
        let at = position(op.key);
        let mut it = Abstract::new(at, [after.view; 2], facts, Vec::new(), Vec::new());
        if invoke.is_some() {
            it.state.invoked[OWN] = !before.is_new(io.id, id);
            steps.take("invoke", it.state.invoke(OWN))?;
            steps.need(NEW_ID, !after.is_new(io.id, id))?;
        }
        check_promises(&old, &new, &known, steps)?;
        if let Some(proposal) = new.proposal().filter(|it| Some(*it) != old.proposal()) {
            let parent = match old.promised() {
                Some((rider, content)) if rider == proposal.ballot => Parent::Kept(content),
                _ => propose(&mut it, proposal.ballot, &known, steps)?,
            };
            check_requested(&mut it, id, proposal, parent.content(), steps)?;
            let outcome = op.build(io, parent, Some(proposal.content), steps)?;
            steps.same("the outcome of a proposal", &outcome, proposal.outcome)?;
            known.content(proposal.ballot, proposal.content);
        }
        if let Some((rider, kept)) = new.promised().filter(|it| Some(*it) != old.promised()) {
            let parent = propose(&mut it, rider, &known, steps)?;
            steps.same("the content that is kept", parent.content(), kept)?;
        }
        let mut may_end = after.pending(id).is_none();
        for msg in sent {
            match msg {
                Message::Accept(Accept { ballot, content, rider, .. }) => {
                    let proposal = new.proposal().map(|it| (it.ballot, it.content, it.rider));
                    steps.need(USED_ONCE, proposal == Some((*ballot, content, *rider)))?;
                }
                Message::Return(end) => {
                    steps.need("an operation ends once", std::mem::take(&mut may_end))?;
                    self.check_outcome(&mut it, &mut op, &known, &end.outcome, steps)?;
                }
                _ => {}
            }
        }
        after.pending(id).map_or(Ok(()), |pending| op.check_remembered(pending, steps))?;
        it.confirm(&known, &claimed, steps)
    }

    /// Checks that each ballot is drawn from the counter, and gets at most one content.
    fn check_ballots(&mut self, old: &Attempt, new: &Attempt, steps: &Steps) -> Verdict {
        let GatewayCall { io, before, after, .. } = *self;
        for (was, is) in old.unused().into_iter().zip(new.unused()) {
            let Some(ballot) = is.filter(|_| is != was) else { continue };
            let is_own = (ballot.gateway, ballot.incarnation) == (io.id, after.incarnation);
            let is_drawn = before.n < ballot.n && ballot.n <= after.n;
            steps.need(USED_ONCE, is_own && is_drawn && !self.drawn.contains(&ballot))?;
            self.drawn.push(ballot);
        }
        let used = new.proposal().filter(|it| Some(*it) != old.proposal()).map(|it| it.ballot);
        let is_used_up = old.unused().contains(&used) && !new.unused().contains(&used);
        steps.need(USED_ONCE, used.is_none() || is_used_up)
    }

    /// Checks the outcome that a client gets. One that comes from a value takes the step `finish`.
    fn check_outcome(
        &self,
        it: &mut Abstract,
        op: &mut Operation,
        known: &Evidence,
        outcome: &Outcome,
        steps: &mut Steps,
    ) -> Verdict {
        let (io, zero) = (self.io, Ballot::default());
        let received = io.received.map(|(_, msg)| msg);
        match (outcome, received, io.timer) {
            (Outcome::Unknown, ..) => return Ok(()),
            (Outcome::Refused(Refusal::Unavailable), _, Some(Timer::Deadline(_)))
            | (Outcome::Refused(Refusal::TooLarge), Some(Message::Invoke(_)), _) => {
                return op.check_unproposed(steps);
            }
            _ => {}
        }
        let old = self.before.attempt(op.id, op.key).proposal();
        let ballot = match (old, received.filter(|msg| msg.operation() == Some(op.id))) {
            (Some(proposal), _) => proposal.ballot,
            (_, Some(Message::Vote(vote))) => vote.accepted,
            (_, Some(Message::Promise(promise))) => promise.accepted,
            _ => zero,
        };
        let (epoch, result, voters) = voters(it, ballot);
        steps.take("finish", it.state.finish(OWN, epoch, result, voters))?;
        let expected = match (old, received) {
            (Some(proposal), _) => proposal.outcome.clone(),
            (_, Some(Message::Vote(vote))) => op.read(io, vote.value.as_ref(), steps)?,
            _ => op.build(io, parent(it, ballot, known, steps)?, None, steps)?,
        };
        steps.same("the outcome", &expected, outcome)
    }
}

/// Checks that a gateway which counts a promise keeps the highest version of an absent key.
fn check_promises(old: &Attempt, new: &Attempt, known: &Evidence, steps: &Steps) -> Verdict {
    match (old.phase, new.phase) {
        (
            Some(Phase::Preparing { ballot: was, .. }),
            Some(Phase::Preparing { ballot, accepted, content, .. }),
        ) if was == ballot && old.phase != new.phase => {
            steps.same("the newest content", known.content_of(*accepted), Some(content))
        }
        _ => Ok(()),
    }
}

/// Marks a proposal as the write of the last operation that it lists, if its version is new.
/// Checks that nodes may accept it.
fn check_requested(
    it: &mut Abstract,
    id: OpId,
    Proposal { ballot, content, .. }: Proposal,
    parent: &Content,
    steps: &mut Steps,
) -> Verdict {
    let ballot: spec::Ballot = it.ballots.of(&ballot);
    let is_own = content.recent.last().is_none_or(|(last, _)| *last == id);
    it.state.is_write[ballot] = content.version != parent.version;
    it.state.op_of[ballot] = if is_own { OWN } else { OTHER };
    let result = if it.state.is_requested(ballot) { Ok(()) } else { Err("write was requested") };
    steps.take("is_requested", result)
}

/// Takes the step `propose` with all known promises. Returns what the ballot builds on.
fn propose<'a>(
    it: &mut Abstract,
    ballot: Ballot,
    known: &Evidence<'a>,
    steps: &mut Steps,
) -> Result<Parent<'a>, Broken> {
    let ballot = it.ballots.of(&ballot);
    let base = it.state.each().rfind(|base| it.state.shown[(ballot, *base)]);
    let base = base.unwrap_or(spec::Ballot::ZERO);
    let quorum = it.set(&|state, node| state.promise[(ballot, node, base)]);
    steps.take("propose", it.state.propose(it.state.ends_in[OWN], ballot, base, quorum))?;
    parent(it, *it.ballots.value(base), known, steps)
}

/// Returns what the promises say of a ballot that they have shown.
fn parent<'a>(
    it: &mut Abstract,
    ballot: Ballot,
    known: &Evidence<'a>,
    steps: &Steps,
) -> Result<Parent<'a>, Broken> {
    let unknown = || steps.broken(format!("no promise has the content of {ballot:?}"));
    let content = known.content_of(ballot).ok_or_else(unknown)?;
    if ballot == Ballot::default() {
        return Ok(Parent::Missing(content));
    }
    let (epoch, ballot, voters) = voters(it, ballot);
    Ok(Parent::Shown { content, is_chosen: it.state.is_chosen(ballot, epoch, voters) })
}

/// Returns the gateway's epoch, a ballot, and the nodes that are known to have voted for it there.
pub(super) fn voters(it: &mut Abstract, ballot: Ballot) -> (spec::Epoch, spec::Ballot, spec::Set) {
    let (epoch, ballot) = (it.state.ends_in[OWN], it.ballots.of(&ballot));
    (epoch, ballot, it.set(&|state, node| state.vote[(epoch, node, ballot)]))
}
