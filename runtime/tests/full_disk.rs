//! Tests stores on real file systems that fill up. A child process mounts each file system in a
//! private mount namespace, which requires root.

#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use chainring_runtime::disk::{Disk, DiskError, Disks};
use chainring_runtime::journal::{Journal, JournalOptions};
use chainring_runtime::store::{LmdbDisk, LmdbOptions};
use chainring_runtime::whole::WholeDisk;
use chainring_store::{OrderedKey, Store};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key(u32);

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Key(u32::from_be_bytes(bytes.try_into().ok()?)))
    }
}

type TheDisk = LmdbDisk<Key, String>;

/// Runs a test on a new file system of 320 MiB, the smallest that `mkfs.xfs` makes.
fn on(system: &str, test: &str) {
    let dir = tempfile::tempdir().unwrap();
    let mount = match system {
        "tmpfs" => "mount -t tmpfs -o size=32m tmpfs disk".to_string(),
        _ => {
            format!("truncate -s 320M image && mkfs.{system} -q image && mount -o loop image disk")
        }
    };
    let script = format!("mkdir disk && {mount} && touch mounted && exec \"$@\"");
    let mut child = Command::new("unshare");
    child.args(["--mount", "sh", "-c", &script, "sh"]).arg(std::env::current_exe().unwrap());
    child.args(["--exact", test, "--ignored", "--nocapture"]);
    let ran = child.current_dir(dir.path()).env("FULL_DISK", dir.path().join("disk")).output();
    if !dir.path().join("mounted").exists() {
        let error = ran.map(|ran| String::from_utf8_lossy(&ran.stderr).trim().to_string());
        let why = format!(
            "{system} cannot be mounted ({}): run the tests as root, with loop devices and the \
             packages util-linux, e2fsprogs, xfsprogs and btrfs-progs",
            error.unwrap_or_else(|error| format!("unshare: {error}"))
        );
        let is_needed = std::env::var_os("CHAINRING_ALL_TOOLS").is_some();
        assert!(!is_needed, "CHAINRING_ALL_TOOLS asks for this test, but {why}");
        // Write to stderr directly: unlike `eprintln!`, this is shown even if the test passes.
        let _ = writeln!(std::io::stderr(), "\nNOT TESTED: {why}");
        return;
    }
    let ran = ran.unwrap();
    assert!(ran.status.success(), "{}: {}", ran.status, String::from_utf8_lossy(&ran.stderr));
    assert!(String::from_utf8_lossy(&ran.stdout).contains(" 1 passed"), "{test} did not run");
}

/// Fills the disk as another program might, leaving `but` bytes free.
fn fill(disk: &Path, but: u64) {
    let mut file = File::options().create(true).append(true).open(disk.join("other")).unwrap();
    let mut piece = 64 << 20;
    while piece >= 4096 {
        let length = file.metadata().unwrap().len();
        if rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), length, piece).is_err()
        {
            piece /= 2;
        }
    }
    while file.write_all(&[1; 4096]).and_then(|()| file.sync_all()).is_ok() {}
    file.set_len(file.metadata().unwrap().len() - but).unwrap();
    // Sync, so that the next write to a mapped page has to allocate again.
    rustix::fs::syncfs(&file).unwrap();
}

fn open(node: &Path) -> Result<Journal<Key, String>, DiskError> {
    let store = TheDisk::open(&node.join("replica"), 1, "replica", LmdbOptions::default())?;
    let options = JournalOptions { lag: Duration::ZERO, ..JournalOptions::default() };
    Journal::open(&node.join("journal"), vec![store], options)
}

