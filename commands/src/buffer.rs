//! The writes and messages of an entry over the rows before it, with an undo log and budgets.

mod cursor;
mod gaps;
mod pages;
mod recent;
mod row_value;

pub(crate) use cursor::{Cursor, prefix_end};
pub use row_value::RowValue;

use crate::error::{Error, Result};
use crate::interrupts::Interrupts;
use crate::layout::ROW_KEY_BYTES;
use crate::level::Level;
use crate::limits::{Limits, ROW_BYTES, VALUE_BYTES, exceeded};
use crate::rows::{Bytes, Order, Row, Rows, Table};
use crate::stopwatch::Stopwatch;
use gaps::Gaps;
use pages::{Page, Pages, Scan};
use recent::Recent;
use std::collections::BTreeMap;
use std::ops::Bound;

/// What a write or a message takes in an entry besides its own bytes, at the most.
const OVERHEAD: usize = 12;

/// How many bytes that are read count as one unit of work.
pub(crate) const BYTES_PER_WORK: usize = 512;

/// [`Buffer::read_ahead`] is for ranges of fewer rows than this.
pub(crate) const AHEAD_ROWS: usize = 64;

/// A row of this size that is read by its key counts as [held](Buffer::held). Smaller rows are
/// often read many times, and dropped at once.
const LARGE_ROW: usize = 32 << 10;

/// The work between two checks of an item's time.
const CHECK_WORK: usize = 100_000;

/// A state to which [`Buffer::undo`] can return.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    undo: usize,
    /// The number of the mark within which this one was set.
    outer: u64,
    messages: usize,
    bytes: usize,
    added_keys: i64,
}

/// The last write of a row.
struct Write {
    /// `None` deletes the row.
    value: Option<RowValue>,
    /// The number of marks that were set before it.
    marks: u64,
}

/// Writes by row key.
type Writes = BTreeMap<Bytes, Write>;

/// Takes a row's key and value, and says whether to go on.
type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<bool> + 'a;

pub(crate) struct Buffer<'a> {
    rows: &'a dyn Rows,
    /// The entry's index, or `None` in a read.
    pub index: Option<u64>,
    /// The batch's encoded runs, and the index of the one that is being executed.
    pub runs: &'a [&'a [u8]],
    pub run: usize,
    writes: [Writes; 3],
    /// What `writes` held before the first write of each row after each mark that is in use.
    undo: Vec<(Table, Bytes, Option<Write>)>,
    /// The number of marks so far.
    marks: u64,
    /// The number of the innermost mark that is in use.
    innermost: u64,
    pub messages: Vec<Vec<u8>>,
    recent: Recent,
    pages: Pages,
    gaps: Option<Box<Gaps>>,
    /// How often [`read_ahead`](Self::read_ahead) was called.
    announced: usize,
    /// The size of the writes and messages.
    pub bytes: usize,
    pub work: usize,
    /// An estimate of the memory that the running command has filled with what it has read.
    pub held: usize,
    held_limit: usize,
    /// The text of the error reply for the limit that the item has exceeded.
    pub exceeded: Option<String>,
    /// The feature level of the item's run.
    pub level: Level,
    /// The limits of the item.
    pub limits: Limits,
    /// The longest value of a row.
    pub row_limit: usize,
    /// How far [`allow_stored`](Self::allow_stored) may raise the item's limit on bytes.
    pub ceiling: usize,
    byte_limit: usize,
    work_limit: usize,
    /// The work beyond which the limits on work and on time are checked next.
    next_check: usize,
    /// Runs from the item's first such check on.
    stopwatch: Option<Stopwatch>,
    /// Those of the executing node. Without them, time is not limited.
    pub interrupts: Option<&'a Interrupts>,
    /// How many random members this item has drawn uniformly.
    pub draws: u64,
    /// Whether a scan of this item has passed over rows that the entry deletes.
    pub passed_deleted: bool,
    /// Set whenever a row is found or written, or a message is published.
    pub has_touched_data: bool,
    stored_keys: Option<u64>,
    added_keys: i64,
    /// The number of object numbers that the entry has used.
    pub objects: u32,
    /// Set during a call of `rows`, so it stays set if that call panics.
    pub in_store: bool,
}

impl<'a> Buffer<'a> {
    pub fn new(rows: &'a dyn Rows, index: Option<u64>, level: Level, limits: Limits) -> Self {
        Buffer {
            rows,
            index,
            runs: &[],
            run: 0,
            writes: Default::default(),
            undo: Vec::new(),
            messages: Vec::new(),
            recent: Recent::default(),
            pages: Pages::default(),
            gaps: None,
            announced: 0,
            bytes: 0,
            work: 0,
            marks: 0,
            innermost: 0,
            held: 0,
            held_limit: usize::MAX,
            exceeded: None,
            level,
            limits,
            row_limit: ROW_BYTES,
            ceiling: 0,
            byte_limit: 0,
            work_limit: 0,
            next_check: 0,
            stopwatch: None,
            interrupts: None,
            draws: 0,
            passed_deleted: false,
            has_touched_data: false,
            stored_keys: None,
            added_keys: 0,
            objects: 0,
            in_store: false,
        }
    }

