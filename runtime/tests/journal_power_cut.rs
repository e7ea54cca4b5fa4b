//! Simulates a power cut at every write and sync of a journal and its stores.
//!
//! Each possible disk image ([`power`]) must recover to the last completed commit or the one in
//! progress. Power is also cut between all steps of rotating, growing, checkpointing and recycling
//! journal files.
//!
//! As a negative control, one test treats syncs as no-ops, and must detect lost data.

mod power;

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::ops::Bound::Unbounded;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use chainring_runtime::disk::{DiskError, Disks};
use chainring_runtime::journal::{Journal, JournalOptions};
use chainring_runtime::store::{Check, LmdbDisk, LmdbOptions, LmdbStore};
use chainring_runtime::whole::WholeDisk;
use chainring_store::{OrderedKey, Store};
use power::{Event, turn, watch};
use serde::Serialize;
use serde::de::DeserializeOwned;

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

type TheJournal = Journal<Key, String>;
/// The rows of both stores.
type Content = [BTreeMap<Key, String>; 2];

/// The expected contents after a commit.
struct State {
    content: Content,
    /// Whether the commit bypassed the journal, and so is atomic only per store.
    is_apart: bool,
}

/// A row size that exceeds any journal record.
const HUGE: usize = 150_000;

const STORES: [&str; 2] = ["replica", "gateway"];
const FILES: [&str; 7] = [
    "journal/odd",
    "journal/even",
    "journal/newest",
    "replica/data.mdb",
    "gateway/data.mdb",
    "replica/newest",
    "gateway/newest",
];
const SMALL: LmdbOptions = LmdbOptions { map_size: 256 << 10, check: Check::Rows };
/// These file sizes limit each LMDB transaction to eight pages, so some power cuts happen in the
/// middle of a checkpoint.
const OPTIONS: JournalOptions =
    JournalOptions { least: 64 << 10, most: 128 << 10, lag: Duration::from_millis(200) };

fn init(dir: &Path) {
    for name in STORES {
        LmdbDisk::<Key, String>::init(&dir.join(name), 1, name, SMALL, |_| ()).unwrap();
    }
}

fn open(dir: &Path) -> Result<TheJournal, DiskError> {
    open_within(dir, OPTIONS, None)
}

fn open_within<V: Serialize + DeserializeOwned + 'static>(
    dir: &Path,
    options: JournalOptions,
    memory: Option<usize>,
) -> Result<Journal<Key, V>, DiskError> {
    let disk = |name: &&str| LmdbDisk::open(&dir.join(name), 1, name, SMALL);
    Journal::open_within(
        &dir.join("journal"),
        STORES.iter().map(disk).collect::<Result<_, _>>()?,
        &[],
        options,
        memory,
    )
}

fn content(stores: &[LmdbStore<Key, String>; 2]) -> Content {
    let rows = |store: &LmdbStore<_, _>| store.scan(Unbounded, Unbounded, usize::MAX);
    stores.each_ref().map(|store| rows(store).into_iter().collect())
}

fn load(journal: &mut TheJournal) -> [LmdbStore<Key, String>; 2] {
    [0, 1].map(|place| journal.load(place).unwrap().unwrap())
}

/// Returns the number of puts and deletes that the test performs. Each commit contains about five.
fn operations() -> usize {
    std::env::var("CUT_OPERATIONS").ok().and_then(|n| n.parse().ok()).unwrap_or(1000)
}

/// Runs commits, and returns the initial files, the recorded I/O, and the contents after each
/// commit.
fn history() -> (Vec<Vec<u8>>, Vec<Event>, Vec<State>) {
    // Use a real disk if possible, so that records are written with `O_DIRECT` as in a node.
    let dir = tempfile::tempdir().unwrap();
    init(dir.path());
    let mut journal = open(dir.path()).unwrap();
    let mut stores = load(&mut journal);
    let paths = FILES.map(|name| dir.path().join(name));
    let before = paths.iter().map(|path| fs::read(path).unwrap()).collect();
    power::start_watching(&paths);
    let mut states = vec![State { content: content(&stores), is_apart: false }];
    let mut rng = fastrand::Rng::with_seed(7);
    let mut done = 0;
    while done < operations() {
        let (mut saves, mut is_apart) = (Vec::new(), false);
        for (place, store) in stores.iter_mut().enumerate().take(1 + rng.usize(..2)) {
            for _ in 0..1 + rng.usize(..6) {
                let key = Key(rng.u32(..60));
                // Some rows need overflow pages, and some saves bypass the journal.
                let length = if rng.u8(..200) == 0 { HUGE } else { rng.usize(..2500) };
                match rng.u8(..4) {
                    0 => store.delete(&key),
                    _ => {
                        is_apart |= length == HUGE;
                        store.put(key, format!("{done:4}").repeat(length / 4));
                    }
                }
                done += 1;
            }
            saves.push((place, store.clone()));
        }
        states.push(State { content: content(&stores), is_apart });
        journal.commit(&mut saves).unwrap();
        watch().events.push(Event::Returned(states.len() - 1));
    }
    // Shut down while I/O is still being recorded, so that the final checkpoint is included.
    drop((journal, stores));
    (before, std::mem::take(&mut watch().events), states)
}

