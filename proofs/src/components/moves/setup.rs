//! What a model of moves contains: its keys, its moves, its clients' commands and its faults.

use super::chain::Run;
use chainring_commands::internal::MoveLimits;
use chainring_commands::move_state::{Mode, Outcome};
use chainring_commands::shard_map::{SLOTS, Selection};
use std::fmt::{self, Display, Formatter};

/// The key of the models that have only one.
pub(super) const KEY: &str = "k";

/// A rule that a mutant lacks.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rule {
    NotesWrites,
    NotesSweeps,
    SealEndsOwnership,
    AppliesInOrder,
    SealIsFinal,
    Erases,
    KeepsTime,
    NotesDiffer,
}

/// Something that may happen once in a run, at any time.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(super) enum Event {
    /// An operator cancels the move.
    Cancel,
    /// A chain gets a new head. The last step of its old mover may then arrive again and again.
    /// Unless the model is refined, that mover may also go on.
    Replace,
    /// The clocks pass all deadlines below [`LATER`].
    Tick,
    /// A client watches the first key.
    Watch,
    /// The memory of chain 1 becomes full.
    Fill,
    /// An import begins in this chain.
    Import(usize),
    /// An operator removes the last chain, if that has no keys.
    Close,
    /// This chain's rows are copied. A forced recovery may later go back to that copy.
    Copy(usize),
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Event::Cancel => f.write_str("an operator cancels the move"),
            Event::Replace => f.write_str("a chain gets a new head"),
            Event::Tick => write!(f, "{LATER} ms pass"),
            Event::Watch => f.write_str("a client watches the key"),
            Event::Fill => f.write_str("chain 1 becomes full"),
            Event::Import(chain) => write!(f, "an import begins in chain {chain}"),
            Event::Close => f.write_str("an operator removes the last chain"),
            Event::Copy(chain) => write!(f, "the rows of chain {chain} are copied"),
        }
    }
}

/// The time in milliseconds after [`Event::Tick`]. It is 0 before.
pub(super) const LATER: i64 = 100;

/// The bounds of a model, and the rule that a mutant lacks.
#[derive(Clone, Copy)]
pub(super) struct Setup {
    pub chains: usize,
    /// A run has one of these cases, and one of these limits.
    pub cases: &'static [Case],
    pub limits: &'static [MoveLimits],
    pub events: &'static [Event],
    /// Whether a mover asks its own chain and the others at different times, and may get no answer.
    pub asks_apart: bool,
    /// Whether chains sweep, at any time and any number of times.
    pub sweeps: bool,
    /// Whether each step is mapped to the specification, which has one key with a short string.
    pub is_refined: bool,
    /// The ways in which some run's move has to end.
    pub outcomes: &'static [Outcome],
    pub lacks: Option<Rule>,
}

impl Setup {
    pub const SMALLEST: Setup = Setup {
        chains: 2,
        cases: &[],
        limits: &[MoveLimits::NODE],
        events: &[],
        asks_apart: false,
        sweeps: false,
        is_refined: false,
        outcomes: &[Outcome::Moved],
        lacks: None,
    };
}

/// The keys of a run, and what clients and operators do with them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    /// The commands that have filled chain 0 at feature level 1, and the later ones.
    pub old: &'static [&'static str],
    pub first: &'static [&'static str],
    /// The reads that are compared with a plain store in each state. Each has one owner.
    pub reads: &'static [&'static str],
    /// The operator's moves, in their order.
    pub moves: &'static [Move],
    /// What clients may send, and how many runs they send at most.
    pub runs: &'static [Run],
    pub sends: u8,
    /// Further runs, which use both keys that move and keys that stay.
    pub splitting: &'static [Run],
    /// By how many milliseconds the clock of chain 0 is ahead of the others.
    pub skew: i64,
}

impl Case {
    pub const EMPTY: Case = Case {
        old: &[],
        first: &[],
        reads: &[],
        moves: &[Move::OF_K],
        runs: &[],
        sends: 1,
        splitting: &[],
        skew: 0,
    };
}

/// What an operator asks for. The source is the owner of the first selected name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Move {
    pub db: Option<u8>,
    pub prefix: &'static str,
    pub slots: (u16, u16),
    /// How many chains after the source the target is, in a circle.
    pub distance: u32,
    pub mode: Mode,
    pub watch_ms: u32,
}

impl Move {
    /// The move of the keys that start with `k` to the next chain.
    pub const OF_K: Move = Move {
        db: None,
        prefix: "k",
        slots: (0, SLOTS - 1),
        distance: 1,
        mode: Mode::Move,
        watch_ms: 0,
    };

    pub fn keys(&self) -> Selection {
        Selection { db: self.db, prefix: self.prefix.into(), slots: self.slots }
    }
}

/// Limits with which a page has one row, while a note has many items. A source has no patience
/// here, so that several pages follow the seal.
pub(super) const SMALL_PAGES: MoveLimits =
    MoveLimits { page_bytes: 1, patience_ms: 0, ..MoveLimits::NODE };

/// The same, but at most two pages follow the seal. The movers then take their move to be outrun,
/// and ask for the seal after each page.
pub(super) const OUTRUN: MoveLimits = MoveLimits { late_pages: 2, ..SMALL_PAGES };

/// Limits with which each step takes one key, one note or one row, and the walk waits for them.
pub(super) const SMALLEST: MoveLimits = MoveLimits {
    walk_work: 1,
    trim_work: 1,
    note_bytes: 1,
    pause_bytes: 0,
    page_work: 1,
    ..MoveLimits::NODE
};

/// Limits with which a page has many notes of one item each.
pub(super) const SMALL_NOTES: MoveLimits =
    MoveLimits { walk_work: 1, trim_work: 1, note_bytes: 1, ..MoveLimits::NODE };

/// Limits with which a third note ends the move.
pub(super) const SHORT_BACKLOG: MoveLimits = MoveLimits { backlog_bytes: 150, ..MoveLimits::NODE };
