//! What a door remembers for `INFO`, from one time that it is asked for to the next.

use super::Lines;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Over how long operations a second are counted at least.
const SPAN: Duration = Duration::from_secs(1);

/// What `SENTINEL` calls the master in lists: Redis' own example of a name, and ours.
pub(super) const MASTERS: [&str; 2] = ["mymaster", "chainring"];

/// How many names of masters are remembered.
const MAX_MASTERS: usize = 16;

/// What a door remembers for `INFO` and `SENTINEL`.
#[derive(Debug)]
pub(super) struct Memo {
    /// Of this start.
    run: String,
    pub(super) counted: watch::Sender<Option<Count>>,
    databases: Mutex<Lines>,
    rate: Mutex<Rate>,
    /// The names by which clients have asked `SENTINEL` for a master, the newest last.
    masters: Mutex<Vec<String>>,
}

/// How many keys there were.
#[derive(Clone, Copy, Debug)]
pub(super) struct Count {
    pub(super) keys: u64,
    pub(super) at: Instant,
    pub(super) took: Duration,
    /// Whether another count is under way, or this one is only said to be.
    pub(super) is_counting: bool,
    /// Whether any was ever taken.
    pub(super) is_known: bool,
}

/// How many commands there were at some moment, and how many a second before that.
#[derive(Debug)]
struct Rate {
    at: Instant,
    commands: u64,
    a_second: u64,
}

impl Default for Memo {
    fn default() -> Self {
        let random = RandomState::new();
        let run = (0..3).map(|n| format!("{:016x}", random.hash_one(n))).collect::<String>();
        Memo {
            run: run[..40].to_string(),
            databases: Mutex::default(),
            masters: Mutex::new(MASTERS.map(String::from).into()),
            counted: watch::Sender::new(None),
            rate: Mutex::new(Rate { at: Instant::now(), commands: 0, a_second: 0 }),
        }
    }
}

impl Memo {
    /// The lines of `# Keyspace` that the chains have last given.
    pub(super) fn databases(&self) -> MutexGuard<'_, Lines> {
        // They are replaced as a whole.
        self.databases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The names under which `+switch-master` is published.
    pub(super) fn masters(&self) -> Vec<String> {
        self.masters.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A client has asked for the master of this name.
    pub(super) fn note_master(&self, name: String) {
        let mut names = self.masters.lock().unwrap_or_else(PoisonError::into_inner);
        if !names.contains(&name) {
            names.push(name);
        }
        if names.len() > MAX_MASTERS {
            names.remove(MASTERS.len());
        }
    }

    /// What this start is called, by 40 hexadecimal digits.
    pub(super) fn run(&self) -> &str {
        &self.run
    }

    /// How many commands a second there were lately.
    pub(super) fn commands_a_second(&self, commands: u64) -> u64 {
        let mut rate: MutexGuard<'_, Rate> =
            self.rate.lock().unwrap_or_else(PoisonError::into_inner);
        let passed = rate.at.elapsed();
        if passed >= SPAN {
            let more = commands.saturating_sub(rate.commands);
            let a_second = (more as f64 / passed.as_secs_f64()).round() as u64;
            *rate = Rate { at: Instant::now(), commands, a_second };
        }
        rate.a_second
    }
}
