//! Frames the records of a trace file with a length and a checksum.

use crate::codec;
use serde::Serialize;
use std::fs::File;
use std::io::{self, BufReader, Read};

/// Maximum length of a trace record: twice the maximum length of a message.
const MAX_RECORD_LEN: usize = 16 << 20;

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
        let mut head = [0; 8];
        if !fill(&mut self.reader, &mut head)? {
            return Ok(None);
        }
        let [l0, l1, l2, l3, c0, c1, c2, c3] = head;
        let length = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
        if length > MAX_RECORD_LEN {
            self.damaged = true;
            return Ok(None);
        }
        let mut bytes = vec![0; length];
        if !fill(&mut self.reader, &mut bytes)? {
            return Ok(None);
        }
        if crc32fast::hash(&bytes) != u32::from_le_bytes([c0, c1, c2, c3]) {
            self.damaged = true;
            return Ok(None);
        }
        self.whole += 8 + length as u64;
        Ok(Some(bytes))
    }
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
    if let Err(error) = codec::encode_into(record, bytes) {
        // The record exceeds the codec's limit. A replay will report the missing step.
        tracing::error!(%error, "a step was too large for the trace");
        bytes.truncate(start);
        return;
    }
    let length = (bytes.len() - start - 8) as u32; // bounded by the codec's limit
    let crc = crc32fast::hash(&bytes[start + 8..]);
    bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
    bytes[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
}
