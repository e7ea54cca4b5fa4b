//! Creates a journal, or recovers its writes at startup.
//!
//! A start looks through a whole file for damage, but keeps only the writes to replay. Large
//! records that have extended a file make that slower. So do stale values that look like the
//! headers of records, such as arrays of small 64-bit integers.

use std::fs;
use std::io;
use std::path::Path;
use std::slice;

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checkpoint::InactiveFile;
use super::file::{Header, JournalFile, RECORD_HEADER, Record};
use super::part::{Found, omitted};
use super::{JournalOptions, StoreState};
use crate::disk::DiskError;
use crate::filesystem::{create_dir_durably, overwrite_in_place, sync_dir_and_parent};
use crate::store::{Identity, LmdbDisk, LmdbStore, NewestFile};

/// Names of the two journal files, which hold the odd and the even generation numbers respectively.
const FILES: [&str; 2] = ["odd", "even"];

/// An opened journal and its stores, after replaying the journaled writes that the stores lacked.
pub(super) struct Started<K, V> {
    pub journal: u128,
    /// The file that receives new records.
    pub file: JournalFile,
    pub other: InactiveFile,
    /// The number of the last record.
    pub number: u64,
    pub states: Vec<StoreState<K, V>>,
    pub stores: Vec<LmdbDisk<K, V>>,
    /// Whether the first record of the active journal file lists other stores than are in use.
    pub has_unlisted_store: bool,
}

/// An entry in the list of stores at the start of a journal file.
#[derive(Clone, Copy)]
struct StoreEntry {
    identity: Identity,
    /// Number of the last record that wrote to the store before this journal file was started.
    record: u64,
}

/// Encodes the list of stores that starts each journal file: every store's id and the last record
/// that wrote to it.
pub(super) fn name(stores: impl ExactSizeIterator<Item = (Identity, u64)>, record: &mut Vec<u8>) {
    record.extend_from_slice(&(stores.len() as u32).to_le_bytes());
    for (identity, number) in stores {
        record.extend_from_slice(&identity.0.to_le_bytes());
        record.extend_from_slice(&number.to_le_bytes());
    }
}

/// The parsed contents of a journal file.
struct Generation {
    /// Numbers of the file's first and last records.
    first: u64,
    last: u64,
    names: Vec<StoreEntry>,
    /// Whether the file lists further stores, which are no longer used.
    has_retired: bool,
    /// The writes to replay, each with its record's number and its store's index.
    parts: Vec<(u64, usize, Vec<u8>)>,
}

impl Generation {
    /// Parses a file, and keeps the writes that `stores` lack. Returns `None` if it has no records.
    fn read<K, V>(
        file: &mut JournalFile,
        stores: &[LmdbDisk<K, V>],
    ) -> Result<Option<Self>, DiskError> {
        let path = file.path().to_path_buf();
        let damaged = |number| DiskError::Damaged {
            path: path.clone(),
            what: format!("record {number} has a valid checksum but cannot be decoded"),
        };
        let (mut first, mut last, mut names, mut lacked) = (None, 0, Vec::new(), Vec::new());
        let (mut referred, size) = (0_usize, file.header.size);
        file.records(|Record { number, content }| {
            let mut at = 0;
            if *first.get_or_insert(number) == number {
                names = read_names(&content, &mut at).ok_or_else(|| damaged(number))?;
            }
            let mut rest = &content[at..];
            while !rest.is_empty() {
                let part = Found::split_off(&mut rest).ok_or_else(|| damaged(number))?;
                referred = referred.saturating_add(omitted(part.references()));
                if referred > size {
                    return Err(damaged(number));
                }
                let identity = names.get(part.store).map(|named| named.identity);
                if stores.iter().any(|it| Some(it.identity()) == identity && contains(it) < number)
                {
                    lacked.push((number, part.to_part()));
                }
            }
            last = number;
            Ok(())
        })?;
        file.omitted = referred;
        let refused = |why| DiskError::io("read", &path, why);
        let (mut read, mut parts) = (file.reader().map_err(refused)?, Vec::new());
        for (number, part) in lacked {
            let store = part.store;
            let writes = part.resolve(file.end(), &mut read).map_err(refused)?;
            parts.push((number, store, writes.ok_or_else(|| damaged(number))?));
        }
        Ok(first.map(|first| Generation { first, last, names, has_retired: false, parts }))
    }

