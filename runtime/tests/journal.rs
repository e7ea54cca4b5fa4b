//! Tests that journaled stores keep every committed write.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Bound::{Included, Unbounded};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use chainring_runtime::disk::{Disk, DiskError, Disks};
use chainring_runtime::journal::{Journal, JournalOptions, stores_of};
use chainring_runtime::store::{Check, FORMAT, LmdbDisk, LmdbOptions, LmdbStore, whose};
use chainring_store::{OrderedKey, Store};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;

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
type TheStore = LmdbStore<Key, String>;
type TheJournal = Journal<Key, String>;
type Rows = BTreeMap<Key, String>;

const NAMES: [&str; 3] = ["replica", "gateway", "coordinator"];
const STORES: LmdbOptions = LmdbOptions { map_size: 256 << 10, check: Check::Rows };
/// Options with small journal files that rotate often, and effectively no time-based checkpoints.
const SMALL: JournalOptions =
    JournalOptions { least: 64 << 10, most: 256 << 10, lag: Duration::from_secs(3600) };

/// Creates a temporary directory, in memory if possible, so that syncs are fast.
fn quick_dir() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn init(dir: &Path) {
    for name in NAMES {
        TheDisk::init(&dir.join(name), 1, name, STORES, |_| ()).unwrap();
    }
}

fn stores(dir: &Path) -> Result<Vec<TheDisk>, DiskError> {
    NAMES.iter().map(|name| TheDisk::open(&dir.join(name), 1, name, STORES)).collect()
}

fn open_with(dir: &Path, options: JournalOptions) -> Result<TheJournal, DiskError> {
    TheJournal::open(&dir.join("journal"), stores(dir)?, options)
}

fn open(dir: &Path) -> Result<TheJournal, DiskError> {
    open_with(dir, SMALL)
}

fn refusal(dir: &Path) -> String {
    open(dir).unwrap_err().to_string()
}

fn rows(store: &TheStore) -> Rows {
    store.scan(Unbounded, Unbounded, usize::MAX).into_iter().collect()
}

/// Loads a handle for each store.
fn load(journal: &mut TheJournal) -> Vec<TheStore> {
    (0..NAMES.len()).map(|place| journal.load(place).unwrap().unwrap()).collect()
}

fn all_rows(dir: &Path) -> Vec<Rows> {
    load(&mut open(dir).unwrap()).iter().map(rows).collect()
}

/// Copies the files as a killed process would leave them.
///
/// The files are reread until they stop changing, because the checkpoint thread may be writing.
fn copy(dir: &Path) -> TempDir {
    let read = || {
        let places = NAMES.iter().chain(&["journal"]).flat_map(|place| {
            let files =
                fs::read_dir(dir.join(place)).unwrap().map(|file| file.unwrap().file_name());
            files.map(|name| Path::new(place).join(name)).collect::<Vec<_>>()
        });
        places.map(|path| (path.clone(), fs::read(dir.join(path)).unwrap())).collect::<Vec<_>>()
    };
    let (mut before, mut now) = (read(), read());
    while before != now {
        (before, now) = (now, read());
    }
    let copy = quick_dir();
    for (path, bytes) in now {
        fs::create_dir_all(copy.path().join(&path).parent().unwrap()).unwrap();
        fs::write(copy.path().join(path), bytes).unwrap();
    }
    copy
}

#[test]
fn the_files_of_a_small_and_busy_store_grow_within_the_memory() {
    for (memory, longest) in [(8, 2), (100, 4)] {
        let dir = quick_dir();
        init(dir.path());
        let (folder, memory) = (dir.path().join("journal"), Some(memory * SMALL.most));
        let mut journal =
            TheJournal::open_within(&folder, stores(dir.path()).unwrap(), &[], SMALL, memory)
                .unwrap();
        journal.upgrade().request();
        let mut store = load(&mut journal).remove(0);
        let length = || {
            let files = fs::read_dir(&folder).unwrap();
            files.map(|it| it.unwrap().metadata().unwrap().len() as usize).max().unwrap()
        };
        let mut commit = |number: u32| {
            store.put(Key(number % 10), number.to_string());
            journal.commit(&mut vec![(0, store.clone())]).unwrap();
            // A file grows only while checkpoints keep up.
            std::thread::sleep(Duration::from_millis(1));
        };
        (0..30_000).take_while(|_| length() < longest * SMALL.most).for_each(&mut commit);
        // A commit takes a block, so these fill the longest file twice more.
        (0..512).for_each(commit);
        assert_eq!(length(), longest * SMALL.most);
        assert_eq!(all_rows(copy(dir.path()).path())[0], rows(&store));
    }
}

