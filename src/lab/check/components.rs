//! `chainring check connection` and the other models of a node's components.

use super::screen::Screen;
use super::{CheckArgs, lines, summarize};
use crate::cli::common::output::print_json;
use chainring_proofs::components::{self, Mutant, System};
use serde_json::json;
use std::process::ExitCode;

/// The name that means all of these models.
const ALL: &str = "components";

/// Returns whether the arguments name one of these models, or one of their mutants.
pub(super) fn is_named(args: &CheckArgs) -> bool {
    components::all().iter().any(|system| {
        args.models.iter().any(|model| model == ALL || model.starts_with(system.family()))
            || system.mutants.iter().any(|mutant| args.mutant.as_deref() == Some(mutant.name))
    })
}

fn names(model: &str, system: &System) -> bool {
    [ALL, system.family(), system.name].contains(&model)
        || model.strip_suffix('*').is_some_and(|prefix| system.name.starts_with(prefix))
}

/// Searches or lists the named models, or their mutants.
pub(super) fn check(args: &CheckArgs) -> Result<ExitCode, String> {
    let has_file = args.certificate.is_some() || args.script.is_some();
    let has_system = args.walk.walk.is_some() || args.simulate.simulate.is_some();
    let has_mode = args.bounds || args.deep || args.liveness || args.engine.is_some();
    let has_mode = has_mode || args.limits.are_given();
    if has_file || has_system || has_mode || !args.from.files.is_empty() {
        return Err("the models of components take only --list, --verbose, --json, --mutants and \
                    --mutant: leave out the other options"
            .into());
    }
    let all = components::all();
    if let Some(model) = args.models.iter().find(|it| !all.iter().any(|of| names(it, of))) {
        let all = Vec::from_iter(all.iter().map(|system| system.name)).join(", ");
        return Err(format!(
            "`{model}` is none of {all}: check other models in a separate command"
        ));
    }
    let is_wanted =
        |system: &System| args.models.is_empty() || args.models.iter().any(|it| names(it, system));
    let systems = Vec::from_iter(all.iter().filter(|it| is_wanted(it)));
    let is_ok = if args.mutants || args.mutant.is_some() {
        let is_named = |mutant: &Mutant| args.mutant.as_ref().is_none_or(|it| it == mutant.name);
        let mutants = systems.iter().flat_map(|of| of.mutants.iter().map(|it| (of.name, it)));
        let mutants = Vec::from_iter(mutants.filter(|(_, it)| is_named(it)));
        if mutants.is_empty() {
            return Err("these models have no such mutant: `chainring check components --mutants \
                        --list` prints the names"
                .into());
        }
        check_mutants(args, &mutants)
    } else {
        check_systems(args, &systems)
    };
    Ok(if is_ok { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn check_systems(args: &CheckArgs, systems: &[&System]) -> bool {
    let width = systems.iter().map(|system| system.name.len()).max().unwrap_or(0);
    if args.list {
        let object = |it: &&System| json!({ "name": it.name, "configuration": it.configuration });
        if args.json {
            print_json(&systems.iter().map(object).collect::<Vec<_>>());
        } else {
            systems.iter().for_each(|it| say!("{:width$}  {}", it.name, it.configuration));
        }
        return true;
    }
    let reports: Vec<_> = systems.iter().map(|system| system.search()).collect();
    let failed = reports.iter().filter(|report| !report.stands()).count();
    if args.json {
        print_json(&reports);
        return failed == 0;
    }
    for report in &reports {
        say!("{}", lines::line(report, width, Screen::new(false).colours));
        if args.verbose || !report.stands() {
            say!("{report}");
        }
        let violated = report.properties.iter().filter(|verdict| !verdict.stands);
        violated.flat_map(|verdict| &verdict.trace).for_each(|trace| print_steps(&trace.steps));
    }
    summarize(&reports, failed);
    failed == 0
}

fn check_mutants(args: &CheckArgs, mutants: &[(&str, &Mutant)]) -> bool {
    let (mut objects, mut are_caught) = (Vec::new(), true);
    let width = mutants.iter().map(|(_, mutant)| mutant.name.len()).max().unwrap_or(0);
    for (model, mutant @ Mutant { name, property, .. }) in mutants {
        let mut object = json!({ "mutant": name, "model": model, "property": property });
        let (mut verdict, mut steps) = ("", None);
        if !args.list {
            steps = mutant.counterexample();
            are_caught &= steps.is_some();
            verdict = if steps.is_some() { "caught by " } else { "NOT CAUGHT by " };
            (object["caught"], object["steps"]) = (json!(steps.is_some()), json!(steps));
        }
        objects.push(object);
        if !args.json {
            say!("{name:width$}  {model:21} {verdict}`{property}`");
            print_steps(&steps.filter(|_| args.verbose || !args.mutants).unwrap_or_default());
        }
    }
    if args.json {
        print_json(&objects);
    }
    are_caught
}

fn print_steps(steps: &[String]) {
    (1..).zip(steps).for_each(|(number, step)| say!("{number:5}. {step}"));
}
