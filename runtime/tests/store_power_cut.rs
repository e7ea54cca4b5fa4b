//! Simulates a power cut at every write and sync of a store.
//!
//! A killed process leaves its page cache behind, so killing shows nothing about syncs. Here every
//! file that a power cut could have left ([`power`]) is opened, and must hold the last commit that
//! had returned, or the commit in progress.
//!
//! As a negative control, one test treats syncs as no-ops, and must detect lost data.

mod power;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Command;

use chainring_runtime::disk::Disk;
use chainring_runtime::store::{Check, LmdbDisk, LmdbOptions};
use chainring_store::{OrderedKey, Store};
use power::{Event, turn, watch};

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

type CutDisk = LmdbDisk<Key, String>;
type Content = BTreeMap<Key, String>;

const OPTIONS: LmdbOptions = LmdbOptions { map_size: 256 << 10, check: Check::Rows };

fn open(dir: &Path) -> Result<CutDisk, chainring_runtime::disk::DiskError> {
    CutDisk::open(dir, 1, "replica", OPTIONS)
}

fn content(disk: &CutDisk) -> Content {
    let rows =
        disk.store().scan(std::ops::Bound::Unbounded, std::ops::Bound::Unbounded, usize::MAX);
    rows.into_iter().collect()
}

fn start_watching(dir: &Path) {
    power::start_watching(&[dir.join("data.mdb")]);
}

/// The initial contents of the files `data.mdb` and `newest`.
struct Before {
    data: Vec<u8>,
    newest: Vec<u8>,
}

/// Runs commits, and returns the initial files, the recorded I/O, and the contents after each
/// commit.
fn history(commits: u32) -> (Before, Vec<Event>, Vec<Content>) {
    let dir = power::quick_dir();
    CutDisk::init(dir.path(), 1, "replica", OPTIONS, |store| {
        for n in 0..50 {
            store.put(Key(n), "first".repeat(20));
        }
    })
    .unwrap();
    let mut disk = open(dir.path()).unwrap();
    let read = |name| fs::read(dir.path().join(name)).unwrap();
    let before = Before { data: read("data.mdb"), newest: read("newest") };
    let mut states = vec![content(&disk)];
    start_watching(dir.path());
    let mut rng = fastrand::Rng::with_seed(42);
    let mut store = disk.store();
    for commit in 0..commits {
        for _ in 0..1 + rng.u32(..12) {
            match rng.u32(..4) {
                0 => store.delete(&Key(rng.u32(..120))),
                // Some rows need overflow pages.
                _ => store.put(Key(rng.u32(..120)), format!("{commit} ").repeat(rng.usize(..1500))),
            }
        }
        disk.commit(store.clone()).unwrap();
        states.push(content(&disk));
        watch().events.push(Event::Returned(states.len() - 1));
    }
    let grown = disk.stats().unwrap().map_bytes > OPTIONS.map_size as u64;
    assert!(grown, "the map should have moved on the way");
    let events = std::mem::take(&mut watch().events);
    (before, events, states)
}

/// Simulates a power cut after each I/O event. Returns how many disk images were tried, and how
/// many of them failed to recover correctly.
fn cut(syncs_count: bool, commits: u32) -> (usize, usize) {
    let (Before { data, newest }, events, states) = history(commits);
    let syncs = events.iter().filter(|event| matches!(event, Event::Sync { .. })).count();
    let through = events.iter().filter(|event| matches!(event, Event::Write { through: true, .. }));
    assert!(through.count() >= commits as usize, "the root is not written through");
    assert!(syncs >= commits as usize, "{syncs} syncs in {commits} commits");
    let mut wrong = 0;
    let cuts = power::each_cut(vec![data], &events, syncs_count, |cut| {
        let dir = power::quick_dir();
        cut.write(dir.path(), &["data.mdb"]);
        // Commits do not sync the `newest` file, so a power cut may leave an old commit number in
        // it.
        fs::write(dir.path().join("newest"), &newest).unwrap();
        let found = open(dir.path()).map(|disk| content(&disk));
        let mut allowed = states.iter().skip(cut.returned).take(2);
        if !found.as_ref().is_ok_and(|found| allowed.any(|state| state == found)) {
            wrong += 1;
            if wrong <= 3 {
                let rows = found.map(|found| found.len());
                println!("cut {}, after state {}: {rows:?}", cut.number, cut.returned);
            }
        }
    });
    (cuts, wrong)
}

