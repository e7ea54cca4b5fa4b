//! The bytes of rows: how they are sealed, and how one layer of them lies over another.

use std::cmp::Ordering;
use std::iter;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::hex;

/// A row as it is read: the bytes of its key, and its own.
pub(super) type Row<'a> = (&'a [u8], &'a [u8]);

/// What a scan reads.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Open {
    /// When rows are read, and compared with their checksums.
    Rows,
    /// When rows are left unread: their pages are not touched, be they ever so long.
    Keys,
}

/// In which order a scan reads keys. Its range includes its start and excludes its end either way.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Way {
    Up,
    Down,
}

impl Way {
    /// The bound of a range at which a scan begins.
    pub fn near<'a>(self, range: &Range<&'a [u8]>) -> &'a [u8] {
        if self == Way::Up { range.start } else { range.end }
    }

    /// Whether a scan that comes to this key has left its range.
    pub fn is_beyond(self, range: &Range<&[u8]>, key: &[u8]) -> bool {
        if self == Way::Up { key >= range.end } else { key < range.start }
    }

    /// The bound at which a scan goes on that has passed this key.
    pub fn behind(self, key: &[u8]) -> Vec<u8> {
        if self == Way::Up { after(key) } else { key.to_vec() }
    }

    /// Ascending items, in this order.
    pub fn of<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        iter::from_fn(move || if self == Way::Up { items.next() } else { items.next_back() })
    }
}

/// The least bytes that are greater than these.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// A row as it was written; `None` for a delete.
pub(super) type Written<'a> = (&'a [u8], Option<&'a [u8]>);

/// `upper` over `lower`, both in the order of a scan: a key in both is as `upper` has it.
///
/// Deletes stay among what was written, for the scan to leave out at the end. A layer that looked
/// for its next row that is left could pass thousands of deletes, of keys that the layer above has
/// written anew.
pub(super) fn layered<'a>(
    way: Way,
    upper: impl Iterator<Item = Written<'a>>,
    lower: impl Iterator<Item = Result<Written<'a>, String>>,
) -> impl Iterator<Item = Result<Written<'a>, String>> {
    let (mut upper, mut lower) = (upper.peekable(), lower.peekable());
    iter::from_fn(move || {
        let order = match (upper.peek(), lower.peek()) {
            (None, _) | (_, Some(Err(_))) => return lower.next(),
            (Some(_), None) => Ordering::Less,
            (Some((upper, _)), Some(Ok((lower, _)))) if way == Way::Up => upper.cmp(lower),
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

/// The checksum of a write: of its key, of whether it is a put or a delete, and of its row.
pub(super) fn seal(key: &[u8], row: Option<&[u8]>) -> u32 {
    /// So many bytes are put side by side first: short pieces take a checksum much longer.
    const SHORT: usize = 256;
    // Keys are at most 511 bytes, so no two writes give the checksum the same bytes.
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

/// The row in a value, if its seal is whole.
pub(super) fn open<'a>(key: &[u8], value: &'a [u8]) -> Result<&'a [u8], String> {
    let (row, found) = value
        .split_last_chunk()
        .ok_or_else(|| format!("the row at {} has no checksum", hex(key)))?;
    if u32::from_le_bytes(*found) == seal(key, Some(row)) {
        Ok(row)
    } else {
        Err(format!("the row at {} does not match its checksum", hex(key)))
    }
}

/// A lock of which the data is whole even if a thread that held it panicked: every update is one
/// assignment.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// All rows were deleted, and are written anew in a newer layer: the first of them is found
    /// without a look at the deletes of the others.
    #[test]
    fn deletes_below_rows_that_are_written_anew_are_not_passed() {
        let keys: Vec<[u8; 2]> = (0..1000_u16).map(u16::to_be_bytes).collect();
        let seen = Cell::new(0);
        let layer = |row| keys.iter().map(move |key| (&key[..], row));
        let deleted = layer(None).inspect(|_| seen.set(seen.get() + 1));
        let base = layer(Some(&b"old"[..])).map(Ok);
        let mut rows = layered(Way::Up, layer(Some(&b"new"[..])), layered(Way::Up, deleted, base));
        assert_eq!(rows.next(), Some(Ok((&keys[0][..], Some(&b"new"[..])))));
        assert!(seen.get() < 5, "{} deletes were passed", seen.get());
        assert_eq!(rows.count(), 999);
    }
}
