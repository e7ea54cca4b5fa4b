//! Searches models one after the other, and reports on each and on all.

use super::certificate::Certificates;
use super::lines::{self, Colours, Numbered};
use super::screen::Screen;
use super::{CheckArgs, Engine, limits, meaning, mutants, refinement};
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::output::print_json;
use crate::lab::table::count;
use crate::lab::{story, variant, waiting};
use chainring_proofs::checker::run::{Finding, Options, Report, grouped};
use chainring_proofs::internal::catalogue::{ActorSystem, Effort, Model, custom};
use chainring_proofs::record;
use std::process::ExitCode;

/// Says what a check is about to search.
pub fn introduction(models: &[Model]) -> String {
    let is_partial = models.iter().any(|model| model.effort() == Effort::Partial);
    let states = if is_partial { "some states" } else { "every state" };
    match models {
        [model] => format!("Searching {states} of {} ({}).", model.name(), model.about()),
        _ => format!(
            "Searching {states} of {}. Each is a small system that runs Chainring's own code, and \
             `--list -v` describes them.",
            count(models.len(), "model")
        ),
    }
}

/// Explores these models, one after the other.
pub fn check_models(
    args: &CheckArgs,
    models: &[Model],
    screen: Screen,
) -> Result<ExitCode, String> {
    let certificates = args.certificate.as_deref().map(|file| Certificates::create(file, models));
    let mut certificates = certificates.transpose()?;
    let names = Vec::from_iter(models.iter().map(Model::name));
    let width = names.iter().map(|name| name.len()).max().unwrap_or(0);
    let of = models.len();
    let mut reports = Vec::new();
    for (index, model) in models.iter().enumerate() {
        let name = model.name();
        if reports.last().is_some_and(|last| lines::is_partial(last) || screen.stops(0)) {
            break;
        }
        let place = Numbered { number: index + 1, of };
        let progress = Some(screen.watch(place, name, record::of(name)));
        let options = Options { progress, ..Options::default() };
        let entry = model.actors();
        let report = match (entry, args.engine) {
            (None, _) => {
                screen.clear();
                Ok(waiting::during(name, || model.run(&options)))
            }
            (Some(entry), Some(Engine::Stateright)) => entry.run_in_stateright(&options),
            (Some(_), Some(Engine::Chainring) | None) => Ok(model.run(&options)),
        };
        screen.clear();
        let report = report?;
        if !args.json {
            print(entry, &report, args.verbose, width, screen.colours);
        }
        if let Some((certificates, entry)) = certificates.as_mut().zip(entry)
            && report.stands()
        {
            screen.watch(place, name, None); // shows the name, while it takes its time
            certificates.add(entry, &report)?;
            screen.clear();
        }
        reports.push(report);
    }
    let failed = reports.iter().filter(|report| has_failed(report)).count();
    let is_whole = reports.len() == of && !reports.iter().any(lines::is_partial);
    let written = certificates.map(Certificates::finish).transpose()?;
    if args.json {
        print_json(&reports);
    } else {
        // Each component has properties of its own, which would need a column each.
        let systems = models.iter().filter_map(Model::actors).count();
        if let of_actors @ [_, _, ..] = &reports[..systems.min(reports.len())] {
            say!("\n{}", lines::matrix(of_actors));
        }
        if args.verbose {
            refinement::say_total();
        }
        if is_whole || failed > 0 {
            summarize(&reports, models, failed);
        } else {
            summarize_partial(&reports, of);
        }
        written.iter().for_each(|written| say!("{written}"));
    }
    let mut claims = Claims::declare(&names);
    for (name, report) in names.iter().zip(&reports) {
        let states = if lines::is_partial(report) { 0 } else { report.unique_states };
        claims.record(name, Evidence::of(states, has_failed(report)));
    }
    Ok(claims.exit_code(limits::INCOMPLETE))
}

fn has_failed(report: &Report) -> bool {
    !report.stands() && !lines::is_partial(report)
}

/// Says what a check that met a bound has shown, and what it has not.
fn summarize_partial(reports: &[Report], models: usize) {
    let states = count(reports.iter().map(|report| report.unique_states).sum(), "unique state");
    let whole = reports.iter().filter(|report| report.exhaustive).count();
    say!("INCOMPLETE: no violation so far, with {states} found.");
    if models > 1 {
        say!("{whole} of {models} models hold, exhaustively.");
    }
    let is_custom = reports.iter().any(|report| custom::is_custom(&report.name));
    let walk = if is_custom { ", or add --walk for random runs" } else { "" };
    say!("Nothing is known of the rest. Raise the bound or check less{walk}.");
}

/// Prints a model's result. A component has no `entry`.
fn print(
    entry: Option<&ActorSystem>,
    report: &Report,
    verbose: bool,
    width: usize,
    colours: Colours,
) {
    say!("{}", lines::line(report, width, colours));
    if !verbose && !has_failed(report) {
        return;
    }
    if verbose {
        say!("{}", report.to_string().trim_end());
        say!("\n{}", meaning::of_properties(report));
    } else {
        let mut failures = report.clone();
        // A violated property is printed below, with its run.
        failures.properties.retain(|it| it.finding == Finding::Never);
        say!("{}", failures.to_string().trim_end());
    }
    for verdict in report.properties.iter().filter(|verdict| !verdict.stands) {
        print_trace(entry, report, verdict.property, verbose);
    }
    say!();
}

fn summarize(reports: &[Report], models: &[Model], failed: usize) {
    if failed > 0 {
        let names = reports.iter().filter(|report| has_failed(report));
        let names: Vec<_> = names.map(|report| report.name.as_str()).collect();
        say!("{failed} of {} FAILED: {}", count(reports.len(), "model"), names.join(", "));
        return;
    }
    let states: usize = reports.iter().map(|report| report.unique_states).sum();
    let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
    let hold = match reports.len() {
        1 => "1 model holds".to_string(),
        several => format!("{several} models hold"),
    };
    say!("{hold}, exhaustively: {} unique states in {seconds:.1} s", grouped(states));
    say!("{}", meaning::summary(reports));
    meaning::exception(models).inspect(|exception| say!("{exception}"));
    // Estimate the chance of a fingerprint collision by the birthday bound, for each model.
    let pairs = reports.iter().map(|report| (report.unique_states as f64).powi(2) / 2.0);
    let missed = pairs.sum::<f64>() / 2_f64.powi(64);
    say!(
        "(States are compared by 64-bit hashes. The chance that a collision hid one is below 10^{}.)",
        missed.log10().ceil()
    );
}

/// The counterexample of a property, in the steps of actors.
fn print_trace(entry: Option<&ActorSystem>, report: &Report, property: &str, verbose: bool) {
    let Some(trace) = report.verdict(property).and_then(|verdict| verdict.trace.as_ref()) else {
        return;
    };
    say!("\n  `{property}` is violated after these steps:");
    let Some(entry) = entry else { return mutants::say_component_run(&report.name, None, trace) };
    let variant = entry.clone().variant(None);
    let path = story::say_counterexample(&variant, &trace.path, property, verbose);
    variant::say_how_to_open(&variant, &path);
}