    /// Gives the next item its budgets. Earlier items cannot be undone after this.
    pub fn start_item(&mut self) {
        self.undo.clear();
        self.passed_deleted = false;
        let limits = self.limits;
        self.byte_limit = self.bytes + limits.command_bytes;
        self.work_limit = self.work + limits.work;
        (self.next_check, self.stopwatch) = (self.work + limits.work.min(CHECK_WORK), None);
        // A byte may count once in a row, and once in the reply.
        self.held_limit = if self.level.carries_limits() {
            (limits.command_bytes / 2).saturating_mul(5)
        } else {
            usize::MAX
        };
        (self.draws, self.held, self.exceeded) = (0, 0, None);
    }

    /// Makes room for a stored value, which may be older than a lowered `memory`.
    pub fn allow_stored(&mut self, bytes: usize) {
        let needed = bytes.saturating_add(VALUE_BYTES).min(self.ceiling);
        if needed > self.limits.command_bytes {
            self.byte_limit += needed - self.limits.command_bytes;
            self.limits.command_bytes = needed;
            self.raise_held_limit((needed / 2).saturating_mul(5));
        }
    }

    pub fn raise_work_limit(&mut self, work: usize) {
        self.work_limit = self.work_limit.saturating_add(work);
    }

    pub fn raise_held_limit(&mut self, bytes: usize) {
        self.held_limit = self.held_limit.max(bytes);
    }

    /// Lifts the bound on work, for an item that ends its slice by itself.
    pub fn lift_work_limit(&mut self) {
        [self.work_limit, self.next_check, self.held_limit] = [usize::MAX; 3];
    }

    /// Lifts all bounds, for the node's own work that has to be done and bounds itself.
    pub fn lift_limits(&mut self) {
        self.lift_work_limit();
        (self.byte_limit, self.limits.memory) = (usize::MAX / 2, None);
    }

    #[inline]
    pub fn spend(&mut self, work: usize) -> Result<()> {
        self.work = self.work.saturating_add(work);
        let is_spent = self.work > self.next_check || self.bytes > self.byte_limit;
        if is_spent || self.held > self.held_limit { self.check() } else { Ok(()) }
    }

    /// Fails if a limit is exceeded, and notes which.
    #[cold]
    fn check(&mut self) -> Result<()> {
        let limits = self.limits;
        self.exceeded = Some(if self.bytes > self.byte_limit {
            limits.size_error("writes")
        } else if self.held > self.held_limit {
            limits.size_error("data read")
        } else if self.work > self.work_limit {
            exceeded(&format!("{} units of work", limits.work), "`command-work` in [limits]")
        } else if self.is_overdue() {
            limits.time_error()
        } else {
            self.next_check = self.work_limit.min(self.work.saturating_add(CHECK_WORK));
            return Ok(());
        });
        Err(Error::TooLarge)
    }

    fn is_overdue(&mut self) -> bool {
        let Some(interrupts) = self.interrupts.filter(|_| self.level.carries_limits()) else {
            return false;
        };
        let stopwatch = self.stopwatch.get_or_insert_with(Stopwatch::start);
        stopwatch.used();
        interrupts.count_check(stopwatch.elapsed() >= self.limits.time)
    }

    pub fn hold(&mut self, bytes: usize) -> Result<()> {
        self.held = self.held.saturating_add(bytes).min(usize::MAX / 2);
        self.spend(bytes / BYTES_PER_WORK)
    }

    fn ask<T>(&mut self, call: impl FnOnce(&dyn Rows) -> T) -> T {
        assert!(!self.in_store, "the store has failed");
        self.in_store = true;
        let answer = call(self.rows);
        self.in_store = false;
        answer
    }

    pub fn get(&mut self, table: Table, key: &[u8]) -> Result<Option<Row>> {
        let row = match self.index {
            Some(_) if table != Table::Parts => self.recent(table, key).clone(),
            index => current(
                (&self.writes, self.runs, index),
                (self.rows, &mut self.in_store),
                table,
                key,
            ),
        };
        self.has_touched_data |= row.is_some();
        let bytes = row.as_ref().map_or(0, |row| row.value.len());
        if bytes >= LARGE_ROW {
            self.allow_stored(bytes);
            self.held += bytes;
        }
        self.spend(2 + bytes / BYTES_PER_WORK)?;
        Ok(row)
    }

