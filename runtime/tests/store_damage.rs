//! Tests that damage to a store's file never causes a wrong answer or a crash.
//!
//! A child process damages and opens the file, so that crashes are detected. The store must be
//! refused with an error that locates the damage, or have exactly its committed rows.
//!
//! Files are also damaged while their store is open. Each read must then either return the right
//! value or fail.
//!
//! `DAMAGE_CASES=20000 DAMAGE_SEED=7 cargo test --release -p chainring-runtime --test store_damage`
//! runs more cases.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Bound::{Excluded, Unbounded};
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use chainring_runtime::disk::{Disk, DiskError, Failed};
use chainring_runtime::store::{Check, LmdbDisk, LmdbOptions};
use chainring_store::{OrderedKey, Store};
use heed::types::Bytes;
use heed::{CommitOrAbort, Database, EnvOpenOptions};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key(u32);

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        // Vary the keys' lengths.
        format!("{:08}{}", self.0, "k".repeat(self.0 as usize % 60)).into_bytes()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Key(str::from_utf8(bytes.get(..8)?).ok()?.parse().ok()?))
    }
}

type Rows = BTreeMap<Key, String>;
type TheDisk = LmdbDisk<Key, String>;

const PAGE: usize = 4096;
/// Length of the page prefix that holds the page header and the first few entry offsets.
const HEAD: usize = 64;
/// Where the fields of a meta page end.
const META: usize = 152;
const MAX_KEYS: u32 = 2600;

fn open(dir: &Path) -> Result<TheDisk, DiskError> {
    let options = LmdbOptions { check: Check::Rows, ..LmdbOptions::default() };
    TheDisk::open(dir, 1, "replica", options)
}

fn rows(disk: &TheDisk) -> Rows {
    disk.store().scan(Unbounded, Unbounded, usize::MAX).into_iter().collect()
}

fn setting(name: &str, usual: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(usual)
}

/// A store with a three-level tree, overflow pages, and free pages of many commits.
struct Fixture {
    /// The data file's contents.
    image: Vec<u8>,
    /// The data file's contents before the last commit.
    before: Vec<u8>,
    /// How many of the data file's pages are in use.
    pages: usize,
    rows: Rows,
}

fn make(dir: &Path, seed: u64) -> Fixture {
    let mut rng = fastrand::Rng::with_seed(seed);
    let options = LmdbOptions { map_size: 1 << 20, check: Check::Rows };
    TheDisk::init(dir, 1, "replica", options, |store| {
        for n in 0..MAX_KEYS {
            store.put(Key(n), "first ".repeat(n as usize % 20));
        }
    })
    .unwrap();
    let mut disk = open(dir).unwrap();
    let (mut store, mut before) = (disk.store(), Vec::new());
    let data = dir.join("data.mdb");
    for commit in 0..30 {
        before = fs::read(&data).unwrap();
        for _ in 0..40 {
            let key = Key(rng.u32(..MAX_KEYS));
            match rng.u32(..10) {
                0..3 => store.delete(&key),
                3 => store.put(key, format!("{commit} ").repeat(rng.usize(..6000))),
                _ => store.put(key, format!("{commit} ").repeat(rng.usize(..60))),
            }
        }
        disk.commit(store.clone()).unwrap();
    }
    let pages = disk.stats().unwrap().used_bytes as usize / PAGE;
    let (image, rows) = (fs::read(&data).unwrap(), rows(&disk));
    before.resize(image.len(), 0);
    Fixture { image, before, pages, rows }
}

/// Kinds of damage to a data file.
#[derive(Clone, Copy, Debug)]
enum Damage {
    /// A bit is flipped, given by byte offset and bit index.
    Bit(usize, u8),
    /// A page is full of zeros.
    Zero(usize),
    /// A page is overwritten with random bytes.
    Noise(usize),
    /// Two pages are swapped.
    Swap(usize, usize),
    /// The file is truncated at the start of this page.
    Cut(usize),
    /// A lost write: a page reverts to its contents from before the last commit.
    Lost(usize),
}

