//! `chainring check --certificate`, and `chainring verify-certificate`.

use super::lines::Colours;
use crate::cli::common::output::File;
use crate::lab::long_search;
use crate::lab::mutant::mechanism;
use chainring_proofs::certificate::{self, Certificate, Confirmed, Fault, Heading, Sample};
use chainring_proofs::checker::run::{Report, grouped};
use chainring_proofs::internal::catalogue::{self, ActorSystem, Effort, Model, Steps};
use chainring_proofs::record;
use chainring_proofs::threads::side_by_side;
use clap::Args;
use std::collections::BTreeMap;
use std::fs;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

/// What to verify.
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// A file written by `chainring check --certificate FILE`.
    file: PathBuf,
    /// Verify only a random sample of the states, such as `1%`.
    #[arg(long, value_name = "SHARE", value_parser = in_a_million)]
    audit: Option<u64>,
    /// Repeat the sample of an earlier audit, which printed this seed.
    #[arg(long, value_name = "NUMBER", requires = "audit")]
    seed: Option<u64>,
    /// Verify the certificate against this mutant, to see verification fail.
    #[arg(long, value_name = "MUTANT")]
    mutant: Option<String>,
}

/// Reads `1%`, or `0.01%`.
fn in_a_million(text: &str) -> Result<u64, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    let share = percent.filter(|percent| (0.0001..=100.0).contains(percent));
    let share = share.ok_or("write a share from 0.0001% to 100%, as `1%`")?;
    Ok((share * 10_000.0).round() as u64)
}

/// A file of certificates that is being written.
pub(super) struct Certificates {
    path: PathBuf,
    file: File,
    bytes: usize,
    seconds: f64,
}

impl Certificates {
    /// Begins a file, for these models.
    pub(super) fn create(path: &Path, models: &[Model]) -> Result<Self, String> {
        models.iter().filter_map(Model::actors).try_for_each(ActorSystem::check_is_certifiable)?;
        let file = File::create(path)?;
        let mut new = Certificates { path: path.to_path_buf(), file, bytes: 0, seconds: 0.0 };
        new.write(&certificate::opening())?;
        Ok(new)
    }

    /// Adds the certificate of a model that was checked, and counts its states once more.
    pub(super) fn add(&mut self, entry: &ActorSystem, report: &Report) -> Result<(), String> {
        let start = Instant::now();
        let certificate = entry.certificate()?;
        let (walked, searched) = (certificate.heading.states, report.unique_states);
        if walked != searched {
            return Err(format!(
                "the search has found {} states of {}, and the walk that writes its certificate {}. One of them is \
                 wrong: please report this",
                grouped(searched),
                entry.name,
                grouped(walked)
            ));
        }
        self.write(&certificate.to_bytes())?;
        self.seconds += start.elapsed().as_secs_f64();
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.bytes += bytes.len();
        self.file.write_all(bytes).map_err(|error| error.to_string())
    }

    /// Completes the file, and returns a summary of it.
    pub(super) fn finish(self) -> Result<String, String> {
        let Certificates { path, file, bytes, seconds } = self;
        file.finish()?;
        let (path, bytes, me) =
            (crate::cli::common::file::quoted(&path), grouped(bytes), crate::cli::me());
        Ok(format!(
            "certificates of what holds: {bytes} bytes, in {seconds:.1} s. To verify them:\n  \
             {me} verify-certificate {path}"
        ))
    }
}

