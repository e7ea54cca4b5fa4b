//! The fields of the specification `copy`, and the small state in which one of its steps runs.
//!
//! That specification follows one key. So a step runs once for each key that a message names or
//! covers, and once for a key after all others, which stands for those that have no row.

use super::fields::Fields;
use super::tables::Tables;
use crate::refinement::Ranks;
use chainring_model::chain::msg::{Changes, Rows};
use chainring_model::chain::{Cursor, Key, Row, Transfer};
use chainring_spec::copy::{self as spec, Index, Node, State};
use chainring_spec::logic::Scope;

/// The replica whose call is checked.
pub(super) const NODE: Node = Node(0);
/// Its transfer before the step.
pub(super) const OWN: spec::Transfer = spec::Transfer(0);
/// Any later transfer.
pub(super) const LATER: spec::Transfer = spec::Transfer(1);

/// A place in the order of keys.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Place {
    Start,
    At(Key),
    End,
}

impl Place {
    /// Returns the place after which a page begins.
    pub fn after(key: Option<&Key>) -> Self {
        key.cloned().map_or(Place::Start, Place::At)
    }

    /// Returns the last place that a page covers.
    pub fn end_of(page: &Rows) -> Self {
        if page.last { Place::End } else { Place::after(page.rows.last().map(|(key, _)| key)) }
    }
}

/// The fields of a replica that are the same for all keys.
#[derive(Clone)]
pub(super) struct Progress {
    pub committed: u64,
    /// The place up to which the replica has pages, or `None` if it lacks none.
    pub cursor: Option<Place>,
    pub consistent_at: u64,
}

impl Progress {
    pub fn of(fields: &Fields, store: &dyn Tables) -> Self {
        let cursor = match &fields.transfer {
            Some(Transfer::Learning { place: Cursor::Emptying, .. }) => Some(Place::Start),
            Some(Transfer::Learning { place: Cursor::After(key), .. }) => {
                Some(Place::after(key.as_ref()))
            }
            _ => None,
        };
        Progress {
            committed: fields.resumes_at.unwrap_or(fields.committed),
            cursor,
            consistent_at: if fields.is_emptying() { 0 } else { store.consistent_at() },
        }
    }
}

/// What a replica stores for one key.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Held {
    pub row: Option<Row>,
    pub tombstone: Option<u64>,
}

impl Held {
    /// Reads a key of the data or of the deduplication table. A learner that is deleting its old
    /// rows counts as having none.
    pub fn of(fields: &Fields, store: &dyn Tables, key: &Key) -> Self {
        if fields.is_emptying() {
            return Held::default();
        }
        let tombstone = match key {
            Key::Data(key) => store.row(&Key::Tombstone(key.clone())),
            _ => None,
        };
        Held { row: store.row(key), tombstone: tombstone.as_ref().and_then(deleted_at) }
    }
}

/// Returns the index of the entry that wrote a row of the data.
pub(super) fn written_at(row: Option<&Row>) -> Option<u64> {
    if let Row::Data { index, .. } = row? { Some(*index) } else { None }
}

/// Returns the index in a tombstone.
pub(super) fn deleted_at(row: &Row) -> Option<u64> {
    if let Row::Tombstone { index } = row { Some(*index) } else { None }
}

/// Returns the key of the row that a tombstone is about, or else the key itself.
pub(super) fn row_key(key: &Key) -> Key {
    if let Key::Tombstone(key) = key { Key::Data(key.clone()) } else { key.clone() }
}

/// Returns the last index that a `Changes` message covers.
pub(super) fn end_of(Changes { from, changes, .. }: &Changes) -> u64 {
    from.saturating_add(changes.len() as u64).saturating_sub(1)
}

/// Returns the commit index at which a tail says that it has read its changes.
pub(super) fn read_at(changes: &Changes) -> u64 {
    let said = changes.changes.iter().flatten().filter_map(|(_, row)| match row {
        Row::Committed { index, .. } => Some(*index),
        _ => None,
    });
    said.fold(end_of(changes), u64::max)
}

/// A state of the specification for one key, with the values that its elements stand for.
pub(super) struct OneKey {
    pub state: State,
    /// Each index is raised by one, so that a row of index zero differs from a missing row.
    indexes: Ranks<u64>,
    places: Ranks<Place>,
}

fn raised(index: Option<u64>) -> u64 {
    index.map_or(0, |index| index.saturating_add(1))
}

impl OneKey {
    /// Sets a replica's fields. `indexes` and `places` are the other values that the step mentions.
    /// The replica is neither a tail nor a learner yet.
    pub fn new(
        progress: &Progress,
        (key, held): (Place, &Held),
        indexes: &[Option<u64>],
        places: &[&Place],
    ) -> Self {
        let Progress { committed, consistent_at, cursor } = progress;
        let own =
            [Some(*committed), Some(*consistent_at), written_at(held.row.as_ref()), held.tombstone];
        let indexes = Ranks::with_gaps(own.iter().chain(indexes).copied().map(raised));
        let places = places.iter().copied().chain(cursor).chain([&key]).cloned();
        let places = Ranks::new(places.chain([Place::Start, Place::End]));
        let scope = Scope::default().with::<Node>(2).with::<spec::Transfer>(2);
        let scope = scope.with::<Index>(indexes.size()).with::<spec::Key>(places.size());
        let mut state = State::new(scope);
        (state.key, state.last_key) = (places.of(&key), places.of(&Place::End));
        (state.tail[OWN], state.learner[OWN], state.learner[LATER]) = (Node(1), Node(1), Node(1));
        [
            state.committed[NODE],
            state.consistent_at[NODE],
            state.row[NODE],
            state.tombstone[NODE],
        ] = own.map(|index| indexes.of(&raised(index)));
        state.copying[NODE] = cursor.is_some();
        state.cursor[NODE] = places.of(cursor.as_ref().unwrap_or(&Place::End));
        OneKey { state, indexes, places }
    }

    /// Returns the element for an index. `None` stands for a missing row.
    pub fn index(&self, index: impl Into<Option<u64>>) -> Index {
        self.indexes.of(&raised(index.into()))
    }

    pub fn place(&self, place: &Place) -> spec::Key {
        self.places.of(place)
    }

    /// Returns the index that an element stands for.
    pub fn value(&self, index: Index) -> Option<u64> {
        self.indexes.value(index).checked_sub(1)
    }

    /// Reads the fields back.
    pub fn progress(&self) -> Progress {
        let state = &self.state;
        Progress {
            committed: self.value(state.committed[NODE]).unwrap_or(0),
            cursor: state.copying[NODE].then(|| self.places.value(state.cursor[NODE]).clone()),
            consistent_at: self.value(state.consistent_at[NODE]).unwrap_or(0),
        }
    }
}
