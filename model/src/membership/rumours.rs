//! The merging and spreading of rows, including suspicions and refutations.

use super::{
    Entry, Key, MAX_MEMBERS, Member, MemberState, Msg, NEWS, Part, Row, Rumour, Status, Timer,
};
use crate::mechanism::Mechanisms;
use crate::membership::msg::Report;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::collections::BTreeSet;
use std::ops::Range;

/// The number of confirmations from other members that reduces a suspicion's timeout to its
/// minimum.
pub(super) const CONFIRMATIONS: usize = 3;

/// The countdown until a suspect is declared dead.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Suspicion {
    /// Number of periods since the suspicion began.
    pub periods: u32,
    /// The members whose probes of the suspect failed. Invariant: at most `CONFIRMATIONS + 1`,
    /// since more would not shorten the timeout.
    pub by: BTreeSet<Id>,
}

impl<S: Store<Key, Row>, M: Mechanisms> Member<S, M> {
    /// Merges received rows into the table. Returns whether this member refuted a rumour about
    /// itself.
    pub(super) fn learn(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        rumours: &[Rumour],
        out: &mut Out<Self>,
    ) -> bool {
        let (mut refuted, mut stored, mut gone) = (false, false, false);
        for rumour in rumours {
            if !self.is_news(id, state, rumour) {
                continue;
            }
            let state = state.to_mut();
            if rumour.member == id {
                refuted |= self.refute(id, state, rumour);
                stored |= refuted && self.keeps(Rule::RefutationSaved);
                continue;
            }
            let before = state.table.get(rumour.member).copied();
            let buried = rumour.entry.status.is_gone();
            gone |= buried != before.is_some_and(|before| before.status.is_gone());
            stored |= before.map(Entry::settled) != Some(rumour.entry.settled());
            state.take(rumour);
            if buried && !self.keeps(Rule::TombstonesOfMembers) {
                state.forget(rumour.member);
            }
        }
        if stored {
            out.save(state.store.clone());
        }
        if gone {
            self.report(state, out);
            if state.may_be_split_off() {
                out.set_timer(Timer::Exchange, self.timeouts.join.clone());
            }
        }
        refuted
    }

    /// Tells whether a row is newer than the table's, or confirms a suspicion.
    fn is_news(&self, id: Id, state: &MemberState<S>, Rumour { member, entry }: &Rumour) -> bool {
        let Some(known) = state.table.get(*member) else {
            let has_capacity = state.table.len() < MAX_MEMBERS;
            return has_capacity
                && (self.keeps(Rule::TombstonesOfMembers) || !entry.status.is_gone());
        };
        let is_newer = entry.version() > known.version();
        if *member == id {
            return is_newer && self.keeps(Rule::Refutation);
        }
        if !self.keeps(Rule::NewerRowsOnly) {
            return entry != known;
        }
        let is_confirmed = |by| match state.suspicions.get(member) {
            Some(suspicion) => suspicion.by.len() <= CONFIRMATIONS && !suspicion.by.contains(by),
            None => false,
        };
        is_newer
            || entry.version() == known.version()
                && matches!(&entry.status, Status::Suspect { by } if is_confirmed(by))
    }

    /// Refutes a rumour about this member by raising its incarnation. Returns `true` on success.
    fn refute(&self, id: Id, state: &mut MemberState<S>, rumour: &Rumour) -> bool {
        let (Some(own), Some(incarnation)) =
            (state.table.get(id).copied(), rumour.entry.incarnation.checked_add(1))
        else {
            return false; // no correct member reaches the last incarnation
        };
        state.table.insert(id, Entry { incarnation, ..own });
        if self.keeps(Rule::RefutationSaved) {
            state.store.put(Key::Own, Row::Own { incarnation });
        }
        true
    }

    /// Advances each suspicion by one period, and returns a `Dead` row for each that has timed out.
    pub(super) fn count_down(&self, state: &mut MemberState<S>) -> Vec<Rumour> {
        if state.suspicions.is_empty() {
            return Vec::new();
        }
        let (count, alive) = (logarithm(state.table.len()), state.table.alive().count());
        for suspicion in state.suspicions.values_mut() {
            suspicion.periods = suspicion.periods.saturating_add(1);
        }
        let over = state.suspicions.iter().filter(|(_, suspicion)| {
            suspicion.periods >= self.suspicion_timeout(count, alive, suspicion.by.len())
        });
        let dead = over.filter_map(|(member, _)| {
            let entry = *state.table.get(*member)?;
            Some(Rumour { member: *member, entry: Entry { status: Status::Dead, ..entry } })
        });
        dead.collect()
    }

