//! Writes in one round trip, by piggybacking the next `Prepare` of a key on an `Accept`.
//!
//! Rystsov, "CASPaxos" (arXiv 1802.07000), calls this the one-round-trip optimization. An `Accept`
//! names a second ballot of the same gateway, the *rider*. A node promises the rider as it accepts.
//! So its `Accepted` is also a `Promise` of the rider, and shows the content that it has just
//! accepted. With a quorum of `Accepted` the gateway has all that a `Prepare` would bring. It
//! *keeps* the rider and the content, in memory. Its next write of the key begins with `Accept`.
//!
//! # Why it is safe
//!
//! A one-round write is an ordinary Paxos attempt whose prepare round happened earlier. Paxos sets
//! no limit on the time between the rounds: if another gateway has prepared meanwhile, the nodes
//! refuse. The rules are those of any attempt, and each has a mutant:
//!
//! - The rider is a ballot that no other attempt has, and the nodes promise it.
//! - The rider is used at most once, only after a quorum has accepted the proposal that carried it,
//!   and only with that proposal's content.
//! - The write counts as proposed, and the kept version is the smallest that it has seen.
//! - No client is answered from the cached content alone, because only a quorum can tell whether it
//!   is stale. So reads ignore it, and a write whose precondition fails against it sends a
//!   `Prepare`.
//! - A new view invalidates all riders: nodes serve a ballot in its own epoch only.
//!
//! # When it pays off
//!
//! A write on a stale content is refused, and takes three rounds. Worse, it was proposed: if others
//! have written more often since than a register remembers, its outcome is unknown. So a gateway
//! avoids stale contents in three ways. Safety rests on none of them.
//!
//! - It sends a rider only if it has made all writes that the register remembers. A key that
//!   several gateways write takes two rounds, as if there were no riders.
//! - A node that promises another gateway a ballot above a rider notifies the rider's gateway
//!   ([`Outbid`]).
//! - That message may be lost. So the gateway forgets all riders after a short time.
//!
//! Riders can also harm a competing gateway. While that gateway backs off after a refused proposal,
//! each further write brings its outcome closer to being unknown, and one-round writes are twice as
//! fast. So a key whose rider was outbid gets no new rider until the gateway next clears its cache.
//!
//! A tombstone carries no rider, because the higher promise would prevent its purge. To bound
//! memory, large contents carry no rider either, and at most [`KEYS`] keys have one.

use super::{Gateway, Pending, Phase, ProposerState, in_flight, mutants};
use crate::kv::{self, OpId};
use crate::mechanism::Mechanisms;
use crate::ring::msg::Outbid;
use crate::ring::{Actor, Ballot, Content, Key, Row, Timer};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::Out;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of keys for which a gateway keeps a piggybacked prepare.
const KEYS: usize = 4096;

/// The state of the ballot (the *rider*) that a gateway has prepared for its next write of a key.
///
/// Invariant: the ballot is of the gateway's epoch, and nothing was proposed with it.
#[derive(Clone, Debug, Hash, PartialEq)]
pub enum PiggybackedPrepare {
    /// The ballot was sent with an `Accept` that has no quorum yet.
    Named(Ballot),
    /// A quorum has promised the ballot, and has accepted this content.
    Promised(Ballot, Content),
    /// Another gateway has prepared a higher ballot, so the key's writes take two rounds for now.
    Contended,
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Starts a write. It skips the `Prepare` if a quorum has already promised a ballot for its
    /// key.
    pub(super) fn write(&self, state: &mut ProposerState<S>, id: OpId, out: &mut Out<Actor<S, M>>) {
        let Some(pending) = in_flight(&mut state.lanes, &id) else { return };
        let kept = if self.keeps(Rule::RiderOnce) {
            take(&mut state.kept, &pending.key)
        } else {
            mutants::reuse_rider(&state.kept, &pending.key)
        };
        let Some(PiggybackedPrepare::Promised(ballot, newest)) = kept else {
            return self.attempt(id.gateway, state, id.lane, out);
        };
        let (next, outcome) = self.execute(pending, id, &newest);
        let Some(content) = next else {
            if !self.keeps(Rule::RiderRefusesNothing) {
                return self.end(state, id, outcome, out);
            }
            return self.attempt(id.gateway, state, id.lane, out);
        };
        pending.attempts = 1;
        pending.base = self.keeps(Rule::RiderBase).then_some(newest.version);
        pending.proposed = self.keeps(Rule::RiderProposed);
        let (accepted, rider, is_prepared) = (BTreeSet::new(), None, false);
        pending.phase = Phase::Accepting { ballot, accepted, content, outcome, rider, is_prepared };
        self.name_rider(state, id, out);
        self.ask(state, id, out);
    }