/// Checks a power cut at every write, and returns the number of cuts. Panics at the first loss.
fn cut(syncs_count: bool) -> usize {
    let (before, events, states) = history();
    let turns = [0, 1].map(|of| {
        let is_header = |event: &&Event| match event {
            Event::Write { file, at: 0, bytes, .. } => *file == of && bytes.len() < 512,
            _ => false,
        };
        events.iter().filter(is_header).count()
    });
    assert!(turns.iter().all(|&turns| turns > 1), "the files should have taken turns: {turns:?}");
    check_cuts(before, &events, &states, syncs_count)
}

fn check_cuts(
    before: Vec<Vec<u8>>,
    events: &[Event],
    states: &[State],
    syncs_count: bool,
) -> usize {
    power::each_cut(before, events, syncs_count, |cut| {
        let dir = power::quick_dir();
        for name in ["journal", "replica", "gateway"] {
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        cut.write(dir.path(), &FILES);
        let found = open(dir.path()).map(|mut journal| content(&load(&mut journal)));
        let (last, next) = (&states[cut.returned], states.get(cut.returned + 1));
        let fits = |found: &Content| match next {
            Some(next) if next.is_apart => {
                let mut stores = found.iter().zip(&last.content).zip(&next.content);
                stores.all(|((found, last), next)| found == last || found == next)
            }
            next => *found == last.content || next.is_some_and(|next| *found == next.content),
        };
        if !found.as_ref().is_ok_and(fits) {
            let rows = found.map(|found| found.map(|rows| rows.len()));
            panic!("data was lost at cut {}, after state {}: {rows:?}", cut.number, cut.returned);
        }
    })
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_power_cut_leaves_what_was_committed() {
    let _turn = turn();
    let cuts = cut(true);
    println!("{cuts} cuts");
    assert!(cuts > 1000);
}

/// The files outgrow their usual length, and take records in pieces. A stop then leaves a
/// checkpoint unfinished, and the files shrink after a start with less memory.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_power_cut_leaves_what_was_committed_while_checkpoints_grow_and_shrink() {
    const USUAL: usize = 64 << 10;
    let _turn = turn();
    let dir = tempfile::tempdir().unwrap();
    init(dir.path());
    let mut journal = open(dir.path()).unwrap();
    let mut stores = load(&mut journal);
    journal.upgrade().request();
    (0..200).for_each(|key| stores[0].put(Key(key), "x".repeat(1000)));
    journal.commit(&mut vec![(0, stores[0].clone())]).unwrap();
    let mut states = vec![State { content: content(&stores), is_apart: false }];
    drop((journal, stores));
    let paths = FILES.map(|name| dir.path().join(name));
    let before = paths.iter().map(|path| fs::read(path).unwrap()).collect();
    power::start_watching(&paths);
    let options = JournalOptions { least: USUAL, most: USUAL, lag: Duration::ZERO };
    for (memory, commits, longest) in [(Some(8 * USUAL), 8, 2 * USUAL), (None, 6, USUAL)] {
        let mut journal = open_within(dir.path(), options, memory).unwrap();
        let mut stores = load(&mut journal);
        assert!(content(&stores) == states[states.len() - 1].content);
        for _ in 0..commits {
            let row = format!("{:1000}", states.len());
            (0..26).for_each(|key| stores[0].put(Key(key), row.clone()));
            stores[1].put(Key(0), row);
            states.push(State { content: content(&stores), is_apart: false });
            journal.commit(&mut stores.iter().cloned().enumerate().collect()).unwrap();
            watch().events.push(Event::Returned(states.len() - 1));
        }
        drop((journal, stores));
        let lengths = paths[..2].iter().map(|path| fs::metadata(path).unwrap().len());
        assert_eq!(lengths.max(), Some(longest as u64));
    }
    let events = std::mem::take(&mut watch().events);
    println!("{} cuts", check_cuts(before, &events, &states, true));
}

/// Each value is logged, and later moved to its row, as in a replica. Most rows refer to the log.
/// Others follow a rotation, and the first value waits until its file has been recycled.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_power_cut_leaves_the_values_that_records_refer_to() {
    const VALUES: usize = 70;
    let _turn = turn();
    let dir = power::quick_dir();
    init(dir.path());
    let mut journal = open_within::<Arc<str>>(dir.path(), OPTIONS, None).unwrap();
    journal.upgrade().request();
    let mut stores = [0, 1].map(|place| journal.load(place).unwrap().unwrap());
    let paths = FILES.map(|name| dir.path().join(name));
    let before = paths.iter().map(|path| fs::read(path).unwrap()).collect();
    power::start_watching(&paths);
    let mut states = vec![State { content: Content::default(), is_apart: false }];
    let (mut rng, mut log) = (fastrand::Rng::with_seed(7), VecDeque::new());
    let mark = |number: usize| format!("<value {number:2}>");
    for number in 0..=VALUES {
        let (place, slot) = (number % 2, Key(100 + number as u32));
        if number < VALUES {
            // The longest values make records that are written in pieces.
            let length = if number % 10 == 5 { 20_000 } else { rng.usize(40..2500) };
            let value = Arc::<str>::from(mark(number) + &"x".repeat(length));
            stores[place].put(slot.clone(), Arc::clone(&value));
            log.push_back((place, slot, value));
        }
        let (first, kept) = if number < VALUES { (1, rng.usize(1..5)) } else { (0, 0) };
        for (place, slot, value) in log.drain(first..log.len().saturating_sub(kept).max(first)) {
            stores[place].put(Key(slot.0 % 20), value);
            stores[place].delete(&slot);
        }
        let content = stores.each_ref().map(|store| {
            let rows = store.scan(Unbounded, Unbounded, usize::MAX).into_iter();
            rows.map(|(key, row)| (key, row.to_string())).collect()
        });
        states.push(State { content, is_apart: false });
        journal.commit(&mut stores.iter().cloned().enumerate().collect()).unwrap();
        watch().events.push(Event::Returned(states.len() - 1));
    }
    drop((journal, stores));
    let events = std::mem::take(&mut watch().events);

    let (mut copies, mut recycled) = ([0; VALUES], 0);
    for event in &events {
        if let Event::Write { file: 0 | 1, at, bytes, .. } = event {
            let text = String::from_utf8_lossy(bytes);
            (0..VALUES).for_each(|number| copies[number] += text.matches(&mark(number)).count());
            recycled += usize::from(*at == 0);
        }
    }
    let once = copies.iter().filter(|copies| **copies == 1).count();
    assert!(recycled > 2 && copies[0] == 2, "{recycled} files, and {copies:?}");
    assert!((VALUES / 2..VALUES - 2).contains(&once), "{copies:?}");
    println!("{} cuts", check_cuts(before, &events, &states, true));
}

