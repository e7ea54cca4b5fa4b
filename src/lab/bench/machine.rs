//! Describes the machine that a benchmark ran on.

use super::measure::Usage;
use serde::Serialize;
use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A machine, and what else it did during the benchmark.
#[derive(Debug, Serialize)]
pub struct Machine {
    /// The processor's model name.
    pub processor: String,
    /// How many cores there are for everything, the load generator too.
    pub cores: usize,
    /// Its memory, in GiB.
    pub memory_gib: f64,
    /// The version of Linux.
    pub kernel: String,
    /// How long 4 KiB take to be written and synced where the stores are: the median, in
    /// milliseconds.
    pub sync_ms: f64,
    /// How many cores other work took during the benchmark, on average; `None` if the system does
    /// not say. The system's threads and interrupts count, also where the benchmark causes them. So
    /// does time that the host of a virtual machine has withheld.
    pub other_work: Option<f64>,
    /// When the benchmark began, in seconds since 1970.
    pub unix_time: u64,
}

/// Measures other work on the machine during a benchmark.
pub struct Watch {
    machine: Machine,
    since: Instant,
    /// The CPU time of other processes at the start.
    others: Option<Duration>,
}

/// How often a write is synced to learn how long that takes.
const SYNCS: usize = 101;

/// Other work, in cores, from which the figures count as invalid.
const BUSY: f64 = 0.25;

impl Watch {
    /// Records the machine's properties, and measures the sync time in `dir`.
    pub fn begin(dir: &Path) -> Result<Self, String> {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let field = |text: &str, name: &str| -> Option<String> {
            let line = text.lines().find(|line| line.starts_with(name))?;
            Some(line.split_once(':')?.1.trim().to_string())
        };
        let memory = field(&read("/proc/meminfo"), "MemTotal").unwrap_or_default();
        let kib: f64 = memory.trim_end_matches(" kB").parse().unwrap_or(0.0);
        let sync =
            sync(dir).map_err(|error| format!("cannot write in {}: {error}", dir.display()))?;
        let machine = Machine {
            processor: field(&read("/proc/cpuinfo"), "model name").unwrap_or_default(),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_gib: kib / f64::from(1 << 20),
            kernel: read("/proc/sys/kernel/osrelease").trim().to_string(),
            sync_ms: sync.as_secs_f64() * 1e3,
            other_work: None,
            unix_time: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .map_or(0, |time| time.as_secs()),
        };
        Ok(Watch { machine, since: Instant::now(), others: Usage::of_others() })
    }

    /// The machine, when the benchmark is over. Its stores have to have ended: a store that runs
    /// counts as other work.
    pub fn end(self) -> Machine {
        let others = Usage::of_others().zip(self.others);
        let others = others.map(|(after, before)| after.saturating_sub(before));
        let other_work = others.map(|time| time.div_duration_f64(self.since.elapsed()));
        Machine { other_work, ..self.machine }
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Machine { processor, cores, memory_gib, kernel, sync_ms, other_work, .. } = self;
        write!(
            f,
            "{processor}, {cores} cores, {memory_gib:.0} GiB, Linux {kernel}; 4 KiB are written \
             and synced in {sync_ms:.2} ms. "
        )?;
        match other_work {
            None => write!(f, "The system does not report other load"),
            Some(cores) if *cores < BUSY => write!(f, "Other work took {cores:.2} cores"),
            Some(cores) => {
                write!(f, "Other work took {cores:.2} cores, so these figures are unreliable")
            }
        }
    }
}

/// Measures how long a small write in `dir` takes to sync.
fn sync(dir: &Path) -> std::io::Result<Duration> {
    let path = dir.join("sync");
    let mut file = File::create(&path)?;
    let mut times = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        let start = Instant::now();
        file.write_all(&[1; 4096])?;
        file.sync_data()?;
        times.push(start.elapsed());
    }
    times.sort();
    fs::remove_file(path)?;
    Ok(times[SYNCS / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_no_results_where_other_work_took_a_quarter_of_a_core() {
        let dir = tempfile::tempdir().unwrap();
        let mut machine = Watch::begin(dir.path()).unwrap().end();
        machine.other_work = Some(0.24);
        assert!(machine.to_string().ends_with("Other work took 0.24 cores"), "{machine}");
        machine.other_work = Some(0.25);
        assert!(machine.to_string().ends_with("0.25 cores, so these figures are unreliable"));
        machine.other_work = None;
        assert!(machine.to_string().ends_with("does not report other load"));
    }
}
