//! The state of a chain's import of another server's log.
//!
//! ```text
//! BEGIN ─▶ loading ─▶ following ─▶ finished
//!              ╲        ▲▼
//!               ─▶ interrupted       Each phase but `finished` can lead to `failed`.
//! ```
//!
//! **This is a stored format.** The row `i` of `Parts` has the first six fields of [`ImportState`]
//! in their order, in 8, 8, 8, 1, 1 bytes and the rest. If the import began at feature level 3, it
//! starts with the byte 255 and the fields of [`Guard`], in 12, 1, 1 and 1 bytes.

pub mod plan;

use crate::codec::Reader;
use crate::layout::{IMPORT_ROW, Object};

/// The key of the state's row in [`Table::Parts`](crate::Table::Parts).
pub const ROW: &[u8] = IMPORT_ROW;

/// How long an import delays expiry after its last progress, in ms.
pub const LEASE: i64 = 60_000;

/// The last word of a finished import's position.
pub const COMPLETE: &str = "complete";

/// No row of level 2 starts with this byte, because its time is not negative.
const GUARDED: u8 = 255;

/// What a chain stores of an import. The default stands for a chain without one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ImportState {
    /// All that the source has written before this time has been applied.
    pub source_time: i64,
    /// After this time the import counts as interrupted, and its keys expire as usual.
    pub lease_end: i64,
    /// The number of the source's keys and commands that were not applied.
    pub failures: u64,
    /// Whether the chain has data that is not from the source.
    pub has_other_data: bool,
    /// Whether a client's first write is refused, since the import is emptying the chains.
    pub is_locked: bool,
    /// A random word and the ID of the source's log. Then follow the offset and the selected
    /// database if the import can be resumed there, or [`COMPLETE`].
    pub position: Vec<u8>,
    /// Absent if the import began at feature level 2.
    pub guard: Option<Guard>,
}

/// The state that keeps an import apart from clients' writes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Guard {
    /// The object whose element rows list the keys that clients have written.
    pub(crate) object: Object,
    /// Whether a client has written any key. This is also noted after a failure.
    pub has_client_keys: bool,
    /// Whether the import began beside other data.
    pub is_shared: bool,
    /// Why the import cannot go on.
    pub failure: Option<Failure>,
}

/// Why an import cannot be resumed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Failure {
    /// A command of the source uses a client's key.
    Conflict = 1,
    /// The cluster's clock has expired an imported key, which the source may have renewed.
    Expired = 2,
    /// A client has flushed or swapped a database.
    Flushed = 3,
}

impl Failure {
    /// Returns the reason as a clause.
    pub fn reason(self) -> &'static str {
        match self {
            Failure::Conflict => "the source has used a key that a client of the cluster wrote",
            Failure::Expired => "an imported key has expired while the import was interrupted",
            Failure::Flushed => "a client has flushed or swapped a database of the cluster",
        }
    }
}

/// How far an import is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Phase {
    /// It applies a snapshot or a file.
    Loading,
    /// It applies a server's writes.
    Following,
    /// Its importer has given up, or has made no progress for a [`LEASE`].
    Interrupted,
    /// It cannot be resumed.
    Failed(Failure),
    /// The data belongs to the cluster's clients.
    Finished,
}

impl ImportState {
    /// Decodes the row.
    pub fn decode(row: &[u8]) -> Option<ImportState> {
        let (mut row, mut guard) = (Reader(row), None);
        if row.0.first() == Some(&GUARDED) {
            row.u8()?;
            let (object, has_client_keys, is_shared) = (row.array()?, row.bool()?, row.bool()?);
            let all =
                [None, Some(Failure::Conflict), Some(Failure::Expired), Some(Failure::Flushed)];
            let failure = *all.get(usize::from(row.u8()?))?;
            guard = Some(Guard { object, has_client_keys, is_shared, failure });
        }
        Some(ImportState {
            source_time: row.i64()?,
            lease_end: row.i64()?,
            failures: row.u64()?,
            has_other_data: row.bool()?,
            is_locked: row.bool()?,
            position: row.0.into(),
            guard,
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let guard = self.guard.map_or(Vec::new(), |it| {
            let failure = it.failure.map_or(0, |failure| failure as u8);
            let flags = [it.has_client_keys.into(), it.is_shared.into(), failure];
            [&[GUARDED][..], &it.object, &flags].concat()
        });
        let numbers =
            [self.source_time, self.lease_end, self.failures as i64].map(i64::to_be_bytes);
        let flags = [self.has_other_data, self.is_locked].map(u8::from);
        [&guard[..], numbers.as_flattened(), &flags, &self.position].concat()
    }

    /// Returns the phase at a time in ms since 1970.
    pub fn phase(&self, now: i64) -> Phase {
        match self.failure() {
            Some(failure) => Phase::Failed(failure),
            None if self.is_finished() => Phase::Finished,
            None if now > self.lease_end => Phase::Interrupted,
            None if self.is_loaded() => Phase::Following,
            None => Phase::Loading,
        }
    }

    /// Returns the position without its random word.
    pub fn place(&self) -> &str {
        let position = str::from_utf8(&self.position).unwrap_or_default();
        position.split_once(' ').map_or("", |(_, place)| place)
    }

    /// Returns the ID of the log from which the chain has imported, which is empty if it has not.
    pub fn log_id(&self) -> &str {
        self.place().split(' ').next().unwrap_or_default()
    }

    /// Returns how many bytes of the log are applied, if the position says so.
    pub fn offset(&self) -> Option<u64> {
        self.place().split(' ').nth(1)?.parse().ok()
    }

    /// Says whether the chain has applied the command that ends at this offset.
    pub fn has_applied(&self, offset: u64) -> bool {
        self.offset() >= Some(offset)
    }

    /// Says whether an unfinished import has loaded all of its snapshot.
    pub fn is_loaded(&self) -> bool {
        self.source_time > 0 || self.offset().is_some()
    }

    /// Says whether the import has ended with all of the source's data.
    pub fn is_finished(&self) -> bool {
        self.place().ends_with(COMPLETE)
    }

    /// Says whether an import has begun, and is neither finished nor abandoned.
    pub fn is_unfinished(&self) -> bool {
        !self.position.is_empty() && !self.is_finished()
    }

    /// Says whether clients have written during an unfinished import. A new one could undo that.
    pub fn has_client_writes(&self) -> bool {
        let is_written = |it: Guard| it.has_client_keys || it.failure == Some(Failure::Flushed);
        self.is_unfinished() && self.guard.is_some_and(is_written)
    }

    /// Returns why the import cannot go on, if it has failed.
    pub fn failure(&self) -> Option<Failure> {
        self.guard?.failure
    }

    /// Returns the guard while clients' keys are recorded, which is while the import can go on.
    pub(crate) fn active_guard(&self) -> Option<Guard> {
        self.guard.filter(|guard| guard.failure.is_none() && !self.is_finished())
    }
}
