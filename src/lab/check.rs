//! `chainring check` and `chainring verify-certificate`.

mod bounds;
mod certificate;
mod endings;
mod from;
mod lines;

pub use certificate::{VerifyArgs, verify};

use crate::cli::common::output::print_json;
use crate::lab::draw;
use crate::lab::mutant::mechanism;
use crate::lab::script;
use crate::lab::simulate::{SimulateArgs, simulate};
use certificate::Certificates;
use chainring_model::Mechanism;
use chainring_proofs::catalogue::{self, Effort, Entry};
use chainring_proofs::checker::run::{Options, Report, Watcher, grouped};
use chainring_proofs::mutants::{self, Catch};
use chainring_proofs::record::{self, Record};
use chainring_proofs::rules;
use clap::Args;
use from::FromArgs;
use lines::{Colours, Numbered};
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// What to check, and how to print it.
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Models by name, or by the first part of names: `chain` means all whose names begin with
    /// `chain-`, and `chain-reads*` all that begin with that. A model that is only explored in part
    /// has to be named whole. [default: all but these and those that --deep adds]
    models: Vec<String>,
    /// List the models, with the states and seconds of their last run on record, and stop.
    #[arg(long, conflicts_with_all = ["mutants", "simulate"])]
    list: bool,
    /// Print how large the models of chains, rings and coordinators are at the most, and stop.
    #[arg(long, conflicts_with_all = ["list", "mutants", "simulate", "certificate", "json"])]
    #[arg(conflicts_with_all = ["files", "mutant", "verbose"])]
    bounds: bool,
    /// Print every property of every model, and what models are made of.
    #[arg(short, long)]
    verbose: bool,
    /// Run also the models that take minutes each.
    #[arg(long, conflicts_with = "simulate")]
    deep: bool,
    /// Run every mutant instead (of the models that are named, if any): protocols that lack one
    /// mechanism, each of which must fail.
    #[arg(long)]
    mutants: bool,
    /// Ask of the models whose names begin with `ends-` whether all ends: operations, transfers,
    /// suspicions, view changes. A run on which something never does is printed as a way to a
    /// cycle, and simulated: whether it really goes round.
    #[arg(long, conflicts_with = "simulate")]
    liveness: bool,
    /// With --liveness, --simulate, --from or --script: ask it of the protocol without a mechanism.
    /// This is the name of a mutant, as --mutants prints it.
    #[arg(long, value_name = "MUTANT", conflicts_with = "mutants")]
    mutant: Option<String>,
    /// Write the steps by which --mutant fails into this file, for `chainring enact`.
    #[arg(long, value_name = "FILE", requires = "mutant")]
    #[arg(conflicts_with_all = ["models", "list", "bounds", "verbose", "deep", "mutants"])]
    #[arg(conflicts_with_all = ["liveness", "certificate", "json", "simulate", "files"])]
    script: Option<PathBuf>,
    /// Write down all states of each model that holds, to be verified without a search: see
    /// `chainring verify-certificate`.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["list", "mutants", "liveness", "simulate"]
    )]
    certificate: Option<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    simulate: SimulateArgs,
    #[command(flatten)]
    from: FromArgs,
}

/// Runs the models; success only if every one was explored whole and every property stands.
pub fn check(args: &CheckArgs) -> Result<ExitCode, String> {
    let lacks = args.mutant.as_deref().map(mechanism).transpose()?;
    if args.simulate.simulate.is_some() {
        if let Some(model) = args.models.first() {
            return Err(format!("`{model}` is not simulated: --simulate names the system itself"));
        }
        return simulate(&args.simulate, lacks, args.mutants, args.json);
    }
    if !args.from.files.is_empty() {
        let screen = Screen::of(args);
        let watch = || screen.watch(Numbered { number: 1, of: 1 }, "the moment", None);
        return from::check(&args.from, lacks, watch, || screen.clear());
    }
    if let (Some(lacks), Some(file)) = (lacks, &args.script) {
        return script::write(lacks, file).map(|()| ExitCode::SUCCESS);
    }
    if let (Some(lacks), false) = (lacks, args.liveness) {
        let (me, mutant) = (crate::cli::me(), lacks.mutant());
        return Err(format!(
            "--mutant is for --liveness, --simulate, --from or --script. How this one fails in a \
             model: {me} draw --mutant \"{mutant}\""
        ));
    }
    let effort = match (args.list || args.mutants, args.deep) {
        (true, _) => Effort::Partial,
        (false, true) => Effort::Deep,
        (false, false) => Effort::Default,
    };
    let entries = if args.liveness {
        catalogue::select_endings(&args.models, effort)?
    } else {
        catalogue::select(&args.models, effort)?
    };
    if args.bounds {
        say!(
            "{}\nNo model has all sizes of its row at once: see --list -v.",
            bounds::table(&entries)
        );
        return Ok(ExitCode::SUCCESS);
    }
    let record = |entry: &Entry| record::of(entry.name);
    if args.list {
        list(args, &entries, record);
        return Ok(ExitCode::SUCCESS);
    }
    if args.mutants {
        return check_mutants(args, &entries);
    }
    if args.liveness {
        return check_endings(args, &entries, lacks);
    }
    check_models(args, &entries, record)
}