    /// Discards the last entries, as far as they are of these stores.
    fn without(mut self, retired: &[Identity]) -> Self {
        while self.names.pop_if(|named| retired.contains(&named.identity)).is_some() {
            self.has_retired = true;
        }
        self
    }

    /// Discards the entries and writes of all stores except `store`, whose index becomes zero.
    fn of(mut self, store: Identity) -> Self {
        let index = self.names.iter().position(|named| named.identity == store);
        self.names = index.map(|index| self.names[index]).into_iter().collect();
        self.parts.retain(|(_, at, _)| Some(*at) == index);
        self.parts.iter_mut().for_each(|(_, at, _)| *at = 0);
        self
    }
}

/// Decodes the list of stores, and advances `at` past it.
fn read_names(content: &[u8], at: &mut usize) -> Option<Vec<StoreEntry>> {
    let (count, mut rest) = content.split_first_chunk()?;
    let mut names = Vec::new();
    for _ in 0..u32::from_le_bytes(*count) {
        let (identity, more) = rest.split_first_chunk()?;
        let (record, more) = more.split_first_chunk()?;
        let identity = Identity(u128::from_le_bytes(*identity));
        names.push(StoreEntry { identity, record: u64::from_le_bytes(*record) });
        rest = more;
    }
    *at += content.len() - rest.len();
    Some(names)
}

/// Creates an empty journal atomically. The caller must sync the parent directory.
fn make(dir: &Path, identities: &[Identity], options: JournalOptions) -> Result<(), DiskError> {
    let unfinished = dir.with_extension("tmp");
    let refused = |why| DiskError::io("make the journal", &unfinished, why);
    match fs::remove_dir_all(&unfinished) {
        Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(refused(why)),
        _ => create_dir_durably(&unfinished).map_err(refused)?,
    }
    overwrite_in_place(&unfinished);
    let journal = Identity::generate().map_err(refused)?;
    for (generation, name_of) in (1..).zip(FILES) {
        let header = Header::generate(journal.0, generation, 0, options.least).map_err(refused)?;
        let mut file = JournalFile::make(&unfinished.join(name_of), header)?;
        if generation == 1 {
            let mut record = vec![0; RECORD_HEADER];
            name(identities.iter().map(|&identity| (identity, 0)), &mut record);
            file.append(1, &mut record, 0)?;
        }
    }
    NewestFile::make(&unfinished, journal, 1)?;
    fs::rename(&unfinished, dir).map_err(|why| DiskError::io("rename", &unfinished, why))
}

/// Opens or creates the stores' journal, and replays the writes that they lack.
pub(super) fn start<K, V>(
    dir: &Path,
    mut stores: Vec<LmdbDisk<K, V>>,
    retired: &[Identity],
    options: JournalOptions,
) -> Result<Started<K, V>, DiskError>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    let identities: Vec<_> = stores.iter().map(LmdbDisk::identity).collect();
    if !dir.exists() {
        if let Some(store) = stores.iter().find(|store| store.recorded().is_some()) {
            return Err(missing_journal(store, dir));
        }
        make(dir, &identities, options)?;
    }
    sync_dir_and_parent(dir)?;
    let (mut older, mut newer) = open(dir)?;
    let journal = newer.header.journal;
    check_journal_id(&stores, journal, dir)?;
    let generations = read(&mut older, &mut newer, &stores, |file| {
        Ok(Generation::read(file, &stores)?.map(|generation| generation.without(retired)))
    })?;
    let number = check(&stores, &generations, dir)?;
    let (file, other) = match newer.is_empty() {
        true => (older, InactiveFile::Next(newer)),
        false => (newer, InactiveFile::Full(older)),
    };
    file.rewrite_tail()?;
    if let InactiveFile::Next(next) = &other {
        next.rewrite_tail()?;
    }

    let (mut states, mut lacked) = (Vec::new(), 0);
    for (at, store) in stores.iter_mut().enumerate() {
        let (left, record) = replay(store, at, &generations, dir)?;
        lacked += left.bytes_since(0);
        let (identity, published, at) = (store.identity(), store.published(), left.position());
        store.mark(journal)?;
        states.push(StoreState {
            identity,
            published,
            left: Some(left),
            at,
            record,
            switched: at.stamp,
        });
    }
    if lacked > 0 {
        let path = dir.display();
        tracing::info!(%path, bytes = lacked, "the journal had writes that its stores lacked");
    }
    let has_unlisted_store =
        generations.last().is_some_and(|it| it.has_retired || it.names.len() < stores.len());
    Ok(Started { journal, file, other, number, states, stores, has_unlisted_store })
}

