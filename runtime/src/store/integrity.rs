//! Integrity records, used at startup to detect a damaged or lost commit.
//!
//! - A [`Record`] in each commit holds the commit number, the size of LMDB's memory map and the
//!   [`RowSum`] of all rows. It is on a page that the transaction writes anyway.
//! - A file beside the store, [`NewestFile`]: the number of the newest commit.
//!
//! # The file, and what it catches
//!
//! The record cannot reveal that a later commit is missing entirely, as when the disk lost its last
//! write or `data.mdb` is an older copy. So each commit writes its number to the file `newest`,
//! **after** it is durable and **without a sync**. The file is thus never ahead of the durable
//! data.
//!
//! The `newest` file is synced after half a second without a commit, including after startup. A
//! store whose last commit is older than the number in the file is rejected. After a killed process
//! this covers every commit. After a power cut it covers only the numbers that had reached the
//! disk, so under load a lost *write* of the newest meta page can go unnoticed. (Damage to that
//! page is detected.) Closing this gap would cost each commit a second sync.
//!
//! If the file is missing, opening the store creates it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_128;

use super::identity::Identity;
use crate::disk::DiskError;

/// Name of the file that holds the newest commit's number.
const NEWEST: &str = "newest";
/// Temporary name of `newest` while it is created.
const TEMP_NAME: &str = "newest.tmp";
/// Magic bytes at the start of the `newest` file. They are followed by the store id (16 bytes), the
/// commit number (8) and a checksum (4).
const MAGIC: &[u8; 8] = b"CHRNEWST";
const LENGTH: usize = 36;

/// The number of rows, and an order-independent digest of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RowSum {
    pub rows: u64,
    /// The sum of the rows' [`row_hash`]s, modulo 2^128.
    pub digest: u128,
}

impl RowSum {
    /// Adds a stored value, which is a row and its checksum. Returns `false` if it is too short.
    pub fn add_value(&mut self, key: &[u8], value: &[u8]) -> bool {
        let Some((row, row_crc)) = value.split_last_chunk() else { return false };
        self.add(key, row.len(), u32::from_le_bytes(*row_crc));
        true
    }

    /// Adds a row, given its length and checksum.
    pub fn add(&mut self, key: &[u8], length: usize, row_crc: u32) {
        self.rows = self.rows.wrapping_add(1);
        self.digest = self.digest.wrapping_add(row_hash(key, length, row_crc));
    }

    /// Adds the count and digest of a disjoint set of rows.
    pub fn add_all(&mut self, part: RowSum) {
        self.rows = self.rows.wrapping_add(part.rows);
        self.digest = self.digest.wrapping_add(part.digest);
    }

    /// Subtracts a stored value, which is a row and its checksum.
    pub fn remove_value(&mut self, key: &[u8], value: &[u8]) {
        // A value too short to hold a checksum was never added to the sum. The integrity check at
        // the next startup detects such corruption.
        if let Some((row, row_crc)) = value.split_last_chunk() {
            let row_crc = u32::from_le_bytes(*row_crc);
            self.rows = self.rows.wrapping_sub(1);
            self.digest = self.digest.wrapping_sub(row_hash(key, row.len(), row_crc));
        }
    }
}

/// Hashes a row's key, length and checksum.
fn row_hash(key: &[u8], length: usize, row_crc: u32) -> u128 {
    const CAPACITY: usize = super::MAX_KEY_LEN + 12;
    let mut bytes = [0; CAPACITY];
    let (tail, key_buffer) = bytes.split_at_mut(12);
    tail[..8].copy_from_slice(&(length as u64).to_le_bytes());
    tail[8..].copy_from_slice(&row_crc.to_le_bytes());
    // This never truncates a valid key.
    let key_length = key.len().min(key_buffer.len());
    key_buffer[..key_length].copy_from_slice(&key[..key_length]);
    xxh3_128(&bytes[..12 + key_length])
}

/// Metadata that each commit stores, to verify the file at the next start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub commit: u64,
    pub map_size: u64,
    pub sum: RowSum,
    /// The journal position, if the store has a journal.
    pub recorded: Option<JournalPosition>,
}

/// How much of its [journal](crate::journal) a store contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JournalPosition {
    /// The journal's id.
    pub journal: u128,
    /// Number of the last journal record that was fully applied to the store. Some writes of later
    /// records may have been applied too.
    pub record: u64,
}

impl Record {
    /// Encodes the record, with a checksum that also covers the store's id.
    pub fn to_bytes(self, identity: u128) -> Vec<u8> {
        let mut bytes = self.commit.to_le_bytes().to_vec();
        bytes.extend(self.map_size.to_le_bytes());
        bytes.extend(self.sum.rows.to_le_bytes());
        bytes.extend(self.sum.digest.to_le_bytes());
        if let Some(JournalPosition { journal, record }) = self.recorded {
            bytes.extend(journal.to_le_bytes());
            bytes.extend(record.to_le_bytes());
        }
        bytes.extend(checksum(&bytes, identity).to_le_bytes());
        bytes
    }