/// Without syncs, a power cut may corrupt the data file badly enough to crash LMDB, so this test
/// runs in a child process.
#[test]
fn without_syncs_a_power_cut_loses_what_was_committed() {
    let control = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "child_that_does_not_count_syncs", "--ignored", "--nocapture"])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&control.stderr);
    let found_wrong = said.contains("data was lost at cut") || control.status.code().is_none();
    assert!(found_wrong, "a node without syncs survived everything: {said}");
}

#[test]
#[ignore = "the child of another test, and fails"]
fn child_that_does_not_count_syncs() {
    cut(false);
}

#[test]
fn a_failed_sync_is_returned_and_never_retried() {
    let _turn = turn();
    let dir = power::quick_dir();
    init(dir.path());
    let mut journal = open(dir.path()).unwrap();
    let [mut store, other] = load(&mut journal);
    power::start_watching(&FILES.map(|name| dir.path().join(name)));
    store.put(Key(1), "a".into());
    watch().fail_sync = Some(rustix::io::Errno::IO);
    let failed = journal.commit(&mut vec![(0, store.clone())]).unwrap_err().to_string();
    assert!(failed.contains("error 5") && failed.contains("journal/odd"), "{failed}");
    watch().events.clear();
    let again = journal.commit(&mut vec![(0, store), (1, other)]).unwrap_err().to_string();
    assert!(again.contains("earlier commit failed"), "{again}");
    assert!(watch().events.is_empty(), "a failed sync was tried again");
}

