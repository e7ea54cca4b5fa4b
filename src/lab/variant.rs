//! A model and a mutant, as a command line names them.

use crate::cli::me;
use chainring_proofs::catalogue;
use chainring_proofs::runs::{AnyMutant, Variant};

/// The mutant of this name.
pub fn mutant(name: &str) -> Result<AnyMutant, String> {
    AnyMutant::named(name).ok_or_else(|| {
        format!(
            "there is no mutant `{name}`. Similar names are {}; `{} check --mutants --list` shows \
             all {}",
            catalogue::nearest(name, AnyMutant::names()),
            me(),
            AnyMutant::names().count()
        )
    })
}

/// The model of this name, perhaps as a mutant. A mutant alone means the model that catches it.
pub fn named(model: Option<&str>, mutant: Option<&str>) -> Result<Option<Variant>, String> {
    let mutant = mutant.map(self::mutant).transpose()?;
    let Some(model) = model else { return Ok(mutant.map(Variant::from)) };
    let entry = catalogue::find(model).ok_or_else(|| catalogue::unknown(model))?;
    Ok(Some(Variant::new(entry, mutant)))
}

/// Prints the commands that show a run.
pub fn say_how_to_open(variant: &Variant, path: &str) {
    let mutant = variant.mutant().map(|it| format!(" --mutant \"{}\"", it.name()));
    let run = format!("{}{} --path {path}", variant.entry().name, mutant.unwrap_or_default());
    say!("  as a picture: {} draw {run}", me());
    say!("  step by step: {} explore {run}", me());
}
