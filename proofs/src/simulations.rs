//! The named simulations that `chainring check --simulate` runs, and their reports.

use crate::checker::run::grouped;
use crate::claim::Claim;
use crate::models::controls;
use crate::picture::{Ending, Picture};
use crate::simulate::dice::SeededRng;
use crate::simulate::engine::{Engine, Run};
use crate::simulate::scene::{Counters, Subject};
use crate::simulate::weather;
use crate::{chain, ring};
use chainring_commands::internal::cold;
use chainring_model::{Mechanism, Without};
use serde::Serialize;
use std::fmt::{self, Display, Formatter};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A protocol that can be simulated.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Simulation {
    /// A chain.
    Chain,
    /// A ring.
    Ring,
}

/// The settings of a simulation.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of worker threads.
    pub threads: usize,
    /// Stop at the first seed that fails.
    pub until_failure: bool,
    /// A progress callback, called about once a second.
    pub progress: Option<fn(&Progress)>,
}

/// The counters of a running simulation.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The number of seeds completed.
    pub done: u64,
    /// The total number of seeds.
    pub seeds: u64,
    /// The number of seeds that failed so far.
    pub failed: u64,
    /// The time since the start.
    pub elapsed: Duration,
}

/// The result of simulating a range of seeds.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The simulated protocol's name.
    pub subject: &'static str,
    /// The mutant's name, or `None` for the real protocol.
    pub mutant: Option<&'static str>,
    /// How many seeds were tried.
    pub seeds: u64,
    /// The number of handler invocations, summed over all seeds.
    pub steps: u64,
    /// Event counts, summed over all seeds.
    pub figures: Counters,
    /// The seeds that failed, in order.
    pub failures: Vec<Failure>,
    /// The elapsed real time.
    pub seconds: f64,
}

/// A seed that failed.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The violated property.
    pub property: String,
    /// The number of steps up to the violation.
    pub steps: u64,
    /// The virtual time of the violation.
    pub milliseconds: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options { threads: 2, until_failure: false, progress: None }
    }
}

impl Simulation {
    /// All simulations.
    pub const ALL: [Simulation; 2] = [Simulation::Chain, Simulation::Ring];

    /// Returns the simulation's name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Simulation::Chain => "chain",
            Simulation::Ring => "ring",
        }
    }

    /// Finds a simulation by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// Returns the mechanisms whose mutants this simulation could catch, because it runs the actors
    /// that implement those mechanisms.
    pub fn mechanisms(self) -> Vec<Mechanism> {
        let of_model = |lacks: Mechanism| controls::of(lacks.into()).map_or("", |it| it.model);
        let is_here = |lacks: &Mechanism| match of_model(*lacks) {
            model if ["members", "front", "ends"].iter().any(|it| model.starts_with(it)) => false,
            "coordinators" => true,
            model => model.starts_with("ring") == (self == Simulation::Ring),
        };
        Mechanism::ALL.iter().copied().filter(is_here).collect()
    }

    /// Simulates each of `seeds`. `lacks` is the mechanism to disable, if any.
    pub fn run(self, seeds: Range<u64>, lacks: Option<Mechanism>, options: &Options) -> Report {
        simulate(self, seeds, lacks, options)
    }

    /// Simulates one seed with tracing on.
    pub fn tell(self, seed: u64, lacks: Option<Mechanism>) -> Run {
        self.once(seed, lacks, true)
    }

    /// Simulates one seed, and draws the last `rows` rows of its diagram.
    pub fn picture(self, seed: u64, lacks: Option<Mechanism>, rows: usize) -> Picture {
        let Run { fell, events, names, .. } = self.tell(seed, lacks);
        let without = lacks.map(|lacks| format!(", {}", lacks.mutant())).unwrap_or_default();
        let ending = fell.map(|(property, _)| Ending::of(property));
        let title = format!("{}, seed {seed}{without}", self.name());
        let picture = Picture::of_simulation(&names, events);
        let about = match picture.rows.len().checked_sub(rows) {
            None | Some(0) => "State changes and the messages that caused them.".to_string(),
            Some(gone) => format!(
                "State changes and the messages that caused them. {gone} earlier rows are omitted."
            ),
        };
        Picture { title, about: vec![about], ending, ..picture.last(rows) }
    }

    fn once(self, seed: u64, lacks: Option<Mechanism>, is_traced: bool) -> Run {
        let mechanisms = Without(lacks);
        let mut rng = SeededRng::new(seed);
        match self {
            Simulation::Chain => {
                walk(&chain::simulate::Simulated::draw(mechanisms, &mut rng), rng, is_traced)
            }
            Simulation::Ring => {
                walk(&ring::simulate::Simulated::draw(mechanisms, &mut rng), rng, is_traced)
            }
        }
    }
}

