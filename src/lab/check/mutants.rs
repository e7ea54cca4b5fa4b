//! `chainring check --mutants` and `--mutant`: protocols with a deliberate bug, which must fail.

use super::lines::Numbered;
use super::screen::Screen;
use crate::cli::common::output::print_json;
use crate::cli::me;
use crate::lab::draw;
use crate::lab::table::count;
use crate::lab::variant::say_how_to_open;
use chainring_proofs::catalogue::{Entry, Steps};
use chainring_proofs::checker::run::grouped;
use chainring_proofs::claim::{self, Claim};
use chainring_proofs::mutants::Catch;
use chainring_proofs::picture::AGAIN;
use chainring_proofs::runs::{AnyMutant, Variant};
use std::process::ExitCode;

/// The mutants that these models catch; without models, all.
pub fn of(entries: Option<&[Entry]>) -> Result<Vec<AnyMutant>, String> {
    let mut all = AnyMutant::all();
    if let Some(entries) = entries {
        all.retain(|mutant| entries.iter().any(|entry| entry.name == mutant.entry().name));
    }
    if all.is_empty() {
        return Err("no mutant fails in these models: name no model to get all mutants".into());
    }
    Ok(all)
}

/// Lists mutants without running them.
pub fn list(mutants: &[AnyMutant], json: bool) {
    if json {
        let object = |mutant: &AnyMutant| {
            serde_json::json!({
                "mutant": mutant.name(),
                "model": mutant.entry().name,
                "property": mutant.violates(),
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
pub fn check_all(mutants: &[AnyMutant], screen: Screen, json: bool) -> ExitCode {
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
    entries: Option<&[Entry]>,
    screen: Screen,
    json: bool,
) -> ExitCode {
    let entries = entries.unwrap_or(std::slice::from_ref(mutant.entry()));
    if !json {
        say!("{}", mutant.caption());
    }
    let mut catches = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let variant = Variant::new(entry.clone(), Some(mutant.clone()));
        let place = Numbered { number: index + 1, of: entries.len() };
        let catch = variant.hunt(Some(screen.watch(place, entry.name, None)));
        screen.clear();
        catch.iter().filter(|_| !json).for_each(|catch| print(&variant, catch));
        catches.extend(catch);
    }
    finish(&catches, json)
}

fn print(variant: &Variant, catch: &Catch) {
    let Catch { model, property, report, .. } = catch;
    say!("\n{model}: {}", report.configuration);
    let trace = report.verdict(property).and_then(|verdict| verdict.trace.as_ref());
    let Some(trace) = trace.filter(|_| catch.caught) else {
        say!("NOT CAUGHT: no violation in {}", count(catch.states, "state"));
        return catch.stuck.iter().for_each(|stuck| say!("  {stuck}"));
    };
    let sentence = claim::sentence(property).map(|sentence| format!(" (“{sentence}”)"));
    say!("caught: `{property}` is violated{}", sentence.unwrap_or_default());
    let path = variant.shortened(&trace.path, property);
    match variant.picture(&path, None) {
        Ok(picture) => draw::say_steps(&picture),
        Err(error) => say!("  {error}"),
    }
    if *property == Claim::CanFinish.name() {
        say!("       and from here no run finishes");
    } else if variant.entry().steps == Steps::Fair && !path.contains(AGAIN) {
        say!("       and nothing happens any more");
    }
    say_how_to_open(variant, &path);
}

fn finish(catches: &[Catch], json: bool) -> ExitCode {
    if json {
        print_json(&catches);
    }
    if catches.iter().all(|catch| catch.caught) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The widths of the first columns of a table of mutants.
struct Columns([usize; 3]);

impl Columns {
    const HEADS: [&str; 3] = ["mutant", "violated property", "model"];

    fn cells(mutant: &AnyMutant) -> [&'static str; 3] {
        [mutant.name(), mutant.violates(), mutant.entry().name]
    }

    fn of(mutants: &[AnyMutant]) -> Self {
        let rows = || mutants.iter().map(Self::cells).chain([Self::HEADS]);
        Columns([0, 1, 2].map(|column| rows().map(|row| row[column].len()).max().unwrap_or(0)))
    }

    fn row(&self, [mutant, property, model]: [&str; 3]) -> String {
        let [mutants, properties, models] = self.0;
        format!("{mutant:mutants$} {property:properties$} {model:models$}")
    }
}
