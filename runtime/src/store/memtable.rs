//! The memtable: a log of writes in memory, indexed by key.
//!
//! A [`Memtable`] is append-only, and each write links to the previous write of its key. So any
//! prefix of it remains readable as a snapshot. A write costs a copy of its bytes and an index
//! entry.
//!
//! A write is encoded as a *frame*, which the journal stores too (module `excerpt`):
//!
//! | bytes | meaning |
//! |---|---|
//! | 4 | the length of the row; 0 for a delete |
//! | 4 | CRC-32 of all that follows |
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
use super::order::{Order, sorted};
use super::rows::{Direction, Written, layered, lock};
use super::{MAX_KEY_LEN, Position};
use crate::codec::LongString;

/// Size in bytes at which a memtable is full, unless the journal's files have grown.
pub(super) const FULL: usize = 8 << 20;

/// A memtable that outgrows this size allocates its full capacity at once.
const SMALL: usize = 256 << 10;

/// Buffers of dropped memtables, kept for reuse. A commit drops several memtables at once. Without
/// this pool the allocator would unmap their buffers, and the next memtable would fault in every
/// page.
static SPARE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
/// The number of memtables that the two journal files fill.
const MAX_SPARE: usize = 8;

/// Size of the length and checksum fields at the start of an encoded write.
const HEAD: usize = 8;
/// Index that means "no earlier write of this key".
const NONE: u32 = u32::MAX;

/// An append-only log of consecutive writes, indexed by key.
pub(super) struct Memtable {
    /// The store's position (write count and digest) before this memtable's first write.
    start: Position,
    writes: RwLock<Writes>,
    /// Whether a writer is waiting for the lock.
    has_waiting_writer: AtomicBool,
    index: Mutex<Index>,
    gaps: Mutex<KnownGaps>,
}

#[derive(Default)]
struct Writes {
    /// Size in bytes at which the memtable is full.
    full: usize,
    /// The encoded writes, concatenated.
    bytes: Vec<u8>,
    /// End of the last complete write in `bytes`. More bytes follow only if encoding a row failed.
    end: usize,
    marks: Vec<WriteInfo>,
    /// The long byte strings in the rows, in order.
    strings: Vec<LongString>,
    /// The newest write of each key.
    newest: HashTable<Newest>,
    /// A bit for each write whose key was written again, by [`bit_of`] its offset. A scan looks up
    /// only those keys.
    replaced: Vec<u64>,
    first_bytes: FirstBytes,
}

/// A bit set of the first bytes of keys. Each of an actor's logical tables has its own first byte,
/// so a scan can skip the writes to other tables.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct FirstBytes([u128; 2]);

/// Metadata of one write.
struct WriteInfo {
    /// Digest of all writes up to and including this one.
    digest: u64,
    /// Byte offset of the encoded write.
    at: u32,
    /// Index of the previous write of the same key, or [`NONE`].
    before: u32,
}

/// Index and byte offset of a key's newest write. The offset saves an indirection in lookups.
#[derive(Clone, Copy)]
struct Newest {
    write: u32,
    at: u32,
    /// The key's hash, so that rehashing reads no keys.
    hash: u32,
}

/// A sorted index of a memtable's keys, which scans update lazily. It includes a key only once some
/// scan has covered keys with the same first byte.
#[derive(Default)]
struct Index {
    order: Arc<Order>,
    first_bytes: FirstBytes,
    /// Number of writes indexed so far.
    seen: usize,
}

/// Key ranges known to contain no rows in any layer of the store, as of this memtable's first
/// `seen` writes.
#[derive(Default)]
pub(super) struct KnownGaps {
    pub gaps: Gaps,
    seen: usize,
}

/// A decoded put or delete.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub key: &'a [u8],
    /// The encoded row of a put; `None` for a delete.
    pub row: Option<&'a [u8]>,
    pub row_crc: u32,
}

/// Hashes a key with a random seed, so that clients cannot choose colliding keys.
pub(super) fn hash(key: &[u8]) -> u64 {
    static SEED: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));
    widened(xxh3_64_with_seed(key, *SEED) as u32)
}

