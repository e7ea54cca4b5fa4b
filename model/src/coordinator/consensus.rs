//! Consensus on views, with one instance of Paxos per epoch.

use super::{Ballot, Coordinator, Key, Msg, Row, StateOf, Timer, View, mutants};
use crate::coordinator::msg::{Accept, Accepted, Ask, Install, Prepare, Promise};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// A proposer's state during one ballot.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Proposal<V> {
    /// The ballot. Invariant: no other proposal of this epoch has it.
    pub ballot: Ballot,
    /// Phase 1: the acceptors that promised, and what each had voted for.
    pub promises: BTreeMap<Id, Option<(Ballot, V)>>,
    /// Phase 2: the proposed view. Invariant: never changes within a ballot.
    pub view: Option<V>,
    /// Phase 2: the acceptors that have voted for the view.
    pub votes: BTreeSet<Id>,
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Sends the decided view to an actor that has an older one.
    pub(super) fn on_ask(&self, state: &StateOf<V, S>, src: Id, ask: Ask, out: &mut Out<Self>) {
        if ask.epoch < state.decided.epoch() {
            let view = state.decided.clone();
            out.send(src, Msg::Install(Install { view }));
        }
    }

    /// Installs a decided view, if it is newer.
    pub(super) fn on_install(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        Install { view }: Install<V>,
        out: &mut Out<Self>,
    ) {
        if view.epoch() > state.decided.epoch() {
            self.install(id, state.to_mut(), view, out);
        }
    }

    /// Promises a higher ballot, or sends the decided view to a proposer that is behind (phase 1).
    pub(super) fn on_prepare(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        Prepare { decided, ballot }: Prepare<V>,
        out: &mut Out<Self>,
    ) {
        if decided.epoch() < state.decided.epoch() {
            let epoch = decided.epoch() + 1;
            if !self.keeps(Rule::DecidedAnswers) {
                return mutants::promise_again(src, epoch, ballot, out);
            }
            let view = state.decided.clone();
            return out.send(src, Msg::Install(Install { view }));
        }
        if decided.epoch() == state.decided.epoch() && Some(ballot) <= state.promised {
            return;
        }
        let state = state.to_mut();
        if decided.epoch() > state.decided.epoch() {
            self.install(id, state, decided, out);
        }
        state.promised = Some(ballot);
        if self.keeps(Rule::PromiseSaved) {
            state.save_vote(out);
        }
        let epoch = state.decided.epoch() + 1;
        let accepted = state.accepted.clone();
        out.send(src, Msg::Promise(Promise { epoch, ballot, accepted }));
    }

    /// Counts a promise, if it is new and for this proposer's current ballot (phase 1).
    pub(super) fn on_promise(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        Promise { epoch, ballot, accepted }: Promise<V>,
        out: &mut Out<Self>,
    ) {
        let Some(proposal) = &state.proposal else { return };
        if epoch != state.decided.epoch() + 1
            || proposal.ballot != ballot
            || proposal.view.is_some()
            || proposal.promises.contains_key(&src)
            || state.promised != Some(ballot)
        {
            return;
        }
        self.note_promise(id, state.to_mut(), src, accepted, out);
    }

    /// Votes for a view (phase 2), but not while a member that the view removes may still hold a
    /// lease grant from this coordinator.
    pub(super) fn on_accept(
        &self,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        Accept { ballot, view }: Accept<V>,
        out: &mut Out<Self>,
    ) {
        let epoch = view.epoch();
        if epoch <= state.decided.epoch() {
            if !self.keeps(Rule::DecidedAnswers) {
                return mutants::vote_again(src, epoch, ballot, out);
            }
            let view = state.decided.clone();
            return out.send(src, Msg::Install(Install { view }));
        }
        if !self.permits(&state.decided, &view) && self.keeps(Rule::VotesInOrder)
            || !self.keeps_copies(state, &view)
            || !self.suspects_all_abandoned(state, &view)
            || Some(ballot) < state.promised
            || state.accepted.as_ref().is_some_and(|(voted, _)| *voted >= ballot)
        {
            return;
        }
        if !state.may_leave_out(&view)
            && self.keeps(Rule::LeaseWait)
            && self.keeps(Rule::EveryVoteWaits)
        {
            if !state.withheld.contains(&view) {
                state.to_mut().withheld.insert(view);
                out.set_timer(Timer::Drive, self.timeouts.withholding(ballot.round));
            }
            return;
        }
        let state = state.to_mut();
        state.withheld.clear();
        state.promised = Some(ballot);
        state.accepted = Some((ballot, view));
        state.save_vote(out);
        out.send(src, Msg::Accepted(Accepted { epoch, ballot }));
        if self.keeps(Rule::VotesFinished) {
            out.set_timer(Timer::Drive, self.timeouts.drive_in(ballot.round));
        }
    }

    /// Counts a vote, if it is new and for this proposer's current ballot (phase 2).
    pub(super) fn on_accepted(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        Accepted { epoch, ballot }: Accepted,
        out: &mut Out<Self>,
    ) {
        let Some(proposal) = &state.proposal else { return };
        if epoch != state.decided.epoch() + 1
            || proposal.ballot != ballot
            || proposal.view.is_none()
            || proposal.votes.contains(&src)
        {
            return;
        }
        self.note_vote(id, state.to_mut(), src, out);
    }

    /// Begins a ballot if the view should change. While another ballot is in progress, sets a retry
    /// timer instead.
    pub(super) fn propose(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        if self.desired_view(state).is_none() || self.is_standby(id, state) {
            return;
        }
        if state.proposal.is_none() && state.accepted.is_none() {
            self.begin_ballot(id, state, out);
        } else {
            out.set_timer(Timer::Drive, self.timeouts.drive.clone());
        }
    }

    /// Begins a ballot higher than any that this coordinator has promised, and records its own
    /// promise for it.
    pub(super) fn begin_ballot(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        let round = state.promised.map_or(0, |promised| promised.round);
        let Some(round) = round.checked_add(1) else { return }; // no ballot is used twice
        let ballot = Ballot { round, proposer: id };
        state.promised = Some(ballot);
        if self.keeps(Rule::PromiseSaved) {
            state.save_vote(out);
        }
        let (promises, votes) = (BTreeMap::new(), BTreeSet::new());
        state.proposal = Some(Proposal { ballot, promises, view: None, votes });
        let decided = state.decided.clone();
        self.broadcast(id, &state.decided, Msg::Prepare(Prepare { decided, ballot }), out);
        out.set_timer(Timer::Drive, self.timeouts.drive_in(round));
        let accepted = state.accepted.clone();
        self.note_promise(id, state, id, accepted, out);
    }

    /// Records a promise. With a majority, proposes the view of the highest-ballot vote among the
    /// promises, which may already be decided, or else this coordinator's own choice.
    fn note_promise(
        &self,
        id: Id,
        state: &mut StateOf<V, S>,
        src: Id,
        accepted: Option<(Ballot, V)>,
        out: &mut Out<Self>,
    ) {
        let majority = self.majority(state);
        let desired_view = self.desired_view(state);
        let Some(proposal) = &mut state.proposal else { return };
        proposal.promises.insert(src, accepted);
        if proposal.promises.len() < majority {
            return;
        }
        let promises = std::mem::take(&mut proposal.promises);
        let votes = promises.into_values().flatten();
        let newest = if self.keeps(Rule::NewestVote) {
            votes.max_by_key(|(ballot, _)| *ballot)
        } else {
            votes.min_by_key(|(ballot, _)| *ballot)
        };
        if let Some((_, view)) = &newest {
            state.withheld.insert(view.clone());
        }
        let Some(view) = newest.map(|(_, view)| view).or(desired_view) else {
            state.proposal = None; // the view no longer needs to change
            return;
        };
        let ballot = proposal.ballot;
        proposal.view = Some(view.clone());
        if state.removes_heard_member_alone(&view) && self.keeps(Rule::ReportedIsIgnored) {
            state.withheld.insert(view.clone());
        }
        self.broadcast(id, &state.decided, Msg::Accept(Accept { ballot, view }), out);
        self.vote_for_own(id, state, out);
    }

    /// Casts the proposer's own vote, under the same conditions as any acceptor's vote. It is
    /// retried whenever a lease grant expires.
    pub(super) fn vote_for_own(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        let Some(Proposal { ballot, view: Some(view), votes, .. }) = &state.proposal else {
            return;
        };
        if votes.contains(&id)
            || state.promised != Some(*ballot)
            || !state.may_leave_out(view) && self.keeps(Rule::LeaseWait)
            || !self.keeps_copies(state, view)
            || !self.suspects_all_abandoned(state, view)
            || self.votes_last(state, view) && votes.len() + 1 < self.majority(state)
        {
            return;
        }
        state.accepted = Some((*ballot, view.clone()));
        state.save_vote(out);
        self.note_vote(id, state, id, out);
    }

    /// Records a vote. With a majority, installs the view and announces it.
    fn note_vote(&self, id: Id, state: &mut StateOf<V, S>, src: Id, out: &mut Out<Self>) {
        let majority = self.majority(state);
        let Some(proposal) = &mut state.proposal else { return };
        proposal.votes.insert(src);
        let (votes, view) = (proposal.votes.len(), proposal.view.clone());
        let Some(view) = view else { return };
        if votes < majority {
            if votes + 1 == majority && src != id && self.votes_last(state, &view) {
                self.vote_for_own(id, state, out);
            }
            return;
        }
        let mut audience: BTreeSet<Id> = self.followers.iter().copied().collect();
        for concerned in [&state.decided, &view] {
            audience.extend(concerned.members());
            audience.extend(concerned.coordinators());
        }
        audience.remove(&id);
        self.install(id, state, view.clone(), out);
        out.broadcast(&audience, &Msg::Install(Install { view }));
    }

    /// Installs a decided view, and drops the promise and the vote. Grants are kept, because a
    /// member's lease outlasts a view change.
    fn install(&self, id: Id, state: &mut StateOf<V, S>, view: V, out: &mut Out<Self>) {
        let members = view.members();
        self.note_failed(state, &view);
        let mut missed = Vec::new();
        for member in state.decided.members().iter().filter(|member| !members.contains(member)) {
            if self.timeouts.pause == 0 {
                out.cancel_timer(Timer::Suspect(*member));
            } else if state.suspects.contains(member) {
                missed.push(*member);
            }
            out.cancel_timer(Timer::Expire(*member));
        }
        let (watched, leased) = (state.decided.watched(), state.decided.leased());
        for member in &view.watched() {
            // Keep a running suspicion timer: a new view is no sign that this member is alive.
            let is_as_before = leased.contains(member) == view.leased().contains(member);
            if watched.contains(member) && is_as_before && !state.suspects.contains(member) {
                continue;
            }
            let silence = if state.heard.contains_key(member) {
                self.suspect(&view, id, *member, state.doubt.level)
            } else {
                self.first_heartbeat(&view, id)
            };
            out.set_timer(Timer::Suspect(*member), silence);
        }
        state.store.put(Key::Decided, Row::Decided(view.clone()));
        state.store.delete(&Key::Vote);
        out.save(state.store.clone());
        (state.promised, state.accepted, state.proposal) = (None, None, None);
        state.withheld.clear();
        self.note_left_out(state, &members);
        state.suspects.retain(|member| members.contains(member));
        state.unheard.retain(|member, _| !members.contains(member));
        state.heard.retain(|member, _| members.contains(member));
        let remembered = self.keeps(Rule::GrantsRemembered);
        state.leases.retain(|member, _| members.contains(member) && remembered);
        self.inherit(id, state, &view, out);
        if self.keeps(Rule::ReportsHeeded) {
            state.reports.retain(|src, report| self.heeds(&view, *src, report));
        }
        state.decided = view;
        missed.into_iter().for_each(|member| self.miss(id, state, member, out));
        state.unserved = false;
        out.cancel_timer(Timer::GiveUp);
        self.watch(id, state, out);
        if self.desired_view(state).is_some() {
            out.set_timer(Timer::Drive, self.timeouts.drive.clone());
        } else {
            out.cancel_timer(Timer::Drive);
        }
    }

    /// Returns the number of coordinators that form a quorum.
    fn majority(&self, state: &StateOf<V, S>) -> usize {
        if !self.keeps(Rule::ViewsByMajority) {
            return 1;
        }
        state.decided.coordinators().len() / 2 + 1
    }
}

impl<V: View, S: Store<Key, Row<V>>> StateOf<V, S> {
    fn save_vote<M: Mechanisms>(&mut self, out: &mut Out<Coordinator<V, S, M>>) {
        if let Some(promised) = self.promised {
            let accepted = self.accepted.clone();
            self.store.put(Key::Vote, Row::Vote { promised, accepted });
            out.save(self.store.clone());
        }
    }
}

#[cfg(test)]
mod tests;
