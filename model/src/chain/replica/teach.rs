//! The tail's side of a state transfer: it sends its data to a learner, and then hands over.
//!
//! OSDI '04, section 3.3, extends a chain by copying the tail's history to a new server while the
//! chain keeps serving, and then making it the tail. The hard part is the switchover: the new
//! server must have everything, the old tail must have stopped committing, and under steady load
//! the chain is never idle. Here **the learner works as the tail before a view makes it the tail**:
//!
//! 1. A view names the *learner*, and `since`, the epoch in which the transfer began. From then on
//!    the tail **retains** what it commits: the entries stay in its log.
//! 2. The learner drives the transfer. It fetches the tail's rows, page by page
//!    ([`Message::Fetch`], [`Message::Rows`]), while they change. It also tells the tail how far it
//!    has caught up ([`Message::Caught`]), and the tail answers with the rows that later entries
//!    have touched ([`Message::Changes`]): rows as they are now, never operations. The tail retains
//!    no entry that the learner has caught up with, and slows writes down for it (see `pace`).
//! 3. When the learner says that its scan is done, the tail **hands over**, durably: the learner is
//!    its successor from now on. New entries go to the learner as updates, after the entries that
//!    are still retained; the learner commits them, replies and acknowledges, and the tail commits
//!    what is acknowledged.
//! 4. When the learner has caught up with all that the tail had committed by itself, the tail
//!    reports that it is *ready*, and the coordinators may append it. Nothing is left to be done
//!    then, because it already acts as the tail.
//!
//! Every member of the chain always has every acknowledged update in its data or log, so the
//! learner may fail at any time: a view that drops it lets the tail commit by itself again. To
//! preserve this, a tail in *doubt* (see `updates`) does not hand over: one of its uncommitted
//! entries may have been acknowledged to a client. (If the head is down, the tail hands over its
//! log too: see `outage`.) A handover is also synced before it takes effect, so that a restarted
//! tail does not commit entries that only its learner may commit.
//!
//! **A returning member** needs only the entries after its commit index. So every member retains
//! the keys and the operation id of each committed entry, up to a limit in bytes, even without a
//! learner. A learner that was a member sends its index ([`Message::Resume`]). If the tail retains
//! all later entries it confirms that ([`Message::Resumed`]), and steps 2 to 4 follow without a
//! scan, at a cost proportional to what was missed. Otherwise the learner makes a full copy.
//!
//! **A long link** would stay idle between a page and the next request. So the tail *reads ahead*:
//! after each page it tells itself to send the next ([`Message::ReadAhead`]). Its node delays that
//! message while enough pages are on their way. `learn` has the rule that makes this safe.
//!
//! Messages of a transfer carry `since` in place of the current epoch. It identifies both the tail
//! and the learner, and no such message becomes false later. So the removal of another member does
//! not interrupt a transfer.

use super::updates::reset_silence;
use super::{PART_BYTES, Replica, State, Transfer, mutants};
use crate::chain::encoding::Change;
use crate::chain::msg::{Caught, Changes, Fetch, Resume, Resumed, Rows};
use crate::chain::wire::READS_AHEAD;
use crate::chain::{Actor, Key, Message, Report, Row, Timer};
use crate::coordinator;
use crate::kv::OpId;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::{Bound, Range};

/// Maximum bytes of changes that a learner may still lack when a tail hands over that does not slow
/// writes down: 64 MiB, about one second of transfer. Under a steady load of large values, the
/// learner might never get below a smaller limit.
const MAX_HANDOVER_BYTES: usize = 256 * PART_BYTES;

/// A tail hands over so many entries, of so many bytes in all, however slow the learner has been.
/// They take about a second at 50 kbit/s.
const FEW_ENTRIES: usize = 8;
const FEW_BYTES: usize = 4096;

/// Changes of over [`PART_BYTES`] take no entry that would bring them above 6 MiB, so that a peer
/// of any feature level accepts them.
const MAX_CHANGES_BYTES: usize = 6_291_456;

/// What each row adds towards [`MAX_CHANGES_BYTES`], for its encoding and its decoded form.
const ROW_BYTES: usize = 256;

