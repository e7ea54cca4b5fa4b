//! What passes between a running script and its entry.

use crate::codec::{Reader, put_bytes};
use crate::reply::Reply;
use mlua::{Function, Value};
use std::collections::{BTreeMap, VecDeque};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The most words of a request that need no allocation.
const FEW_WORDS: usize = 24;

/// What a script asks of the entry that runs it. One value serves for all requests of a script.
#[derive(Default)]
pub(super) struct Request {
    pub action: Action,
    /// The words, of which there is at least one, each after its length.
    bytes: Vec<u8>,
    count: usize,
}

impl Request {
    pub fn begin(&mut self, action: Action) {
        (self.action, self.count) = (action, 0);
        self.bytes.clear();
        self.bytes.reserve(512);
    }

    #[inline]
    pub fn push(&mut self, word: &[u8]) {
        put_bytes(&mut self.bytes, word);
        self.count += 1;
    }

    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    pub fn with_words<T>(&self, take: impl FnOnce(&[&[u8]]) -> T) -> T {
        let mut reader = Reader(&self.bytes);
        let words = (0..self.count).map(|_| reader.bytes().unwrap_or_default());
        if self.count > FEW_WORDS {
            return take(&words.collect::<Vec<_>>());
        }
        let mut few = [&[][..]; FEW_WORDS];
        few.iter_mut().zip(words).for_each(|(place, word)| *place = word);
        take(&few[..self.count])
    }

    pub fn digest(&self) -> u64 {
        let seed = if let Action::Call { resp3 } = self.action { resp3.into() } else { 2 };
        xxh3_64_with_seed(&self.bytes, seed)
    }
}

/// The entry's answer to a request.
pub(super) struct Served {
    pub reply: Reply,
    /// The steps that the script has earned.
    pub earned: usize,
    /// The reply and the memory that it may have at least, given the stored values read so far.
    pub reply_bytes: usize,
    pub memory: usize,
}

/// The requests of a script's first attempt by their digests, with the answers.
#[derive(Default)]
pub(super) struct Journal {
    pub requests: VecDeque<(u64, Served)>,
    /// Whether the second attempt runs, which takes the answers out.
    pub is_closed: bool,
}

#[derive(Clone, Copy, Default)]
pub(super) enum Action {
    Call {
        resp3: bool,
    },
    /// The reply is a boolean, or nil for an unknown command.
    #[default]
    CheckRights,
}

/// The running script's connection to its entry.
#[derive(Default)]
pub(super) struct Session {
    pub request: Request,
    pub journal: Journal,
    /// Follows `redis.setresp`.
    pub resp3: bool,
    /// The error that the script did not catch.
    pub failure: Option<Failure>,
    /// While a library is loaded: its functions so far.
    pub registered: Option<Functions>,
}

/// The functions of a library, by their names in lower case.
pub(super) type Functions = BTreeMap<Vec<u8>, Registered>;

/// The arguments of `redis.register_function`.
pub(super) struct Registered {
    pub name: Vec<u8>,
    pub callback: Function,
    pub description: Option<Vec<u8>>,
    pub flags: u8,
}

/// An error that a script did not catch.
pub(super) struct Failure {
    pub error: Value,
    pub line: Option<usize>,
}
