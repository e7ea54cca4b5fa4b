//! `chainring draw`.

mod live;

use crate::cli::common::output;
use crate::lab::mutant::mechanism;
use crate::lab::page::Page;
use crate::lab::simulate::simulation;
use chainring_proofs::catalogue::{self, Entry};
use chainring_proofs::checker::run::{Finding, Options, Search};
use chainring_proofs::mutants;
use chainring_proofs::picture::{Picture, WIDTH};
use chainring_proofs::rules;
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// What to draw.
#[derive(Args, Debug)]
pub struct DrawArgs {
    /// The model's name, as `chainring check --list` prints it. With --mutant it can be left out:
    /// then it is the model in which that mutant fails.
    #[arg(required_unless_present_any = ["mutant", "simulate", "trace"])]
    model: Option<String>,
    /// Draw the end of a simulated run instead: of a `chain` or a `ring`.
    #[arg(long, value_name = "SYSTEM", conflicts_with_all = ["model", "path", "shows"])]
    simulate: Option<String>,
    /// With --simulate: the seed of that run.
    #[arg(long, value_name = "N", requires = "simulate", conflicts_with_all = ["model", "trace"], default_value = "0")]
    seed: u64,
    /// Draw what nodes have traced instead: the files of `chainring node --trace`, of nodes on one
    /// machine.
    #[arg(
        long,
        value_name = "FILE",
        num_args = 1..,
        conflicts_with_all = ["model", "path", "shows", "simulate", "mutant"]
    )]
    trace: Vec<PathBuf>,
    /// With --trace: from which moment on, in seconds since the first traced step.
    #[arg(long, value_name = "SECONDS", requires = "trace", conflicts_with_all = ["model", "simulate"], default_value = "0", value_parser = seconds)]
    from: Duration,
    /// With --trace: for how long, in seconds.
    #[arg(long, value_name = "SECONDS", requires = "trace", conflicts_with_all = ["model", "simulate"], default_value = "1", value_parser = seconds)]
    lasts: Duration,
    /// With --simulate or --trace: how many rows the picture has at most.
    #[arg(long, value_name = "N", default_value = "60")]
    rows: usize,
    /// Draw how the protocol fails without a mechanism: the name of a mutant.
    #[arg(long, value_name = "MUTANT")]
    mutant: Option<String>,
    /// Draw this run, as a check prints it. Without it a run is searched for.
    #[arg(long)]
    path: Option<String>,
    /// Search for a run on which this property falls, or on which this is reached. Without it, for
    /// the one that a check would find first.
    #[arg(long, value_name = "PROPERTY", conflicts_with = "path")]
    shows: Option<String>,
    /// Where to write the picture: a page, or, if the name ends in `.svg`, the drawing alone.
    #[arg(long, value_name = "FILE", default_value = "run.html")]
    out: PathBuf,
}

/// Reads seconds, with a fraction.
pub fn seconds(text: &str) -> Result<Duration, String> {
    /// Three years.
    const MOST: f64 = 1e8;
    let number = text.parse::<f64>().ok().filter(|number| (0.0..=MOST).contains(number));
    let number = number.ok_or_else(|| format!("`{text}` is no number of seconds"))?;
    Ok(Duration::from_secs_f64(number))
}

