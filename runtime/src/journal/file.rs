//! One file of a journal: a header, and records one after the other.
//!
//! | where | bytes | meaning |
//! |---|---|---|
//! | block 0 | 8 | `CHRJRNL1` |
//! | | 16 | the journal's id |
//! | | 8 | the file's *generation*: 1, 2, 3, …, alternating between the two files |
//! | | 8 | a random salt for this generation |
//! | | 8 | all its records have higher numbers than this |
//! | | 8 | the length of the file |
//! | | 8 | checksum of the above |
//! | block 1, … | | records, each from the beginning of a block |
//!
//! A record is a checksum (8 bytes), its number (8), the content's length (4) and the content. The
//! checksum covers the other three and is seeded with the salt. So neither leftovers of an earlier
//! generation nor a client's data can pass for a record.
//!
//! Disks and the page cache write whole blocks. So writing a block-aligned record cannot damage
//! earlier records, and is no slower than packing records tightly.
//!
//! Records bypass the page cache where possible (module `direct`).

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, BufReader, Read, Seek};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::direct::Direct;
use crate::disk::{DiskError, Inode};
use crate::store::Originals;

/// Milliseconds that are added to each sync.
static SYNC_DELAY: AtomicU64 = AtomicU64::new(0);

/// Simulates a slow disk for all journals of this process.
pub fn delay_syncs(millis: u64) {
    SYNC_DELAY.store(millis, Relaxed);
}

/// Alignment of records in the file.
pub(super) const BLOCK: usize = 4096;
/// Size of a record's header.
pub(super) const RECORD_HEADER: usize = 20;
const MAGIC: &[u8; 8] = b"CHRJRNL1";
const HEADER: usize = 64;
/// File mode: owner only, as for LMDB's files, since the journal contains clients' data.
const FILE_MODE: u32 = 0o600;
/// Upper bound on the number of records in a journal file. Each record takes at least one block,
/// and no file has this many blocks.
const MAX_RECORDS: u64 = 1 << 20;

/// An open journal file with its append offset.
pub(super) struct JournalFile {
    file: File,
    inode: Inode,
    /// A second descriptor with `O_DIRECT` for writing records, if supported.
    direct: Option<Direct>,
    path: PathBuf,
    pub header: Header,
    /// Byte offset of the last record that was read from the file.
    last: usize,
    end: usize,
    /// The bytes that its records refer to. They count as used, since they take memory like others.
    pub omitted: usize,
    /// The strings that later records may refer to.
    pub originals: Originals,
}

/// The header in a journal file's first block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The journal's id.
    pub journal: u128,
    /// Increases by one each time the journal rotates between its two files.
    pub generation: u64,
    /// Random seed of the records' checksums.
    salt: u64,
    /// All records in the file have higher numbers than this.
    after: u64,
    /// The length of the file.
    pub size: usize,
}

/// A record with a valid checksum.
pub(super) struct Record {
    pub number: u64,
    pub content: Vec<u8>,
}

impl Header {
    /// Creates a header with a new random salt, for records numbered above `after`.
    pub fn generate(journal: u128, generation: u64, after: u64, size: usize) -> io::Result<Self> {
        let mut salt = [0; 8];
        getrandom::fill(&mut salt).map_err(|why| io::Error::other(why.to_string()))?;
        Ok(Header { journal, generation, salt: u64::from_le_bytes(salt), after, size })
    }

    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(self.journal.to_le_bytes());
        bytes.extend(self.generation.to_le_bytes());
        bytes.extend(self.salt.to_le_bytes());
        bytes.extend(self.after.to_le_bytes());
        bytes.extend((self.size as u64).to_le_bytes());
        bytes.extend(xxh3_64_with_seed(&bytes, 0).to_le_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (journal, rest) = bytes.get(8..)?.split_first_chunk()?;
        let (generation, rest) = rest.split_first_chunk()?;
        let (salt, rest) = rest.split_first_chunk()?;
        let (after, rest) = rest.split_first_chunk()?;
        let (size, _) = rest.split_first_chunk()?;
        let header = Header {
            journal: u128::from_le_bytes(*journal),
            generation: u64::from_le_bytes(*generation),
            salt: u64::from_le_bytes(*salt),
            after: u64::from_le_bytes(*after),
            size: usize::try_from(u64::from_le_bytes(*size)).ok()?,
        };
        // Offsets and counters are computed from these fields, and must not overflow.
        let is_in_range = header.size > BLOCK
            && header.size.is_multiple_of(BLOCK)
            && header.generation.max(header.after) <= u64::MAX / 2;
        (is_in_range && bytes.get(..HEADER)? == header.to_bytes()).then_some(header)
    }
}

