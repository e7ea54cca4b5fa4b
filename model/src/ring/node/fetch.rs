//! State transfer to a new replica (a *newcomer*), which fetches its data before it votes.
//!
//! 1. A joint view assigns *spans* (token ranges) to a node. The node fetches a few at a time,
//!    since fetching all at once would be slow. It first deletes its old rows in a span, durably,
//!    unless it is one of the span's old replicas or fetched those rows in the same rebalancing
//!    (`fetch/plan.rs`).
//! 2. It requests the registers from the old replicas, page by page. A replica that answers has
//!    installed the joint view, and no longer serves older epochs.
//! 3. It keeps each key's content with the highest accepted ballot, and the highest ballot and
//!    version floors. *A copy is not a vote*, unless every source has voted for the same ballot.
//! 4. Once a majority of the old replicas has sent a whole span, the node votes on the span's keys.
//!    When no span is left, it reports that to the coordinators until a new view arrives.
//!
//! **Crash recovery.** A newcomer's saved progress is never ahead of its rows. Before it requests
//! the next page, it atomically saves the page's registers, the floors, and its progress with each
//! old replica ([`Key::Transfer`](crate::ring::Key::Transfer)).
//! - *Before the first page*: each span's progress row records whether the old data has been
//!   deleted (`begun`), and is saved atomically with that deletion. The node refetches the spans
//!   that it had begun from their beginning.
//! - *Between two pages*: after the restart, the node asks each old replica to continue after the
//!   last key received from it. A duplicate page has an older cursor, and is ignored.
//! - *After the last page*: the span's progress row is deleted, and the node votes on the span. If
//!   no such row is left, it reports completion at startup, and repeats that until a new view
//!   arrives.
//! - *An old replica* keeps no state for a fetch. When it is back in the same view it answers the
//!   next request. Meanwhile the others suffice if they are a majority.
//!
//! (The model `ring-pair-crash` crashes newcomer and old replicas at these points; in
//! `ring-parts-crash` each page holds one of two registers.)
//!
//! The joint view's safety does not depend on the newcomers, since every quorum also includes a
//! majority of the old replicas. The next view's safety does: newcomers may then form a quorum by
//! themselves, so any data that they have not fetched is lost.

mod plan;

use super::{AcceptorState, Node, mutants, put};
use crate::coordinator;
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::msg::{Fetch, Rows};
use crate::ring::place::position;
use crate::ring::{
    Actor, Ballot, Copied, Key, MAX_KEY_BYTES, Message, Register, Report, Row, Span, Transfer, View,
};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The maximum number of registers in one message.
pub(super) const PART_ROWS: usize = 1024;

/// No more registers are added to a message once its keys and values exceed this many bytes.
pub(super) const PART_BYTES: usize = 256 << 10;

/// How many registers are read at a time, so that large values do not fill the memory.
pub(super) const READ: usize = 32;