/// Draws a run.
pub fn draw(args: &DrawArgs) -> Result<ExitCode, String> {
    let is_alone =
        [&args.model, &args.path, &args.shows, &args.simulate].iter().all(|it| it.is_none());
    let breach =
        rules::all().into_iter().find(|it| args.mutant.as_deref() == Some(it.rule.mutant()));
    if let Some(breach) = breach.filter(|_| is_alone && args.trace.is_empty()) {
        write(&breach.picture()?, &args.out)?;
        return Ok(ExitCode::SUCCESS);
    }
    let lacks = args.mutant.as_deref().map(mechanism).transpose()?;
    if let Some(system) = &args.simulate {
        write(&simulation(system)?.picture(args.seed, lacks, args.rows), &args.out)?;
        return Ok(ExitCode::SUCCESS);
    }
    if !args.trace.is_empty() {
        let part = live::Part { from: args.from, lasts: args.lasts, rows: args.rows };
        write(&live::picture(&args.trace, part)?, &args.out)?;
        return Ok(ExitCode::SUCCESS);
    }
    let entry = match (&args.model, lacks) {
        (Some(model), _) => catalogue::find(model).ok_or_else(|| catalogue::unknown(model))?,
        (None, Some(lacks)) => mutants::of(lacks).entry,
        (None, None) => return Err("name a model, or a mutant".to_string()), // clap asks for it
    };
    let (path, shows) = match &args.path {
        Some(path) => (path.clone(), None),
        None => search(&entry, lacks, args.shows.as_deref(), None)?,
    };
    let picture = entry.picture(lacks, &path, shows)?;
    write(&picture, &args.out)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the steps of a run, with their numbers.
pub fn say_steps(picture: &Picture) {
    for (number, step) in picture.steps().enumerate() {
        say!("  {:>3}. {step}", number + 1);
    }
}

/// A run that shows something, and which property that is.
pub fn search(
    entry: &Entry,
    lacks: Option<chainring_model::Mechanism>,
    shows: Option<&str>,
    most: Option<Duration>,
) -> Result<(String, Option<&'static str>), String> {
    let claims = entry.claims();
    let until = match shows {
        None => None,
        Some(shows) => {
            let known = claims.iter().find(|claim| **claim == shows).copied();
            Some(known.ok_or_else(|| {
                let near = catalogue::nearest(shows, claims.iter().copied());
                format!("`{}` has no property `{shows}`. Near to it are {near}", entry.name)
            })?)
        }
    };
    // A mutant's run may be too long to be searched for.
    let control = lacks.map(mutants::of).filter(|mutant| mutant.entry.name == entry.name);
    let control = control.filter(|it| until.is_none_or(|until| until == it.falls.name()));
    let options = Options { search: Search::Breadth, until, most, ..Options::default() };
    let (report, until) = match control {
        Some(mutant) => (mutant.hunt().report, Some(mutant.falls.name())),
        None => (entry.run(lacks, &options), until),
    };
    let found = report.properties.iter().filter(|verdict| match until {
        Some(until) => verdict.property == until,
        // A mutant is to fail; of the protocol as it is, the longest run shows the most.
        None if lacks.is_some() => verdict.finding == Finding::Falls,
        None => matches!(verdict.finding, Finding::Falls | Finding::Reached),
    });
    let found = found.filter_map(|verdict| Some((verdict, verdict.trace.as_ref()?)));
    let best = found.max_by_key(|(it, trace)| (it.finding == Finding::Falls, trace.steps.len()));
    let (verdict, trace) = best.ok_or_else(|| match (report.exhaustive, lacks) {
        (false, _) => format!("no such run of `{}` was found in time", entry.name),
        (true, Some(lacks)) => {
            format!("`{}` does not fail in the model `{}`", lacks.mutant(), entry.name)
        }
        (true, None) => format!("no run of `{}` shows that", entry.name),
    })?;
    Ok((trace.path.clone(), Some(verdict.property)))
}

/// Writes a picture where it is wanted.
pub fn write(picture: &Picture, out: &Path) -> Result<(), String> {
    let extension = out.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let written = match &*extension {
        "svg" => picture.to_svg(WIDTH),
        "png" | "jpg" | "jpeg" | "gif" | "webp" | "pdf" => {
            return Err(format!("--out: a picture is .html or .svg, and cannot be .{extension}"));
        }
        _ => page(picture),
    };
    output::write(out, written)?;
    say!("{}: {} steps, in {}", picture.title, picture.steps().count(), out.display());
    Ok(())
}

fn page(picture: &Picture) -> String {
    let mut page = Page::wide(&picture.title);
    for paragraph in &picture.about {
        page.paragraph(paragraph);
    }
    page.chart(&picture.to_svg(WIDTH));
    page.heading("The steps");
    page.list(picture.steps());
    page.finish()
}
