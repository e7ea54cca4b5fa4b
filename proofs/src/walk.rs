//! Random walks through the protocols with all production features enabled. This module implements
//! `chainring check --walk`.
//!
//! A seed determines a system (nodes, clients, faults) and one run of it. The features of a node
//! are on, every disk sync can be delayed, and any process may crash any number of times. The
//! model's safety properties are checked during the run. A walk can find bugs but proves nothing.
//!
//! A seed of a ring has a second run, in which clients write in groups and nodes keep promises in
//! memory. The first has no groups, as a ring runs until all its nodes are upgraded.
//!
//! The system generated from a seed is a model like any other, named `walk-ring-SEED` or
//! `walk-chain-SEED`: see [`catalogue::find`](crate::catalogue::find).

#[cfg(test)]
mod agreement;
#[cfg(test)]
mod pairs;
#[cfg(test)]
mod release;

use crate::checker::reduce::Pruning;
use crate::checker::run::Trace;
use crate::checker::walk::{Run, Walked};
use crate::models::{Config, custom, drawn, lack};
use crate::runs::AnyMutant;
use crate::simulate::dice::SeededRng;
use crate::{chain, ring};
use chainring_model::internal::Rule;
use serde::Serialize;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The protocol of a random walk.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Protocol {
    /// Chain replication.
    Chain,
    /// The quorum ring.
    Ring,
}

/// A series of random walks, one per seed, that stops at the first failure.
#[derive(Clone, Debug)]
pub struct Walk {
    protocol: Protocol,
    seeds: Range<u64>,
    lacks: Option<Rule>,
    limit: Duration,
    threads: usize,
    /// The name and the configuration of the user's system, in place of one drawn from each seed.
    system: Option<(String, Config)>,
}

/// The result of a series of walks.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The seeds that were tried, with one walk per seed.
    pub seeds: Range<u64>,
    /// The number of runs in which all clients finished.
    pub finished: u64,
    /// The total number of steps.
    pub steps: u64,
    /// The elapsed time.
    pub seconds: f64,
    /// The failure with the lowest seed.
    pub failure: Option<Failure>,
}

/// A run that violates a property.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Failure {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// The name of the model generated from the seed, such as `walk-ring-7`.
    pub model: String,
    /// The violated property, or `no panic`.
    pub property: &'static str,
    /// The failing run, after shrinking. It has no steps if an actor has panicked.
    pub trace: Trace,
    /// Whether replaying the trace in the model checker also violates the property. If not, the
    /// walk and the model disagree, which is a bug in one of them.
    pub is_confirmed: bool,
    /// Whether this is the seed's run with groups. Its trace is then no path of the named model.
    pub has_groups: bool,
}

impl Protocol {
    /// Returns the protocol's name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Chain => "chain",
            Protocol::Ring => "ring",
        }
    }

    /// Finds a protocol by name.
    pub fn named(name: &str) -> Option<Self> {
        [Protocol::Chain, Protocol::Ring].into_iter().find(|protocol| protocol.name() == name)
    }

    /// Returns the seeds whose walks the tests run.
    #[doc(hidden)]
    pub fn fixed_seeds(self) -> Range<u64> {
        match self {
            Protocol::Chain => 0..2_000,
            Protocol::Ring => 0..5_000,
        }
    }

    /// Generates the configuration for a seed.
    pub(crate) fn config(self, seed: u64) -> Config {
        drawn(self.name(), seed).expect("both protocols have walks")
    }

    /// Runs the walk for a seed.
    pub(crate) fn run(self, seed: u64, lacks: Option<Rule>) -> Run {
        run(self.config(seed), false, seed, lacks)
    }
}

/// Runs one walk of a system. A system of the user's `is_bounded`.
fn run(config: Config, is_bounded: bool, seed: u64, lacks: Option<Rule>) -> Run {
    // Use a different random stream than the one that generated the configuration.
    let rng = SeededRng::new(!seed);
    match config {
        Config::Chain(config) => {
            let (config, bounds) = bounded(config, is_bounded, chain::walk::unbounded);
            let walked = chain::walk::walked(&config, lack::chain(lacks, &config, Pruning::Off));
            Walked { bounds, ..walked }.run(rng)
        }
        Config::Ring(config) => {
            let (config, bounds) = bounded(config, is_bounded, ring::walk::unbounded);
            let walked = ring::walk::walked(&config, lack::ring(lacks, &config, Pruning::Off));
            Walked { bounds, ..walked }.run(rng)
        }
        Config::Coordinators(_)
        | Config::Membership(_)
        | Config::Witnesses(_)
        | Config::Front(_) => unreachable!("only chains and rings are walked"),
    }
}