/// Repeats a 32-bit hash in both halves of a `u64`, because `HashTable` uses the highest and the
/// lowest bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Memtable {
    /// Creates a memtable for `full` bytes of writes after `start`. If `like` is given,
    /// preallocates the index for as many writes as that memtable holds.
    pub fn after(start: Position, full: usize, like: Option<&Memtable>) -> Arc<Self> {
        let mut writes = Writes::default();
        writes.full = full;
        if let Some(like) = like.map(Memtable::read) {
            writes.marks.reserve(like.marks.len());
            writes.strings.reserve(like.strings.len());
            writes.newest.reserve(like.newest.len(), |_| 0);
        }
        let (has_waiting_writer, index, gaps) = Default::default();
        Arc::new(Memtable { start, writes: RwLock::new(writes), has_waiting_writer, index, gaps })
    }

    pub fn start(&self) -> Position {
        self.start
    }

    /// Returns whether `tip` is the position after the last write.
    pub fn ends_at(&self, tip: Position) -> bool {
        self.count(tip.stamp) == self.read().marks.len()
    }

    pub fn is_full(&self) -> bool {
        let writes = self.read();
        writes.bytes.len() >= writes.full
    }

    /// Returns how many bytes the writes after `from` and up to `upto` take.
    pub fn bytes(&self, from: u64, upto: u64) -> usize {
        let writes = self.read();
        writes.offset(self.count(upto)) - writes.offset(self.count(from))
    }

    /// Locks the memtable for appending. Returns `None` if the memtable is full, if its last write
    /// is not at position `tip`, or if it is already locked and `skip_wait` returns `true`.
    pub fn writer(&self, tip: Position, skip_wait: impl Fn() -> bool) -> Option<Writer<'_>> {
        let writes = match self.writes.try_write() {
            Ok(writes) => writes,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) if skip_wait() => return None,
            Err(TryLockError::WouldBlock) => {
                self.has_waiting_writer.store(true, Relaxed);
                let writes = self.writes.write().unwrap_or_else(PoisonError::into_inner);
                self.has_waiting_writer.store(false, Relaxed);
                writes
            }
        };
        let is_tip = self.start.stamp + writes.marks.len() as u64 == tip.stamp;
        let writer = Writer { writes, tip };
        (is_tip && writer.writes.bytes.len() < writer.writes.full).then_some(writer)
    }

    /// Sleeps briefly if another thread is waiting for the write lock. The lock is not fair, so a
    /// thread that scans repeatedly would otherwise reacquire it before the writer wakes up, and
    /// starve the writer.
    pub fn yield_to_writer(&self) {
        if self.has_waiting_writer.load(Relaxed) {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Appends writes that [`copy`](Self::copy) has encoded. Returns `None` if they are malformed,
    /// possibly after appending some.
    pub fn extend(&self, mut frames: &[u8]) -> Option<Position> {
        let mut writes = self.writes.write().unwrap_or_else(PoisonError::into_inner);
        let mut tip = self.position_in(&writes, self.start.stamp + writes.marks.len() as u64)?;
        while !frames.is_empty() {
            let (frame, rest) = Frame::split(frames)?;
            (1..=MAX_KEY_LEN).contains(&frame.key.len()).then_some(())?;
            let bytes = &frames[..frames.len() - rest.len()];
            writes.bytes.extend_from_slice(bytes);
            tip = writes.mark(tip, frame.key.len(), frame.row_crc);
            frames = rest;
        }
        Some(tip)
    }

    /// Finds the newest write of a key with a sequence number of at most `upto`, and passes its row
    /// to `read`. Returns `None` if this memtable has no such write.
    pub fn find<T>(
        &self,
        (key, hash): (&[u8], u64),
        upto: u64,
        read: impl FnOnce(Option<&[u8]>) -> T,
    ) -> Option<T> {
        let writes = self.read();
        Some(read(writes.newest(key, hash, self.count(upto))?.row))
    }

    /// Returns the store's position after write number `stamp`, if that write is in this memtable
    /// or immediately precedes it.
    pub fn position_at(&self, stamp: u64) -> Option<Position> {
        self.position_in(&self.read(), stamp)
    }

    /// Appends the encoded writes with sequence numbers in `(from, upto]` to `bytes`.
    pub fn copy(&self, from: u64, upto: u64, bytes: &mut Vec<u8>) {
        let writes = self.read();
        let (from, upto) = (writes.offset(self.count(from)), writes.offset(self.count(upto)));
        bytes.extend_from_slice(&writes.bytes[from..upto]);
    }

    /// Lends all encoded writes to `read`.
    pub fn with_bytes<T>(&self, read: impl FnOnce(&[u8]) -> T) -> T {
        read(&self.read().bytes)
    }

    /// Locks the memtable for a scan as of sequence number `upto`. Returns `None` if no key starts
    /// with a byte in `first_bytes`.
    pub fn open(&self, upto: u64, first_bytes: FirstBytes) -> Option<SortedView<'_>> {
        let mut index = lock(&self.index);
        let writes = self.read();
        if !writes.first_bytes.intersects(first_bytes) {
            return None;
        }
        index.update(&writes, first_bytes);
        Some(SortedView { writes, order: Arc::clone(&index.order), count: self.count(upto) })
    }

    /// Returns the key ranges known to be empty as of sequence number `upto`, or `None` if the
    /// ranges already reflect later writes.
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

    /// Copies the known empty key ranges from the previous memtable. `self` must have no writes
    /// yet.
    pub fn inherit(&self, before: &Memtable) {
        if let Some(known) = before.gaps(self.start.stamp) {
            lock(&self.gaps).gaps = known.gaps.inherit();
        }
    }

    /// Locks the writes with sequence numbers in `(from, upto]` for reading.
    pub fn part(&self, from: u64, upto: u64) -> Part<'_> {
        Part { writes: self.read(), from: self.count(from), to: self.count(upto) }
    }

    fn read(&self) -> RwLockReadGuard<'_, Writes> {
        self.writes.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Converts a sequence number to a count of writes since this memtable's start.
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

