//! The steps that a coordinator's call maps to.
//!
//! A coordinator may be more careful than the specification in two fields: it may drop the ballot
//! that it is `leading`, and it `waits` for at least the specification's members. Both only make
//! guards fail.

use super::CoordinatorCall;
use super::facts::{self, Abstract, Ballot};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::coordinator::{self, Msg, Timer, View};
use chainring_spec::coordinators::{self as spec, Node, Set};
use chainring_spec::logic::Logic;

impl<'a, V: View> CoordinatorCall<'a, V> {
    /// Checks the call. Returns the view that the coordinator proposes by its own choice.
    pub fn map(&'a self, steps: &mut Steps) -> Result<Option<&'a V>, Broken> {
        let CoordinatorCall { before, after, .. } = self;
        let (mut known, mut claimed) = (before.facts(), after.facts());
        if let Some((src, msg)) = self.received {
            facts::of_message(src, msg, &mut known);
        }
        for (_, msg) in &self.sent {
            facts::of_message(self.id, msg, &mut claimed);
        }
        let mut it = Abstract::new(self, [&known, &claimed]);
        known.iter().for_each(|fact| *it.cell(fact) = true);
        let node: Node = it.nodes.of(&self.id);
        if self.is_start {
            steps.take("restart", it.state.restart(node))?;
        }
        self.leases(&mut it, steps)?;
        let chosen = if self.own_ballot().is_some() { self.drive(&mut it, steps)? } else { None };
        if after.disk.view != before.disk.view {
            let (epoch, view) = (it.epochs.of(&after.epoch()), it.views.of(&&after.disk.view));
            steps.take("install", it.state.install(node, epoch, view))?;
        }
        let (promised, voted) = (it.ballots.of(&after.promised()), it.ballots.of(&after.voted()));
        if let Some(vote) = after.vote().filter(|_| it.state.voted[node] != voted) {
            steps.take("accept", it.state.accept(node, voted, it.views.of(&vote)))?;
        }
        if it.state.promised[node] != promised {
            steps.take("prepare", it.state.prepare(node, promised))?;
        }
        self.compare(&it, steps)?;
        match claimed.iter().find(|fact| !*it.cell(fact)) {
            Some(fact) => Err(steps.unsent(fact)),
            None => Ok(chosen),
        }
    }

    /// Tells whether the call meets one of the rules that only reconfigurable coordinators keep.
    pub fn needs_reconfigurable(&self) -> bool {
        let epoch = self.before.epoch();
        let is_older = matches!(self.received, Some((_, Msg::Heartbeat(it))) if it.epoch < epoch);
        is_older && self.sent.iter().any(|(_, msg)| matches!(msg, Msg::Lease(_)))
            || self.after.epoch() > epoch + 1 && !self.after.disk.view.leased().is_empty()
    }

    /// Returns the ballot that the coordinator drives in this call, as its proposer.
    pub fn own_ballot(&self) -> Ballot {
        let CoordinatorCall { before, after, .. } = self;
        match (self.received, self.timer) {
            (Some((_, Msg::Install(_) | Msg::Prepare(_) | Msg::Accept(_))), _) => None,
            (Some((_, Msg::Promise(_) | Msg::Accepted(_))), _) | (_, Some(Timer::Expire(_))) => {
                before.ballot(before.proposal?.ballot)
            }
            // A sole coordinator runs a whole ballot in one call, which leaves no trace of it.
            _ if after.epoch() != before.epoch() => {
                let round = before.disk.promised.map_or(0, |it| it.round) + 1;
                before.ballot(coordinator::Ballot { round, proposer: self.id })
            }
            _ => after.promised().filter(|_| after.promised() != before.promised()),
        }
    }

    /// Takes a proposer's steps, as far as the call went.
    fn drive(
        &'a self,
        it: &mut Abstract<'a, V>,
        steps: &mut Steps,
    ) -> Result<Option<&'a V>, Broken> {
        let CoordinatorCall { before, after, .. } = self;
        let (node, ballot): (Node, _) = (it.nodes.of(&self.id), it.ballots.of(&self.own_ballot()));
        if before.proposal.and_then(|it| before.ballot(it.ballot)) != self.own_ballot() {
            steps.take("prepare", it.state.prepare(node, ballot))?;
        }
        let decided = (after.epoch() != before.epoch()).then_some(&after.disk.view);
        let Some(proposed) = decided.or(after.proposal.and_then(|it| it.view.as_ref())) else {
            return Ok(None);
        };
        let (view, mut chosen) = (it.views.of(&proposed), None);
        if !it.state.proposal[(ballot, view)] {
            let quorum = it.define(Set(0), &|state, acceptor| {
                state.any(|voted: spec::Ballot| state.promise[(ballot, acceptor, voted)])
            });
            let state = &mut it.state;
            let is_shown = |voted: &_| state.any(|by: Node| state.promise[(ballot, by, *voted)]);
            let highest = state.each().rfind(is_shown).unwrap_or(spec::Ballot::ZERO);
            steps.take("propose", state.propose(node, ballot, quorum, highest, view))?;
            chosen = (highest == spec::Ballot::ZERO).then_some(proposed);
        }
        if decided.is_some() {
            // The decision erases the proposer's own vote. It has voted if the others are too few.
            let has_voted = |state: &spec::State, acceptor| state.accepted[(ballot, acceptor)];
            let mut quorum = it.define(Set(1), &has_voted);
            if !it.state.majority[(it.state.group[it.state.view[node]], quorum)] {
                steps.take("accept", it.state.accept(node, ballot, view))?;
                quorum = it.define(quorum, &has_voted);
            }
            let (epoch, next) = (it.epochs.of(&before.epoch()), it.epochs.of(&after.epoch()));
            steps.take("decide", it.state.decide(node, ballot, view, epoch, next, quorum))?;
        }
        Ok(chosen)
    }