/// Simulates actors that write and save at random.
struct Node {
    journal: TheJournal,
    stores: Vec<TheStore>,
    rng: fastrand::Rng,
    longest: usize,
}

impl Node {
    fn start(dir: &Path, seed: u64) -> Self {
        let mut journal = open(dir).unwrap();
        let stores = load(&mut journal);
        Node { journal, stores, rng: fastrand::Rng::with_seed(seed), longest: 300 }
    }

    fn run(&mut self, commits: usize) {
        for _ in 0..commits {
            let mut saves = Vec::new();
            for (place, store) in self.stores.iter_mut().enumerate() {
                if self.rng.u8(..3) > 0 {
                    for _ in 0..self.rng.usize(..8) {
                        let key = Key(self.rng.u32(..200));
                        match self.rng.u8(..4) {
                            0 => store.delete(&key),
                            _ => store.put(key, "x".repeat(self.rng.usize(..self.longest))),
                        }
                    }
                    saves.push((place, store.clone()));
                }
            }
            self.journal.commit(&mut saves).unwrap();
            assert!(saves.is_empty());
        }
    }

    fn rows(&self) -> Vec<Rows> {
        self.stores.iter().map(rows).collect()
    }
}

#[test]
fn what_was_committed_is_there_after_a_stop_and_after_a_kill() {
    let dir = quick_dir();
    init(dir.path());
    for round in 0..12 {
        let mut node = Node::start(dir.path(), round);
        node.run(40 * round as usize);
        let killed = copy(dir.path());
        let now = node.rows();
        drop(node);
        assert_eq!(all_rows(killed.path()), now, "round {round}, killed");
        assert_eq!(all_rows(dir.path()), now, "round {round}, stopped");
        // A node must also be able to keep writing after recovering from a killed node's files.
        let mut node = Node::start(killed.path(), round);
        node.run(20);
        let now = node.rows();
        drop(node);
        assert_eq!(all_rows(killed.path()), now, "round {round}, killed, and then stopped");
    }
}

/// Reads one store with its journaled writes, without opening the other stores.
fn look(dir: &Path, name: &str) -> Result<Rows, DiskError> {
    let place = dir.join(name);
    let (cluster, kind) = whose(&place)?;
    assert_eq!((cluster, &*kind), (1, name));
    let disk = TheDisk::open(&place, cluster, &kind, STORES)?;
    TheJournal::look(&dir.join("journal"), &disk).map(|store| rows(&store))
}

#[test]
fn a_look_at_a_store_shows_all_that_was_committed_and_changes_nothing() {
    let dir = quick_dir();
    init(dir.path());
    assert_eq!(look(dir.path(), NAMES[0]).unwrap(), Rows::new());
    assert!(!dir.path().join("journal").exists(), "looking made it");
    for round in 0..12 {
        let mut node = Node::start(dir.path(), round);
        let refused = whose(&dir.path().join(NAMES[0])).unwrap_err().to_string();
        assert!(refused.contains("has it open"), "{refused}");
        node.run(40 * round as usize);
        let (killed, now) = (copy(dir.path()), node.rows());
        drop(node);
        for dir in [killed.path(), dir.path()] {
            let files = || {
                let stores = NAMES.iter().map(|name| format!("{name}/data.mdb"));
                let files = stores.chain(JOURNAL.map(str::to_string));
                files.map(|name| fs::read(dir.join(name)).unwrap()).collect::<Vec<_>>()
            };
            let before = files();
            let found = NAMES.map(|name| look(dir, name).unwrap());
            assert!(found[..] == now[..], "round {round}: rows are wrong");
            assert!(files() == before, "round {round}: looking changed a file");
        }
    }
}

