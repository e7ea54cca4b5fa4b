//! Runs the specification of moves for one key of one real move.
//!
//! The two logs share no clock, so the source goes only as far as the target's next page needs. A
//! read changes nothing, so the source reads each note after each of its steps.

use chainring_spec::logic::Scope;
use chainring_spec::moves::{Chain, Index, Move, State, Value};
use std::collections::VecDeque;

const SOURCE: Chain = Chain(0);
const TARGET: Chain = Chain(1);
const MOVE: Move = Move(1);

/// The most indexes of a state of the specification.
const INDEXES: usize = 250;

/// The indexes that the start of a move takes, and one change.
const SPARE: usize = 5;

/// The hash of a key's main row, or `None` if the key is absent.
type Digest = Option<u64>;

/// What has become of a move.
#[derive(Default)]
pub(super) struct Course {
    pub is_opened: bool,
    pub is_sealed: bool,
    pub is_taken: bool,
    pub is_finished: bool,
    pub is_cancelled: bool,
    pub is_discarded: bool,
    pub is_reclaimed: bool,
}

impl Course {
    /// Returns whether each known step of one chain comes with the other's steps that it needs.
    /// Either trace may end early, so that is certain only after the source's last note. A
    /// chain that has left the move lacks no later step.
    pub fn can_be_checked(&self) -> bool {
        let lacks_taking = self.is_finished && !self.is_taken && !self.is_discarded;
        let lacks_cancelling = self.is_discarded && !self.is_cancelled && !self.is_finished;
        let lacks_opening = self.is_sealed && !self.is_opened;
        let has_all_notes = self.is_sealed || self.is_cancelled;
        has_all_notes && !(lacks_opening || lacks_taking || lacks_cancelling) && !self.is_reclaimed
    }
}

/// What a move's two chains have done to one key.
#[derive(Default)]
pub(super) struct History {
    /// The source's row before the first note that names it.
    pub first: Digest,
    /// The source's entries that concern the key, from that note to the seal.
    changes: Vec<Change>,
    pub is_written_while_sealed: bool,
    /// The target's row when it opens the move.
    pub left_over: Digest,
    /// The target's writes during the move.
    pub applied: Vec<Applied>,
    /// The writes of the chain that is left without the key.
    pub erased: Vec<Digest>,
}

/// An entry of the source.
pub(super) struct Change {
    /// The row, if the entry writes it.
    pub value: Option<Digest>,
    /// The number of the entry's note that names the key.
    pub note: Option<u64>,
}

/// An entry of the target that writes the row.
pub(super) struct Applied {
    pub value: Digest,
    /// The first note that was not applied in full before the entry.
    pub from: u64,
    /// The same after the entry, if that applies a page.
    pub to: Option<u64>,
}

/// Why a key's run ends early.
pub(super) enum Stop {
    /// It breaks the rule of this name.
    Breaks(&'static str),
    /// It needs more than [`INDEXES`].
    TooLong,
}

impl From<&'static str> for Stop {
    fn from(rule: &'static str) -> Self {
        Stop::Breaks(rule)
    }
}

impl History {
    pub fn add(&mut self, change: Change) {
        match change {
            Change { value: Some(value), note: None } if self.changes.is_empty() => {
                self.first = value;
            }
            change => self.changes.push(change),
        }
    }
}

/// Takes the specification's steps for a key, and checks its claims at the end.
pub(super) fn check(course: &Course, history: &History) -> Result<(), Stop> {
    let mut run = Run::start(history.first, &history.changes)?;
    if course.is_opened {
        run.spec.value[TARGET] = run.value(history.left_over);
        run.spec.open(TARGET, MOVE)?;
    }
    let mut copy = None;
    for Applied { value, from, to } in &history.applied {
        let to = to.ok_or("owner writes")?;
        let first_note = history.changes.first().and_then(|change| change.note);
        first_note.filter(|note| *note <= to).ok_or("page of this move")?;
        run.apply_notes_before(*from, copy)?;
        copy = *value;
        run.apply_notes_before(to, copy)?;
    }
    if course.is_taken {
        run.apply_notes_before(u64::MAX, copy)?;
    }
    while run.change_source()? {}
    run.end(course, history, copy)
}

struct Run<'a> {
    spec: State,
    /// The source's entries that are still to come.
    changes: &'a [Change],
    /// The row that each `Value` stands for.
    values: Vec<Digest>,
    /// The number of the note of each index that the target has not applied.
    notes: VecDeque<u64>,
    /// The number of indexes that `spec` has.
    indexes: usize,
}

impl<'a> Run<'a> {
    /// Begins a move of a key with this row.
    fn start(row: Digest, changes: &'a [Change]) -> Result<Self, Stop> {
        let indexes = INDEXES.min(changes.len() + 2 * SPARE);
        let scope = Scope::default().with::<Chain>(2).with::<Move>(2);
        let mut spec = State::new(scope.with::<Index>(indexes as u8).with::<Value>(indexes as u8));
        spec.is_target[(Move::ZERO, SOURCE)] = true;
        spec.is_source[(MOVE, SOURCE)] = true;
        spec.is_target[(MOVE, TARGET)] = true;
        spec.covers[MOVE] = true;
        let mut run = Run { spec, changes, values: vec![None], notes: VecDeque::new(), indexes };
        run.write(row, 0)?;
        run.spec.begin(SOURCE, MOVE)?;
        Ok(run)
    }

