//! How a chain grows, at the learner: it learns, and then works as the tail before a view says so.
//!
//! The whole of it is told in `teach`. What is the learner's part:
//!
//! - **It begins with nothing.** Whatever it held it removes first, durably: a key that was deleted
//!   and forgotten meanwhile would come back, and old entries of its log would be committed.
//! - **Or it goes on where it was.** A member holds the outcome of a committed prefix of the
//!   history. If the tail still has all that came since, the learner needs that and no scan. It
//!   removes only the entries that it did not know to be committed. It names the last operation
//!   that it has: a tail that had another one at that index is of another history. A learner whose
//!   scan was done may do the same. Some of its rows may be newer than its `committed`; the current
//!   tail has committed those updates.
//! - **It takes each part once, in order.** Its place in the scan is durable, and moves with the
//!   rows that it takes. The first part says up to where the tail had committed, and that is where
//!   the learner's `committed` starts: whatever the tail commits from then on it retains.
//! - **It merges by index.** A row of a scan may be newer than `committed`, and a change may be
//!   older than a row that has come already: the one with the higher index stays. What was deleted
//!   leaves a *tombstone* until the next part is taken: the tail may have read that part before
//!   the delete. It reads all later parts afterwards.
//! - **It takes no changes while it has a log.** A crash may take back that it had committed
//!   entries as the last replica, and then they are in its log again. Changes show what later
//!   entries left, and an entry of the log would be applied to that once more. The learner is in
//!   doubt, so the head tells it what of its log is committed.
//! - **It knows when its rows are of one moment.** Until it has caught up with what the tail had
//!   committed when that sent the newest rows, it may hold half of a batch. It keeps that index
//!   durably, and is not [whole](ReplicaState::is_whole) before.
//! - **It answers no reads**, has no lease, and is asked for none, until a view appends it.
//!
//! Both loops, of parts and of changes, are driven by the learner, with one message of each under
//! way; a timer asks again. So a tail is not flooded, nothing is sent that finds no room, and
//! losing any one message loses nothing.

use super::{Replica, ReplicaState, RetainedLog, TRIM_ROWS, Transfer, mutants, weight};
use crate::chain::encoding::{self, Change};
use crate::chain::msg::{Caught, Changes, Fetch, Resume, Resumed, Rows};
use crate::chain::term::Progress;
use crate::chain::{ChainActor, Key, Msg, Row, Timer, Window};
use crate::kv::is_storable;
use crate::mechanism::{Keeps, Mechanism, Mechanisms, Rule};
use crate::store::Store;
use serde::{Deserialize, Serialize};
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Bound;
use std::time::Duration;

