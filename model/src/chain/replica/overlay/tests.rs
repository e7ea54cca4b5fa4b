//! Compares the rows that the state machine sees with a plain map, in seeded random cases.

use super::*;
use crate::chain::Entry;
use crate::chain::replica::tests::*;
use crate::kv::{Effects, Op};
use std::collections::BTreeMap;
use std::ops::RangeBounds;

type Map = BTreeMap<kv::Key, (u64, Value)>;

const TABLES: [Table; 3] = [Table::Plain, Table::Keys, Table::Parts];

struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        (self.0 >> 33) as usize % bound
    }

    /// Returns random bytes: either a few, or about `long` of them.
    fn bytes(&mut self, long: usize) -> Vec<u8> {
        match self.below(4) {
            0 => vec![[b'b', u8::MAX][self.below(2)]; long - self.below(4)],
            _ => (0..self.below(3)).map(|_| b"abc"[self.below(3)]).collect(),
        }
    }

    fn key(&mut self) -> kv::Key {
        let table = TABLES[self.below(3)];
        kv::Key::of(table, self.bytes(MAX_KEY_BYTES - usize::from(table != Table::Plain)).into())
    }

    fn bound(&mut self) -> Bound<Vec<u8>> {
        let bytes = self.bytes(MAX_KEY_BYTES + 2);
        [Included(bytes.clone()), Excluded(bytes), Unbounded][self.below(3)].clone()
    }
}

/// A replica's state, and the rows expected without and with its uncommitted entries applied.
struct Case {
    state: State<Ours>,
    committed: Map,
    overlaid: Map,
    written: Vec<kv::Key>,
}

impl Case {
    fn of(committed: Map, entries: Vec<BTreeMap<kv::Key, Option<Value>>>) -> Self {
        let rows = committed.clone().into_iter();
        let rows = rows.map(|(key, (index, value))| (Key::Data(key), Row::Data { index, value }));
        let mut state = started(replica(), 0, view(5, &[0, 1], None), rows).knows().clone();
        state.keys = 9;
        let (mut overlaid, mut written) = (committed.clone(), Vec::new());
        for (index, writes) in (10..).zip(entries) {
            for (key, value) in writes.clone() {
                overlaid.remove(&key);
                overlaid.extend(value.map(|value| (key.clone(), (index, value))));
                written.push(key);
            }
            let op = Op::of_effects(Effects::new(writes.into_iter().collect(), index, Vec::new()));
            state.window.push(index, Entry { id: op_id(index), key: "".into(), op });
        }
        Case { state, committed, overlaid, written }
    }

    fn draw(dice: &mut Dice) -> Self {
        let committed = (0..dice.below(30)).map(|_| (dice.key(), (1, "old".into()))).collect();
        let entries = (0..dice.below(4)).map(|entry| {
            let value = Value::from(&entry.to_string()[..]);
            let writes = 0..dice.below(8);
            writes.map(|_| (dice.key(), (dice.below(2) == 0).then(|| value.clone()))).collect()
        });
        Case::of(committed, entries.collect())
    }

    fn rows(&self) -> Overlaid<'_, Ours> {
        Overlaid { state: &self.state, window: &self.state.window }
    }
}

fn is_within((table, from, to): Range<'_>, key: &kv::Key) -> bool {
    key.table() == table && RangeBounds::<[u8]>::contains(&(from, to), &key[..])
}

fn scanned(map: &Map, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
    let rows = map.iter().filter(|(key, _)| is_within(range, key));
    let mut rows: Vec<_> = rows.map(|(key, row)| (key.clone(), row.0, row.1.clone())).collect();
    if order == Order::Descending {
        rows.reverse();
    }
    rows.truncate(limit);
    rows
}

/// Rows that have only the required methods.
struct Owning<'a>(&'a dyn Rows);

impl Rows for Owning<'_> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        self.0.get(key)
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        self.0.scan(range, order, limit)
    }

    fn keys(&self) -> u64 {
        self.0.keys()
    }
}

#[test]
fn a_lent_row_is_the_returned_one_and_as_dirty() {
    for seed in 0..60 {
        let dice = &mut Dice(seed);
        let case = Case::draw(dice);
        for key in (0..20).map(|_| dice.key()) {
            let lent = |rows: &dyn Rows| {
                let mut row = None;
                rows.get_with(key.table(), &key, &mut |index, it| row = Some((index, it.into())));
                row
            };
            assert_eq!(lent(&case.rows()).as_ref(), case.overlaid.get(&key));
            let read = Committed::of(&case.state);
            for rows in [&read as &dyn Rows, &case.state, &Owning(&case.state)] {
                assert_eq!(lent(rows).as_ref(), case.committed.get(&key));
            }
            assert_eq!((read.is_dirty.get(), read.read.get()), (case.written.contains(&key), 1));
        }
    }
}