    /// Takes the steps that begin and end grants. The guard of `end_grant` is the assumption about
    /// clocks, which no single call can check.
    fn leases(&self, it: &mut Abstract<'a, V>, steps: &mut Steps) -> Verdict {
        let node = it.nodes.of(&self.id);
        if let Some(Timer::Expire(member)) = self.timer
            && self.before.waits.contains(member)
        {
            steps.take("end_grant", it.state.end_grant(node, it.members.of(member)))?;
        }
        for (member, msg) in &self.sent {
            let Msg::Lease(grant) = msg else { continue };
            let Some((src, Msg::Heartbeat(asked))) = self.received else {
                return steps.need("grant a heartbeat", false);
            };
            let beat = it.members.of(&src);
            // A learner's heartbeat asks for no lease.
            it.state.sent[beat] = self.before.disk.view.leased().contains(&src)
                && (src, asked.boot, asked.n) == (*member, grant.boot, grant.n);
            it.state.sent_in[beat] = it.epochs.of(&asked.epoch);
            steps.take("grant", it.state.grant(node, beat))?;
        }
        Ok(())
    }

    fn compare(&self, it: &Abstract<'a, V>, steps: &Steps) -> Verdict {
        let (Abstract { state, ballots, views, members, .. }, after) = (it, &self.after);
        let node: Node = it.nodes.of(&self.id);
        steps.same("promised", *ballots.value(state.promised[node]), after.promised())?;
        steps.same("voted", *ballots.value(state.voted[node]), after.voted())?;
        if let Some(vote) = after.vote() {
            steps.same("vote", *views.value(state.vote[node]), vote)?;
        }
        if after.leading().is_some() {
            steps.same("leading", *ballots.value(state.leading[node]), after.leading())?;
        }
        for member in members.values() {
            if state.waits[(node, members.of(member))] {
                steps.same("waits", true, after.waits.contains(member))?;
            }
            if state.outlasts[(node, members.of(member))] {
                let is_set = self.timers.contains(&&Timer::Expire(*member));
                steps.need("each grant sets its timer", is_set)?;
            }
        }
        Ok(())
    }
}
