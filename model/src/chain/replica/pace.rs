//! Slows writes down until a learner has caught up.
//!
//! A learner that gets changes more slowly than clients write would never get near enough for a
//! handover. So once it has all rows, the tail commits at most one entry for every two that the
//! learner catches up with. It may first commit half as many as the learner lacks, so a fast
//! learner delays nothing. Entries that wait are synced and uncommitted, as they are behind a slow
//! disk.
//!
//! No write waits long, even if the learner stalls or gets its changes in slow, large messages. The
//! tail then commits what has waited, starts over, and halves those messages.
//!
//! After the handover, writes wait for the committed entries that the learner lacks, and for those
//! that have waited. How long that takes depends on the link, and not only on the bytes. So the
//! tail hands over only if the former have at most a message's worth of values, and are either few
//! and short or younger than [`MAX_LAG`].

use super::{PART_BYTES, Replica, State};
use crate::chain::wire::PARTIAL_FAILURES;
use crate::chain::{Actor, Key, Row};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::collections::VecDeque;
use std::time::Duration;

/// How long an entry waits at most, unless the deadline of writes is shorter than usual.
const MAX_WAIT: Duration = Duration::from_millis(1500);

/// How far a learner may be behind at the handover, unless it lacks next to nothing.
const MAX_LAG: Duration = Duration::from_secs(1);

/// The limit on a tail's commits.
#[derive(Clone, Debug, Hash, PartialEq)]
pub(crate) struct Pace {
    /// The index up to which the tail may commit.
    limit: u64,
    /// The index up to which the learner's progress has raised `limit`.
    counted: u64,
    /// The newest entry of each heartbeat interval that still waits, and the longest time for which
    /// those of that interval can have waited. The oldest come first.
    waiting: VecDeque<(u64, Duration)>,
    /// The soft limit on the bytes of one `Changes`.
    changes_bytes: usize,
    /// An earlier commit index, and the time since. It is renewed when the learner reaches it.
    earlier: Option<(u64, Duration)>,
}

impl Pace {
    /// Begins when the learner has the entries up to `upto`.
    fn new(committed: u64, upto: u64, changes_bytes: usize) -> Self {
        let limit = committed + committed.saturating_sub(upto) / 2;
        Pace { limit, counted: upto, waiting: VecDeque::new(), changes_bytes, earlier: None }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether this tail slows writes down for a learner that has all rows.
    pub(super) fn paces(&self, state: &State<S>) -> bool {
        state.level >= PARTIAL_FAILURES && self.keeps(Rule::WritesPaced)
    }

    /// Returns the soft limit on the bytes of the next `Changes`.
    pub(super) fn changes_bytes_of(&self, state: &State<S>) -> usize {
        state.pace.as_ref().map_or(self.changes_bytes, |pace| pace.changes_bytes)
    }

    /// Returns whether the entries after `upto` are all younger than [`MAX_LAG`].
    pub(super) fn keeps_up(&self, state: &State<S>, upto: u64) -> bool {
        let earlier = state.pace.as_ref().and_then(|pace| pace.earlier);
        earlier.is_some_and(|(index, age)| index <= upto && age <= MAX_LAG)
    }

    /// Raises the limit when the learner has caught up with the entries up to `upto`.
    pub(super) fn pace(&self, id: Id, state: &mut State<S>, upto: u64, out: &mut Out<Actor<S, M>>) {
        let earlier = state.pace.as_ref().and_then(|pace| pace.earlier);
        // No time is counted for a small backlog, which also keeps the models finite.
        let earlier = earlier.filter(|(index, _)| *index > upto).or_else(|| {
            (!self.lacks_little(state, upto)).then_some((state.committed, Duration::ZERO))
        });
        let pace = state.pace.get_or_insert(Pace::new(state.committed, upto, self.changes_bytes));
        pace.earlier = earlier;
        let earned = upto.min(state.committed).saturating_sub(pace.counted) / 2;
        if earned > 0 {
            pace.limit += earned;
            pace.counted += 2 * earned;
            self.commit_durable(id, state, out);
        }
    }

    /// Counts a heartbeat interval, and starts over if entries have waited for too long.
    pub(super) fn keep_committing(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        let durable = self.durable(state);
        let Some(pace) = &mut state.pace else { return };
        let newest = pace.waiting.back().map_or(0, |(index, _)| *index);
        pace.waiting.extend((durable > newest).then_some((durable, Duration::ZERO)));
        pace.waiting.retain(|(index, _)| *index > state.committed);
        let interval = self.timeouts.views.heartbeat.end;
        pace.waiting.iter_mut().for_each(|(_, waited)| *waited += interval);
        pace.earlier = pace.earlier.map(|(index, age)| (index, age + interval));
        let max_wait = self.timeouts.deadline.map_or(MAX_WAIT, |it| MAX_WAIT.min(it * 3 / 5));
        if pace.waiting.front().is_some_and(|(_, waited)| *waited >= max_wait) {
            *pace = Pace::new(durable, pace.counted, PART_BYTES.max(pace.changes_bytes / 2));
            self.commit_durable(id, state, out);
        }
    }

    /// Commits the entries that all disks have, as far as the limit allows.
    pub(super) fn commit_durable(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        let upto = self.durable(state).min(state.commit_limit());
        if upto > state.committed || state.pace.is_none() {
            self.commit_log(id, state, upto, out);
        }
    }
}

impl<S> State<S> {
    /// Returns the index up to which a tail may commit. Entries in doubt never wait, since the
    /// handover waits for them.
    fn commit_limit(&self) -> u64 {
        self.pace.as_ref().map_or(u64::MAX, |pace| pace.limit.max(self.doubt))
    }
}

#[cfg(test)]
mod tests;
