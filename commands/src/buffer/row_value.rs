//! The value that an entry writes to a row.

use crate::rows::Bytes;
use std::ops::Range;

/// The new value of a row. A piece of a long argument is not copied out of its request.
#[derive(Debug, Eq, PartialEq)]
pub enum RowValue {
    /// Bytes of its own.
    Owned(Bytes),
    /// A range of the batch's run with this index.
    InRun(u32, Range<u32>),
}

impl RowValue {
    /// Refers to `bytes` if they are a part of this run, and copies them otherwise.
    pub(super) fn of(bytes: &[u8], runs: &[&[u8]], run: usize) -> Self {
        let located = || {
            let whole = runs.get(run)?;
            let start = bytes.as_ptr().addr().checked_sub(whole.as_ptr().addr())?;
            let end = Some(start + bytes.len()).filter(|end| *end <= whole.len())?;
            Some(RowValue::InRun(run.try_into().ok()?, start as u32..end.try_into().ok()?))
        };
        located().unwrap_or_else(|| RowValue::Owned(bytes.into()))
    }

    #[inline]
    pub(super) fn bytes<'a>(&'a self, runs: &[&'a [u8]]) -> &'a [u8] {
        match self {
            RowValue::Owned(bytes) => bytes,
            RowValue::InRun(run, at) => &runs[*run as usize][at.start as usize..at.end as usize],
        }
    }

    /// Returns bytes that outlive the runs.
    #[inline]
    pub(crate) fn to_bytes(&self, runs: &[&[u8]]) -> Bytes {
        match self {
            RowValue::Owned(bytes) => bytes.clone(),
            RowValue::InRun(..) => self.bytes(runs).into(),
        }
    }
}
