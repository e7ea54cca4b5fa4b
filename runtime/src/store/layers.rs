//! The layers of a store handle: a base commit, and memtables of the later writes.

use std::collections::BTreeMap;
use std::iter;
use std::ops::Bound::{Excluded, Included};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use super::Position;
use super::engine::{Base, Published};
use super::gaps::{Gaps, Reader};
use super::memtable::{FULL, FirstBytes, Frame, Memtable, Span, overlay};
use super::rows::{Direction, EachRow, Row, ScanMode};

/// Threshold for merging: when a handle has more older memtables than this, the small memtables are
/// merged.
const MAX_LAYERS: usize = 8;
/// Maximum size of a merged memtable.
const MAX_MERGED_BYTES: usize = 1 << 20;

/// The bottom layer: an LMDB commit, or a map for a store without a disk.
#[derive(Clone)]
pub(super) enum Origin {
    Disk { published: Arc<Published>, base: Arc<Base> },
    Memory { at: Position, rows: Arc<BTreeMap<Vec<u8>, Vec<u8>>> },
}

/// A base commit with a stack of memtables, each of which continues the write sequence of the
/// memtable below. Store handles share the layers. Each handle sees only the writes up to its own
/// [`Position`], called its *tip*.
#[derive(Clone)]
pub(super) struct Layers {
    pub origin: Origin,
    /// The last seen value of [`Published::epoch`].
    epoch: u64,
    /// Older memtables, oldest first.
    below: Vec<Layer>,
    /// The memtable for the next write.
    pub top: Arc<Memtable>,
}

#[derive(Clone)]
struct Layer {
    table: Arc<Memtable>,
    /// Sequence number of the last visible write in `table`. Later writes were made through a
    /// diverged clone of the store handle, and are ignored.
    upto: u64,
}

impl Layers {
    /// Creates layers with no writes on top of `origin`.
    pub fn over(origin: Origin) -> Self {
        let (at, epoch) = match &origin {
            Origin::Disk { published, base } => (base.at, published.epoch()),
            Origin::Memory { at, .. } => (*at, 0),
        };
        Layers { origin, epoch, below: Vec::new(), top: Memtable::after(at, FULL, None) }
    }

    /// Returns the write position (count and digest) of the bottom layer.
    pub fn base(&self) -> Position {
        match &self.origin {
            Origin::Disk { base, .. } => base.at,
            Origin::Memory { at, .. } => *at,
        }
    }

    /// Returns the store's path, for error messages.
    pub fn path(&self) -> PathBuf {
        match &self.origin {
            Origin::Disk { base, .. } => base.path().to_path_buf(),
            Origin::Memory { .. } => PathBuf::from("memory"),
        }
    }

    /// Returns whether the committing thread has published a change since the last
    /// [`renew`](Self::renew).
    pub fn is_behind(&self) -> bool {
        match &self.origin {
            Origin::Disk { published, .. } => published.epoch() != self.epoch,
            Origin::Memory { .. } => false,
        }
    }

    /// Switches to the newest published commit and drops the memtables that it covers, provided
    /// that the write history ending at `tip` includes that commit. Starts a new memtable if the
    /// current memtable is being committed.
    pub fn renew(&mut self, tip: Position) {
        let Origin::Disk { published, base } = &self.origin else { return };
        let (epoch, newest) = (published.epoch(), published.newest());
        let is_read = self.top.start().stamp < published.read_upto();
        if newest.at.stamp > base.at.stamp
            && self.position_at(newest.at.stamp, tip) == Some(newest.at)
        {
            self.below.retain(|layer| layer.upto > newest.at.stamp);
            let published = Arc::clone(published);
            self.origin = Origin::Disk { published, base: newest };
        }
        self.epoch = epoch;
        if is_read {
            self.begin(tip);
        }
    }

    /// Starts a new memtable for the writes after `tip`.
    pub fn begin(&mut self, tip: Position) {
        let whole = self.top.ends_at(tip);
        let full = match &self.origin {
            Origin::Disk { published, .. } => published.table_bytes().max(FULL),
            Origin::Memory { .. } => FULL,
        };
        let next = Memtable::after(tip, full, whole.then_some(&self.top));
        next.inherit(&self.top);
        let table = std::mem::replace(&mut self.top, next);
        if table.start().stamp < tip.stamp && self.base().stamp < tip.stamp {
            self.below.push(Layer { table, upto: tip.stamp });
        }
        if self.below.len() > MAX_LAYERS {
            self.join();
        }
        if let Origin::Memory { at, rows } = &mut self.origin
            && self.below.iter().map(Layer::bytes).sum::<usize>() >= FULL
        {
            let rows = Arc::make_mut(rows);
            for Layer { table, upto } in self.below.drain(..) {
                for Frame { key, row, .. } in table.part(at.stamp, upto).newest() {
                    match row {
                        Some(row) => rows.insert(key.to_vec(), row.to_vec()),
                        None => rows.remove(key),
                    };
                }
            }
            *at = tip;
        }
    }

