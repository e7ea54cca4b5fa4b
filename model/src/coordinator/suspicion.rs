//! Which view a coordinator would have next: which members it suspects, and what was reported to
//! it.

use super::{Coordinator, Key, Msg, Row, StateOf, Timeouts, Timer, View};
use crate::coordinator::msg::Unheard;
use crate::mechanism::{Keeps, Mechanism, Mechanisms};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// How many heartbeats of each member come in time before a coordinator doubts its suspicions less.
pub(super) const STABLE_HEARTBEATS: usize = 100;

/// Up to how many heartbeats a start of a member is too young to be the one that fell silent.
const STARTUP_HEARTBEATS: u64 = 20;

/// How far a coordinator doubts its own suspicions. All of it is volatile, and nothing where
/// [`Timeouts::doublings`] is 0, as in models: there silence has no length.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct SuspicionBackoff {
    /// How often the silence after which it suspects is doubled.
    pub level: u32,
    /// How many heartbeats it has heard since the last false suspicion, or since the level fell.
    pub calm: u32,
    /// How many suspicions were false since it started: a member that was suspected, or left out,
    /// was alive all the time.
    pub wrong: u64,
    /// The members that were left out, each in the start in which it was heard last.
    pub left_out: BTreeMap<Id, u32>,
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// A member says something that bears on the next view. The first coordinator acts at once.
    pub(super) fn on_report(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        report: V::Report,
        out: &mut Out<Self>,
    ) {
        if state.reports.get(&src) == Some(&report)
            || !self.heeds(&state.decided, src, &report) && self.keeps(Mechanism::ReportsHeeded)
        {
            return;
        }
        let state = state.to_mut();
        let is_urgent = V::is_urgent(&report);
        if !is_urgent && self.has_to_wait(id, state, src, out) {
            return;
        }
        if let Some((_, pause @ 1..)) = state.failed.get_mut(&src).filter(|_| !is_urgent) {
            *pause -= 1;
            return;
        }
        state.reports.insert(src, report);
        self.watch(id, state, out);
        if is_urgent && self.desired_view(state).is_none() {
            state.reports.remove(&src); // it does not wait for its time
        } else if is_urgent || state.decided.coordinators().first() == Some(&id) {
            self.propose(id, state, out);
        } else if self.desired_view(state).is_some() {
            out.set_timer(Timer::Drive, self.timeouts.drive.clone());
        }
    }

    /// Parts of the data may have lost their majority, or have one again.
    pub(super) fn watch(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        let Some(after) = self.timeouts.give_up else { return };
        let is_unserved = state.decided.unserved(&state.reports).is_some();
        if is_unserved == state.unserved {
            return;
        }
        state.unserved = is_unserved;
        if is_unserved {
            return out.set_timer(Timer::GiveUp, after..after);
        }
        out.cancel_timer(Timer::GiveUp);
        if let Some(report) = state.decided.would_give_up(BTreeSet::new(), false) {
            state.reports.remove(&id);
            self.broadcast(id, &state.decided, Msg::Report(report), out);
        }
    }

    /// They have had none for long: it says to all coordinators, and to itself, which nodes it
    /// would give up; again and again.
    pub(super) fn give_up(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        let alone = !self.keeps(Mechanism::GiveUpByMajority);
        let lost = state.decided.unserved(&state.reports);
        let report = lost.and_then(|lost| state.decided.would_give_up(lost, alone));
        let Some(report) = report else { return };
        state.reports.insert(id, report.clone());
        self.broadcast(id, &state.decided, Msg::Report(report), out);
        out.set_timer(Timer::GiveUp, self.timeouts.drive.clone());
        self.propose(id, state, out);
    }

    /// A newcomer that is dropped has to wait longer each time; one that became a
    /// member is trusted again.
    pub(super) fn note_failed(&self, state: &mut StateOf<V, S>, view: &V) {
        let (members, learners) = (view.members(), view.on_probation());
        state.failed.retain(|id, _| !members.contains(id) || learners.contains(id));
        for learner in state.decided.on_probation() {
            if !members.contains(&learner) && self.timeouts.pause > 0 {
                let (times, pause) = state.failed.entry(learner).or_default();
                *pause = self.timeouts.pause << (*times).min(6);
                *times = times.saturating_add(1);
            }
        }
    }

    /// A member that was left out is still silent. This coordinator tells the others, and will do
    /// so again before they heed the member's reports; unless it hears so few members that any node
    /// is welcome.
    pub(super) fn miss(&self, id: Id, state: &mut StateOf<V, S>, member: Id, out: &mut Out<Self>) {
        state.unheard.insert(member, (id, 0));
        let heard = state.decided.leased().iter().filter(|it| !state.suspects.contains(*it));
        if heard.count() >= self.copies {
            let n = state.said.get(&id).map_or(0, |notice| notice.n + 1);
            let (beside, epoch) = (self.beside, state.decided.epoch());
            let unheard = Unheard { member, by: id, beside, epoch, n };
            state.said.insert(id, unheard.clone());
            self.broadcast(id, &state.decided, Msg::Unheard(unheard), out);
        }
        let again = self.timeouts.heartbeat.start * self.timeouts.pause / 4;
        out.set_timer(Timer::Suspect(member), again..again);
    }

    /// A coordinator does not hear a member that was left out. If this one does, the member has to
    /// wait. The others are told, too, for they may not hear that coordinator. To them this shows
    /// that its node lives: whether the member there is silent is for those to say that hear it.
    pub(super) fn on_unheard(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        unheard: Unheard,
        out: &mut Out<Self>,
    ) {
        let Unheard { member, by, beside, epoch, n } = unheard;
        let newest = state.said.get(&by).map(|notice| (notice.epoch, notice.n));
        let is_old = newest >= Some((epoch, n)) && self.keeps(Mechanism::SaidOnce);
        if by == id || is_old || epoch < state.decided.epoch() {
            return;
        }
        let state = state.to_mut();
        state.said.insert(by, unheard.clone());
        let members = state.decided.members();
        let is_missed = state.unheard.get(&member).is_some_and(|(by, _)| *by == id);
        // Where both miss this node, a cut link between the two themselves has to be noticed.
        let shows_life = src != by && !is_missed;
        if let Some(beside) = beside.filter(|it| shows_life && members.contains(it)) {
            let silence = self.timeouts.heartbeat.end * self.timeouts.pause;
            state.suspects.remove(&beside);
            out.set_timer(Timer::Suspect(beside), silence..silence);
        }
        // The node beside the coordinator that misses another one.
        let misses = |other: &Id| state.said.get(&state.unheard.get(other)?.0)?.beside;
        // Two that do not hear each other do not both wait: the first of them comes in.
        let goes_first = beside.is_some_and(|it| member < it && misses(&it) == Some(member));
        if is_missed || goes_first || state.suspects.contains(&member) {
            return;
        }
        state.unheard.insert(member, (by, 0));
        state.reports.remove(&member);
        if src == by {
            self.broadcast(id, &state.decided, Msg::Unheard(unheard), out);
        }
    }

    /// A node reports, so this coordinator does not miss it any more. Whether the node has to wait
    /// all the same, because another coordinator does not hear it.
    fn has_to_wait(&self, id: Id, state: &mut StateOf<V, S>, src: Id, out: &mut Out<Self>) -> bool {
        let pause = self.timeouts.pause;
        if pause == 0
            || state.decided.members().contains(&src)
            || !self.keeps(Mechanism::MissedWait)
        {
            return false;
        }
        out.cancel_timer(Timer::Suspect(src));
        let unheard = state.unheard.get_mut(&src);
        if let Some((_, passed)) = unheard.filter(|(by, passed)| *by != id && *passed < pause) {
            *passed += 1;
            return true;
        }
        state.unheard.remove(&src);
        false
    }

    /// How long a member may be silent. One that is none yet is given long as it is, and others
    /// wait behind it.
    pub(super) fn suspect(&self, view: &V, id: Id, member: Id, doubt: u32) -> Range<Duration> {
        let is_newcomer = !view.leased().contains(&member);
        let Timeouts { suspect, suspect_newcomer, .. } = &self.timeouts;
        let (silence, doublings) =
            if is_newcomer { (suspect_newcomer, doubt.min(1)) } else { (suspect, doubt) };
        let factor = 1 << doublings.min(16);
        self.staggered(view, id, &(silence.start * factor..silence.end * factor))
    }

    /// How long to wait for more suspicions, and for suspects that are heard again. Where most are
    /// suspected at once, it is likely that this coordinator was late itself, or its machine.
    pub(super) fn gathering(&self, state: &StateOf<V, S>) -> Range<Duration> {
        let Timeouts { gather, suspect, .. } = &self.timeouts;
        let is_majority = state.suspects.len() * 2 > state.decided.watched().len();
        if is_majority { suspect.clone() } else { *gather..*gather }
    }

    /// A suspicion was false: the next one takes longer.
    pub(super) fn doubt(&self, state: &mut StateOf<V, S>) {
        if self.timeouts.doublings > 0 {
            let doubt = &mut state.doubt;
            doubt.level = (doubt.level + 1).min(self.timeouts.doublings);
            doubt.calm = 0;
            doubt.wrong += 1;
        }
    }

    /// A heartbeat came in time.
    pub(super) fn trust(&self, state: &mut StateOf<V, S>) {
        if state.doubt.level == 0 {
            return;
        }
        state.doubt.calm += 1;
        if state.doubt.calm as usize >= STABLE_HEARTBEATS * state.decided.watched().len() {
            (state.doubt.level, state.doubt.calm) = (state.doubt.level - 1, 0);
        }
    }

    /// A member that is left out is remembered, in the start in which it was heard: heard in the
    /// same again, it had not died. But a member that restarts is heard before it learns that it
    /// was left out, above all on its own node. That start was never silent.
    pub(super) fn note_left_out(&self, state: &mut StateOf<V, S>, members: &[Id]) {
        if self.timeouts.doublings > 0 {
            let (doubt, heard, suspects) = (&mut state.doubt, &state.heard, &state.suspects);
            let left_out = heard.iter().filter(|(member, (_, n))| {
                let has_restarted = *n <= STARTUP_HEARTBEATS || self.beside == Some(**member);
                !members.contains(member) && (suspects.contains(member) || !has_restarted)
            });
            doubt.left_out.extend(left_out.map(|(member, (boot, _))| (*member, *boot)));
        }
    }

    /// The view that this coordinator would have next.
    pub(super) fn desired_view(&self, state: &StateOf<V, S>) -> Option<V> {
        let copies = if self.keeps(Mechanism::CopiesKept) { self.copies } else { 1 };
        self.next_view(copies, state)
    }

    /// Whether this coordinator may vote for a view that leaves everyone out: it hears none of
    /// them.
    pub(super) fn suspects_all_abandoned(&self, state: &StateOf<V, S>, view: &V) -> bool {
        let is_gone = |member: &Id| state.suspects.contains(member);
        !state.decided.abandons(view) || state.decided.leased().iter().all(is_gone)
    }

    /// Whether a proposer votes for this view when all votes of a majority are there but its own:
    /// others may refuse it, because they keep more copies, or hear a member that it leaves out.
    pub(super) fn votes_last(&self, state: &StateOf<V, S>, view: &V) -> bool {
        let is_unusual = !state.decided.keeps(view, self.usual) || state.decided.abandons(view);
        is_unusual && self.keeps(Mechanism::UnusualVotedLast)
    }

    /// Whether this coordinator may vote for a view, as to how many copies it leaves.
    pub(super) fn keeps_copies(&self, state: &StateOf<V, S>, view: &V) -> bool {
        state.decided.keeps(view, self.copies)
            || !self.keeps(Mechanism::CopiesKept)
            || !self.keeps(Mechanism::CopiesVoted)
    }

    pub(super) fn first_heartbeat(&self, view: &V, id: Id) -> Range<Duration> {
        self.staggered(view, id, &self.timeouts.first_heartbeat)
    }

    /// Coordinators suspect one after the other, so that one proposes and the others find it done.
    fn staggered(&self, view: &V, id: Id, silence: &Range<Duration>) -> Range<Duration> {
        let index = view.coordinators().iter().position(|coordinator| *coordinator == id);
        let stagger = self.timeouts.stagger * index.unwrap_or(0) as u32;
        silence.start + stagger..silence.end + stagger
    }
}

#[cfg(test)]
mod tests;
