//! A stretch of a store's history in memory: its writes in order, and the newest of each key.
//!
//! A [`Table`] only grows, and each write knows the one before it of the same key. So the first
//! writes of a table, as many as one likes, can be read for ever, however many come after them. A
//! handle on a store is a table and such a number; a write costs a copy of its bytes and an entry
//! in an index.
//!
//! The bytes of a write are its *frame*, which also goes into the journal of a node as it is:
//!
//! | bytes | meaning |
//! |---|---|
//! | 4 | the length of the row; 0 for a delete |
//! | 4 | the seal: CRC-32 of all that follows |
//! | 2 | the length of the key |
//! | … | the key |
//! | 1 | 1 for a put, 0 for a delete |
//! | … | the row |
//!
//! Numbers are little endian.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{
    Arc, LazyLock, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
    TryLockError,
};
use std::time::Duration;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::gaps::Gaps;
use super::order::{Order, beginning};
use super::rows::{Way, Written, layered, lock};
use super::{LONGEST_KEY, Position};

/// How many bytes of writes a table takes before another one is begun.
pub(super) const FULL: usize = 8 << 20;

/// A table that outgrows so many bytes gets room for a full one at once.
const SMALL: usize = 256 << 10;
/// That room: the last write of a table may go beyond [`FULL`].
const ROOM: usize = FULL + SMALL;

/// The room of tables that have gone, emptied. The allocator would give it back to the system, and
/// the next table would have to ask for each of its pages. The tables of a commit go together.
static SPARE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
const MOST_SPARE: usize = 2;

/// What is before the sealed part of a frame.
const HEAD: usize = 8;
/// "No earlier write of this key".
const NONE: u32 = u32::MAX;

/// Writes of one history, one after the other.
pub(super) struct Table {
    /// Where the history was before the first of them.
    start: Position,
    writes: RwLock<Writes>,
    /// Whether a write waits for readers.
    is_wanted: AtomicBool,
    index: Mutex<Index>,
    gaps: Mutex<KnownGaps>,
}

#[derive(Default)]
struct Writes {
    /// Their frames.
    bytes: Vec<u8>,
    /// How many of the bytes are whole frames: all, unless the encoder of a row panicked.
    end: usize,
    marks: Vec<Mark>,
    /// Of each key, its newest write.
    newest: HashTable<Newest>,
    kinds: Kinds,
}

/// With which bytes the keys of some writes begin, a bit each. An actor's tables begin with a byte
/// of their own, so a scan of one of them need not look at writes of others.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Kinds([u128; 2]);

/// What is known of a write beside its frame.
struct Mark {
    /// The digest of the history up to this write.
    digest: u64,
    /// Where its frame begins.
    at: u32,
    /// The write before it of the same key, or [`NONE`].
    before: u32,
}

/// A write, and where its frame begins: so a key that is looked for is compared at once.
#[derive(Clone, Copy)]
struct Newest {
    write: u32,
    at: u32,
    /// Of the key, so that the index grows without reading any.
    hash: u32,
}

/// The keys of those kinds that were ever scanned. Only scans need it, and they bring it up to
/// date.
#[derive(Default)]
struct Index {
    order: Arc<Order>,
    kinds: Kinds,
    /// How many writes were looked at.
    seen: usize,
}

/// Where the store had no rows after the first writes of a table, with all that lies under it.
#[derive(Default)]
pub(super) struct KnownGaps {
    pub gaps: Gaps,
    /// After how many writes.
    seen: usize,
}

/// A write.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub key: &'a [u8],
    /// `None` for a delete.
    pub row: Option<&'a [u8]>,
    pub seal: u32,
}

/// The hash of a key, by which tables find it. Clients cannot choose keys that collide.
pub(super) fn hash(key: &[u8]) -> u64 {
    static SEED: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));
    widened(xxh3_64_with_seed(key, *SEED) as u32)
}

