//! The learner's side of a state transfer: it copies the tail's data, and then acts as the tail
//! before a view appoints it.
//!
//! `teach` describes the whole transfer protocol. The learner follows these rules:
//!
//! - **It starts empty.** It first deletes its old data, durably. Otherwise a key that was deleted
//!   meanwhile would come back, and old entries of its log would be committed.
//! - **Or it resumes.** A former member holds the result of a committed prefix of the history. If
//!   the tail retains all later entries, the learner needs only those, and drops only its
//!   uncommitted entries. It sends the id of its last operation: a tail with a different operation
//!   at that index has a different history. A learner that had finished its copy may resume too.
//!   Some of its rows may be newer than its `committed`; the current tail has committed those
//!   updates.
//! - **It accepts each page once, in order.** Its cursor is saved together with the rows. The first
//!   page carries the tail's commit index, where the learner's `committed` starts. The tail retains
//!   all later entries.
//! - **It merges by index.** A copied row may be newer than `committed`, and a change may be older
//!   than a row that has already arrived: the row with the higher index wins. A deletion leaves a
//!   *tombstone* until the next page arrives: the tail may have read that page before the delete.
//!   The learner asks for all later pages afterwards.
//! - **It refuses a stale page**, which the tail read before the learner's commit index. A page
//!   that was read ahead may be older than a tombstone that is gone, and would bring the key back.
//!   For any other page, the changes of all later entries are still to come.
//! - **It accepts no changes while it has uncommitted entries.** After a crash, entries that it had
//!   committed as the last replica may be uncommitted again. Changes include the effects of later
//!   entries, so a logged entry would be applied twice. Instead, the learner asks the head which
//!   entries are committed.
//! - **It knows when its rows are consistent.** Until it reaches the commit index at which the tail
//!   read the newest rows, it may hold half of a batch. It saves that index, and is not
//!   [whole](State::is_whole) until it reaches it.
//! - **It answers no reads** and has no lease until a view appends it to the chain.
//!
//! The learner requests both pages and changes, with one request of each kind in flight, and
//! retries on a timer. So neither side is flooded, and any message may be lost.

use super::{Replica, RetainedLog, State, TRIM_ROWS, Transfer, mutants, weight};
use crate::chain::encoding::{self, Change};
use crate::chain::msg::{Caught, Changes, Fetch, Resume, Resumed, Rows};
use crate::chain::term::Progress;
use crate::chain::{Actor, Key, Message, Row, Timer, Window};
use crate::kv::is_storable;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use serde::{Deserialize, Serialize};
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Bound;
use std::time::Duration;

