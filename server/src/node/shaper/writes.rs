//! Holds writes back while this node's journal is ahead of its checkpoint.
//!
//! The journal itself stays free, so heartbeats, votes and reads do not wait.

use crate::node::protocol::Write;
use chainring_runtime::journal::Activity;
use std::collections::VecDeque;
use std::time::Duration;

/// The most bytes of held messages. Each of their rows counts [`OVERHEAD`] more.
const CAPACITY: usize = 16 << 20;
const OVERHEAD: usize = 1024;
/// The bytes that go on for each commit, since only a commit's end shows how full the journal is.
const PORTION: usize = 512 << 10;
/// The time after which a portion that has started no commit is taken to have saved nothing.
const IDLE: Duration = Duration::from_millis(5);

pub(super) struct Writes<M> {
    journal: Activity,
    /// The bytes released of this portion, and the journal's commits and the time at its start.
    released: usize,
    since: (u64, Duration),
    held: VecDeque<(M, usize)>,
    bytes: usize,
}

impl<M> Writes<M> {
    pub fn new(journal: Activity) -> Self {
        Writes { journal, released: 0, since: Default::default(), held: VecDeque::new(), bytes: 0 }
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Returns whether a new write has to be held.
    pub fn must_wait(&self) -> bool {
        !self.is_empty() || self.journal.pressure().is_on()
    }

    /// Keeps a message. If there is no room, drops it or gives it back.
    pub fn hold(&mut self, msg: M, write: Write) -> Option<M> {
        let bytes = OVERHEAD * write.rows + write.bytes;
        if self.bytes + bytes > CAPACITY {
            return (!write.may_be_lost).then_some(msg);
        }
        self.bytes += bytes;
        self.held.push_back((msg, bytes));
        None
    }

    /// Returns the oldest message, if writes may go on.
    pub fn release(&mut self, now: Duration) -> Option<M> {
        self.held.front().filter(|_| !self.journal.pressure().is_on())?;
        let is_idle = self.journal.commit().is_none() && now >= self.since.1 + IDLE;
        if is_idle || self.journal.commits() != self.since.0 {
            (self.released, self.since) = (0, (self.journal.commits(), now));
        }
        if self.released >= PORTION {
            return None;
        }
        let (msg, bytes) = self.held.pop_front()?;
        self.bytes -= bytes;
        self.released += bytes;
        Some(msg)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_is_bounded_drains_in_portions_and_loses_only_what_may_be_lost() {
        let mut writes = Writes::new(Activity::default());
        for start in [0, 3] {
            let hold = |msg| {
                writes.hold(
                    msg,
                    Write { rows: 4, bytes: CAPACITY / 3 - 2 * OVERHEAD, may_be_lost: msg < 4 },
                )
            };
            assert_eq!([1, 2, 3, 4].map(hold), [None, None, None, Some(4)]);
            let released = [0, 0, 1, 2].map(|time| writes.release(IDLE * (start + time)));
            assert_eq!(released, [Some(1), None, Some(2), None]);
        }
    }
}