/// A hash table uses the highest bits of a hash, and the lowest.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Table {
    /// A table for the writes after `start`, with an index for as many as another one has.
    pub fn after(start: Position, like: Option<&Table>) -> Arc<Self> {
        let mut writes = Writes::default();
        if let Some(like) = like.map(Table::read) {
            writes.marks.reserve(like.marks.len());
            writes.newest.reserve(like.newest.len(), |_| 0);
        }
        let (is_wanted, index, gaps) = Default::default();
        Arc::new(Table { start, writes: RwLock::new(writes), is_wanted, index, gaps })
    }

    /// Where the history was before the first write.
    pub fn start(&self) -> Position {
        self.start
    }

    /// Whether `tip` is behind all of its writes.
    pub fn ends_at(&self, tip: Position) -> bool {
        self.count(tip.stamp) == self.read().marks.len()
    }

    /// Whether another table should be begun.
    pub fn is_full(&self) -> bool {
        self.read().bytes.len() >= FULL
    }

    /// How many bytes the writes after `from` and up to `upto` take.
    pub fn bytes(&self, from: u64, upto: u64) -> usize {
        let writes = self.read();
        writes.place(self.count(upto)) - writes.place(self.count(from))
    }

    /// The way to write behind `tip`, if this table ends there and has room. Where it is being
    /// read, `gives_way` says whether that may take long; then there is none either.
    pub fn writer(&self, tip: Position, gives_way: impl Fn() -> bool) -> Option<Writer<'_>> {
        let writes = match self.writes.try_write() {
            Ok(writes) => writes,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) if gives_way() => return None,
            Err(TryLockError::WouldBlock) => {
                self.is_wanted.store(true, Relaxed);
                let writes = self.writes.write().unwrap_or_else(PoisonError::into_inner);
                self.is_wanted.store(false, Relaxed);
                writes
            }
        };
        let is_tip = self.start.stamp + writes.marks.len() as u64 == tip.stamp;
        let writer = Writer { writes, tip };
        (is_tip && writer.writes.bytes.len() < FULL).then_some(writer)
    }

    /// Pauses if another thread waits to write. The lock is not fair: a thread that scans again and
    /// again would have it back each time before the other has woken up.
    pub fn let_write(&self) {
        if self.is_wanted.load(Relaxed) {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Appends frames, as [`copy`](Self::copy) gave them. `None` if these are none; then some of
    /// them may be there.
    pub fn extend(&self, mut frames: &[u8]) -> Option<Position> {
        let mut writes = self.writes.write().unwrap_or_else(PoisonError::into_inner);
        let mut tip = self.position_in(&writes, self.start.stamp + writes.marks.len() as u64)?;
        while !frames.is_empty() {
            let (frame, rest) = Frame::split(frames)?;
            (1..=LONGEST_KEY).contains(&frame.key.len()).then_some(())?;
            let bytes = &frames[..frames.len() - rest.len()];
            writes.bytes.extend_from_slice(bytes);
            tip = writes.mark(tip, frame.key.len(), frame.seal);
            frames = rest;
        }
        Some(tip)
    }

    /// What `read` makes of the row of a key, as it was at `upto`: of its newest write, if there is
    /// one here.
    pub fn find<T>(
        &self,
        (key, hash): (&[u8], u64),
        upto: u64,
        read: impl FnOnce(Option<&[u8]>) -> T,
    ) -> Option<T> {
        let writes = self.read();
        Some(read(writes.newest(key, hash, self.count(upto))?.row))
    }

    /// Where the history was at this stamp, if that is in this table or where it begins.
    pub fn position_at(&self, stamp: u64) -> Option<Position> {
        self.position_in(&self.read(), stamp)
    }

    /// Appends the frames of the writes after `from` and up to `upto`.
    pub fn copy(&self, from: u64, upto: u64, bytes: &mut Vec<u8>) {
        let writes = self.read();
        let (from, upto) = (writes.place(self.count(from)), writes.place(self.count(upto)));
        bytes.extend_from_slice(&writes.bytes[from..upto]);
    }

    /// Opens it as it was at `upto`, to read keys of these kinds in order. `None` if it has none.
    pub fn open(&self, upto: u64, kinds: Kinds) -> Option<Opened<'_>> {
        let mut index = lock(&self.index);
        let writes = self.read();
        if !writes.kinds.meet(kinds) {
            return None;
        }
        index.update(&writes, kinds);
        Some(Opened { writes, order: Arc::clone(&index.order), count: self.count(upto) })
    }

    /// The gaps of the store at `upto`; `None` if a handle that is further has used them.
    pub fn gaps(&self, upto: u64) -> Option<MutexGuard<'_, KnownGaps>> {
        let (mut known, count) = (lock(&self.gaps), self.count(upto));
        if count < known.seen {
            return None;
        }
        if !known.gaps.is_empty() {
            let writes = self.read();
            let fresh = writes.marks[known.seen..count].iter().map(|mark| writes.frame(mark.at));
            fresh.filter(|write| write.row.is_some()).for_each(|put| known.gaps.put(put.key));
        }
        known.seen = count;
        Some(known)
    }

    /// Takes over the gaps of the table that it follows. It has no writes yet.
    pub fn inherit(&self, before: &Table) {
        if let Some(known) = before.gaps(self.start.stamp) {
            lock(&self.gaps).gaps = known.gaps.inherit();
        }
    }

    /// Opens it to read the writes after `from` and up to `upto`.
    pub fn part(&self, from: u64, upto: u64) -> Part<'_> {
        Part { writes: self.read(), from: self.count(from), to: self.count(upto) }
    }

    fn read(&self) -> RwLockReadGuard<'_, Writes> {
        self.writes.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many of its writes are at or below this stamp, if it has them.
    fn count(&self, stamp: u64) -> usize {
        stamp.saturating_sub(self.start.stamp) as usize
    }

    fn position_in(&self, writes: &Writes, stamp: u64) -> Option<Position> {
        match stamp.checked_sub(self.start.stamp)? {
            0 => Some(self.start),
            count => {
                let digest = writes.marks.get(count as usize - 1)?.digest;
                Some(Position { stamp, digest })
            }
        }
    }
}

