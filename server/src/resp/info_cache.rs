//! State that a server keeps between calls of `INFO` and `SENTINEL`.

use super::Lines;
use crate::mutex::lock;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Minimum interval over which the command rate is measured.
const SPAN: Duration = Duration::from_secs(1);

/// The master names that `SENTINEL MASTERS` lists: the one in Redis's examples, and ours.
pub(super) const MASTERS: [&str; 2] = ["mymaster", "chainring"];

/// Maximum number of Sentinel master names that are remembered.
const MAX_MASTERS: usize = 16;

/// Cached statistics for `INFO`, and master names for `SENTINEL`.
#[derive(Debug)]
pub(super) struct InfoCache {
    /// The `run_id`, drawn at random when the server starts.
    run: String,
    pub(super) counted: watch::Sender<Option<Count>>,
    databases: Mutex<Lines>,
    rate: Mutex<Rate>,
    /// The names by which clients have asked `SENTINEL` for a master, the newest last.
    masters: Mutex<Vec<String>>,
}

/// A cached key count, with the time when counting started and how long it took.
#[derive(Clone, Copy, Debug)]
pub(super) struct Count {
    pub(super) keys: u64,
    pub(super) at: Instant,
    pub(super) took: Duration,
    /// Whether the keys are being recounted.
    pub(super) is_counting: bool,
    /// Whether the keys have been counted successfully at least once.
    pub(super) is_known: bool,
}

/// The total number of commands at the last sample, and the commands per second computed then.
#[derive(Debug)]
struct Rate {
    at: Instant,
    commands: u64,
    a_second: u64,
}

impl Default for InfoCache {
    fn default() -> Self {
        let random = RandomState::new();
        let run = (0..3).map(|n| format!("{:016x}", random.hash_one(n))).collect::<String>();
        InfoCache {
            run: run[..40].to_string(),
            databases: Mutex::default(),
            masters: Mutex::new(MASTERS.map(String::from).into()),
            counted: watch::Sender::new(None),
            rate: Mutex::new(Rate { at: Instant::now(), commands: 0, a_second: 0 }),
        }
    }
}

impl InfoCache {
    /// Locks the cached fields of `# Keyspace`.
    pub(super) fn databases(&self) -> MutexGuard<'_, Lines> {
        lock(&self.databases)
    }

    /// Returns the master names under which `+switch-master` is published.
    pub(super) fn masters(&self) -> Vec<String> {
        lock(&self.masters).clone()
    }

    /// Records a master name that a client has asked for.
    ///
    /// Ignores a name with white space. Other clients split `+switch-master` at spaces, so they
    /// would take a part of such a name for the new master's address, and log in there.
    pub(super) fn note_master(&self, name: String) {
        let mut names = lock(&self.masters);
        if !name.contains(char::is_whitespace) && !names.contains(&name) {
            names.push(name);
        }
        if names.len() > MAX_MASTERS {
            names.remove(MASTERS.len());
        }
    }

    /// Returns the `run_id`: 40 hex digits that change at each start.
    pub(super) fn run(&self) -> &str {
        &self.run
    }

    /// Returns the recent number of commands per second, given the total number processed so far.
    pub(super) fn commands_a_second(&self, commands: u64) -> u64 {
        let mut rate: MutexGuard<'_, Rate> = lock(&self.rate);
        let passed = rate.at.elapsed();
        if passed >= SPAN {
            let more = commands.saturating_sub(rate.commands);
            let a_second = (more as f64 / passed.as_secs_f64()).round() as u64;
            *rate = Rate { at: Instant::now(), commands, a_second };
        }
        rate.a_second
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_name_cannot_put_an_address_into_a_switch_message() {
        let info_cache = InfoCache::default();
        for name in ["mymaster a b host 1", "mymaster\u{2003}host", "shop"] {
            info_cache.note_master(name.to_string());
        }
        assert_eq!(info_cache.masters(), ["mymaster", "chainring", "shop"]);
    }
}
