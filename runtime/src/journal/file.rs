//! One file of a journal: a header, and records one after the other.
//!
//! | where | bytes | meaning |
//! |---|---|---|
//! | block 0 | 8 | `CHRJRNL1` |
//! | | 16 | which journal this is |
//! | | 8 | the file's *turn*: 1, 2, 3, …; the two files of a journal take turns |
//! | | 8 | a number that was drawn for this turn |
//! | | 8 | all its records have higher numbers than this |
//! | | 8 | the length of the file |
//! | | 8 | checksum of the above |
//! | block 1, … | | records, each from the beginning of a block |
//!
//! A record is a checksum (8 bytes), its number (8), the length of its content (4) and the content.
//! The checksum is that of number, length and content, and begins with the number that was drawn.
//! So what an earlier turn left in the file is no record, nor is what a client writes.
//!
//! A block is what a disk writes at least, and what the system's cache does. So no write can hurt a
//! record before it, and a record takes no more of the disk's time than if it was packed.
//!
//! Records go past the system's cache where the file system allows that (module `direct`).

use std::fs::{File, OpenOptions, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::direct::Direct;
use crate::disk::{DiskError, is_at_its_place};

/// What records begin at multiples of.
pub(super) const BLOCK: usize = 4096;
/// What is before a record's content.
pub(super) const HEAD: usize = 20;
const MAGIC: &[u8; 8] = b"CHRJRNL1";
const HEADER: usize = 64;
/// Who may read it: its owner alone, as LMDB's files. The newest writes of clients are in it.
const OWNERS: u32 = 0o600;
/// By how much more, at most: there are fewer blocks in a journal.
const MOST_RECORDS: u64 = 1 << 20;

/// A file of a journal, and where its next record goes.
pub(super) struct JournalFile {
    file: File,
    /// The same file for records, where they can go past the system's cache.
    direct: Option<Direct>,
    path: PathBuf,
    pub header: Header,
    /// Where the last record that was read begins.
    last: usize,
    end: usize,
}

/// What a file says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// Which journal it is of.
    pub journal: u128,
    /// Which turn of the two files it is.
    pub turn: u64,
    /// Begins the checksum of each record.
    drawn: u64,
    /// The number of a record before its first.
    after: u64,
    /// The length of the file.
    pub size: usize,
}

/// A record that is whole.
pub(super) struct Record {
    pub number: u64,
    /// Where its content is.
    pub content: Range<usize>,
}

impl Header {
    /// Of a turn that begins when there is a record of the number `after`.
    pub fn draw(journal: u128, turn: u64, after: u64, size: usize) -> io::Result<Self> {
        let mut drawn = [0; 8];
        getrandom::fill(&mut drawn).map_err(|why| io::Error::other(why.to_string()))?;
        Ok(Header { journal, turn, drawn: u64::from_le_bytes(drawn), after, size })
    }

    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(self.journal.to_le_bytes());
        bytes.extend(self.turn.to_le_bytes());
        bytes.extend(self.drawn.to_le_bytes());
        bytes.extend(self.after.to_le_bytes());
        bytes.extend((self.size as u64).to_le_bytes());
        bytes.extend(xxh3_64_with_seed(&bytes, 0).to_le_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (journal, rest) = bytes.get(8..)?.split_first_chunk()?;
        let (turn, rest) = rest.split_first_chunk()?;
        let (drawn, rest) = rest.split_first_chunk()?;
        let (after, rest) = rest.split_first_chunk()?;
        let (size, _) = rest.split_first_chunk()?;
        let header = Header {
            journal: u128::from_le_bytes(*journal),
            turn: u64::from_le_bytes(*turn),
            drawn: u64::from_le_bytes(*drawn),
            after: u64::from_le_bytes(*after),
            size: usize::try_from(u64::from_le_bytes(*size)).ok()?,
        };
        (bytes.get(..HEADER)? == header.to_bytes()).then_some(header)
    }
}

impl JournalFile {
    /// Makes a file full of zeros, synced.
    pub fn make(path: &Path, header: Header) -> Result<Self, DiskError> {
        let refused = |why| DiskError::io("make the journal", path, why);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(OWNERS);
        let file = options.open(path).map_err(refused)?;
        let mut made = JournalFile::of(file, path, header);
        made.fill(0, header.size).map_err(refused)?;
        made.begin(header)?;
        Ok(made)
    }

    /// Opens a file and reads its header. Its records are to be read next.
    pub fn open(path: &Path) -> Result<Self, DiskError> {
        let refused = |why| DiskError::io("open the journal", path, why);
        let file = OpenOptions::new().read(true).write(true).open(path).map_err(refused)?;
        // An earlier version let others read it.
        let metadata = file.metadata().map_err(refused)?;
        if metadata.permissions().mode() & 0o777 & !OWNERS != 0 {
            file.set_permissions(Permissions::from_mode(OWNERS)).map_err(refused)?;
        }
        let mut bytes = [0; HEADER];
        let length = metadata.len();
        let header = match file.read_exact_at(&mut bytes, 0) {
            Ok(()) => Header::from_bytes(&bytes),
            Err(why) if why.kind() == io::ErrorKind::UnexpectedEof => None,
            Err(why) => return Err(refused(why)),
        };
        let damaged = |what| DiskError::Damaged { path: path.to_path_buf(), what };
        let header = header
            .ok_or_else(|| damaged("it is not a journal file, or its header is damaged".into()))?;
        if length < header.size as u64 {
            let what = format!("it was truncated: it had {} bytes, and has {length}", header.size);
            return Err(damaged(what));
        }
        Ok(JournalFile::of(file, path, header))
    }

