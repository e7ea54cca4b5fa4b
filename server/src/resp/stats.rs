//! Counts and latencies of the commands that a server has answered, and its errors.
//!
//! Connections update the command counters without a lock, and no counter is ever reset: Prometheus
//! reads the totals, and `CONFIG RESETSTAT` only moves the [`Baseline`] that `INFO` subtracts.

mod latency;
mod slow_log;

pub(crate) use latency::{Histogram, Latencies};
pub(super) use slow_log::{SlowCommand, SlowLog, pack};

use crate::mutex::lock;
use chainring_commands::internal::cold;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock};

/// The size of the hash table of commands, which is several times their number.
const SLOTS: usize = 1024;

/// Maximum number of error codes that are counted separately. Scripts can invent any number of
/// codes.
const ERROR_CODES: usize = 128;

/// The codes of the server's own errors. They are always counted separately, since alerts depend on
/// them.
const OWN_CODES: &str = "BUSYGROUP CROSSSLOT ERR EXECABORT MASTERDOWN NOAUTH NOGROUP NOPERM \
    NOPROTO NOQUORUM NOSCRIPT NOTBUSY OOM TRYAGAIN UNBLOCKED UNKNOWN WRONGPASS WRONGTYPE";

/// Maximum length of an error code.
const CODE_BYTES: usize = 32;

/// The catch-all code for errors that are not counted separately.
const OTHER: &str = "OTHER";

/// The statistics of a server.
#[derive(Debug)]
pub(super) struct Stats {
    /// Per-command counters, in a hash table keyed by the address of the command's definition. An
    /// entry is created on the command's first call.
    commands: Box<[OnceLock<Box<Counters>>]>,
    errors: Mutex<BTreeMap<String, u64>>,
    baseline: Mutex<Baseline>,
    pub(super) slow_log: SlowLog,
}

/// The index of a command's or subcommand's counters.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct CommandId(u16);

/// The counters of one command.
#[derive(Debug)]
pub(super) struct Counters {
    row: usize,
    name: String,
    pub(super) latency: Histogram,
    pub(super) rejected: AtomicU64,
    pub(super) failed: AtomicU64,
}

/// A snapshot of one command's counters.
#[derive(Clone, Debug, Default)]
pub(crate) struct CommandStats {
    /// Latencies of the calls that were not rejected.
    pub latencies: Latencies,
    /// The number of calls rejected for wrong arity, missing permissions, or lack of disk space or
    /// memory.
    pub rejected: u64,
    /// The number of calls that returned an error, excluding `rejected` calls.
    pub failed: u64,
}

/// The totals at the last `CONFIG RESETSTAT`.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    /// The counters of `INFO stats`, by name.
    pub(super) counters: BTreeMap<&'static str, u64>,
    pub(super) commands: BTreeMap<String, CommandStats>,
    pub(super) errors: BTreeMap<String, u64>,
}

impl Default for Stats {
    fn default() -> Self {
        Stats {
            commands: (0..SLOTS).map(|_| OnceLock::new()).collect(),
            errors: Mutex::default(),
            baseline: Mutex::default(),
            slow_log: SlowLog::default(),
        }
    }
}

impl Stats {
    /// Returns the id for a row of a command table. `name` is called only on the row's first use.
    #[inline]
    pub(super) fn id<T>(&self, row: &'static T, name: impl Fn() -> String) -> Option<CommandId> {
        let row = std::ptr::from_ref(row).addr();
        let first = row / size_of::<T>();
        let mut slots = (0..SLOTS).map(|probe| (first + probe) % SLOTS);
        let slot = slots.find(|slot| {
            self.commands[*slot].get_or_init(|| Counters::new(row, name())).row == row
        });
        slot.map(|slot| CommandId(slot as u16))
    }

    #[inline]
    pub(super) fn counters(&self, id: CommandId) -> Option<&Counters> {
        self.commands[usize::from(id.0)].get().map(|counters| &**counters)
    }

    /// Returns the totals of each command that has been called, by its name in lower case.
    pub(super) fn commands(&self) -> BTreeMap<String, CommandStats> {
        let totals = |counters: &Counters| CommandStats {
            latencies: counters.latency.snapshot(),
            rejected: counters.rejected.load(Relaxed),
            failed: counters.failed.load(Relaxed),
        };
        let called = self.commands.iter().filter_map(OnceLock::get);
        cold::map(called.map(|counters| (counters.name.clone(), totals(counters))))
    }

