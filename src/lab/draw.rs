//! `chainring draw`.

mod live;
pub(super) mod states;

use crate::cli::common::output;
use crate::lab::mutant::mechanism;
use crate::lab::page::{LEGEND, Page};
use crate::lab::plain::Plain;
use crate::lab::simulate::simulation;
use crate::lab::table::count;
use crate::lab::variant;
use crate::lab::waiting;
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::picture::{Picture, WIDTH};
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// What to draw.
#[derive(Args, Debug)]
pub struct DrawArgs {
    /// The model's name, as `chainring check --list` prints it, or a specification such as
    /// `spec-chain`. With --mutant it defaults to the model that catches that mutant.
    #[arg(required_unless_present_any = ["mutant", "simulate", "trace"])]
    model: Option<String>,
    /// Draw the end of a simulated run of a `chain` or a `ring` instead.
    #[arg(long, value_name = "SYSTEM", conflicts_with_all = ["model", "path", "shows"])]
    simulate: Option<String>,
    /// With --simulate: the seed of that run.
    #[arg(long, value_name = "N", requires = "simulate", conflicts_with_all = ["model", "trace"], default_value = "0")]
    seed: u64,
    /// Draw a real run instead, from the files of `chainring node --trace`. The nodes must have run
    /// on one machine.
    #[arg(
        long,
        value_name = "FILE",
        num_args = 1..,
        conflicts_with_all = ["model", "path", "shows", "simulate", "mutant"]
    )]
    trace: Vec<PathBuf>,
    /// With --trace: where the picture starts, in seconds since the first traced step.
    #[arg(long, value_name = "SECONDS", requires = "trace", conflicts_with_all = ["model", "simulate"], default_value = "0", value_parser = seconds)]
    from: Duration,
    /// With --trace: how many seconds the picture covers.
    #[arg(long, value_name = "SECONDS", requires = "trace", conflicts_with_all = ["model", "simulate"], default_value = "1", value_parser = seconds)]
    lasts: Duration,
    /// With --simulate or --trace: how many rows the picture has at most.
    #[arg(long, value_name = "N", default_value = "60")]
    rows: usize,
    /// Draw how a mutant fails, which is the protocol with one deliberate bug. `chainring check
    /// --mutants --list` prints their names.
    #[arg(long, value_name = "MUTANT")]
    mutant: Option<String>,
    /// Draw this run, as a check prints it. [default: search for a run]
    #[arg(long)]
    path: Option<String>,
    /// Search for a run that violates or reaches this property. [default: a violation, or else the
    /// longest example]
    #[arg(long, value_name = "PROPERTY", conflicts_with = "path")]
    shows: Option<String>,
    /// Where to write the picture: an HTML page, or only the drawing if the name ends in `.svg`.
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
    if let Some(system) = &args.simulate {
        let lacks = args.mutant.as_deref().map(mechanism).transpose()?;
        write(&simulation(system)?.picture(args.seed, lacks, args.rows), &args.out)?;
        return Ok(ExitCode::SUCCESS);
    }
    if !args.trace.is_empty() {
        let part = live::Part { from: args.from, lasts: args.lasts, rows: args.rows };
        write(&live::picture(&args.trace, part)?, &args.out)?;
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(plain) = Plain::named(args.model.as_deref(), args.mutant.as_deref())? {
        check_is_page(&args.out)?;
        let path = args.path.clone().map_or_else(|| plain.search(args.shows.as_deref()), Ok)?;
        let run = plain.follow(&path)?;
        output::write(&args.out, states::of_run(&plain, &run))?;
        say_written(&plain.title(), run.moments.len() - 1, &args.out);
        return Ok(ExitCode::SUCCESS);
    }
    let variant = variant::named(args.model.as_deref(), args.mutant.as_deref())?;
    let variant = variant.ok_or("name a model, or a mutant")?; // clap asks for it
    let picture = match &args.path {
        Some(path) => variant.picture(path, None)?,
        None if variant.system().name.starts_with("walk-") => {
            let what = "give the --path that `check --walk` has printed";
            return Err(format!("the system of a walk is too large to search: {what}"));
        }
        None => waiting::during("searching", || variant.search(args.shows.as_deref(), None))?,
    };
    write(&picture, &args.out)?;
    Ok(ExitCode::SUCCESS)
}

/// Writes a picture where it is wanted.
pub fn write(picture: &Picture, out: &Path) -> Result<(), String> {
    let written = if is_drawing(out)? { picture.to_svg(WIDTH) } else { page(picture) };
    output::write(out, written)?;
    say_written(&picture.title, picture.steps().count(), out);
    Ok(())
}

/// Refuses the name of an image for what can only be a page.
pub(super) fn check_is_page(out: &Path) -> Result<(), String> {
    match is_drawing(out) {
        Ok(false) => Ok(()),
        _ => Err("--out: this is a page of states, so give a name that ends in .html".into()),
    }
}

/// Tells whether a file's name asks for the drawing alone.
fn is_drawing(out: &Path) -> Result<bool, String> {
    match &*out.extension().unwrap_or_default().to_string_lossy().to_lowercase() {
        extension @ ("png" | "jpg" | "jpeg" | "gif" | "webp" | "pdf") => {
            Err(format!("--out: a picture is .html or .svg, and cannot be .{extension}"))
        }
        extension => Ok(extension == "svg"),
    }
}

fn say_written(title: &str, steps: usize, out: &Path) {
    say!("{title}: {}, in {}", count(steps, "step"), out.display());
}

fn page(picture: &Picture) -> String {
    let mut page = Page::wide(&picture.title);
    for paragraph in &picture.about {
        page.paragraph(paragraph);
    }
    page.chart(&picture.to_svg(WIDTH));
    page.heading("The steps");
    page.list(picture.steps());
    page.heading("Legend");
    page.raw(LEGEND);
    page.finish()
}