impl JournalFile {
    /// Creates a zero-filled file with this header, and syncs it.
    pub fn make(path: &Path, header: Header) -> Result<Self, DiskError> {
        let refused = |why| DiskError::io("make the journal", path, why);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(FILE_MODE);
        let file = options.open(path).map_err(refused)?;
        let mut made = JournalFile::of(file, path, header)?;
        made.fill(0, header.size).map_err(refused)?;
        made.begin(header)?;
        Ok(made)
    }

    /// Opens a file and reads its header. Call [`records`](Self::records) before appending.
    pub fn open(path: &Path) -> Result<Self, DiskError> {
        let refused = |why| DiskError::io("open the journal", path, why);
        let file = OpenOptions::new().read(true).write(true).open(path).map_err(refused)?;
        // Tighten the permissions: a file created by an earlier release may be readable by other
        // users.
        let metadata = file.metadata().map_err(refused)?;
        if metadata.permissions().mode() & 0o777 & !FILE_MODE != 0 {
            file.set_permissions(Permissions::from_mode(FILE_MODE)).map_err(refused)?;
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
        JournalFile::of(file, path, header)
    }

    fn of(file: File, path: &Path, header: Header) -> Result<Self, DiskError> {
        let (inode, direct) = (Inode::of(&file, path)?, Direct::open(&file, path, BLOCK));
        let (path, originals) = (path.to_path_buf(), Originals::default());
        let (last, end, omitted) = (BLOCK, BLOCK, 0);
        Ok(JournalFile { file, inode, direct, path, header, last, end, omitted, originals })
    }

    /// Recycles the file by writing a new header, which invalidates all its records. Only then
    /// does it give up any length beyond the header's.
    pub fn begin(&mut self, header: Header) -> Result<(), DiskError> {
        let refused = |why| DiskError::io("write to", &self.path, why);
        self.file.write_all_at(&header.to_bytes(), 0).map_err(refused)?;
        self.sync()?;
        if self.file.metadata().is_ok_and(|file| file.len() > header.size as u64) {
            // A file may be longer than its header says.
            let _ = self.file.set_len(header.size as u64);
        }
        (self.header, self.end, self.omitted) = (header, BLOCK, 0);
        self.originals = Originals::default();
        Ok(())
    }

    /// Adds space for a record, unless the file would exceed `most` bytes or the disk is full. The
    /// space is durable before the header names it, and the header before a record uses it.
    pub fn extend(&mut self, length: usize, most: usize) -> Result<(), DiskError> {
        let size = self.header.size + length.next_multiple_of(BLOCK);
        if size > most || self.fill(self.header.size, size).is_err() {
            return Ok(());
        }
        self.header.size = size;
        let written = self.file.write_all_at(&self.header.to_bytes(), 0);
        written.map_err(|why| DiskError::io("write to", &self.path, why))?;
        self.sync()
    }

    /// Extends the file by writing zeros, so that later writes need not allocate. On failure the
    /// old length is restored.
    pub fn fill(&self, from: usize, to: usize) -> io::Result<()> {
        let filled = self.write_zeros(from, to);
        if filled.is_err() {
            // Give a partial allocation back to the file system.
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

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether no record has been read or appended since the file was opened or recycled.
    pub fn is_empty(&self) -> bool {
        self.end == BLOCK
    }

    /// Returns the bytes in use.
    pub fn used(&self) -> usize {
        self.end + self.omitted
    }

    /// Returns the offset of the next record.
    pub fn end(&self) -> usize {
        self.end
    }

    /// Returns the used fraction of the file.
    pub fn share(&self) -> f64 {
        self.used() as f64 / self.header.size as f64
    }

    /// Returns whether a record of this length can still be appended.
    pub fn fits(&self, length: usize) -> bool {
        self.used() + length <= self.header.size
    }

    /// Fills in the header of the record at `start` of `buffer`, appends the record, and syncs.
    pub fn append(
        &mut self,
        number: u64,
        buffer: &mut Vec<u8>,
        start: usize,
    ) -> Result<(), DiskError> {
        let record = &mut buffer[start..];
        let padded = record.len().next_multiple_of(BLOCK);
        let length = (record.len() - RECORD_HEADER) as u32;
        record[8..16].copy_from_slice(&number.to_le_bytes());
        record[16..RECORD_HEADER].copy_from_slice(&length.to_le_bytes());
        let sum = xxh3_64_with_seed(&record[8..], self.header.salt);
        record[..8].copy_from_slice(&sum.to_le_bytes());
        if self.direct.is_some() {
            buffer.resize(start + padded, 0);
        }
        self.write_at(&buffer[start..], self.end)?;
        self.sync()?;
        self.end += padded;
        Ok(())
    }

    /// Appends a record of more than a block without holding all of it in memory, and syncs. The
    /// `pieces` have `length` bytes in all. The first block has the checksum, and is written last.
    pub fn append_pieces(
        &mut self,
        number: u64,
        length: usize,
        pieces: impl Iterator<Item = Vec<u8>>,
    ) -> Result<(), DiskError> {
        let mut buffer =
            [&[0; 8][..], &number.to_le_bytes(), &(length as u32).to_le_bytes()].concat();
        let (mut sum, mut at) = (Xxh3::with_seed(self.header.salt), self.end + BLOCK);
        sum.update(&buffer[8..]);
        for piece in pieces {
            sum.update(&piece);
            buffer.extend_from_slice(&piece);
            let whole = buffer.len() / BLOCK * BLOCK;
            if whole > BLOCK {
                self.write_at(&buffer[BLOCK..whole], at)?;
                at += buffer.drain(BLOCK..whole).len();
            }
        }
        buffer[..8].copy_from_slice(&sum.digest().to_le_bytes());
        self.write_at(&buffer[BLOCK..], at)?;
        self.write_at(&buffer[..BLOCK], self.end)?;
        self.sync()?;
        self.end += (RECORD_HEADER + length).next_multiple_of(BLOCK);
        Ok(())
    }

    fn write_at(&mut self, bytes: &[u8], at: usize) -> Result<(), DiskError> {
        let written = match &mut self.direct {
            Some(direct) => direct.write(bytes, at as u64),
            None => self.file.write_all_at(bytes, at as u64),
        };
        written.map_err(|why| DiskError::io("write to", &self.path, why))
    }

    fn sync(&self) -> Result<(), DiskError> {
        if let millis @ 1.. = SYNC_DELAY.load(Relaxed) {
            std::thread::sleep(Duration::from_millis(millis));
        }
        self.file.sync_data().map_err(|why| DiskError::io("sync", &self.path, why))
    }

    /// Fails if the file has been removed or replaced since it was opened.
    pub fn check_not_moved(&self) -> Result<(), DiskError> {
        self.inode.check_at(&self.path)
    }

    /// Passes `each` the records one at a time, and moves the append offset past them.
    ///
    /// An invalid record marks the end of the log. A valid record after that point means
    /// corruption, since each record is synced before the next is written.
    pub fn records(
        &mut self,
        mut each: impl FnMut(Record) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let (mut at, mut next) = (BLOCK, None);
        while let Some(record) = self.record(at)?
            && next.is_none_or(|next| next == record.number)
        {
            (self.last, next) = (at, Some(record.number + 1));
            at += (RECORD_HEADER + record.content.len()).next_multiple_of(BLOCK);
            each(record)?;
        }
        for behind in (at..self.header.size).step_by(BLOCK) {
            if let Some(Record { number, .. }) = self.record(behind)? {
                let what = format!(
                    "the record at byte {at} is invalid, but record {number} follows at byte \
                     {behind}"
                );
                return Err(DiskError::Damaged { path: self.path.clone(), what });
            }
        }
        self.end = at;
        Ok(())
    }

    fn record(&self, at: usize) -> Result<Option<Record>, DiskError> {
        let refused = |why| DiskError::io("read", &self.path, why);
        let Some(left) = self.header.size.checked_sub(at + RECORD_HEADER) else { return Ok(None) };
        // The length has four bytes, so the rest of its word stays zero.
        let mut words = [[0; 8]; 3];
        let header = &mut words.as_flattened_mut()[..RECORD_HEADER];
        self.file.read_exact_at(header, at as u64).map_err(refused)?;
        let [expected, number, length] = words.map(u64::from_le_bytes);
        // Most blocks that only hold stale data fail this check, and need not be hashed.
        let may_be = (1..MAX_RECORDS).contains(&number.wrapping_sub(self.header.after));
        if !may_be || length > left as u64 {
            return Ok(None);
        }
        let mut content = vec![0; length as usize];
        self.file.read_exact_at(&mut content, (at + RECORD_HEADER) as u64).map_err(refused)?;
        let mut sum = Xxh3::with_seed(self.header.salt);
        sum.update(&words.as_flattened()[8..RECORD_HEADER]);
        sum.update(&content);
        Ok((sum.digest() == expected).then_some(Record { number, content }))
    }

    /// Returns a function that fills a buffer from an offset. Nearby reads share a system call.
    pub fn reader(&self) -> io::Result<impl FnMut(&mut [u8], usize) -> io::Result<()>> {
        let (mut file, mut position) = (BufReader::new(&self.file), 0);
        file.rewind()?;
        Ok(move |buffer: &mut [u8], at: usize| {
            file.seek_relative(at as i64 - position as i64)?;
            position = at + buffer.len();
            file.read_exact(buffer)
        })
    }

    /// Writes the header and the last record again, and syncs them.
    ///
    /// After a failed sync in the previous process, they may exist only in the page cache.
    pub fn rewrite_tail(&self) -> Result<(), DiskError> {
        let refused = |why| DiskError::io("write to", &self.path, why);
        self.file.write_all_at(&self.header.to_bytes(), 0).map_err(refused)?;
        let mut bytes = vec![0; self.end - self.last];
        self.file.read_exact_at(&mut bytes, self.last as u64).map_err(refused)?;
        self.file.write_all_at(&bytes, self.last as u64).map_err(refused)?;
        self.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_with_a_valid_checksum_and_impossible_fields_is_refused() {
        let valid = Header::generate(1, 1, 0, 16 * BLOCK).unwrap();
        assert_eq!(Header::from_bytes(&valid.to_bytes()), Some(valid));
        for header in [
            Header { size: 0, ..valid },
            Header { size: 4 * BLOCK + 200, ..valid },
            Header { after: u64::MAX - 1, ..valid },
            Header { generation: u64::MAX, ..valid },
        ] {
            assert_eq!(Header::from_bytes(&header.to_bytes()), None);
        }
    }

    #[test]
    fn an_extended_file_keeps_its_records_and_gives_the_space_back_when_recycled() {
        let dir = tempfile::tempdir().unwrap();
        let (path, header) =
            (dir.path().join("odd"), Header::generate(1, 1, 0, 2 * BLOCK).unwrap());
        let mut file = JournalFile::make(&path, header).unwrap();
        file.append(1, &mut vec![1; RECORD_HEADER + 5], 0).unwrap();
        for (most, fits) in [(4 * BLOCK, false), (5 * BLOCK, true)] {
            file.extend(9000, most).unwrap();
            assert_eq!(file.fits(9000), fits);
        }
        file.append(2, &mut vec![2; RECORD_HEADER + 8980], 0).unwrap();
        let mut found = Vec::new();
        let each = |record: Record| {
            found.push(record.content);
            Ok(())
        };
        JournalFile::open(&path).unwrap().records(each).unwrap();
        assert_eq!(found, [vec![1; 5], vec![2; 8980]]);
        file.begin(header).unwrap();
        assert_eq!(path.metadata().unwrap().len(), 2 * BLOCK as u64);
    }
}