    /// Counts an error reply under its first word.
    pub(super) fn count_error(&self, text: &str) {
        let is_code = |word: &&str| {
            let is_allowed = |byte: u8| byte.is_ascii_uppercase() || b"0123456789_".contains(&byte);
            (1..=CODE_BYTES).contains(&word.len()) && word.bytes().all(is_allowed)
        };
        let code = text.split(' ').next().filter(is_code).unwrap_or(OTHER);
        let mut errors = lock(&self.errors);
        if let Some(count) = errors.get_mut(code) {
            *count += 1;
        } else {
            let code = if errors.len() < ERROR_CODES || is_own(code) { code } else { OTHER };
            *errors.entry(code.to_string()).or_default() += 1;
        }
    }

    /// Counts an error that a script has returned. `TRYAGAIN` and `UNKNOWN` count as `OTHER`, so
    /// that a script cannot trigger the outage alert that depends on them. The exception is
    /// `NO_TIME`, the node's own error for not knowing the cluster's agreed time.
    pub(super) fn count_script_error(&self, text: &str) {
        let is_outage = matches!(text.split(' ').next(), Some("TRYAGAIN" | "UNKNOWN"))
            && text != chainring_commands::NO_TIME;
        self.count_error(if is_outage { OTHER } else { text });
    }

    /// Returns the number of error replies, by code.
    pub(super) fn errors(&self) -> BTreeMap<String, u64> {
        lock(&self.errors).clone()
    }

    /// Returns the error counts with scripts' own codes merged into `OTHER`, since those may
    /// contain a user's data.
    pub(super) fn own_errors(&self) -> BTreeMap<String, u64> {
        let mut own = BTreeMap::new();
        for (code, count) in self.errors() {
            *own.entry(if is_own(&code) { code } else { OTHER.into() }).or_default() += count;
        }
        own
    }

    pub(super) fn baseline(&self) -> MutexGuard<'_, Baseline> {
        lock(&self.baseline)
    }
}

impl Counters {
    #[cold]
    fn new(row: usize, name: String) -> Box<Self> {
        let (latency, rejected, failed) = Default::default();
        Box::new(Counters { row, name, latency, rejected, failed })
    }
}

impl CommandStats {
    /// Returns the increase since an earlier snapshot.
    pub(super) fn since(&self, earlier: &CommandStats) -> CommandStats {
        CommandStats {
            latencies: self.latencies.since(&earlier.latencies),
            rejected: self.rejected.saturating_sub(earlier.rejected),
            failed: self.failed.saturating_sub(earlier.failed),
        }
    }
}

fn is_own(code: &str) -> bool {
    OWN_CODES.split(' ').any(|own| own == code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn rows_that_collide_are_counted_apart() {
        static ROWS: [u64; SLOTS + 1] = [0; SLOTS + 1];
        let stats = Stats::default();
        for (row, name) in [(0, "get"), (SLOTS, "set"), (0, "get"), (0, "not asked for")] {
            let id = stats.id(&ROWS[row], || name.to_string()).unwrap();
            stats.counters(id).unwrap().latency.add(Duration::from_millis(1), 1);
        }
        let counts = stats.commands().into_iter().map(|(name, it)| (name, it.latencies.count()));
        assert_eq!(counts.collect::<Vec<_>>(), [("get".to_string(), 3), ("set".to_string(), 1)]);
    }

    #[test]
    fn scripts_cannot_fill_the_table_of_errors_or_put_text_into_it() {
        let stats = Stats::default();
        for text in ["ERR one", "ERR two", "a:secret\r\nvalue", "", &"X".repeat(CODE_BYTES + 1)] {
            stats.count_error(text);
        }
        assert_eq!(stats.errors(), [("ERR".to_string(), 2), (OTHER.to_string(), 3)].into());
        (0..1000).for_each(|number| stats.count_error(&format!("E{number} text")));
        assert_eq!(stats.errors().len(), ERROR_CODES);
        assert_eq!(stats.errors().values().sum::<u64>(), 1005);
        stats.count_error("UNKNOWN outcome");
        let own = [("ERR", 2), (OTHER, 1003), ("UNKNOWN", 1)];
        assert_eq!(stats.own_errors(), own.map(|(code, count)| (code.to_string(), count)).into());
    }
}
