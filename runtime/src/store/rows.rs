//! Encoded rows: their checksums, and the merging of layers in a scan.

use std::cmp::Ordering;
use std::iter;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::{MAX_KEY_LEN, hex};

/// An encoded key and its encoded row.
pub(super) type Row<'a> = (&'a [u8], &'a [u8]);

/// A callback for the rows of a scan, which returns whether to go on.
pub(super) type EachRow<'e> = &'e mut dyn FnMut(Row<'_>) -> Result<bool, String>;

/// What a scan reads.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum ScanMode {
    /// Keys and rows, with their checksums verified.
    Rows,
    /// Keys only, without touching the overflow pages of large rows.
    Keys,
}

/// Direction of a scan. In both, the range includes its start and excludes its end.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Direction {
    Ascending,
    Descending,
}

impl Direction {
    /// Returns the bound of a range at which a scan begins.
    pub fn near<'a>(self, range: &Range<&'a [u8]>) -> &'a [u8] {
        if self == Direction::Ascending { range.start } else { range.end }
    }

    /// Returns whether `key` is past the range in this direction.
    #[inline]
    pub fn is_beyond(self, range: &Range<&[u8]>, key: &[u8]) -> bool {
        if self == Direction::Ascending { key >= range.end } else { key < range.start }
    }

    /// Returns the bound at which a scan resumes after `key`.
    pub fn behind(self, key: &[u8]) -> Vec<u8> {
        if self == Direction::Ascending { after(key) } else { key.to_vec() }
    }

    /// Iterates over `items`, which must be in ascending order, forwards or backwards according to
    /// this direction.
    pub fn of<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        iter::from_fn(
            move || if self == Direction::Ascending { items.next() } else { items.next_back() },
        )
    }
}

/// Returns the smallest key that is greater than `key`.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Converts bounds to a range that includes its start and excludes its end.
pub(super) fn half_open((from, to): (Bound<Vec<u8>>, Bound<Vec<u8>>)) -> Range<Vec<u8>> {
    let start = match from {
        Included(key) => key,
        Excluded(key) => after(&key),
        Unbounded => Vec::new(),
    };
    let end = match to {
        Included(key) => after(&key),
        Excluded(key) => key,
        Unbounded => vec![u8::MAX; MAX_KEY_LEN + 1],
    };
    start..end
}

/// A key with its new row, or with `None` for a delete.
pub(super) type Written<'a> = (&'a [u8], Option<&'a [u8]>);

/// Merges two streams of writes that are both sorted in scan order. If a key is in both, the write
/// from `upper` wins.
///
/// Deletes are passed on for the scan to filter. Skipping them here could traverse thousands of
/// deletes whose keys a higher layer has rewritten.
pub(super) fn layered<'a>(
    direction: Direction,
    upper: impl Iterator<Item = Written<'a>>,
    lower: impl Iterator<Item = Result<Written<'a>, String>>,
) -> impl Iterator<Item = Result<Written<'a>, String>> {
    let (mut upper, mut lower) = (upper.peekable(), lower.peekable());
    iter::from_fn(move || {
        let order = match (upper.peek(), lower.peek()) {
            (None, _) | (_, Some(Err(_))) => return lower.next(),
            (Some(_), None) => Ordering::Less,
            (Some((upper, _)), Some(Ok((lower, _)))) if direction == Direction::Ascending => {
                upper.cmp(lower)
            }
            (Some((upper, _)), Some(Ok((lower, _)))) => lower.cmp(upper),
        };
        if order == Ordering::Greater {
            return lower.next();
        }
        if order == Ordering::Equal {
            lower.next();
        }
        upper.next().map(Ok)
    })
}

/// Returns the checksum of a write: of its key, of whether it is a put or a delete, and of its row.
pub(super) fn row_crc(key: &[u8], row: Option<&[u8]>) -> u32 {
    /// Input up to this size is concatenated first, because the CRC is slow on short pieces.
    const SHORT: usize = 256;
    // A key's length fits in 16 bits, so this encoding is unambiguous.
    let (length, kind) = ((key.len() as u16).to_le_bytes(), [u8::from(row.is_some())]);
    let pieces = [&length[..], key, &kind, row.unwrap_or_default()];
    let mut crc = crc32fast::Hasher::new();
    if pieces.iter().map(|piece| piece.len()).sum::<usize>() <= SHORT {
        let (mut bytes, mut end) = ([0; SHORT], 0);
        for piece in pieces {
            bytes[end..end + piece.len()].copy_from_slice(piece);
            end += piece.len();
        }
        crc.update(&bytes[..end]);
    } else {
        pieces.into_iter().for_each(|piece| crc.update(piece));
    }
    crc.finalize()
}

/// Verifies a stored value's checksum, and returns the row without it.
pub(super) fn open<'a>(key: &[u8], value: &'a [u8]) -> Result<&'a [u8], String> {
    let (row, found) = value
        .split_last_chunk()
        .ok_or_else(|| format!("the row at {} has no checksum", hex(key)))?;
    check(key, *found, row_crc(key, Some(row))).map(|()| row)
}

/// Starts the checksum of a put, for a row that is read in pieces.
pub(super) fn put_hasher(key: &[u8]) -> crc32fast::Hasher {
    crc32fast::Hasher::new_with_initial(row_crc(key, Some(&[])))
}

/// Compares a row's stored checksum with the computed one.
pub(super) fn check(key: &[u8], stored: [u8; 4], computed: u32) -> Result<(), String> {
    if u32::from_le_bytes(stored) == computed {
        Ok(())
    } else {
        Err(format!("the row at {} does not match its checksum", hex(key)))
    }
}

/// Locks a mutex and ignores poisoning, which is safe where every update is one assignment.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// All rows are deleted in one layer, and rewritten in a newer layer. Reading the first row
    /// must not iterate over the other rows' tombstones.
    #[test]
    fn deletes_below_rows_that_are_written_anew_are_not_passed() {
        let keys: Vec<[u8; 2]> = (0..1000_u16).map(u16::to_be_bytes).collect();
        let seen = Cell::new(0);
        let layer = |row| keys.iter().map(move |key| (&key[..], row));
        let deleted = layer(None).inspect(|_| seen.set(seen.get() + 1));
        let base = layer(Some(&b"old"[..])).map(Ok);
        let mut rows = layered(
            Direction::Ascending,
            layer(Some(&b"new"[..])),
            layered(Direction::Ascending, deleted, base),
        );
        assert_eq!(rows.next(), Some(Ok((&keys[0][..], Some(&b"new"[..])))));
        assert!(seen.get() < 5, "{} deletes were passed", seen.get());
        assert_eq!(rows.count(), 999);
    }
}
