//! A disk for ordinary stateright actors: the whole storage in one small file.
//!
//! [`WholeDisk`] writes the entire serde value at each commit. It writes and syncs a second file
//! (with the suffix `.new`), swaps the two names, and syncs the directory. So the path always
//! refers to a complete save. The next commit overwrites the old file, so a save that needs no more
//! blocks succeeds on a full disk. This suits storages of kilobytes.
//!
//! Only one process may save to a file. It locks a third file, with the suffix `.lock`, when its
//! actor starts. Other processes can load the value, but their actors stop with an error.
//!
//! The file does not record the value's type. If the type changes, the file is reported as damaged
//! or decodes to a wrong value. So if the storage type may evolve, make it an enum, and append a
//! variant for each version.
//!
//! # The file
//!
//! | bytes | meaning |
//! |---|---|
//! | 8 | `CHRWHOLE` |
//! | 4 | version of this layout, little endian, now 1 |
//! | 4 | CRC-32 of everything that follows, little endian |
//! | 8 | length of what follows, little endian |
//! | rest | `Option<Storage>` in the bytes of [`codec`]; `None` is what `init` wrote |

mod foreign;
mod lock;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::marker::PhantomData;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec::{self, CodecError};
use crate::disk::{Disk, DiskError};
use crate::filesystem::{overwrite_in_place, pad_to_block, sync_ancestors};
use lock::Lock;

const MAGIC: &[u8; 8] = b"CHRWHOLE";
const VERSION: u32 = 1;
const HEADER: usize = 24;

/// A disk that stores one serde value in a file, and rewrites the whole file at each commit.
#[derive(Debug)]
pub struct WholeDisk<T> {
    path: PathBuf,
    buffer: Vec<u8>,
    /// Whether a rename may have happened since the directory was last synced.
    is_renamed: bool,
    /// Whether a save needs the lock, which this handle does not have yet.
    needs_lock: bool,
    locks: Vec<Lock>,
    /// What [`foreign::note_read`] has returned for the value that was loaded last.
    loaded: Option<u64>,
    value: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> WholeDisk<T> {
    /// Creates the store of an actor that has never run. Fails if the file already exists.
    pub fn init(path: impl Into<PathBuf>) -> Result<Self, DiskError> {
        let disk = Self::init_unlocked(path.into())?;
        let directory = disk.directory();
        sync_ancestors(directory).map_err(|e| DiskError::io("sync", directory, e))?;
        // Later the disk may be too full for a new file.
        let lock = disk.beside(".lock");
        lock::open(&lock).map_err(|e| DiskError::io("create", &lock, e))?;
        Ok(Self { needs_lock: true, ..disk })
    }

    pub(crate) fn init_unlocked(path: PathBuf) -> Result<Self, DiskError> {
        let mut disk = Self::at(path);
        if fs::symlink_metadata(&disk.path).is_ok() {
            return Err(DiskError::Exists { path: disk.path });
        }
        disk.write(&None)?;
        Ok(disk)
    }

    /// Opens an existing store. Fails if the file is missing or damaged.
    ///
    /// The store's contents are durable when this returns, even if the previous process was killed
    /// in the middle of a commit.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, DiskError> {
        Ok(Self { needs_lock: true, ..Self::open_unlocked(path.into())? })
    }

    pub(crate) fn open_unlocked(path: PathBuf) -> Result<Self, DiskError> {
        let disk = Self::at(path);
        disk.read()?;
        // Only the directory needs a sync: the file was synced before its rename.
        disk.sync_name()?;
        Ok(disk)
    }