/// A checkpoint runs out of space. The node stops with an error, and recovers all acknowledged
/// writes once there is space.
#[test]
fn a_full_disk_ends_the_node_and_loses_nothing() {
    let _turn = turn();
    for file in [0, 3] {
        let dir = power::quick_dir();
        init(dir.path());
        let mut journal = open(dir.path()).unwrap();
        let [mut store, other] = load(&mut journal);
        drop(other);
        power::start_watching(&FILES.map(|name| dir.path().join(name)));
        let mut acknowledged = 0;
        let full = loop {
            if acknowledged == 10 {
                watch().fail_writes = Some((file, rustix::io::Errno::NOSPC));
            }
            store.put(Key(acknowledged), "x".repeat(3000));
            match journal.commit(&mut vec![(0, store.clone())]) {
                Ok(()) => acknowledged += 1,
                Err(full) => break full.to_string(),
            }
        };
        assert!(full.contains("Free some space, then start again"), "{full}");
        assert!(journal.tend().is_err() || file == 0);
        drop((journal, store));
        let refused = open(dir.path()).map(drop);
        assert!(file != 0 || refused.is_err(), "there is no room yet");
        watch().fail_writes = None;
        let [rows, _] = content(&load(&mut open(dir.path()).unwrap()));
        assert!((0..acknowledged).all(|n| rows.contains_key(&Key(n))), "{acknowledged}: {rows:?}");
        assert!(rows.len() <= acknowledged as usize + 1);
    }
}

/// Fails each write and sync in turn with EIO: during recovery, journal appends, file rotation,
/// LMDB commits and growth of the memory map.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn after_one_failed_write_or_sync_everything_that_was_acknowledged_is_there() {
    let _turn = turn();
    for works in [false, true] {
        let has_failed = |call: &usize| fails_once(*call, works);
        let calls = (0..).take_while(has_failed).count();
        assert!(calls > 50, "a run has only {calls} writes and syncs");
    }
}

/// Runs a workload in which I/O call number `call` fails, and checks recovery. Returns whether the
/// workload reached that call.
fn fails_once(call: usize, works: bool) -> bool {
    let dir = power::quick_dir();
    init(dir.path());
    drop(open(dir.path()).unwrap());
    power::start_watching(&FILES.map(|name| dir.path().join(name)));
    watch().fail_once = Some((call, works));
    let row = |n: u32| format!("{n:4}").repeat(if n == 9 { HUGE / 4 } else { 4000 });
    let mut acknowledged = 0;
    if let Ok(mut journal) = open(dir.path()) {
        let [mut store, mut other] = load(&mut journal);
        while acknowledged < 14 {
            store.put(Key(acknowledged), row(acknowledged));
            other.put(Key(0), acknowledged.to_string());
            if journal.commit(&mut vec![(0, store.clone()), (1, other.clone())]).is_err() {
                break;
            }
            acknowledged += 1;
        }
    }
    let has_failed = watch().fail_once.take().is_none();
    // Restart twice: the second restart must see the repairs and the writes made after the first.
    for start in 0..2 {
        let opened = open(dir.path());
        let mut journal = opened.unwrap_or_else(|why| panic!("call {call}, {works}: {why}"));
        let stores = load(&mut journal);
        let [rows, _] = content(&stores);
        assert!((0..acknowledged).all(|n| rows.get(&Key(n)) == Some(&row(n))), "call {call}");
        assert_eq!(rows.contains_key(&Key(99)), start == 1);
        let [mut store, _] = stores;
        store.put(Key(99), row(99));
        journal.commit(&mut vec![(0, store)]).unwrap();
    }
    has_failed
}

/// Opening must sync the directories, because the previous process may have been killed between a
/// rename and the directory sync.
#[test]
fn what_is_opened_has_a_durable_name() {
    let _turn = turn();
    let dir = power::quick_dir();
    let is_synced = |name: &str| {
        let inode = rustix::fs::stat(dir.path().join(name)).unwrap().st_ino;
        watch().synced.contains(&inode)
    };
    init(dir.path());
    drop(open(dir.path()).unwrap());
    WholeDisk::<u64>::init(dir.path().join("whole")).unwrap();
    power::start_watching(&[]);
    WholeDisk::<u64>::open(dir.path().join("whole")).unwrap();
    assert!(is_synced("."));
    power::start_watching(&[]);
    drop(open(dir.path()).unwrap());
    assert!([".", "replica", "gateway", "journal"].into_iter().all(is_synced));
}
