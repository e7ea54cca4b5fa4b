//! Frames the records of a trace file with a length and a checksum.
//!
//! A long record has several frames, of which all but the last are full and have their checksum
//! inverted. So a damaged length can still be told from a torn end.

use crate::codec;
use serde::Serialize;
use std::fs::File;
use std::io::{self, BufReader, Read};

/// Maximum length of a frame.
const MAX_FRAME_LEN: usize = 16 << 20;

/// Reads the valid records of a trace file.
pub(super) struct Frames {
    reader: BufReader<File>,
    pub(super) length: u64,
    /// Total size of the valid records read so far.
    pub(super) whole: u64,
    /// Whether reading stopped at a corrupt record, as opposed to a truncated one.
    damaged: bool,
}

/// The data after a file's last valid record.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Rest {
    /// The file ends right after its last valid record.
    Nothing,
    /// A truncated record, as left by a killed process.
    TornEnd,
    /// A corrupt record.
    Damage,
}

impl Frames {
    pub(super) fn of(file: File) -> io::Result<Self> {
        let length = file.metadata()?.len();
        let reader = BufReader::with_capacity(1 << 20, file);
        Ok(Frames { reader, length, whole: 0, damaged: false })
    }

    /// Classifies the rest of the file, after [`next`](Self::next) has returned `None`.
    pub(super) fn rest(&self) -> Rest {
        match (self.whole == self.length, self.damaged) {
            (true, _) => Rest::Nothing,
            (false, false) => Rest::TornEnd,
            (false, true) => Rest::Damage,
        }
    }

    /// Returns the next record's bytes, or `None` at the end of the file or at a torn or corrupt
    /// record.
    pub(super) fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let (mut bytes, mut end) = (Vec::new(), self.whole);
        loop {
            let mut head = [0; 8];
            if !fill(&mut self.reader, &mut head)? {
                return Ok(None);
            }
            let [l0, l1, l2, l3, c0, c1, c2, c3] = head;
            let (start, length) = (bytes.len(), u32::from_le_bytes([l0, l1, l2, l3]) as usize);
            if length > MAX_FRAME_LEN || start + length > codec::MAX_LARGE_BYTES {
                break;
            }
            let checksum = u32::from_le_bytes([c0, c1, c2, c3]);
            if self.reader.by_ref().take(length as u64).read_to_end(&mut bytes)? < length {
                self.damaged = has_wrong_length(length, checksum, &bytes[start..]);
                return Ok(None);
            }
            end += 8 + length as u64;
            match crc32fast::hash(&bytes[start..]) ^ checksum {
                0 => {
                    self.whole = end;
                    return Ok(Some(bytes));
                }
                u32::MAX if length == MAX_FRAME_LEN => {}
                _ => break,
            }
        }
        self.damaged = true;
        Ok(None)
    }
}

/// Tells whether a frame that passes the end of the file is whole, and only has a damaged length.
/// Its checksum then matches a prefix of `rest`. Since a long torn frame would match somewhere by
/// chance, only the lengths that differ in one byte are tried.
fn has_wrong_length(length: usize, checksum: u32, rest: &[u8]) -> bool {
    let with_byte = |shift: usize| (0..256).map(move |it| length & !(255 << shift) | it << shift);
    let mut lengths = Vec::from_iter([0, 8, 16, 24].into_iter().flat_map(with_byte));
    lengths.retain(|length| (1..=rest.len()).contains(length));
    lengths.sort_unstable();
    let (mut hasher, mut from) = (crc32fast::Hasher::new(), 0);
    lengths.into_iter().any(|to| {
        hasher.update(&rest[std::mem::replace(&mut from, to)..to]);
        hasher.clone().finalize() == checksum
    })
}

/// Fills `bytes`. Returns `false` if the input ends first.
fn fill(reader: &mut impl Read, bytes: &mut [u8]) -> io::Result<bool> {
    match reader.read_exact(bytes) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error),
    }
}

/// Appends a record.
pub(super) fn write(bytes: &mut Vec<u8>, record: &impl Serialize) {
    let start = bytes.len();
    bytes.extend_from_slice(&[0; 8]);
    if let Err(error) = codec::encode_large_into(record, bytes) {
        // The record exceeds the codec's limit. A replay will report the missing step.
        tracing::error!(%error, "a step was too large for the trace");
        bytes.truncate(start);
        return;
    }
    frame(bytes, start);
}

/// Frames the record that follows an empty header at `start`.
fn frame(bytes: &mut Vec<u8>, start: usize) {
    let end = bytes.len();
    let last = (end - start - 8).saturating_sub(1) / MAX_FRAME_LEN;
    bytes.resize(end + 8 * last, 0);
    for number in (0..=last).rev() {
        let from = start + 8 + number * MAX_FRAME_LEN;
        let (body, to) = (from..end.min(from + MAX_FRAME_LEN), from + 8 * number);
        let crc = crc32fast::hash(&bytes[body.clone()]);
        let head = [body.len() as u32, if number == last { crc } else { !crc }];
        bytes.copy_within(body, to);
        bytes[to - 8..to].copy_from_slice(head.map(u32::to_le_bytes).as_flattened());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_several_frames_is_read_whole_or_not_at_all() {
        let (long, mut bytes) = ("abc".repeat(MAX_FRAME_LEN * 3 / 4), Vec::new());
        ["first", &long, "last"].iter().for_each(|record| write(&mut bytes, record));
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            let mut frames = Frames::of(file.reopen().unwrap()).unwrap();
            let records = std::iter::from_fn(|| frames.next().unwrap());
            let records: Vec<String> =
                records.map(|it| codec::decode_large(&it).unwrap()).collect();
            (records, frames.rest(), frames.whole)
        };
        let (records, rest, _) = read(&bytes);
        assert!(records == ["first", &long, "last"] && rest == Rest::Nothing);
        let second = 14 + 8 + MAX_FRAME_LEN;
        assert_eq!(read(&bytes[..second]), (vec!["first".into()], Rest::TornEnd, 14));
        for byte in [0, 1, 2] {
            let mut short = Vec::new();
            ["first", "last"].iter().for_each(|record| write(&mut short, record));
            short[byte] ^= 64;
            assert_eq!(read(&short), (vec![], Rest::Damage, 0));
        }
        bytes[second + 100] ^= 1;
        assert_eq!(read(&bytes), (vec!["first".into()], Rest::Damage, 14));
    }
}
