//! The numbers of subscribers that `PUBLISH` replies with. They are not in the rows, and a script
//! may write what depends on them. So they are recorded, and a replay repeats them.

use crate::message::MessageKind;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

/// Counts the subscriptions that a message to a channel reaches. Returns `None` while a node that
/// has just started waits for the counts of the others.
pub type CountReceivers = Arc<dyn Fn(MessageKind, &[u8]) -> Option<u32> + Send + Sync>;

/// The counts of one batch.
#[derive(Default)]
pub struct Receivers {
    count: Option<CountReceivers>,
    recorded: RefCell<VecDeque<Option<u32>>>,
}

impl Receivers {
    /// Asks `count` for each message. Without it, every count is 0.
    pub fn by(count: Option<CountReceivers>) -> Self {
        Receivers { count, recorded: RefCell::default() }
    }

    /// Repeats the [recorded](Self::into_recorded) counts.
    pub fn replaying(recorded: Vec<Option<u32>>) -> Self {
        Receivers { count: None, recorded: RefCell::new(recorded.into()) }
    }

    /// Returns the counts so far.
    pub fn into_recorded(self) -> Vec<Option<u32>> {
        self.recorded.into_inner().into()
    }

    pub(crate) fn of(&self, kind: MessageKind, channel: &[u8]) -> Option<u32> {
        let mut recorded = self.recorded.borrow_mut();
        let Some(count) = &self.count else { return recorded.pop_front().unwrap_or(Some(0)) };
        let count = count(kind, channel);
        recorded.push_back(count);
        count
    }
}

impl fmt::Debug for Receivers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Receivers({:?})", self.recorded)
    }
}
