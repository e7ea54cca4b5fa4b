//! `bench --preset read-policies`: throughput under each read policy, for chains of several lengths
//! and a growing share of writes.

use super::chart::Chart;
use super::load::{End, Load};
use super::machine::{Machine, Watch};
use super::measure::{Round, Spread};
use super::systems::{System, Wiring};
use super::turns::{Entrant, in_turn, progress};
use crate::lab::page::Page;
use crate::lab::table::Table;
use chainring::config::Protocol;
use chainring_proofs::checker::run::grouped;
use serde::Serialize;
use std::fmt;
use std::path::Path;
use std::time::Duration;

/// The lengths of the chains.
const CHAINS: [u32; 3] = [2, 5, 10];

/// How many clients there are, and how many operations each has.
const CLIENTS: usize = 25;
const OPERATIONS: u64 = 500;

/// The percentages of writes to measure.
const UPDATES: std::ops::RangeInclusive<u8> = 0..=50;
const STEP: usize = 5;

/// Each kind of read: its name in the report, and its `read-policy`.
const READS: [(&str, &str); 3] = [("strong", "tail"), ("apportioned", "any"), ("weak", "eventual")];

/// The results of the experiment.
#[derive(Debug, Serialize)]
pub struct Experiment {
    machine: Machine,
    keys: u64,
    value: usize,
    rounds: u32,
    chains: Vec<Chain>,
}

/// The results for one chain length.
#[derive(Debug, Serialize)]
struct Chain {
    nodes: u32,
    points: Vec<Point>,
}

/// The results for one share of writes.
#[derive(Debug, Serialize)]
struct Point {
    updates: u8,
    strong: Vec<Round>,
    apportioned: Vec<Round>,
    weak: Vec<Round>,
}

impl Experiment {
    /// Runs the experiment, with `rounds` rounds for each point and the stores in `dir`.
    pub fn run(
        watch: Watch,
        (keys, value): (u64, usize),
        rounds: u32,
        dir: &Path,
    ) -> Result<Self, String> {
        let mut chains = Vec::new();
        for nodes in CHAINS {
            progress(format_args!("a chain of {nodes}: writing {} keys", grouped(keys as usize)));
            let dir = dir.join(nodes.to_string());
            let mut system = System::ours(Protocol::Chain, nodes, Wiring::default(), &dir)?;
            system.fill(keys, value)?;
            let entrants = READS.map(|(name, policy)| Entrant {
                name,
                system: &system,
                read_policy: Some(policy),
            });
            let mut points = Vec::new();
            for updates in UPDATES.step_by(STEP) {
                let load = Load {
                    clients: CLIENTS,
                    pipeline: 1,
                    keys,
                    value,
                    reads: 100 - updates,
                    command: None,
                    read_policy: None,
                    rate: None,
                    warm_up: Duration::ZERO,
                    end: End::Each(OPERATIONS),
                    seed: 0,
                };
                let [strong, apportioned, weak] = in_turn(&entrants, &load, rounds)?
                    .try_into()
                    .map_err(|_| "a policy was not measured")?;
                points.push(Point { updates, strong, apportioned, weak });
            }
            chains.push(Chain { nodes, points });
        }
        Ok(Experiment { machine: watch.end(), keys, value, rounds, chains })
    }

    /// Describes the settings that all points share.
    fn setting(&self) -> String {
        format!(
            "{CLIENTS} clients with {OPERATIONS} operations each on {} keys with values of {} bytes; operations a \
             second, medians of {} rounds. Reads are strong (the tail answers), apportioned (the nearest member, or \
             the tail while the key is being written), or weak (the nearest member, from what it has committed).",
            grouped(self.keys as usize),
            self.value,
            self.rounds
        )
    }

    /// The experiment as a page of HTML, with a chart for each chain.
    pub fn page(&self) -> Result<String, String> {
        let mut page = Page::new("Read policies under a growing share of updates");
        page.paragraph(&format!("{}.", self.machine));
        page.paragraph(&self.setting());
        for chain in &self.chains {
            page.heading(&format!("T = {}", chain.nodes));
            page.chart(&chain.chart().draw()?);
            page.table(&chain.table());
        }
        Ok(page.finish())
    }
}

impl fmt::Display for Experiment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}.\n\n{}", self.machine, self.setting())?;
        for chain in &self.chains {
            write!(f, "\n**A chain of {}**\n\n{}", chain.nodes, chain.table())?;
        }
        Ok(())
    }
}

impl Point {
    /// Operations a second, in the order of [`READS`].
    fn speeds(&self) -> [Spread; 3] {
        let speeds = |rounds: &Vec<Round>| Spread::of(rounds.iter().map(|round| round.per_second));
        [&self.strong, &self.apportioned, &self.weak].map(speeds)
    }
}

impl Chain {
    fn chart(&self) -> Chart {
        let line = |(at, (name, _)): (usize, &(&str, &str))| {
            let points = self.points.iter().map(|point| Some(point.speeds()[at]));
            (name.to_string(), points.collect())
        };
        Chart {
            across: "updates, in percent",
            up: "operations a second",
            cases: self.points.iter().map(|point| point.updates.to_string()).collect(),
            lines: READS.iter().enumerate().map(line).collect(),
        }
    }

    fn table(&self) -> Table {
        let row = |point: &Point| {
            let speeds = point.speeds().map(|speed| grouped(speed.median.round() as usize));
            std::iter::once(point.updates.to_string()).chain(speeds).collect()
        };
        let names = READS.iter().map(|(name, _)| name.to_string());
        Table {
            heads: std::iter::once("updates %".to_string()).chain(names).collect(),
            rows: self.points.iter().map(row).collect(),
        }
    }
}
