//! The steps that a gateway's call maps to.
//!
//! A gateway has no fields in the specification: its state only remembers messages. It forgets who
//! promised a piggybacked ballot, so that ballot counts as proposed as soon as its quorum is
//! complete, as if its `Accept` were delayed.
//!
//! The specification lets a ballot stand for a value. So this module also checks that a ballot is
//! used once, and that its content is that of its base, or the next version.

use super::facts::{Abstract, Evidence, Fact, key_of, operation};
use super::replica::Rows;
use super::{Exchange, exemption};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::kv::{self, OpId, Outcome, Refusal};
use chainring_model::ring::PiggybackedPrepare::{self, Named, Promised};
use chainring_model::ring::place::position;
use chainring_model::ring::{
    Ballot, Content, GatewayState, Key, Msg, Phase, RequestSlot, Row, Timer, View,
};
use chainring_spec::logic::Logic;
use chainring_spec::ring as spec;
use std::collections::{BTreeMap, BTreeSet};

/// Number of request slots, from the first, that each call is checked for although it names none.
const WATCHED_SLOTS: usize = 4;

/// A gateway's state, without its store.
pub struct Gateway<'a> {
    view: &'a View,
    incarnation: u32,
    n: u64,
    lanes: &'a BTreeMap<u32, RequestSlot>,
    kept: &'a BTreeMap<kv::Key, PiggybackedPrepare>,
}

impl<'a> Gateway<'a> {
    pub fn of<S>(state: &'a GatewayState<S>) -> Self {
        let GatewayState { view, incarnation, n, lanes, kept, .. } = state;
        Gateway { view, incarnation: *incarnation, n: *n, lanes, kept }
    }

    /// Returns the key and the phase of an operation in flight.
    fn pending(&self, id: OpId) -> Option<(&'a kv::Key, &'a Phase)> {
        let is_it = |slot: &&RequestSlot| (self.incarnation, slot.seq) == (id.incarnation, id.seq);
        let pending = self.lanes.get(&id.lane).filter(is_it)?.pending.as_ref()?;
        Some((&pending.key, &pending.phase))
    }

    fn attempt(&self, id: OpId, key: &kv::Key) -> Attempt<'a> {
        let phase = self.pending(id).map_or(&Phase::Waiting, |(_, phase)| phase);
        Attempt { epoch: self.view.epoch, phase, kept: self.kept.get(key) }
    }
}

/// What a gateway knows about one operation and its key.
struct Attempt<'a> {
    epoch: u64,
    phase: &'a Phase,
    kept: Option<&'a PiggybackedPrepare>,
}

