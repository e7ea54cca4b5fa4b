//! Ranges of keys in which a store has no row, which scans jump over.
//!
//! Scans must step over tombstones for as long as the tombstones are in a memtable. Every scan of a
//! queue would thus revisit all recently popped rows. So a scan records consecutive tombstones as a
//! *gap*, and a later put into a gap splits it. Gaps describe a store handle's logical contents, so
//! they stay valid across commits.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;

use super::rows::{Direction, Row, Written, after};

/// Number of consecutive deleted keys after which a scan records their range as a gap (a range
/// without rows), or looks for a known gap to skip.
const MIN_GAP_DELETES: usize = 8;
/// Number of consecutive deleted keys after which a scan releases its locks, so that a scan on
/// another thread does not block the actor's writes.
const YIELD_DELETES: usize = 512;
/// Maximum number of recorded gaps. At this limit all gaps are dropped, and scans rediscover the
/// gaps that matter.
const MAX_GAPS: usize = 4096;

/// Key ranges that contain no rows, indexed by start key. The ranges are disjoint, and each has
/// `start < end`.
#[derive(Default)]
pub(super) struct Gaps(BTreeMap<Vec<u8>, Gap>);

struct Gap {
    /// Exclusive end key.
    end: Vec<u8>,
    /// Whether a scan has used the gap since it was [inherited](Gaps::inherit) from the previous
    /// memtable.
    is_used: bool,
}

/// The newest write of each key in a range, in the order of a scan.
pub(super) type Writes<'i, 'a> = &'i mut dyn Iterator<Item = Result<Written<'a>, String>>;
/// A callback that consumes the [`Writes`] of a range.
pub(super) type Reader<'r> = &'r mut dyn FnMut(Writes<'_, '_>) -> Result<(), String>;

impl Gaps {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the gaps to carry over to the next memtable: only those that a scan has used.
    pub fn inherit(&self) -> Gaps {
        let used = self.0.iter().filter(|(_, gap)| gap.is_used);
        let unused = |gap: &Gap| Gap { end: gap.end.clone(), is_used: false };
        Gaps(used.map(|(start, gap)| (start.clone(), unused(gap))).collect())
    }

    /// Splits the gap that contains a newly written key, if any.
    pub fn put(&mut self, key: &[u8]) {
        let Some((start, gap)) = self.around(key) else { return };
        let rest = Gap { end: std::mem::replace(&mut gap.end, key.to_vec()), ..*gap };
        if start == key {
            self.0.remove(key);
        }
        self.insert(after(key), rest);
    }

