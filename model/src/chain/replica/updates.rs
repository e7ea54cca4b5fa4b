//! The path of an update: it is logged, forwarded, synced on every member, and committed.
//!
//! Every replica forwards an update *before* its own disk has it. So the disks of a chain sync in
//! parallel, and a write waits once, for the slowest of them. This needs four rules:
//!
//! 1. **A replica knows what is on its own disk**, because it tells itself: with each entry that it
//!    logs it sends itself [`Message::Synced`], which arrives when the disk has the entry.
//! 2. **It knows what is on the upstream disks**, because its predecessor tells it. It tells its
//!    successor in turn up to which index those disks and its own have the log. The last replica
//!    has no successor: it commits the log up to that index. The others commit only what is
//!    acknowledged.
//! 3. **A head may forget what it has sent.** It crashes before its disk has an entry that others
//!    have, and later logs another one at that index. So updates belong to a [`Term`], in which one
//!    incarnation of one head orders the log. A replica remembers durably the newest term that it
//!    has entered. When it enters a term, it drops the entries that the head did not have when the
//!    term began. An entry above `committed` is confirmed only when the head resends that index. If
//!    the resent entry is identical, the log is kept; otherwise it is truncated there and the new
//!    entry is appended.
//! 4. **A change of role is synced before the replica acts on it**: starts, installs and handovers
//!    are barriers (see [`release`](crate::release)). So a later term is always greater.
//!
//! # Why committed entries survive
//!
//! When the last replica commits an entry, every member has it on its disk, at its index, and has
//! entered its term or a later one. Only another entry of a later term could replace it there. But
//! the head of that term was a member, so it had the entry when its term began, and sends the same
//! entry again. Therefore *every member has each committed entry in its data or log*. No replica
//! needs to remember that an entry is committed. So an [`Ack`] is also sent immediately, and no
//! message waits for the commit index to be synced.
//!
//! # Doubt
//!
//! In a crash a replica may forget that it had committed entries. They are still in its log, and
//! clients, or its predecessor, may have been told that they are committed. The tail of an older
//! view may also have acknowledged entries that the new tail does not know to be committed. So a
//! replica that starts, or installs a view, is in *doubt* until it has committed or dropped all
//! entries that its log held at that time. (A tail that stays the tail gains no new doubt: no other
//! replica has committed anything since.) A tail in doubt answers no read of a key that these
//! entries touch, and hands over to no learner. A replica in doubt asks the head (`CommitQuery`),
//! which tells it the commit index and the term, and so which entries to drop.

