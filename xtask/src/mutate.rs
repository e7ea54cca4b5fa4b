//! Mutates the protocols by machine, and says which mutations no check notices.
//!
//! ```sh
//! cargo xtask mutate build
//! cargo xtask mutate run --at chain/replica --seconds 600
//! cargo xtask mutate report --at chain/replica
//! cargo xtask mutate arms --at chain/replica
//! cargo xtask mutate changed
//! ```
//!
//! Named mechanisms have mutants, which [`chainring_proofs::mutants`] holds. What no mechanism
//! names is asked here: whether a wrong protocol passes. To build the protocols for each mutation
//! would take days, so `build` compiles all mutations at once into a copy of the workspace in
//! `target/mutation`, and `run` switches them on, one at a time, each in a process of its own.
//!
//! `run` first does every check without a mutation, and notes at which points the mutated value
//! would have been another one. A mutation is tried only where it could make a difference. It is
//! *caught* when a property falls or is not reached, something panics, or a unit test fails.
//! Where only the number of states or steps is another one, that is either harmless or a hole; and
//! so is a mutation that makes no difference.
//!
//! `run` can be stopped at any time, and goes on where it was; when a file has changed, its
//! mutations are tried again. With a greater `--states`, what has survived so far meets greater
//! models; with `--in chain-lease-council`, that model alone. `--at` chooses files, or a line of
//! one: `--at replica/updates.rs:406`.
//!
//! `changed` does all that for the files whose code is not that of the score in
//! `proofs/data/mutation.tsv`, and writes their score there. It fails where a survivor has no
//! reason. A mutation that has one meets only the unit tests there. CI runs it.
//!
//! `arms` says which models take which arms of the protocols, as far as `run` has done them. Arms
//! are no mutations, and `run` tries none of them.
//!
//! The score is of the unit tests, the default models of up to 50,000 states, the scripted runs,
//! and 50 seeds of each simulation. The moves between chains, in `commands/`, meet only models.
//! Function arguments are not mutated, nor are the lists of rules,
//! `prune.rs`, `obsolete.rs`, `mutants.rs`, `shipped.rs`, `sources.rs` and `model/store/`.

mod arms;
mod checks;
mod code;
pub mod copy;
pub mod places;
mod points;
pub mod report;
mod run;
mod score;
#[cfg(test)]
mod switch;
mod syntax;
#[cfg(test)]
mod tests;

use crate::root;
use std::path::Path;
use std::time::Duration;

const USAGE: &str = "cargo xtask mutate changed | build | run [--at PART] [--seconds N] [--seeds N] \
                     [--states N | --in CHECK] | report [--at PART] | arms [--at PART] | one CHECK";

/// The score is of the models of up to so many states.
const STATES: usize = 50_000;

/// The score is of so many seeds of each system.
const SEEDS: usize = 50;

/// Mutates the files whose code is not that of the score, and writes their score.
fn changed(root: &Path, folder: &Path) -> Result<(), String> {
    let files = score::changed(root)?;
    println!("{} files of the protocols have changed since {}", files.len(), score::FILE);
    if !files.is_empty() {
        copy::build(root, folder)?;
    }
    let mut errors = Vec::new();
    for at in files {
        let (time, seeds) = (Duration::MAX, SEEDS as u64);
        let options =
            run::Options { at, time, states: STATES, seeds, only: None, trusts_reasons: true };
        run::run(root, folder, &options)?;
        match report::report(root, folder, &options.at) {
            Ok(rows) => score::record(root, rows)?,
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
}

/// Runs the step that the first argument names.
pub fn command(arguments: &[String]) -> Result<(), String> {
    let root = root();
    let folder = root.join("target/mutation");
    let option = |name: &str| {
        let place = arguments.iter().position(|argument| argument == name)?;
        arguments.get(place + 1).cloned()
    };
    let number = |name: &str, otherwise: usize| match option(name) {
        None => Ok(otherwise),
        Some(text) => text.parse().map_err(|_| format!("{name} {text}: that is no number")),
    };
    let at = option("--at").unwrap_or_default();
    match arguments.first().map(String::as_str) {
        Some("build") => copy::build(root, &folder).map(|_| ()),
        Some("run") => {
            let time = Duration::from_secs(number("--seconds", usize::MAX)? as u64);
            let (states, seeds) = (number("--states", STATES)?, number("--seeds", SEEDS)? as u64);
            let (only, trusts_reasons) = (option("--in"), false);
            run::run(root, &folder, &run::Options { at, time, states, seeds, only, trusts_reasons })
        }
        Some("changed") => changed(root, &folder),
        Some("report") => report::report(root, &folder, &at).map(|_| ()),
        Some("arms") => arms::arms(root, &folder, &at),
        Some("one") => {
            checks::print_one(arguments.get(1).ok_or(USAGE)?);
            Ok(())
        }
        _ => Err(USAGE.to_string()),
    }
}
