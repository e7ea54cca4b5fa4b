//! `chainring check` and `chainring verify-certificate`.

mod bounds;
mod certificate;
mod components;
mod endings;
mod from;
mod limits;
mod lines;
mod list;
mod meaning;
mod mutants;
mod refinement;
mod screen;
mod walk;

pub use certificate::{VerifyArgs, verify};

use crate::cli::common::output::print_json;
use crate::lab::draw;
use crate::lab::mutant::mechanism;
use crate::lab::script;
use crate::lab::simulate::{SimulateArgs, simulate};
use crate::lab::spec;
use crate::lab::system::SystemArgs;
use crate::lab::table::count;
use crate::lab::variant;
use certificate::Certificates;
use chainring_proofs::catalogue::{self, Effort, Entry, custom};
use chainring_proofs::checker::run::{Options, Report, grouped};
use chainring_proofs::components::System;
use chainring_proofs::record;
use chainring_proofs::runs::{AnyMutant, Variant};
use clap::{Args, ValueEnum};
use components::Selection;
use from::FromArgs;
use limits::LimitArgs;
use lines::{Colours, Numbered};
use screen::Screen;
use std::path::PathBuf;
use std::process::ExitCode;
use walk::WalkArgs;

/// What to check, and how to print it.
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Models by name or by prefix: `chain` means all whose names begin with `chain-`, and
    /// `chain-reads*` all that begin with `chain-reads`. A model that is explored only in part
    /// needs its full name. `spec` or `spec-NAME` searches the specifications of `chainring prove`.
    /// `components` means the state machines beside the protocols, such as `connection`.
    /// With flags such as --replicas, `chain` or `ring` is a system of your own.
    /// [default: all but the specifications and the ones that --deep adds]
    models: Vec<String>,
    /// List the models with their recorded states and seconds, and stop. With --mutants, list the
    /// mutants.
    #[arg(long, conflicts_with = "simulate")]
    list: bool,
    /// Print the largest sizes among the models of chains, rings and coordinators, and stop.
    #[arg(long, conflicts_with_all = ["list", "mutants", "simulate", "certificate", "json"])]
    #[arg(conflicts_with_all = ["files", "mutant", "verbose"])]
    bounds: bool,
    /// Print each model's configuration and every property.
    #[arg(short, long)]
    verbose: bool,
    /// Also run the models that take minutes each.
    #[arg(long, conflicts_with = "simulate")]
    deep: bool,
    /// Run every mutant instead, or those that the named models catch. A mutant is the protocol
    /// with one deliberate bug; the exit code is 0 if all are caught.
    #[arg(long)]
    mutants: bool,
    /// With --mutants: check only that each step follows its specification, and list the mutants
    /// whose rules no specification has. -v prints each failing step.
    #[arg(long, requires = "mutants", conflicts_with_all = ["list", "simulate", "files"])]
    #[arg(conflicts_with_all = ["mutant", "walk", "bounds", "certificate", "engine"])]
    refinement: bool,
    /// Check liveness, on the `ends-*` models: that operations, transfers, suspicions and view
    /// changes finish. A counterexample is a path to a cycle, which is confirmed by simulation.
    #[arg(long, conflicts_with = "simulate")]
    liveness: bool,
    /// Run this mutant, in the named models or else in its own, and print its counterexample; the
    /// exit code is 0 if it is caught. With --liveness, --walk, --simulate or --from, check the
    /// mutant in place of the real protocol. `--mutants --list` prints the names.
    #[arg(long, value_name = "MUTANT", conflicts_with = "mutants")]
    mutant: Option<String>,
    /// Write the counterexample of --mutant to this file, for `chainring reproduce`.
    #[arg(long, value_name = "FILE", requires = "mutant")]
    #[arg(conflicts_with_all = ["models", "list", "bounds", "verbose", "deep", "mutants"])]
    #[arg(conflicts_with_all = ["liveness", "certificate", "json", "simulate", "files"])]
    script: Option<PathBuf>,
    /// Write all states of each model that holds to this file, which `chainring verify-certificate`
    /// verifies without a search.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["list", "mutants", "liveness", "simulate"]
    )]
    certificate: Option<PathBuf>,
    /// Which checker searches the models. [default: chainring]
    #[arg(long, value_enum, conflicts_with_all = ["list", "bounds", "mutants", "mutant"])]
    #[arg(conflicts_with_all = ["liveness", "certificate", "simulate", "files"])]
    engine: Option<Engine>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    simulate: SimulateArgs,
    #[command(flatten)]
    from: FromArgs,
    #[command(flatten)]
    walk: WalkArgs,
    #[command(flatten)]
    limits: LimitArgs,
    #[command(flatten)]
    system: SystemArgs,
}

