//! Extending a chain while one of its members is down. If the chain has no more than `min-copies`
//! members, the failed member cannot be removed, so the learner must be appended first, without
//! that member's help.
//!
//! **The head is down.** A tail in doubt (see `updates`) cannot find out which entries of its log
//! are committed. It does not need to know: it gives the learner all of them, uncommitted.
//!
//! 1. The tail has queried the head without getting an answer. It hands over, and enters the *final
//!    term* of its epoch, which is above every term of a head. So it accepts no more updates, and
//!    it ignores acknowledgements: its log stays as it is until the next view.
//! 2. It sends its log to the learner as updates of that term. No replica claims that they are
//!    durable everywhere, so the learner commits none of them.
//! 3. The learner reports how far its log is on its disk. When that covers all entries that the
//!    tail is in doubt about, the tail reports it ready. So the new member has every acknowledged
//!    update in its data or log.
//! 4. The learner is appended, and is in doubt in turn. Now the head can be removed. The next head
//!    begins a term with its log, and commits it on enough disks.
//!
//! If the head was only slow, its writes stall until the next view, which appends or drops the
//! learner.
//!
//! **The tail is down.** Only a tail transfers state. So the learner reports that it hears nothing
//! from the tail, and if the coordinators suspect the tail too, the next view makes the tail the
//! head. That reduces to the case of a failed head. Any order of the members is safe, because each
//! of them has every committed entry in its data or log, and a new tail is in doubt.

use super::updates::reset_silence;
use super::{Cursor, Replica, State};
use crate::chain::msg::{Ack, Caught};
use crate::chain::{Actor, Key, Message, Progress, Row, Term, Timer};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// Number of unanswered commit queries to the head after which a tail stops waiting. The effective
/// limit is at most [`resend_doublings`](crate::chain::Timeouts::resend_doublings), where the query
/// counter saturates.
const MAX_HEAD_QUERIES: u32 = 2;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether removing any member would violate `min-copies`, now or when this replica
    /// entered its epoch's final term.
    fn has_none_to_spare(&self, state: &State<S>) -> bool {
        // A handover that has frozen the log (the final term) must complete, even if `min-copies`
        // has since been lowered.
        self.copies > 1 && state.view.chain.len() <= state.view.enough(self.copies)
            || state.is_in_final_term()
    }

    /// Returns whether this tail has stopped waiting for the head to say which entries are
    /// committed.
    pub(super) fn gives_up_on_head(&self, state: &State<S>) -> bool {
        state.is_in_doubt()
            && state.view.chain.len() > 1
            && self.has_none_to_spare(state)
            && state.resent >= self.timeouts.resend_doublings.min(MAX_HEAD_QUERIES)
            && self.keeps(Rule::TeachesInDoubt)
    }

    /// Sends the learner the commit index and the uncommitted entries that it cannot get from a
    /// head that is down. Returns whether the learner has enough of the log to become a member.
    pub(super) fn hand_over_log(
        &self,
        state: &mut Cow<'_, State<S>>,
        learner: Id,
        Caught { upto, done, .. }: Caught,
        out: &mut Out<Actor<S, M>>,
    ) -> bool {
        if !self.has_none_to_spare(state) {
            // Under a higher `min-copies`, the tail may have handed over with entries of unknown
            // commit status. The learner still needs those entries.
            return upto >= state.doubt || !self.keeps(Rule::DoubtEndsFirst);
        }
        let (epoch, last) = (state.view.epoch, state.last());
        if upto < state.committed {
            // A learner that has restarted with uncommitted entries accepts no `Changes` until it
            // commits them, so send it the commit index.
            out.send(learner, Message::Ack(Ack { epoch, index: state.committed }));
        }
        // A new term must be synced before any of its messages is sent. Only a `Caught` with `done`
        // set guarantees that: see `is_barrier`.
        if done && self.gives_up_on_head(state) {
            let term = Term::final_of(epoch, last);
            let progress = Progress { said: last, ..Progress::since(term, state.committed) };
            if state.progress != progress {
                let state = state.to_mut();
                state.progress = progress;
                state.store.put(Key::Term, Row::Term(term));
                out.save(state.store.clone());
            }
            self.resend(learner, state, upto.saturating_add(1), out);
        }
        upto >= state.doubt || !self.keeps(Rule::ReadyWithLog)
    }

    /// Handles the learner's retry timer: repeats its request to the tail, and reports an
    /// unresponsive tail to the coordinators.
    pub(super) fn on_learner_waits(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let (Some((since, place)), Some(tail)) = (state.learns(id), state.view.tail()) else {
            return;
        };
        let has_asked = *place != Cursor::Emptying;
        if state.is_in_final_term() {
            // `Caught` is sent only after the disk sync, so the entries that it reports are
            // durable.
            out.send(
                tail,
                Message::Caught(Caught { since, upto: state.progress.said, done: true }),
            );
            out.set_timer(Timer::Learn, self.timeouts.resend.clone());
        } else {
            self.on_learn(id, state, out);
        }
        let counts = has_asked && self.has_none_to_spare(state) && self.keeps(Rule::TailMissed);
        match self.timeouts.unheard.filter(|_| counts) {
            Some(max_unheard) if state.unheard < max_unheard => state.to_mut().unheard += 1,
            Some(_) => self.report_silence(state, out),
            None => {}
        }
    }
}

/// Resets a learner's count of unanswered requests on any message from its tail.
pub(super) fn note_tail<S: Store<Key, Row>>(id: Id, state: &mut Cow<'_, State<S>>, src: Id) {
    if state.view.learner() == Some(id) && state.view.tail() == Some(src) {
        reset_silence(state);
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns whether this replica has entered the final term of its epoch, in which it accepts no
    /// more entries from the head.
    pub(super) fn is_in_final_term(&self) -> bool {
        self.progress.term.is_final_of(self.view.epoch)
    }
}

#[cfg(test)]
mod tests;