/// The default maximum number of token ranges that are fetched in parallel. After a restart, the
/// first `SPANS` transfers in the store are assumed to have begun. So raising `SPANS` also requires
/// raising `FORMAT` in `server/src/node/stores.rs`, which a compile-time check enforces.
pub const SPANS: usize = 4;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Replaces the state transfers of the previous view, `last`, with those of the installed view.
    /// Returns whether this node has any range to fetch.
    pub(super) fn plan_transfers(&self, id: Id, state: &mut AcceptorState<S>, last: &View) -> bool {
        let mut fetched = last.fetches(id);
        fetched.retain(|span| state.has_begun(*span) && self.keeps(Rule::FetchedKept));
        for upto in std::mem::take(&mut state.transfers).into_keys() {
            state.store.delete(&Key::Transfer(upto));
        }
        let spans = state.view.fetches(id);
        for &span in &spans {
            if !self.keeps(Rule::FetchEachView) && last.must_fetch(span.upto, id) {
                continue;
            }
            if !self.keeps(Rule::SurvivorsFetch) && !state.view.lost.is_empty() {
                continue;
            }
            let begun = Transfer { from: span.from, begun: true, ..Transfer::default() };
            let stale = plan::subtract(span, &fetched);
            if state.view.old_replicas(span.upto).contains(&id) {
                // If the replica set changes size, an old replica fetches too, and counts as one of
                // its own sources.
                let transfer = Transfer { done: BTreeSet::from([id]), ..begun };
                self.save_progress(id, state, span.upto, transfer);
            } else if stale != [span] && plan::continues_move(last, &state.view, span.upto) {
                stale.into_iter().for_each(|part| state.forget(part));
                self.save_progress(id, state, span.upto, begun);
            } else {
                state.put_transfer(span.upto, Transfer { begun: false, ..begun });
            }
        }
        self.begin(id, state);
        !spans.is_empty()
    }

    /// Requests the next rows of the active transfers. If all transfers are complete, reports that
    /// to the coordinators.
    pub(super) fn fetch_on(&self, id: Id, state: &AcceptorState<S>, out: &mut Out<Actor<S, M>>) {
        if state.transfers.is_empty() {
            return self.report(state, out);
        }
        mutants::before_fetching(self, state, out);
        for (upto, transfer) in state.transfers.iter().take(self.spans) {
            self.fetch_span(id, state, *upto, transfer, out);
        }
    }

    /// Starts the next transfers, and deletes the stale rows in their token ranges. A transfer with
    /// no replica to fetch from completes immediately.
    fn begin(&self, id: Id, state: &mut AcceptorState<S>) {
        loop {
            let mut first = state.transfers.iter().take(self.spans);
            let next = first.find(|(_, transfer)| !transfer.begun);
            let Some((upto, from)) = next.map(|(upto, transfer)| (*upto, transfer.from)) else {
                return;
            };
            if self.keeps(Rule::FetchForgets) {
                state.forget(Span { from, upto });
            }
            let transfer = Transfer { from, begun: true, ..Transfer::default() };
            self.save_progress(id, state, upto, transfer);
        }
    }

    /// Requests the next page of a token range from each source replica that has more to send.
    fn fetch_span(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        upto: u64,
        transfer: &Transfer,
        out: &mut Out<Actor<S, M>>,
    ) {
        let epoch = state.view.epoch;
        let span = Span { from: transfer.from, upto };
        for source in plan::sources(&state.view, upto) {
            if source != id && !transfer.done.contains(&source) {
                let after = transfer.partly.get(&source).cloned();
                out.send(source, Message::Fetch(Fetch { epoch, span, after }));
            }
        }
    }

    /// Sends a new replica the next rows of a token range. The answer also shows that this node has
    /// left the previous epoch.
    pub(super) fn on_fetch(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        Fetch { span, after, .. }: Fetch,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !plan::sources(&state.view, span.upto).contains(&id) {
            return;
        }
        let (rows, more) = if state.has_begun(span) {
            state.part(span, after.clone(), self.part_rows)
        } else {
            (Vec::new(), false)
        };
        let (floors, epoch) = (state.floors, state.view.epoch);
        out.send(src, Message::Rows(Rows { epoch, span, after, rows, more, floors }));
    }

    /// Merges a page of rows from a source replica, saves the progress, and requests more.
    pub(super) fn on_rows(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        Rows { span, after, rows, more, floors, .. }: Rows,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(transfer) = state.transfers.get(&span.upto) else {
            return;
        };
        if transfer.from != span.from
            || transfer.done.contains(&src)
            || transfer.partly.get(&src) != after.as_ref()
            || !plan::sources(&state.view, span.upto).contains(&src)
        {
            return;
        }
        let is_first = transfer.done.is_empty() && transfer.partly.keys().all(|one| *one == src);
        let mut transfer = transfer.clone();
        let state = state.to_mut();
        let last = rows.last().map(|row| (position(&row.key), row.key.clone()));
        state.merge(src, span, after, if more { last.clone() } else { None }, rows, is_first);
        if self.keeps(Rule::FloorsFetched) {
            state.floors.raise(&floors);
            state.store.put(Key::Floors, Row::Floors(state.floors));
        }
        match last.filter(|_| more) {
            Some(last) => {
                transfer.partly.insert(src, last);
            }
            None => {
                transfer.partly.remove(&src);
                transfer.done.insert(src);
            }
        }
        self.save_progress(id, state, span.upto, transfer);
        self.begin(id, state);
        out.save(state.store.clone());
        if state.transfers.is_empty() {
            self.report(state, out);
        } else if more && let Some(transfer) = state.transfers.get(&span.upto) {
            let after = transfer.partly.get(&src).cloned();
            out.send(src, Message::Fetch(Fetch { epoch: state.view.epoch, span, after }));
        } else if !state.transfers.contains_key(&span.upto)
            && let Some((upto, transfer)) = state.transfers.iter().nth(self.spans - 1)
        {
            self.fetch_span(id, state, *upto, transfer, out);
        }
    }

    pub(super) fn report(&self, state: &AcceptorState<S>, out: &mut Out<Actor<S, M>>) {
        let epoch = state.view.epoch;
        let report = coordinator::Msg::Report(Report::Stabilized { epoch });
        out.broadcast(&state.view.coordinators, &Message::Views(report));
    }

    /// Stores the progress of a token range's transfer, or removes the transfer if it is complete.
    fn save_progress(&self, id: Id, state: &mut AcceptorState<S>, upto: u64, transfer: Transfer) {
        debug_assert!(state.view.new.replicas(upto).contains(&id), "only new replicas fetch");
        let is_complete = if self.keeps(Rule::FetchMajority) {
            plan::is_complete(&state.view, upto, id, &transfer.done)
        } else {
            !transfer.done.is_empty()
        };
        if is_complete {
            state.transfers.remove(&upto);
            state.store.delete(&Key::Transfer(upto));
        } else {
            state.put_transfer(upto, transfer);
        }
    }
}