impl Damage {
    /// Returns the offsets and bytes that this damage writes.
    fn changes(self, fixture: &Fixture) -> Vec<(usize, Vec<u8>)> {
        let page = |number: usize| &fixture.image[number * PAGE..(number + 1) * PAGE];
        match self {
            Damage::Bit(at, bit) => vec![(at, vec![fixture.image[at] ^ 1 << bit])],
            Damage::Zero(number) => vec![(number * PAGE, vec![0; PAGE])],
            Damage::Noise(number) => {
                let (mut noise, mut rng) = (vec![0; PAGE], fastrand::Rng::with_seed(number as u64));
                rng.fill(&mut noise);
                vec![(number * PAGE, noise)]
            }
            Damage::Swap(one, other) => {
                vec![(one * PAGE, page(other).to_vec()), (other * PAGE, page(one).to_vec())]
            }
            Damage::Lost(number) => {
                let at = number * PAGE;
                vec![(at, fixture.before[at..at + PAGE].to_vec())]
            }
            Damage::Cut(_) => vec![],
        }
    }

    /// Applies the damage to an intact file.
    fn apply(self, fixture: &Fixture, file: &File) {
        for (at, bytes) in self.changes(fixture) {
            file.write_all_at(&bytes, at as u64).unwrap();
        }
        if let Damage::Cut(number) = self {
            file.set_len((number * PAGE) as u64).unwrap();
        }
    }

    /// Undoes the damage, provided that nothing else was written.
    fn undo(self, fixture: &Fixture, file: &File) {
        for (at, bytes) in self.changes(fixture) {
            file.write_all_at(&fixture.image[at..at + bytes.len()], at as u64).unwrap();
        }
        if let Damage::Cut(_) = self {
            file.write_all_at(&fixture.image, 0).unwrap();
        }
    }
}

/// Generates the list of corruptions to test.
fn damages(fixture: &Fixture, cases: usize, seed: u64) -> Vec<Damage> {
    let mut rng = fastrand::Rng::with_seed(seed);
    let pages = fixture.pages;
    let mut all = Vec::new();
    for meta in 0..2 {
        let bits = (0..META * 8).map(|bit| Damage::Bit(meta * PAGE + bit / 8, bit as u8 % 8));
        all.extend(bits);
        all.extend([Damage::Zero(meta), Damage::Noise(meta), Damage::Lost(meta)]);
    }
    all.push(Damage::Swap(0, 1));
    all.extend((0..pages).step_by(pages.div_ceil(cases).max(1)).map(Damage::Cut));
    for _ in 0..cases {
        all.push(Damage::Bit(rng.usize(..pages * PAGE), rng.u8(..8)));
        all.push(Damage::Bit(rng.usize(..pages) * PAGE + rng.usize(..HEAD), rng.u8(..8)));
        all.push(match rng.u8(..4) {
            0 => Damage::Zero(rng.usize(..pages)),
            1 => Damage::Noise(rng.usize(..pages)),
            2 => Damage::Swap(rng.usize(..pages), rng.usize(..pages)),
            _ => Damage::Lost(rng.usize(..pages)),
        });
    }
    all
}

/// Checks that a full scan and a read of every key match `expected`. If `writes` is set, also
/// checks that new writes survive reopening the store.
fn is_right(dir: &Path, mut disk: TheDisk, mut expected: Rows, writes: bool) -> Result<(), String> {
    if rows(&disk) != expected {
        return Err("a scan is wrong".to_string());
    }
    let mut store = disk.store();
    for n in 0..MAX_KEYS {
        if store.get(&Key(n)) != expected.get(&Key(n)).cloned() {
            return Err(format!("key {n} is wrong"));
        }
    }
    if !writes {
        return Ok(());
    }
    for n in (0..MAX_KEYS).step_by(100) {
        store.put(Key(n), "later".repeat(n as usize));
        expected.insert(Key(n), "later".repeat(n as usize));
    }
    disk.commit(store.clone()).map_err(|why| format!("it takes no write: {why}"))?;
    drop((store, disk));
    let again = open(dir).map_err(|why| format!("it does not open again: {why}"))?;
    if rows(&again) == expected { Ok(()) } else { Err("later writes are wrong".to_string()) }
}