    fn of(file: File, path: &Path, header: Header) -> Self {
        let direct = Direct::open(&file, path, BLOCK);
        JournalFile { file, direct, path: path.to_path_buf(), header, last: BLOCK, end: BLOCK }
    }

    /// Begins another turn, when nothing in the file is needed any more. It may grow.
    pub fn begin(&mut self, header: Header) -> Result<(), DiskError> {
        let refused = |why| DiskError::io("write to", &self.path, why);
        self.file.write_all_at(&header.to_bytes(), 0).map_err(refused)?;
        self.sync()?;
        (self.header, self.end) = (header, BLOCK);
        Ok(())
    }

    /// Makes the file longer, with zeros that are written, so that no later write has to find room.
    /// If there is none for all of them, it stays as long as it was.
    pub fn fill(&self, from: usize, to: usize) -> io::Result<()> {
        let filled = self.write_zeros(from, to);
        if filled.is_err() {
            // What it got is for others, too. If it stays, it is not used.
            let _ = self.file.set_len(from as u64);
        }
        filled
    }

    fn write_zeros(&self, from: usize, to: usize) -> io::Result<()> {
        const PIECE: usize = 1 << 20;
        let zeros = vec![0; PIECE.min(to - from)];
        for at in (from..to).step_by(PIECE) {
            self.file.write_all_at(&zeros[..zeros.len().min(to - at)], at as u64)?;
        }
        self.file.sync_all()
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether no record of its turn was read.
    pub fn is_empty(&self) -> bool {
        self.end == BLOCK
    }

    /// Which share of it is in use.
    pub fn share(&self) -> f64 {
        self.end as f64 / self.header.size as f64
    }

    /// Whether a record of this length fits behind the last.
    pub fn fits(&self, length: usize) -> bool {
        length <= self.header.size - self.end
    }

    /// Writes a record, which has room for its head, and syncs it.
    pub fn append(&mut self, number: u64, record: &mut [u8]) -> Result<(), DiskError> {
        let length = (record.len() - HEAD) as u32;
        record[8..16].copy_from_slice(&number.to_le_bytes());
        record[16..HEAD].copy_from_slice(&length.to_le_bytes());
        let sum = xxh3_64_with_seed(&record[8..], self.header.drawn);
        record[..8].copy_from_slice(&sum.to_le_bytes());
        let refused = |why| DiskError::io("write to", &self.path, why);
        let written = match &mut self.direct {
            Some(direct) => direct.write(record, self.end as u64),
            None => self.file.write_all_at(record, self.end as u64),
        };
        written.map_err(refused)?;
        self.sync()?;
        self.end += record.len().next_multiple_of(BLOCK);
        Ok(())
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.file.sync_data().map_err(|why| DiskError::io("sync", &self.path, why))
    }

    /// An error if the file has been removed or replaced since it was opened.
    pub fn is_at_its_place(&self) -> Result<(), DiskError> {
        is_at_its_place(&self.file, &self.path)
    }

    /// The whole file.
    pub fn bytes(&self) -> Result<Vec<u8>, DiskError> {
        let mut bytes = vec![0; self.header.size];
        let read = self.file.read_exact_at(&mut bytes, 0);
        read.map_err(|why| DiskError::io("read", &self.path, why))?;
        Ok(bytes)
    }

    /// The records in the bytes of this file. The next one goes behind them.
    ///
    /// What is not whole is the end, for a record is written when the one before it is durable.
    /// Hence a whole one behind it is damage.
    pub fn records(&mut self, bytes: &[u8]) -> Result<Vec<Record>, DiskError> {
        let mut records: Vec<Record> = Vec::new();
        let mut at = BLOCK;
        while let Some(record) = self.record(bytes, at)
            && records.last().is_none_or(|last| last.number + 1 == record.number)
        {
            (self.last, at) = (at, record.content.end.next_multiple_of(BLOCK));
            records.push(record);
        }
        for behind in (at..bytes.len()).step_by(BLOCK) {
            if let Some(Record { number, .. }) = self.record(bytes, behind) {
                let what = format!(
                    "the record at byte {at} is invalid, but record {number} follows at byte \
                     {behind}"
                );
                return Err(DiskError::Damaged { path: self.path.clone(), what });
            }
        }
        self.end = at;
        Ok(records)
    }

    fn record(&self, bytes: &[u8], at: usize) -> Option<Record> {
        let (sum, rest) = bytes.get(at..)?.split_first_chunk()?;
        let number = u64::from_le_bytes(*rest.first_chunk()?);
        let length = u32::from_le_bytes(*rest.get(8..)?.first_chunk()?) as usize;
        let covered = rest.get(..HEAD - 8 + length)?;
        // Looked at first, so that what clients have written is seldom summed up.
        let may_be = (1..MOST_RECORDS).contains(&number.wrapping_sub(self.header.after));
        let is_whole = || xxh3_64_with_seed(covered, self.header.drawn) == u64::from_le_bytes(*sum);
        let content = at + HEAD..at + HEAD + length;
        (may_be && is_whole()).then_some(Record { number, content })
    }

    /// Writes the header and the last record again, and syncs them.
    ///
    /// What a process wrote whose sync failed may be in the system's cache alone, and look as if it
    /// was on the disk.
    pub fn renew(&self) -> Result<(), DiskError> {
        let refused = |why| DiskError::io("write to", &self.path, why);
        self.file.write_all_at(&self.header.to_bytes(), 0).map_err(refused)?;
        let mut bytes = vec![0; self.end - self.last];
        self.file.read_exact_at(&mut bytes, self.last as u64).map_err(refused)?;
        self.file.write_all_at(&bytes, self.last as u64).map_err(refused)?;
        self.sync()
    }
}
