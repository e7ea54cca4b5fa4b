//! `chainring check connection`: the models of what happens between a socket and a batch.

use super::screen::Screen;
use super::{CheckArgs, lines, summarize};
use crate::cli::common::output::print_json;
use chainring_proofs::front::connection::{MUTANTS, Mutant, SYSTEMS, System};
use serde_json::json;
use std::process::ExitCode;

/// The names that mean all of these models.
const ALL: [&str; 3] = ["connection", "connection*", "connection-*"];

/// Returns whether the arguments name one of these models, or one of their mutants.
pub(super) fn is_named(args: &CheckArgs) -> bool {
    args.models.iter().any(|model| model.starts_with("connection"))
        || MUTANTS.iter().any(|mutant| args.mutant.as_deref() == Some(mutant.name))
}

/// Searches or lists the named models, or their mutants.
pub(super) fn check(args: &CheckArgs) -> Result<ExitCode, String> {
    let has_file = args.certificate.is_some() || args.script.is_some();
    let has_system = args.walk.walk.is_some() || args.simulate.simulate.is_some();
    let has_mode = args.bounds || args.deep || args.liveness || args.engine.is_some();
    let has_mode = has_mode || args.limits.are_given();
    if has_file || has_system || has_mode || !args.from.files.is_empty() {
        return Err("the `connection` models take only --list, --verbose, --json, --mutants and \
                    --mutant: leave out the other options"
            .into());
    }
    let names = |model: &String, system: &System| ALL.contains(&&**model) || model == system.name;
    if let Some(model) = args.models.iter().find(|it| !SYSTEMS.iter().any(|of| names(it, of))) {
        let all = SYSTEMS.map(|system| system.name).join(", ");
        return Err(format!(
            "`{model}` is none of {all}: check other models in a separate command"
        ));
    }
    let is_wanted =
        |system: &System| args.models.is_empty() || args.models.iter().any(|it| names(it, system));
    let is_ok = if args.mutants || args.mutant.is_some() {
        let is_named = |mutant: &Mutant| args.mutant.as_ref().is_none_or(|it| it == mutant.name);
        let mutants =
            Vec::from_iter(MUTANTS.iter().filter(|it| is_wanted(it.system) && is_named(it)));
        if mutants.is_empty() {
            return Err("these models have no such mutant: `chainring check connection --mutants \
                        --list` prints the names"
                .into());
        }
        check_mutants(args, &mutants)
    } else {
        check_systems(args, &Vec::from_iter(SYSTEMS.into_iter().filter(|it| is_wanted(it))))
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

fn check_mutants(args: &CheckArgs, mutants: &[&Mutant]) -> bool {
    let (mut objects, mut are_caught) = (Vec::new(), true);
    for mutant in mutants {
        let (name, model, property) = (mutant.name, mutant.system.name, mutant.property());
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
            say!("{name:39} {model:21} {verdict}`{property}`");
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