#[test]
fn a_look_is_refused_where_the_end_of_the_journal_is_lost() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.run(3);
    let old = copy(dir.path());
    node.run(3);
    let killed = copy(dir.path());
    drop(node);
    put_back(old.path(), killed.path(), &["journal/odd"]);
    let refused = look(killed.path(), NAMES[0]).unwrap_err().to_string();
    assert!(refused.contains("commits are lost"), "{refused}");
    fs::remove_dir_all(killed.path().join("journal")).unwrap();
    let refused = look(killed.path(), NAMES[0]).unwrap_err().to_string();
    assert!(refused.contains("Restore it"), "{refused}");
}

#[test]
fn files_take_turns_and_grow_and_the_stores_follow() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    let lengths = || ["odd", "even"].map(|name| length(&dir.path().join("journal").join(name)));
    assert_eq!(lengths(), [64 << 10; 2]);
    node.run(600);
    assert_eq!(lengths(), [256 << 10; 2]);
    assert!(node.stores.iter().map(TheStore::held).sum::<usize>() < 4000, "stores do not follow");
    assert_eq!(all_rows(copy(dir.path()).path()), node.rows());
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).unwrap().len()
}

#[test]
fn stores_follow_after_a_while_without_being_asked() {
    let dir = quick_dir();
    init(dir.path());
    let options = JournalOptions { lag: Duration::from_millis(50), ..SMALL };
    let mut journal = open_with(dir.path(), options).unwrap();
    let mut store: TheStore = journal.load(0).unwrap().unwrap();
    store.put(Key(1), "a".repeat(500));
    journal.commit(&mut vec![(0, store.clone())]).unwrap();
    let start = Instant::now();
    loop {
        // Write through a clone, because a store handle drops checkpointed writes from memory only
        // at its next write.
        let mut copy = store.clone();
        copy.put(Key(2), "b".into());
        if copy.held() == 1 {
            return assert_eq!(copy.get(&Key(1)), Some("a".repeat(500)));
        }
        assert!(start.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// An oversized save bypasses the journal, along with the other saves of its commit.
#[test]
fn a_save_of_any_size_is_committed() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    for length in [50 << 10, 100 << 10, 250 << 10, 300 << 10, 2 << 20, 70 << 10] {
        node.run(3);
        node.stores[0].put(Key(1000), "y".repeat(length));
        node.stores[1].put(Key(length as u32), "with it".into());
        let mut saves = vec![(1, node.stores[1].clone()), (0, node.stores[0].clone())];
        node.journal.commit(&mut saves).unwrap();
        assert_eq!(all_rows(copy(dir.path()).path()), node.rows(), "{length}");
    }
}

/// Maximum number of writes in a journal file before it counts as full.
const WRITES: u32 = 128 << 10;

/// Creates the stores. With 4 KiB pages, the first store is large enough for the journal to
/// throttle commits.
fn init_large(path: &Path) {
    let fill = |store: &mut TheStore| {
        (0..20_000).for_each(|key| store.put(Key(key), "x".repeat(1900)));
    };
    TheDisk::init(&path.join(NAMES[0]), 1, NAMES[0], STORES, fill).unwrap();
    for name in &NAMES[1..] {
        TheDisk::init(&path.join(name), 1, name, STORES, |_| ()).unwrap();
    }
}

/// Such a store is read ahead, which must neither hide damage nor wait for ever after it.
#[test]
fn damage_in_a_large_store_is_refused() {
    let dir = quick_dir();
    init_large(dir.path());
    let file = File::options().write(true).open(dir.path().join("replica/data.mdb")).unwrap();
    file.write_all_at(&[7; 4096], 20 << 20).unwrap();
    assert!(refusal(dir.path()).contains("is damaged"));
}

/// In this test, checkpoints are triggered only by the limit on writes per journal file.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn short_writes_do_not_pile_up_in_memory() {
    const BATCH: u32 = 1024;
    let dir = quick_dir();
    init_large(dir.path());
    let options = JournalOptions { least: 24 << 20, most: 24 << 20, ..SMALL };
    let mut journal = open_with(dir.path(), options).unwrap();
    let mut store = load(&mut journal).remove(0);
    for first in (0..4 * WRITES).step_by(BATCH as usize) {
        (first..first + BATCH).for_each(|key| store.put(Key(20_000 + key), String::new()));
        journal.commit(&mut vec![(0, store.clone())]).unwrap();
        // Memory may hold the writes of both journal files, plus older writes that share a memtable
        // with them.
        assert!(store.held() <= (3 * (WRITES + BATCH)) as usize, "{}", store.held());
    }
}

/// A checkpoint takes several LMDB transactions, and the memory map grows between them. No store
/// handle may see a partial checkpoint, and the last transaction records the journal position.
#[test]
fn a_store_follows_in_slices_that_no_handle_sees() {
    let dir = quick_dir();
    init(dir.path());
    let options = JournalOptions { least: 1 << 20, most: 1 << 20, ..SMALL };
    let mut journal = open_with(dir.path(), options).unwrap();
    let mut stores = load(&mut journal);
    let mut snapshots = Vec::new();
    for round in 1..4 {
        snapshots.push((stores[0].clone(), rows(&stores[0])));
        // Checkpointing these writes takes more than three LMDB transactions, and forces the memory
        // map to grow.
        (0..3000).for_each(|key| stores[0].put(Key(key * round), format!("{round:300}")));
        (0..3000).step_by(7).for_each(|key| stores[0].delete(&Key(key + round)));
        let now = rows(&stores[0]);
        journal.commit(&mut vec![(0, stores[0].clone())]).unwrap();
        // Commit until the journal file with the first store's writes is recycled.
        for key in 0..600 {
            stores[1].put(Key(key), String::new());
            journal.commit(&mut vec![(1, stores[1].clone())]).unwrap();
        }
        assert!(rows(&stores[0]) == now, "round {round}");
        for (snapshot, then) in &snapshots {
            assert!(rows(snapshot) == *then, "round {round}");
            assert!((0..9000).map(Key).all(|key| snapshot.get(&key).as_ref() == then.get(&key)));
        }
    }
    let now = rows(&stores[0]);
    drop((journal, stores, snapshots));
    assert!(rows(&load(&mut open_with(dir.path(), options).unwrap())[0]) == now);
}

/// The file size limit that simulates a small disk.
const DISK: u64 = 4 << 20;

/// A number of page-sized rows that together do not fit in a journal file.
const ROWS: u32 = 100;

/// Runs a test in a child process, because the test sets a process-wide file size limit.
fn run_child(test: &str, dir: &Path) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test, "--ignored", "--nocapture"]);
    let out = command.env("STORES_DIR", dir).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stdout));
}

