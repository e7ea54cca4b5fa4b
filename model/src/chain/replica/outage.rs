//! How a chain grows while a member is down that cannot be removed, because the chain has no more
//! members than `min-copies`. It has to append its learner first, without that member.
//!
//! **The head is down.** A tail in doubt (see `updates`) cannot find out which entries of its log
//! are committed. It does not need to know: it gives the learner all of them, uncommitted.
//!
//! 1. The tail has asked the head in vain. It hands over, and enters the *final term* of its epoch,
//!    which is above every term of a head. So it takes no more updates, and it ignores
//!    acknowledgements: its log stays as it is until the next view.
//! 2. It sends its log to the learner as updates of that term. No replica claims that they are
//!    durable everywhere, so the learner commits none of them.
//! 3. The learner reports how far its log is on its disk. When that covers the tail's doubt, the
//!    tail reports it ready. So the new member has every acknowledged update in its table or log.
//! 4. The learner is appended, and is in doubt in turn. Now the head can be removed. The next head
//!    begins a term with its log, and commits it on enough disks.
//!
//! A head that was only slow waits for one change of the view, which appends or drops the learner.
//!
//! **The tail is down.** Only a tail transfers state. So the learner reports that it hears nothing
//! from the tail, and if the coordinators suspect the tail too, the next view moves it to the
//! front. That is the case above. Any order of the members is safe, because each of them has every
//! committed entry in its table or log, and a new tail is in doubt.

use super::updates::reset_silence;
use super::{Cursor, Replica, ReplicaState};
use crate::chain::msg::{Ack, Caught};
use crate::chain::{ChainActor, Key, Msg, Progress, Row, Term, Timer};
use crate::mechanism::{Keeps, Mechanism, Mechanisms, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

/// Number of times that a tail asks its head before it proceeds without an answer. The requests are
/// counted up to [`resend_doublings`](crate::chain::Timeouts::resend_doublings) only.
const MAX_HEAD_QUERIES: u32 = 2;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether `min-copies` keeps every member in the chain, or did when this term began.
    fn has_none_to_spare(&self, state: &ReplicaState<S>) -> bool {
        // A final term has to be finished, even if the setting was lowered since it began.
        self.copies > 1 && state.view.chain.len() <= state.view.enough(self.copies)
            || state.is_in_final_term()
    }

    /// Tells whether this tail has stopped waiting for the head to say which entries are committed.
    pub(super) fn gives_up_on_head(&self, state: &ReplicaState<S>) -> bool {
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
        state: &mut Cow<'_, ReplicaState<S>>,
        learner: Id,
        Caught { upto, done, .. }: Caught,
        out: &mut Out<ChainActor<S, M>>,
    ) -> bool {
        if !self.has_none_to_spare(state) {
            // The tail may have handed over in doubt under a higher `min-copies`.
            return upto >= state.doubt || !self.keeps(Mechanism::DoubtEndsFirst);
        }
        let (epoch, last) = (state.view.epoch, state.last());
        if upto < state.committed {
            // A learner that has restarted with a log takes no changes until that is committed.
            out.send(learner, Msg::Ack(Ack { epoch, index: state.committed }));
        }
        // With `done` this step is a barrier, as the start of any term has to be.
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

    /// Handles the learner's timer: asks again, and reports a tail that stays silent.
    pub(super) fn on_learner_waits(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        let (Some((since, place)), Some(tail)) = (state.learns(id), state.view.tail()) else {
            return;
        };
        let has_asked = *place != Cursor::Emptying;
        if state.is_in_final_term() {
            // This message waits for the disk.
            out.send(tail, Msg::Caught(Caught { since, upto: state.progress.said, done: true }));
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
pub(super) fn note_tail<S: Store<Key, Row>>(id: Id, state: &mut Cow<'_, ReplicaState<S>>, src: Id) {
    if state.view.learner() == Some(id) && state.view.tail() == Some(src) {
        reset_silence(state);
    }
}

impl<S: Store<Key, Row>> ReplicaState<S> {
    /// Tells whether this replica has entered the final term of its epoch.
    pub(super) fn is_in_final_term(&self) -> bool {
        self.progress.term.is_final_of(self.view.epoch)
    }
}

#[cfg(test)]
mod tests;
