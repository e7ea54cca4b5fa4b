//! Finds the functions of `model/` that real nodes execute and the default models do not.
//!
//! Such a function is unchecked, and may be a second text of a rule. The command builds a copy of
//! the workspace in `target/functions`, in which each function of `model/` leaves a mark when it is
//! entered. That one program then runs as nodes under torture, as the default models, and as the
//! fixed walks. Each difference between nodes and models needs a reason in `reasons.txt`.
//!
//! There are five kinds of torture: chains with every workload but `pauses`, two chains at once,
//! and rings. The operators' commands that torture runs count as nodes. The models of components
//! count as models, and the functions that only walks execute are printed apart.
//!
//! The command also fails if a listed function is gone, or a model executes it: remove its line
//! then. A listed function that torture does not reach is no failure. Nor is the verdict `FAILED`,
//! which slow nodes often get; `WRONG` is. `--seconds` can only add differences, and hide stale
//! reasons.
//!
//! A function counts for the models even if only a property or a model's setup calls it. Closures,
//! constant functions, `Debug`, `Display` and what macros generate have no marks. Nothing checks
//! the reasons.

mod compare;
mod instrument;
#[expect(dead_code, reason = "only the marked copy calls `enter`")]
mod marks;
mod runs;
#[cfg(test)]
mod tests;

use crate::mutate::{copy, report};
use crate::root;
use runs::{Runs, Side};
use std::time::Duration;

const USAGE: &str = "\
cargo xtask functions [OPTIONS]
  --minutes M      the length of each run of torture [default: 1]
  --seconds N      stop each model, and each protocol's walks, after this time
  --profile NAME   build with this profile of cargo [default: release]
  --keep SIDES     reuse the last marks of `nodes`, `models` or `walks`, with commas between them";

/// The file that says why no default model executes a function.
const REASONS: &str = "xtask/src/functions/reasons.txt";

/// What the command line asks for.
struct Options {
    minutes: f64,
    limit: Duration,
    profile: String,
    kept: Vec<Side>,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self, String> {
        let (limit, profile) = (Duration::MAX, "release".to_string());
        let mut options = Options { minutes: 1.0, limit, profile, kept: Vec::new() };
        for pair in arguments.chunks(2) {
            let [name, value] = pair else { return Err(USAGE.to_string()) };
            let wrong = |wanted: &str| format!("{name} {value}: give {wanted}");
            let number = value.parse().ok().filter(|number: &f64| *number > 0.0);
            match name.as_str() {
                "--minutes" => {
                    options.minutes = number.ok_or_else(|| wrong("a positive number"))?
                }
                "--seconds" => {
                    let limit = number.and_then(|it| Duration::try_from_secs_f64(it).ok());
                    options.limit = limit.ok_or_else(|| wrong("a positive number"))?;
                }
                "--profile" => options.profile.clone_from(value),
                "--keep" => {
                    let named = |name| Side::ALL.into_iter().find(|side| side.name() == name);
                    let sides: Option<_> = value.split(',').map(named).collect();
                    options.kept = sides.ok_or_else(|| wrong("`nodes`, `models` or `walks`"))?;
                }
                _ => return Err(format!("there is no option `{name}`\n\n{USAGE}")),
            }
        }
        Ok(options)
    }
}

/// Builds the marked program, runs it, and compares the marks with the reasons.
pub fn command(arguments: &[String]) -> Result<(), String> {
    let options = Options::parse(arguments)?;
    let (root, folder) = (root(), root().join("target/functions"));
    let reasons = report::read(root, REASONS)?;
    let source = folder.join("source");
    let functions = instrument::copy(root, &source)?;
    let sides = Vec::from_iter(Side::ALL.into_iter().filter(|side| !options.kept.contains(side)));
    if !sides.is_empty() {
        let build = ["build", "--profile", &options.profile, "--workspace", "--bin", "chainring"];
        let program = copy::executable(&source, &folder, &build)?;
        let runs = Runs { program: &program, folder: &folder, functions: &functions };
        for side in sides {
            runs.run(side, options.minutes, options.limit)?;
        }
    }
    let [nodes, models, walks] = Side::ALL.map(|side| side.marked(&folder));
    let marked = compare::Marked { nodes: nodes?, models: models?, walks: walks? };
    print!("{}", marked.summary(&functions, &reasons));
    let wrong = marked.complaints(&functions, &reasons);
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}
