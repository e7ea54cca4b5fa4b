//! BullMQ itself as the load, at the head of a chain and at the primary of Redis or Valkey.

use super::machine::{Machine, Watch};
use super::measure::Spread;
use super::systems::{Other, System, Wiring};
use super::turns::progress;
use crate::lab::table::Table;
use chainring::config::Protocol;
use chainring_proofs::checker::run::grouped;
use serde::Serialize;
use std::fmt;
use std::path::Path;
use std::process::Command;

/// What the script measures, in the order of its output.
const PHASES: [&str; 2] = ["added", "processed"];

/// The rounds of all stores.
#[derive(Debug, Serialize)]
pub struct Queues {
    machine: Machine,
    jobs: u64,
    /// The chain comes first.
    stores: Vec<Store>,
}

#[derive(Debug, Serialize)]
struct Store {
    name: String,
    what: String,
    /// For each round, the jobs a second of each of the [`PHASES`].
    rounds: Vec<[f64; 2]>,
}

impl Queues {
    /// Takes `jobs` through each store in turn, after one round to warm up.
    pub fn run(watch: Watch, jobs: u64, rounds: u32, dir: &Path) -> Result<Self, String> {
        node("require.resolve('bullmq')", &[]).map_err(|_| {
            "this preset needs Node.js, and BullMQ in the working directory: run `npm install \
             bullmq ioredis`"
        })?;
        let mut systems =
            vec![System::ours(Protocol::Chain, 3, Wiring::default(), &dir.join("chain"))?];
        for peer in Other::resolve(&[Other::Peers]) {
            systems.push(System::other(peer, Wiring::default(), &dir.join(format!("{peer:?}")))?);
        }
        let mut stores = Vec::new();
        for system in &mut systems {
            system.fill(1, 1)?;
            system.stop_waiting();
            measure(system, jobs)?;
            let (name, what) = (system.name.clone(), system.what.clone());
            stores.push(Store { name, what, rounds: Vec::new() });
        }
        for round in 1..=rounds {
            for (system, store) in systems.iter().zip(&mut stores) {
                progress(format_args!("round {round} of {rounds}: {}", system.name));
                store.rounds.push(measure(system, jobs)?);
            }
        }
        progress(format_args!(""));
        drop(systems);
        Ok(Queues { machine: watch.end(), jobs, stores })
    }
}

fn measure(system: &System, jobs: u64) -> Result<[f64; 2], String> {
    let arguments = [system.doors()[0].port().to_string(), jobs.to_string()];
    node(include_str!("bullmq.js"), &arguments)
        .and_then(|output| serde_json::from_slice(&output).map_err(|why| why.to_string()))
        .map_err(|why| format!("BullMQ failed on {}: {why}", system.name))
}

/// Runs JavaScript, and returns its output.
fn node(script: &str, arguments: &[String]) -> Result<Vec<u8>, String> {
    let run = Command::new("node").args(["--eval", script]).args(arguments).output();
    let run = run.map_err(|why| why.to_string())?;
    if run.status.success() {
        return Ok(run.stdout);
    }
    Err(format!("{} ({})", String::from_utf8_lossy(&run.stderr).trim(), run.status))
}

impl fmt::Display for Queues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Queues { machine, jobs, stores } = self;
        writeln!(f, "{machine}\n")?;
        stores.iter().try_for_each(|store| writeln!(f, "- {}: {}.", store.name, store.what))?;
        let chain = &stores[0].rounds;
        writeln!(
            f,
            "\nBullMQ adds {} jobs in bulks of 100. Then one worker runs 50 at a time, and keeps \
             the last 1,000. Medians of {} rounds; ratios compare adjacent rounds.\n",
            grouped(*jobs as usize),
            chain.len()
        )?;
        let mut rows = Vec::new();
        for (phase, name) in PHASES.into_iter().enumerate() {
            for (number, store) in stores.iter().enumerate() {
                let rates = store.rounds.iter().map(|round| round[phase]);
                let rate = grouped(Spread::of(rates.clone()).median as usize);
                let Spread { min, median, max } =
                    Spread::of(chain.iter().zip(rates).map(|(ours, its)| ours[phase] / its));
                let ratio = (number > 0).then(|| format!("{median:.2} ({min:.2} to {max:.2})"));
                rows.push(vec![name.into(), store.name.clone(), rate, ratio.unwrap_or_default()]);
            }
        }
        let heads = ["jobs", "store", "jobs/s", "chain ÷ store"].map(str::to_string).to_vec();
        write!(f, "{}", Table { heads, rows })
    }
}
