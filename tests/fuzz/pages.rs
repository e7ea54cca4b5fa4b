//! LMDB's pages. An input lists changes to the file of a generated store, which are made before the
//! store is opened or while it is open. No stored checksum covers the structure of pages.
//!
//! A fully checked store must return its original rows or an error. If it passes the check after
//! the changes, LMDB must be able to commit to it, and leave a file that passes again.

use crate::stores::{self, Key, Saved, TestDisk};
use crate::{Target, scratch};
use chainring_model::store::Store;
use chainring_runtime::disk::{Disk, DiskError, Failed};
use chainring_runtime::store::{Check, DATA};
use std::fs::{self, File};
use std::ops::Bound::Unbounded;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::LazyLock;

pub const TARGET: Target = Target { seeds, run };

struct Fixture {
    dir: PathBuf,
    saved: Saved,
    /// The pages that LMDB has used.
    data: Vec<u8>,
    rows: Vec<(Key, String)>,
}

/// A shallow and a deep tree, both with overflow pages and free pages.
static FIXTURES: LazyLock<[Fixture; 2]> = LazyLock::new(|| [(12, 2), (90, 480)].map(fixture));

fn fixture((count, key_bytes): (u8, usize)) -> Fixture {
    let dir = scratch(&format!("store-{count}"));
    let mut disk = stores::create(&dir);
    let mut store = disk.store();
    for (numbers, value_bytes) in [(0..count, 500 - key_bytes), (2..4, 5000), (6..7, 1)] {
        numbers.for_each(|it| store.put(Key(vec![it; key_bytes]), "v".repeat(value_bytes)));
        disk.commit(store.clone()).unwrap();
    }
    let (rows, used) = (rows(&disk), disk.stats().unwrap().used_bytes as usize);
    drop((store, disk));
    let data = fs::read(dir.join(DATA)).unwrap()[..used].to_vec();
    Fixture { saved: Saved::of(&dir), dir, data, rows }
}

fn seeds() -> Vec<Vec<u8>> {
    let unchanged = |mode| (0..24).map(move |page| vec![mode, page, page % 3, 0, 0, 0]);
    (0..6).flat_map(unchanged).collect()
}

/// Applies changes of five bytes each: a page, an anchor in it, an offset from there, and two bytes
/// to XOR. The anchor is the page's start or one of its nodes, since most other bytes are data.
fn damage(Fixture { dir, data, .. }: &Fixture, changes: &[u8]) {
    let number = |at: usize| usize::from(u16::from_ne_bytes([data[at], data[at + 1]]));
    let (page_size, mut changed) = (number(40), data.clone());
    for &[page, anchor, offset, low, high] in changes.as_chunks().0 {
        let page = usize::from(page) * page_size % data.len();
        let nodes = (number(page + 12) % page_size).saturating_sub(16) / 2;
        let anchor = match usize::from(anchor) % (nodes + 1) {
            0 => 0,
            node => number(page + 14 + 2 * node),
        };
        let at = page + (anchor + usize::from(offset)) % (page_size - 1);
        changed[at] ^= low;
        changed[at + 1] ^= high;
    }
    File::options().write(true).open(dir.join(DATA)).unwrap().write_all_at(&changed, 0).unwrap();
}

fn run(mode: u8, changes: &[u8]) -> bool {
    let fixture = &FIXTURES[usize::from(mode % 2)];
    let open = |check| stores::open(&fixture.dir, check);
    fixture.saved.restore();
    match mode / 2 % 3 {
        0 => {
            damage(fixture, changes);
            let Ok(mut disk) = open(Check::Rows) else { return false };
            assert_eq!(read(&disk, fixture), Some(true));
            disk.scrub().unwrap();
            let expected = commit(disk, fixture).unwrap();
            assert!(rows(&open(Check::Rows).unwrap()) == expected);
            true
        }
        1 => {
            let mut disk = open(Check::Rows).unwrap();
            damage(fixture, changes);
            assert_ne!(read(&disk, fixture), Some(false));
            disk.scrub().is_ok() & commit(disk, fixture).is_ok()
        }
        _ => {
            // Without the full check there are no page checksums, so reads parse damaged pages.
            damage(fixture, changes);
            open(Check::Identity).is_ok_and(|disk| read(&disk, fixture) == Some(true))
        }
    }
}

fn rows(disk: &TestDisk) -> Vec<(Key, String)> {
    disk.store().scan(Unbounded, Unbounded, usize::MAX)
}

/// Returns `Some(false)` if any read is wrong, or else `None` if any reports damage.
fn read(disk: &TestDisk, fixture: &Fixture) -> Option<bool> {
    let (store, all) = (disk.store(), &fixture.rows);
    let reads: [&dyn Fn() -> bool; 3] = [
        &|| all.iter().step_by(3).all(|(key, row)| store.get(key).as_ref() == Some(row)),
        &|| rows(disk) == *all,
        &|| store.scan_back(Unbounded, Unbounded, usize::MAX).iter().rev().eq(all),
    ];
    let results = reads.map(|read| {
        catch_unwind(AssertUnwindSafe(read)).map_err(|why| assert!(why.is::<Failed>())).ok()
    });
    if results.contains(&Some(false)) { Some(false) } else { results.into_iter().min()? }
}

/// Deletes enough rows to merge pages, adds a large one, and returns the rows that should result.
fn commit(mut disk: TestDisk, fixture: &Fixture) -> Result<Vec<(Key, String)>, DiskError> {
    let (mut store, (deleted, kept)) = (disk.store(), fixture.rows.split_at(7));
    let (key, row) = (Key(vec![0xff]), "w".repeat(5000));
    deleted.iter().for_each(|(key, _)| store.delete(key));
    store.put(key.clone(), row.clone());
    disk.commit(store).map(|()| [kept, &[(key, row)]].concat())
}