    /// Frees the indexes of a key whose target has caught up, by a new move that gets there at
    /// once.
    fn start_again(&mut self) -> Result<(), Stop> {
        let row = self.values[usize::from(self.spec.value[SOURCE].0)];
        *self = Run::start(row, self.changes)?;
        self.spec.open(TARGET, MOVE)?;
        self.walk(0)?;
        (0..2).try_for_each(|_| self.apply_next(row))
    }

    fn value(&mut self, row: Digest) -> Value {
        if !self.values.contains(&row) {
            self.values.push(row);
        }
        Value(self.values.iter().take_while(|known| **known != row).count() as u8)
    }

    fn next_index(&mut self, note: u64) -> Index {
        self.notes.push_back(note);
        Index(self.spec.end[SOURCE].0 + 1)
    }

    fn write(&mut self, row: Digest, note: u64) -> Result<(), Stop> {
        let index = self.next_index(note);
        let value = self.value(row);
        Ok(self.spec.write(SOURCE, index, value)?)
    }

    fn walk(&mut self, note: u64) -> Result<(), Stop> {
        let index = self.next_index(note);
        self.spec.walk(SOURCE, index)?;
        self.read_pages()
    }

    fn read_pages(&mut self) -> Result<(), Stop> {
        let mut unapplied = (self.spec.position[TARGET].0 + 1..=self.spec.end[SOURCE].0).map(Index);
        Ok(unapplied.try_for_each(|index| self.spec.read_page(SOURCE, index))?)
    }

    /// Takes the source's next entry, or returns `false` if there is none.
    fn change_source(&mut self) -> Result<bool, Stop> {
        let Some((Change { value, note }, later)) = self.changes.split_first() else {
            return Ok(false);
        };
        if usize::from(self.spec.end[SOURCE].0) + SPARE > self.indexes {
            return Err(Stop::TooLong);
        }
        self.changes = later;
        let note = note.ok_or("writes are noted")?;
        let was_walked = self.spec.walked[SOURCE];
        if !was_walked {
            self.walk(note)?;
        }
        if was_walked || value.is_some() {
            let same = self.values[usize::from(self.spec.value[SOURCE].0)];
            self.write(value.unwrap_or(same), note)?;
            self.read_pages()?;
        }
        Ok(true)
    }

    /// Applies each index whose note has a lower number, with the row that the real target has.
    fn apply_notes_before(&mut self, end: u64, copy: Digest) -> Result<(), Stop> {
        loop {
            let is_next_before = |it: &Change| it.note.is_none_or(|note| note < end);
            if self.spec.walked[SOURCE] && self.notes.front().is_some_and(|note| *note < end) {
                self.apply_next(copy)?;
            } else if self.changes.first().is_some_and(is_next_before) {
                self.change_source()?;
            } else {
                return Ok(());
            }
            let has_caught_up =
                self.notes.is_empty() && self.spec.value[TARGET] == self.spec.value[SOURCE];
            if has_caught_up && usize::from(self.spec.end[SOURCE].0) > INDEXES / 4 {
                self.start_again()?;
            }
        }
    }

    /// Applies the next index. Its page may have been read after later entries of the source.
    fn apply_next(&mut self, copy: Digest) -> Result<(), Stop> {
        let index = Index(self.spec.position[TARGET].0 + 1);
        let names = self.spec.noted[(SOURCE, index)];
        let value = self.value(copy);
        while names && !self.spec.page[(MOVE, index, value)] && self.change_source()? {}
        self.notes.pop_front();
        Ok(self.spec.apply(TARGET, index, names, value)?)
    }

    /// Ends the move as the real one has ended. `copy` is the row that the real target has.
    fn end(mut self, course: &Course, history: &History, copy: Digest) -> Result<(), Stop> {
        if course.is_sealed {
            if !self.spec.walked[SOURCE] {
                self.walk(0)?;
            }
            self.spec.seal(SOURCE)?;
        }
        if history.is_written_while_sealed {
            self.write(None, 0)?;
        }
        if course.is_taken {
            while !self.notes.is_empty() {
                self.apply_next(copy)?;
            }
            self.spec.take(TARGET, self.spec.end[SOURCE])?;
            self.spec.value[TARGET] = self.value(copy);
        }
        course.is_finished.then(|| self.spec.finish(SOURCE)).transpose()?;
        course.is_cancelled.then(|| self.spec.cancel(SOURCE)).transpose()?;
        course.is_discarded.then(|| self.spec.discard(TARGET)).transpose()?;
        let left = if course.is_sealed { SOURCE } else { TARGET };
        for row in &history.erased {
            row.is_none().then_some(()).ok_or("owner writes")?;
            self.spec.erase(left)?;
        }
        let is_current = [SOURCE, TARGET].iter().all(|it| self.spec.nothing_lost_or_stale(*it));
        Ok(is_current.then_some(()).ok_or("nothing lost or stale")?)
    }
}