/// Maximum number of rows per store read while filling a page up to [`PART_BYTES`]. It is small
/// because values may be large.
const READ_ROWS: usize = 16;

/// After a handover, a tail waits this multiple of the suspicion timeout for its learner. A learner
/// that is only slow should not be dropped, because its transfer would start again.
const LEARNER_TIMEOUT_FACTOR: u32 = 3;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether this replica is the tail of the transfer to `src` that began in epoch
    /// `since`.
    fn is_transfer_source(&self, id: Id, state: &State<S>, src: Id, since: u64) -> bool {
        let this = state.view.learner == Some((src, since))
            || !self.keeps(Rule::CaughtOfThisSince) && state.view.learner() == Some(src);
        this && state.view.tail() == Some(id)
    }

    /// Answers the learner's request for a page of rows.
    pub(super) fn on_fetch(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        fetch: Fetch,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !self.is_transfer_source(id, state, src, fetch.since) {
            return;
        }
        self.await_learner(id, state, out);
        self.send_page(id, state, src, fetch, out);
    }

    /// Sends the learner a page that it has not asked for yet, unless the transfer has ended.
    pub(super) fn on_read_ahead(
        &self,
        id: Id,
        state: &State<S>,
        next: Fetch,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(learner) = state.view.learner() else { return };
        if self.is_transfer_source(id, state, learner, next.since) {
            self.send_page(id, state, learner, next, out);
        }
    }

    /// Sends a page, and goes on to the next one if all learners can take that. After the handover
    /// the learner has all pages.
    fn send_page(
        &self,
        id: Id,
        state: &State<S>,
        learner: Id,
        Fetch { since, after }: Fetch,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.has_handed_over(id) {
            return;
        }
        let (rows, last) = self.part(state, after.as_ref());
        let end = rows.last().map(|(key, _)| key.clone());
        let committed = state.committed;
        out.send(learner, Message::Rows(Rows { since, after, rows, last, committed }));
        if !last && self.reads_ahead && state.level >= READS_AHEAD {
            out.send(id, Message::ReadAhead(Fetch { since, after: end }));
        }
    }

    /// Tells a returning learner whether this tail retains all entries after `upto`. The answer
    /// stays true, because the tail trims only entries that the learner has caught up with.
    pub(super) fn on_resume(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Resume { since, upto, last }: Resume,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !self.is_transfer_source(id, state, src, since) {
            return;
        }
        self.await_learner(id, state, out);
        if state.has_handed_over(id) || self.waits_for_head(state) {
            return; // the learner may have committed more than a tail in doubt, and will retry
        }
        let own = state.operation_at(upto);
        let is_retained = own.is_some() && state.held.has(upto + 1, state.committed)
            || !self.keeps(Rule::ResumeWithin);
        let is_of_this_history =
            own.is_none_or(|own| own == last) || !self.keeps(Rule::PrefixOfThisHistory);
        // The learner's rows may have the effects of entries that this tail is in doubt about. It
        // may apply a batch's effects to them again, but must not evaluate an operation on them.
        let may_repeat =
            state.is_in_doubt() && state.window.iter().any(|(_, entry)| entry.op.is_plain());
        let goes_on = is_retained && is_of_this_history && !may_repeat;
        out.send(src, Message::Resumed(Resumed { since, goes_on }));
    }

    /// Returns whether this tail still expects the head to say which of its entries are committed.
    fn waits_for_head(&self, state: &State<S>) -> bool {
        state.is_in_doubt() && !self.gives_up_on_head(state)
    }

    /// Returns whether the retained log is over its limit, or retention is off.
    pub(super) fn exceeds_retention(&self, state: &State<S>) -> bool {
        self.retain_bytes == 0 || state.held.bytes > self.retain_bytes
    }

    /// Handles a learner's progress report: trims the log, sends changes, and tells the
    /// coordinators when the learner is ready. Hands over only when the backlog is small, because
    /// later writes wait for the backlog.
    pub(super) fn on_caught(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Caught { since, upto, done }: Caught,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !self.is_transfer_source(id, state, src, since)
            || upto.saturating_add(1) < state.retained
        {
            return;
        }
        reset_silence(state);
        let lacks = state.committed.saturating_sub(upto);
        let awaits_handover = done && !state.has_handed_over(id);
        let hands_over = awaits_handover
            && (!self.waits_for_head(state) || !self.keeps(Rule::DoubtEndsFirst))
            && lacks <= self.part_rows as u64
            && (!self.paces(state) || self.keeps_up(state, upto) || self.lacks_little(state, upto))
            && self.is_backlog_small(state, upto);
        if awaits_handover && !hands_over && self.paces(state) {
            self.pace(id, state.to_mut(), upto, out);
        }
        if upto >= state.retained && self.exceeds_retention(state) || hands_over {
            let state = state.to_mut();
            if hands_over {
                state.pace = None;
                state.transfer = Some(Transfer::HandedOver);
                state.store.put(Key::Transfer, Row::Transfer(Transfer::HandedOver));
            }
            state.trim(upto, self.retain_bytes, self.part_rows);
            out.save(state.store.clone());
            if hands_over && !state.window.is_empty() {
                self.send_entries(src, state, state.window.from(0), out);
                out.set_timer(Timer::Resend, self.timeouts.resend.clone());
            }
        }
        self.await_learner(id, state, out);
        let ready = lacks == 0 || !self.keeps(Rule::ReadyWhenCaughtUp);
        if lacks > 0 {
            let from = upto + 1;
            if self.keeps(Rule::TrimWhenCaughtUp) {
                self.send_changes(state, src, since, from, out);
            } else {
                mutants::send_and_trim(self, state, src, since, from, out);
            }
        }
        let caught = Caught { since, upto, done };
        if state.has_handed_over(id) && self.hand_over_log(state, src, caught, out) && ready {
            let report = Message::Views(coordinator::Msg::Report(Report::Ready { since }));
            out.broadcast(&state.view.coordinators, &report);
        }
    }

    /// Restarts the timer for a silent learner. The timeout is long during the copy, and short
    /// after the handover, when writes depend on the learner.
    pub(super) fn await_learner(&self, id: Id, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        if self.timeouts.unheard.is_none() {
            return;
        }
        let views = &self.timeouts.views;
        if state.has_handed_over(id) {
            let Range { start, end } = views.suspect.clone();
            out.set_timer(
                Timer::Silence,
                start * LEARNER_TIMEOUT_FACTOR..end * LEARNER_TIMEOUT_FACTOR,
            );
        } else if state.view.tail() == Some(id) && state.view.learner.is_some() {
            out.set_timer(Timer::Silence, views.suspect_newcomer.clone());
        } else {
            out.cancel_timer(Timer::Silence);
        }
    }

    /// Reports to the coordinators that the learner has been silent for too long.
    pub(super) fn on_silence(&self, id: Id, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        if state.view.tail() == Some(id) && state.view.learner.is_some() {
            self.report_silence(state, out);
            self.await_learner(id, state, out);
        }
    }

    /// Pushes the changes committed from `index` on to the learner, if it was caught up. A lagging
    /// learner requests them itself.
    pub(super) fn push_changes(&self, state: &State<S>, index: u64, out: &mut Out<Actor<S, M>>) {
        if let Some((learner, since)) = state.view.learner
            && state.retained == index
        {
            self.send_changes(state, learner, since, index, out);
        }
    }

    /// Returns whether the learner's backlog, the entries after `upto`, is small enough for a
    /// handover. New writes stall until the backlog is transferred.
    fn is_backlog_small(&self, state: &State<S>, upto: u64) -> bool {
        let log = state.backlog(upto, self.part_rows);
        let max_bytes =
            if self.paces(state) { self.changes_bytes_of(state) } else { MAX_HANDOVER_BYTES };
        let is_more = log.iter().map(|(_, row)| row.bytes()).sum::<usize>() > PART_BYTES
            && log.last().is_some_and(|(last, _)| *last != Key::Log(state.committed));
        let keys = log.iter().flat_map(|(_, row)| row.keys());
        !is_more && fit(keys.map(|key| state.bytes_of(&Key::Data(key.clone()))), max_bytes)
    }

    /// Returns whether the entries after `upto` are few and short, with their keys and replies.
    pub(super) fn lacks_little(&self, state: &State<S>, upto: u64) -> bool {
        if state.committed.saturating_sub(upto) > FEW_ENTRIES as u64 {
            return false;
        }
        let log = state.backlog(upto, FEW_ENTRIES);
        let keys = log.iter().flat_map(|(_, entry)| entry.keys());
        let data = keys.map(|key| state.bytes_of(&Key::Data(key.clone())) + 2 * key.len());
        let ids = log.iter().filter_map(|(_, entry)| entry.touched());
        fit(data.chain(ids.map(|(id, _)| state.bytes_of(&self.lane(&id)))), FEW_BYTES)
    }

    /// Sends the rows written by the retained entries since index `from`, up to one message's
    /// worth.
    pub(super) fn send_changes(
        &self,
        state: &State<S>,
        learner: Id,
        since: u64,
        from: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        let (first, to) = (Key::Log(from), Key::Log(state.committed));
        let (first, to) = (Bound::Included(&first), Bound::Included(&to));
        let max_bytes = self.changes_bytes_of(state);
        let log = state.page_within(first, to, self.part_rows, max_bytes);
        if !self.keeps(Rule::RowsNotOperations) {
            return mutants::send_operations(state, learner, log, out);
        }
        let (mut bytes, mut rows) = (0, 0);
        let mut changes = Vec::new();
        for (next, (index, row)) in (from..).zip(log) {
            let Some((id, _)) = row.touched() else { break };
            if index != Key::Log(next) {
                break; // a gap in the retained log, which no correct learner asks for
            }
            let is_batch = matches!(&row, Row::Entry(entry) if !entry.op.is_plain())
                && self.keeps(Rule::ReplacedRowsLeft);
            let mut touched = self.touched(state, &id, &row, is_batch.then_some(next));
            if self.retain_bytes > 0 {
                let own = if let Row::Entry(entry) = &row { entry.without_values() } else { row };
                touched.push(Change::Retained(next, own).encode());
            }
            let is_optional = bytes > PART_BYTES;
            bytes += touched.iter().map(|(key, row)| size(key, row)).sum::<usize>();
            rows += touched.len();
            if is_optional && bytes + rows * ROW_BYTES > MAX_CHANGES_BYTES {
                break;
            }
            changes.push(touched);
            if bytes > max_bytes {
                break;
            }
        }
        let is_all = from + changes.len() as u64 > state.committed;
        if let Some(first) = changes.first_mut().filter(|_| self.machine.is_some() && !is_all)
            && self.keeps(Rule::WholeAfterChanges)
        {
            first.push(Change::ConsistentAt(state.committed).encode());
        }
        out.send(learner, Message::Changes(Changes { since, from, changes }));
    }

    /// Returns the current contents of the rows that an entry wrote, with tombstones for absent
    /// keys.
    ///
    /// If the entry is a batch, `batch` is its log index, and rows that a later entry has
    /// overwritten are left out. Otherwise the rows of one small entry could exceed the message
    /// size limit.
    fn touched(
        &self,
        state: &State<S>,
        id: &OpId,
        entry: &Row,
        batch: Option<u64>,
    ) -> Vec<(Key, Row)> {
        let data = entry.keys().map(|key| match state.store.get(&Key::Data(key.clone())) {
            Some(row) => (Key::Data(key.clone()), row),
            None => (Key::Tombstone(key.clone()), Row::Tombstone { index: state.committed }),
        });
        let lane = self.lane(id);
        let row = state.store.get(&lane);
        let row = row.filter(|_| self.keeps(Rule::LanesTransferred));
        let is_replaced = |row: &Row, at: u64| {
            matches!(row, Row::Data { index, .. } if *index > at)
                || matches!(row, Row::Lane { incarnation, seq, .. }
                    if (*incarnation, *seq) > (id.incarnation, id.seq))
        };
        let rows = data.chain(row.map(|row| (lane, row)));
        rows.filter(|(_, row)| !batch.is_some_and(|at| is_replaced(row, at))).collect()
    }

    /// Returns the page of rows after a key, and whether it is the last. The deduplication table
    /// comes before the data.
    fn part(&self, state: &State<S>, after: Option<&Key>) -> (Vec<(Key, Row)>, bool) {
        let mut rows = Vec::new();
        for (first, end) in Key::copied() {
            let is_lanes = matches!(first, Key::Lane(..));
            if after >= Some(&end) || is_lanes && !self.keeps(Rule::LanesTransferred) {
                continue;
            }
            let from = after.filter(|after| **after >= first);
            let from = from.map_or(Bound::Included(&first), Bound::Excluded);
            let page = state.page(from, Bound::Excluded(&end), self.part_rows - rows.len());
            let from = page.last().map_or(from, |(last, _)| Bound::Excluded(last));
            let has_more = !state.store.keys(from, Bound::Excluded(&end), 1).is_empty();
            rows.extend(page);
            if has_more && (!is_lanes || self.keeps(Rule::TableWhole)) {
                return (rows, false);
            }
        }
        (rows, true)
    }
}

