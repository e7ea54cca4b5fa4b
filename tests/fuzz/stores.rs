//! Small stores on disk, for the fuzzers of the journal and of pages.

use chainring_model::store::OrderedKey;
use chainring_runtime::disk::DiskError;
use chainring_runtime::store::{Check, LmdbDisk, LmdbOptions};
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Key(pub Vec<u8>);

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        self.0.clone()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Key(bytes.to_vec()))
    }
}

pub type TestDisk = LmdbDisk<Key, String>;

const OPTIONS: LmdbOptions = LmdbOptions { map_size: 128 << 10, check: Check::Rows };

pub fn create(dir: &Path) -> TestDisk {
    TestDisk::init(dir, 1, "fuzz", OPTIONS, |_| ()).unwrap();
    open(dir, Check::Rows).unwrap()
}

pub fn open(dir: &Path, check: Check) -> Result<TestDisk, DiskError> {
    TestDisk::open(dir, 1, "fuzz", LmdbOptions { check, ..OPTIONS })
}

/// A copy of a closed store's files.
pub struct Saved(Vec<(PathBuf, Vec<u8>)>);

impl Saved {
    pub fn of(dir: &Path) -> Self {
        let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        Saved(paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect())
    }

    pub fn restore(&self) {
        self.0.iter().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    }
}
