//! How a replica installs views and renews its lease.
//!
//! A view takes effect at each replica when that replica installs it, and messages of other epochs
//! are rejected. Installing a view takes little work, because entries are applied only when they
//! commit:
//!
//! - the **head** begins a term with its current log, and resends that log to its successor. It has
//!   every committed entry, because an entry commits only after all members have logged it;
//! - **every other member** waits for the head to confirm its log: entries that the head resends
//!   are kept, and the others are dropped;
//! - a **sole member** commits its whole log, because there is no other disk to wait for;
//! - a replica that is **not in the view** stops serving. It keeps its store, asks to join, and
//!   returns only as a learner, which either makes a full copy or resumes from its commit index;
//! - a tail whose **learner has changed** or was dropped undoes its handover, and trims the entries
//!   that it retained for the old learner. It keeps the entries that every member retains for
//!   returning members.
//!
//! An install is a barrier: it is durable before any message is sent in the new view. Otherwise a
//! head could pass on an entry in the new view, crash, forget that it had installed that view, and
//! pass on another entry in the old one.
//!
//! A lease survives an install: see [`coordinator`], section "Leases".
//!
//! Committed entries are never rolled back, but messages of other epochs must still be rejected,
//! because removed members can return. Suppose that a head is removed, with an entry that no other
//! replica has. It comes back without that entry, and becomes the predecessor of the same replica
//! again. Its old `Update` is still for the next index, and its old `Durable` would let the tail
//! commit the entry.

use super::{Replica, RetainedLog, State, Transfer, mutants};
use crate::chain::{Actor, Key, Message, Report, Row, Timer, View};
use crate::coordinator;
use crate::coordinator::msg::{Ask, Install};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Bound;

