//! A model and a mutant, as a command line names them.

use crate::cli::me;
use chainring_proofs::internal::catalogue;
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::runs::{AnyMutant, Variant};

/// Returns whether `typed` is a mutant's name, perhaps with hyphens for its spaces.
pub fn is_spelled(name: &str, typed: &str) -> bool {
    name.replace(' ', "-") == typed.replace(' ', "-")
}

/// Returns whether a release had this mutant in this model, although another model has it now.
pub fn has_moved(mutant: &str, model: &str) -> bool {
    model == "busy-timers" && is_spelled("a cut member's heartbeats are answered", mutant)
}

/// The mutant of this name.
pub fn mutant(name: &str) -> Result<AnyMutant, String> {
    let known = AnyMutant::names().find(|known| is_spelled(known, name));
    known.and_then(AnyMutant::named).ok_or_else(|| {
        format!(
            "there is no mutant `{name}`. Similar names are {}; `{} check --mutants --list` shows \
             all",
            catalogue::nearest(name, AnyMutant::names()),
            me()
        )
    })
}

/// The model of this name, perhaps as a mutant. A mutant alone means the model that catches it.
pub fn named(model: Option<&str>, mutant: Option<&str>) -> Result<Option<Variant>, String> {
    let mutant = mutant.map(self::mutant).transpose()?;
    let Some(model) = model else { return Ok(mutant.map(Variant::from)) };
    let entry = catalogue::find(model).ok_or_else(|| catalogue::unknown(model))?;
    Ok(Some(entry.variant(mutant)))
}

/// Prints the commands that show a run.
pub fn say_how_to_open(variant: &Variant, path: &str) {
    say_how_to_open_run(variant.system().name, variant.mutant().map(AnyMutant::name), path);
}

/// Prints the commands that show a run of any model.
pub fn say_how_to_open_run(model: &str, mutant: Option<&str>, path: &str) {
    let mutant = mutant.map(|name| format!(" --mutant \"{name}\""));
    let run = format!("{model}{} --path {path}", mutant.unwrap_or_default());
    say!("  as a picture: {} draw {run}", me());
    say!("  step by step: {} explore {run}", me());
}
