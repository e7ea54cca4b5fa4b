//! Stores the most recent slow commands, for `SLOWLOG`.
//!
//! Commands of a pipeline that are read and answered together get one entry, for the first of them,
//! unless the threshold is 0. A transaction counts as `MULTI` and `EXEC`, and a script as one
//! command.

use crate::mutex::lock;
use crate::resp::secrets::Secrets;
use crate::resp::wire::Words;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

/// Maximum number of arguments logged per command. `WORD_BYTES` is the maximum length of each. Both
/// match Redis.
const WORDS: usize = 32;
const WORD_BYTES: usize = 128;

/// The slow log of a server.
#[derive(Debug)]
pub(in crate::resp) struct SlowLog {
    /// `slowlog-log-slower-than`, in microseconds. If it is negative, nothing is logged.
    pub(in crate::resp) slower_than: AtomicI64,
    entries: Mutex<Entries>,
}

#[derive(Debug)]
struct Entries {
    /// The logged commands with their ids, newest first.
    commands: VecDeque<(u64, SlowCommand)>,
    next_id: u64,
    max: usize,
}

/// An entry in the slow log.
#[derive(Clone, Debug)]
pub(in crate::resp) struct SlowCommand {
    pub(in crate::resp) at: SystemTime,
    pub(in crate::resp) took: Duration,
    /// The command's arguments, encoded by [`pack`].
    pub(in crate::resp) packed: Vec<u8>,
    pub(in crate::resp) secrets: Secrets,
    pub(in crate::resp) peer: SocketAddr,
    pub(in crate::resp) client: String,
}

impl Default for SlowLog {
    fn default() -> Self {
        let entries = Entries { commands: VecDeque::new(), next_id: 0, max: 128 };
        SlowLog { slower_than: AtomicI64::new(10_000), entries: Mutex::new(entries) }
    }
}

impl SlowLog {
    /// The largest `slowlog-max-len`. An entry holds up to about 4 KiB.
    pub(in crate::resp) const LONGEST: usize = 10_000;

    /// Returns the latency threshold for logging a command, or `None` if the log is off.
    #[inline]
    pub(in crate::resp) fn threshold(&self) -> Option<Duration> {
        u64::try_from(self.slower_than.load(Relaxed)).ok().map(Duration::from_micros)
    }

    pub(in crate::resp) fn push(&self, command: SlowCommand) {
        let Entries { commands, next_id, max } = &mut *self.entries();
        commands.push_front((*next_id, command));
        commands.truncate(*max);
        *next_id += 1;
    }

    /// Returns the newest entries, with their ids.
    pub(in crate::resp) fn newest(&self, count: usize) -> Vec<(u64, SlowCommand)> {
        self.entries().commands.iter().take(count).cloned().collect()
    }

    pub(in crate::resp) fn len(&self) -> usize {
        self.entries().commands.len()
    }

    pub(in crate::resp) fn clear(&self) {
        self.entries().commands.clear();
    }

    /// Returns `slowlog-max-len`.
    pub(in crate::resp) fn max_len(&self) -> usize {
        self.entries().max
    }

    pub(in crate::resp) fn set_max_len(&self, max: usize) {
        let mut entries = self.entries();
        entries.max = max;
        entries.commands.truncate(max);
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        lock(&self.entries)
    }
}

/// Encodes a command into `out`, truncated to the slow log's limits: the argument count, followed
/// by each argument's length and leading bytes.
#[inline]
pub(in crate::resp) fn pack(words: &Words<'_>, out: &mut Vec<u8>) {
    // The lengths fit in `u32`, since a command is far smaller than 4 GiB.
    out.extend_from_slice(&(words.len() as u32).to_ne_bytes());
    for word in words.iter().take(kept_words(words.len())) {
        out.extend_from_slice(&(word.len() as u32).to_ne_bytes());
        out.extend_from_slice(&word[..word.len().min(WORD_BYTES)]);
    }
}

/// Returns how many of `all` arguments are kept. If some are omitted, one position is left for
/// their count.
fn kept_words(all: usize) -> usize {
    if all > WORDS { WORDS - 1 } else { all }
}

impl SlowCommand {
    /// Decodes the arguments as Redis shows them, with passwords redacted.
    pub(in crate::resp) fn words(&self) -> Vec<Vec<u8>> {
        let mut rest = &self.packed[..];
        let number = |rest: &mut &[u8]| {
            let bytes = rest.split_off(..4).and_then(|bytes| bytes.try_into().ok());
            bytes.map_or(0, u32::from_ne_bytes) as usize
        };
        let (all, mut words) = (number(&mut rest), Vec::new());
        for _ in 0..kept_words(all) {
            let length = number(&mut rest);
            let mut word = rest.split_off(..length.min(WORD_BYTES)).unwrap_or_default().to_vec();
            if length > WORD_BYTES {
                word.extend(format!("... ({} more bytes)", length - WORD_BYTES).bytes());
            }
            words.push(word);
        }
        if all > WORDS {
            words.push(format!("... ({} more arguments)", all - words.len()).into());
        }
        if let Some(hidden) = words.get_mut(self.secrets.safe_words()..) {
            hidden.fill(b"(redacted)".to_vec());
        }
        words
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::OF_CHAINS;

    fn shown(line: &str) -> Vec<String> {
        let words: Vec<_> = line.split(' ').map(|word| word.as_bytes()).collect();
        let mut packed = Vec::new();
        pack(&words, &mut packed);
        let (at, took, peer) = (SystemTime::now(), Duration::ZERO, ([127, 0, 0, 1], 1).into());
        let secrets = OF_CHAINS.find(words[0]).map_or(Secrets::None, |it| it.secrets);
        let words = SlowCommand { at, took, packed, secrets, peer, client: String::new() }.words();
        words.into_iter().map(|word| String::from_utf8(word).unwrap()).collect()
    }

    #[test]
    fn long_commands_are_cut_and_passwords_are_hidden() {
        assert_eq!(shown("SET  v"), ["SET", "", "v"]);
        let long = "x".repeat(WORD_BYTES);
        assert_eq!(
            shown(&format!("{long} {long}yz")),
            [&*long, &format!("{long}... (2 more bytes)")]
        );
        assert_eq!(shown(&format!("DEL{}", " k".repeat(31)))[31], "k");
        assert_eq!(
            shown(&format!("DEL{}", " k".repeat(32)))[30..],
            ["k", "... (2 more arguments)"]
        );
        assert_eq!(shown("auth ann secret"), ["auth", "(redacted)", "(redacted)"]);
        assert!(!shown("HELLO 3 AUTH ann secret").contains(&"secret".to_string()));
    }
}