    /// Merges the newest small memtables, which pile up when clones of a store handle repeatedly
    /// diverge.
    fn join(&mut self) {
        let mut budget = MAX_MERGED_BYTES;
        let small = self.below.iter().rev().take_while(|layer| {
            let left = budget.checked_sub(layer.bytes());
            budget = left.unwrap_or(0);
            left.is_some()
        });
        let first = self.below.len() - small.count();
        let Some(start) = self.below.get(first).map(|layer| layer.table.start()) else { return };
        let mut bytes = Vec::new();
        let mut upto = start.stamp;
        for layer in self.below.drain(first..) {
            layer.table.copy(layer.table.start().stamp, layer.upto, &mut bytes);
            upto = layer.upto;
        }
        let table = Memtable::after(start, FULL, None);
        let joined = table.extend(&bytes);
        debug_assert_eq!(joined.map(|position| position.stamp), Some(upto));
        self.below.push(Layer { table, upto });
    }

    /// Returns each memtable with the sequence number of its last visible write, oldest first.
    fn tables(&self, tip: u64) -> impl DoubleEndedIterator<Item = (&Arc<Memtable>, u64)> {
        let below = self.below.iter().map(|layer| (&layer.table, layer.upto));
        below.chain(iter::once((&self.top, tip)))
    }

    /// Returns the position after write number `stamp` in the history that ends at `tip`, if that
    /// write is still in memory.
    pub fn position_at(&self, stamp: u64, tip: Position) -> Option<Position> {
        let base = self.base();
        if stamp <= base.stamp {
            return (stamp == base.stamp).then_some(base);
        }
        let (table, _) = self.tables(tip.stamp).find(|(_, upto)| stamp <= *upto)?;
        table.position_at(stamp)
    }

    /// Returns the number of writes in the memtables, up to sequence number `tip`.
    pub fn held(&self, tip: u64) -> u64 {
        self.tables(tip).map(|(table, upto)| upto - table.start().stamp).sum()
    }

    /// Returns the writes after `from` and up to `upto`, the oldest first.
    pub fn since(&self, from: u64, upto: u64) -> Vec<Span> {
        let spans = self.tables(upto).map(|(table, end)| {
            let from = from.max(table.start().stamp);
            Span::of(table, from, end.min(upto))
        });
        spans.filter(|span| !span.is_empty()).collect()
    }

    /// Returns whether a memtable has a write of this key, as of sequence number `tip`.
    pub fn has_written(&self, hashed: (&[u8], u64), tip: u64) -> bool {
        self.tables(tip).any(|(table, upto)| table.find(hashed, upto, |_| ()).is_some())
    }

    /// Looks up a key as of sequence number `tip`, and passes its row to `read`. Fails on a disk
    /// error.
    pub fn row<T>(
        &self,
        key: &[u8],
        tip: u64,
        mut read: impl FnMut(Option<&[u8]>) -> T,
    ) -> Result<T, String> {
        let hashed = (key, super::memtable::hash(key));
        for (table, upto) in self.tables(tip).rev() {
            if let Some(found) = table.find(hashed, upto, &mut read) {
                return Ok(found);
            }
        }
        match &self.origin {
            Origin::Disk { base, .. } => base.row(hashed, read),
            Origin::Memory { rows, .. } => Ok(read(rows.get(key).map(|row| &**row))),
        }
    }

    /// Calls `each` with the rows of a range, until the callback returns `false`.
    pub fn scan(
        &self,
        (range, direction): (Range<Vec<u8>>, Direction),
        tip: u64,
        open: ScanMode,
        mut each: EachRow<'_>,
    ) -> Result<(), String> {
        let mut rest = Some(range).filter(|range| !range.is_empty());
        while let Some(range) = rest {
            self.top.yield_to_writer();
            rest = self.scan_part((range, direction), tip, open, &mut each)?;
        }
        Ok(())
    }

    /// Scans part of a range while holding the memtables' locks. Returns the rest of the range if
    /// the scan paused early.
    fn scan_part(
        &self,
        (range, direction): (Range<Vec<u8>>, Direction),
        tip: u64,
        open: ScanMode,
        each: &mut impl FnMut(Row<'_>) -> Result<bool, String>,
    ) -> Result<Option<Range<Vec<u8>>>, String> {
        let (mut known, mut none) = (self.top.gaps(tip), Gaps::default());
        let gaps = known.as_mut().map_or(&mut none, |known| &mut known.gaps);
        let first_bytes = FirstBytes::of(&(&range.start[..]..&range.end[..]));
        let opened = self.tables(tip).filter_map(|(table, upto)| table.open(upto, first_bytes));
        let opened: Vec<_> = opened.collect();
        let seek = |range: Range<&[u8]>, read: Reader<'_>| match &self.origin {
            Origin::Disk { base, .. } => base.range((range, direction), &opened, open, read),
            Origin::Memory { rows, .. } => {
                let rows = rows.range::<[u8], _>((Included(range.start), Excluded(range.end)));
                let rows = direction.of(rows).map(|(key, row)| Ok((&**key, Some(&**row))));
                read(&mut overlay(&opened, (range, direction), rows))
            }
        };
        gaps.scan(range, direction, seek, each)
    }
}

impl Layer {
    fn bytes(&self) -> usize {
        self.table.bytes(self.table.start().stamp, self.upto)
    }
}