/// Verifies all models of a certificate; success only if every one holds.
pub fn verify(args: &VerifyArgs) -> Result<ExitCode, String> {
    let lacks = args.mutant.as_deref().map(mechanism).transpose()?;
    let path = args.file.display();
    let file = fs::read(&args.file)
        .map_err(|error| format!("cannot read the certificate {path}: {error}"))?;
    let (opening, certificates) = certificate::read(&file)
        .map_err(|error| format!("{path} is no certificate that can be read: {error}"))?;
    drop(file);
    let by = opening.chainring.escape_debug();
    say!("written by chainring {by}, verified by {}", env!("CARGO_PKG_VERSION"));
    let sample = args.audit.map(|in_a_million| {
        let seed = args.seed.unwrap_or_else(|| u64::from(fastrand::u32(..)));
        Sample { in_a_million, seed }
    });
    long_search::warn();
    let start = Instant::now();
    let print = Print {
        width: certificates.iter().map(|it| it.heading.model.len()).max().unwrap_or(0),
        colours: Colours(std::io::stdout().is_terminal()),
        mutant: args.mutant.as_deref(),
    };
    let mut checked = checked_by_default();
    let confirmed = side_by_side(&certificates, |certificate| {
        let start = Instant::now();
        let confirmed = certificate.verify(lacks, sample);
        let confirmed = confirmed.and_then(|it| as_recorded(certificate, &checked).map(|()| it));
        print.model(certificate, &confirmed, start.elapsed().as_secs_f64());
        confirmed.ok()
    });
    let failed = confirmed.iter().filter(|confirmed| confirmed.is_none()).count();
    if failed > 0 || certificates.is_empty() {
        say!("{failed} of {} models FAILED", certificates.len());
        return Ok(ExitCode::FAILURE);
    }
    let states = |it: &Confirmed| it.states;
    let states = grouped(confirmed.iter().flatten().map(states).sum::<usize>());
    let (seconds, count) = (start.elapsed().as_secs_f64(), certificates.len());
    match sample {
        None => say!("{count} models hold: all of their {states} states, in {seconds:.1} s"),
        Some(Sample { seed, .. }) => say!(
            "nothing is wrong with {states} states of {count} models, in {seconds:.1} s (the same ones again: \
             --seed {seed})"
        ),
    }
    checked.retain(|name, _| certificates.iter().all(|it| it.heading.model != *name));
    match checked.keys().next() {
        None => say!("every model of a protocol that `chainring check` explores is among them"),
        Some(first) => {
            let count = checked.len();
            say!("{count} models that `chainring check` explores are not among them, as `{first}`");
        }
    }
    say!("the models of components have no certificates, and are not counted");
    Ok(ExitCode::SUCCESS)
}

/// Returns the default models, with their recorded state counts. (Other models' counts may be from
/// an earlier version.)
fn checked_by_default() -> BTreeMap<&'static str, Option<usize>> {
    let all = catalogue::systems().iter().filter(|it| it.effort == Effort::Default);
    let all = all.filter(|it| it.steps != Steps::Fair);
    all.map(|entry| (entry.name, record::of(entry.name).map(|it| it.unique_states))).collect()
}

/// Checks a model's state count against the recorded one, if there is one.
fn as_recorded(
    certificate: &Certificate,
    records: &BTreeMap<&str, Option<usize>>,
) -> Result<(), Fault> {
    let Heading { model, states, .. } = &certificate.heading;
    match records.get(model.as_str()).copied().flatten().filter(|known| known != states) {
        None => Ok(()),
        Some(known) => {
            let (states, known) = (grouped(*states), grouped(known));
            Err(Fault::new(format!(
                "it has {states} states, but {known} are on record for this model"
            )))
        }
    }
}

/// How models are printed.
struct Print<'a> {
    width: usize,
    colours: Colours,
    mutant: Option<&'a str>,
}

impl Print<'_> {
    /// Prints a model's result in one or two lines.
    fn model(&self, certificate: &Certificate, confirmed: &Result<Confirmed, Fault>, seconds: f64) {
        let (mark, width) = (self.colours.mark(confirmed.is_ok()), self.width);
        let name = &certificate.heading.model;
        match confirmed {
            Ok(Confirmed { states, always, sometimes }) => say!(
                "{mark}  {name:width$}  {:>9} states, {always:>2} always, {sometimes:>2} sometimes, {seconds:.1} s",
                grouped(*states)
            ),
            Err(fault) => {
                let mutant = self.mutant.map(|mutant| format!(" --mutant \"{mutant}\""));
                let (me, mutant) = (crate::cli::me(), mutant.unwrap_or_default());
                let open = fault.path.as_ref().map(|path| {
                    format!("\n  as a picture: {me} draw {name}{mutant} --path {path}")
                });
                say!("{mark}  {name:width$}  {fault}{}", open.unwrap_or_default());
            }
        }
    }
}