impl Drop for Writes {
    fn drop(&mut self) {
        let mut spare = (self.bytes.capacity() == ROOM).then(|| lock(&SPARE));
        if let Some(spare) = spare.as_mut().filter(|spare| spare.len() < MOST_SPARE) {
            self.bytes.clear();
            spare.push(std::mem::take(&mut self.bytes));
        }
    }
}

impl Writes {
    /// Moves the bytes once, where they would be copied each time that their number doubles.
    fn make_room(&mut self) {
        if self.bytes.len() >= SMALL && self.bytes.capacity() < ROOM {
            let mut room = lock(&SPARE).pop().unwrap_or_else(|| Vec::with_capacity(ROOM));
            room.extend_from_slice(&self.bytes);
            self.bytes = room;
        }
    }

    /// Where a write begins, or would.
    fn place(&self, write: usize) -> usize {
        self.marks.get(write).map_or(self.end, |mark| mark.at as usize)
    }

    fn frame(&self, at: u32) -> Frame<'_> {
        // Marks lead to whole frames.
        Frame::split(&self.bytes[at as usize..]).expect("a frame").0
    }

    /// The newest write of a key among the first `count`.
    fn newest(&self, key: &[u8], hash: u64, count: usize) -> Option<Frame<'_>> {
        let is_it = |newest: &Newest| key_at(&self.bytes, newest.at) == key;
        let &Newest { mut write, mut at, .. } = self.newest.find(hash, is_it)?;
        while write as usize >= count {
            write = self.marks[write as usize].before;
            at = self.marks.get(write as usize)?.at; // NONE is above every write
        }
        Some(self.frame(at))
    }

    /// Counts the frame at the end, behind `tip`.
    fn mark(&mut self, tip: Position, key: usize, seal: u32) -> Position {
        let Writes { bytes, end, marks, newest, kinds } = self;
        let key = &bytes[*end + HEAD + 2..][..key];
        let this = Newest { write: marks.len() as u32, at: *end as u32, hash: hash(key) as u32 };
        kinds.add(key);
        let is_it = |newest: &Newest| key_at(bytes, newest.at) == key;
        let before = match newest.entry(widened(this.hash), is_it, |newest| widened(newest.hash)) {
            Entry::Occupied(mut entry) => std::mem::replace(entry.get_mut(), this).write,
            Entry::Vacant(entry) => {
                entry.insert(this);
                NONE
            }
        };
        let position = tip.after(seal);
        marks.push(Mark { digest: position.digest, at: this.at, before });
        *end = bytes.len();
        position
    }
}

impl Kinds {
    /// Those that keys in this range can have.
    pub fn of(range: &Range<&[u8]>) -> Self {
        let first = range.start.first().copied().unwrap_or_default();
        let last = match *range.end {
            // No key is less than one byte.
            [end] if end > first => end - 1,
            _ => range.end.first().copied().unwrap_or_default(),
        };
        let mut kinds = Kinds::default();
        (first..=last).for_each(|kind| kinds.add(&[kind]));
        kinds
    }

    fn add(&mut self, key: &[u8]) {
        let kind = key.first().copied().unwrap_or_default();
        self.0[usize::from(kind >> 7)] |= 1 << (kind & 127);
    }

    fn has(self, key: &[u8]) -> bool {
        let kind = key.first().copied().unwrap_or_default();
        self.0[usize::from(kind >> 7)] & 1 << (kind & 127) != 0
    }

    fn meet(self, other: Kinds) -> bool {
        self.0[0] & other.0[0] != 0 || self.0[1] & other.0[1] != 0
    }
}

