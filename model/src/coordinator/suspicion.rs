//! Suspicions and reports, from which a coordinator chooses the next view.

use super::{Coordinator, Key, Msg, Row, StateOf, Timeouts, Timer, View};
use crate::coordinator::msg::Unheard;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// Number of timely heartbeats per member after which a lengthened suspicion timeout is halved.
pub(super) const STABLE_HEARTBEATS: usize = 100;

/// A member that has sent at most this many heartbeats since booting counts as just restarted, so
/// its removal is not treated as a false suspicion.
const STARTUP_HEARTBEATS: u64 = 20;

/// The backoff state that lengthens the suspicion timeout after false suspicions. It is not saved,
/// and is unused if [`Timeouts::doublings`] is 0, as in models, whose timers have no duration.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct SuspicionBackoff {
    /// Number of times that the suspicion timeout is currently doubled.
    pub level: u32,
    /// Number of heartbeats since the last false suspicion or the last decrease of `level`.
    pub calm: u32,
    /// Number of times since startup that a suspected or removed member turned out to have been
    /// alive.
    pub wrong: u64,
    /// Each removed member, with the `boot` of its last heartbeat.
    pub left_out: BTreeMap<Id, u32>,
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Records a report. If the view should then change, the first coordinator proposes at once,
    /// and the others after a delay.
    pub(super) fn on_report(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        report: V::Report,
        out: &mut Out<Self>,
    ) {
        if state.reports.get(&src) == Some(&report)
            || !self.heeds(&state.decided, src, &report) && self.keeps(Rule::ReportsHeeded)
        {
            return;
        }
        let state = state.to_mut();
        let is_urgent = V::is_urgent(&report);
        if !is_urgent && self.has_to_wait(id, state, src, out) {
            return;
        }
        let may_wait = !is_urgent && !state.decided.members().contains(&src);
        let is_needed = self.lacks_copies(state) && !state.decided.leased().is_empty();
        if let Some((_, pause @ 1..)) = state.failed.get_mut(&src).filter(|_| may_wait) {
            *pause = if is_needed { self.timeouts.pause.min(*pause) } else { *pause } - 1;
            return;
        }
        state.reports.insert(src, report);
        self.watch(id, state, out);
        if is_urgent && self.desired_view(state).is_none() {
            state.reports.remove(&src); // an urgent report is not kept for later
        } else if is_urgent || state.decided.coordinators().first() == Some(&id) {
            self.propose(id, state, out);
        } else if self.desired_view(state).is_some() {
            out.set_timer(Timer::Drive, self.timeouts.drive.clone());
        }
    }

    /// Starts the force-removal timer when some keys lose a majority of their replicas. When they
    /// regain it, cancels the timer and withdraws this coordinator's consent to the removal.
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

    /// Tells all coordinators, repeatedly, which nodes this coordinator would force-remove, after
    /// keys have lacked a majority of live replicas for too long.
    pub(super) fn give_up(&self, id: Id, state: &mut StateOf<V, S>, out: &mut Out<Self>) {
        let alone = !self.keeps(Rule::GiveUpByMajority);
        let lost = state.decided.unserved(&state.reports);
        let report = lost.and_then(|lost| state.decided.would_give_up(lost, alone));
        let Some(report) = report else { return };
        state.reports.insert(id, report.clone());
        self.broadcast(id, &state.decided, Msg::Report(report), out);
        out.set_timer(Timer::GiveUp, self.timeouts.drive.clone());
        self.propose(id, state, out);
    }

    /// Doubles the rejoin delay of a learner that `view` drops, and of a member that it removes
    /// soon after an earlier failure.
    pub(super) fn note_failed(&self, state: &mut StateOf<V, S>, view: &V) {
        let (members, learners) = (view.members(), state.decided.on_probation());
        // A ring's members send no heartbeats, for which they could be forgiven.
        let (watched, new) = (view.watched(), view.on_probation());
        state
            .failed
            .retain(|id, _| !members.contains(id) || watched.contains(id) || new.contains(id));
        for id in state.decided.members().into_iter().filter(|id| !members.contains(id)) {
            if learners.contains(&id) && self.timeouts.pause > 0 || state.failed.contains_key(&id) {
                let (times, pause) = state.failed.entry(id).or_default();
                *pause = self.timeouts.pause << (*times).min(6);
                *times = times.saturating_add(1);
            }
        }
    }

    /// Notes that a node which was removed while it ran has returned. Its removal before it has
    /// sent [`STABLE_HEARTBEATS`] more heartbeats counts as a failed attempt to join.
    pub(super) fn note_returned(&self, state: &mut StateOf<V, S>, id: Id) {
        state.failed.entry(id).or_default().1 = STABLE_HEARTBEATS as u32;
    }

    /// Counts a heartbeat of a full member, and forgets its failures after enough of them.
    pub(super) fn forgive(&self, state: &mut StateOf<V, S>, id: Id) {
        match state.failed.get_mut(&id) {
            _ if !state.decided.leased().contains(&id) => {}
            Some((_, heartbeats @ 1..)) => *heartbeats -= 1,
            _ => drop(state.failed.remove(&id)),
        }
    }

    /// Returns whether fewer than `min-copies` members are responsive.
    fn lacks_copies(&self, state: &StateOf<V, S>) -> bool {
        let heard = state.decided.leased().iter().filter(|it| !state.suspects.contains(*it));
        self.copies > heard.count()
    }

    /// Tells the other coordinators that a removed member is still silent, and sets a timer to
    /// repeat the notice before they would readmit the member. Sends nothing while fewer than
    /// `min-copies` members are responsive.
    pub(super) fn miss(&self, id: Id, state: &mut StateOf<V, S>, member: Id, out: &mut Out<Self>) {
        state.unheard.insert(member, (id, 0));
        if !self.lacks_copies(state) {
            let n = state.said.get(&id).map_or(0, |notice| notice.n + 1);
            let (beside, epoch) = (self.beside, state.decided.epoch());
            let unheard = Unheard { member, by: id, beside, epoch, n };
            state.said.insert(id, unheard.clone());
            self.broadcast(id, &state.decided, Msg::Unheard(unheard), out);
        }
        let again = self.timeouts.heartbeat.start * self.timeouts.pause / 4;
        out.set_timer(Timer::Suspect(member), again..again);
    }

    /// Handles a notice that a removed member is silent. If this coordinator hears the member, it
    /// delays the rejoin, and relays the notice to coordinators that may be cut off from its
    /// author. A relayed notice shows that the author's node is alive, and ends the suspicion of
    /// its replica.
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
        let is_old = newest >= Some((epoch, n)) && self.keeps(Rule::SaidOnce);
        if by == id || is_old || epoch < state.decided.epoch() {
            return;
        }
        let state = state.to_mut();
        state.said.insert(by, unheard.clone());
        let members = state.decided.members();
        let is_missed = state.unheard.get(&member).is_some_and(|(by, _)| *by == id);
        // A relayed notice is no sign of life if this coordinator cannot hear `member` either.
        // Otherwise it would mask a broken link between the two coordinators.
        let shows_life = src != by && !is_missed;
        if let Some(beside) = beside.filter(|it| shows_life && members.contains(it)) {
            let silence = self.timeouts.heartbeat.end * self.timeouts.pause;
            state.suspects.remove(&beside);
            out.set_timer(Timer::Suspect(beside), silence..silence);
        }
        // Looks up the coordinator that cannot hear from `other`, and returns the replica on that
        // coordinator's node.
        let misses = |other: &Id| state.said.get(&state.unheard.get(other)?.0)?.beside;
        // Of two removed nodes that cannot hear each other, the one with the lower id may rejoin.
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

    /// Notes that a removed node is reachable again. Returns whether to ignore its report, because
    /// another coordinator still receives nothing from the node.
    pub(crate) fn has_to_wait(
        &self,
        id: Id,
        state: &mut StateOf<V, S>,
        src: Id,
        out: &mut Out<Self>,
    ) -> bool {
        let pause = self.timeouts.pause;
        if pause == 0 || state.decided.members().contains(&src) || !self.keeps(Rule::MissedWait) {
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

    /// Returns a member's suspicion timeout, doubled `doubt` times. A learner's timeout doubles at
    /// most once, because it is already long, and other replicas cannot join until a dead learner
    /// is dropped.
    pub(crate) fn suspect(&self, view: &V, id: Id, member: Id, doubt: u32) -> Range<Duration> {
        let is_newcomer = !view.leased().contains(&member);
        let Timeouts { suspect, suspect_newcomer, .. } = &self.timeouts;
        let (silence, doublings) =
            if is_newcomer { (suspect_newcomer, doubt.min(1)) } else { (suspect, doubt) };
        let factor = 1 << doublings.min(16);
        self.staggered(view, id, &(silence.start * factor..silence.end * factor))
    }

    /// Returns the delay between suspecting a member and proposing its removal. It is longer if
    /// most members are suspected, since this coordinator or its host was then probably stalled
    /// itself.
    pub(super) fn gathering(&self, state: &StateOf<V, S>) -> Range<Duration> {
        let Timeouts { gather, suspect, .. } = &self.timeouts;
        let is_majority = state.suspects.len() * 2 > state.decided.watched().len();
        if is_majority { suspect.clone() } else { *gather..*gather }
    }

    /// Records a false suspicion, and doubles the suspicion timeout up to its limit.
    pub(super) fn doubt(&self, state: &mut StateOf<V, S>) {
        if self.timeouts.doublings > 0 {
            let doubt = &mut state.doubt;
            doubt.level = (doubt.level + 1).min(self.timeouts.doublings);
            doubt.calm = 0;
            doubt.wrong += 1;
        }
    }

    /// Counts a timely heartbeat, and halves a lengthened suspicion timeout after enough of them.
    pub(super) fn trust(&self, state: &mut StateOf<V, S>) {
        if state.doubt.level == 0 {
            return;
        }
        state.doubt.calm += 1;
        if state.doubt.calm as usize >= STABLE_HEARTBEATS * state.decided.watched().len() {
            (state.doubt.level, state.doubt.calm) = (state.doubt.level - 1, 0);
        }
    }

    /// Records the boot counter of each removed member: a later heartbeat with the same counter
    /// proves that the suspicion was false. Skips a member that had already restarted and resumed
    /// its heartbeats before the removal, since only its previous incarnation was silent. That is
    /// most likely for the member on this coordinator's own node.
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

    /// Returns the view that this coordinator would propose, if the view should change.
    pub(super) fn desired_view(&self, state: &StateOf<V, S>) -> Option<V> {
        let copies = if self.keeps(Rule::CopiesKept) { self.copies } else { 1 };
        self.next_view(copies, state)
    }

    /// Returns `false` only if `view` removes all current members and this coordinator does not
    /// suspect all of them.
    pub(super) fn suspects_all_abandoned(&self, state: &StateOf<V, S>, view: &V) -> bool {
        let is_gone = |member: &Id| state.suspects.contains(member);
        !state.decided.abandons(view) || state.decided.leased().iter().all(is_gone)
    }

    /// Returns whether the proposer must cast the last vote for `view`, because others may refuse
    /// it: they may have a higher `min-copies`, or still hear from the members that a re-bootstrap
    /// would drop.
    pub(super) fn votes_last(&self, state: &StateOf<V, S>, view: &V) -> bool {
        let is_unusual = !state.decided.keeps(view, self.usual) || state.decided.abandons(view);
        is_unusual && self.keeps(Rule::UnusualVotedLast)
    }

    /// Returns whether `view` satisfies this coordinator's `min-copies`.
    pub(super) fn keeps_copies(&self, state: &StateOf<V, S>, view: &V) -> bool {
        state.decided.keeps(view, self.copies)
            || !self.keeps(Rule::CopiesKept)
            || !self.keeps(Rule::CopiesVoted)
    }

    pub(super) fn first_heartbeat(&self, view: &V, id: Id) -> Range<Duration> {
        self.staggered(view, id, &self.timeouts.first_heartbeat)
    }

    /// Lengthens a timeout in proportion to this coordinator's position in the view's list, so that
    /// usually only the first coordinator proposes.
    fn staggered(&self, view: &V, id: Id, silence: &Range<Duration>) -> Range<Duration> {
        let index = view.coordinators().iter().position(|coordinator| *coordinator == id);
        let stagger = self.timeouts.stagger * index.unwrap_or(0) as u32;
        silence.start + stagger..silence.end + stagger
    }
}

#[cfg(test)]
mod tests;
