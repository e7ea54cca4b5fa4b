//! Models the backlog of one member, whose entries have any size and whose replica may skip some.
//!
//! In each state, a reader may ask for a page of any size at any place.

use crate::components::System;
use chainring_model::front::backlog::{Backlog, Place};
use chainring_model::front::delivery::Member;
use stateright::{Model, Property};

const ENTRIES: usize = 4;

/// The memory that the backlog keeps. It is that of two entries of one byte.
const KEPT: usize = 130;

const EXACT: &str = "a page has exactly the stream's next bytes";
const SERVED: &str = "a backlog has its newest entries, and no more";

pub(super) fn system() -> System {
    System::new(
        "reader-backlog",
        "1 member and 4 entries of 0, 1 or 3 bytes, of which it keeps 2; any are skipped",
        |fault: Option<()>| Setup { polls: fault.is_none() },
        &[("a backlog does not look for skipped entries", (), SERVED)],
    )
}

struct Setup {
    polls: bool,
}

#[derive(Clone, Debug, Default, Hash)]
struct State {
    backlog: Backlog<KEPT>,
    /// The size of each committed entry, or `None` if the replica has skipped it.
    entries: Vec<Option<usize>>,
    /// The number of entries that the backlog should know of, and of those at the last poll.
    known: usize,
    polled: usize,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Commit { bytes: usize },
    Skip,
    Poll,
}

fn bytes(index: usize, size: usize) -> Vec<u8> {
    (0..size).map(|offset| (index * 10 + offset) as u8).collect()
}

impl State {
    /// Returns the last entry that the backlog cannot have: one that was skipped, or that has two
    /// others with bytes after it.
    fn floor(&self) -> usize {
        let entries = &self.entries[..self.known];
        let with_bytes = (0..self.known).rev().filter(|at| entries[*at] > Some(0));
        let dropped = with_bytes.into_iter().nth(2);
        entries.iter().rposition(Option::is_none).max(dropped).map_or(0, |at| at + 1)
    }

    /// Returns the known bytes after an entry, each with the place before it.
    fn stream(&self, after: usize) -> Vec<(Place, u8)> {
        let mut stream = Vec::new();
        for (at, entry) in self.entries[..self.known].iter().enumerate().skip(after) {
            let places = (0..).map(|offset| Place { index: at as u64, offset });
            stream.extend(places.zip(bytes(at + 1, entry.unwrap_or(0))));
        }
        stream
    }

    /// Returns whether pages of `limit` bytes lead from an entry to the end of the stream.
    fn reads_exactly(&self, after: usize, limit: usize) -> bool {
        let (stream, mut place) = (self.stream(after), Place::after(after as u64));
        for start in (0..=stream.len()).step_by(limit) {
            let Some(page) = self.backlog.read(place, limit) else { return false };
            let (wanted, rest) = stream[start..].split_at(limit.min(stream.len() - start));
            place = page.next;
            // A place claims all entries up to its index.
            let is_right = match rest.first() {
                Some((next, _)) => place.index <= next.index,
                None => place == Place::after(self.known.max(after) as u64),
            };
            if !is_right || !page.bytes.iter().eq(wanted.iter().map(|(_, byte)| byte)) {
                return false;
            }
        }
        true
    }
}

impl Model for Setup {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.push(Action::Poll);
        if state.entries.len() < ENTRIES {
            actions.extend([0, 1, 3].map(|bytes| Action::Commit { bytes }));
            actions.push(Action::Skip);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        match action {
            Action::Commit { bytes: size } => {
                state.entries.push(Some(size));
                state.known = state.entries.len();
                state.backlog.push(state.known as u64, bytes(state.known, size));
            }
            Action::Skip => state.entries.push(None),
            Action::Poll => {
                let committed = state.entries.len() as u64;
                let member = Member { committed, received: committed + 1, has_lease: true };
                state.backlog.poll(self.polls.then_some(member));
                // The first poll that sees a commit may come before the commit's notice.
                (state.known, state.polled) = (state.known.max(state.polled), state.entries.len());
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(EXACT, |_, it| {
                let last = it.stream(it.floor()).last().map(|(place, _)| place.index + 1);
                let reads = |after| [1, 2, 4].iter().all(|limit| it.reads_exactly(after, *limit));
                (it.floor()..=ENTRIES).all(reads)
                    && it.backlog.end() == last.unwrap_or(it.floor() as u64)
            }),
            always(SERVED, |_, it| {
                let has = |after: usize| it.backlog.read(Place::after(after as u64), 1).is_some();
                (0..=ENTRIES).all(|after| has(after) == (after >= it.floor()))
            }),
            sometimes("an entry is dropped", |_, it| it.floor() > 0 && !it.entries.contains(&None)),
        ]
    }
}