fn limit(bytes: u64) {
    let limit = Rlimit { current: Some(bytes), ..getrlimit(Resource::Fsize) };
    setrlimit(Resource::Fsize, limit).unwrap();
}

#[test]
fn a_full_disk_has_room_for_deletes() {
    let dir = quick_dir();
    init(dir.path());
    run_child("child_deletes_on_a_full_disk", dir.path());
    assert_eq!(all_rows(dir.path())[0].len(), ROWS as usize);
}

#[test]
#[ignore = "the child of another test"]
fn child_deletes_on_a_full_disk() {
    let Some(dir) = std::env::var_os("STORES_DIR") else {
        return;
    };
    limit(DISK);
    let dir = Path::new(&dir);
    let map = || length(&dir.join("replica/data.mdb"));
    let mut journal = open(dir).unwrap();
    let (room, mut store) = (journal.room(), load(&mut journal).remove(0));
    // These commits bypass the journal, so they wait for LMDB.
    let add = |store: &mut TheStore, journal: &mut TheJournal, from: u32| {
        (from..from + ROWS).for_each(|key| store.put(Key(key), "x".repeat(3000)));
        journal.commit(&mut vec![(0, store.clone())]).unwrap();
    };
    let mut keys = 0;
    while room.bytes() > DISK / 3 {
        add(&mut store, &mut journal, keys);
        keys += ROWS;
        let (used, map) = (u64::from(keys) * 4096, map());
        let has_more = DISK - map >= map / 4;
        assert!(!has_more || used <= map / 4 * 3, "{used} of {map} bytes, and the disk has more");
    }
    // Simulate other programs filling the disk.
    limit(map());
    for from in (0..keys).step_by(10) {
        (from..from + 10).for_each(|key| store.delete(&Key(key)));
        journal.commit(&mut vec![(0, store.clone())]).unwrap();
    }
    add(&mut store, &mut journal, keys);
}

