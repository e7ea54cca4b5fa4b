//! A source with one key for each chain. Its writes change all of them alike.

use chainring_commands::import_state::plan::History;

/// A command of the source's log.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Write {
    Increment,
    Persist,
    Expire,
    Flush,
}

impl Write {
    pub fn command(self) -> &'static str {
        match self {
            Write::Increment => "INCR k",
            Write::Persist => "PERSIST k",
            Write::Expire => "DEL k",
            Write::Flush => "FLUSHALL",
        }
    }
}

/// The IDs of the source's logs.
pub(super) const FIRST: &str = "first";
const PROMOTED: &str = "promoted";
pub(super) const EMPTY: &str = "empty";

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct Source {
    pub history: History,
    /// An offset is a number of these writes.
    pub log: Vec<Write>,
    /// Whether this is a replica whose primary has died.
    pub is_replica: bool,
}

impl Source {
    pub fn new(id: &str) -> Self {
        let history = History { id: id.into(), ..History::default() };
        Source { history, log: Vec::new(), is_replica: false }
    }

    /// Appends a write to the log.
    pub fn write(&mut self, write: Write) {
        self.log.push(write);
        self.history.offset += 1;
    }

    /// Leaves only a replica that has the first `kept` writes.
    pub fn lose_primary(&mut self, kept: usize) {
        self.log.truncate(kept);
        (self.history.offset, self.is_replica) = (kept as u64, true);
    }

    /// Promotes a replica that has the first `kept` writes.
    pub fn fail_over(&mut self, kept: usize) {
        self.log.truncate(kept);
        let offset = kept as u64;
        self.history =
            History { id: PROMOTED.into(), offset, previous: Some((FIRST.into(), offset)) };
    }

    /// Returns the key's value, and whether it has a deadline.
    pub fn key(&self) -> Option<(u8, bool)> {
        let start = (self.history.id != EMPTY).then_some((1, true));
        self.log.iter().fold(start, |key, write| match write {
            Write::Increment => key.map(|(value, expires)| (value + 1, expires)),
            Write::Persist => key.map(|(value, _)| (value, false)),
            Write::Expire | Write::Flush => None,
        })
    }
}
