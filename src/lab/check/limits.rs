//! Bounds on the time and the memory of a check.

use crate::cli::common::arguments::seconds;
use bytesize::ByteSize;
use clap::Args;
use std::time::{Duration, Instant};

/// The exit code of a check that met a bound before it found a violation.
pub const INCOMPLETE: u8 = 2;

/// The default of `--max-time` for a custom system.
const CUSTOM_SECONDS: u32 = 600;

/// The default of `--max-memory` for a custom system.
const CUSTOM_MEMORY: ByteSize = ByteSize::gib(2);

/// Bytes per state that the table of visited states allocates when it grows.
const GROWTH_BYTES: u64 = 24;

/// The bounds, as flags.
#[derive(Args, Debug)]
pub struct LimitArgs {
    /// Stop after this time, such as `90` or `5min`. If no violation was found by then, the exit
    /// code is 2, or 0 for --walk. [default: 10min for your own system, otherwise none]
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    max_time: Option<u32>,
    /// Stop likewise when the search is about to need this much memory, such as `500MiB`.
    /// [default: 2GiB for your own system, otherwise none]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_memory: Option<ByteSize>,
}

/// The bounds of a running check. They hold for all its models together.
#[derive(Clone, Copy)]
pub struct Limits {
    start: Instant,
    seconds: Option<u32>,
    memory: Option<ByteSize>,
}

impl LimitArgs {
    /// Returns whether either flag is given.
    pub fn are_given(&self) -> bool {
        self.max_time.is_some() || self.max_memory.is_some()
    }

    /// Returns `--max-time`, if it is given.
    pub fn time(&self) -> Option<Duration> {
        self.max_time.map(|seconds| Duration::from_secs(seconds.into()))
    }

    /// Starts the clock.
    pub fn start(&self, is_custom: bool) -> Limits {
        Limits {
            start: Instant::now(),
            seconds: self.max_time.or(is_custom.then_some(CUSTOM_SECONDS)),
            memory: self.max_memory.or(is_custom.then_some(CUSTOM_MEMORY)),
        }
    }
}

impl Limits {
    /// Names the bound that a search with so many states has met, if any.
    pub fn met(&self, states: usize) -> Option<String> {
        let growth = states as u64 * GROWTH_BYTES;
        let time = self.seconds.filter(|it| self.start.elapsed().as_secs() >= u64::from(*it));
        let memory = self.memory.filter(|it| resident().unwrap_or(growth) + growth >= it.as_u64());
        let time = time.map(|seconds| format!("--max-time ({seconds} s)"));
        time.or(memory.map(|size| format!("--max-memory ({size})")))
    }
}

fn size(text: &str) -> Result<ByteSize, &'static str> {
    let text = text.replace(char::is_whitespace, " ");
    let size = text.parse().ok().filter(|size| *size >= ByteSize::mb(1));
    size.ok_or("write a size of at least 1MB with its unit, such as 500MiB or 8GiB")
}

/// Returns the bytes of memory that this process occupies. Only Linux tells.
fn resident() -> Option<u64> {
    let sizes = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = sizes.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}
