//! The throughput, latency and resource use of a round.

use super::load::Taken;
use crate::lab::process::memory;
use chainring::local::network::Traffic;
use hdrhistogram::Histogram;
use serde::Serialize;
use std::fs;
use std::time::Duration;

/// The result of one round on one store.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Round {
    /// Operations a second.
    pub per_second: f64,
    /// How long reads took, if there were any.
    pub reads: Option<Latency>,
    /// How long writes took.
    pub writes: Option<Latency>,
    /// CPU time of all nodes per operation, in microseconds.
    pub nodes_cpu_us: f64,
    /// CPU time of the load generator per operation, in microseconds.
    pub client_cpu_us: f64,
    /// Anonymous memory of all nodes at the end, in MiB.
    pub memory_mib: f64,
    /// How many writes were answered, those of the warm-up included.
    #[serde(skip)]
    pub written: u64,
    /// What the nodes sent each other, with `--network`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wire: Option<Wire>,
}

/// What the nodes sent each other in a round.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Wire {
    /// The bytes that the network was given, and those that it dropped.
    #[serde(flatten)]
    pub traffic: Traffic,
    /// The bytes of the written keys and values, once for each copy but the first.
    pub useful_bytes: u64,
}

/// How long operations took, in milliseconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Latency {
    /// The median.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The longest.
    pub max: f64,
}

impl Round {
    /// Computes a round's result from its samples, and the nodes' resource use before and after.
    pub fn new(taken: &Taken, before: Usage, after: Usage) -> Result<Self, String> {
        let operations = (taken.reads.len() + taken.writes.len()) as f64;
        if operations == 0.0 {
            return Err(
                "no operation was answered in a whole round; choose a larger --seconds".to_string()
            );
        }
        let each = |cpu: Duration| cpu.as_secs_f64() * 1e6 / operations;
        Ok(Round {
            per_second: operations / taken.time.as_secs_f64(),
            reads: Latency::of(&taken.reads),
            writes: Latency::of(&taken.writes),
            nodes_cpu_us: each(after.cpu.saturating_sub(before.cpu)),
            client_cpu_us: each(taken.cpu),
            memory_mib: after.memory as f64 / f64::from(1 << 20),
            written: taken.written,
            wire: None,
        })
    }

    /// The p99 of its reads or of its writes, whichever is higher.
    pub fn p99(&self) -> f64 {
        let latencies = [self.reads, self.writes].into_iter().flatten();
        latencies.map(|latency| latency.p99).fold(0.0, f64::max)
    }
}

impl Latency {
    fn of(latencies: &Histogram<u64>) -> Option<Self> {
        let at = |quantile| latencies.value_at_quantile(quantile) as f64 / 1e6;
        (!latencies.is_empty()).then(|| Latency {
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: at(1.0),
        })
    }
}

/// The minimum, median and maximum of several numbers.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Spread {
    /// The least.
    pub min: f64,
    /// The one in the middle; of an even number, the mean of the two.
    pub median: f64,
    /// The largest.
    pub max: f64,
}

impl Spread {
    /// Summarizes `numbers`, which must not be empty.
    pub fn of(numbers: impl Iterator<Item = f64>) -> Self {
        let mut all: Vec<_> = numbers.collect();
        all.sort_by(f64::total_cmp);
        let (low, high) = (all[(all.len() - 1) / 2], all[all.len() / 2]);
        Spread { min: all[0], median: (low + high) / 2.0, max: all[all.len() - 1] }
    }
}

/// The resource use of some processes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// CPU time of all threads.
    pub cpu: Duration,
    /// Anonymous memory, in bytes.
    pub memory: u64,
}

impl Usage {
    /// Returns the CPU time of this process's reaped children.
    pub fn of_ended_children() -> Duration {
        in_time(ticks(std::process::id(), CHILDREN).unwrap_or(0))
    }

    /// Returns the machine's CPU time since boot, without that of this process and its reaped
    /// children. `None` if the system does not report it.
    pub fn of_others() -> Option<Duration> {
        let all = busy_ticks(&fs::read_to_string("/proc/stat").ok()?);
        let ours = ticks(std::process::id(), OWN)? + ticks(std::process::id(), CHILDREN)?;
        (all > 0).then(|| in_time(all.saturating_sub(ours)))
    }

    /// Sums the resource use of these processes, and skips those that have exited.
    pub fn of(processes: &[u32]) -> Self {
        let own = processes.iter().filter_map(|process| ticks(*process, OWN));
        Usage {
            cpu: in_time(own.sum()),
            memory: processes.iter().filter_map(|process| memory(*process)).sum(),
        }
    }
}

/// Positions in `/proc/PID/stat` of a process's own CPU times, and of its children's.
const OWN: usize = 11;
const CHILDREN: usize = 13;

/// Returns a process's CPU time, in clock ticks.
fn ticks(process: u32, place: usize) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // Skip the program's name, which may contain spaces and parentheses.
    let (_, fields) = text.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(place);
    let (user, system): (u64, u64) = (times.next()?.parse().ok()?, times.next()?.parse().ok()?);
    Some(user + system)
}

/// Sums the busy ticks in the text of `/proc/stat`.
fn busy_ticks(text: &str) -> u64 {
    // User, nice, system, interrupts of both kinds, and what was stolen; not idle, nor waiting.
    const BUSY: [usize; 6] = [1, 2, 3, 6, 7, 8];
    let all: Vec<_> = text.lines().next().unwrap_or_default().split_whitespace().collect();
    BUSY.iter().filter_map(|place| all.get(*place)?.parse::<u64>().ok()).sum()
}

/// Converts clock ticks to a duration.
fn in_time(ticks: u64) -> Duration {
    Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
}

/// How many bytes a process has had written to a disk, if the system says.
pub fn disk_bytes(process: u32) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{process}/io")).ok()?;
    text.lines().find_map(|line| line.strip_prefix("write_bytes:"))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_number_is_between_the_two_in_the_middle() {
        let spread = |numbers: &[f64]| Spread::of(numbers.iter().copied());
        assert_eq!(spread(&[4.0, 1.0, 2.0]), Spread { min: 1.0, median: 2.0, max: 4.0 });
        assert_eq!(spread(&[4.0, 1.0, 2.0, 3.0]), Spread { min: 1.0, median: 2.5, max: 4.0 });
    }

    #[test]
    fn a_core_that_is_idle_or_waits_for_the_disk_is_free() {
        assert_eq!(busy_ticks("cpu  1 2 4 1000 2000 8 16 32 1 0\ncpu0 1 2 4 5 6 7 8 9 0 0\n"), 63);
        assert_eq!(busy_ticks(""), 0);
    }

    #[test]
    fn a_process_that_computes_uses_more_and_one_that_is_not_there_nothing() {
        let me = [std::process::id()];
        let before = Usage::of(&me);
        assert!(before.memory > 0);
        while Usage::of(&me).cpu == before.cpu {}
        assert_eq!(Usage::of(&[u32::MAX]).memory, 0);
    }
}
