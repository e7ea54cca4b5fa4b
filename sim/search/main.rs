//! Searches for faults of Chainring: each seed gives a plan, which `torture --plan` runs in the
//! simulator. See `sim/plans.md`.

mod coverage;
mod draw;
mod options;
mod run;
mod shrink;

use coverage::Coverage;
use options::{Options, USAGE};
use run::{Outcome, Runner};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

/// A run that has failed.
struct Failure {
    seed: u64,
    plan: PathBuf,
    finding: String,
}

/// What the runs have shown so far.
#[derive(Default)]
struct Results {
    runs: u64,
    /// The runs that neither found a fault nor gathered evidence for each claim.
    inconclusive: u64,
    simulated: Duration,
    processor: Duration,
    /// The failures by their kind.
    failures: BTreeMap<String, Vec<Failure>>,
    coverage: Coverage,
}

fn main() -> ExitCode {
    let passed = match Options::parse(std::env::args().skip(1)) {
        Ok(Some(options)) => perform(&options),
        Ok(None) => {
            println!("{USAGE}");
            Ok(true)
        }
        Err(why) => Err(format!("{why}\n\n{USAGE}")),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("search: {why}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether each run has passed.
fn perform(options: &Options) -> Result<bool, String> {
    if options.only_prints {
        options.seeds.clone().for_each(|seed| print!("{}", draw::plan(seed, &options.kinds)));
        return Ok(true);
    }
    let runner = Runner::new(options)?;
    let results = search(options, &runner)?;
    report(options, &results);
    for (number, (kind, failures)) in (1..).zip(&results.failures).filter(|_| options.shrinks) {
        let Failure { seed, plan, .. } = &failures[0];
        let (text, seed) = shrink::shrink(&runner, &read(plan)?, *seed, kind)?;
        let file = options.results.join(format!("shrunken-{number}.plan"));
        write(&file, &text)?;
        println!("\n{kind}\n\n{text}\n  {}", options.again(&file, seed));
    }
    Ok(results.failures.is_empty() && results.inconclusive == 0 && results.runs > 0)
}

/// Runs the seeds on several threads, until they or the time are used up.
fn search(options: &Options, runner: &Runner) -> Result<Results, String> {
    let start = Instant::now();
    let seeds = Mutex::new(options.seeds.clone());
    let results = Mutex::new(Results::default());
    let next = || seeds.lock().ok()?.next().filter(|_| start.elapsed() < options.time);
    let work = || {
        while let Some(seed) = next() {
            let plan = match &options.plan {
                Some(file) => read(file)?,
                None => draw::plan(seed, &options.kinds),
            };
            let outcome = runner.run(&plan, seed, options.keep.as_deref())?;
            let mut results = results.lock().map_err(|_| "another thread has panicked")?;
            results.add(options, seed, &plan, &outcome)?;
        }
        Ok::<(), String>(())
    };
    thread::scope(|scope| {
        let threads = Vec::from_iter((0..options.jobs).map(|_| scope.spawn(work)));
        threads.into_iter().try_for_each(|it| it.join().map_err(|_| "a thread has panicked")?)
    })?;
    results.into_inner().map_err(|_| "a thread has panicked".into())
}

impl Results {
    /// Counts a run and prints it. The plan and the output of one that did not pass are saved.
    fn add(
        &mut self,
        options: &Options,
        seed: u64,
        plan: &str,
        run: &Outcome,
    ) -> Result<(), String> {
        self.runs += 1;
        self.simulated += run.simulated;
        self.processor += run.processor;
        self.coverage.add(&run.output);
        if options.is_one_run() {
            print!("{}", run.output);
        }
        let verdict = match &run.findings[..] {
            [] if run.has_passed => "right",
            [] => "too little evidence",
            [first, ..] => first,
        };
        println!("seed {seed}, hash {}: {verdict:.200}", run.hash);
        if run.has_passed {
            return Ok(());
        }
        self.inconclusive += u64::from(run.findings.is_empty());
        let file = options.results.join(format!("{seed}.plan"));
        write(&file.with_extension("log"), &run.output)?;
        let file = match &options.plan {
            Some(given) => given.clone(),
            None => write(&file, plan).map(|()| file)?,
        };
        let kinds = BTreeMap::from_iter(run.findings.iter().map(|it| (run::kind_of(it), it)));
        for (kind, finding) in kinds {
            let failure = Failure { seed, plan: file.clone(), finding: finding.clone() };
            self.failures.entry(kind).or_default().push(failure);
        }
        Ok(())
    }
}

fn report(options: &Options, results: &Results) {
    let Results { runs, inconclusive, simulated, processor, failures, coverage } = results;
    println!(
        "\nruns: {runs}, of which {inconclusive} had too little evidence; {simulated:.0?} of \
         simulated time in {processor:.0?} of CPU time"
    );
    if options.plan.is_none() && !options.is_one_run() {
        coverage.print_missing(&options.kinds);
    }
    for failures in failures.values() {
        let Failure { seed, plan, finding } = &failures[0];
        let seeds = Vec::from_iter(failures.iter().take(10).map(|it| it.seed));
        println!(
            "\n{finding}\n  in {} of the runs, first with the seeds {seeds:?}",
            failures.len()
        );
        println!("  {}", options.again(plan, *seed));
    }
}

fn read(file: &Path) -> Result<String, String> {
    fs::read_to_string(file).map_err(|why| format!("cannot read {}: {why}", file.display()))
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    fs::write(file, text).map_err(|why| format!("cannot write {}: {why}", file.display()))
}
