//! A mutant, as it is asked for.

use chainring_model::{Mechanism, Rule};
use chainring_proofs::catalogue;
use std::path::Path;

/// The options of nodes that lack a mechanism, where the program can run such nodes.
pub fn options(program: Option<&Path>, mutant: &str) -> Result<Vec<String>, String> {
    mechanism(mutant)?;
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
    let lacks = Mechanism::ALL.iter().find(|lacks| lacks.mutant() == mutant);
    lacks.copied().ok_or_else(|| {
        let me = crate::cli::me();
        let rules = Rule::ALL.iter().map(|rule| rule.mutant());
        if rules.clone().any(|name| name == mutant) {
            return format!(
                "this command cannot run the mutant `{mutant}`. `{me} draw --mutant \"{mutant}\"`, \
                 without other options, shows how it fails"
            );
        }
        let names = Mechanism::ALL.iter().map(|lacks| lacks.mutant()).chain(rules);
        format!(
            "there is no mutant `{mutant}`. Near to it are {}; `{me} check --mutants` runs all {}",
            catalogue::nearest(mutant, names),
            Mechanism::ALL.len() + Rule::ALL.len()
        )
    })
}