/// Takes the bounds out of a configuration that has them.
fn bounded<S, B>(config: S, is_bounded: bool, split: fn(S) -> (S, B)) -> (S, Option<B>) {
    if !is_bounded {
        return (config, None);
    }
    let (config, bounds) = split(config);
    (config, Some(bounds))
}

impl Walk {
    /// Prepares walks for these seeds, on two threads and without a time limit.
    pub fn new(protocol: Protocol, seeds: Range<u64>) -> Self {
        Walk { protocol, seeds, lacks: None, limit: Duration::MAX, threads: 2, system: None }
    }

    /// Sets the time after which no new run starts.
    pub fn within(self, limit: Duration) -> Self {
        Walk { limit, ..self }
    }

    /// Sets the number of threads.
    pub fn threads(self, threads: usize) -> Self {
        Walk { threads: threads.max(1), ..self }
    }

    /// Uses a mutant instead of the real protocol.
    pub fn of_mutant(self, mutant: &AnyMutant) -> Self {
        Walk { lacks: mutant.lack(), ..self }
    }

    /// Makes every run one of the system with this name, such as `chain,replicas=4`.
    ///
    /// # Errors
    /// When the name describes no system.
    #[doc(hidden)]
    pub fn of_system(self, name: &str) -> Result<Self, String> {
        Ok(Walk { system: Some((name.to_string(), custom::walked(name)?)), ..self })
    }

    /// Runs the walks, and calls `progress` about once a second.
    pub fn run(&self, progress: &(dyn Fn(&Report) + Sync)) -> Report {
        let start = Instant::now();
        let seeds = self.seeds.start..self.seeds.start;
        let report = Mutex::new(Report { seeds, ..Report::default() });
        // No thread panics while it holds the lock, unless `progress` does.
        let lock = || report.lock().unwrap_or_else(PoisonError::into_inner);
        let next_seed = || {
            let mut report = lock();
            let (seed, elapsed) = (report.seeds.end, start.elapsed());
            let before = std::mem::replace(&mut report.seconds, elapsed.as_secs_f64());
            if elapsed.as_secs() > before as u64 {
                progress(&report);
            }
            let is_late = elapsed >= self.limit && !report.seeds.is_empty();
            let goes_on = report.failure.is_none() && seed < self.seeds.end && !is_late;
            report.seeds.end += u64::from(goes_on);
            goes_on.then_some(seed)
        };
        let work = || {
            while let Some(seed) = next_seed() {
                let (run, failure) = self.attempt(seed);
                let mut report = lock();
                report.finished += u64::from(run.is_finished);
                report.steps += run.steps as u64;
                let failures = report.failure.take().into_iter().chain(failure);
                report.failure = failures.min_by_key(|failure| failure.seed);
            }
        };
        std::thread::scope(|scope| (0..self.threads).for_each(|_| drop(scope.spawn(work))));
        lock().clone()
    }

    /// Runs the walk for a seed. A panic counts as a failure.
    fn attempt(&self, seed: u64) -> (Run, Option<Failure>) {
        let model = match &self.system {
            Some((name, _)) => format!("walk-{name}"),
            None => format!("walk-{}-{seed}", self.protocol.name()),
        };
        let mut has_groups = false;
        let run = || match &self.system {
            Some((_, config)) => run(config.clone(), true, seed, self.lacks),
            None => {
                let first = self.protocol.run(seed, self.lacks);
                match self.protocol.config(seed) {
                    Config::Ring(config) if first.violation.is_none() && self.lacks.is_none() => {
                        has_groups = true;
                        let second = ring::groups::walked(&config, None).run(SeededRng::new(!seed));
                        Run {
                            steps: first.steps + second.steps,
                            violation: second.violation,
                            ..first
                        }
                    }
                    _ => first,
                }
            }
        };
        let mut run = catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| {
            let trace = Trace { steps: Vec::new(), path: "0".to_string() };
            Run { violation: Some(("no panic", trace, true)), ..Run::default() }
        });
        let failure = run.violation.take().map(|(property, trace, is_confirmed)| Failure {
            seed,
            model,
            property,
            trace,
            is_confirmed,
            has_groups,
        });
        (run, failure)
    }
}