impl<'a> Attempt<'a> {
    /// Returns the messages that the gateway remembers.
    fn evidence(&self) -> Evidence<'a> {
        let mut it = Evidence::default();
        match self.phase {
            Phase::Reading { votes } => {
                for (src, (ballot, voted, value)) in votes {
                    it.vote(*voted, self.epoch, *src, *ballot);
                    it.values.push((*ballot, value));
                }
            }
            Phase::Preparing { ballot, promised, accepted, content, agreed } => {
                for src in promised {
                    it.promise(*ballot, *src, *accepted);
                    it.vote(*agreed, ballot.epoch, *src, *accepted);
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

    /// Returns the ballot, the content and the piggybacked ballot of the `Accept` in flight.
    fn proposal(&self) -> Option<(Ballot, &'a Content, Option<Ballot>)> {
        let Phase::Accepting { ballot, content, rider, .. } = self.phase else { return None };
        Some((*ballot, content, *rider))
    }

    /// Returns the ballots that have no content yet: the operation's, and the piggybacked one.
    fn unused(&self) -> [Option<Ballot>; 2] {
        [
            if let Phase::Preparing { ballot, .. } = self.phase { Some(*ballot) } else { None },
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

const USED_ONCE: &str = "a ballot is used once";

pub fn map(io: &Exchange, before: &Gateway, after: &Gateway, steps: &mut Steps) -> Verdict {
    io.follows_views(before.view, after.view, steps)?;
    if let Some(exemption) = exemption(after.view, after.view) {
        return steps.exempt(exemption);
    }
    steps.need(USED_ONCE, before.incarnation == after.incarnation && before.n <= after.n)?;
    let messages = io.received.iter().map(|(_, msg)| msg).chain(&io.sent);
    let mut ids: BTreeSet<_> = messages.filter_map(|msg| operation(msg)).collect();
    let is_new_view = before.view != after.view;
    for (lane, slot) in
        after.lanes.iter().take(if is_new_view { usize::MAX } else { WATCHED_SLOTS })
    {
        if is_new_view || before.lanes.get(lane) != Some(slot) {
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
    /// Checks the call for one operation. Only answers to this operation count, so every vote that
    /// it uses was sent after it began.
    fn map(&mut self, id: OpId, steps: &mut Steps) -> Verdict {
        let GatewayCall { io, before, after, .. } = *self;
        let received = io.received.filter(|(_, msg)| operation(msg) == Some(id));
        let sent = || io.sent.iter().copied().filter(|msg| operation(msg) == Some(id));
        let key = before.pending(id).map(|it| it.0).or(received.and_then(|it| key_of(it.1)));
        let mut keys = sent().filter_map(key_of).chain(after.pending(id).map(|it| it.0));
        steps.need("an operation has one key", keys.all(|it| Some(it) == key))?;
        let Some(key) = key else {
            return steps.need("an operation ends once", sent().next().is_none());
        };
        let (old, new) = (before.attempt(id, key), after.attempt(id, key));
        self.check_ballots(&old, &new, steps)?;
        let (mut known, mut claimed) = (old.evidence(), new.evidence());
        if let Some((src, msg)) = received {
            let answers = |of| matches!(msg, Msg::Accepted(it) if it.ballot == of);
            known.message(src, msg, old.proposal().filter(|it| answers(it.0)).and_then(|it| it.2));
        }
        let facts = [&*known.facts, &*claimed.facts];
        let mut it = Abstract::new(position(key), [after.view; 2], facts, Vec::new(), Vec::new());
        if let Some((ballot, content, _)) = new.proposal().filter(|it| Some(*it) != old.proposal())
        {
            let base = match old.promised() {
                Some((rider, base)) if rider == ballot => Some(base),
                _ => propose(&mut it, new.epoch, ballot, &known, steps)?,
            };
            let follows = |base: &Content| content == base || content.version == base.version + 1;
            steps.need("a content follows that of its base", base.is_some_and(follows))?;
            known.content(ballot, content);
        }
        if let Some((rider, kept)) = new.promised().filter(|it| Some(*it) != old.promised()) {
            let base = propose(&mut it, new.epoch, rider, &known, steps)?;
            steps.need("a content follows that of its base", base == Some(kept))?;
        }
        for msg in sent() {
            claimed.message(io.id, msg, None);
            match msg {
                Msg::Accept(accept) => {
                    let proposal = (accept.ballot, &accept.content, accept.rider);
                    steps.need(USED_ONCE, Some(proposal) == new.proposal())?;
                }
                Msg::Return(end) if self.is_from_value(&end.outcome) => {
                    let is_chosen = received.is_some_and(|(_, msg)| is_chosen(&mut it, &new, msg));
                    let result = if is_chosen { Ok(()) } else { Err("answer from a chosen value") };
                    steps.take("is_chosen", result)?;
                }
                _ => {}
            }
        }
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
        let used = new.proposal().filter(|it| Some(*it) != old.proposal()).map(|it| it.0);
        let is_used_up = old.unused().contains(&used) && !new.unused().contains(&used);
        steps.need(USED_ONCE, used.is_none() || is_used_up)
    }

    /// Tells whether an outcome says something about the key's value.
    fn is_from_value(&self, outcome: &Outcome) -> bool {
        !matches!(
            (outcome, self.io.received, self.io.timer),
            (Outcome::Unknown, ..)
                | (Outcome::Refused(Refusal::Unavailable), _, Some(Timer::Deadline(_)))
                | (Outcome::Refused(Refusal::TooLarge), Some((_, Msg::Invoke(_))), _)
        )
    }
}

/// Takes the step `propose` with all known promises. Returns the content of the base.
fn propose<'a>(
    it: &mut Abstract,
    epoch: u64,
    ballot: Ballot,
    known: &Evidence<'a>,
    steps: &mut Steps,
) -> Result<Option<&'a Content>, Broken> {
    let ballot = it.ballots.of(&ballot);
    let base = it.state.each().rfind(|base| it.state.shown[(ballot, *base)]);
    let base = base.unwrap_or(spec::Ballot::ZERO);
    let quorum = it.set(&|state, node| state.promise[(ballot, node, base)]);
    steps.take("propose", it.state.propose(it.epochs.of(&epoch), ballot, base, quorum))?;
    let contents = known.contents.iter().filter(|(of, _)| of == it.ballots.value(base));
    // The versions of an absent key differ between nodes.
    Ok(contents.map(|(_, content)| *content).max_by_key(|content| content.version))
}

/// Tells whether the ballot that a node's answer reports is chosen.
fn is_chosen(it: &mut Abstract, attempt: &Attempt, answer: &Msg) -> bool {
    let ballot = match answer {
        Msg::Vote(vote) => vote.accepted,
        Msg::Promise(promise) => promise.accepted,
        Msg::Accepted(accepted) => accepted.ballot,
        _ => return false,
    };
    if !it.ballots.values().contains(&ballot) {
        return false;
    }
    let (epoch, ballot) = (it.epochs.of(&attempt.epoch), it.ballots.of(&ballot));
    let voters = it.set(&|state, node| state.vote[(epoch, node, ballot)]);
    it.state.is_chosen(ballot, epoch, voters)
}
