//! `chainring check --mutants` and `--mutant`: protocols with a deliberate bug, which must fail.

use super::CheckArgs;
use super::lines::{Numbered, is_partial};
use super::screen::Screen;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::output::print_json;
use crate::cli::me;
use crate::lab::table::count;
use crate::lab::variant::{is_spelled, say_how_to_open, say_how_to_open_run};
use crate::lab::{story, waiting};
use chainring_proofs::checker::run::{Trace, grouped};
use chainring_proofs::claim::{self, Claim};
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::internal::catalogue::{self, ActorSystem, Model, Mutant, Steps};
use chainring_proofs::mutants::Catch;
use chainring_proofs::picture::AGAIN;
use chainring_proofs::runs::{AnyMutant, Variant};
use std::process::ExitCode;

/// Returns the mutants that these models catch; without models, all.
pub fn caught_by(models: Option<&[Model]>) -> Result<Vec<Mutant>, String> {
    let mutants = models.map_or_else(|| catalogue::mutants(&catalogue::all()), catalogue::mutants);
    if mutants.is_empty() {
        return Err("no mutant fails in these models: name no model to get all mutants".into());
    }
    Ok(mutants)
}

/// Returns a component's mutant, if one is spelled so.
pub fn of_component(typed: &str) -> Option<Mutant> {
    let mut models = catalogue::all();
    models.retain(|model| model.actors().is_none());
    catalogue::mutants(&models).into_iter().find(|mutant| is_spelled(mutant.name(), typed))
}

/// Lists mutants without running them.
pub fn list(mutants: &[Mutant], json: bool) {
    if json {
        let object = |mutant: &Mutant| {
            serde_json::json!({
                "mutant": mutant.name(),
                "model": mutant.model(),
                "property": mutant.property(),
                "rule": mutant.rule(),
            })
        };
        return print_json(&mutants.iter().map(object).collect::<Vec<_>>());
    }
    let columns = Columns::of(mutants);
    say!("{} rule that it breaks", columns.row(Columns::HEADS));
    for mutant in mutants {
        say!("{} {}", columns.row(Columns::cells(mutant)), mutant.rule());
    }
    say!("\n{}. To run one: {} check --mutant NAME", count(mutants.len(), "mutant"), me());
}

/// Runs each mutant in its model and prints a line for it. Succeeds only if all are caught.
pub fn check_all(mutants: &[Mutant], screen: Screen, json: bool) -> ExitCode {
    let columns = Columns::of(mutants);
    if !json {
        say!("{} {:>6} {:>11}", columns.row(Columns::HEADS), "length", "states");
    }
    let mut catches = Vec::new();
    for (index, mutant) in mutants.iter().enumerate() {
        let place = Numbered { number: index + 1, of: mutants.len() };
        let catch = mutant.hunt(Some(screen.watch(place, mutant.name(), None)));
        screen.clear();
        if !json {
            let Catch { mutant, model, property, length, states, .. } = catch;
            let property = if catch.caught { property } else { "NOT CAUGHT" };
            say!("{} {length:>6} {:>11}", columns.row([mutant, property, model]), grouped(states));
            catch.stuck.iter().for_each(|stuck| say!("  {stuck}"));
        }
        catches.push(catch);
    }
    if !json && let Some(Catch { mutant, .. }) = catches.first() {
        let caught = catches.iter().filter(|catch| catch.caught).count();
        say!("\n{caught} of {} caught", count(catches.len(), "mutant"));
        say!("To see a counterexample: {} check --mutant \"{mutant}\"", me());
    }
    finish(&catches, json)
}

/// Runs one mutant in these models, or else in its own, and prints the counterexamples. Succeeds
/// only if each of the models catches it.
pub fn check_one(
    mutant: &AnyMutant,
    entries: Option<&[ActorSystem]>,
    screen: Screen,
    &CheckArgs { json, verbose, .. }: &CheckArgs,
) -> ExitCode {
    let entries = entries.unwrap_or(std::slice::from_ref(mutant.system()));
    if !json {
        say!("{}", mutant.caption());
    }
    let mut catches = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let variant = entry.clone().variant(Some(mutant.clone()));
        let place = Numbered { number: index + 1, of: entries.len() };
        let catch = variant.hunt(Some(screen.watch(place, entry.name, None)));
        screen.clear();
        catch.iter().filter(|_| !json).for_each(|catch| print(&variant, catch, verbose));
        catches.extend(catch);
    }
    finish(&catches, json)
}