/// Frees the buffers that are kept for reuse.
pub(crate) fn free_spare_buffers() {
    let buffers = std::mem::take(&mut *lock(&SPARE));
    drop(buffers);
}

impl Drop for Writes {
    fn drop(&mut self) {
        let mut spare = (self.bytes.capacity() == self.capacity()).then(|| lock(&SPARE));
        if let Some(spare) = spare.as_mut().filter(|spare| spare.len() < MAX_SPARE) {
            self.bytes.clear();
            spare.push(std::mem::take(&mut self.bytes));
        }
    }
}

impl Writes {
    /// Returns the capacity of a full-size buffer. The last write may extend beyond `full`.
    fn capacity(&self) -> usize {
        self.full + 2 * SMALL
    }

    /// Moves the writes into a full-size buffer once they reach `SMALL` bytes, to avoid copying
    /// them each time the `Vec` would double.
    fn reserve_space(&mut self) {
        if self.bytes.len() >= SMALL && self.bytes.capacity() < self.capacity() {
            // Buffers of another size are freed on the way.
            let mut spares = std::iter::from_fn(|| lock(&SPARE).pop());
            let spare = spares.find(|spare| spare.capacity() == self.capacity());
            let mut buffer = spare.unwrap_or_else(|| Vec::with_capacity(self.capacity()));
            buffer.extend_from_slice(&self.bytes);
            self.bytes = buffer;
        }
    }

    /// Returns the byte offset of the write with this index, or the end of the last write if the
    /// index is out of range.
    fn offset(&self, write: usize) -> usize {
        self.marks.get(write).map_or(self.end, |mark| mark.at as usize)
    }