/// How far a learner's scan is.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Cursor {
    /// It is removing what it held.
    Emptying,
    /// It has the rows up to this key; none yet, where there is no key.
    After(Option<Key>),
    /// It has them all.
    Done,
    /// It has a committed prefix of the history, and asks whether the tail has all that came since.
    Resuming,
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Resumes a transfer after a restart.
    pub(super) fn recover_transfer(
        &self,
        id: Id,
        state: &mut ReplicaState<S>,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        mutants::before_resuming(self, state);
        if state.learns(id).is_some() {
            out.set_timer(Timer::Learn, self.timeouts.resend.clone());
        }
    }

    /// A view names this replica as its learner: it begins, unless it has begun.
    pub(super) fn begin_learning(
        &self,
        id: Id,
        since: u64,
        state: &mut ReplicaState<S>,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        if state.learns(id).is_some() {
            out.save(state.store.clone());
            return self.resend_log(id, state, out);
        }
        state.window = Window::default();
        (state.unheard, state.doubt) = (0, 0);
        if !self.keeps(Mechanism::JoinsByLearning) {
            mutants::skip_learning(state, since);
        } else if self.has_prefix(state) {
            if self.keeps(Mechanism::LogDropped) {
                state.drop_log();
            }
            state.put_cursor(since, Cursor::Resuming);
        } else {
            self.begin_full_copy(since, state);
        }
        state.save_committed(out);
        self.learn(id, state, out);
    }

    /// Whether what is here is what a committed prefix of the history left, or what goes on from
    /// there by changes alone; and can be shown to be. A learner that had not come to the end of
    /// its scan has later rows of some keys, and none of others.
    fn has_prefix(&self, state: &ReplicaState<S>) -> bool {
        let is_whole = match &state.transfer {
            None | Some(Transfer::HandedOver) => true,
            Some(Transfer::Learning { place, .. }) => {
                matches!(place, Cursor::Done | Cursor::Resuming)
                    || !self.keeps(Mechanism::WholePrefix)
            }
        };
        is_whole && self.retain_bytes > 0 && state.operation_at(state.committed).is_some()
    }

    /// It has nothing that it may keep: it removes all, and fetches all.
    fn begin_full_copy(&self, since: u64, state: &mut ReplicaState<S>) {
        let mut place = Cursor::After(None);
        if self.keeps(Mechanism::LearnerEmptied) {
            place = Cursor::Emptying;
            (state.committed, state.keys) = (0, 0);
            state.progress = Progress::since(state.progress.term, 0);
        }
        (state.retained, state.held) = (state.committed + 1, RetainedLog::default());
        state.put_cursor(since, place);
    }

    /// Time to go on, or to ask again.
    pub(super) fn on_learn(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        match state.learns(id) {
            Some((_, Cursor::Emptying)) => self.learn(id, state.to_mut(), out),
            Some((since, place)) if self.keeps(Mechanism::LearnsAgain) => {
                self.ask(state, since, place, out);
            }
            Some(_) | None => {}
        }
    }

    /// The tail says whether it has all that came since.
    pub(super) fn on_resumed(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        src: Id,
        Resumed { since, goes_on }: Resumed,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        let Some((this, Cursor::Resuming)) = state.learns(id) else { return };
        if since != this || state.view.tail() != Some(src) {
            return;
        }
        let state = state.to_mut();
        if goes_on {
            state.put_cursor(since, Cursor::Done);
        } else {
            self.begin_full_copy(since, state);
        }
        state.save_committed(out);
        self.learn(id, state, out);
    }

    /// Removes what it held, a part at a time; then asks for rows.
    fn learn(&self, id: Id, state: &mut ReplicaState<S>, out: &mut Out<ChainActor<S, M>>) {
        let Some((since, place)) = state.learns(id) else { return };
        let mut place = place.clone();
        if place == Cursor::Emptying {
            if state.empty(self.part_rows) {
                out.save(state.store.clone());
                return out.set_timer(Timer::Learn, Duration::ZERO..Duration::ZERO);
            }
            place = Cursor::After(None);
            state.put_cursor(since, place.clone());
            out.save(state.store.clone());
        }
        self.ask(state, since, &place, out);
    }

    /// Asks the tail for what comes next, of both kinds.
    fn ask(
        &self,
        state: &ReplicaState<S>,
        since: u64,
        place: &Cursor,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        let Some(tail) = state.view.tail() else { return };
        if let Cursor::After(after) = place {
            out.send(tail, Msg::Fetch(Fetch { since, after: after.clone() }));
        }
        if *place == Cursor::Resuming {
            let upto = state.committed;
            if let Some(last) = state.operation_at(upto) {
                out.send(tail, Msg::Resume(Resume { since, upto, last }));
            }
        } else if *place != Cursor::After(None) {
            let learned = self.keeps(Mechanism::JoinsByLearning);
            let upto = if learned { state.committed } else { u64::MAX };
            let done = *place == Cursor::Done;
            out.send(tail, Msg::Caught(Caught { since, upto, done }));
        }
        out.set_timer(Timer::Learn, self.timeouts.resend.clone());
    }

    /// The tail sends a part of its rows.
    pub(super) fn on_rows(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        src: Id,
        Rows { since, after, rows, last, committed }: Rows,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        let Some((this, place)) = state.learns(id) else { return };
        let once = *place == Cursor::After(after.clone())
            || !self.keeps(Mechanism::PartsOnce) && *place > Cursor::After(after.clone());
        if since != this && self.keeps(Mechanism::RowsOfThisSince)
            || state.view.tail() != Some(src)
            || !once
            || *place == Cursor::Emptying
        {
            return;
        }
        let state = state.to_mut();
        if after.is_none() {
            state.has_committed(committed);
            (state.retained, state.held) = (committed + 1, RetainedLog::default());
        }
        if self.machine.is_some() && self.keeps(Rule::WholeAfterParts) {
            state.raise_consistent_at(committed);
        }
        let end = rows.last().map(|(key, _)| key.clone());
        for (key, row) in rows {
            self.merge(state, key, row, false);
        }
        let place = if last { Cursor::Done } else { Cursor::After(end) };
        state.drop_tombstones(self.part_rows);
        state.put_cursor(this, place.clone());
        state.save_committed(out);
        self.ask(state, this, &place, out);
    }

    /// The tail sends what entries touched that it has committed meanwhile.
    pub(super) fn on_changes(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        src: Id,
        Changes { since, from, changes }: Changes,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        let Some((this, place)) = state.learns(id) else { return };
        let next = state.committed + 1;
        let once = from == next || !self.keeps(Mechanism::ChangesOnce) && from < next;
        let begun = !matches!(place, Cursor::Emptying | Cursor::Resuming | Cursor::After(None))
            || !self.keeps(Mechanism::ScanBeforeChanges);
        let has_log = !state.window.is_empty() && self.keeps(Mechanism::LogBeforeChanges);
        if since != this && self.keeps(Mechanism::RowsOfThisSince)
            || state.view.tail() != Some(src)
            || !once
            || !begun
            || has_log
        {
            return;
        }
        let done = *place == Cursor::Done;
        let keeps_tombstones = !done && self.keeps(Mechanism::TombstonesKept);
        let state = state.to_mut();
        let last = from - 1 + changes.len() as u64;
        let whole = self.keeps(Mechanism::ChangesWhole);
        let taken = if whole { changes.len() } else { 1 };
        for (index, change) in (from..).zip(changes).take(taken) {
            let mut own = None;
            for row in change {
                match Change::decode(row) {
                    Change::Retained(at, row) => {
                        own = Some(row).filter(|_| at == index && self.retain_bytes > 0);
                    }
                    Change::ConsistentAt(index) => state.raise_consistent_at(index),
                    Change::Written(key, row) => self.merge(state, key, row, keeps_tombstones),
                }
            }
            if index > state.committed {
                mutants::before_retaining(self, state, index);
                self.retain_change(state, index, own);
            }
        }
        state.has_committed(last.max(state.committed));
        state.save_committed(out);
        let upto = state.committed;
        out.send(src, Msg::Caught(Caught { since: this, upto, done }));
    }

    /// Everything up to `index` is committed; the tail has sent its own row of that entry, or none.
    fn retain_change(&self, state: &mut ReplicaState<S>, index: u64, own: Option<Row>) {
        match own.filter(|row| row.touched().is_some()) {
            Some(row) => {
                state.retain(index, weight(row.keys()), self.retain_bytes);
                state.store.put(Key::Log(index), row);
                state.trim(index, self.retain_bytes, TRIM_ROWS);
            }
            None => state.forget(index),
        }
    }

    /// Takes a row, unless it is older than the one that is here. A tombstone stays if the learner
    /// `keeps_tombstones`. Rows of other tables are not sent.
    fn merge(&self, state: &mut ReplicaState<S>, key: Key, row: Row, keeps_tombstones: bool) {
        match (key, row) {
            (Key::Data(key), Row::Data { index, value }) => {
                if !is_storable(&key, Some(&value)) {
                    return; // no tail sends this, and no store takes it
                }
                let tombstone = Key::Tombstone(key.clone());
                let deleted_at = match state.store.get(&tombstone) {
                    Some(Row::Tombstone { index }) => Some(index),
                    _ => None,
                };
                let here = state.index_of(&key);
                if deleted_at.max(here) > Some(index) && self.keeps(Mechanism::RowsByAge) {
                    return;
                }
                if here.is_none() && key.is_counted() {
                    state.keys += 1;
                }
                if deleted_at.is_some() {
                    state.store.delete(&tombstone);
                }
                state.store.put(Key::Data(key), Row::Data { index, value });
            }
            (Key::Tombstone(key), Row::Tombstone { index }) => {
                let here = state.index_of(&key);
                if here > Some(index) {
                    return;
                }
                if here.is_some() {
                    state.keys = state.keys.saturating_sub(key.is_counted().into());
                    state.store.delete(&Key::Data(key.clone()));
                }
                if keeps_tombstones {
                    state.store.put(Key::Tombstone(key), Row::Tombstone { index });
                }
            }
            (key @ Key::Lane(..), Row::Lane { incarnation, seq, outcome }) => {
                let here = match state.store.get(&key) {
                    Some(Row::Lane { incarnation, seq, .. }) => Some((incarnation, seq)),
                    _ => None,
                };
                if here < Some((incarnation, seq)) || !self.keeps(Mechanism::LanesByAge) {
                    state.store.put(key, Row::Lane { incarnation, seq, outcome });
                }
            }
            _ => {}
        }
    }

    /// Whether this is a learner whose scan is done, so that its tail hands over to it.
    pub(super) fn takes_updates(&self, id: Id, state: &ReplicaState<S>) -> bool {
        let learns = state.learns(id);
        learns.is_some_and(|(_, place)| {
            *place == Cursor::Done || !self.keeps(Mechanism::RowsNotOperations)
        })
    }
}