impl<S: Store<Key, Row>> AcceptorState<S> {
    /// Returns up to `max` registers of a span after a cursor, and whether there are more.
    fn part(&self, span: Span, after: Option<(u64, kv::Key)>, max: usize) -> (Vec<Copied>, bool) {
        let last = Key::Register(span.upto, kv::Key::from(vec![0xff; MAX_KEY_BYTES]));
        let first = Key::Register(span.from, kv::Key::from(""));
        let mut cursor = after.map(|(at, key)| Key::Register(at, key));
        let (mut rows, mut bytes) = (Vec::new(), 0);
        loop {
            let from = cursor.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let (found, is_end) = self.store.scan_page(from, Bound::Included(&last), READ);
            for (at, row) in found {
                if rows.len() == max || bytes > PART_BYTES {
                    return (rows, true);
                }
                if let (Key::Register(_, key), Row::Register(register)) = (&at, row) {
                    let Register { accepted, voted, content, .. } = register;
                    bytes += key.len() + content.bytes();
                    rows.push(Copied { key: key.clone(), accepted, voted, content });
                }
                cursor = Some(at);
            }
            if is_end {
                return (rows, false);
            }
        }
    }

    /// Deletes all registers in a token range.
    fn forget(&mut self, span: Span) {
        let longest = kv::Key::from(vec![0xff; MAX_KEY_BYTES]);
        let first = Key::Register(span.from, "".into());
        let last = Key::Register(span.upto, longest);
        let mut cursor = None;
        loop {
            let from = cursor.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let (rows, is_end) = self.store.scan_page(from, Bound::Included(&last), READ);
            for (row, _) in rows {
                self.store.delete(&row);
                if let Key::Register(at, key) = &row {
                    self.store.delete(&Key::Tombstone(*at, key.clone()));
                }
                cursor = Some(row);
            }
            if is_end {
                return;
            }
        }
    }

    fn put_transfer(&mut self, upto: u64, transfer: Transfer) {
        self.store.put(Key::Transfer(upto), Row::Transfer(transfer.clone()));
        self.transfers.insert(upto, transfer);
    }

    /// Returns `false` while the transfer of `span` is still queued, so the range may hold stale
    /// rows.
    fn has_begun(&self, span: Span) -> bool {
        self.transfers.get(&span.upto).is_none_or(|transfer| transfer.begun)
    }

    /// Merges one source's rows, from `after` up to `last`. Each key keeps the content with the
    /// highest ballot, which counts as a vote only if every source so far has voted for it.
    fn merge(
        &mut self,
        src: Id,
        span: Span,
        after: Option<(u64, kv::Key)>,
        last: Option<(u64, kv::Key)>,
        rows: Vec<Copied>,
        is_first: bool,
    ) {
        let longest = kv::Key::from(vec![0xff; MAX_KEY_BYTES]);
        let first = Key::Register(span.from, "".into());
        let after = after.map(|(at, key)| Key::Register(at, key));
        let from = after.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
        let last =
            last.map_or(Key::Register(span.upto, longest), |(at, key)| Key::Register(at, key));
        // Only a row missing at an old replica invalidates a local vote. A new replica may simply
        // not have fetched the range yet.
        let held = if self.view.old_replicas(span.upto).contains(&src) {
            self.store.scan(from, Bound::Included(&last), usize::MAX)
        } else {
            Vec::new()
        };
        let given: BTreeMap<kv::Key, Copied> = (rows.into_iter())
            .filter(|row| row.accepted > Ballot::default())
            .map(|row| (row.key.clone(), row))
            .collect();
        for (key, row) in held {
            let (Key::Register(_, key), Row::Register(mut register)) = (key, row) else { continue };
            if !given.contains_key(&key) && register.voted && register.accepted > Ballot::default()
            {
                register.voted = false;
                put(&mut self.store, &key, register);
            }
        }
        for (key, Copied { accepted, voted, content, .. }) in given {
            let held = match self.store.get(&Key::Register(position(&key), key.clone())) {
                Some(Row::Register(register)) => Some(register),
                _ => None,
            };
            let register = match held {
                None => {
                    Register { promised: accepted, accepted, voted: voted && is_first, content }
                }
                Some(mut register) => {
                    register.voted &= voted && register.accepted == accepted;
                    if accepted > register.accepted {
                        register.promised = register.promised.max(accepted);
                        (register.accepted, register.content) = (accepted, content);
                    }
                    register
                }
            };
            put(&mut self.store, &key, register);
        }
    }
}

#[cfg(test)]
mod tests;