    fn frame(&self, at: u32) -> Frame<'_> {
        // Recorded offsets always point to complete frames.
        Frame::split(&self.bytes[at as usize..]).expect("a frame").0
    }

    /// Returns the newest write of a key among the first `count` writes.
    fn newest(&self, key: &[u8], hash: u64, count: usize) -> Option<Frame<'_>> {
        let is_it = |it: &Newest| it.hash == hash as u32 && key_at(&self.bytes, it.at) == key;
        let &Newest { mut write, mut at, .. } = self.newest.find(hash, is_it)?;
        while write as usize >= count {
            write = self.marks[write as usize].before;
            at = self.marks.get(write as usize)?.at; // `NONE` is out of range, and ends the search
        }
        Some(self.frame(at))
    }

    /// Indexes the write that was just appended after `tip`. `key` is the key's length.
    fn mark(&mut self, tip: Position, key: usize, row_crc: u32) -> Position {
        let Writes { bytes, end, marks, newest, replaced, first_bytes, .. } = self;
        let key = &bytes[*end + HEAD + 2..][..key];
        let this = Newest { write: marks.len() as u32, at: *end as u32, hash: hash(key) as u32 };
        first_bytes.add(key);
        let is_it = |it: &Newest| it.hash == this.hash && key_at(bytes, it.at) == key;
        let before = match newest.entry(widened(this.hash), is_it, |newest| widened(newest.hash)) {
            Entry::Occupied(mut entry) => {
                let before = std::mem::replace(entry.get_mut(), this);
                let (word, bit) = bit_of(before.at);
                replaced.resize(replaced.len().max(word + 1), 0);
                replaced[word] |= bit;
                before.write
            }
            Entry::Vacant(entry) => {
                entry.insert(this);
                NONE
            }
        };
        let position = tip.after(row_crc);
        marks.push(WriteInfo { digest: position.digest, at: this.at, before });
        *end = bytes.len();
        position
    }
}

impl FirstBytes {
    /// Returns the possible first bytes of the keys in `range`.
    pub fn of(range: &Range<&[u8]>) -> Self {
        let first = range.start.first().copied().unwrap_or_default();
        let last = match *range.end {
            // If the exclusive end bound is a single byte, no key in the range starts with that
            // byte.
            [end] if end > first => end - 1,
            _ => range.end.first().copied().unwrap_or_default(),
        };
        let mut first_bytes = FirstBytes::default();
        (first..=last).for_each(|kind| first_bytes.add(&[kind]));
        first_bytes
    }

    fn add(&mut self, key: &[u8]) {
        let kind = key.first().copied().unwrap_or_default();
        self.0[usize::from(kind >> 7)] |= 1 << (kind & 127);
    }

    fn has(self, key: &[u8]) -> bool {
        let kind = key.first().copied().unwrap_or_default();
        self.0[usize::from(kind >> 7)] & 1 << (kind & 127) != 0
    }

    fn intersects(self, other: FirstBytes) -> bool {
        self.0[0] & other.0[0] != 0 || self.0[1] & other.0[1] != 0
    }
}

/// Returns the word and the bit that stand for the write at byte offset `at`. Each write is longer
/// than [`HEAD`], so no two share a bit.
fn bit_of(at: u32) -> (usize, u64) {
    let bit = at as usize / HEAD;
    (bit / 64, 1 << (bit % 64))
}

/// Returns the key of the write at byte offset `at`.
#[inline]
fn key_at(bytes: &[u8], at: u32) -> &[u8] {
    let at = at as usize;
    let length = u16::from_le_bytes([bytes[at + HEAD], bytes[at + HEAD + 1]]);
    &bytes[at + HEAD + 2..][..usize::from(length)]
}

/// Exclusive access to a memtable, for appending one write.
pub(super) struct Writer<'a> {
    writes: RwLockWriteGuard<'a, Writes>,
    tip: Position,
}

impl Writer<'_> {
    /// Appends a put of the row that `encode` writes. Returns the new position.
    pub fn put<E>(
        mut self,
        key: &[u8],
        encode: impl FnOnce(&mut Vec<u8>, &mut Vec<LongString>) -> Result<(), E>,
    ) -> Result<Position, E> {
        self.begin(key, 1);
        let Writes { bytes, strings, .. } = &mut *self.writes;
        let row = bytes.len();
        encode(bytes, strings)?;
        Ok(self.end(key, row))
    }

    /// Appends a delete. Returns the new position.
    pub fn delete(mut self, key: &[u8]) -> Position {
        self.begin(key, 0);
        let row = self.writes.bytes.len();
        self.end(key, row)
    }

    fn begin(&mut self, key: &[u8], kind: u8) {
        self.writes.reserve_space();
        let Writes { bytes, end, strings, .. } = &mut *self.writes;
        bytes.truncate(*end);
        while strings.pop_if(|string| string.at as usize >= *end).is_some() {}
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
        let row_crc = crc32fast::hash(&frame[HEAD..]);
        frame[..4].copy_from_slice(&length.to_le_bytes());
        frame[4..HEAD].copy_from_slice(&row_crc.to_le_bytes());
        writes.mark(self.tip, key.len(), row_crc)
    }
}