/// Runs a component's mutant, and prints its counterexample. Succeeds only if it is caught.
pub fn check_component(mutant: &Mutant, json: bool) -> ExitCode {
    let catch = waiting::during(mutant.model(), || mutant.hunt(None));
    if !json && let Some(trace) = say_verdict(&catch) {
        say_component_run(catch.model, Some(catch.mutant), trace);
    }
    finish(&[catch], json)
}

/// Prints a run of a component's model, and the commands that show it.
pub fn say_component_run(model: &str, mutant: Option<&str>, trace: &Trace) {
    (1..).zip(&trace.steps).for_each(|(number, step)| say!("  {number:>3}. {step}"));
    say_how_to_open_run(model, mutant, &trace.path);
}

/// Says whether a mutant is caught, and if so returns its counterexample.
fn say_verdict(catch: &Catch) -> Option<&Trace> {
    let Catch { model, property, report, .. } = catch;
    say!("\n{model}: {}", report.configuration);
    let trace = report.verdict(property).and_then(|verdict| verdict.trace.as_ref());
    if trace.is_none() || !catch.caught {
        let verdict = if is_partial(report) { "INCOMPLETE" } else { "NOT CAUGHT" };
        say!("{verdict}: no violation in {}", count(catch.states, "state"));
        catch.stuck.iter().for_each(|stuck| say!("  {stuck}"));
        return None;
    }
    let sentence = claim::sentence(property).map(|sentence| format!(" (“{sentence}”)"));
    say!("caught: `{property}` is violated{}", sentence.unwrap_or_default());
    trace
}

fn print(variant: &Variant, catch @ Catch { property, .. }: &Catch, verbose: bool) {
    let Some(trace) = say_verdict(catch) else { return };
    let path = story::say_counterexample(variant, &trace.path, property, verbose);
    if *property == Claim::CanFinish.name() {
        say!("  From here no run finishes.");
    } else if variant.system().steps == Steps::Fair && !path.contains(AGAIN) {
        say!("  From here nothing happens any more.");
    }
    say_how_to_open(variant, &path);
}

fn finish(catches: &[Catch], json: bool) -> ExitCode {
    if json {
        let object = |catch: &Catch| {
            let trace = catch.report.verdict(catch.property).and_then(|it| it.trace.as_ref());
            let mut object = serde_json::json!(catch);
            object["steps"] = serde_json::json!(trace.map(|trace| &trace.steps));
            object
        };
        print_json(&catches.iter().map(object).collect::<Vec<_>>());
    }
    let name = |catch: &Catch| format!("{} is caught in {}", catch.mutant, catch.report.name);
    let mut claims = Claims::declare(catches.iter().map(name));
    for catch in catches {
        let is_missed = !catch.caught && !is_partial(&catch.report);
        claims.record(&name(catch), Evidence::of(catch.caught, is_missed));
    }
    claims.exit_code(super::limits::INCOMPLETE)
}

/// The widths of the first columns of a table of mutants.
struct Columns([usize; 3]);

impl Columns {
    const HEADS: [&str; 3] = ["mutant", "violated property", "model"];

    fn cells(mutant: &Mutant) -> [&'static str; 3] {
        [mutant.name(), mutant.property(), mutant.model()]
    }

    fn of(mutants: &[Mutant]) -> Self {
        let rows = || mutants.iter().map(Self::cells).chain([Self::HEADS]);
        Columns([0, 1, 2].map(|column| rows().map(|row| row[column].len()).max().unwrap_or(0)))
    }

    fn row(&self, [mutant, property, model]: [&str; 3]) -> String {
        let [mutants, properties, models] = self.0;
        format!("{mutant:mutants$} {property:properties$} {model:models$}")
    }
}