/// Explores these models, one after the other.
fn check_models(
    args: &CheckArgs,
    entries: &[Entry],
    record: impl Fn(&Entry) -> Option<Record>,
) -> Result<ExitCode, String> {
    let certificates = args.certificate.as_deref().map(|file| Certificates::create(file, entries));
    let mut certificates = certificates.transpose()?;
    let screen = Screen::of(args);
    let width = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    let mut reports = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let place = Numbered { number: index + 1, of: entries.len() };
        let progress = Some(screen.watch(place, entry.name, record(entry)));
        let report = entry.run(None, &Options { progress, ..Options::default() });
        screen.clear();
        if !args.json {
            print(entry, &report, args.verbose, width, screen.colours);
        }
        if let Some(certificates) = certificates.as_mut().filter(|_| report.stands()) {
            screen.watch(place, entry.name, None); // shows the name, while it takes its time
            certificates.add(entry, &report)?;
            screen.clear();
        }
        reports.push(report);
    }
    let failed = reports.iter().filter(|report| !report.stands()).count();
    let written = certificates.map(Certificates::finish).transpose()?;
    if args.json {
        print_json(&reports);
    } else {
        if reports.len() > 1 {
            say!("\n{}", lines::matrix(&reports));
        }
        summarize(&reports, failed);
        written.iter().for_each(|written| say!("{written}"));
    }
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Asks whether all ends.
fn check_endings(
    args: &CheckArgs,
    entries: &[Entry],
    lacks: Option<Mechanism>,
) -> Result<ExitCode, String> {
    let (screen, of) = (Screen::of(args), entries.len());
    let (verbose, json, colours) = (args.verbose, args.json, screen.colours);
    let print = endings::Print { lacks, verbose, json, colours };
    let watch = |number, name| screen.watch(Numbered { number, of }, name, None);
    Ok(endings::check(entries, print, watch, || screen.clear()))
}

/// The models, and what is on record of them.
fn list(args: &CheckArgs, entries: &[Entry], record: impl Fn(&Entry) -> Option<Record>) {
    let effort = |entry: &Entry| match entry.effort {
        Effort::Default => "default",
        Effort::Deep => "deep",
        Effort::Partial => "in part",
    };
    if args.json {
        let entries = entries.iter().map(|entry| {
            let known = record(entry);
            serde_json::json!({
                "name": entry.name,
                "about": entry.about,
                "configuration": entry.configuration(),
                "effort": effort(entry),
                "unique_states": known.map(|known| known.unique_states),
                "seconds": known.map(|known| known.seconds),
            })
        });
        print_json(&entries.collect::<Vec<_>>());
        return;
    }
    let width = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    say!("{:width$} {:>11} {:>8}  {:7}  what it is", "model", "states", "seconds", "run");
    for entry in entries {
        let known = record(entry);
        let states = known.map_or("-".to_string(), |known| grouped(known.unique_states));
        let seconds = known.map_or("-".to_string(), |known| format!("{:.1}", known.seconds));
        let (name, about, effort) = (entry.name, entry.about, effort(entry));
        say!("{name:width$} {states:>11} {seconds:>8}  {effort:7}  {about}");
        if args.verbose {
            say!("{:width$} {}", "", entry.configuration());
        }
    }
    say!(
        "States and seconds are of the last run on record. `deep` ones run with --deep, or by name;"
    );
    say!(
        "what is explored `in part` is no claim, and never explored to the end. -v says what models are made of."
    );
}

/// A model that was checked.
fn print(entry: &Entry, report: &Report, verbose: bool, width: usize, colours: Colours) {
    say!("{}", lines::line(report, width, colours));
    if !verbose && report.stands() {
        return;
    }
    say!("{}", report.to_string().trim_end());
    for verdict in report.properties.iter().filter(|verdict| !verdict.stands) {
        print_trace(entry, report, verdict.property);
    }
    say!();
}

fn summarize(reports: &[Report], failed: usize) {
    if failed > 0 {
        let names = reports.iter().filter(|report| !report.stands());
        let names: Vec<_> = names.map(|report| report.name.as_str()).collect();
        say!("{failed} of {} models FAILED: {}", reports.len(), names.join(", "));
        return;
    }
    let states: usize = reports.iter().map(|report| report.unique_states).sum();
    let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
    let models = match reports.len() {
        1 => "1 model holds".to_string(),
        several => format!("{several} models hold"),
    };
    say!("{models}, exhaustively: {} unique states in {seconds:.1} s", grouped(states));
    // The birthday problem, model by model.
    let pairs = reports.iter().map(|report| (report.unique_states as f64).powi(2) / 2.0);
    let missed = pairs.sum::<f64>() / 2_f64.powi(64);
    say!(
        "(States are told apart by 64 bits. The chance that one was missed so is below 10^{}.)",
        missed.log10().ceil()
    );
}