/// A checker. Both visit the same states.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Engine {
    /// Chainring's: depth first, with a few bytes a state.
    Chainring,
    /// stateright's own: breadth first. It does not check `can always finish`.
    Stateright,
}

/// Checks the models. Succeeds only if each was fully explored and all properties hold.
pub fn check(args: &CheckArgs) -> Result<ExitCode, String> {
    if args.walk.walk.is_some() {
        return walk::walk(args);
    }
    let custom = if args.from.files.is_empty() { args.system.entry(&args.models)? } else { None };
    if custom.is_some()
        && (args.liveness || args.mutants || args.deep || args.certificate.is_some())
    {
        return Err(
            "a custom system takes none of --liveness, --mutants, --deep and --certificate".into(),
        );
    }
    if let Some(name) = args.mutant.as_deref().filter(|name| components::has_mutant(name)) {
        let has_mode = args.simulate.simulate.is_some() || !args.from.files.is_empty();
        if has_mode || args.script.is_some() {
            return Err(format!(
                "`{name}` runs only in its own model: leave out the other options"
            ));
        }
        return mutants::check_component(name, &components::select(args)?.components, args.json);
    }
    let mutant = args.mutant.as_deref().map(variant::mutant).transpose()?;
    let lacks = || args.mutant.as_deref().map(mechanism).transpose();
    if args.simulate.simulate.is_some() {
        if let Some(model) = args.models.first() {
            return Err(format!("`{model}` is not simulated: --simulate names the system itself"));
        }
        return simulate(&args.simulate, lacks()?, args.mutants, args.json);
    }
    if !args.from.files.is_empty() {
        let screen = Screen::new(args.json);
        let watch = || screen.watch(Numbered { number: 1, of: 1 }, "the moment", None);
        let crashes = args.system.crashes.unwrap_or(0);
        return from::check(&args.from, crashes, lacks()?, watch, || screen.clear());
    }
    if let (Some(mutant), Some(file)) = (&args.mutant, &args.script) {
        return script::write(mechanism(mutant)?, file).map(|()| ExitCode::SUCCESS);
    }
    if mutant.is_some() && args.certificate.is_some() {
        return Err("--certificate is for the real protocol: leave out --mutant".to_string());
    }
    if args.models.iter().any(|model| spec::is_spec(model)) {
        let has_mode = args.bounds || args.deep || args.liveness || args.mutants;
        let has_mode = has_mode || args.limits.are_given();
        if has_mode || mutant.is_some() || args.certificate.is_some() || args.engine.is_some() {
            return Err("a specification takes only --list, --verbose and --json. For its \
                        mutants, run `chainring prove --mutants`"
                .to_string());
        }
        return spec::check(&args.models, args.list, args.verbose, args.json);
    }
    check_selection(args, custom, mutant.as_ref())
}