impl<'a> Frame<'a> {
    /// Parses the first frame, and returns it with the remaining bytes.
    pub fn split(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (row_crc, rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes(*key)))?;
        let (&kind, rest) = rest.split_first()?;
        let (row, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let row = (kind == 1).then_some(row);
        Some((Frame { key, row, row_crc: u32::from_le_bytes(*row_crc) }, rest))
    }
}

/// Returns whether these are whole frames, each with the right checksum.
pub(crate) fn are_intact(mut frames: &[u8]) -> bool {
    while let Some((frame, rest)) = Frame::split(frames) {
        if crc32fast::hash(&frames[HEAD..frames.len() - rest.len()]) != frame.row_crc {
            return false;
        }
        frames = rest;
    }
    frames.is_empty()
}

impl Index {
    /// Adds the keys of new writes to the index. Also adds older keys whose first byte is in
    /// `wanted` and was not indexed before.
    fn update(&mut self, writes: &Writes, wanted: FirstBytes) {
        let new = FirstBytes([0, 1].map(|half| wanted.0[half] & !self.first_bytes.0[half]));
        self.first_bytes = FirstBytes([0, 1].map(|half| wanted.0[half] | self.first_bytes.0[half]));
        let key = |at| key_at(&writes.bytes, at);
        let (old, fresh) = writes.marks.split_at(self.seen);
        let old = if writes.first_bytes.intersects(new) { old } else { &[] };
        let mut firsts = Vec::new();
        for (marks, first_bytes) in [(old, new), (fresh, self.first_bytes)] {
            let marks =
                marks.iter().filter(|mark| mark.before == NONE && first_bytes.has(key(mark.at)));
            firsts.extend(marks.map(|mark| mark.at));
        }
        self.seen = writes.marks.len();
        if !firsts.is_empty() {
            Arc::make_mut(&mut self.order).add(firsts, key);
        }
    }
}

/// A snapshot of a memtable, locked for reading in key order.
pub(super) struct SortedView<'a> {
    writes: RwLockReadGuard<'a, Writes>,
    order: Arc<Order>,
    /// Number of writes that are visible.
    count: usize,
}

impl SortedView<'_> {
    /// Returns the newest write of each key in a range.
    fn range<'a>(
        &'a self,
        range: Range<&'a [u8]>,
        direction: Direction,
    ) -> impl Iterator<Item = Written<'a>> {
        let writes = &*self.writes;
        let keys = self.order.range(range, direction, |at| key_at(&writes.bytes, at));
        let end = writes.offset(self.count);
        keys.filter(move |(first, _)| (*first as usize) < end).filter_map(|(first, key)| {
            let (word, bit) = bit_of(first);
            let write = match writes.replaced.get(word) {
                Some(word) if word & bit != 0 => writes.newest(key, hash(key), self.count)?,
                _ => writes.frame(first),
            };
            Some((key, write.row))
        })
    }
}

/// A range of a memtable's writes, locked for reading.
pub(super) struct Part<'a> {
    writes: RwLockReadGuard<'a, Writes>,
    from: usize,
    to: usize,
}

impl Part<'_> {
    /// Returns all encoded writes of the memtable.
    pub fn table_bytes(&self) -> &[u8] {
        &self.writes.bytes
    }

    /// Returns where this part's writes are among those.
    pub fn range(&self) -> Range<usize> {
        self.writes.offset(self.from)..self.writes.offset(self.to)
    }

    pub fn long_strings(&self) -> &[LongString] {
        let (strings, Range { start, end }) = (&self.writes.strings, self.range());
        let before = |offset| strings.partition_point(|string| (string.at as usize) < offset);
        &strings[before(start)..before(end)]
    }

    /// Returns the last write of each key, the newest first.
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

/// The writes of a memtable with sequence numbers in `(from, upto]`.
#[derive(Clone)]
pub(super) struct Span {
    table: Arc<Memtable>,
    from: u64,
    upto: u64,
}

impl Span {
    pub fn of(table: &Arc<Memtable>, from: u64, upto: u64) -> Self {
        Span { table: Arc::clone(table), from, upto }
    }

    pub fn is_empty(&self) -> bool {
        self.from >= self.upto
    }