    /// Piggybacks the next ballot on the `Accept` that is about to be sent, if that is worthwhile.
    pub(super) fn name_rider(
        &self,
        state: &mut ProposerState<S>,
        id: OpId,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(keep) = self.timeouts.keep else { return };
        let needs_timer = state.has_nothing_to_forget();
        let Some(Pending { key, phase, .. }) = in_flight(&mut state.lanes, &id) else { return };
        let Phase::Accepting { ballot, content, rider, .. } = phase else { return };
        if !content.takes_rider(id.gateway)
            || state.kept.len() >= KEYS
            || state.kept.get(key) == Some(&PiggybackedPrepare::Contended)
        {
            return;
        }
        if needs_timer {
            out.set_timer(Timer::Forget, keep..keep);
        }
        let ballot = Ballot { n: state.n + 1, ..*ballot };
        if self.keeps(Rule::RiderFresh) {
            state.n = ballot.n;
        }
        *rider = Some(ballot);
        let kept = if self.keeps(Rule::RiderQuorum) {
            PiggybackedPrepare::Named(ballot)
        } else {
            mutants::promised_without_quorum(ballot, content)
        };
        state.kept.insert(key.clone(), kept);
    }

    /// Caches the content that a quorum has just accepted, for the key's next write. Does nothing
    /// if the piggybacked ballot has since been dropped, or replaced by a concurrent operation.
    pub(super) fn keep(&self, state: &mut ProposerState<S>, id: OpId) {
        let Some(Pending { key, phase, .. }) = in_flight(&mut state.lanes, &id) else { return };
        let Phase::Accepting { content, rider: Some(rider), .. } = phase else { return };
        let Some(kept) = state.kept.get_mut(key) else { return };
        let PiggybackedPrepare::Named(named) = *kept else { return };
        if named == *rider || !self.keeps(Rule::RiderOfContent) {
            *kept = PiggybackedPrepare::Promised(named, std::mem::take(content));
        }
    }

    /// Drops a piggybacked ballot that another gateway has superseded, so that the key's next write
    /// sends a `Prepare`.
    pub(super) fn on_outbid(&self, state: &mut Cow<'_, ProposerState<S>>, outbid: Outbid) {
        if state.has_rider(&outbid) {
            state.to_mut().kept.insert(outbid.key, PiggybackedPrepare::Contended);
        }
    }
}

impl<S> ProposerState<S> {
    /// Tells whether the gateway still holds the ballot that an `Outbid` names.
    pub(in crate::ring) fn has_rider(&self, Outbid { key, rider }: &Outbid) -> bool {
        match self.kept.get(key) {
            Some(PiggybackedPrepare::Named(kept) | PiggybackedPrepare::Promised(kept, _)) => {
                kept == rider
            }
            Some(PiggybackedPrepare::Contended) | None => false,
        }
    }

    /// Marks a refused operation's key as contended, if it has a piggybacked prepare.
    pub(super) fn note_rival(&mut self, id: &OpId) {
        let pending = in_flight(&mut self.lanes, id);
        if let Some(kept) = pending.and_then(|pending| self.kept.get_mut(&pending.key)) {
            *kept = PiggybackedPrepare::Contended;
        }
    }
}

/// Removes and returns a key's piggybacked prepare. A `Contended` mark stays.
pub(super) fn take(
    kept: &mut BTreeMap<kv::Key, PiggybackedPrepare>,
    key: &kv::Key,
) -> Option<PiggybackedPrepare> {
    if *kept.get(key)? == PiggybackedPrepare::Contended { None } else { kept.remove(key) }
}

#[cfg(test)]
mod tests;