    /// Returns a row as it was before the entry. This counts as no work.
    pub fn stored(&mut self, table: Table, key: &[u8]) -> Option<Row> {
        self.ask(|rows| rows.get(table, key))
    }

    /// Lends a row's value to `look`, and returns its result if there is such a row.
    pub fn view<T>(
        &mut self,
        table: Table,
        key: &[u8],
        look: impl FnOnce(&[u8]) -> T,
    ) -> Result<Option<T>> {
        let (mut look, mut seen) = (Some(look), None);
        self.lend(table, key, &mut |value| seen = look.take().map(|look| look(value)))?;
        Ok(seen)
    }

    fn lend(&mut self, table: Table, key: &[u8], look: &mut dyn FnMut(&[u8])) -> Result<()> {
        assert!(!self.in_store, "the store has failed");
        let mut bytes = 0;
        self.in_store = true;
        let mut look = |value: &[u8]| {
            // A panic of `look` is the command's, and not the store's.
            (self.in_store, bytes) = (false, value.len());
            look(value);
            self.in_store = true;
        };
        match self.writes[table as usize].get(key) {
            Some(write) => write.value.iter().for_each(|value| look(value.bytes(self.runs))),
            None => self.rows.get_with(table, key, &mut |_, value| look(value)),
        }
        self.in_store = false;
        self.spend(2 + bytes / BYTES_PER_WORK)
    }

    /// Lends the stored rows of a range to `each`, without the entry's writes.
    fn visit_stored(
        &mut self,
        table: Table,
        (from, to): (Bound<&[u8]>, Bound<&[u8]>),
        order: Order,
        each: &mut Visitor,
    ) -> Result<()> {
        assert!(!self.in_store, "the store has failed");
        self.spend(2)?;
        let (rows, mut result) = (self.rows, Ok(true));
        self.in_store = true;
        rows.scan_with(table, from, to, order, &mut |key, _, value| {
            let bytes = key.len() + value.len();
            (self.in_store, self.has_touched_data) = (false, true);
            result = self.spend(1 + bytes / BYTES_PER_WORK).and_then(|()| each(key, value));
            self.in_store = true;
            matches!(result, Ok(true))
        });
        self.in_store = false;
        result.map(drop)
    }

    /// Returns the entry's copy of a key's row, which a write has to update.
    fn recent(&mut self, table: Table, key: &[u8]) -> &mut Option<Row> {
        self.recent.entry(table, key, || {
            current(
                (&self.writes, self.runs, self.index),
                (self.rows, &mut self.in_store),
                table,
                key,
            )
        })
    }

    /// A page of the stored rows, without the entry's writes.
    fn scan(&mut self, scan: &Scan) -> Page {
        if let Some(page) = self.pages.get(scan) {
            return page;
        }
        let (from, to) = scan.bounds();
        let page =
            Page::new(self.ask(|rows| rows.scan(scan.table, from, to, scan.order, scan.limit)));
        if self.index.is_some() {
            self.pages.keep(scan, &page);
        }
        page
    }

    /// Announces a scan among the parts that have a prefix. At an entry's third call they are all
    /// read, if there are fewer than [`AHEAD_ROWS`], and the entry's later scans use that page.
    pub fn read_ahead(&mut self, prefix: impl FnOnce() -> Vec<u8>) {
        self.announced += 1;
        if self.index.is_none() || self.announced != 3 {
            return;
        }
        let (prefix, order, limit) = (prefix(), Order::Ascending, AHEAD_ROWS);
        let (from, to) = (Bound::Included(prefix[..].into()), prefix_end(&prefix));
        let page = self.scan(&Scan { table: Table::Parts, order, limit, from, to });
        self.pages.whole = (page.len() < limit).then_some((prefix, page));
    }

    /// Writes a row, or deletes it if `value` is `None`.
    pub fn write(&mut self, table: Table, key: &[u8], value: Option<Bytes>) -> Result<()> {
        self.write_value(table, key, value.map(RowValue::Owned))
    }

    /// Writes a part whose bytes may be those of an argument, which are then not copied.
    pub fn write_piece(&mut self, key: &[u8], piece: &[u8]) -> Result<()> {
        self.write_value(Table::Parts, key, Some(RowValue::of(piece, self.runs, self.run)))
    }