/// The progress of a learner's copy of the tail's rows.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Cursor {
    /// The learner is deleting its old data.
    Emptying,
    /// The learner has copied the rows up to this key. `None` means that it has copied no rows yet.
    After(Option<Key>),
    /// The learner has copied all rows.
    Done,
    /// The learner has a committed prefix of the history, and asks whether the tail retains the
    /// rest.
    Resuming,
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Resumes a transfer after a restart.
    pub(super) fn recover_transfer(
        &self,
        id: Id,
        state: &mut State<S>,
        out: &mut Out<Actor<S, M>>,
    ) {
        mutants::before_resuming(self, state);
        if state.learns(id).is_some() {
            out.set_timer(Timer::Learn, self.timeouts.resend.clone());
        }
    }

    /// Starts or continues the state transfer, after installing a view that names this replica as
    /// the learner.
    pub(super) fn begin_learning(
        &self,
        id: Id,
        since: u64,
        state: &mut State<S>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.learns(id).is_some() {
            out.save(state.store.clone());
            return self.resend_log(id, state, out);
        }
        state.window = Window::default();
        (state.unheard, state.doubt) = (0, 0);
        if !self.keeps(Rule::JoinsByLearning) {
            mutants::skip_learning(state, since);
        } else if self.has_prefix(state) {
            if self.keeps(Rule::LogDropped) {
                state.drop_log();
            }
            state.put_cursor(since, Cursor::Resuming);
        } else {
            self.begin_full_copy(since, state);
        }
        state.save_committed(out);
        self.learn(id, state, out);
    }

    /// Returns whether this replica can catch up without a full copy. It must have no unfinished
    /// copy, which would lack some keys, and must know the id of its last committed operation, so
    /// that the tail can verify its history.
    fn has_prefix(&self, state: &State<S>) -> bool {
        let is_whole = match &state.transfer {
            None | Some(Transfer::HandedOver) => true,
            Some(Transfer::Learning { place, .. }) => {
                matches!(place, Cursor::Done | Cursor::Resuming) || !self.keeps(Rule::WholePrefix)
            }
        };
        is_whole && self.retain_bytes > 0 && state.operation_at(state.committed).is_some()
    }

    /// Starts a full copy, whose first step is to delete the old data.
    fn begin_full_copy(&self, since: u64, state: &mut State<S>) {
        let mut place = Cursor::After(None);
        if self.keeps(Rule::LearnerEmptied) {
            place = Cursor::Emptying;
            (state.committed, state.keys) = (0, 0);
            state.progress = Progress::since(state.progress.term, 0);
        }
        (state.retained, state.held) = (state.committed + 1, RetainedLog::default());
        state.put_cursor(since, place);
    }

    /// Handles the learner's timer: deletes more old rows, or repeats its requests.
    pub(super) fn on_learn(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        match state.learns(id) {
            Some((_, Cursor::Emptying)) => self.learn(id, state.to_mut(), out),
            Some((since, place)) if self.keeps(Rule::LearnsAgain) => {
                self.ask(state, since, place, out);
            }
            Some(_) | None => {}
        }
    }

    /// Handles the tail's answer to `Resume`: continues with changes, or starts a full copy.
    pub(super) fn on_resumed(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Resumed { since, goes_on }: Resumed,
        out: &mut Out<Actor<S, M>>,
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

    /// Deletes one page of old rows. When none are left, asks the tail for data.
    fn learn(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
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

    /// Sends the tail the requests for the current stage of the transfer, and sets the retry timer.
    fn ask(&self, state: &State<S>, since: u64, place: &Cursor, out: &mut Out<Actor<S, M>>) {
        let Some(tail) = state.view.tail() else { return };
        if let Cursor::After(after) = place {
            out.send(tail, Message::Fetch(Fetch { since, after: after.clone() }));
        }
        if *place == Cursor::Resuming {
            let upto = state.committed;
            if let Some(last) = state.operation_at(upto) {
                out.send(tail, Message::Resume(Resume { since, upto, last }));
            }
        } else if *place != Cursor::After(None) {
            let learned = self.keeps(Rule::JoinsByLearning);
            let upto = if learned { state.committed } else { u64::MAX };
            let done = *place == Cursor::Done;
            out.send(tail, Message::Caught(Caught { since, upto, done }));
        }
        out.set_timer(Timer::Learn, self.timeouts.resend.clone());
    }

    /// Stores the next page of the tail's rows, and asks for more.
    pub(super) fn on_rows(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Rows { since, after, rows, last, committed }: Rows,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some((this, place)) = state.learns(id) else { return };
        let once = *place == Cursor::After(after.clone())
            || !self.keeps(Rule::PartsOnce) && *place > Cursor::After(after.clone());
        if since != this && self.keeps(Rule::RowsOfThisSince)
            || state.view.tail() != Some(src)
            || !once
            || *place == Cursor::Emptying
        {
            return;
        }
        if self.reads_ahead && committed < state.committed && self.keeps(Rule::PagesFresh) {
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

    /// Stores the rows written by entries that the tail has committed during the transfer, and
    /// reports the learner's progress to the tail.
    pub(super) fn on_changes(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Changes { since, from, changes }: Changes,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some((this, place)) = state.learns(id) else { return };
        let next = state.committed + 1;
        let once = from == next || !self.keeps(Rule::ChangesOnce) && from < next;
        let begun = !matches!(place, Cursor::Emptying | Cursor::Resuming | Cursor::After(None))
            || !self.keeps(Rule::ScanBeforeChanges);
        let has_log = !state.window.is_empty() && self.keeps(Rule::LogBeforeChanges);
        if since != this && self.keeps(Rule::RowsOfThisSince)
            || state.view.tail() != Some(src)
            || !once
            || !begun
            || has_log
        {
            return;
        }
        let done = *place == Cursor::Done;
        let keeps_tombstones = !done && self.keeps(Rule::TombstonesKept);
        let state = state.to_mut();
        let last = from - 1 + changes.len() as u64;
        let whole = self.keeps(Rule::ChangesWhole);
        let taken = if whole { changes.len() } else { 1 };
        for (index, change) in (from..).zip(changes).take(taken) {
            let mut own = None;
            for row in change {
                match Change::decode(row) {
                    Change::Retained(at, row) => {
                        own = (at == index && self.retain_bytes > 0).then_some(row);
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
        out.send(src, Message::Caught(Caught { since: this, upto, done }));
    }

    /// Advances the commit index to `index`, and retains that entry's log row if the tail sent it.
    fn retain_change(&self, state: &mut State<S>, index: u64, own: Option<Row>) {
        match own.filter(|row| row.touched().is_some()) {
            Some(row) => {
                state.retain(index, weight(row.keys()), self.retain_bytes);
                state.store.put(Key::Log(index), row);
                state.trim(index, self.retain_bytes, TRIM_ROWS);
            }
            None => state.forget(index),
        }
    }

    /// Stores a data or deduplication row, or applies a tombstone, unless the local row is newer.
    /// The tombstone itself is stored only if `keeps_tombstones` is set.
    fn merge(&self, state: &mut State<S>, key: Key, row: Row, keeps_tombstones: bool) {
        match (key, row) {
            (Key::Data(key), Row::Data { index, value }) => {
                if !is_storable(&key, Some(&value)) {
                    return; // too large to store; no correct tail sends it
                }
                let tombstone = Key::Tombstone(key.clone());
                let deleted_at = match state.store.get(&tombstone) {
                    Some(Row::Tombstone { index }) => Some(index),
                    _ => None,
                };
                let here = state.index_of(&key);
                if deleted_at.max(here) > Some(index) && self.keeps(Rule::RowsByAge) {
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
                if here < Some((incarnation, seq)) || !self.keeps(Rule::LanesByAge) {
                    state.store.put(key, Row::Lane { incarnation, seq, outcome });
                }
            }
            _ => {}
        }
    }

    /// Returns whether this is a learner that has finished its copy, and so accepts updates.
    pub(super) fn takes_updates(&self, id: Id, state: &State<S>) -> bool {
        let learns = state.learns(id);
        learns.is_some_and(|(_, place)| {
            *place == Cursor::Done || !self.keeps(Rule::RowsNotOperations)
        })
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns the transfer's epoch and cursor, if this replica is the active learner of its view.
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

    /// Records that the rows are not consistent until the learner has committed `index`.
    fn raise_consistent_at(&mut self, index: u64) {
        if index > self.committed.max(encoding::consistent_at(&self.store)) {
            encoding::set_consistent_at(&mut self.store, index);
        }
    }

    /// Deletes the uncommitted entries, since different entries may have been committed at their
    /// indexes.
    fn drop_log(&mut self) {
        let (own, last) = (Key::Log(self.committed), Key::Log(u64::MAX)); // a bounded range
        for (key, _) in self.store.scan(Bound::Excluded(&own), Bound::Included(&last), usize::MAX) {
            self.store.delete(&key);
        }
    }

    /// Deletes up to `limit` old rows, and returns whether there were any.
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

    /// Returns the index of the update that wrote a key.
    fn index_of(&self, key: &crate::kv::Key) -> Option<u64> {
        match self.store.get(&Key::Data(key.clone())) {
            Some(Row::Data { index, .. }) => Some(index),
            _ => None,
        }
    }

    /// Deletes one page of tombstones, and returns whether there were any. Leftovers are harmless.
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