/// The key in the frame at this place.
#[inline]
fn key_at(bytes: &[u8], at: u32) -> &[u8] {
    let at = at as usize;
    let length = u16::from_le_bytes([bytes[at + HEAD], bytes[at + HEAD + 1]]);
    &bytes[at + HEAD + 2..][..usize::from(length)]
}

/// The way to write behind the end of a table, for one handle at a time.
pub(super) struct Writer<'a> {
    writes: RwLockWriteGuard<'a, Writes>,
    tip: Position,
}

impl Writer<'_> {
    /// Writes the row that `encode` appends; returns where the history is then.
    pub fn put<E>(
        mut self,
        key: &[u8],
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<Position, E> {
        self.begin(key, 1);
        let row = self.writes.bytes.len();
        encode(&mut self.writes.bytes)?;
        Ok(self.end(key, row))
    }

    /// Writes that a key has no row.
    pub fn delete(mut self, key: &[u8]) -> Position {
        self.begin(key, 0);
        let row = self.writes.bytes.len();
        self.end(key, row)
    }

    fn begin(&mut self, key: &[u8], kind: u8) {
        self.writes.make_room();
        let Writes { bytes, end, .. } = &mut *self.writes;
        bytes.truncate(*end);
        bytes.extend_from_slice(&[0; HEAD]);
        // Keys are at most 511 bytes.
        bytes.extend_from_slice(&(key.len() as u16).to_le_bytes());
        bytes.extend_from_slice(key);
        bytes.push(kind);
    }

    fn end(&mut self, key: &[u8], row: usize) -> Position {
        let writes = &mut *self.writes;
        let length = (writes.bytes.len() - row) as u32;
        let frame = &mut writes.bytes[writes.end..];
        let seal = crc32fast::hash(&frame[HEAD..]);
        frame[..4].copy_from_slice(&length.to_le_bytes());
        frame[4..HEAD].copy_from_slice(&seal.to_le_bytes());
        writes.mark(self.tip, key.len(), seal)
    }
}

impl<'a> Frame<'a> {
    /// The frame at the beginning of these bytes, and what is behind it.
    pub fn split(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (seal, rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes(*key)))?;
        let (&kind, rest) = rest.split_first()?;
        let (row, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let row = (kind == 1).then_some(row);
        Some((Frame { key, row, seal: u32::from_le_bytes(*seal) }, rest))
    }
}

impl Index {
    /// Adds the keys that were written since, and all those of `wanted` kinds that it lacks.
    fn update(&mut self, writes: &Writes, wanted: Kinds) {
        let new = Kinds([0, 1].map(|half| wanted.0[half] & !self.kinds.0[half]));
        self.kinds = Kinds([0, 1].map(|half| wanted.0[half] | self.kinds.0[half]));
        let key = |at| key_at(&writes.bytes, at);
        let (old, fresh) = writes.marks.split_at(self.seen);
        let old = if writes.kinds.meet(new) { old } else { &[] };
        let mut firsts = Vec::new();
        for (marks, kinds) in [(old, new), (fresh, self.kinds)] {
            let marks = marks.iter().filter(|mark| mark.before == NONE && kinds.has(key(mark.at)));
            firsts.extend(marks.map(|mark| mark.at));
        }
        self.seen = writes.marks.len();
        if !firsts.is_empty() {
            Arc::make_mut(&mut self.order).add(firsts, key);
        }
    }
}

/// A table as it was at some stamp, open to be read in the order of keys.
pub(super) struct Opened<'a> {
    writes: RwLockReadGuard<'a, Writes>,
    order: Arc<Order>,
    /// How many of its writes count.
    count: usize,
}

impl Opened<'_> {
    /// The newest write of each key in a range.
    fn range<'a>(&'a self, range: Range<&'a [u8]>, way: Way) -> impl Iterator<Item = Written<'a>> {
        let writes = &*self.writes;
        let keys = self.order.range(range, way, |at| key_at(&writes.bytes, at));
        keys.filter_map(|key| Some((key, writes.newest(key, hash(key), self.count)?.row)))
    }
}

/// Some writes of a table, open to be read.
pub(super) struct Part<'a> {
    writes: RwLockReadGuard<'a, Writes>,
    from: usize,
    to: usize,
}