    /// Passes the rows of a range to `each` until it returns `false`. `seek` supplies the writes of
    /// a range. Returns the unscanned rest of the range if the scan paused at a known gap, or after
    /// [`YIELD_DELETES`] consecutive deletes.
    pub fn scan(
        &mut self,
        mut range: Range<Vec<u8>>,
        direction: Direction,
        seek: impl FnOnce(Range<&[u8]>, Reader<'_>) -> Result<(), String>,
        each: &mut impl FnMut(Row<'_>) -> Result<bool, String>,
    ) -> Result<Option<Range<Vec<u8>>>, String> {
        self.narrow(&mut range, direction);
        if range.is_empty() {
            return Ok(None);
        }
        let (left, mut stop) = (&range.start[..]..&range.end[..], None);
        seek(left.clone(), &mut |writes| {
            stop = self.pass(writes, direction.near(&left), direction, each)?;
            Ok(())
        })?;
        Ok(stop.map(|stop| {
            if direction == Direction::Ascending { stop..range.end } else { range.start..stop }
        }))
    }

    /// Passes the live rows in `writes` to `each`, and records long sequences of deletes as gaps.
    /// `near` is the bound at which the scan starts. Returns the bound at which to resume, if the
    /// scan paused early.
    fn pass(
        &mut self,
        writes: Writes<'_, '_>,
        near: &[u8],
        direction: Direction,
        each: &mut impl FnMut(Row<'_>) -> Result<bool, String>,
    ) -> Result<Option<Vec<u8>>, String> {
        // The last live key, the last deleted key, and the number of deletes since the last live
        // key.
        let (mut live, mut dead, mut deletes) = (None, near, 0);
        let passed = |live: Option<&[u8]>, dead: &[u8]| {
            let near = live.map_or_else(|| near.to_vec(), |key| direction.behind(key));
            match direction {
                Direction::Ascending => near..direction.behind(dead),
                Direction::Descending => direction.behind(dead)..near,
            }
        };
        for write in writes {
            let (key, row) = write?;
            let Some(row) = row else {
                (dead, deletes) = (key, deletes + 1);
                if deletes >= YIELD_DELETES
                    || deletes >= MIN_GAP_DELETES && self.around(key).is_some()
                {
                    self.add(passed(live, dead));
                    return Ok(Some(direction.behind(key)));
                }
                continue;
            };
            if deletes >= MIN_GAP_DELETES {
                self.add(passed(live, dead));
            }
            (live, deletes) = (Some(key), 0);
            if !each((key, row))? {
                break;
            }
        }
        if deletes >= MIN_GAP_DELETES {
            self.add(passed(live, dead));
        }
        Ok(None)
    }

    /// Shrinks `range` to skip the gap in which the scan would start.
    fn narrow(&mut self, range: &mut Range<Vec<u8>>, direction: Direction) {
        if direction == Direction::Ascending {
            if let Some((_, gap)) = self.around(&range.start) {
                gap.is_used = true;
                range.start.clone_from(&gap.end);
            }
            return;
        }
        let mut below = self.0.range_mut::<[u8], _>((Unbounded, Excluded(&range.end[..])));
        if let Some((start, gap)) = below.next_back().filter(|(_, gap)| gap.end >= range.end) {
            gap.is_used = true;
            range.end.clone_from(start);
        }
    }

    /// Returns the gap that contains `key`, and its start.
    fn around(&mut self, key: &[u8]) -> Option<(&[u8], &mut Gap)> {
        let (start, gap) = self.0.range_mut::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < &gap.end[..]).then_some((start, gap))
    }

    /// Adds a gap, merging it with any overlapping or adjacent gaps.
    fn add(&mut self, Range { mut start, mut end }: Range<Vec<u8>>) {
        while let Some((other, gap)) =
            self.0.range::<[u8], _>((Unbounded, Included(&end[..]))).next_back()
            && gap.end >= start
        {
            let other = other.clone();
            end = end.max(gap.end.clone());
            self.0.remove(&other);
            start = start.min(other);
        }
        self.insert(start, Gap { end, is_used: true });
    }

    fn insert(&mut self, start: Vec<u8>, gap: Gap) {
        if self.0.len() >= MAX_GAPS {
            self.0.clear();
        }
        if start < gap.end {
            self.0.insert(start, gap);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn a_long_run_of_deletes_is_passed_in_bounded_parts() {
        for direction in [Direction::Ascending, Direction::Descending] {
            let keys: Vec<_> = (0..4 * YIELD_DELETES as u16 + 1).map(u16::to_be_bytes).collect();
            let (live, seen) = (keys[2 * YIELD_DELETES], Cell::new(0));
            let seek = |range: Range<&[u8]>, read: Reader<'_>| {
                let within = direction.of(keys.iter().filter(|key| range.contains(&&key[..])));
                let within = within.inspect(|_| seen.set(seen.get() + 1));
                read(&mut within.map(|key| Ok((&key[..], (*key == live).then_some(&[][..])))))
            };
            let (mut gaps, mut rest, mut found) =
                (Gaps::default(), Some(vec![]..vec![255]), vec![]);
            while let Some(range) = rest {
                let mut each = |(key, _): Row<'_>| {
                    found.push(key.to_vec());
                    Ok(true)
                };
                rest = gaps.scan(range, direction, seek, &mut each).unwrap();
                assert!(seen.take() <= YIELD_DELETES + 1);
            }
            assert_eq!(found, [live]);
        }
    }

    /// Simulates a priority queue whose deletes stay in memory: pops the first row, and sometimes
    /// reinserts a popped one.
    #[test]
    fn a_scan_does_not_pass_the_same_deletes_again() {
        for direction in [Direction::Ascending, Direction::Descending] {
            let key = |number: u16| number.to_be_bytes().to_vec();
            let mut all: BTreeMap<_, _> = (0..3000).map(|number| (key(number), true)).collect();
            let (mut gaps, mut rng) = (Gaps::default(), fastrand::Rng::with_seed(1));
            for step in 0..3000 {
                let (seen, mut first) = (Cell::new(0), None);
                let seek = |range: Range<&[u8]>, read: Reader<'_>| {
                    let writes = all.range::<[u8], _>((Included(range.start), Excluded(range.end)));
                    let writes = direction.of(writes).inspect(|_| seen.set(seen.get() + 1));
                    read(&mut writes.map(|(key, is)| Ok((&key[..], is.then_some(&[][..])))))
                };
                let mut each = |(key, _): Row<'_>| Ok(first.replace(key.to_vec()).is_some());
                let mut rest = Some(vec![]..vec![255]);
                while let Some(range) = rest {
                    rest = gaps.scan(range, direction, seek, &mut each).unwrap();
                }
                let right =
                    direction.of(all.iter()).find(|(_, is)| **is).map(|(key, _)| key.clone());
                assert_eq!(first, right);
                assert!(
                    seen.get() <= 4 * MIN_GAP_DELETES,
                    "step {step} has seen {} writes",
                    seen.get()
                );
                all.insert(first.unwrap(), false);
                if step % 3 == 0 {
                    let back = key(rng.u16(..3000));
                    gaps.put(&back);
                    all.insert(back, true);
                }
            }
        }
    }
}