/// Lists or checks the named models or the custom one, or their mutants.
fn check_selection(
    args: &CheckArgs,
    custom: Option<Entry>,
    mutant: Option<&AnyMutant>,
) -> Result<ExitCode, String> {
    let effort = match (args.list || args.mutants, args.deep) {
        (true, _) => Effort::Partial,
        (false, true) => Effort::Deep,
        (false, false) => Effort::Default,
    };
    let Selection { components, others } = components::select(args)?;
    let entries = match (&custom, others) {
        (Some(entry), _) => vec![entry.clone()],
        (None, None) => Vec::new(),
        (None, Some(models)) if args.liveness => catalogue::select_endings(&models, effort)?,
        (None, Some(models)) => catalogue::select(&models, effort)?,
    };
    if args.bounds {
        say!(
            "{}\nNo single model has all the sizes of its row: see --list -v.",
            bounds::table(&entries)
        );
        return Ok(ExitCode::SUCCESS);
    }
    let named = (!args.models.is_empty() || args.liveness).then_some(&entries[..]);
    let screen = Screen::new(args.json).within(args.limits.start(custom.is_some()));
    if args.list {
        if args.mutants {
            mutants::list(&mutants::listed(named, &components)?, args.json);
        } else if args.json {
            list::json(&entries, &components);
        } else {
            list::text(&entries, &components, args.verbose);
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.refinement {
        return Ok(refinement::check(&mutants::of(named)?, args.verbose, args.json));
    }
    if args.mutants {
        return Ok(mutants::check_all(&mutants::listed(named, &components)?, screen, args.json));
    }
    if args.liveness {
        return Ok(endings::check(&entries, mutant, screen, args.verbose, args.json));
    }
    if let Some(mutant) = mutant {
        if let Some(System { name, .. }) = components.first().filter(|_| named.is_some()) {
            return Err(format!("`{name}` has no such mutant: `--mutants --list` prints its own"));
        }
        return Ok(mutants::check_one(mutant, named, screen, args.json));
    }
    if let Some(entry) = custom.filter(|_| !args.json) {
        say!("{}", list::wrapped(&(entry.configuration() + &list::features(&entry)), ""));
        custom::caveat(&entry).inspect(|caveat| say!("{}", list::wrapped(caveat, "")));
    }
    check_models(args, &entries, &components, screen)
}

/// Explores these models, one after the other.
fn check_models(
    args: &CheckArgs,
    entries: &[Entry],
    components: &[System],
    screen: Screen,
) -> Result<ExitCode, String> {
    let certificates = args.certificate.as_deref().map(|file| Certificates::create(file, entries));
    let mut certificates = certificates.transpose()?;
    let names = entries.iter().map(|it| it.name).chain(components.iter().map(|it| it.name));
    let (width, of) = (names.clone().map(str::len).max().unwrap_or(0), names.clone().count());
    let mut reports = Vec::new();
    for (index, name) in names.enumerate() {
        if reports.last().is_some_and(|last| lines::is_partial(last) || screen.stops(0)) {
            break;
        }
        let place = Numbered { number: index + 1, of };
        let progress = Some(screen.watch(place, name, record::of(name)));
        let options = Options { progress, ..Options::default() };
        let entry = entries.get(index);
        let report = match (entry, args.engine) {
            (None, _) => Ok(components[index - entries.len()].search()),
            (Some(entry), Some(Engine::Stateright)) => entry.run_in_stateright(&options),
            (Some(entry), Some(Engine::Chainring) | None) => Ok(entry.run(None, &options)),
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
        if let of_actors @ [_, _, ..] = &reports[..entries.len().min(reports.len())] {
            say!("\n{}", lines::matrix(of_actors));
        }
        refinement::say_total();
        if is_whole || failed > 0 {
            summarize(&reports, failed);
        } else {
            summarize_partial(&reports, of);
        }
        written.iter().for_each(|written| say!("{written}"));
    }
    Ok(match (failed, is_whole) {
        (0, true) => ExitCode::SUCCESS,
        (0, false) => ExitCode::from(limits::INCOMPLETE),
        _ => ExitCode::FAILURE,
    })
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
fn print(entry: Option<&Entry>, report: &Report, verbose: bool, width: usize, colours: Colours) {
    say!("{}", lines::line(report, width, colours));
    if !verbose && !has_failed(report) {
        return;
    }
    say!("{}", report.to_string().trim_end());
    if verbose {
        say!("\n{}", meaning::of_properties(report));
    }
    for verdict in report.properties.iter().filter(|verdict| !verdict.stands) {
        print_trace(entry, report, verdict.property);
    }
    say!();
}

fn summarize(reports: &[Report], failed: usize) {
    if failed > 0 {
        let names = reports.iter().filter(|report| has_failed(report));
        let names: Vec<_> = names.map(|report| report.name.as_str()).collect();
        say!("{failed} of {} FAILED: {}", count(reports.len(), "model"), names.join(", "));
        return;
    }
    let states: usize = reports.iter().map(|report| report.unique_states).sum();
    let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
    let models = match reports.len() {
        1 => "1 model holds".to_string(),
        several => format!("{several} models hold"),
    };
    say!("{models}, exhaustively: {} unique states in {seconds:.1} s", grouped(states));
    say!("{}", meaning::summary(reports));
    // Estimate the chance of a fingerprint collision by the birthday bound, for each model.
    let pairs = reports.iter().map(|report| (report.unique_states as f64).powi(2) / 2.0);
    let missed = pairs.sum::<f64>() / 2_f64.powi(64);
    say!(
        "(States are compared by 64-bit hashes. The chance that a collision hid one is below 10^{}.)",
        missed.log10().ceil()
    );
}

/// The counterexample of a property, in the steps of actors.
fn print_trace(entry: Option<&Entry>, report: &Report, property: &str) {
    let Some(trace) = report.verdict(property).and_then(|verdict| verdict.trace.as_ref()) else {
        return;
    };
    say!("\n  `{property}` is violated after these steps:");
    let Some(entry) = entry else { return mutants::say_component_run(&report.name, None, trace) };
    let variant = Variant::new(entry.clone(), None);
    match variant.picture(&trace.path, None) {
        Ok(picture) => draw::say_steps(&picture),
        Err(error) => say!("  {error}"),
    }
    variant::say_how_to_open(&variant, &trace.path);
}
