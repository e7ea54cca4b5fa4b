use std::sync::Arc;

use chainring_store::{OrderedKey, Store};

use super::*;
use crate::golden::Lines;
use crate::store::{LmdbStore, Originals};

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Key(u8);

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        vec![self.0]
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.first().copied().map(Key)
    }
}

/// A store, and a file that holds one part for each of its saves.
struct Written {
    store: LmdbStore<Key, Arc<str>>,
    originals: Originals,
    file: Vec<u8>,
}

impl Written {
    fn new() -> Self {
        Written { store: LmdbStore::in_memory(), originals: Originals::default(), file: Vec::new() }
    }

    /// Saves the values, and returns their part in form 1 and in form 2.
    fn save(&mut self, values: &[&Arc<str>]) -> [Vec<u8>; 2] {
        let (stamp, place) = (self.store.stamp(), self.file.len() + HEADER);
        (1..).zip(values).for_each(|(key, value)| self.store.put(Key(key), Arc::clone(value)));
        let [plain, referring] = [None, Some((&mut self.originals, place))].map(|file| {
            let may_refer = file.is_some();
            NewPart { store: 3, writes: self.store.excerpt(stamp, file), may_refer }
        });
        let (mut one, length) = (Vec::new(), referring.len());
        plain.append_to(&mut one);
        let two: Vec<_> = referring.into_pieces(7).flatten().collect();
        assert_eq!(two.len(), length);
        self.file.extend_from_slice(&two);
        [one, two]
    }

    fn read(&self, mut bytes: &[u8]) -> Option<Vec<u8>> {
        let read = |buffer: &mut [u8], at: usize| {
            buffer.copy_from_slice(&self.file[at..][..buffer.len()]);
            Ok(())
        };
        let part = Found::split_off(&mut bytes).filter(|_| bytes.is_empty())?.to_part();
        part.resolve(self.file.len(), read).unwrap()
    }
}

fn value(byte: char) -> Arc<str> {
    byte.to_string().repeat(40).into()
}

fn references(mut part: &[u8]) -> usize {
    Found::split_off(&mut part).unwrap().references().count()
}

#[test]
fn bytes_are_what_they_were() {
    let (mut lines, mut written, value) = (Lines::default(), Written::new(), value('v'));
    let [plain, first] = written.save(&[&value]);
    let [_, second] = written.save(&[&value]);
    lines.add("Part::Form1", &plain);
    lines.add("Part::Form2", &first);
    lines.add("Part::Form2::Reference", &second);
    assert_eq!(written.read(&second).unwrap(), plain[HEADER / 2..]);
    lines.assert_pinned("journal");
}

#[test]
fn only_the_same_bytes_are_referred_to_and_only_once() {
    let (mut written, mut a, b) = (Written::new(), value('a'), value('b'));
    let mut check = |values: &[&Arc<str>], expected| {
        let [plain, referring] = written.save(values);
        assert_eq!(references(&referring), expected);
        assert_eq!(written.read(&referring).unwrap(), plain[HEADER / 2..]);
    };
    check(&[&a, &b], 0);
    Arc::get_mut(&mut a).unwrap()[20..21].make_ascii_uppercase();
    check(&[&a, &b], 1);
    check(&[&b, &"short".into(), &a, &b], 2);
    check(&[&a, &b], 0);
}

#[test]
fn a_value_is_found_in_an_earlier_memtable() {
    let (mut written, value) = (Written::new(), value('v'));
    written.save(&[&value]);
    // A write through a clone makes the next one begin a memtable.
    written.store.clone().delete(&Key(1));
    let [plain, referring] = written.save(&[&value]);
    assert_eq!(references(&referring), 1);
    assert_eq!(written.read(&referring).unwrap(), plain[HEADER / 2..]);
}

#[test]
fn a_wrong_reference_or_a_changed_original_is_refused() {
    let (mut written, a, b) = (Written::new(), value('a'), value('b'));
    written.save(&[&a, &b]);
    let [_, part] = written.save(&[&a, &b]);
    assert!(written.read(&part).is_some());
    let fields = (4..HEADER).chain(part.len() - 2 * REFERENCE..part.len());
    for (at, bit) in fields.flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        let mut part = part.clone();
        part[at] ^= 1 << bit;
        assert_eq!(written.read(&part), None, "bit {bit} of byte {at}");
    }
    written.file[HEADER + 30] ^= 1;
    assert_eq!(written.read(&part), None);
}