    /// Locks the span's writes for reading.
    pub fn open(&self) -> Part<'_> {
        self.table.part(self.from, self.upto)
    }

    /// Finds the memtable's newest write of a key at or before the end of this span, and passes its
    /// row to `read`.
    pub fn find<T>(
        &self,
        hashed: (&[u8], u64),
        read: impl FnOnce(Option<&[u8]>) -> T,
    ) -> Option<T> {
        self.table.find(hashed, self.upto, read)
    }

    pub fn bytes(&self) -> usize {
        self.table.bytes(self.from, self.upto)
    }

    /// Returns the bytes that the span keeps in memory, with the memtable's earlier writes.
    pub fn held_bytes(&self) -> usize {
        self.table.bytes(0, self.upto)
    }

    pub fn table(&self) -> &Arc<Memtable> {
        &self.table
    }

    pub fn into_table(self) -> Arc<Memtable> {
        self.table
    }
}

/// Returns the last write of each key, sorted by key. `parts` must be oldest first.
pub(super) fn changes<'a>(parts: &'a [Part<'a>]) -> Vec<Frame<'a>> {
    let most = parts.iter().map(|part| part.writes.newest.len().min(part.to - part.from)).sum();
    let mut writes = Vec::with_capacity(most);
    parts.iter().rev().for_each(|part| writes.extend(part.newest()));
    // The newest write of a key has the lowest number.
    let numbers = sorted(0..writes.len() as u32, |number| writes[number as usize].key);
    numbers.map(|number| writes[number as usize]).collect()
}

/// Overlays the memtables' writes in `range` on `rows`. `tables` must be oldest first.
pub(super) fn overlay<'a>(
    tables: &'a [SortedView<'a>],
    (range, direction): (Range<&'a [u8]>, Direction),
    rows: impl Iterator<Item = Result<Written<'a>, String>> + 'a,
) -> impl Iterator<Item = Result<Written<'a>, String>> {
    type Layers<'a> = Box<dyn Iterator<Item = Result<Written<'a>, String>> + 'a>;
    tables.iter().fold(Box::new(rows) as Layers<'a>, |rows, table| {
        let mut writes = table.range(range.clone(), direction).peekable();
        if writes.peek().is_none() { rows } else { Box::new(layered(direction, writes, rows)) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_table_in_the_room_of_another_has_its_own_writes_alone() {
        for (fill, full) in (0..).zip([FULL, FULL, 2 * FULL, 2 * FULL, FULL]) {
            let mut tip = Position::default();
            let table = Memtable::after(tip, full, None);
            let key = |number: usize| [fill, (number >> 8) as u8, number as u8];
            let rows = SMALL / 1000 + 50;
            for number in 0..rows {
                let row = |to: &mut Vec<u8>, _: &mut _| to.write_all(&[fill; 1000]);
                tip = table.writer(tip, || false).unwrap().put(&key(number), row).unwrap();
            }
            assert_eq!(table.read().bytes.capacity(), full + 2 * SMALL);
            let part = table.part(0, tip.stamp);
            let mut numbers = (0..rows).rev();
            for write in part.newest() {
                let number = numbers.next().unwrap();
                assert_eq!((write.key, write.row), (&key(number)[..], Some(&[fill; 1000][..])));
            }
            assert_eq!(numbers.next(), None);
        }
        assert!(lock(&SPARE).len() <= MAX_SPARE);
    }

    #[test]
    fn kinds_deny_no_range_that_has_a_key() {
        let bytes = [0, 1, 127, 128, 255];
        let mut keys: Vec<Vec<u8>> = bytes.iter().map(|byte| vec![*byte]).collect();
        keys.extend(bytes.iter().flat_map(|first| bytes.map(|second| vec![*first, second])));
        let bounds = || keys.iter().map(Vec::as_slice).chain([&[][..]]);
        for range in bounds().flat_map(|start| bounds().map(move |end| start..end)) {
            for key in keys.iter().filter(|key| range.contains(&&key[..])) {
                assert!(FirstBytes::of(&range).has(key), "{key:?} in {range:?}");
            }
        }
        assert!(!FirstBytes::of(&(&[8][..]..&[9][..])).has(&[9]), "that is the table before");
    }
}
