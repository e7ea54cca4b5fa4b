//! Compares the load generator with redis-benchmark, on one Redis without persistence. This shows
//! whether the generator limits a benchmark's figures.

use super::load::{End, Load};
use super::machine::{Machine, Watch};
use super::measure::{Spread, Usage};
use super::systems::System;
use super::turns::progress;
use crate::lab::table::Table;
use chainring_proofs::checker::run::grouped;
use serde::Serialize;
use std::fmt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The client counts to measure.
const CLIENTS: [usize; 3] = [1, 50, 256];

/// The results of both generators under the same loads.
#[derive(Debug, Serialize)]
pub struct Comparison {
    machine: Machine,
    server: String,
    rounds: u32,
    cases: Vec<Case>,
}

/// One load.
#[derive(Debug, Serialize)]
struct Case {
    operation: &'static str,
    clients: usize,
    pairs: Vec<Pair>,
}

/// One round: the generator, and redis-benchmark right after it.
#[derive(Clone, Copy, Debug, Serialize)]
struct Pair {
    ours: Driven,
    theirs: Driven,
}

/// One generator's result in one round.
#[derive(Clone, Copy, Debug, Serialize)]
struct Driven {
    /// Operations a second.
    per_second: f64,
    /// The generator's CPU time per operation, in microseconds.
    cpu_us: f64,
}

impl Comparison {
    /// Runs both generators for `rounds` rounds.
    pub fn run(watch: Watch, load: &Load, rounds: u32, dir: &Path) -> Result<Self, String> {
        let mut system = System::redis_alone(&dir.join("redis"))?;
        system.fill(load.keys, load.value)?;
        let mut cases = Vec::new();
        for (operation, reads) in [("set", 0), ("get", 100)] {
            for clients in CLIENTS {
                let mut pairs = Vec::new();
                for round in 0..rounds {
                    progress(format_args!("{operation}, {clients} clients, round {}", round + 1));
                    let load = Load { clients, reads, seed: round.into(), ..*load };
                    let round = system.measure(&load)?;
                    let ours = Driven { per_second: round.per_second, cpu_us: round.client_cpu_us };
                    pairs.push(Pair {
                        ours,
                        theirs: redis_benchmark(&system, operation, &load, ours)?,
                    });
                }
                cases.push(Case { operation, clients, pairs });
            }
        }
        progress(format_args!(""));
        let server = system.what.clone();
        drop(system);
        Ok(Comparison { machine: watch.end(), server, rounds, cases })
    }
}

/// Runs redis-benchmark for about as long as this generator ran.
fn redis_benchmark(
    system: &System,
    operation: &str,
    load: &Load,
    ours: Driven,
) -> Result<Driven, String> {
    let End::After(time) = load.end else { return Err("a round takes a time".to_string()) };
    let operations = (ours.per_second * time.as_secs_f64()).max(1000.0) as u64;
    let mut command = Command::new("redis-benchmark");
    command.args(["-p", &system.doors()[0].port().to_string(), "-t", operation, "--csv"]);
    command.args(["-c", &load.clients.to_string(), "-n", &operations.to_string()]);
    command.args(["-d", &load.value.to_string(), "-r", &load.keys.to_string()]);
    command.args(["-P", &load.pipeline.to_string()]);
    let before = Usage::of_ended_children();
    let out = command.output().map_err(|error| {
        format!(
            "cannot run redis-benchmark: {error}. On Debian and Ubuntu: apt-get install redis-tools"
        )
    })?;
    let cpu: Duration = Usage::of_ended_children().saturating_sub(before);
    let text = String::from_utf8_lossy(&out.stdout);
    // "SET","123456.78",…
    let speed = text.lines().last().and_then(|line| line.split('"').nth(3)?.parse().ok());
    Ok(Driven {
        per_second: speed
            .ok_or_else(|| format!("redis-benchmark reported no throughput: {text}"))?,
        cpu_us: cpu.as_secs_f64() * 1e6 / operations as f64,
    })
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Comparison { machine, server, rounds, cases } = self;
        writeln!(f, "{machine}.\n\n{server}; medians of {rounds} rounds, both in turn.\n")?;
        let median = |case: &Case, of: &dyn Fn(&Pair) -> f64| Spread::of(case.pairs.iter().map(of));
        let row = |case: &Case| {
            let speed = |of: &dyn Fn(&Pair) -> f64| grouped(median(case, of).median as usize);
            let ratio = median(case, &|pair| pair.ours.per_second / pair.theirs.per_second);
            let Spread { min, median: middle, max } = ratio;
            vec![
                case.operation.to_string(),
                case.clients.to_string(),
                speed(&|pair| pair.ours.per_second),
                speed(&|pair| pair.theirs.per_second),
                format!("{middle:.2} ({min:.2} to {max:.2})"),
                format!("{:.1}", median(case, &|pair| pair.ours.cpu_us).median),
                format!("{:.1}", median(case, &|pair| pair.theirs.cpu_us).median),
            ]
        };
        let heads = [
            "operation",
            "clients",
            "operations/s",
            "redis-benchmark",
            "times redis-benchmark",
            "client CPU µs",
            "redis-benchmark's",
        ];
        let heads = heads.map(str::to_string).to_vec();
        write!(f, "{}", Table { heads, rows: cases.iter().map(row).collect() })
    }
}