#[test]
fn a_full_disk_has_no_room_for_what_it_has_not_reserved() {
    let dir = quick_dir();
    init(dir.path());
    run_child("child_looks_at_files_with_holes", dir.path());
}

#[test]
#[ignore = "the child of another test"]
fn child_looks_at_files_with_holes() {
    let Some(dir) = std::env::var_os("STORES_DIR") else {
        return;
    };
    let dir = Path::new(&dir);
    let map = STORES.map_size as u64;
    for name in NAMES {
        // Turn the second half of the file, which a new store does not use, into a hole.
        let file = File::options().write(true).open(dir.join(name).join("data.mdb")).unwrap();
        file.set_len(map / 2).unwrap();
        file.set_len(map).unwrap();
    }
    limit(map);
    let room = open(dir).unwrap().room().bytes();
    assert!(room <= map / 2, "{room} of {map} bytes");
}

#[test]
fn a_journal_forgets_its_last_store_only_if_that_is_retired() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.run(20);
    let (mut expected, killed) = (node.rows(), copy(dir.path()));
    expected.pop();
    let open_without_last = |is_retired: bool| {
        let mut stores = stores(killed.path()).unwrap();
        let retired = Vec::from_iter(stores.pop().map(|it| it.identity()).filter(|_| is_retired));
        TheJournal::open_within(&killed.path().join("journal"), stores, &retired, SMALL, None)
    };
    assert!(open_without_last(false).is_err());
    for _ in 0..2 {
        let mut journal = open_without_last(true).unwrap();
        let found = (0..expected.len()).map(|place| rows(&journal.load(place).unwrap().unwrap()));
        assert_eq!(Vec::from_iter(found), expected);
    }
}

#[test]
fn a_node_that_had_no_log_gets_one() {
    let dir = quick_dir();
    init(dir.path());
    let mut before = Rows::new();
    for disk in &mut stores(dir.path()).unwrap() {
        let mut store = disk.load().unwrap().unwrap();
        store.put(Key(1), "before".into());
        disk.commit(store.clone()).unwrap();
        before = rows(&store);
    }
    // Simulate an interrupted creation of the journal.
    fs::create_dir(dir.path().join("journal.tmp")).unwrap();
    fs::write(dir.path().join("journal.tmp/odd"), b"half").unwrap();
    assert_eq!(all_rows(dir.path()), [before.clone(), before.clone(), before]);
    assert!(!dir.path().join("journal.tmp").exists());

    // The stores can no longer be used without the journal.
    for disk in &mut stores(dir.path()).unwrap() {
        let refused = disk.load().unwrap_err().to_string();
        assert!(refused.contains("are in its node's journal"), "{refused}");
        assert!(disk.commit(disk.store()).is_err());
    }
}

/// Sets the format version in every copy of a store's identity record. Returns the old versions.
fn set_format(dir: &Path, name: &str, to: u32) -> Vec<u32> {
    let path = dir.join(name).join("data.mdb");
    let (mut bytes, mut said) = (fs::read(&path).unwrap(), Vec::new());
    let (key, length) = (b"identity", 28 + name.len());
    let places = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(key));
    for at in places.map(|at| at + key.len()).collect::<Vec<_>>() {
        let (record, crc) = bytes[at..at + length + 4].split_at_mut(length);
        if *crc != crc32fast::hash(record).to_le_bytes() {
            continue; // what is left of a record in the unused part of a page
        }
        said.push(u32::from_le_bytes(*record.first_chunk().unwrap()));
        record[..4].copy_from_slice(&to.to_le_bytes());
        crc.copy_from_slice(&crc32fast::hash(record).to_le_bytes());
    }
    fs::write(path, bytes).unwrap();
    said
}