/// Returns how many stores the journal in `dir` lists, or 0 if there is no journal.
pub fn stores_of(dir: &Path) -> Result<usize, DiskError> {
    if !dir.exists() {
        return Ok(0);
    }
    Ok(stores(dir)?.len())
}

/// Returns one store with its journaled writes replayed. Writes nothing, and needs no other store.
pub(super) fn look<K, V>(dir: &Path, disk: &LmdbDisk<K, V>) -> Result<LmdbStore<K, V>, DiskError>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    if disk.recorded().is_none() {
        return Ok(disk.store()); // the store has never had a journal
    }
    if !dir.exists() {
        return Err(missing_journal(disk, dir));
    }
    let (mut older, mut newer) = open(dir)?;
    let (journal, stores) = (newer.header.journal, slice::from_ref(disk));
    check_journal_id(stores, journal, dir)?;
    let generations = read(&mut older, &mut newer, stores, |file| {
        Generation::read(file, stores)
            .map(|generation| generation.map(|generation| generation.of(disk.identity())))
    })?;
    let number = check(stores, &generations, dir)?;
    NewestFile::compare(dir, Identity(journal), number)?;
    replay(disk, 0, &generations, dir).map(|(store, _)| store)
}

/// Reads the ids of the stores that the journal in `dir` lists.
pub(super) fn stores(dir: &Path) -> Result<Vec<Identity>, DiskError> {
    let (mut older, mut newer) = open(dir)?;
    let generation = match Generation::read::<(), ()>(&mut newer, &[])? {
        Some(generation) => generation,
        None => Generation::read::<(), ()>(&mut older, &[])?.ok_or_else(|| nothing_in(&older))?,
    };
    Ok(generation.names.iter().map(|named| named.identity).collect())
}

/// Parses the journal files that may hold writes missing from the stores. Returns one or both
/// files, oldest first.
fn read<K, V>(
    older: &mut JournalFile,
    newer: &mut JournalFile,
    stores: &[LmdbDisk<K, V>],
    parse_file: impl Fn(&mut JournalFile) -> Result<Option<Generation>, DiskError>,
) -> Result<Vec<Generation>, DiskError> {
    let generation = match parse_file(newer)? {
        Some(generation) if lacking(stores, &generation.names).is_none() => {
            return Ok(vec![generation]);
        }
        generation => generation,
    };
    let before = parse_file(older)?.ok_or_else(|| nothing_in(older))?;
    if let Some(generation) = &generation
        && before.last + 1 != generation.first
    {
        let what = format!(
            "it ends with record {}, and the file after it begins with record {}",
            before.last, generation.first
        );
        return Err(DiskError::Damaged { path: older.path().to_path_buf(), what });
    }
    Ok([Some(before), generation].into_iter().flatten().collect())
}

/// Opens both files of a journal, the older one first.
fn open(dir: &Path) -> Result<(JournalFile, JournalFile), DiskError> {
    let [odd, even] = FILES.map(|name| JournalFile::open(&dir.join(name)));
    let (odd, even) = (odd?, even?);
    let (one, other) = (odd.header, even.header);
    let are_consecutive = one.generation % 2 == 1 && one.generation.abs_diff(other.generation) == 1;
    if one.journal != other.journal || !are_consecutive {
        let what = format!(
            "its files are of generations {} and {}, or of different journals, but must be \
             consecutive: one of them is an older copy, or from another node",
            one.generation, other.generation
        );
        return Err(DiskError::Damaged { path: dir.to_path_buf(), what });
    }
    Ok(if one.generation < other.generation { (odd, even) } else { (even, odd) })
}

/// Returns the error for a store whose journal is not there.
fn missing_journal<K, V>(store: &LmdbDisk<K, V>, dir: &Path) -> DiskError {
    let what = format!(
        "its newest writes are in a journal at {}, which is missing. Restore it: without it, the \
         store lacks data that other nodes rely on",
        dir.display()
    );
    DiskError::Foreign { path: store.path().to_path_buf(), what }
}

