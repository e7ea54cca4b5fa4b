//! `chainring check --walk`.

use super::CheckArgs;
use super::list::wrapped;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::output::print_json;
use crate::lab::long_search;
use crate::lab::variant::{self, say_how_to_open};
use crate::lab::waiting::is_due;
use chainring::status::me;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::internal::catalogue::{self, custom};
use chainring_proofs::runs::AnyMutant;
use chainring_proofs::walk::{Failure, Protocol, Report, Walk};
use clap::Args;
use std::io::IsTerminal;
use std::process::ExitCode;
use std::time::Duration;

/// How many characters of a step are printed: a value may have a quarter of a million.
const WIDEST: usize = 400;

/// Which protocol to walk through, and for how long.
#[derive(Args, Debug)]
pub struct WalkArgs {
    /// Take random runs of a larger system instead, without time and with every feature of a node:
    /// `chain` or `ring`. It stops at the first failure, and prints a shortened run. Each run draws
    /// its own system, unless flags such as --replicas describe one.
    #[arg(long, value_name = "PROTOCOL", value_parser = protocol)]
    #[arg(conflicts_with_all = ["list", "bounds", "verbose", "deep", "mutants"])]
    #[arg(conflicts_with_all = ["liveness", "script", "certificate", "simulate", "files"])]
    #[arg(conflicts_with = "engine")]
    pub walk: Option<Option<Protocol>>,
    /// With --walk: for how long. [default: 1, unless --runs is given]
    #[arg(long, value_name = "M", requires = "walk", value_parser = minutes)]
    minutes: Option<Duration>,
    /// With --walk: the seed of the first run. Each further run has the next seed.
    #[arg(long, value_name = "S", requires = "walk", default_value_t = 0)]
    seed: u64,
    /// With --walk: how many runs at the most.
    #[arg(long, value_name = "N", requires = "walk")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
}

fn protocol(name: &str) -> Result<Protocol, String> {
    Protocol::named(name).ok_or_else(|| "write `chain` or `ring`".to_string())
}

fn minutes(text: &str) -> Result<Duration, String> {
    let seconds = text.parse::<f64>().ok().filter(|minutes| *minutes > 0.0).map(|it| it * 60.0);
    let time = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.ok_or_else(|| "write a number of minutes above 0, such as 10 or 0.5".to_string())
}

/// Returns the protocol to walk through, and the name of the user's system if there is one.
fn subject(args: &CheckArgs) -> Result<(Protocol, Option<String>), String> {
    let flagged = args.walk.walk.flatten();
    let name = match (&args.models[..], flagged) {
        ([], Some(protocol)) => protocol.name(),
        ([name], _) => name,
        _ => "",
    };
    let named = Protocol::named(name.split_once(',').map_or(name, |(protocol, _)| protocol));
    let protocol = named.filter(|named| flagged.is_none_or(|it| it == *named)).ok_or(
        "--walk takes one protocol, and no built-in model: write `--walk chain` or `--walk ring`",
    )?;
    let system = format!("{name}{}", args.system.settings());
    Ok((protocol, custom::is_custom(&system).then_some(system)))
}

/// Runs random walks. Succeeds only if none fails.
pub fn walk(all @ CheckArgs { walk: args, json, .. }: &CheckArgs) -> Result<ExitCode, String> {
    let ((protocol, system), json) = (subject(all)?, *json);
    let mutant = all.mutant.as_deref().map(variant::mutant).transpose()?;
    let mutant = mutant.as_ref();
    let end = match args.runs {
        Some(runs) => args.seed.checked_add(runs),
        None => (args.seed < u64::MAX).then_some(u64::MAX),
    };
    let end = end.ok_or_else(|| format!("seeds end below {}: give a smaller --seed", u64::MAX))?;
    let usual = if args.runs.is_some() { Duration::MAX } else { Duration::from_secs(60) };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let limit = args.minutes.into_iter().chain(all.limits.time()).min();
    let mut walk = Walk::new(protocol, args.seed..end).within(limit.unwrap_or(usual));
    if let Some(system) = &system {
        walk = walk.of_system(system)?;
        let caveat = custom::caveat(&custom::entry(system)?).filter(|_| !json);
        caveat.inspect(|caveat| say!("{}", wrapped(caveat, "")));
    }
    let walk = mutant.into_iter().fold(walk.threads(threads), Walk::of_mutant);
    long_search::warn();
    let is_terminal = std::io::stderr().is_terminal() && !json;
    let report = walk.run(&|report| match is_terminal {
        true => show!("\r\x1b[K{}", figures(report)),
        false if is_due(Duration::from_secs_f64(report.seconds)) => {
            show!("{}\n", figures(report))
        }
        false => {}
    });
    if is_terminal {
        show!("\r\x1b[K");
    }
    match &report.failure {
        _ if json => print_json(&report),
        Some(failure) => {
            print_failure(system.as_deref().unwrap_or(protocol.name()), failure, mutant);
            say!("{}: seed {} FAILED", figures(&report), failure.seed);
        }
        None => say!("{}: no property was violated", figures(&report)),
    }
    if all.verbose && !json && report.failure.is_none() {
        super::refinement::say_total();
    }
    let evidence = Evidence::of(report.steps, report.failure.is_some());
    Ok(Claims::one("no walk violates a property", evidence).exit_code(super::limits::INCOMPLETE))
}

fn figures(Report { seeds, finished, steps, seconds, .. }: &Report) -> String {
    let runs = seeds.end - seeds.start;
    let s = if runs == 1 { "" } else { "s" };
    let [runs, finished, steps] = [runs, *finished, *steps].map(grouped);
    let first = seeds.start;
    format!(
        "{runs} run{s} from seed {first} ({finished} to their clients' end), {steps} steps, \
         {seconds:.0} s"
    )
}

fn print_failure(system: &str, failure: &Failure, mutant: Option<&AnyMutant>) {
    let Failure { seed, model, property, trace, is_confirmed, has_groups, .. } = failure;
    let Some(entry) = catalogue::find(model) else { return };
    let groups = if *has_groups { ", writes in groups" } else { "" };
    say!("{model}: {}{groups}\n", entry.configuration());
    say!("`{property}` is violated after these steps:");
    for step in &trace.steps {
        match step.char_indices().nth(WIDEST) {
            Some((end, _)) => say!("  {} …", &step[..end]),
            None => say!("  {step}"),
        }
    }
    if !is_confirmed && !has_groups {
        say!("The model does not show the violation at the end of these steps: that is a bug.");
    }
    let flag = mutant.map_or(String::new(), |it| format!(" --mutant \"{}\"", it.name()));
    say!("\n  again: {} check {system} --walk --seed {seed} --runs 1{flag}", me());
    if !has_groups {
        say_how_to_open(&entry.variant(mutant.cloned()), &trace.path);
    }
}
