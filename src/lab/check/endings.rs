//! `chainring check --liveness`: whether everything finishes, on fair runs.

use super::lines::{Colours, Numbered};
use super::screen::Screen;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::output::print_json;
use crate::lab::table::count;
use crate::lab::variant::say_how_to_open;
use chainring_proofs::checker::liveness::Report;
use chainring_proofs::checker::run::{Options, grouped};
use chainring_proofs::internal::catalogue::ActorSystem;
use chainring_proofs::runs::AnyMutant;
use std::process::ExitCode;

/// Checks these models, of the real protocol or of a mutant. Succeeds only if every liveness
/// property holds in each.
pub(super) fn check(
    entries: &[ActorSystem],
    mutant: Option<&AnyMutant>,
    screen: Screen,
    verbose: bool,
    json: bool,
) -> ExitCode {
    let width = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    let mut reports = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let variant = entry.clone().variant(mutant.cloned());
        let place = Numbered { number: index + 1, of: entries.len() };
        let progress = Some(screen.watch(place, entry.name, None));
        let report = variant.liveness(&Options { progress, ..Options::default() });
        screen.clear();
        if !json {
            say!("{}", line(&report, width, screen.colours));
            if verbose || !report.holds() {
                say!("{}", report.to_string().trim_end());
            }
            for verdict in &report.verdicts {
                if let Some(lasso) = &verdict.lasso {
                    say!("  the run that violates `{}`:", verdict.claim);
                    say_how_to_open(&variant, &lasso.path);
                }
            }
        }
        reports.push(report);
    }
    let failed: Vec<_> = reports.iter().filter(|report| !report.holds()).collect();
    if json {
        print_json(&reports);
    } else if failed.is_empty() {
        let states: usize = reports.iter().map(|report| report.states).sum();
        let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
        let (models, states) = (count(reports.len(), "model"), count(states, "state"));
        say!("liveness holds in {models}: {states} in {seconds:.1} s");
    } else {
        let names: Vec<_> = failed.iter().map(|report| report.name.as_str()).collect();
        say!("{} of {} FAILED: {}", failed.len(), count(reports.len(), "model"), names.join(", "));
    }
    let mut claims = Claims::declare(entries.iter().map(|entry| entry.name));
    for (entry, report) in entries.iter().zip(&reports) {
        claims.record(entry.name, Evidence::of(report.states, !report.holds()));
    }
    claims.exit_code(super::limits::INCOMPLETE)
}

/// Formats a model's result as one line.
fn line(report: &Report, width: usize, colours: Colours) -> String {
    let claims: Vec<_> = report.verdicts.iter().map(|verdict| verdict.claim).collect();
    format!(
        "{}  {:width$}  {:>9} states, {:>10} steps, {:>5.1} s: {}",
        colours.mark(report.holds()),
        report.name,
        grouped(report.states),
        grouped(report.edges),
        report.seconds,
        claims.join("; "),
    )
}
