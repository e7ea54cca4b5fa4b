//! How a newcomer gets what it lacks: fetch, then vote.
//!
//! 1. A joint view gives a node spans of the ring. It takes some at a time. It begins each by
//!    forgetting what it held there, durably, unless it is one of the span's old replicas or has
//!    fetched those rows in the same move (`fetch/plan.rs`). All spans at once would be slow.
//! 2. It asks the old replicas, part after part. A replica that answers has installed the joint
//!    view, and takes part in nothing of an older epoch any more.
//! 3. Of each key it keeps the content with the highest accepted ballot, and of the floors the
//!    highest. *A copy is not a vote*, unless every answer shows the same ballot, voted.
//! 4. A majority of the old replicas has given all of a span: the node votes there. When no span is
//!    left it reports, again and again until a view answers.
//!
//! **If we crash here.** What a newcomer has of a span is durable, and never ahead of its rows: a
//! part's registers, the floors, and how far the span is
//! ([`Key::Transfer`](crate::ring::Key::Transfer): which old replicas have given everything, and up
//! to which key the others have) are saved in one step, before the next part is asked for.
//! - *Between the view and the first part*: the row of each span says whether what was there before
//!   is forgotten (`begun`); that and the forgetting are one step, too. The node asks again for the
//!   spans that it had begun, from their beginning.
//! - *Between two parts*: at its start the node asks each old replica for what comes after the last
//!   key that it has of it. A part that was on its way is of an earlier place, and not taken twice.
//! - *After the last part*: the span's row is gone and the node votes there. With no row left it
//!   reports at its start, and again until a view answers.
//! - *An old replica* remembers nothing of a fetch. When it is back in the same view it answers the
//!   next question. Meanwhile the others suffice if they are a majority.
//!
//! (The model `ring-pair-crash` crashes newcomer and old replicas at these places; in
//! `ring-parts-crash` a part is one register of two.)
//!
//! In a joint view itself nothing hangs on the newcomers, since every quorum has a majority of old
//! replicas, too. It is the view after it that does: there newcomers vote among themselves, and
//! what they have not fetched is gone.

mod plan;

use super::{Node, NodeState, mutants, put};
use crate::coordinator;
use crate::kv;
use crate::mechanism::{Keeps, Mechanism, Mechanisms, Rule};
use crate::ring::msg::{Fetch, Rows};
use crate::ring::place::position;
use crate::ring::{
    Ballot, Copied, Key, MAX_KEY_BYTES, Msg, Register, Report, RingActor, Row, Span, Transfer, View,
};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The maximum number of registers in one message.
pub(super) const PART_ROWS: usize = 1024;

/// A message takes no further register once its keys and values exceed this many bytes.
pub(super) const PART_BYTES: usize = 256 << 10;

/// How many registers are read at a time, so that large values do not fill the memory.
pub(super) const READ: usize = 32;

