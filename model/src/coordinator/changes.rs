//! How the set of coordinators changes: see the [module](super), "Changing the coordinators".

use super::{Coordinator, Key, Msg, MsgOf, Row, StateOf, Timer, View};
use crate::coordinator::msg::{Install, Prepare};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::collections::BTreeSet;

/// Number of epochs that a [`recovered`] view skips, so that it is newer than any view that only
/// the lost nodes knew.
pub const RECOVERY_GAP: u64 = 1000;

/// Returns the view that an operator imposes when a majority of the coordinators is gone for good:
/// the same members with these coordinators. No consensus decides it. It is safe only if `newest`
/// is the newest view that was decided, and if the lost coordinators never restart.
pub fn recovered<V: View>(newest: &V, coordinators: &BTreeSet<Id>) -> Option<V> {
    coordinators.first()?;
    newest.with_coordinators(newest.epoch() + RECOVERY_GAP, coordinators.iter().copied().collect())
}

/// Returns the next view with the `wanted` coordinators. Returns `None` unless `view` allows a
/// change now (`is_settled`) and exactly one coordinator is added, removed or replaced.
pub fn changed<V: View>(view: &V, wanted: &BTreeSet<Id>) -> Option<V> {
    let old = view.coordinators();
    let (kept, removed): (Vec<Id>, Vec<Id>) = old.iter().partition(|id| wanted.contains(id));
    let added: Vec<Id> = wanted.iter().copied().filter(|id| !old.contains(id)).collect();
    if removed.len().max(added.len()) != 1 || wanted.is_empty() || !view.is_settled() {
        return None;
    }
    view.with_coordinators(view.epoch() + 1, [kept, added].concat())
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Allows the set of coordinators to change. Set this on all coordinators of a cluster or on
    /// none.
    pub fn reconfigurable(mut self) -> Self {
        self.is_reconfigurable = true;
        self
    }

    /// Makes the coordinator propose views whose copies are in different zones. It still votes for
    /// any view that is allowed.
    #[doc(hidden)]
    pub fn spreading_over(mut self, zones: super::Zones) -> Self {
        self.zones = zones;
        self
    }

    /// Returns whether the set of coordinators may change.
    #[doc(hidden)]
    pub fn is_reconfigurable(&self) -> bool {
        self.is_reconfigurable
    }

    /// Returns whether the newest view omits this coordinator, which then only follows views.
    pub(super) fn is_standby(&self, id: Id, state: &StateOf<V, S>) -> bool {
        !state.decided.coordinators().contains(&id) && self.keeps(Rule::StandbyAbstains)
    }

    /// Returns whether a message carries a decided view. All coordinators that the receiver knows
    /// may have been replaced since, so the sender need not be one of them.
    pub(super) fn carries_decided_view(&self, src: Id, msg: &MsgOf<V>) -> bool {
        let view = match msg {
            Msg::Install(Install { view }) => Some(view),
            Msg::Prepare(Prepare { decided, .. }) => {
                decided.coordinators().contains(&src).then_some(decided)
            }
            _ => None,
        };
        self.is_reconfigurable && view.is_some_and(|view| view.epoch() < u64::MAX / 2)
    }

    /// Returns whether a report is relevant to the view after `view`. A request to change the
    /// coordinators is kept until its epoch has passed.
    pub(super) fn heeds(&self, view: &V, src: Id, report: &V::Report) -> bool {
        match V::requested(report) {
            Some((epoch, _)) => self.is_reconfigurable && epoch >= view.epoch(),
            None => view.heeds(src, report),
        }
    }

    /// Chooses the next view. A change of members takes priority over a change of coordinators.
    pub(super) fn next_view(&self, copies: usize, state: &StateOf<V, S>) -> Option<V> {
        let view = &state.decided;
        let mut of_members = state.reports.clone();
        of_members.retain(|_, report| V::requested(report).is_none());
        let usual = view.next_keeping(copies, &state.suspects, &of_members);
        let usual = usual.filter(|next| !self.lacks_source(state, next));
        view.next_spread(usual, &self.zones, &of_members).or_else(|| {
            let requests = state.reports.values().filter_map(V::requested);
            let mut current = requests.filter(|(epoch, _)| *epoch == view.epoch());
            current.find_map(|(_, wanted)| changed(view, wanted))
        })
    }

    /// Returns whether `next` names a new learner, although each member is suspected or has not
    /// been heard yet. The learner would delete what may be the last copy.
    fn lacks_source(&self, state: &StateOf<V, S>, next: &V) -> bool {
        let (members, leased) = (state.decided.members(), state.decided.leased());
        let is_new = |id: &Id| !members.contains(id) && !next.leased().contains(id);
        let is_heard = |id: &Id| state.heard.contains_key(id) && !state.suspects.contains(id);
        next.watched().iter().any(is_new)
            && !leased.iter().any(is_heard)
            && self.keeps(Rule::SourceHeard)
    }

    /// Returns whether `next` may follow `view`, as a change of either members or coordinators.
    pub(super) fn permits(&self, view: &V, next: &V) -> bool {
        let is_change = || changed(view, &next.coordinators().iter().copied().collect());
        view.permits(next) || self.is_reconfigurable && is_change().as_ref() == Some(next)
    }

    /// Returns whether a grant for a heartbeat of `epoch` could count towards a majority of an
    /// outdated set of coordinators.
    pub(super) fn may_be_replaced(&self, state: &StateOf<V, S>, epoch: u64) -> bool {
        let is_older = epoch < state.decided.epoch() && self.keeps(Rule::GrantsInEpoch);
        let is_change = |(_, view): &(_, V)| view.coordinators() != state.decided.coordinators();
        let has_voted =
            state.accepted.as_ref().is_some_and(is_change) && self.keeps(Rule::ChangeEndsGrants);
        self.is_reconfigurable && (is_older || has_voted)
    }

    /// Assumes, when installing `view`, that all members hold fresh leases, if a different set of
    /// coordinators may have granted leases in an earlier epoch.
    pub(super) fn inherit(&self, id: Id, state: &mut StateOf<V, S>, view: &V, out: &mut Out<Self>) {
        if !self.is_reconfigurable {
            return;
        }
        let differs = view.coordinators() != state.decided.coordinators()
            && self.keeps(Rule::GrantsInherited);
        let skips = view.epoch() > state.decided.epoch() + 1 && self.keeps(Rule::GrantsAfterGap);
        if differs || skips {
            for member in view.leased() {
                state.leases.insert(*member, true);
                out.set_timer(Timer::Expire(*member), self.grant());
            }
        }
        // This coordinator was not in the previous view and has received no heartbeats, so its
        // suspicion timers start now.
        if self.is_standby(id, state) {
            state.suspects.clear();
            state.heard.clear();
            for member in view.watched() {
                out.set_timer(Timer::Suspect(member), self.first_heartbeat(view, id));
            }
        }
    }
}

#[cfg(test)]
mod tests;