/// Where progress is shown: on a line of its own at a terminal, or else now and then.
#[derive(Clone, Copy)]
pub struct Screen {
    terminal: bool,
    /// Whether what is printed is coloured.
    pub colours: Colours,
}

impl Screen {
    fn of(args: &CheckArgs) -> Self {
        let plain = args.json || std::env::var_os("NO_COLOR").is_some_and(|it| !it.is_empty());
        Screen {
            terminal: std::io::stderr().is_terminal() && !args.json,
            colours: Colours(std::io::stdout().is_terminal() && !plain),
        }
    }

    /// Shows how far a model is.
    fn watch(self, place: Numbered, name: &'static str, known: Option<Record>) -> Watcher {
        if self.terminal {
            let Numbered { number, of } = place;
            show!("\r\x1b[K[{number}/{of}] {name}");
        }
        Watcher::new(move |progress| {
            let said = lines::progress(place, name, known, progress);
            if self.terminal {
                show!("\r\x1b[K{said}");
            } else if is_due(progress.elapsed) {
                show!("{said}\n");
            }
        })
    }

    /// Removes the line.
    fn clear(self) {
        if self.terminal {
            show!("\r\x1b[K");
        }
    }
}

/// Whether a log, of which no line is wiped, is written to at this moment.
fn is_due(elapsed: Duration) -> bool {
    elapsed.as_secs().is_multiple_of(10)
}

/// A mutant that is to be hunted, whether it lacks a mechanism or breaks a rule.
struct Quarry {
    name: &'static str,
    property: &'static str,
    model: &'static str,
    hunt: Box<dyn Fn(Option<Watcher>) -> Catch>,
}

/// Every mutant.
fn quarries() -> impl Iterator<Item = Quarry> {
    let mechanisms = mutants::all().into_iter().map(|it| {
        let (name, property, model) = (it.lacks.mutant(), it.falls.name(), it.entry.name);
        Quarry { name, property, model, hunt: Box::new(move |watcher| it.hunt_watched(watcher)) }
    });
    let rules = rules::all().into_iter().map(|it| {
        let (name, property, model) = (it.rule.mutant(), it.falls.name(), it.entry.name);
        Quarry { name, property, model, hunt: Box::new(move |watcher| it.hunt(watcher)) }
    });
    mechanisms.chain(rules)
}

fn check_mutants(args: &CheckArgs, entries: &[Entry]) -> Result<ExitCode, String> {
    let wanted = |mutant: &Quarry| {
        args.models.is_empty() && !args.liveness
            || entries.iter().any(|entry| entry.name == mutant.model)
    };
    let screen = Screen::of(args);
    let all: Vec<_> = quarries().filter(wanted).collect();
    if all.is_empty() {
        return Err(
            "no mutant fails in these models, so none was run: name no model to run all".into()
        );
    }
    let widest = |of: fn(&Quarry) -> usize| all.iter().map(of).max().unwrap_or(0).max(8);
    let names = widest(|mutant| mutant.name.len());
    let properties = widest(|mutant| mutant.property.len()).max("property that fell".len());
    let models = widest(|mutant| mutant.model.len());
    let row = |columns: [&str; 5]| {
        let [mutant, property, model, length, states] = columns;
        say!("{mutant:names$} {property:properties$} {model:models$} {length:>6} {states:>11}");
    };
    if !args.json {
        row(["mutant", "property that fell", "model", "length", "states"]);
    }
    let mut catches: Vec<Catch> = Vec::new();
    for (index, mutant) in all.iter().enumerate() {
        let place = Numbered { number: index + 1, of: all.len() };
        let catch = (mutant.hunt)(Some(screen.watch(place, mutant.name, None)));
        screen.clear();
        if !args.json {
            let Catch { mutant, model, property, length, states, .. } = catch;
            let property = if catch.caught { property } else { "NOT CAUGHT" };
            row([mutant, property, model, &length.to_string(), &grouped(states)]);
            if let Some(stuck) = &catch.stuck {
                say!("  {stuck}");
            }
        }
        catches.push(catch);
    }
    let escaped = catches.iter().filter(|catch| !catch.caught).count();
    if args.json {
        print_json(&catches);
    } else {
        say!("\n{} of {} mutants caught", catches.len() - escaped, catches.len());
        if let Some(Catch { mutant, .. }) = catches.first() {
            say!("a counterexample as a picture, for instance of `{mutant}`:");
            say!("  {} draw --mutant \"{mutant}\"", crate::cli::me());
        }
    }
    Ok(if escaped == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// How a property falls, in the steps of actors.
fn print_trace(entry: &Entry, report: &Report, property: &str) {
    let Some(trace) = report.verdict(property).and_then(|verdict| verdict.trace.as_ref()) else {
        return;
    };
    say!("\n  how `{property}` falls:");
    match entry.picture(None, &trace.path, None) {
        Ok(picture) => draw::say_steps(&picture),
        Err(error) => say!("  {error}"),
    }
    say!("  as a picture: {} draw {} --path {}", crate::cli::me(), report.name, trace.path);
}