impl<S: Store<Key, Row>> ReplicaState<S> {
    /// If this is its view's learner, and has begun: the epoch that named it, and how far its scan
    /// is.
    pub fn learns(&self, id: Id) -> Option<(u64, &Cursor)> {
        match &self.transfer {
            Some(Transfer::Learning { since, place })
                if self.view.learner == Some((id, *since)) =>
            {
                Some((*since, place))
            }
            _ => None,
        }
    }

    pub(super) fn put_cursor(&mut self, since: u64, place: Cursor) {
        let transfer = Transfer::Learning { since, place };
        self.store.put(Key::Transfer, Row::Transfer(transfer.clone()));
        self.transfer = Some(transfer);
    }

    /// It takes rows of a tail that had committed so far.
    fn raise_consistent_at(&mut self, index: u64) {
        if index > self.committed.max(encoding::consistent_at(&self.store)) {
            encoding::set_consistent_at(&mut self.store, index);
        }
    }

    /// Removes what it had received and did not know committed: others may be committed there.
    fn drop_log(&mut self) {
        let (own, last) = (Key::Log(self.committed), Key::Log(u64::MAX)); // a window is bounded
        for (key, _) in self.store.scan(Bound::Excluded(&own), Bound::Included(&last), usize::MAX) {
            self.store.delete(&key);
        }
    }