#[test]
fn a_row_is_the_newest_one_and_a_read_of_it_is_dirty_exactly_if_the_window_writes_it() {
    for seed in 0..60 {
        let dice = &mut Dice(seed);
        let case = Case::draw(dice);
        for key in (0..20).map(|_| dice.key()) {
            assert_eq!(case.rows().get(&key).as_ref(), case.overlaid.get(&key), "{seed} {key:?}");
            let read = Committed::of(&case.state);
            assert_eq!(read.get(&key).as_ref(), case.committed.get(&key), "{seed} {key:?}");
            assert_eq!((read.is_dirty.get(), read.read.get()), (case.written.contains(&key), 1));
            read.get(&"never written".into());
            assert_eq!((read.is_dirty.get(), read.read.get()), (case.written.contains(&key), 2));
        }
        let read = Committed::of(&case.state);
        assert_eq!((read.keys(), read.is_dirty.get()), (9, !case.written.is_empty()));
        assert_eq!(case.rows().keys(), case.state.window.last().unwrap_or(9));
        assert_eq!(Rows::keys(&case.state), 9);
    }
}

#[test]
fn a_range_is_that_of_a_map_and_is_dirty_exactly_if_the_window_writes_where_it_has_looked() {
    let (mut clean, mut dirty) = (0, 0);
    for seed in 0..150 {
        let dice = &mut Dice(seed);
        let case = Case::draw(dice);
        for _ in 0..30 {
            let (from, to) = (dice.bound(), dice.bound());
            let (from, to) = (from.as_ref().map(Vec::as_slice), to.as_ref().map(Vec::as_slice));
            let range = (TABLES[dice.below(3)], from, to);
            let order = [Order::Ascending, Order::Descending][dice.below(2)];
            let limit = [0, 1, 2, 3, usize::MAX][dice.below(5)];
            let of = |map| scanned(map, range, order, limit);
            assert_eq!(case.rows().scan(range, order, limit), of(&case.overlaid), "{seed}");
            let (read, found) = (Committed::of(&case.state), of(&case.committed));
            assert_eq!(case.state.scan(range, order, limit), found, "{seed}");
            assert_eq!(copy(&Owning(&case.state), range, order, limit), found, "{seed}");
            assert_eq!(read.scan(range, order, limit), found, "{seed}");
            let last = found.last().filter(|_| found.len() == limit).map(|(key, ..)| key);
            let is_behind = |key: &kv::Key| {
                last.is_some_and(
                    |last| if order == Order::Ascending { key > last } else { key < last },
                )
            };
            let is_dirty = limit > 0
                && case.written.iter().any(|key| is_within(range, key) && !is_behind(key));
            assert_eq!((read.is_dirty.get(), read.read.get()), (is_dirty, found.len()), "{seed}");
            *(if is_dirty { &mut dirty } else { &mut clean }) += 1;
        }
    }
    assert!(clean > 500 && dirty > 500, "{clean} clean ones and {dirty} others");
}

#[test]
fn a_scan_goes_on_behind_several_pages_of_deleted_rows() {
    let key = |number: usize| kv::Key::from(&format!("{number:03}")[..]);
    let (kept, rows) = (96, 192);
    let deleted = (0..rows).filter(|number| *number != kept).map(|number| (key(number), None));
    let case = Case::of(
        (0..rows).map(|it| (key(it), (1, "old".into()))).collect(),
        vec![deleted.collect()],
    );
    for order in [Order::Ascending, Order::Descending] {
        let found = case.rows().scan((Table::Plain, Unbounded, Unbounded), order, 2);
        assert_eq!(found, [(key(kept), 1, "old".into())]);
    }
}

#[test]
fn a_store_is_asked_for_no_key_that_is_too_long_for_it() {
    let long = [b'k'; MAX_KEY_BYTES + 1];
    for (table, bound) in
        TABLES.into_iter().flat_map(|it| [(it, Included(&long[..])), (it, Unbounded)])
    {
        let (from, to) = ends((table, bound, bound));
        for end in [from, to] {
            assert!(matches!(end, Included(key) | Excluded(key) if kv::is_storable(&key, None)));
        }
    }
}
