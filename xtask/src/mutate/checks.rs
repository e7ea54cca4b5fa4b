//! What each mutation has to get past: models, schedules, simulations and unit tests.

use chainring_proofs::checker::run::Options;
use chainring_proofs::internal::catalogue::{self, Effort};
use chainring_proofs::{mutants, record, simulations};
use serde::{Deserialize, Serialize};
use simulations::Simulation;

/// What the names of the checks begin with that are unit tests of the protocols. The words behind
/// it choose some of them.
pub const TESTS: &str = "unit tests";

/// The unit tests of these modules take long. Each is a check of its own, so that a mutation meets
/// them only if it could make a difference there.
const SLOW_TESTS: [&str; 5] = ["ring::", "audit::", "window::", "overlay::", "kv::"];

/// How many seeds are one check.
const SEEDS: u64 = 10;

/// Something that a mutation can be noticed by.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Check {
    /// A model's name, or in words.
    pub name: String,
    /// How many states there are, of a model; 0 of everything else.
    pub states: usize,
}

impl Check {
    /// Whether it consists of unit tests.
    pub fn is_of_tests(&self) -> bool {
        self.name.starts_with(TESTS)
    }
}

/// What came of a check.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Seen {
    /// The property that fell, if any.
    pub fell: Option<String>,
    /// How many states there were, or steps.
    pub states: usize,
    /// How many steps led to them.
    pub steps: usize,
}

/// All checks: models of at most so many states on record, schedules, so many seeds of each system
/// at least, and unit tests.
pub fn all(states: usize, seeds: u64) -> Vec<Check> {
    let models = catalogue::all().into_iter().filter(|model| model.effort() == Effort::Default);
    let models =
        models.filter_map(|it| Some((record::of(it.name())?.unique_states, it.name().to_string())));
    let mut models: Vec<_> = models.filter(|(size, _)| *size <= states).collect();
    models.sort();
    let schedules = mutants::all().into_iter().filter(|mutant| mutant.schedule.is_some());
    let schedules = schedules.map(|mutant| format!("schedule of {}", mutant.lacks.mutant()));
    let from = |first| Simulation::ALL.map(|it| format!("seeds of {} from {first}", it.name()));
    let seeds = (0..seeds).step_by(SEEDS as usize).flat_map(from);
    let rest = SLOW_TESTS.map(|module| format!("--skip {module}")).join(" ");
    let tests = SLOW_TESTS.into_iter().chain([&*rest]).map(|some| format!("{TESTS} {some}"));
    let others = schedules.chain(seeds).chain(tests).map(|name| (0, name));
    models.into_iter().chain(others).map(|(states, name)| Check { name, states }).collect()
}

/// Does one of them, but for unit tests, in this process, and prints what came of it as JSON.
pub fn print_one(name: &str) {
    println!("{}", serde_json::to_string(&one(name)).expect("words and numbers"));
}

fn one(name: &str) -> Seen {
    if let Some(seeds) = name.strip_prefix("seeds of ") {
        let (name, first) = seeds.split_once(" from ").expect("a system and its first seed");
        let first: u64 = first.parse().expect("a seed");
        let simulation = Simulation::named(name).expect("a simulation");
        let options = simulations::Options { threads: 1, until_failure: true, progress: None };
        let report = simulation.run(first..first + SEEDS, None, &options);
        let fell = report.failures.first().map(|failure| failure.property.clone());
        return Seen { fell, states: 0, steps: report.steps as usize };
    }
    if let Some(name) = name.strip_prefix("schedule of ") {
        let mutant = mutants::all().into_iter().find(|mutant| mutant.lacks.mutant() == name);
        let mutant = mutant.expect("a mutant");
        let schedule = mutant.schedule.expect("its schedule");
        let driven = mutant.entry.follow(None, schedule, Some(mutant.falls.name()));
        let fell = driven.fell.map(|verdict| verdict.property.to_string());
        return Seen { fell, states: 0, steps: driven.trace.steps.len() };
    }
    let model = catalogue::all().into_iter().find(|it| it.name() == name).expect("a model");
    let report = model.run(&Options { threads: 1, ..Options::default() });
    let fallen = report.properties.iter().find(|verdict| !verdict.stands);
    // A search that stops at a failure has not reached everything.
    let fallen = report.properties.iter().find(|it| !it.stands && it.trace.is_some()).or(fallen);
    if std::env::var_os("TRACE").is_some() {
        let trace = fallen.and_then(|verdict| verdict.trace.as_ref());
        trace.iter().flat_map(|trace| &trace.steps).for_each(|step| eprintln!("{step}"));
    }
    let fell = fallen.map(|verdict| verdict.property.to_string());
    Seen { fell, states: report.unique_states, steps: report.states }
}