    /// Returns the file's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn at(path: PathBuf) -> Self {
        Self {
            path,
            buffer: Vec::new(),
            is_renamed: false,
            needs_lock: false,
            locks: Vec::new(),
            loaded: None,
            value: PhantomData,
        }
    }

    /// Takes the lock, unless this handle has it. Fails if another process has it, or has saved
    /// since this handle loaded the value.
    fn lock(&mut self) -> Result<(), DiskError> {
        if !self.needs_lock {
            return Ok(());
        }
        let lock = self.lock_for(&self.path)?;
        let target = fs::canonicalize(&self.path).ok().filter(|_| self.path.is_symlink());
        let of_target = match target.map(|target| self.lock_for(&target)).transpose() {
            // A save replaces a link, whose target may thus be on a read-only disk.
            Err(DiskError::Io { .. } | DiskError::Full { .. }) => None,
            of_target => of_target?,
        };
        // A save may replace a file that cannot be read.
        if let Some((_, checksum)) = lock.is_first.then(|| self.read().ok()).flatten() {
            let saves = foreign::note_read(&self.path, checksum);
            if self.loaded.is_some_and(|loaded| loaded != saves) {
                let what = "another process has saved to it since it was loaded. Start again";
                return Err(self.refusal(what));
            }
        }
        self.locks.push(lock);
        self.locks.extend(of_target);
        self.needs_lock = false;
        Ok(())
    }

    /// Takes the lock that belongs to one name of the store.
    fn lock_for(&self, name: &Path) -> Result<Lock, DiskError> {
        let path = with_suffix(name, ".lock");
        let lock = Lock::take(&path).map_err(|e| DiskError::io("lock", &path, e))?;
        lock.ok_or_else(|| {
            self.refusal("another process has it open, and only one may. Stop that process first")
        })
    }

    fn refusal(&self, what: &str) -> DiskError {
        DiskError::Foreign { path: self.path.clone(), what: what.into() }
    }

    /// Returns the store's path with a suffix.
    fn beside(&self, suffix: &str) -> PathBuf {
        with_suffix(&self.path, suffix)
    }

    /// Returns the value and its checksum.
    fn read(&self) -> Result<(Option<T>, u32), DiskError> {
        let path = &self.path;
        let mut bytes = Vec::new();
        match File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)) {
            Ok(_) => {}
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                return Err(DiskError::Missing { path: path.clone() });
            }
            Err(e) => return Err(DiskError::io("read", path, e)),
        }
        let damaged = |what: String| DiskError::Damaged { path: path.clone(), what };
        let Some((header, body)) = bytes.split_at_checked(HEADER) else {
            return Err(damaged(format!(
                "it has only {} bytes, less than its header",
                bytes.len()
            )));
        };
        let word = |at: usize| {
            // This cannot fail: all offsets are constants within the header.
            u32::from_le_bytes(header[at..at + 4].try_into().unwrap())
        };
        if &header[..8] != MAGIC {
            return Err(damaged("it does not begin like a store of this kind".into()));
        }
        if word(8) != VERSION {
            return Err(DiskError::Foreign {
                path: path.clone(),
                what: format!(
                    "it is written in layout {}, this program reads layout {VERSION}",
                    word(8)
                ),
            });
        }
        let length = u64::from(word(16)) | u64::from(word(20)) << 32;
        if length != body.len() as u64 {
            return Err(damaged(format!("it should hold {length} bytes and holds {}", body.len())));
        }
        if crc32fast::hash(&bytes[16..]) != word(12) {
            return Err(damaged("its checksum does not match its contents".into()));
        }
        let value = codec::decode(body);
        Ok((value.map_err(|e| damaged(format!("its value cannot be decoded ({e})")))?, word(12)))
    }

    fn write(&mut self, value: &Option<T>) -> Result<(), DiskError> {
        let path = &self.path;
        self.buffer.clear();
        self.buffer.extend_from_slice(MAGIC);
        self.buffer.extend_from_slice(&VERSION.to_le_bytes());
        self.buffer.extend_from_slice(&[0; 12]);
        codec::encode_into(value, &mut self.buffer).map_err(|e| match e {
            CodecError::TooLong { .. } => {
                DiskError::TooLarge { path: path.clone(), what: e.to_string() }
            }
            e => DiskError::Engine {
                what: "encode the save for",
                path: path.clone(),
                source: Box::new(e),
            },
        })?;
        // Decoding has limits that encoding lacks, which would show only at the next start.
        codec::decode::<Option<T>>(&self.buffer[HEADER..]).map_err(|why| DiskError::Engine {
            what: "read back the save for",
            path: path.clone(),
            source: Box::new(why),
        })?;
        let length = (self.buffer.len() - HEADER) as u64;
        self.buffer[16..24].copy_from_slice(&length.to_le_bytes());
        let checksum = crc32fast::hash(&self.buffer[16..]);
        self.buffer[12..16].copy_from_slice(&checksum.to_le_bytes());

        let beside = self.beside(".new");
        if self.is_renamed {
            // Make the previous rename durable first. Otherwise a power cut could undo it, and the
            // store's path would refer to the file that is about to be overwritten.
            self.sync_name()?;
        }
        let mut options = OpenOptions::new();
        let written = options.write(true).create(true).truncate(false).open(&beside);
        let written = written.and_then(|mut file| {
            if file.metadata()?.len() == 0 {
                overwrite_in_place(&beside);
            }
            file.write_all(&self.buffer)?;
            file.set_len(self.buffer.len() as u64)?;
            file.sync_all()
        });
        written.map_err(|e| DiskError::io("write", &beside, e))?;
        self.is_renamed = true;
        exchange(&beside, path).map_err(|e| DiskError::io("rename", &beside, e))?;
        self.sync_name()?;
        self.is_renamed = false;
        foreign::note_save(path, checksum);
        // The store is no symbolic link any more, so it needs no lock of a target.
        self.locks.truncate(1);
        pad_to_block(&beside);
        Ok(())
    }

    fn directory(&self) -> &Path {
        match self.path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        }
    }

    fn sync_name(&self) -> Result<(), DiskError> {
        let directory = self.directory();
        File::open(directory)
            .and_then(|directory| directory.sync_all())
            .map_err(|e| DiskError::io("sync", directory, e))
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// Atomically swaps two files' names. Falls back to a plain rename if swapping is unsupported, or
/// if `old` is a symlink or has other hard links, because the next commit would then overwrite the
/// linked file.
fn exchange(new: &Path, old: &Path) -> io::Result<()> {
    let is_alone = fs::symlink_metadata(old).is_ok_and(|old| old.is_file() && old.nlink() == 1);
    if is_alone && renameat_with(CWD, new, CWD, old, RenameFlags::EXCHANGE).is_ok() {
        return Ok(());
    }
    fs::rename(new, old)
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Disk for WholeDisk<T> {
    type Storage = T;

    fn claim(&mut self) -> Result<(), DiskError> {
        match self.lock() {
            // An actor that never saves may run where no lock can be had, as on a read-only disk.
            Err(DiskError::Io { .. } | DiskError::Full { .. }) => Ok(()),
            result => result,
        }
    }

    fn load(&mut self) -> Result<Option<T>, DiskError> {
        let (value, checksum) = self.read()?;
        self.loaded = Some(foreign::note_read(&self.path, checksum));
        Ok(value)
    }

    fn commit(&mut self, save: T) -> Result<(), DiskError> {
        match self.lock() {
            // The store of an earlier version has no lock file, and must work on a full disk.
            Ok(()) | Err(DiskError::Full { .. }) => self.write(&Some(save)),
            Err(why) => Err(why),
        }
    }

    /// A disk that wraps this one may not pass `claim` on.
    fn tend(&mut self) -> Result<(), DiskError> {
        self.claim()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Value = Vec<(u64, String)>;

    fn value() -> Value {
        vec![(7, "seven".into()), (8, "eight".into())]
    }

    #[test]
    fn what_was_committed_is_there_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let mut disk = WholeDisk::<Value>::init(&path).unwrap();
        assert_eq!(disk.load().unwrap(), None);
        disk.commit(vec![]).unwrap();
        disk.commit(value()).unwrap();
        let mut disk = WholeDisk::<Value>::open(&path).unwrap();
        assert_eq!(disk.load().unwrap(), Some(value()));
    }

    #[test]
    fn a_save_that_could_not_be_read_again_fails_and_replaces_nothing() {
        #[derive(Clone, Debug, PartialEq, serde::Deserialize, Serialize)]
        struct List(Option<Box<List>>);
        let list = |length| (0..length).fold(List(None), |rest, _| List(Some(Box::new(rest))));
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let mut disk = WholeDisk::init(&path).unwrap();
        disk.commit(list(10)).unwrap();
        assert!(disk.commit(list(200)).is_err());
        assert_eq!(WholeDisk::open(&path).unwrap().load().unwrap(), Some(list(10)));
    }

    #[test]
    fn a_shorter_save_replaces_a_longer_one_and_no_linked_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (path, copy) = (dir.path().join("store"), dir.path().join("copy"));
        let mut disk = WholeDisk::<Value>::init(&path).unwrap();
        (0..2).for_each(|_| disk.commit(value()).unwrap());
        fs::hard_link(&path, &copy).unwrap();
        for _ in 0..3 {
            disk.commit(vec![]).unwrap();
            assert_eq!(disk.load().unwrap(), Some(vec![]));
        }
        assert_eq!(WholeDisk::<Value>::open(&copy).unwrap().load().unwrap(), Some(value()));
    }

    /// Locks a store as another process does: through a file that this one does not know of.
    fn lock_elsewhere(disk: &WholeDisk<Value>) -> Option<File> {
        Some(lock::open(&disk.beside(".lock")).unwrap()).filter(|file| file.try_lock().is_ok())
    }

    /// Saves as another process does, of whose saves this one knows nothing.
    fn save_elsewhere(path: &Path, value: Value) {
        let other = with_suffix(path, "-other");
        WholeDisk::init_unlocked(other.clone()).unwrap().commit(value).unwrap();
        fs::rename(other, path).unwrap();
    }

    #[test]
    fn only_a_handle_that_saves_or_runs_an_actor_keeps_other_processes_out() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let mut reader = WholeDisk::<Value>::init(&path).unwrap();
        reader.load().unwrap();
        assert!(lock_elsewhere(&reader).is_some());

        let [mut running, mut saving] = [(); 2].map(|()| WholeDisk::<Value>::open(&path).unwrap());
        running.claim().unwrap();
        assert!(lock_elsewhere(&reader).is_none());
        saving.commit(value()).unwrap();
        drop(running);
        assert!(lock_elsewhere(&reader).is_none());
        drop(saving);
        assert!(lock_elsewhere(&reader).is_some());
    }

    #[test]
    fn nothing_is_saved_without_the_lock_or_on_top_of_a_save_from_elsewhere() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let mut disk = WholeDisk::<Value>::init(&path).unwrap();
        let other = lock_elsewhere(&disk);
        assert_eq!(disk.load().unwrap(), None);
        for refused in [disk.claim(), disk.tend(), disk.commit(vec![])] {
            assert!(refused.unwrap_err().to_string().contains("another process has it open"));
        }
        save_elsewhere(&path, value());
        drop(other);
        assert!(disk.commit(vec![]).unwrap_err().to_string().contains("since it was loaded"));
        assert_eq!(disk.load().unwrap(), Some(value()));

        fs::remove_file(disk.beside(".lock")).unwrap();
        fs::create_dir(disk.beside(".lock")).unwrap();
        disk.tend().unwrap();
        assert!(disk.commit(vec![]).unwrap_err().to_string().contains("store.lock"));
        assert_eq!(disk.load().unwrap(), Some(value()));
    }

    #[test]
    fn a_save_of_the_same_process_refuses_no_other_handle() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let mut first = WholeDisk::<Value>::init(&path).unwrap();
        first.load().unwrap();
        WholeDisk::open(&path).unwrap().commit(value()).unwrap();
        first.commit(vec![]).unwrap();
        assert_eq!(first.load().unwrap(), Some(vec![]));
        drop(first);

        // It excuses no earlier save of another process.
        let mut late = WholeDisk::<Value>::open(&path).unwrap();
        late.load().unwrap();
        save_elsewhere(&path, value());
        WholeDisk::<Value>::open(&path).unwrap().commit(vec![]).unwrap();
        assert!(late.commit(value()).unwrap_err().to_string().contains("since it was loaded"));
    }

    #[test]
    fn a_symbolic_link_needs_the_lock_of_its_target_and_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let (path, link) = (dir.path().join("store"), dir.path().join("link"));
        let target = WholeDisk::<Value>::init(&path).unwrap();
        std::os::unix::fs::symlink(&path, &link).unwrap();
        let mut linked = WholeDisk::<Value>::open(&link).unwrap();
        let other = lock_elsewhere(&target);
        assert!(linked.commit(value()).unwrap_err().to_string().contains("has it open"));
        other.unwrap().unlock().unwrap();
        linked.claim().unwrap();
        assert!(lock_elsewhere(&target).is_none() && lock_elsewhere(&linked).is_none());
        linked.commit(value()).unwrap();
        assert!(lock_elsewhere(&target).is_some() && lock_elsewhere(&linked).is_none());
    }

    #[test]
    fn a_missing_store_is_not_a_fresh_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        assert!(matches!(WholeDisk::<Value>::open(&path), Err(DiskError::Missing { .. })));
        let mut disk = WholeDisk::<Value>::init(&path).unwrap();
        assert!(matches!(WholeDisk::<Value>::init(&path), Err(DiskError::Exists { .. })));
        fs::remove_file(&path).unwrap();
        assert!(matches!(disk.load(), Err(DiskError::Missing { .. })));
    }

    #[test]
    fn every_truncation_and_every_flipped_bit_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        WholeDisk::init(&path).unwrap().commit(value()).unwrap();
        let good = fs::read(&path).unwrap();
        for length in 0..good.len() {
            fs::write(&path, &good[..length]).unwrap();
            assert!(WholeDisk::<Value>::open(&path).is_err(), "cut to {length}");
        }
        for bit in 0..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, &bad).unwrap();
            assert!(WholeDisk::<Value>::open(&path).is_err(), "bit {bit}");
        }
        let mut long = good.clone();
        long.push(0);
        fs::write(&path, &long).unwrap();
        assert!(WholeDisk::<Value>::open(&path).is_err());
    }

    #[test]
    fn a_save_that_is_too_large_leaves_the_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let mut disk = WholeDisk::init(&path).unwrap();
        disk.commit(value()).unwrap();
        let huge = vec![(1, "x".repeat(codec::MAX_BYTES))];
        assert!(matches!(disk.commit(huge), Err(DiskError::TooLarge { .. })));
        assert_eq!(disk.load().unwrap(), Some(value()));
    }
}