/// Stores must be upgraded to the current format before their journal accepts writes. Otherwise an
/// older release would open the stores, and find rows in the journal that it cannot read.
#[test]
fn stores_of_an_older_format_are_marked_before_their_journal_takes_a_write() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.run(5);
    let (old, now) = (copy(dir.path()), node.rows());
    NAMES.iter().for_each(|name| drop(set_format(old.path(), name, 3)));
    assert_eq!(look(old.path(), NAMES[0]).unwrap(), now[0]);
    assert!(!set_format(old.path(), NAMES[0], 3).contains(&5), "looking changed it");

    let _journal = open(old.path()).unwrap();
    let killed = copy(old.path());
    assert_eq!(all_rows(copy(killed.path()).path()), now);
    for name in NAMES {
        assert!(set_format(killed.path(), name, FORMAT + 1).contains(&5), "{name}");
    }
    let refused = refusal(killed.path());
    assert!(refused.contains("Use the program that made it"), "{refused}");
}

#[test]
fn stores_keep_the_previous_format_until_an_upgrade_is_requested() {
    let dir = quick_dir();
    init(dir.path());
    let newest = |name| set_format(copy(dir.path()).path(), name, 0).into_iter().max().unwrap();
    let mut node = Node::start(dir.path(), 1);
    node.run(50);
    assert_eq!(NAMES.map(newest), [5; 3]);
    node.journal.upgrade().request_format(6);
    node.run(1);
    assert_eq!(NAMES.map(newest), [6; 3]);
    node.journal.upgrade().request();
    node.run(1);
    assert_eq!(NAMES.map(newest), [FORMAT; 3]);
    assert_eq!(all_rows(copy(dir.path()).path()), node.rows());
    node.run(50);
    let now = node.rows();
    drop(node);
    let tiny = LmdbOptions { map_size: 0, ..STORES };
    TheDisk::compact(&dir.path().join(NAMES[0]), tiny).unwrap();
    assert_eq!((all_rows(dir.path()), NAMES.map(newest)), (now, [FORMAT; 3]));
}

#[test]
fn a_row_above_the_limit_of_the_codec_is_stored_and_ends_a_page() {
    let dir = tempfile::tempdir().unwrap();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    for (key, length) in [(1, 1), (2, 65 << 20), (3, 1)] {
        node.stores[0].put(Key(key), "x".repeat(length));
    }
    node.journal.commit(&mut vec![(0, node.stores[0].clone())]).unwrap();
    assert!(node.journal.activity().is_writing_large());
    let position = node.stores[0].position();
    node.stores[0].release_stored();
    assert_eq!((node.stores[0].held(), node.stores[0].position()), (0, position));
    drop(node);
    stores(dir.path()).unwrap()[0].scrub().unwrap();
    let store = &load(&mut open(dir.path()).unwrap())[0];
    let page = |from, limit| {
        let (rows, is_end) = store.scan_page(Included(&Key(from)), Unbounded, limit);
        (rows.iter().map(|(_, row)| row.len()).collect::<Vec<_>>(), is_end)
    };
    assert_eq!(page(1, 9), (vec![1, 65 << 20], false));
    assert_eq!([page(1, 1), page(3, 9)], [(vec![1], false), (vec![1], true)]);
}