fn simulate(
    simulation: Simulation,
    seeds: Range<u64>,
    lacks: Option<Mechanism>,
    options: &Options,
) -> Report {
    let start = Instant::now();
    let all = seeds.end.saturating_sub(seeds.start);
    let (next, is_over) = (AtomicU64::new(seeds.start), AtomicBool::new(false));
    let (subject, mutant) = (simulation.name(), lacks.map(Mechanism::mutant));
    let (figures, failures) = (Counters::default(), Vec::new());
    let report =
        Mutex::new(Report { subject, mutant, seeds: 0, steps: 0, figures, failures, seconds: 0.0 });
    // Poisoning is harmless: a thread can panic only between updates of the report.
    let report_of = || report.lock().unwrap_or_else(PoisonError::into_inner);
    std::thread::scope(|scope| {
        let work = || {
            while !is_over.load(Ordering::Relaxed) {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= seeds.end {
                    return;
                }
                let (run, failure) = attempt(simulation, seed, lacks);
                let mut report = report_of();
                report.seeds += 1;
                report.steps += run.steps;
                report.figures.merge(&run.figures);
                report.failures.extend(failure);
                if options.until_failure && !report.failures.is_empty() {
                    is_over.store(true, Ordering::Relaxed);
                }
            }
        };
        let workers: Vec<_> = (0..options.threads.max(1)).map(|_| scope.spawn(work)).collect();
        let mut told = Instant::now();
        while workers.iter().any(|worker| !worker.is_finished()) {
            std::thread::sleep(Duration::from_millis(5));
            if let Some(progress) = options.progress
                && told.elapsed() >= Duration::from_secs(1)
            {
                told = Instant::now();
                let report = report_of();
                let (done, failed) = (report.seeds, report.failures.len() as u64);
                drop(report);
                progress(&Progress { done, seeds: all, failed, elapsed: start.elapsed() });
            }
        }
    });
    let mut report = report.into_inner().unwrap_or_else(PoisonError::into_inner);
    cold::sort_by_key(&mut report.failures, |failure| failure.seed);
    report.seconds = start.elapsed().as_secs_f64();
    report
}

/// Simulates one seed, and returns its failure, if any. A panic counts as a failure.
fn attempt(simulation: Simulation, seed: u64, lacks: Option<Mechanism>) -> (Run, Option<Failure>) {
    let run = catch_unwind(AssertUnwindSafe(|| simulation.once(seed, lacks, false)));
    let run = run.unwrap_or_else(|_| Run {
        fell: Some((Claim::NoPanic.name(), 0)),
        steps: 0,
        figures: Counters::default(),
        trace: Vec::new(),
        events: Vec::new(),
        names: Vec::new(),
    });
    let failure = run.fell.map(|(property, at)| Failure {
        seed,
        property: property.to_string(),
        steps: run.steps,
        milliseconds: at / weather::MS,
    });
    (run, failure)
}

fn walk<S: Subject>(subject: &S, rng: SeededRng, is_traced: bool) -> Run {
    let mut run = Engine::new(subject, rng, is_traced).run();
    for what in subject.shown() {
        run.figures.add(what, 0);
    }
    run
}

impl Report {
    /// Returns whether no seed failed.
    pub fn stands(&self) -> bool {
        self.failures.is_empty()
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Report { subject, seeds, steps, seconds, .. } = self;
        let mutant = self.mutant.map_or(String::new(), |mutant| format!(" ({mutant})"));
        let s = if *seeds == 1 { "" } else { "s" };
        writeln!(f, "{subject}{mutant}: {seeds} seed{s} in {seconds:.1} s")?;
        writeln!(f, "  {:24} {:>12}", "steps", grouped(*steps))?;
        for (what, times) in self.figures.iter() {
            writeln!(f, "  {what:24} {:>12}", grouped(times))?;
        }
        for Failure { seed, property, steps, milliseconds } in &self.failures {
            writeln!(
                f,
                "  FAIL  seed {seed}: `{property}` after {steps} steps, {milliseconds} ms"
            )?;
        }
        Ok(())
    }
}