/// Damages the data file and tries to open the store. Returns whether opening rejected the file.
fn try_one(dir: &Path, fixture: &Fixture, damage: Damage, writes: bool) -> Result<bool, String> {
    let data = File::options().write(true).open(dir.join("data.mdb")).unwrap();
    damage.apply(fixture, &data);
    let newest = fs::read(dir.join("newest")).unwrap();
    let tried = match open(dir) {
        Ok(disk) => is_right(dir, disk, fixture.rows.clone(), writes).map(|()| false),
        Err(refused @ (DiskError::Damaged { .. } | DiskError::Foreign { .. })) => {
            let said = refused.to_string();
            if said.len() > 60 { Ok(true) } else { Err(format!("it says only {said}")) }
        }
        Err(other) => Err(format!("it is refused for another reason: {other}")),
    };
    if writes && !matches!(tried, Ok(true)) {
        data.set_len(0).unwrap();
        data.write_all_at(&fixture.image, 0).unwrap();
        fs::write(dir.join("newest"), newest).unwrap();
    } else {
        damage.undo(fixture, &data);
    }
    tried
}

#[test]
#[ignore = "the child of another test"]
fn child_opens_what_is_damaged() {
    let Some(dir) = std::env::var_os("DAMAGE_DIR") else { return };
    let (cases, seed) = (setting("DAMAGE_CASES", 60), setting("DAMAGE_SEED", 1));
    let dir = Path::new(&dir);
    let fixture = make(dir, seed);
    println!("a file of {} pages", fixture.pages);
    let (mut tried, mut refused, mut wrong) = (0, 0, 0);
    let progress = File::create(dir.join("progress")).unwrap();
    for damage in damages(&fixture, cases as usize, seed) {
        progress.write_all_at(format!("{damage:<60?}").as_bytes(), 0).unwrap();
        tried += 1;
        // Test writes in only some cases, because syncs are slow.
        match try_one(dir, &fixture, damage, tried % 16 == 0) {
            Ok(was_refused) => refused += usize::from(was_refused),
            Err(why) => {
                wrong += 1;
                println!("WRONG: {damage:?}: {why}");
            }
        }
    }
    println!("{tried} tried, {refused} refused, {} right, {wrong} wrong", tried - refused - wrong);
    assert_eq!(wrong, 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn damage_is_refused_or_makes_no_difference() {
    nothing_is_wrong_in("child_opens_what_is_damaged");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn damage_to_an_open_store_fails_a_read_or_makes_no_difference() {
    nothing_is_wrong_in("child_damages_what_is_open");
}

fn nothing_is_wrong_in(test: &str) {
    let dir = tempfile::tempdir().unwrap();
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--ignored", "--nocapture"])
        .env("DAMAGE_DIR", dir.path())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&child.stdout);
    let last = fs::read_to_string(dir.path().join("progress")).unwrap_or_default();
    let errors = String::from_utf8_lossy(&child.stderr);
    println!("{said}");
    assert!(child.status.success(), "{}, at {last}; {said} {errors}", child.status);
    assert!(said.contains(" 0 wrong"), "{said}");
}

/// Runs a read. Returns `None` if it unwinds with a store failure.
fn attempt<T>(read: impl FnOnce() -> T) -> Option<T> {
    let failed = |why: Box<dyn std::any::Any + Send>| assert!(why.is::<Failed>(), "a panic");
    catch_unwind(AssertUnwindSafe(read)).map_err(failed).ok()
}

/// Reads the whole store in several ways. Returns whether any read reported a failure, or an error
/// if a read returned wrong data.
fn reads_fail(disk: &TheDisk, expected: &Rows) -> Result<bool, String> {
    let store = disk.store();
    let mut failed = false;
    let mut judge = |what: &dyn std::fmt::Display, is_right: Option<bool>| {
        failed |= is_right.is_none();
        if is_right == Some(false) { Err(format!("{what} is wrong")) } else { Ok(()) }
    };
    judge(&"a scan", attempt(|| rows(disk) == *expected))?;
    let back = || store.scan_back(Unbounded, Unbounded, usize::MAX).into_iter().rev();
    judge(&"a scan back", attempt(|| back().eq(expected.clone())))?;
    let keys = || store.keys(Unbounded, Unbounded, usize::MAX).iter().eq(expected.keys());
    judge(&"a list of keys", attempt(keys))?;
    for n in 0..MAX_KEYS {
        let key = Key(n);
        judge(&n, attempt(|| store.get(&key).as_ref() == expected.get(&key)))?;
        if n % 50 == 0 {
            let next = || store.keys(Excluded(&key), Unbounded, 1).pop();
            let right = expected.range(Key(n + 1)..).next().map(|(key, _)| key.clone());
            judge(&"the next key", attempt(|| next() == right))?;
        }
    }
    Ok(failed)
}

/// Damages an open store, then reads it, commits some writes and reads it again. Returns whether
/// the damage was detected.
fn try_open(dir: &Path, fixture: &Fixture, damage: Damage) -> Result<bool, String> {
    fs::write(dir.join("data.mdb"), &fixture.image).unwrap();
    let _ = fs::remove_file(dir.join("newest"));
    let (mut disk, mut expected) = (open(dir).unwrap(), fixture.rows.clone());
    // Damage must also be found in pages whose rows a scan has verified before.
    disk.store().scan(Unbounded, Excluded(&Key(MAX_KEYS / 2)), usize::MAX);
    damage.apply(fixture, &File::options().write(true).open(dir.join("data.mdb")).unwrap());
    let is_noticed = disk.scrub().is_err();
    if reads_fail(&disk, &expected)? && !is_noticed {
        return Err("the scrub misses what a read finds".to_string());
    }
    let mut store = disk.store();
    for n in 0..MAX_KEYS {
        // Some pages become empty, some get a new row, and most stay as they are.
        if n % 500 < 60 {
            store.delete(&Key(n));
            expected.remove(&Key(n));
        } else if n % 170 == 0 {
            store.put(Key(n), "later".into());
            expected.insert(Key(n), "later".into());
        }
    }
    match disk.commit(store) {
        Ok(()) => reads_fail(&disk, &expected).map(|_| is_noticed),
        Err(DiskError::Damaged { .. }) if is_noticed => Ok(true),
        Err(why) => Err(format!("a commit says: {why}")),
    }
}

/// Generates bit flips in branch pages' child pointers, some of which redirect the pointer to a
/// stale copy of the child page.
fn misled(fixture: &Fixture) -> Vec<Damage> {
    let number =
        |at: usize| usize::from(u16::from_ne_bytes([fixture.image[at], fixture.image[at + 1]]));
    // Identify a page by its type and the key of its second node.
    let first = |page: usize| {
        let node = page * PAGE + number(page * PAGE + 18) % PAGE;
        (number(page * PAGE + 10), fixture.image.get(node + 8..node + 16))
    };
    let mut all = Vec::new();
    for branch in (2..fixture.pages).filter(|page| number(page * PAGE + 10) == 1) {
        for place in (16..number(branch * PAGE + 12)).step_by(2) {
            let node = branch * PAGE + number(branch * PAGE + place);
            let is_alike = |bit: &u8| {
                let (child, other) = (number(node), number(node) ^ 1 << bit);
                child < fixture.pages && other < fixture.pages && first(child) == first(other)
            };
            all.extend((0..8).filter(is_alike).map(|bit| Damage::Bit(node, bit)));
        }
    }
    all
}

#[test]
#[ignore = "the child of another test"]
fn child_damages_what_is_open() {
    let Some(dir) = std::env::var_os("DAMAGE_DIR") else { return };
    let (cases, seed) = (setting("DAMAGE_CASES", 60) as usize, setting("DAMAGE_SEED", 1));
    let progress = File::create(Path::new(&dir).join("progress")).unwrap();
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let fixture = make(dir.path(), seed);
    let (in_metas, others): (Vec<_>, Vec<_>) = (damages(&fixture, cases, seed).into_iter())
        .filter(|damage| !matches!(damage, Damage::Cut(_)))
        .partition(|damage| matches!(damage, Damage::Bit(at, _) if *at < 2 * PAGE));
    let in_metas = in_metas.into_iter().step_by(6000_usize.div_ceil(cases));
    let misled = misled(&fixture);
    assert!(!misled.is_empty(), "no flipped bit leads to an older page");
    let (mut tried, mut noticed, mut wrong) = (0, 0, 0);
    for damage in in_metas.chain(others).chain(misled.into_iter().take(cases)) {
        progress.write_all_at(format!("{damage:<60?}").as_bytes(), 0).unwrap();
        tried += 1;
        match try_open(dir.path(), &fixture, damage) {
            Ok(is_noticed) => noticed += usize::from(is_noticed),
            Err(why) => {
                wrong += 1;
                println!("WRONG: {damage:?}: {why}");
            }
        }
    }
    println!("{tried} tried, {noticed} noticed, {wrong} wrong");
    assert!(wrong == 0 && noticed > tried / 4);
}

#[test]
fn the_scrub_finds_damage_in_a_row_that_nobody_reads() {
    let dir = tempfile::tempdir().unwrap();
    let options = LmdbOptions { map_size: 1 << 20, check: Check::Rows };
    TheDisk::init(dir.path(), 1, "replica", options, |store| {
        (0..300).for_each(|n| store.put(Key(n), "hay ".repeat(n as usize * 3)));
        store.put(Key(300), format!("{}needle", "hay ".repeat(3000)));
    })
    .unwrap();
    let mut disk = open(dir.path()).unwrap();
    let data = dir.path().join("data.mdb");
    let at = fs::read(&data).unwrap().windows(6).position(|bytes| bytes == b"needle").unwrap();
    File::options().write(true).open(data).unwrap().write_all_at(b"N", at as u64).unwrap();
    let begun = Instant::now();
    let found = loop {
        match disk.tend() {
            Ok(()) => assert!(begun.elapsed() < Duration::from_secs(60), "it is not found"),
            Err(found) => break found.to_string(),
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    assert!(found.contains("is damaged") && found.contains("checksum"), "{found}");
}

/// The integrity checks must accept every intact store, whatever its history.
#[test]
fn whole_stores_of_many_shapes_are_opened() {
    for seed in 0..setting("DAMAGE_SHAPES", 4) {
        println!("REPRODUCE WITH seed {seed}");
        let mut rng = fastrand::Rng::with_seed(seed);
        let dir = tempfile::tempdir().unwrap();
        let options = LmdbOptions { map_size: 64 << 10, check: Check::Rows };
        TheDisk::init(dir.path(), 1, "replica", options, |_| ()).unwrap();
        let mut expected = Rows::new();
        let (most, longest) = (1 + rng.u32(..3000), 1 + rng.usize(..5000));
        for _ in 0..6 {
            let mut disk = open(dir.path()).unwrap();
            let mut store = disk.store();
            assert_eq!(rows(&disk), expected);
            for _ in 0..1 + rng.usize(..6) {
                for _ in 0..rng.u32(..1 + most) {
                    let key = Key(rng.u32(..most));
                    if rng.u32(..5) < 2 {
                        store.delete(&key);
                        expected.remove(&key);
                    } else {
                        let row = "r".repeat(rng.usize(..longest));
                        store.put(key.clone(), row.clone());
                        expected.insert(key, row);
                    }
                }
                disk.commit(store.clone()).unwrap();
                disk.scrub().unwrap();
                assert_eq!(rows(&disk), expected);
            }
            if rng.u32(..4) == 0 {
                for key in std::mem::take(&mut expected).into_keys() {
                    store.delete(&key);
                }
                disk.commit(store.clone()).unwrap();
            }
        }
        assert_eq!(rows(&open(dir.path()).unwrap()), expected);
    }
}

/// If the last write of a meta page is lost, only the commit number in the file `newest` reveals
/// the loss.
#[test]
fn a_store_that_has_lost_its_newest_commit_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let fixture = make(dir.path(), 3);
    let data = dir.path().join("data.mdb");
    let newest = fs::read(dir.path().join("newest")).unwrap();
    fs::write(&data, &fixture.before).unwrap();
    let refused = open(dir.path()).unwrap_err().to_string();
    assert!(refused.contains("31") && refused.contains("30"), "{refused}");
    assert!(refused.contains("commits are lost"), "{refused}");

    // Damage to the `newest` file itself is detected.
    let mut other = newest.clone();
    other[24] ^= 1;
    fs::write(&data, &fixture.image).unwrap();
    fs::write(dir.path().join("newest"), other).unwrap();
    let refused = open(dir.path()).unwrap_err().to_string();
    assert!(refused.contains("remove that file"), "{refused}");

    // A missing `newest` file is recreated. A `newest` file with an older commit number is
    // accepted, since a power cut can leave it stale.
    fs::remove_file(dir.path().join("newest")).unwrap();
    drop(open(dir.path()).unwrap());
    assert_eq!(fs::read(dir.path().join("newest")).unwrap(), newest);
    fs::write(&data, &fixture.before).unwrap();
    fs::remove_file(dir.path().join("newest")).unwrap();
    drop(open(dir.path()).unwrap());
    fs::write(&data, &fixture.image).unwrap();
    assert_eq!(rows(&open(dir.path()).unwrap()), fixture.rows);
}

/// Creates a store of format 1, which has no per-commit integrity records.
fn make_old(dir: &Path, content: &Rows) {
    // SAFETY: no other process or environment uses this directory.
    #[allow(unsafe_code)]
    let env = unsafe { EnvOpenOptions::new().max_dbs(2).map_size(8 << 20).open(dir) }.unwrap();
    let fixture = env.create_databases_and_commit(env.write_txn().unwrap(), |opener, txn| {
        let rows: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some("rows"))?;
        let about: Database<'_, Bytes, Bytes> = opener.create_database(txn, Some("about"))?;
        for (key, row) in content {
            let (key, mut value) = (key.to_bytes(), chainring_runtime::codec::encode(row).unwrap());
            let mut seal = crc32fast::Hasher::new();
            seal.update(&(key.len() as u16).to_le_bytes());
            seal.update(&key);
            seal.update(&[1]);
            seal.update(&value);
            value.extend(seal.finalize().to_le_bytes());
            rows.put(txn, &key, &value)?;
        }
        let mut says = 1_u32.to_le_bytes().to_vec();
        says.extend(7_u128.to_le_bytes());
        says.extend(1_u64.to_le_bytes());
        says.extend(b"replica");
        says.extend(crc32fast::hash(&says).to_le_bytes());
        about.put(txn, b"identity", &says)?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(()))
    });
    assert!(fixture.is_ok());
}

#[test]
fn a_store_of_the_version_before_is_opened_and_is_new_after_a_commit() {
    let dir = tempfile::tempdir().unwrap();
    let content: Rows = (0..900).map(|n| (Key(n), "old ".repeat(n as usize))).collect();
    make_old(dir.path(), &content);
    let data = dir.path().join("data.mdb");
    let old = fs::read(&data).unwrap();
    let mut disk = open(dir.path()).unwrap();
    assert_eq!((rows(&disk), disk.identity().0), (content.clone(), 7));
    assert_eq!(fs::read(&data).unwrap()[..old.len()], old, "looking changed it");

    // The pages of a store in the old format are verified too.
    let mut store = disk.store();
    store.put(Key(5), "new".into());
    disk.commit(store.clone()).unwrap();
    let now = rows(&disk);
    drop((store, disk));
    let new = fs::read(&data).unwrap();
    let mut bad = old.clone();
    bad[7 * PAGE + 8 + 2] ^= 1;
    fs::write(&data, &bad).unwrap();
    fs::remove_file(dir.path().join("newest")).unwrap();
    let refused = open(dir.path()).unwrap_err().to_string();
    assert!(refused.contains("page 7"), "{refused}");

    // The first commit upgrades the store's format, after which a missing integrity record is an
    // error.
    fs::write(&data, &new).unwrap();
    assert_eq!(rows(&open(dir.path()).unwrap()), now);
    let record = new.windows(6).position(|bytes| bytes == b"digest").unwrap();
    let mut bad = new.clone();
    bad[record] ^= 1;
    fs::write(&data, &bad).unwrap();
    open(dir.path()).unwrap_err();
}