/// Copies the named files from one directory to another.
fn put_back(from: &Path, to: &Path, names: &[&str]) {
    for name in names {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

const JOURNAL: [&str; 3] = ["journal/odd", "journal/even", "journal/newest"];

#[test]
fn an_older_copy_of_a_store_or_of_the_log_alone_is_refused() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.run(30);
    let old = copy(dir.path());
    node.run(600);
    let now = node.rows();
    drop(node);
    let new = copy(dir.path());
    assert_eq!(all_rows(new.path()), now);

    // Roll back a store together with its `newest` file, which records its last commit number.
    put_back(old.path(), dir.path(), &["replica/data.mdb", "replica/newest"]);
    let refused = refusal(dir.path());
    assert!(refused.contains("replica") && refused.contains("older copy"), "{refused}");
    put_back(new.path(), dir.path(), &["replica/data.mdb", "replica/newest"]);

    put_back(old.path(), dir.path(), &JOURNAL);
    let refused = refusal(dir.path());
    assert!(refused.contains("journal") && refused.contains("older copy"), "{refused}");
    put_back(old.path(), dir.path(), &["journal/odd"]);
    put_back(new.path(), dir.path(), &["journal/even", "journal/newest"]);
    let refused = refusal(dir.path());
    assert!(refused.contains("generations"), "{refused}");
    put_back(new.path(), dir.path(), &JOURNAL);
    assert_eq!(all_rows(dir.path()), now);

    // An older store is accepted if the journal still has all its missing writes.
    let mut node = Node::start(dir.path(), 2);
    node.run(2);
    let now = node.rows();
    drop(node);
    put_back(new.path(), dir.path(), &["gateway/data.mdb", "gateway/newest"]);
    assert_eq!(all_rows(dir.path()), now);
}

#[test]
fn a_log_belongs_to_its_stores() {
    let (dir, other) = (quick_dir(), quick_dir());
    for dir in [&dir, &other] {
        init(dir.path());
        Node::start(dir.path(), 1).run(5);
    }
    let kept = copy(dir.path());
    put_back(other.path(), dir.path(), &JOURNAL);
    let refused = refusal(dir.path());
    assert!(refused.contains("a different journal"), "{refused}");
    put_back(kept.path(), dir.path(), &JOURNAL);
    put_back(other.path(), dir.path(), &["gateway/data.mdb", "gateway/newest"]);
    let refused = refusal(dir.path());
    assert!(refused.contains("gateway") && refused.contains("a different journal"), "{refused}");

    // A recreated store, which never had a journal, is refused.
    fs::remove_dir_all(dir.path().join("gateway")).unwrap();
    TheDisk::init(&dir.path().join("gateway"), 1, "gateway", STORES, |_| ()).unwrap();
    let refused = refusal(dir.path());
    assert!(refused.contains("other stores"), "{refused}");

    put_back(kept.path(), dir.path(), &["gateway/data.mdb", "gateway/newest"]);
    fs::remove_dir_all(dir.path().join("journal")).unwrap();
    let refused = refusal(dir.path());
    assert!(refused.contains("Restore it"), "{refused}");
    assert!(!dir.path().join("journal").exists(), "looking made it");
}

#[test]
fn a_log_that_was_taken_away_commits_nothing() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.run(3);
    node.journal.tend().unwrap();
    let journal = dir.path().join("journal");
    fs::rename(&journal, dir.path().join("elsewhere")).unwrap();
    assert!(matches!(node.journal.tend(), Err(DiskError::Gone { .. })));
    node.stores[0].put(Key(1), "a".into());
    let commit = |node: &mut Node| node.journal.commit(&mut vec![(0, node.stores[0].clone())]);
    assert!(matches!(commit(&mut node), Err(DiskError::Gone { .. })));
    fs::rename(dir.path().join("elsewhere"), journal).unwrap();
    assert!(commit(&mut node).is_err(), "it went on");
}

#[test]
fn a_save_of_another_store_or_of_another_history_is_refused() {
    for other_history in [false, true] {
        let dir = quick_dir();
        init(dir.path());
        let mut node = Node::start(dir.path(), 1);
        let mut fork = node.stores[0].clone();
        fork.put(Key(1), "fork".into());
        node.run(5);
        let save = if other_history { fork } else { node.stores[1].clone() };
        let refused = node.journal.commit(&mut vec![(0, save)]).unwrap_err().to_string();
        let says = if other_history { "descend" } else { "another store" };
        assert!(refused.contains(says), "{refused}");
    }
}

/// Kinds of damage to a journal file.
#[derive(Clone, Copy, Debug)]
enum Damage {
    Bit(usize, u8),
    /// A block is full of zeros.
    Zero(usize),
    /// A block has another block's contents.
    Moved(usize, usize),
    Cut(usize),
}