    /// Returns the timeout, in periods, of a suspicion that `by` members share. It falls from the
    /// maximum to the minimum with the logarithm of the number of confirmations.
    pub(super) fn suspicion_timeout(&self, logarithm: u32, alive: usize, by: usize) -> u32 {
        /// The percentage of the maximum timeout reduction that applies, indexed by the possible
        /// and then the actual number of confirmations.
        const SHARES: [&[u32]; CONFIRMATIONS + 1] =
            [&[100], &[0, 100], &[0, 63, 100], &[0, 50, 79, 100]];
        let Range { start, end } = self.timeouts.suspicion;
        let (lowest, max) = ((start * logarithm).max(1), (end * logarithm).max(1));
        // Neither the suspect nor the first member to suspect it can confirm the suspicion. If
        // there is no other member, the shortest timeout applies.
        let shares = SHARES[alive.saturating_sub(2).min(CONFIRMATIONS)];
        let share = shares[by.saturating_sub(1).min(shares.len() - 1)];
        max - max.saturating_sub(lowest) * share / 100
    }

    /// Reports the failed nodes to the coordinator, and sets a timer to repeat that. An empty
    /// report is repeated too: if it were lost, a recovered node would stay outside the ring.
    pub(super) fn report(&self, state: &MemberState<S>, out: &mut Out<Self>) {
        let Some(coordinator) = self.coordinator else { return };
        let gone = state.table.gone();
        out.set_timer(Timer::Report, self.timeouts.report.clone());
        out.send(coordinator, Msg::Report(Report { gone }));
    }
}

impl<S: Store<Key, Row>> MemberState<S> {
    /// Stores a row in the table, and queues it for spreading.
    fn take(&mut self, Rumour { member, entry }: &Rumour) {
        let before = self.table.get(*member).copied();
        if let Status::Suspect { by } = entry.status {
            let fresh = before.is_none_or(|before| before.version() != entry.version());
            let suspicion = self.suspicions.entry(*member);
            let suspicion =
                suspicion.or_insert_with(|| Suspicion { periods: 0, by: BTreeSet::new() });
            if fresh {
                *suspicion = Suspicion { periods: 0, by: BTreeSet::new() };
            }
            suspicion.by.insert(by);
        } else {
            self.suspicions.remove(member);
        }
        if before.map(Entry::settled) != Some(entry.settled()) {
            self.store.put(Key::Member(*member), Row::Member(entry.settled()));
        }
        self.table.insert(*member, *entry);
        self.rumours.insert(*member, 0);
    }

    /// Deletes a row. Only a mutant does this.
    fn forget(&mut self, member: Id) {
        self.store.delete(&Key::Member(member));
        self.table.remove(member);
        self.rumours.remove(&member);
    }

    /// Returns the least often sent rumours for one message, and retires those sent `enough` times.
    pub(super) fn take_rumours(&mut self, dst: Id, enough: u32) -> Vec<Rumour> {
        let others = self.rumours.iter().filter(|(member, _)| **member != dst);
        let mut lowest: Vec<_> =
            others.map(|(member, times_sent)| (*times_sent, *member)).collect();
        if NEWS < lowest.len() {
            lowest.select_nth_unstable(NEWS);
            lowest.truncate(NEWS);
        }
        lowest.sort_unstable();
        for (times_sent, member) in &lowest {
            if times_sent + 1 < enough {
                self.rumours.insert(*member, times_sent + 1);
            } else {
                self.rumours.remove(member);
            }
        }
        let row = |member| Some(Rumour { member, entry: *self.table.get(member)? });
        lowest.into_iter().filter_map(|(_, member)| row(member)).collect()
    }
}

/// Returns the bit length of `members`, and at least 1, as an approximation of its logarithm.
pub(super) fn logarithm(members: usize) -> u32 {
    (usize::BITS - members.leading_zeros()).max(1)
}