/// How many spans are fetched at a time, unless told otherwise. After a restart, the first `SPANS`
/// transfers of an old store count as begun. So to raise `SPANS`, raise `FORMAT` in
/// `src/node/stores.rs`, too; it does not compile otherwise.
pub const SPANS: usize = 4;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Replaces the transfers of the view `last` by those of the installed view. Returns whether
    /// this node is a newcomer.
    pub(super) fn plan_transfers(&self, id: Id, state: &mut NodeState<S>, last: &View) -> bool {
        let mut fetched = last.fetches(id);
        fetched.retain(|span| state.has_begun(*span) && self.keeps(Rule::FetchedKept));
        for upto in std::mem::take(&mut state.transfers).into_keys() {
            state.store.delete(&Key::Transfer(upto));
        }
        let spans = state.view.fetches(id);
        for &span in &spans {
            if !self.keeps(Mechanism::FetchEachView) && last.must_fetch(span.upto, id) {
                continue;
            }
            let begun = Transfer { from: span.from, begun: true, ..Transfer::default() };
            let stale = plan::subtract(span, &fetched);
            if state.view.old_replicas(span.upto).contains(&id) {
                // Where sets of unequal size meet, an old replica is one of its own sources.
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

    /// Requests the next rows of the active transfers, or reports that none is left.
    pub(super) fn fetch_on(&self, id: Id, state: &NodeState<S>, out: &mut Out<RingActor<S, M>>) {
        if state.transfers.is_empty() {
            return self.report(state, out);
        }
        mutants::before_fetching(self, state, out);
        for (upto, transfer) in state.transfers.iter().take(self.spans) {
            self.fetch_span(id, state, *upto, transfer, out);
        }
    }

    /// Starts the next transfers, and deletes the stale rows in their spans. A transfer without
    /// sources ends at once.
    fn begin(&self, id: Id, state: &mut NodeState<S>) {
        loop {
            let mut first = state.transfers.iter().take(self.spans);
            let next = first.find(|(_, transfer)| !transfer.begun);
            let Some((upto, from)) = next.map(|(upto, transfer)| (*upto, transfer.from)) else {
                return;
            };
            if self.keeps(Mechanism::FetchForgets) {
                state.forget(Span { from, upto });
            }
            let transfer = Transfer { from, begun: true, ..Transfer::default() };
            self.save_progress(id, state, upto, transfer);
        }
    }

    /// Requests more rows of a span from each source that has not sent all.
    fn fetch_span(
        &self,
        id: Id,
        state: &NodeState<S>,
        upto: u64,
        transfer: &Transfer,
        out: &mut Out<RingActor<S, M>>,
    ) {
        let epoch = state.view.epoch;
        let span = Span { from: transfer.from, upto };
        for source in plan::sources(&state.view, upto) {
            if source != id && !transfer.done.contains(&source) {
                let after = transfer.partly.get(&source).cloned();
                out.send(source, Msg::Fetch(Fetch { epoch, span, after }));
            }
        }
    }

    /// Sends a newcomer the next rows of a span. The answer also shows that this node has left the
    /// previous epoch.
    pub(super) fn on_fetch(
        &self,
        id: Id,
        state: &NodeState<S>,
        src: Id,
        Fetch { span, after, .. }: Fetch,
        out: &mut Out<RingActor<S, M>>,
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
        out.send(src, Msg::Rows(Rows { epoch, span, after, rows, more, floors }));
    }

    /// Merges a source's rows, saves the progress, and requests more.
    pub(super) fn on_rows(
        &self,
        id: Id,
        state: &mut Cow<'_, NodeState<S>>,
        src: Id,
        Rows { span, after, rows, more, floors, .. }: Rows,
        out: &mut Out<RingActor<S, M>>,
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
        if self.keeps(Mechanism::FloorsFetched) {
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
            out.send(src, Msg::Fetch(Fetch { epoch: state.view.epoch, span, after }));
        } else if !state.transfers.contains_key(&span.upto)
            && let Some((upto, transfer)) = state.transfers.iter().nth(self.spans - 1)
        {
            self.fetch_span(id, state, *upto, transfer, out);
        }
    }

    pub(super) fn report(&self, state: &NodeState<S>, out: &mut Out<RingActor<S, M>>) {
        let epoch = state.view.epoch;
        let report = coordinator::Msg::Report(Report::Stabilized { epoch });
        out.broadcast(&state.view.coordinators, &Msg::Views(report));
    }

    /// Stores a span's progress, or removes the transfer once it is complete.
    fn save_progress(&self, id: Id, state: &mut NodeState<S>, upto: u64, transfer: Transfer) {
        debug_assert!(state.view.new.replicas(upto).contains(&id), "only new replicas fetch");
        let is_complete = if self.keeps(Mechanism::FetchMajority) {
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

impl<S: Store<Key, Row>> NodeState<S> {
    /// Returns up to `max` registers of a span after a cursor, and whether there are more.
    fn part(&self, span: Span, after: Option<(u64, kv::Key)>, max: usize) -> (Vec<Copied>, bool) {
        let last = Key::Register(span.upto, kv::Key::from(vec![0xff; MAX_KEY_BYTES]));
        let first = Key::Register(span.from, kv::Key::from(""));
        let mut cursor = after.map(|(at, key)| Key::Register(at, key));
        let (mut rows, mut bytes) = (Vec::new(), 0);
        loop {
            let from = cursor.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let found = self.store.scan(from, Bound::Included(&last), READ);
            let is_end = found.len() < READ;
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

    /// Forgets all registers of a span.
    fn forget(&mut self, span: Span) {
        let longest = kv::Key::from(vec![0xff; MAX_KEY_BYTES]);
        let first = Key::Register(span.from, "".into());
        let last = Key::Register(span.upto, longest);
        let mut cursor = None;
        loop {
            let from = cursor.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let rows = self.store.scan(from, Bound::Included(&last), READ);
            let is_end = rows.len() < READ;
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

    /// Returns `false` while a span waits for its turn, and so may still hold stale rows.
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
        // A row that a new replica lacks says nothing about votes, and it may lack the whole span.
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
