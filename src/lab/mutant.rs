//! Resolves the name of a mutant for commands that run real nodes.

use crate::lab::variant;
use chainring_model::Mechanism;
use std::path::Path;

/// Returns the node options that enable a mutant, or an error if the program cannot run mutants.
pub fn options(program: Option<&Path>, mutant: &str) -> Result<Vec<String>, String> {
    let mutant = mechanism(mutant)?.mutant();
    if program.is_none() && !cfg!(feature = "mutants") {
        let hint = "this build cannot run mutants. Build one that can with `cargo build --release \
            --features mutants --target-dir target/mutants`, and add `--program \
            target/mutants/release/chainring`";
        return Err(hint.into());
    }
    Ok(vec!["--mutant".to_string(), mutant.to_string()])
}

/// The mechanism that a mutant lacks.
pub fn mechanism(mutant: &str) -> Result<Mechanism, String> {
    let lacks = Mechanism::ALL.iter().find(|lacks| variant::is_spelled(lacks.mutant(), mutant));
    lacks.copied().ok_or_else(|| {
        variant::mutant(mutant).err().unwrap_or_else(|| {
            format!(
                "the mutant `{mutant}` runs only in models: `{} check --mutant \"{mutant}\"` shows \
                 how it fails",
                crate::cli::me()
            )
        })
    })
}