use super::{RESEND_BYTES, RESEND_ENTRIES, Replica, State, mutants};
use crate::chain::msg::{Ack, Durable, Missing, Reply, Unsure, Update};
use crate::chain::term::Progress;
use crate::chain::{Actor, Entry, Key, Message, Report, Row, Term, Timer};
use crate::coordinator;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Range;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Resets the replication progress after a restart or a view change, when the log is durable. A
    /// head begins a new term. Other replicas wait for the head to confirm their entries. The
    /// caller sets `doubt`.
    pub(super) fn begin_term(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        let (epoch, boot, last) = (state.view.epoch, state.lease.boot, state.last());
        let is_head = state.view.head() == Some(id);
        state.progress = if is_head {
            Progress::of_head(Term { epoch, boot, last })
        } else {
            Progress::since(self.entered(state), state.committed)
        };
        let commits = is_head && self.keeps(Rule::AloneCommitsLog)
            || state.view.tail() == Some(id) && !self.keeps(Rule::NewTailWaits);
        if commits && last > state.committed && self.successor(id, state).is_none() {
            self.commit_log(id, state, last, out);
        }
    }

    /// Marks the uncommitted entries as in doubt: clients or other replicas may have been told that
    /// they are committed.
    pub(super) fn begin_doubt(&self, id: Id, state: &mut State<S>) {
        let is_in_view = state.view.chain.contains(&id) || state.view.learner() == Some(id);
        let last = state.last();
        state.doubt = if last > state.committed && is_in_view { last } else { 0 };
    }

    /// Returns the newest term that this replica has entered.
    fn entered(&self, state: &State<S>) -> Term {
        match state.store.get(&Key::Term) {
            Some(Row::Term(term)) if self.keeps(Rule::TermRecovered) => term,
            _ => Term::default(),
        }
    }

    /// Enters `term` if it is newer, and drops the entries that the head did not have when that
    /// term began.
    fn enter(&self, state: &mut State<S>, term: Term) {
        if term <= state.progress.term {
            return;
        }
        state.store.put(Key::Term, Row::Term(term));
        if !self.keeps(Rule::Terms) {
            return mutants::note_term_only(state, term);
        }
        if self.keeps(Rule::LostCut) {
            state.cut(term.last.saturating_add(1));
        }
        if !self.keeps(Rule::SameStays) {
            state.cut(state.committed + 1);
        }
        let before = state.progress;
        state.early = 0;
        state.progress = Progress::since(term, state.committed);
        mutants::after_entering(self, state, before);
    }

    /// Logs the entry at `index`, and forwards it to the successor.
    pub(super) fn take(
        &self,
        id: Id,
        state: &mut State<S>,
        index: u64,
        entry: Entry,
        out: &mut Out<Actor<S, M>>,
    ) {
        let successor = self.successor(id, state);
        if successor.is_some() && state.window.is_empty() {
            out.set_timer(Timer::Resend, self.timeouts.resend.clone());
        }
        if state.window.get(index) != Some(&entry) {
            if self.keeps(Rule::RestCut) {
                state.cut(index);
            }
            state.store.put(Key::Log(index), Row::Entry(entry.clone()));
            state.window.push(index, entry.clone());
        }
        state.progress.said = index;
        out.save(state.store.clone());
        let term = state.progress.term;
        mutants::after_logging(self, id, state, index, &entry, out);
        if let Some(successor) = successor {
            out.send(successor, Message::Update(Update { term, index, entry }));
        }
        out.send(id, Message::Synced(Durable { term, index }));
        mutants::after_passing_on(self, id, state, index, out);
    }

    /// Accepts the predecessor's update if it is next in order. Otherwise reports a duplicate or a
    /// gap.
    pub(super) fn on_update(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Update { term, index, entry }: Update,
        out: &mut Out<Actor<S, M>>,
    ) {
        let epoch = term.epoch;
        if self.is_of_another_epoch(state, epoch)
            || self.predecessor(id, state) != Some(src)
            || self.is_over(state, &term)
        {
            return;
        }
        let is_new = term > state.progress.term && self.keeps(Rule::Terms);
        let next = if is_new { state.committed } else { state.progress.said } + 1;
        if index < next {
            // A duplicate: the last `Ack` may be lost. Acknowledge only what is committed here.
            let own = self.keeps(Rule::OwnAcknowledgement);
            let index = if own { state.committed } else { index };
            return out.send(src, Message::Ack(Ack { epoch, index }));
        }
        if index > next && self.keeps(Rule::FifoCheck) {
            if state.early == 0 {
                out.send(src, Message::Missing(Missing { epoch, next }));
            }
            if index > state.early {
                state.to_mut().early = index;
            }
            return;
        }
        // Nothing commits while a tail hands over its log without the head (the final term), so a
        // full window would never drain: see `outage`.
        let is_bounded = !state.is_in_final_term() && self.keeps(Rule::FollowerBound);
        if index > state.last() && self.is_full(&state.window) && is_bounded {
            // The head had room for this uncommitted entry, so it knows of commits that this
            // replica has forgotten or not yet heard of. The predecessor will resend the update.
            return out.send(src, Message::Ack(Ack { epoch, index: state.committed }));
        }
        let state = state.to_mut();
        self.enter(state, term);
        self.take(id, state, index, entry, out);
        let early = std::mem::take(&mut state.early);
        if early > index {
            out.send(src, Message::Missing(Missing { epoch, next: index + 1 }));
        }
    }

    /// Notes that this replica's disk has the log up to `index`.
    pub(super) fn on_synced(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        Durable { term, index }: Durable,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.is_stale(state, term, index, state.progress.synced) {
            return;
        }
        self.advance(id, state.to_mut(), term, out, |progress| progress.synced = index);
    }

    /// Notes that the disks of all members before this one have the log up to `index`.
    pub(super) fn on_durable(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Durable { term, index }: Durable,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.is_stale(state, term, index, state.progress.claimed)
            || !state.view.chain.contains(&src)
        {
            return;
        }
        self.advance(id, state.to_mut(), term, out, |progress| {
            progress.claimed = progress.claimed.max(index);
        });
    }

    /// Returns whether a sync confirmation is stale: it belongs to another epoch or a past term, or
    /// its `index` does not exceed `known`.
    fn is_stale(&self, state: &State<S>, term: Term, index: u64, known: u64) -> bool {
        self.is_of_another_epoch(state, term.epoch)
            || self.is_over(state, &term) && self.keeps(Rule::DurableOfTerm)
            || term <= state.progress.term && index <= known
    }

    /// Records a sync confirmation in `term`. If more of the log is now synced on all members from
    /// the head to this one, notifies the successor, or commits if there is no successor.
    fn advance(
        &self,
        id: Id,
        state: &mut State<S>,
        term: Term,
        out: &mut Out<Actor<S, M>>,
        record: impl FnOnce(&mut Progress),
    ) {
        if term > state.progress.term {
            self.enter(state, term);
            out.save(state.store.clone());
        }
        let before = self.durable(state);
        record(&mut state.progress);
        let upto = self.durable(state);
        if upto <= before {
            return;
        }
        let term = state.progress.term;
        match self.successor(id, state) {
            Some(successor) => out.send(successor, Message::Durable(Durable { term, index: upto })),
            None => self.commit_durable(id, state, out),
        }
    }

    /// Returns whether this replica has entered a later term than `term`.
    pub(in crate::chain) fn is_over(&self, state: &State<S>, term: &Term) -> bool {
        *term < state.progress.term && self.keeps(Rule::TermOrder) && self.keeps(Rule::Terms)
    }

    /// Returns the highest index that is synced on every member from the head to this one.
    pub(super) fn durable(&self, state: &State<S>) -> u64 {
        let Progress { said, synced, claimed, .. } = state.progress;
        let own = if self.keeps(Rule::OwnSynced) { synced } else { said };
        own.min(claimed)
    }

    /// Commits the log up to `upto` at the last replica: applies the entries, replies to their
    /// gateways, and acknowledges them to the predecessor.
    pub(super) fn commit_log(
        &self,
        id: Id,
        state: &mut State<S>,
        upto: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        let (epoch, first) = (state.view.epoch, state.committed + 1);
        while let Some((index, entry)) = state.window.pop(upto) {
            let op_id = entry.id;
            let outcome = self.commit(id, state, (index, entry), out);
            if self.may_acknowledge(id, state) {
                out.send(op_id.gateway, Message::Reply(Reply { id: op_id, outcome }));
            }
        }
        state.save_committed(out);
        let index = state.committed;
        if let Some(predecessor) = self.predecessor(id, state)
            && index > 0
        {
            out.send(predecessor, Message::Ack(Ack { epoch, index }));
        }
        if self.has_learner(id, state) {
            self.push_changes(state, first, out);
        }
    }

    /// Commits the log up to the acknowledged index, and passes the acknowledgement on.
    pub(super) fn on_ack(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Ack { epoch, index }: Ack,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.is_of_another_epoch(state, epoch) {
            return;
        }
        if self.successor(id, state) == Some(src) {
            reset_silence(state);
        }
        if index <= state.committed || index > state.last() {
            return;
        }
        let state = state.to_mut();
        state.resent = 0;
        while let Some(entry) = state.window.pop(index) {
            self.commit(id, state, entry, out);
        }
        state.save_committed(out);
        if let Some(predecessor) = self.predecessor(id, state) {
            out.send(predecessor, Message::Ack(Ack { epoch, index }));
        }
        if state.window.is_empty() {
            out.cancel_timer(Timer::Resend);
        } else {
            out.set_timer(Timer::Resend, self.timeouts.resend.clone());
        }
    }

    /// Resends the entries that the successor lacks. For committed ones an `Ack` suffices: the
    /// successor has them in its log, and has only lost its commit index in a crash.
    pub(super) fn on_missing(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Missing { epoch, next }: Missing,
        out: &mut Out<Actor<S, M>>,
    ) {
        if epoch != state.view.epoch || self.successor(id, state) != Some(src) {
            return;
        }
        reset_silence(state);
        let index = state.committed;
        if next <= index {
            return out.send(src, Message::Ack(Ack { epoch, index }));
        }
        self.resend(src, state, next, out);
    }

    /// Sends the head's commit index and term to a replica that is unsure which of its entries are
    /// committed. From the term the replica learns which of its entries to drop.
    pub(super) fn resolve_doubt(
        &self,
        id: Id,
        state: &State<S>,
        src: Id,
        epoch: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        let is_in_view = state.view.chain.contains(&src) || state.view.learner() == Some(src);
        if epoch != state.view.epoch || state.view.head() != Some(id) || !is_in_view {
            return; // a removed member may have entries that were never committed
        }
        let (term, index) = (state.progress.term, state.committed);
        out.send(src, Message::Ack(Ack { epoch, index }));
        out.send(src, Message::Durable(Durable { term, index }));
    }

    /// Handles the resend timer: resends the uncommitted entries, asks the head for its commit
    /// index if their status is unknown, and reports an unresponsive successor to the coordinators.
    pub(super) fn on_resend(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let successor = self.successor(id, state);
        if state.window.is_empty() || successor.is_none() && !state.is_in_doubt() {
            return;
        }
        let factor = 1 << state.resent.min(16);
        let Range { start, end } = self.timeouts.resend.clone();
        out.set_timer(Timer::Resend, start * factor..end * factor);
        let asks = state.is_in_doubt() && self.keeps(Rule::HeadAsked);
        if let Some(head) = state.view.head().filter(|head| *head != id && asks) {
            let epoch = state.view.epoch;
            out.send(head, Message::CommitQuery(Unsure { epoch }));
        }
        if let Some(successor) = successor
            && self.keeps(Rule::Retransmission)
        {
            self.resend(successor, state, 0, out);
        }
        if state.resent < self.timeouts.resend_doublings {
            state.to_mut().resent += 1;
        }
        // If no update of this term was sent, the successor has nothing to answer.
        let has_asked = successor.is_some() && state.progress.said > state.committed;
        if let Some(max_unheard) = self.timeouts.unheard.filter(|_| has_asked) {
            if state.unheard < max_unheard {
                state.to_mut().unheard += 1;
            } else {
                self.report_silence(state, out);
            }
        }
    }

    /// Resends a limited number of this term's entries from `next` on.
    pub(super) fn resend(
        &self,
        successor: Id,
        state: &State<S>,
        next: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        let mut bytes = 0;
        let entries = state.window.from(next).take(RESEND_ENTRIES).take_while(|(_, entry)| {
            let has_room = bytes <= RESEND_BYTES;
            bytes += entry.bytes();
            has_room
        });
        self.send_entries(successor, state, entries, out);
    }

    /// Sends those of these entries that are of this term, followed by a `Durable` with the synced
    /// index.
    pub(super) fn send_entries<'a>(
        &self,
        successor: Id,
        state: &State<S>,
        entries: impl Iterator<Item = (u64, &'a Entry)>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Progress { term, said, .. } = state.progress;
        if term.epoch != state.view.epoch {
            return; // the head of this epoch has sent nothing yet
        }
        for (index, entry) in entries.take_while(|(index, _)| *index <= said) {
            let entry = entry.clone();
            out.send(successor, Message::Update(Update { term, index, entry }));
        }
        let index = self.durable(state);
        out.send(successor, Message::Durable(Durable { term, index }));
    }

    /// Reports to the coordinators that the successor, or a learner's tail, does not answer.
    pub(super) fn report_silence(&self, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        if !self.keeps(Rule::SilenceReported) {
            return;
        }
        let epoch = state.view.epoch;
        let silent = Message::Views(coordinator::Msg::Report(Report::Silent { epoch }));
        out.broadcast(&state.view.coordinators, &silent);
    }
}

/// Resets the count of unanswered resends.
pub(super) fn reset_silence<S: Store<Key, Row>>(state: &mut Cow<'_, State<S>>) {
    if state.unheard > 0 {
        state.to_mut().unheard = 0;
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Truncates the log from `index` on. Those entries were never committed.
    fn cut(&mut self, index: u64) {
        for cut in self.window.cut(index) {
            self.store.delete(&Key::Log(cut));
        }
        self.doubt = self.doubt.min(self.last());
    }

    /// Returns whether entries that are uncommitted here may already have been acknowledged as
    /// committed to a client or another replica.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.committed < self.doubt
    }
}

#[cfg(test)]
mod tests;