/// Every block is damaged in several ways. If the journal still opens, no row may be missing.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn damage_is_refused_or_makes_no_difference() {
    const BLOCK: usize = 4096;
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.longest = 3000;
    node.run(24);
    let now = node.rows();
    let killed = copy(dir.path());
    drop(node);
    let blocks = (64 << 10) / BLOCK;
    let mut rng = fastrand::Rng::with_seed(1);
    let (mut refused, mut same) = (0, 0);
    for name in JOURNAL {
        let file = killed.path().join(name);
        let whole = fs::read(&file).unwrap();
        let mut damages = Vec::new();
        for block in 0..whole.len().div_ceil(BLOCK) {
            let at = block * BLOCK;
            let bytes = BLOCK.min(whole.len() - at);
            damages.extend((0..24.min(bytes)).map(|byte| Damage::Bit(at + byte, rng.u8(..8))));
            damages.extend((0..4).map(|_| Damage::Bit(at + rng.usize(..bytes), rng.u8(..8))));
            damages.extend([Damage::Zero(block), Damage::Moved(rng.usize(..blocks), block)]);
            damages.push(Damage::Cut(at));
        }
        for damage in damages {
            let mut bytes = whole.clone();
            match damage {
                Damage::Bit(at, bit) => bytes[at] ^= 1 << bit,
                Damage::Zero(block) => {
                    bytes.iter_mut().skip(block * BLOCK).take(BLOCK).for_each(|b| *b = 0)
                }
                Damage::Moved(from, to) if whole.len() > BLOCK => {
                    bytes.copy_within(from * BLOCK..(from + 1) * BLOCK, to * BLOCK);
                }
                Damage::Moved(..) => {}
                Damage::Cut(length) => bytes.truncate(length),
            }
            if bytes == whole {
                continue;
            }
            let copy = copy(killed.path());
            fs::write(copy.path().join(name), &bytes).unwrap();
            match open(copy.path()) {
                Ok(mut journal) => {
                    let found: Vec<_> = load(&mut journal).iter().map(rows).collect();
                    assert!(found == now, "{name}, {damage:?}: rows are wrong");
                    same += 1;
                }
                Err(DiskError::Damaged { .. } | DiskError::Foreign { .. }) => refused += 1,
                Err(other) => panic!("{name}, {damage:?}: refused for another reason: {other}"),
            }
        }
    }
    println!("{refused} refused, {same} made no difference");
    assert!(refused > 200 && same > 100);
}

#[test]
fn damage_before_the_end_is_said_with_its_place() {
    let dir = quick_dir();
    init(dir.path());
    let mut node = Node::start(dir.path(), 1);
    node.run(5);
    let killed = copy(dir.path());
    let path: PathBuf = killed.path().join("journal/odd");
    let file = File::options().write(true).open(&path).unwrap();
    file.write_all_at(b"?", 3 * 4096 + 30).unwrap();
    let refused = refusal(killed.path());
    for says in
        ["journal/odd", "byte 12288", "record 4 follows at byte 16384", "restore the original disk"]
    {
        assert!(refused.contains(says), "{refused}");
    }
}

#[test]
fn a_new_store_may_follow_those_of_a_journal_and_is_needed_from_then_on() {
    let dir = quick_dir();
    let (dir, journal_dir) = (dir.path(), dir.path().join("journal"));
    init(dir);
    let write = |count: usize, place: usize| {
        let stores = stores(dir)?.into_iter().take(count).collect();
        let mut journal = TheJournal::open(&journal_dir, stores, SMALL)?;
        let mut store = journal.load(place)?.unwrap();
        store.put(Key(1), format!("of {place}"));
        journal.commit(&mut vec![(place, store)])
    };
    assert_eq!(stores_of(&journal_dir).unwrap(), 0);
    write(2, 0).unwrap();
    drop(open(dir).unwrap()); // a start that commits nothing
    assert_eq!(stores_of(&journal_dir).unwrap(), 2);
    write(3, 2).unwrap();
    assert_eq!(stores_of(&journal_dir).unwrap(), 3);
    let written: Vec<_> = all_rows(dir).iter().map(|rows| rows.get(&Key(1)).cloned()).collect();
    assert_eq!(written, [Some("of 0".to_string()), None, Some("of 2".to_string())]);
    assert!(write(2, 0).unwrap_err().to_string().contains("belongs to other stores"));
}