/// Returns whether the sum of some sizes is at most `max`. It reads no further once that fails.
fn fit(mut sizes: impl Iterator<Item = usize>, max: usize) -> bool {
    sizes.try_fold(max, usize::checked_sub).is_some()
}

/// Returns the bytes that a row adds to a `Changes` message.
fn size(key: &Key, row: &Row) -> usize {
    let (Key::Data(key) | Key::Tombstone(key)) = key else { return row.bytes() };
    key.len() + row.bytes()
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns whether this is a tail that has handed over to its learner.
    pub fn has_handed_over(&self, id: Id) -> bool {
        self.transfer == Some(Transfer::HandedOver)
            && self.view.tail() == Some(id)
            && self.view.learner.is_some()
    }

    /// Deletes the oldest retained entries until at most `bytes` remain. Stops after index `upto`,
    /// since a learner may need later ones, or after `limit` entries.
    pub(super) fn trim(&mut self, upto: u64, bytes: usize, limit: usize) {
        let end = self.retained.saturating_add(limit as u64);
        let upto = upto.min(self.committed).min(end - 1);
        while self.retained <= upto && (bytes == 0 || self.held.bytes > bytes) {
            self.store.delete(&Key::Log(self.retained));
            self.held.remove(self.retained);
            self.retained += 1;
        }
    }

    /// Returns the id of the committed operation at `index`, if its entry is retained.
    pub(super) fn operation_at(&self, index: u64) -> Option<OpId> {
        let is_retained = (self.retained..=self.committed).contains(&index);
        is_retained.then(|| Some(self.store.get(&Key::Log(index))?.touched()?.0)).flatten()
    }

    /// Returns a page of the committed entries after `upto`.
    fn backlog(&self, upto: u64, limit: usize) -> Vec<(Key, Row)> {
        let own = Key::Log(upto.min(self.committed));
        self.page(Bound::Excluded(&own), Bound::Included(&Key::Log(self.committed)), limit)
    }

    fn bytes_of(&self, key: &Key) -> usize {
        self.store.get(key).map_or(0, |row| row.bytes())
    }

    /// Returns up to `limit` rows of a range, stopping once they exceed [`PART_BYTES`].
    pub(super) fn page(&self, from: Bound<&Key>, to: Bound<&Key>, limit: usize) -> Vec<(Key, Row)> {
        self.page_within(from, to, limit, PART_BYTES)
    }

    fn page_within(
        &self,
        from: Bound<&Key>,
        to: Bound<&Key>,
        limit: usize,
        max_bytes: usize,
    ) -> Vec<(Key, Row)> {
        let mut rows: Vec<(Key, Row)> = Vec::new();
        let mut bytes = 0;
        while rows.len() < limit && bytes <= max_bytes {
            let from = rows.last().map_or(from, |(key, _)| Bound::Excluded(key));
            let read = self.store.scan(from, to, READ_ROWS.min(limit - rows.len()));
            if read.is_empty() {
                break;
            }
            for (key, row) in read {
                bytes += row.bytes();
                rows.push((key, row));
                if bytes > max_bytes {
                    break;
                }
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests;