impl Part<'_> {
    /// The last write of each key, the newest first.
    pub fn newest(&self) -> impl Iterator<Item = Frame<'_>> {
        let mut is_older = vec![false; self.to - self.from];
        (self.from..self.to).rev().filter_map(move |write| {
            let before = (self.writes.marks[write].before as usize).checked_sub(self.from);
            if let Some(before) = before.and_then(|before| is_older.get_mut(before)) {
                *before = true;
            }
            (!is_older[write - self.from]).then(|| self.writes.frame(self.writes.marks[write].at))
        })
    }
}

/// Some writes of a history, in one table.
#[derive(Clone)]
pub(super) struct Span {
    table: Arc<Table>,
    from: u64,
    upto: u64,
}

impl Span {
    /// The writes of a table after `from` and up to `upto`.
    pub fn of(table: &Arc<Table>, from: u64, upto: u64) -> Self {
        Span { table: Arc::clone(table), from, upto }
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.from >= self.upto
    }

    /// Opens it to be read.
    pub fn open(&self) -> Part<'_> {
        self.table.part(self.from, self.upto)
    }

    /// What `read` makes of the row of a key behind these writes, if their table has one up to
    /// there.
    pub fn find<T>(
        &self,
        hashed: (&[u8], u64),
        read: impl FnOnce(Option<&[u8]>) -> T,
    ) -> Option<T> {
        self.table.find(hashed, self.upto, read)
    }

    /// How many bytes its writes take.
    pub fn bytes(&self) -> usize {
        self.table.bytes(self.from, self.upto)
    }

    /// Appends its writes as they are.
    pub fn copy(&self, bytes: &mut Vec<u8>) {
        self.table.copy(self.from, self.upto, bytes);
    }
}

/// The last write of each key in these parts, the oldest of which comes first, in ascending order
/// of keys.
pub(super) fn changes<'a>(parts: &'a [Part<'a>]) -> Vec<Frame<'a>> {
    let mut writes: Vec<_> = parts.iter().rev().flat_map(Part::newest).collect();
    // Keeps the order of equal keys: the newest first.
    writes.sort_by_cached_key(|write| (beginning(write.key), write.key));
    writes.dedup_by(|later, first| later.key == first.key);
    writes
}

/// What is written in a range of these tables, the oldest of which comes first, over the rows of
/// that range.
pub(super) fn under<'a>(
    tables: &'a [Opened<'a>],
    (range, way): (Range<&'a [u8]>, Way),
    rows: impl Iterator<Item = Result<Written<'a>, String>> + 'a,
) -> impl Iterator<Item = Result<Written<'a>, String>> {
    type Layers<'a> = Box<dyn Iterator<Item = Result<Written<'a>, String>> + 'a>;
    tables.iter().fold(Box::new(rows) as Layers<'a>, |rows, table| {
        let mut writes = table.range(range.clone(), way).peekable();
        if writes.peek().is_none() { rows } else { Box::new(layered(way, writes, rows)) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_table_in_the_room_of_another_has_its_own_writes_alone() {
        for fill in 0..4_u8 {
            let (table, mut tip) = (Table::after(Position::default(), None), Position::default());
            let key = |number: usize| [fill, (number >> 8) as u8, number as u8];
            let rows = SMALL / 1000 + 50;
            for number in 0..rows {
                let row = |to: &mut Vec<u8>| to.write_all(&[fill; 1000]);
                tip = table.writer(tip, || false).unwrap().put(&key(number), row).unwrap();
            }
            assert_eq!(table.read().bytes.capacity(), ROOM);
            let part = table.part(0, tip.stamp);
            let mut numbers = (0..rows).rev();
            for write in part.newest() {
                let number = numbers.next().unwrap();
                assert_eq!((write.key, write.row), (&key(number)[..], Some(&[fill; 1000][..])));
            }
            assert_eq!(numbers.next(), None);
        }
        assert!(lock(&SPARE).len() <= MOST_SPARE);
    }

    #[test]
    fn kinds_deny_no_range_that_has_a_key() {
        let bytes = [0, 1, 127, 128, 255];
        let mut keys: Vec<Vec<u8>> = bytes.iter().map(|byte| vec![*byte]).collect();
        keys.extend(bytes.iter().flat_map(|first| bytes.map(|second| vec![*first, second])));
        let bounds = || keys.iter().map(Vec::as_slice).chain([&[][..]]);
        for range in bounds().flat_map(|start| bounds().map(move |end| start..end)) {
            for key in keys.iter().filter(|key| range.contains(&&key[..])) {
                assert!(Kinds::of(&range).has(key), "{key:?} in {range:?}");
            }
        }
        assert!(!Kinds::of(&(&[8][..]..&[9][..])).has(&[9]), "that is the table before");
    }
}
