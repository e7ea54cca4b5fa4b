//! Recovery from a journal. An input lists headers and records, which get valid checksums.
//!
//! If a journal can be inspected and opened, both must recover the same writes, and a further
//! commit must leave a journal that can be read.

use crate::stores::{self, Key, Saved};
use crate::{Target, join, scratch, split};
use chainring_model::store::Store;
use chainring_runtime::disk::Disks;
use chainring_runtime::journal::{Journal, JournalOptions, stores_of};
use chainring_runtime::store::Check;
use std::fs;
use std::sync::LazyLock;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub const TARGET: Target = Target { seeds, run };

const BLOCK: usize = 4096;
const FILE: usize = 64 << 10;
const NAMES: [&str; 2] = ["journal/odd", "journal/even"];
const OPTIONS: JournalOptions =
    JournalOptions { least: FILE, most: FILE, lag: Duration::from_secs(3600) };

/// Offsets of the journal's id in a header, and of the first store's id in a file's first record.
const JOURNAL_ID: usize = 8;
const STORE_ID: usize = 24;

struct Fixture {
    /// The store, before the journal's writes.
    store: Saved,
    /// The journal's files, as it wrote them.
    files: [Vec<u8>; 2],
}

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let open = |disk| Journal::open(&scratch("journal"), vec![disk], OPTIONS).unwrap();
    drop(open(stores::create(&scratch("store"))));
    let saved = Saved::of(&scratch("store"));
    let mut journal = open(stores::open(&scratch("store"), Check::Rows).unwrap());
    let mut store = journal.load(0).unwrap().unwrap();
    for number in 1..4 {
        if number == 3 {
            journal.upgrade().request();
        }
        store.put(Key(vec![number]), "value".into());
        store.delete(&Key(vec![number - 1]));
        journal.commit(&mut vec![(0, store.clone())]).unwrap();
    }
    Fixture { store: saved, files: NAMES.map(|name| fs::read(scratch(name)).unwrap()) }
});

/// XORs a file's ids with the fixture's, which are random. So zeros in an input stand for the right
/// ids, and a failure can be repeated by another process.
fn toggle_id(block: &mut [u8], index: usize) {
    let Some(at) = [JOURNAL_ID, STORE_ID].get(index).copied() else { return };
    let id = &FIXTURE.files[0][index * BLOCK + at..][..16];
    block.iter_mut().skip(at).zip(id).for_each(|(byte, id)| *byte ^= id);
}

fn seeds() -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    for file in &FIXTURE.files {
        for (index, block) in file.chunks(BLOCK).take_while(|it| it[..16] != [0; 16]).enumerate() {
            let length = u32::from_le_bytes(block[16..20].try_into().unwrap()) as usize;
            let mut part = block[..if index == 0 { 56 } else { 20 + length }].to_vec();
            if index > 0 {
                part[..8].fill(0);
            }
            toggle_id(&mut part, index);
            parts.push(part);
        }
    }
    // The second file goes on with record 5, which says that record 4 wrote to the store.
    let mut next = parts[1].clone();
    (next[8], next[STORE_ID + 16]) = (5, 4);
    vec![join(0, &parts), join(0, &[parts, vec![next]].concat())]
}

/// Lays out a header and its records. A record whose first byte is odd keeps its length and its
/// checksum, like one that was torn.
fn assemble(parts: &[&[u8]]) -> Vec<u8> {
    let (mut file, mut at, mut salt) = (vec![0; FILE], 0, 0);
    for (index, part) in parts.iter().enumerate() {
        let mut part = part.to_vec();
        part.resize(if index == 0 { 56 } else { part.len().max(20) }, 0);
        toggle_id(&mut part, index);
        if index == 0 {
            salt = u64::from_le_bytes(part[32..40].try_into().unwrap());
            part.extend(xxh3_64_with_seed(&part, 0).to_le_bytes());
        } else if part[0] & 1 == 0 {
            let length = part.len() as u32 - 20;
            part[16..20].copy_from_slice(&length.to_le_bytes());
            let sum = xxh3_64_with_seed(&part[8..], salt);
            part[..8].copy_from_slice(&sum.to_le_bytes());
        }
        let Some(place) = file.get_mut(at..at + part.len()) else { break };
        place.copy_from_slice(&part);
        at += part.len().next_multiple_of(BLOCK);
    }
    file
}

fn run(_: u8, input: &[u8]) -> bool {
    FIXTURE.store.restore();
    let (dir, parts) = (scratch("journal"), split(input));
    let _ = fs::remove_file(dir.join("newest"));
    let mut files = parts.chunk_by(|_, next| !next.starts_with(b"CHRJ"));
    for name in NAMES {
        fs::write(scratch(name), assemble(files.next().unwrap_or_default())).unwrap();
    }
    let disk = stores::open(&scratch("store"), Check::Rows).unwrap();
    let seen = Journal::look(&dir, &disk).map(|store| {
        assert!(store.dump().is_sorted_by(|(one, _), (next, _)| one < next));
        store.position()
    });
    let Ok(mut journal) = Journal::open(&dir, vec![disk], OPTIONS) else { return false };
    let mut store = journal.load(0).unwrap().unwrap();
    assert!(seen.as_ref().ok().is_none_or(|seen| *seen == store.position()));
    store.put(Key(b"new".into()), "value".into());
    let is_committed = journal.commit(&mut vec![(0, store)]).is_ok();
    drop(journal);
    stores_of(&dir).unwrap();
    seen.is_ok() && is_committed
}