fn nothing_in(file: &JournalFile) -> DiskError {
    let what = "it has no complete record, and at least one is needed".to_string();
    DiskError::Damaged { path: file.path().to_path_buf(), what }
}

/// Returns the number of the last journal record that was applied to `store`.
fn contains<K, V>(store: &LmdbDisk<K, V>) -> u64 {
    store.recorded().map_or(0, |recorded| recorded.record)
}

/// Finds a store that is missing writes from before a journal file was started. `names` is that
/// file's list of stores.
fn lacking<'a, K, V>(
    stores: &'a [LmdbDisk<K, V>],
    names: &[StoreEntry],
) -> Option<&'a LmdbDisk<K, V>> {
    let mut pairs = stores.iter().zip(names);
    pairs.find(|(store, named)| contains(store) < named.record).map(|(store, _)| store)
}

/// Fails if any store belongs to a different journal.
fn check_journal_id<K, V>(
    stores: &[LmdbDisk<K, V>],
    journal: u128,
    dir: &Path,
) -> Result<(), DiskError> {
    let foreign = |store: &&LmdbDisk<K, V>| {
        store.recorded().is_some_and(|recorded| recorded.journal != journal)
    };
    match stores.iter().find(foreign) {
        None => Ok(()),
        Some(store) => Err(DiskError::Foreign {
            path: store.path().to_path_buf(),
            what: format!(
                "its newest writes are in a different journal from the one at {}. Restore the \
                 store and its journal together",
                dir.display()
            ),
        }),
    }
}

/// Checks that the journal and the stores belong together, and that none of them is a stale copy.
/// Returns the number of the journal's last record.
fn check<K, V>(
    stores: &[LmdbDisk<K, V>],
    generations: &[Generation],
    dir: &Path,
) -> Result<u64, DiskError> {
    let (names, number) = (&generations[0].names, generations[generations.len() - 1].last);
    let are_named = |Generation { names, .. }: &Generation| {
        let identities = stores.iter().map(LmdbDisk::identity).take(names.len());
        identities.eq(names.iter().map(|named| named.identity))
    };
    // A store that the journal does not list yet must not have applied any journal record.
    let mut unnamed = stores.iter().skip(generations[generations.len() - 1].names.len());
    if names.is_empty() || !generations.iter().all(are_named) || unnamed.any(|it| contains(it) > 0)
    {
        let what =
            "the journal belongs to other stores than this node's. Check which directory this \
             node was given"
                .to_string();
        return Err(DiskError::Foreign { path: dir.to_path_buf(), what });
    }
    if let Some(store) = lacking(stores, names) {
        let what = format!(
            "it lacks writes that the journal at {} does not have any more, so it is an older copy",
            dir.display()
        );
        return Err(DiskError::Damaged { path: store.path().to_path_buf(), what });
    }
    if let Some(store) = stores.iter().find(|store| contains(store) > number) {
        let what = format!(
            "it ends with record {number}, and the store at {} has record {}: it is an older copy, or \
             has lost its end",
            store.path().display(),
            contains(store)
        );
        return Err(DiskError::Damaged { path: dir.to_path_buf(), what });
    }
    Ok(number)
}

/// Replays, in memory, the journaled writes that a store is missing. Returns the recovered store
/// and the number of the last record that wrote to it.
fn replay<K, V>(
    disk: &LmdbDisk<K, V>,
    index: usize,
    generations: &[Generation],
    dir: &Path,
) -> Result<(LmdbStore<K, V>, u64), DiskError>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    let mut store = disk.store();
    let mut record = generations[0].names.get(index).map_or(0, |it| it.record).max(contains(disk));
    for generation in generations {
        let parts =
            generation.parts.iter().filter(|(number, at, _)| *at == index && *number > record);
        let parts: Vec<_> = parts.collect();
        for (number, _, writes) in parts {
            if !store.replay(writes) {
                let what = format!("record {number} has a valid checksum but cannot be decoded");
                return Err(DiskError::Damaged { path: dir.to_path_buf(), what });
            }
            record = *number;
        }
    }
    Ok((store, record))
}
