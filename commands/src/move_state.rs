//! What a chain stores about the keys that it owns, and about a move of keys.
//!
//! ```text
//! source:  Idle ─Begin─▶ Sending ─Seal─▶ Sealed ─Finish─▶ Erasing ─▶ Idle
//!                           └─────────Cancel──────────────▲
//! target:  Idle ─Open─▶ Receiving ─Apply of the last page─▶ Idle
//!                           └─Discard─▶ Erasing ─▶ Idle
//! ```
//!
//! **This is a stored format**, in bincode's standard configuration. In `Parts`, the row `m` is the
//! [`Ownership`], `M` the [`Progress`], and `o` the [`Orders`]. Chains are numbered from 0.

pub mod step;

use crate::codec::{from_bincode, to_bincode};
use crate::layout::OWNERSHIP_ROW;
use crate::limits::DATABASES;
use crate::shard_map::{Base, Selection, ShardMap};
use serde::{Deserialize, Serialize};

/// The key of the row of the [`Ownership`] in [`Table::Parts`](crate::Table::Parts).
pub const ROW: &[u8] = OWNERSHIP_ROW;

/// What the sender of a run believes about the placement of keys.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Route {
    /// The number of the map by which it has chosen the chain.
    pub number: u32,
    /// That chain.
    pub chain: u32,
    /// The cluster's first placement, which holds for a chain without a stored [`Ownership`].
    pub base: Base,
}

/// The keys that a chain owns. Each run reads this row, so it changes only a few times in a move.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Ownership {
    /// This chain.
    pub chain: u32,
    /// It is right about this chain's keys. About others it may be out of date.
    pub map: ShardMap,
    /// The highest number of a move that the chain has taken part in, or has refused.
    pub last: u32,
    /// Its part in that move.
    pub role: Role,
}

/// A chain's part in a move.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Role {
    /// It has none, and stores only its own keys.
    Idle,
    /// It still owns the keys, and notes their changes.
    Sending(Plan),
    /// It has given the keys up, and keeps them until the target has taken them. Also holds the
    /// map before the move.
    Sealed(Plan, ShardMap),
    /// It stores copies of the keys, which no client sees.
    Receiving(Plan),
    /// It deletes its notes, and those keys of the selection that it does not own.
    Erasing(Option<Selection>),
    /// It has no keys and takes none, so it can be removed from the cluster.
    Closed,
}

/// One move.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Plan {
    /// The number of the map that all chains had when the move was ordered.
    pub follows: u32,
    /// The chain that has the keys.
    pub source: u32,
    /// The chain that gets them.
    pub target: u32,
    /// Which of the source's keys move.
    pub keys: Selection,
    /// The map once they have moved. Its number is that of the move.
    pub after: ShardMap,
    /// How it treats commands that it would split.
    pub mode: Mode,
    /// For how many milliseconds the source at least looks for such commands.
    pub watch_ms: u32,
}

/// How a move treats commands whose keys would end up in two chains.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Mode {
    /// It counts them, and moves nothing.
    Check,
    /// It is cancelled if there are any.
    Move,
    /// It ignores them.
    Force,
}

/// The numbers of keys and of keys with a deadline, for each database.
pub type Counts = [[u64; 2]; DATABASES as usize];

/// How far a chain is in its last move.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Progress {
    /// When the source began, in ms since 1970.
    pub began: Option<i64>,
    /// The source's walk over the moving keys, or the walk that erases.
    pub walk: Walk,
    /// The number of keys that the source's walk has found.
    pub found: u64,
    /// The number of the first note that is not deleted.
    pub first_note: u64,
    /// The end of the notes.
    pub end: NotesEnd,
    /// The size of the stored notes.
    pub note_bytes: u64,
    /// Up to where the target has applied the notes.
    pub position: Position,
    /// The size of the pages that it has applied.
    pub copied_bytes: u64,
    /// The keys that the chain stores and does not own. After a target has taken them, their count
    /// stays here for the source.
    pub foreign: Counts,
    /// How many commands the move would have split.
    pub splits: u64,
    /// The first few, each with another name.
    pub examples: Vec<Split>,
    /// How the move has ended, at its source.
    pub outcome: Option<Outcome>,
}

/// A place in the keys of a selection, in the order of databases and names.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Walk {
    pub(crate) db: u8,
    /// The position in the listing of that database.
    pub(crate) after: Option<Vec<u8>>,
}

/// The number of the next note, and a hash of the notes before it. The hash tells a target if the
/// source has lost notes by a forced recovery, and has written others with the same numbers.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct NotesEnd {
    /// The number.
    pub next: u64,
    pub(crate) hash: u64,
}