    /// Decodes a record. Returns `None` if it is damaged or belongs to another store.
    pub fn read(bytes: &[u8], identity: u128) -> Option<Self> {
        let (bytes, found) = bytes.split_last_chunk()?;
        if checksum(bytes, identity) != u32::from_le_bytes(*found) {
            return None;
        }
        let (commit, bytes) = bytes.split_first_chunk()?;
        let (map_size, bytes) = bytes.split_first_chunk()?;
        let (rows, bytes) = bytes.split_first_chunk()?;
        let (digest, bytes) = bytes.split_first_chunk()?;
        let recorded = match bytes.split_first_chunk() {
            Some((journal, record)) => Some(JournalPosition {
                journal: u128::from_le_bytes(*journal),
                record: u64::from_le_bytes(record.try_into().ok()?),
            }),
            None if bytes.is_empty() => None,
            None => return None,
        };
        let sum = RowSum { rows: u64::from_le_bytes(*rows), digest: u128::from_le_bytes(*digest) };
        Some(Record {
            commit: u64::from_le_bytes(*commit),
            map_size: u64::from_le_bytes(*map_size),
            sum,
            recorded,
        })
    }
}

fn checksum(bytes: &[u8], identity: u128) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&identity.to_le_bytes());
    crc.update(bytes);
    crc.finalize()
}

/// The file that holds the number of a store's newest commit, or of a journal's newest record.
pub(crate) struct NewestFile {
    file: File,
    path: PathBuf,
    identity: Identity,
    /// Whether the file has an unsynced write.
    is_dirty: bool,
    /// Whether a commit was recorded since the last call of [`sync_if_idle`](Self::sync_if_idle).
    is_busy: bool,
    /// Whether a write error was already logged.
    has_warned: bool,
}

impl NewestFile {
    /// Creates or replaces the file, atomically and durably.
    pub fn make(dir: &Path, identity: Identity, commit: u64) -> Result<Self, DiskError> {
        let (path, unfinished) = (dir.join(NEWEST), dir.join(TEMP_NAME));
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).truncate(true).open(&unfinished);
        let written = file.and_then(|file| {
            file.write_all_at(&content(identity, commit), 0)?;
            file.sync_all()?;
            Ok(file)
        });
        let file = written.map_err(|why| DiskError::io("write", &unfinished, why))?;
        fs::rename(&unfinished, &path)
            .and_then(|()| File::open(dir)?.sync_all())
            .map_err(|why| DiskError::io("rename", &unfinished, why))?;
        Ok(NewestFile { file, path, identity, is_dirty: false, is_busy: false, has_warned: false })
    }

    /// Opens or creates the `newest` file, and records `commit` in it. Fails if the file already
    /// records a later commit.
    pub fn open(dir: &Path, identity: Identity, commit: u64) -> Result<Self, DiskError> {
        let path = dir.join(NEWEST);
        if !NewestFile::compare(dir, identity, commit)? {
            let file = path.display();
            tracing::info!(%file, "the store's `newest` file is missing; creating it");
            return NewestFile::make(dir, identity, commit);
        }
        let opened = File::options().read(true).write(true).open(&path).and_then(|file| {
            match file.write_all_at(&content(identity, commit), 0) {
                // Ignore a full disk, on which btrfs cannot overwrite such a short file. Keeping an
                // older commit number is safe.
                Err(why) if why.kind() != io::ErrorKind::StorageFull => Err(why),
                _ => Ok(file),
            }
        });
        let file = opened.map_err(|why| DiskError::io("write", &path, why))?;
        Ok(NewestFile { file, path, identity, is_dirty: true, is_busy: false, has_warned: false })
    }

    /// Returns whether the `newest` file exists. Fails if it is damaged, or records a commit later
    /// than `commit`.
    pub fn compare(dir: &Path, identity: Identity, commit: u64) -> Result<bool, DiskError> {
        let path = dir.join(NEWEST);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(why) => return Err(DiskError::io("read", &path, why)),
        };
        let (path_of, file) = (|| dir.to_path_buf(), path.display());
        let Some(stored) = number(&bytes, identity) else {
            let what = format!(
                "{file} belongs to another store, or is damaged. If this is the right store, \
                 remove that file and start again"
            );
            return Err(DiskError::Damaged { path: path_of(), what });
        };
        if stored > commit {
            let what = format!(
                "it ends with commit {commit}, and {file} says that commit {stored} was durable: commits are lost"
            );
            return Err(DiskError::Damaged { path: path_of(), what });
        }
        Ok(true)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the number of a durable commit, without a sync.
    pub fn note(&mut self, commit: u64) {
        (self.is_dirty, self.is_busy) = (true, true);
        let written = self.file.write_all_at(&content(self.identity, commit), 0);
        if let Err(why) = written
            && !self.has_warned
        {
            // Keeping an older commit number is safe. If the disk is failing, the store's own
            // writes report it.
            tracing::warn!(path = %self.path.display(), "cannot record the newest commit: {why}");
            self.has_warned = true;
        }
    }

    /// Syncs the file if no commit was recorded since the last call.
    pub fn sync_if_idle(&mut self) {
        if !std::mem::take(&mut self.is_busy) && std::mem::take(&mut self.is_dirty) {
            // A failure leaves an older commit number on disk, which is safe.
            let _ = self.file.sync_data();
        }
    }
}

fn content(identity: Identity, commit: u64) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend(identity.0.to_le_bytes());
    bytes.extend(commit.to_le_bytes());
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// Parses the commit number. Returns `None` if the file is damaged or belongs to another store.
fn number(bytes: &[u8], identity: Identity) -> Option<u64> {
    let commit = u64::from_le_bytes(*bytes.get(24..LENGTH)?.first_chunk()?);
    (bytes == content(identity, commit)).then_some(commit)
}
