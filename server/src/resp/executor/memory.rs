//! The `maxmemory` limit: while a node exceeds it, the node refuses commands that add data.

use crate::mutex::lock;
use chainring_commands::Reply;
use chainring_runtime::internal::note_memory_limit;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The error for a command that would add data while `maxmemory` is exceeded.
pub(in crate::resp) const OVER_MEMORY: Reply = Reply::error(chainring_commands::OVER_MEMORY);

/// How long a measurement of the process's memory use is cached.
const FRESH: Duration = Duration::from_millis(20);

/// A node's `maxmemory` setting, which lasts until it restarts.
#[derive(Default)]
pub(in crate::resp) struct MemoryLimit {
    /// The limit, or 0 for none.
    bytes: AtomicU64,
    measured: Mutex<Option<(Instant, u64)>>,
}

impl MemoryLimit {
    /// Returns the limit in bytes, or 0 for none.
    pub fn get(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    pub fn set(&self, bytes: u64) {
        self.bytes.store(bytes, Relaxed);
        note_memory_limit(usize::try_from(bytes).ok().filter(|bytes| *bytes > 0));
    }

    /// Parses a limit such as `512mb`.
    ///
    /// # Errors
    /// When the text is not a size, or the system does not report memory use.
    pub fn parse(word: &[u8]) -> Result<u64, &'static str> {
        let bytes = bytes(word).ok_or("argument must be a memory value")?;
        used().map(|_| bytes).ok_or("this system does not report the memory of a process")
    }

    pub fn is_exceeded(&self) -> bool {
        let limit @ 1.. = self.get() else { return false };
        let mut measured = lock(&self.measured);
        measured.take_if(|(at, _)| at.elapsed() > FRESH);
        measured.get_or_insert_with(|| (Instant::now(), used().unwrap_or(0))).1 > limit
    }
}

/// Returns `used_memory`: the resident memory of the process, without mapped files.
fn used() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(line.strip_suffix("kB")?.trim().parse::<u64>().ok()? * 1024)
}

/// Parses a size in Redis's units.
fn bytes(word: &[u8]) -> Option<u64> {
    let text = str::from_utf8(word).ok()?.to_ascii_lowercase();
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let unit = match unit {
        "" | "b" => 1,
        "k" => 1000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_the_units_of_redis() {
        let sizes = ["0", "2k", "2KB", "1gb", "mb", "-1", "1.5g", "99999999999999gb"];
        let expected = [Some(0), Some(2000), Some(2048), Some(1 << 30), None, None, None, None];
        assert_eq!(sizes.map(|size| bytes(size.as_bytes())), expected);
    }
}