    fn write_value(&mut self, table: Table, key: &[u8], value: Option<RowValue>) -> Result<()> {
        let (index, runs) = (self.index.ok_or(Error::NeedsWrite)?, self.runs);
        assert!(table == Table::Strings || key.len() <= ROW_KEY_BYTES, "a row key is too long");
        let length = |value: &Option<RowValue>| value.as_ref().map_or(0, |it| it.bytes(runs).len());
        if length(&value) > self.row_limit {
            self.exceeded = Some(format!(
                "ERR a row exceeds the limit of {ROW_BYTES} bytes; nothing was changed"
            ));
            return Err(Error::TooLarge);
        }
        if table != Table::Parts {
            let new = value.as_ref().map(|value| Row { index, value: value.to_bytes(runs) });
            let old = std::mem::replace(self.recent(table, key), new);
            self.added_keys += i64::from(value.is_some()) - i64::from(old.is_some());
        }
        let key = Bytes::from(key);
        if let Some(gaps) = self.gaps.as_mut().filter(|_| value.is_some()) {
            gaps.put(table, &key);
        }
        self.has_touched_data = true;
        self.bytes += length(&value);
        let before =
            self.writes[table as usize].insert(key.clone(), Write { value, marks: self.marks });
        match &before {
            Some(before) => self.bytes -= length(&before.value),
            None => self.bytes += key.len() + OVERHEAD,
        }
        if before.as_ref().is_none_or(|before| before.marks < self.innermost) {
            self.undo.push((table, key, before));
        }
        if let Some(memory) = self.limits.memory.filter(|it| self.undo.len() > it.rows()) {
            let limit = format!("{} written rows", memory.rows());
            self.exceeded = Some(exceeded(&limit, &memory.setting()));
            return Err(Error::TooLarge);
        }
        self.spend(2)
    }

    /// Says whether this entry has written or deleted a row.
    pub fn has_written(&self, table: Table, key: &[u8]) -> bool {
        self.writes[table as usize].contains_key(key)
    }

    /// Lists the keys with a prefix of the parts that this entry has written or deleted.
    pub fn written(&self, prefix: &[u8]) -> impl Iterator<Item = &Bytes> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let rows = self.writes[Table::Parts as usize].range::<[u8], _>(from).map(|(key, _)| key);
        rows.take_while(move |key| key.starts_with(prefix))
    }

    pub fn publish(&mut self, message: Vec<u8>) -> Result<()> {
        self.index.ok_or(Error::NeedsWrite)?;
        self.bytes += message.len() + OVERHEAD;
        self.messages.push(message);
        self.has_touched_data = true;
        self.spend(1)
    }

    /// The number of keys in all databases.
    pub fn keys(&mut self) -> u64 {
        let stored = self.stored_keys.unwrap_or_else(|| self.ask(|rows| rows.keys()));
        self.stored_keys = Some(stored);
        stored.saturating_add_signed(self.added_keys)
    }

    pub fn mark(&mut self) -> Mark {
        self.marks += 1;
        let outer = std::mem::replace(&mut self.innermost, self.marks);
        let Buffer { bytes, added_keys, .. } = *self;
        Mark { undo: self.undo.len(), outer, messages: self.messages.len(), bytes, added_keys }
    }

    /// Gives up the return to `mark`, and frees the values that only that needed. So a script that
    /// rewrites one row many times keeps one old value.
    pub fn release(&mut self, mark: Mark) {
        self.innermost = mark.outer;
        if self.undo.len() == mark.undo {
            return;
        }
        let is_needless = |(.., before): &mut (Table, Bytes, Option<Write>)| {
            before.as_ref().is_some_and(|before| before.marks >= mark.outer)
        };
        self.undo.extract_if(mark.undo.., is_needless).for_each(drop);
    }

    /// Drops the writes and messages since `mark`. The work stays spent.
    pub fn undo(&mut self, mark: Mark) {
        for (table, key, before) in self.undo.drain(mark.undo..).rev() {
            self.gaps.iter_mut().for_each(|gaps| gaps.put(table, &key));
            match before {
                Some(before) => self.writes[table as usize].insert(key, before),
                None => self.writes[table as usize].remove(&key),
            };
        }
        self.recent.clear();
        self.messages.truncate(mark.messages);
        (self.bytes, self.added_keys) = (mark.bytes, mark.added_keys);
    }

    /// The writes in order, one for each row.
    pub fn into_writes(self) -> Vec<(Table, Bytes, Option<RowValue>)> {
        let mut all = Vec::with_capacity(self.writes.iter().map(BTreeMap::len).sum());
        for (table, writes) in
            [Table::Strings, Table::Keys, Table::Parts].into_iter().zip(self.writes)
        {
            all.extend(writes.into_iter().map(|(key, write)| (table, key, write.value)));
        }
        all
    }
}

/// Reads a row from the writes of the entry with this index, or else from the store.
fn current(
    (writes, runs, index): (&[Writes; 3], &[&[u8]], Option<u64>),
    (rows, in_store): (&dyn Rows, &mut bool),
    table: Table,
    key: &[u8],
) -> Option<Row> {
    if let Some((write, index)) = writes[table as usize].get(key).zip(index) {
        return write.value.as_ref().map(|value| Row { index, value: value.to_bytes(runs) });
    }
    assert!(!*in_store, "the store has failed");
    *in_store = true;
    let row = rows.get(table, key);
    *in_store = false;
    row
}