#[test]
#[ignore = "the child of other tests"]
fn child_deletes_on_a_full_disk() {
    let Some(disk) = std::env::var_os("FULL_DISK") else { return };
    let (disk, node) = (Path::new(&disk), Path::new(&disk).join("node"));
    let options = LmdbOptions { map_size: 8 << 20, ..LmdbOptions::default() };
    TheDisk::init(&node.join("replica"), 1, "replica", options, |store| {
        (0..400).for_each(|n| store.put(Key(n), "x".repeat(1000)));
    })
    .unwrap();
    // Create a `WholeDisk` too, because a real node must commit to such a file before it serves
    // clients.
    WholeDisk::init(node.join("past")).unwrap().commit(Vec::<u8>::new()).unwrap();
    // In the first round, the disk fills up while the store is open. Later rounds open the store on
    // an already full disk, and one round first truncates the lock files.
    for start in 0..4 {
        if start == 2 {
            fs::write(node.join("replica/owner.lock"), "").unwrap();
            fs::write(node.join("replica/lock.mdb"), "").unwrap();
            fill(disk, 0);
        }
        let mut journal = open(&node).unwrap();
        fill(disk, 0);
        let mut past = WholeDisk::open(node.join("past")).unwrap();
        past.commit(vec![1_u8; 100 * start as usize]).unwrap();
        let mut store = journal.load(0).unwrap().unwrap();
        for n in 0..400 {
            assert_eq!(store.get(&Key(n)).is_some(), n >= 100 * start);
        }
        for n in 100 * start..100 * (start + 1) {
            store.delete(&Key(n));
            if n % 20 == 19 {
                journal.commit(&mut vec![(0, store.clone())]).unwrap();
            }
        }
        // This save is too large for the journal, so the commit waits for LMDB.
        (0..400).for_each(|_| store.put(Key(999), "x".repeat(100_000)));
        journal.commit(&mut vec![(0, store)]).unwrap();
        journal.tend().unwrap();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_store_starts_and_deletes_on_a_full_tmpfs() {
    on("tmpfs", "child_deletes_on_a_full_disk");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_store_starts_and_deletes_on_a_full_ext4() {
    on("ext4", "child_deletes_on_a_full_disk");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_store_starts_and_deletes_on_a_full_xfs() {
    on("xfs", "child_deletes_on_a_full_disk");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_store_starts_and_deletes_on_a_full_btrfs() {
    on("btrfs", "child_deletes_on_a_full_disk");
}

#[test]
#[ignore = "the child of another test"]
fn child_grows_by_less_than_it_has() {
    let Some(disk) = std::env::var_os("FULL_DISK") else { return };
    let (disk, dir) = (Path::new(&disk), Path::new(&disk).join("replica"));
    let options = LmdbOptions { map_size: 32 << 20, ..LmdbOptions::default() };
    TheDisk::init(&dir, 1, "replica", options, |_| ()).unwrap();
    let mut lmdb = TheDisk::open(&dir, 1, "replica", options).unwrap();
    fill(disk, 20 << 20);
    let mut store = lmdb.store();
    (0..40).for_each(|n| store.put(Key(n), "x".repeat(1 << 20)));
    lmdb.commit(store).unwrap();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn on_xfs_a_store_grows_into_less_free_space_than_its_own_size() {
    on("xfs", "child_grows_by_less_than_it_has");
}

/// Creates a store whose `rows` rows of `length` bytes take most of its 24 MiB, and fills the disk.
fn nearly_full_store(disk: &Path, rows: u32, length: usize) -> Journal<Key, String> {
    let dir = disk.join("replica");
    let options = LmdbOptions { map_size: 24 << 20, ..LmdbOptions::default() };
    TheDisk::init(&dir, 1, "replica", options, |_| ()).unwrap();
    let mut lmdb = TheDisk::open(&dir, 1, "replica", options).unwrap();
    let mut store = lmdb.store();
    (0..rows).for_each(|n| store.put(Key(n), "x".repeat(length)));
    lmdb.commit(store).unwrap();
    drop(lmdb);
    // Leave enough free space to create the journal, but too little for the store to grow.
    fill(disk, 5 << 20);
    let journal = open(disk).unwrap();
    fill(disk, 0);
    assert!(journal.room().bytes() < 10 << 20);
    journal
}

#[test]
#[ignore = "the child of another test"]
fn child_reuses_deleted_space() {
    let Some(disk) = std::env::var_os("FULL_DISK") else { return };
    let mut journal = nearly_full_store(Path::new(&disk), 22, 1 << 20);
    for row in ["a", "b"].map(|letter| letter.repeat(1 << 20)) {
        let mut store = journal.load(0).unwrap().unwrap();
        (0..22).for_each(|n| store.delete(&Key(n)));
        journal.commit(&mut vec![(0, store)]).unwrap();
        drop(journal);
        journal = open(Path::new(&disk)).unwrap();
        assert!(journal.room().bytes() > 23 << 20, "{} bytes", journal.room().bytes());
        let mut store = journal.load(0).unwrap().unwrap();
        (0..20).for_each(|n| store.put(Key(n), row.clone()));
        journal.commit(&mut vec![(0, store)]).unwrap();
        drop(journal);
        journal = open(Path::new(&disk)).unwrap();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn deleted_space_counts_as_free_and_takes_large_rows_on_a_full_disk() {
    on("tmpfs", "child_reuses_deleted_space");
}

#[test]
#[ignore = "the child of another test"]
fn child_deletes_from_every_page() {
    const ROWS: u32 = 16_500;
    let Some(disk) = std::env::var_os("FULL_DISK") else { return };
    let mut journal = nearly_full_store(Path::new(&disk), ROWS, 980);
    let mut store = journal.load(0).unwrap().unwrap();
    let snapshot = store.clone();
    (0..ROWS).step_by(3).for_each(|n| store.delete(&Key(n)));
    journal.commit(&mut vec![(0, store)]).unwrap();
    drop(journal);
    assert_eq!(snapshot.dump().count(), ROWS as usize);
    drop(snapshot);
    let dir = Path::new(&disk).join("replica");
    let lmdb = TheDisk::open(&dir, 1, "replica", LmdbOptions::default()).unwrap();
    assert_eq!(lmdb.stats().unwrap().rows, u64::from(ROWS / 3 * 2));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn deletes_may_copy_more_pages_than_a_full_disk_has_left() {
    on("tmpfs", "child_deletes_from_every_page");
}

#[test]
#[ignore = "the child of another test"]
fn child_compacts() {
    let Some(disk) = std::env::var_os("FULL_DISK") else { return };
    let (disk, dir) = (Path::new(&disk), Path::new(&disk).join("replica"));
    let mut journal = nearly_full_store(disk, 220, 100_000);
    for rows in [0..219, 219..220] {
        let mut store = journal.load(0).unwrap().unwrap();
        rows.filter(|n| n % 10 != 0).for_each(|n| store.delete(&Key(n)));
        journal.commit(&mut vec![(0, store)]).unwrap();
        drop(journal);
        journal = open(disk).unwrap();
    }
    drop(journal);
    // The first compaction's copy does not fit on the disk. That failure must leave the store
    // intact, with its disk space still allocated.
    let is_btrfs = rustix::fs::statfs(disk).unwrap().f_type as u32 == 0x9123_683e;
    for (map_size, fits) in [(23 << 20, false), (8 << 20, !is_btrfs)] {
        let result = TheDisk::compact(&dir, LmdbOptions { map_size, ..LmdbOptions::default() });
        assert_eq!(result.as_ref().ok(), fits.then_some(&(24 << 20, 8 << 20)), "{result:?}");
        let file = fs::metadata(dir.join("data.mdb")).unwrap();
        assert!(file.blocks() * 512 >= file.len(), "{fits}: {} blocks", file.blocks());
        assert_eq!(open(disk).unwrap().load(0).unwrap().unwrap().dump().count(), 22);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_fragmented_store_is_compacted_on_a_full_disk() {
    on("tmpfs", "child_compacts");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_fragmented_store_is_compacted_on_a_full_ext4() {
    on("ext4", "child_compacts");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_fragmented_store_is_compacted_on_a_full_xfs() {
    on("xfs", "child_compacts");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn a_compaction_on_a_full_btrfs_fails_and_keeps_the_reserved_space() {
    on("btrfs", "child_compacts");
}

#[test]
#[ignore = "the child of another test"]
fn child_opens_after_an_interrupted_compaction() {
    use rustix::fs::{FallocateFlags as Flags, fallocate};
    let Some(disk) = std::env::var_os("FULL_DISK") else { return };
    let (disk, dir) = (Path::new(&disk), Path::new(&disk).join("replica"));
    drop(nearly_full_store(disk, 220, 100_000));
    // Simulate an interrupted compaction, whose temporary copy has taken the disk blocks of the
    // store's free pages.
    let lmdb = TheDisk::open(&dir, 1, "replica", LmdbOptions::default());
    let stats = lmdb.and_then(|lmdb| lmdb.stats()).unwrap();
    let file = File::options().write(true).open(dir.join("data.mdb")).unwrap();
    let unused = stats.map_bytes - stats.used_bytes;
    fallocate(&file, Flags::PUNCH_HOLE | Flags::KEEP_SIZE, stats.used_bytes, unused).unwrap();
    fs::create_dir(dir.join("init.tmp")).unwrap();
    fill(&dir.join("init.tmp"), 0);

    let mut journal = open(disk).unwrap();
    fill(disk, 0);
    let mut store = journal.load(0).unwrap().unwrap();
    (0..90).for_each(|n| store.delete(&Key(n)));
    journal.commit(&mut vec![(0, store)]).unwrap();
    drop(journal);
    let lmdb = TheDisk::open(&dir, 1, "replica", LmdbOptions::default()).unwrap();
    assert_eq!(lmdb.stats().unwrap().rows, 130);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs root: run `cargo test --release --workspace`")]
fn an_interrupted_compaction_leaves_space_for_deletes() {
    on("tmpfs", "child_opens_after_an_interrupted_compaction");
}