/// A place in the source's notes.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Position {
    /// The first note that is not applied in full.
    pub note: u64,
    /// The first such item of that note.
    pub(crate) item: u32,
    /// If that item is a whole key, its last row that is applied.
    pub(crate) row: Option<Vec<u8>>,
    /// Where the notes ended when the last page was read.
    pub(crate) seen: NotesEnd,
}

/// A command, script or transaction that a move would split.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Split {
    /// Its name.
    pub command: String,
    /// A key that it uses and that stays, or why it needs the source.
    pub stays: String,
    /// The same for the keys that move.
    pub moves: String,
}

/// How a move has ended.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Outcome {
    /// The target has the keys. After any other outcome the source has them.
    Moved,
    /// It was a [`Mode::Check`], and its time is up.
    Checked,
    /// An operator has cancelled it.
    Cancelled,
    /// It would have split commands.
    Split,
    /// Clients wrote faster than it copied, and its notes reached their limit.
    Backlog,
    /// The target's disk or memory is full.
    NoSpace,
    /// One of the chains was busy with an import, was closed, or has lost data.
    Refused,
}

/// The moves that operators have ordered. Chain 0 stores this, so that one runs at a time.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Orders {
    /// The number of the last.
    pub last: u32,
    /// That move, until it has ended.
    pub open: Option<Plan>,
}

/// What a chain reports after each step.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Status {
    /// Its keys and its role.
    pub ownership: Ownership,
    /// How far it is.
    pub progress: Progress,
    /// The orders, if it is chain 0.
    pub orders: Orders,
    /// The number of keys that it owns.
    pub keys: u64,
    /// Whether it has an unfinished import.
    pub is_importing: bool,
    /// Whether it refuses to add data. Only a step that writes can tell.
    pub is_full: bool,
}

/// Which keys the chains have, as one node sees it. This is the reply to `CHAINRING CHAINS`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ChainsStatus {
    /// The number of chains that the cluster had when the node started.
    pub gateways: u32,
    /// How many of those it still has.
    pub reached: u32,
    /// Whether cluster mode is in effect at the node.
    pub is_cluster_mode: bool,
    /// Whether the feature level allows moves. Otherwise no chain is asked.
    pub can_move: bool,
    /// The status of each chain that has answered.
    pub chains: Vec<Option<Status>>,
    /// The newest map.
    pub map: ShardMap,
}

impl Ownership {
    /// Returns what a chain owns before its first move.
    pub(crate) fn first(Route { chain, base, .. }: Route) -> Ownership {
        Ownership { chain, map: ShardMap::new(base), last: 0, role: Role::Idle }
    }

    /// Decodes the row.
    pub fn decode(row: &[u8]) -> Option<Ownership> {
        from_bincode(row).filter(|it: &Ownership| it.map.is_valid())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        to_bincode(self)
    }

    /// Says whether the chain executes commands on a key.
    #[inline]
    pub fn owns(&self, db: u8, key: &[u8]) -> bool {
        self.map.place(db, key) == self.chain
    }

    /// Returns the move that the chain is sending, has sealed or is receiving.
    pub fn plan(&self) -> Option<&Plan> {
        match &self.role {
            Role::Sending(plan) | Role::Sealed(plan, _) | Role::Receiving(plan) => Some(plan),
            Role::Idle | Role::Erasing(_) | Role::Closed => None,
        }
    }

    /// Says whether the chain is in the move with this number.
    pub fn is_in(&self, number: u32) -> bool {
        self.plan().is_some_and(|plan| plan.number() == number)
    }

    /// Says whether the chain has left or refused this move, and so will never be in it again.
    pub fn has_left(&self, number: u32) -> bool {
        self.last >= number && !self.is_in(number)
    }
}

impl Plan {
    /// Returns the number of the move.
    pub fn number(&self) -> u32 {
        self.after.number
    }

    /// Says whether keys are copied.
    pub fn copies(&self) -> bool {
        self.mode != Mode::Check
    }
}

impl Walk {
    /// Starts before the first selected key.
    pub(crate) fn over(keys: &Selection) -> Walk {
        Walk { db: keys.db.unwrap_or(0), after: None }
    }

    /// Says whether it has passed all keys.
    pub fn is_done(&self) -> bool {
        self.db >= DATABASES
    }
}

impl Progress {
    /// Returns the number of keys that the chain stores for a move, and does not own.
    pub fn foreign_keys(&self) -> u64 {
        self.foreign.iter().map(|[keys, _]| keys).sum()
    }
}
