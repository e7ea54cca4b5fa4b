//! Holds writes back while this node's journal is ahead of its checkpoint.
//!
//! The journal itself stays free, so heartbeats, votes and reads do not wait.

use crate::node::protocol::Write;
use chainring_runtime::journal::Pressure;
use std::collections::VecDeque;

/// The most bytes of held messages, each of which counts at least [`OVERHEAD`].
const CAPACITY: usize = 16 << 20;
const OVERHEAD: usize = 1024;

pub(super) struct Writes<M> {
    pub pressure: Pressure,
    held: VecDeque<(M, usize)>,
    bytes: usize,
}

impl<M> Writes<M> {
    pub fn new(pressure: Pressure) -> Self {
        Writes { pressure, held: VecDeque::new(), bytes: 0 }
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Keeps a message. If there is no room, drops it or gives it back.
    pub fn hold(&mut self, msg: M, write: Write) -> Option<M> {
        let bytes = OVERHEAD + write.bytes;
        if self.bytes + bytes > CAPACITY {
            return (!write.may_be_lost).then_some(msg);
        }
        self.bytes += bytes;
        self.held.push_back((msg, bytes));
        None
    }

    /// Returns the oldest message, if writes may go on.
    pub fn release(&mut self) -> Option<M> {
        self.held.front().filter(|_| !self.pressure.is_on())?;
        let (msg, bytes) = self.held.pop_front()?;
        self.bytes -= bytes;
        Some(msg)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_is_bounded_and_loses_only_what_may_be_lost() {
        let mut writes = Writes::new(Pressure::default());
        for _ in 0..2 {
            let hold = |msg| writes.hold(msg, Write { bytes: CAPACITY / 3, may_be_lost: msg < 4 });
            assert_eq!([1, 2, 3, 4].map(hold), [None, None, None, Some(4)]);
            assert_eq!([(); 3].map(|()| writes.release()), [Some(1), Some(2), None]);
        }
    }
}