/// Number of low bits of a log index that count entries. The high bits hold the epoch of the last
/// re-bootstrap.
pub const INDEX_BITS: u32 = 40;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Forwards an operator's re-bootstrap request to the coordinators, provided that this replica
    /// is no member, has complete data, and is at the epoch that the operator saw.
    pub(super) fn on_rebootstrap(
        &self,
        id: Id,
        state: &State<S>,
        epoch: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        if epoch != state.view.epoch || state.view.chain.contains(&id) || !state.is_whole() {
            return;
        }
        let report = Message::Views(coordinator::Msg::Report(Report::BeginAnew { epoch }));
        out.broadcast(&state.view.coordinators, &report);
    }

    /// Moves the log index of a re-bootstrapped chain far beyond any index of the lost history. A
    /// member that returns from that history then asks to resume from an unknown entry, and so gets
    /// a full resync.
    fn begin_history(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        if !state.view.is_begun_anew() || state.view.chain != [id] {
            return;
        }
        if !state.window.is_empty() {
            self.commit_log(id, state, u64::MAX, out);
        }
        let (lowest, highest) = (Key::Log(0), Key::Log(u64::MAX)); // the retained log is bounded
        let log = (Bound::Included(&lowest), Bound::Included(&highest));
        for (key, _) in state.store.scan(log.0, log.1, usize::MAX) {
            state.store.delete(&key);
        }
        let first = state.view.epoch.min(u64::MAX >> (INDEX_BITS + 1)) << INDEX_BITS;
        state.has_committed(state.committed.max(first));
        (state.retained, state.held) = (state.committed + 1, RetainedLog::default());
    }

    /// Installs a newer view (OSDI '04, section 3.1).
    pub(super) fn on_install(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        Install { view }: Install<View>,
        out: &mut Out<Actor<S, M>>,
    ) {
        // Also accept a coordinator of the new view as the sender, because all coordinators that
        // this replica knows may have been replaced.
        let is_coordinator =
            state.view.coordinators.contains(&src) || view.coordinators.contains(&src);
        if !is_coordinator || view.epoch <= state.view.epoch {
            return;
        }
        let state = state.to_mut();
        let was_member = state.view.chain.contains(&id);
        let was_in_view = was_member || state.view.learner() == Some(id);
        let was_last = state.view.tail() == Some(id) && self.successor(id, state).is_none();
        let transfer = |view: &View| view.learner.filter(|_| view.tail() == Some(id));
        let goes_on = transfer(&view).is_some()
            && transfer(&view) == transfer(&state.view)
            && self.keeps(Rule::TeachingGoesOn);
        if view.coordinators != state.view.coordinators && self.keeps(Rule::GrantsOfOneSet) {
            for slot in state.lease.forget_asked() {
                out.cancel_timer(Timer::Lapse(slot));
            }
        }
        state.store.put(Key::View, Row::View(view.clone()));
        state.view = view;
        (state.early, state.resent, state.unheard) = (0, 0, 0); // the successor may be new
        out.cancel_timer(Timer::Resend);
        if !goes_on {
            self.end_transfer(state);
        }
        self.await_learner(id, state, out);
        if !was_member {
            self.begin_history(id, state, out);
        }
        if !was_last || state.view.tail() != Some(id) {
            self.begin_doubt(id, state);
        }
        self.begin_term(id, state, out);
        mutants::after_install(self, state);
        if !state.view.chain.contains(&id) {
            for slot in state.lease.end() {
                out.cancel_timer(Timer::Lapse(slot));
            }
            return match state.view.learner {
                Some((learner, since)) if learner == id => {
                    self.begin_learning(id, since, state, out);
                }
                _ => {
                    out.cancel_timer(Timer::Learn);
                    out.save(state.store.clone());
                    if was_in_view {
                        self.check_disk(id, state, out);
                    }
                    self.heartbeat(id, state, out); // asks to join
                }
            };
        }
        if matches!(state.transfer, Some(Transfer::Learning { .. })) {
            state.transfer = None; // the learner has become a member
            state.store.delete(&Key::Transfer);
            out.cancel_timer(Timer::Learn);
        }
        self.resend_log(id, state, out);
        state.save_committed(out);
        if !state.lease.is_live() {
            self.heartbeat(id, state, out); // a new member needs its first lease
        }
    }

    /// Sends the uncommitted log again, since the successor may have changed.
    pub(super) fn resend_log(&self, id: Id, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        if state.window.is_empty() || !self.keeps(Rule::ResendOnInstall) {
            return;
        }
        if let Some(successor) = self.successor(id, state) {
            self.resend(successor, state, 0, out);
        }
        out.set_timer(Timer::Resend, self.timeouts.resend.clone());
    }

    /// Ends the state transfer to a former learner: undoes the handover, and trims the retained
    /// log.
    fn end_transfer(&self, state: &mut State<S>) {
        state.pace = None;
        if state.transfer == Some(Transfer::HandedOver) && self.keeps(Rule::HandoverEnds) {
            state.transfer = None;
            state.store.delete(&Key::Transfer);
        }
        state.trim(state.committed, self.retain_bytes, self.part_rows);
    }

    /// Deletes a bounded number of obsolete rows: log entries beyond `retain-bytes` that a former
    /// learner needed, and tombstones of this replica's own state transfer.
    fn sweep(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        let retains = !self.has_learner(id, state)
            && state.retained <= state.committed
            && self.exceeds_retention(state);
        if retains {
            state.trim(state.committed, self.retain_bytes, self.part_rows);
        }
        if state.drop_tombstones(self.part_rows) || retains {
            out.save(state.store.clone());
        }
    }

    /// Sends a heartbeat to the coordinators. A member asks for a lease, which is timed from now. A
    /// replica outside the view asks for the newest view, and asks to join the chain.
    pub(super) fn heartbeat(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        if state.view.coordinators.is_empty() {
            return;
        }
        let coordinators = state.view.coordinators.clone();
        let epoch = state.view.epoch;
        let is_member = state.view.chain.contains(&id);
        let is_out = !is_member && state.view.learner() != Some(id);
        if !is_out || self.keeps(Rule::JoinsAgain) {
            out.set_timer(Timer::Heartbeat, self.timeouts.views.heartbeat.clone());
        }
        let ask = Message::Views(coordinator::Msg::Ask(Ask { epoch }));
        if state.is_leaving() {
            return out.broadcast(&coordinators, &ask);
        }
        if is_out {
            out.broadcast(&coordinators, &ask);
            return self.ask_to_join(id, state, out);
        }
        let n = if is_member {
            self.sweep(id, state, out);
            let (n, slot) = state.lease.ask(self.keeps(Rule::LapseEach));
            if self.keeps(Rule::LeaseFromSending) {
                self.set_lapse(slot, out);
            }
            n
        } else {
            state.lease.number()
        };
        let boot = state.lease.boot;
        let heartbeat = Message::Views(coordinator::Msg::Heartbeat(coordinator::msg::Heartbeat {
            boot,
            n,
            epoch,
        }));
        out.broadcast(&coordinators, &heartbeat);
    }

    /// Counts a coordinator's grant towards a lease, if it answers a heartbeat sent since the last
    /// restart.
    pub(super) fn on_lease(
        &self,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        coordinator::msg::Lease { boot, n }: coordinator::msg::Lease,
        out: &mut Out<Actor<S, M>>,
    ) {
        if boot != state.lease.boot && self.keeps(Rule::BootCheck)
            || !state.view.coordinators.contains(&src)
            || !state.lease.awaits(src, n)
        {
            return;
        }
        let state = state.to_mut();
        let majority = state.view.coordinators.len() / 2 + 1;
        for slot in state.lease.count(src, n, majority) {
            out.cancel_timer(Timer::Lapse(slot));
        }
        mutants::after_grant(self, state, out);
    }

    /// Returns whether this replica may answer reads: it holds a lease, or the chain has no
    /// coordinators and so needs no leases.
    pub(super) fn may_read(&self, state: &State<S>) -> bool {
        state.view.coordinators.is_empty() || state.lease.is_live()
    }

    /// Returns whether this replica may acknowledge writes. A sole member needs a lease, or it
    /// could keep acknowledging writes after the chain was re-bootstrapped elsewhere. A withheld
    /// reply is like a lost message.
    pub(super) fn may_acknowledge(&self, id: Id, state: &State<S>) -> bool {
        !self.alone_with_lease
            || !self.keeps(Rule::AloneWithLease)
            || !state.view.is_alone(id)
            || self.may_read(state)
    }

    pub(super) fn set_lapse(&self, slot: u8, out: &mut Out<Actor<S, M>>) {
        let coordinator::Timeouts { lease, grant, .. } = self.timeouts.views;
        let lease = if self.keeps(Rule::LeaseShorter) { lease } else { grant };
        out.set_timer(Timer::Lapse(slot), lease..lease);
    }
}

#[cfg(test)]
mod tests;