#[test]
fn every_power_cut_leaves_what_was_committed() {
    let _turn = turn();
    let (cuts, wrong) = cut(true, 40);
    println!("{cuts} cuts");
    assert!(cuts > 400);
    assert_eq!(wrong, 0, "of {cuts} cuts");
}

/// Without syncs, a power cut may corrupt the data file badly enough to crash LMDB, so this test
/// runs in a child process.
#[test]
fn without_syncs_a_power_cut_breaks_the_store() {
    let control = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "child_that_does_not_count_syncs", "--ignored", "--nocapture"])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&control.stderr);
    let found_wrong = said.contains("power cuts left a wrong store");
    let stumbled = control.status.code().is_none();
    assert!(found_wrong || stumbled, "a store without syncs survived everything: {said}");
}

#[test]
#[ignore = "the child of another test, and fails"]
fn child_that_does_not_count_syncs() {
    let (cuts, wrong) = cut(false, 40);
    assert_eq!(wrong, 0, "{wrong} of {cuts} power cuts left a wrong store");
}

#[test]
fn a_failed_sync_is_returned_and_never_retried() {
    let _turn = turn();
    let dir = power::quick_dir();
    CutDisk::init(dir.path(), 1, "replica", OPTIONS, |_| ()).unwrap();
    let mut disk = open(dir.path()).unwrap();
    start_watching(dir.path());
    let mut store = disk.store();
    store.put(Key(1), "a".into());
    disk.commit(store.clone()).unwrap();
    store.put(Key(2), "b".into());
    watch().fail_sync = Some(rustix::io::Errno::IO);
    watch().events.clear();
    let failed = disk.commit(store.clone()).unwrap_err().to_string();
    assert!(failed.contains("error 5"), "{failed}");
    assert_eq!(disk.store().get(&Key(2)), None, "a failed commit is not published");
    let again = disk.commit(store).unwrap_err().to_string();
    assert!(again.contains("earlier commit failed"), "{again}");
    let syncs = watch().events.iter().filter(|event| matches!(event, Event::Sync { .. })).count();
    assert_eq!(syncs, 0, "a failed sync was tried again");
}

/// In a store with 2,000 times as many rows, a one-row commit writes only the pages for two more
/// B-tree levels.
#[test]
fn a_commit_costs_what_changed() {
    let _turn = turn();
    let mut written = Vec::new();
    for rows in [100, 200_000] {
        let dir = power::quick_dir();
        CutDisk::init(dir.path(), 1, "replica", OPTIONS, |store| {
            for n in 0..rows {
                store.put(Key(n), "x".repeat(100));
            }
        })
        .unwrap();
        let mut disk = open(dir.path()).unwrap();
        let mut store = disk.store();
        start_watching(dir.path());
        for n in 0..20 {
            store.put(Key(n * 7919 % rows), "y".repeat(100));
            disk.commit(store.clone()).unwrap();
        }
        let events = &watch().events;
        let bytes = events.iter().map(|event| match event {
            Event::Write { bytes, .. } => bytes.len(),
            _ => 0,
        });
        let syncs = events.iter().filter(|event| matches!(event, Event::Sync { .. })).count();
        assert_eq!(syncs, 20, "one sync a commit, beside the root that is written through");
        written.push(bytes.sum::<usize>() / 20);
    }
    println!("bytes written by a commit of one row: {written:?}");
    assert!(written[0] > 4096 && written[1] < 12 * 4096 && written[1] < 4 * written[0]);
}

#[test]
fn the_watch_sees_writes() {
    let _turn = turn();
    let dir = power::quick_dir();
    fs::write(dir.path().join("data.mdb"), b"").unwrap();
    start_watching(dir.path());
    let file = File::options().write(true).open(dir.path().join("data.mdb")).unwrap();
    assert!(file.as_raw_fd() > 2);
    let write = || -> io::Result<()> {
        std::os::unix::fs::FileExt::write_all_at(&file, b"seen", 0)?;
        file.sync_data()
    };
    write().unwrap();
    let events = &watch().events;
    let [Event::Write { bytes, through, .. }, Event::Sync { .. }] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!((&**bytes, *through), (&b"seen"[..], false));
}