    /// Removes some rows of those that it held; says whether there were any.
    fn empty(&mut self, limit: usize) -> bool {
        let [(lanes, _), (_, plain), (machine, _)] = Key::copied();
        let [tombstones, _] = Key::tombstones();
        let held = (Bound::Included(lanes), Bound::Excluded(plain));
        let tables = [held, tombstones, (Bound::Included(machine), Bound::Unbounded)];
        let mut pages =
            tables.iter().map(|(from, to)| self.page(from.as_ref(), to.as_ref(), limit));
        let rows = pages.find(|rows| !rows.is_empty()).unwrap_or_default();
        for (key, _) in &rows {
            self.store.delete(key);
        }
        !rows.is_empty()
    }

    /// The index of the update that wrote a key.
    fn index_of(&self, key: &crate::kv::Key) -> Option<u64> {
        match self.store.get(&Key::Data(key.clone())) {
            Some(Row::Data { index, .. }) => Some(index),
            _ => None,
        }
    }

    /// Removes some tombstones, and says whether there were any. Those that are left do no harm.
    pub(super) fn drop_tombstones(&mut self, limit: usize) -> bool {
        let keys =
            Key::tombstones().map(|(from, to)| self.store.keys(from.as_ref(), to.as_ref(), limit));
        let keys = keys.concat();
        for key in &keys {
            self.store.delete(key);
        }
        !keys.is_empty()
    }
}

#[cfg(test)]
mod tests;
