//! What a write, a read and a save cost an actor: nanoseconds of its own thread.
//!
//! ```text
//! cargo xtask measure writes [rounds] [keys]
//! ```
//!
//! Does to a store what a replica of a chain does for each write of a client: logs an entry, saves,
//! applies it, and trims what it retains. A thread of its own commits the newest save, as under the
//! driver. Then each call by itself. The best of five rounds counts, as machines are seldom idle.

use std::hint::black_box;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use chainring_examples::Anything;
use chainring_model::store::{OrderedKey, Store};
use chainring_runtime::disk::{Disk, DiskError};
use chainring_runtime::store::{LmdbDisk, LmdbOptions, LmdbStore};
use serde::{Deserialize, Serialize};

/// The tables that matter of a replica's store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Committed,
    Lane(u32),
    Log(u64),
    Data(Arc<str>),
}

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        match self {
            Key::Committed => vec![1],
            Key::Lane(lane) => [&[3], &lane.to_be_bytes()[..]].concat(),
            Key::Log(index) => [&[4], &index.to_be_bytes()[..]].concat(),
            Key::Data(key) => [&[5], key.as_bytes()].concat(),
        }
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (table, rest) = bytes.split_first()?;
        Some(match table {
            1 => Key::Committed,
            3 => Key::Lane(u32::from_be_bytes(rest.try_into().ok()?)),
            4 => Key::Log(u64::from_be_bytes(rest.try_into().ok()?)),
            _ => Key::Data(str::from_utf8(rest).ok()?.into()),
        })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Row {
    Committed { index: u64, keys: u64 },
    Lane { incarnation: u32, seq: u64 },
    Entry { lane: u32, seq: u64, key: Arc<str>, value: Arc<str> },
    Data { index: u64, value: Arc<str> },
    Touched { lane: u32, key: Arc<str> },
}

type Rows = LmdbStore<Key, Row>;

const LANES: u32 = 64;
const RETAINED: u64 = 20_000;

/// Commits the newest save, on a thread of its own.
struct Committer {
    newest: Arc<Mutex<Option<Rows>>>,
    ends: Arc<AtomicBool>,
    thread: JoinHandle<Result<(), DiskError>>,
}

impl Committer {
    fn start(mut disk: LmdbDisk<Key, Row>) -> Self {
        let (newest, ends) = (Arc::<Mutex<Option<Rows>>>::default(), Arc::<AtomicBool>::default());
        let (saves, stop) = (Arc::clone(&newest), Arc::clone(&ends));
        let thread = thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                let save = lock(&saves).clone();
                match save {
                    Some(save) => {
                        disk.commit(save.clone())?;
                        lock(&saves).take_if(|newest| *newest == save);
                    }
                    None => thread::sleep(Duration::from_micros(200)),
                }
            }
            Ok(())
        });
        Committer { newest, ends, thread }
    }

    fn save(&self, store: &Rows) {
        let older = lock(&self.newest).replace(store.clone());
        drop(older);
    }

    fn settle(&self, store: &Rows) {
        self.save(store);
        while !self.thread.is_finished() && lock(&self.newest).is_some() {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Measures, and prints the figures.
pub fn run(arguments: &[String]) -> Anything<()> {
    let mut args = arguments.iter();
    let rounds: u32 = args.next().map_or(Ok(100_000), |rounds| rounds.parse())?;
    let keys: u64 = args.next().map_or(Ok(10_000), |keys| keys.parse())?;
    let dir = tempfile::tempdir()?;
    LmdbDisk::<Key, Row>::init(dir.path(), 1, "replica", LmdbOptions::default(), |_| ())?;
    let disk = LmdbDisk::<Key, Row>::open(dir.path(), 1, "replica", LmdbOptions::default())?;
    let mut store = disk.store();
    let committer = Committer::start(disk);

    let mut client = Client { rng: fastrand::Rng::with_seed(1), index: 0, keys };
    best("a client's write (4 reads, 6 writes, 2 saves)", rounds, || {
        for _ in 0..rounds {
            client.write(&mut store, &committer);
        }
    });
    let value: Arc<str> = "x".repeat(100).into();
    let row = || Row::Data { index: 1, value: Arc::clone(&value) };
    let mut rng = fastrand::Rng::with_seed(2);
    let key = |n: u64| Key::Data(format!("key:{n:012}").into());
    let chosen: Vec<_> = (0..rounds).map(|_| key(rng.u64(..keys))).collect();
    best("put", rounds, || {
        committer.settle(&store);
        chosen.iter().for_each(|key| store.put(key.clone(), row()));
    });
    best("clone, then put", rounds, || {
        committer.settle(&store);
        for key in &chosen {
            let save = store.clone();
            store.put(key.clone(), row());
            drop(black_box(save));
        }
    });
    best("get of what was written", rounds, || {
        chosen.iter().for_each(|key| drop(black_box(store.get(key))));
    });
    best("clone", rounds, || chosen.iter().for_each(|_| drop(black_box(store.clone()))));
    best("scan of 10 rows", rounds, || {
        let scan = |key| store.scan(Excluded(key), Unbounded, 10);
        chosen.iter().for_each(|key| drop(black_box(scan(key))));
    });
    // What the last commit wrote is still in memory: so it is to be this row alone.
    for index in 0..2 {
        committer.settle(&store);
        store.put(Key::Committed, Row::Committed { index, keys });
    }
    best("get from LMDB", rounds, || {
        chosen.iter().for_each(|key| drop(black_box(store.get(key))));
    });
    committer.ends.store(true, Ordering::Relaxed);
    committer.thread.join().map_err(|_| "the committer panicked")??;
    Ok(())
}

struct Client {
    rng: fastrand::Rng,
    index: u64,
    keys: u64,
}

impl Client {
    /// What a replica does to its store for one write.
    fn write(&mut self, store: &mut Rows, committer: &Committer) {
        self.index += 1;
        let index = self.index;
        let lane = self.rng.u32(..LANES);
        let key: Arc<str> = format!("key:{:012}", self.rng.u64(..self.keys)).into();
        let value: Arc<str> = format!("{index:0100}").into();
        black_box(store.get(&Key::Lane(lane)));
        let entry = Row::Entry { lane, seq: index, key: key.clone(), value: value.clone() };
        store.put(Key::Log(index), entry);
        committer.save(store);
        black_box(store.get(&Key::Data(key.clone())));
        store.put(Key::Data(key.clone()), Row::Data { index, value });
        store.put(Key::Lane(lane), Row::Lane { incarnation: 1, seq: index });
        store.put(Key::Log(index), Row::Touched { lane, key });
        if let Some(old) = index.checked_sub(RETAINED) {
            black_box(store.get(&Key::Log(old)));
            store.delete(&Key::Log(old));
        }
        store.put(Key::Committed, Row::Committed { index, keys: self.keys });
        committer.save(store);
    }
}

/// Prints what a call costs in the best of five rounds, in this thread's own time.
fn best(what: &str, calls: u32, mut round: impl FnMut()) {
    let own = || {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
    };
    let times = (0..5).map(|_| {
        let start = own();
        round();
        (own() - start) / calls
    });
    println!("{what}: {:?}", times.min().unwrap_or_default());
}
