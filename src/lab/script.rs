//! A counterexample as a file: `chainring check --mutant NAME --script FILE` writes it, and
//! `chainring enact FILE` takes real processes through it.
//!
//! The file is a [schedule](chainring_proofs::checker::schedule), with one step per line. Its first
//! line names the mutant, which determines the model and the violated property. It may be edited,
//! as long as its steps still violate that property.

use crate::cli::common::output;
use crate::lab::mutant::mechanism;
use chainring::files;
use chainring_model::Mechanism;
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::picture::Picture;
use chainring_proofs::runs::{AnyMutant, Variant};
use std::path::Path;

/// What the first line has before the name of the mutant.
const FIRST: &str = "// mutant: ";

/// How many bytes a script has at the most: a thousand steps.
const LONGEST: usize = 256 << 10;

/// The run by which a check catches a mutant.
pub fn counterexample(lacks: Mechanism) -> Result<Picture, String> {
    Variant::from(AnyMutant::from(lacks)).search(None, None)
}

/// Writes the counterexample of a mutant.
pub fn write(lacks: Mechanism, file: &Path) -> Result<(), String> {
    let (picture, at) = (counterexample(lacks)?, file.display());
    output::write(file, text(lacks, &picture))?;
    say!("{}: {} steps, in {at}", picture.title, picture.steps().count());
    say!("on real processes: {} reproduce {at}", crate::cli::me());
    Ok(())
}

fn text(lacks: Mechanism, picture: &Picture) -> String {
    let mutant = AnyMutant::from(lacks);
    let (name, falls, model) = (lacks.mutant(), mutant.violates(), mutant.system().name);
    let steps: String = picture.steps().map(|step| format!("{step}\n")).collect();
    format!(
        "{FIRST}{name}\n// After these steps `{falls}` is violated in the model {model}.\n{steps}"
    )
}

/// Reads a script. Returns its mutant, and the run that its steps produce in the model.
pub fn read(file: &Path) -> Result<(Mechanism, Picture), String> {
    let at = file.display();
    let text = files::read_text(file);
    let text = text.map_err(|error| format!("cannot read the script {at}: {error}"))?;
    match text.len() {
        LONGEST.. => Err(format!("{at} is not a script: a script has fewer than {LONGEST} bytes")),
        _ => follow(&text).map_err(|why| format!("{at}: {why}")),
    }
}

fn follow(text: &str) -> Result<(Mechanism, Picture), String> {
    let first = text.lines().map(str::trim).find(|line| !line.is_empty());
    let name = first.and_then(|line| line.strip_prefix(FIRST)).ok_or_else(|| {
        let me = crate::cli::me();
        format!("a script begins with `{FIRST}NAME`; `{me} check --mutant NAME --script FILE` writes one")
    })?;
    let lacks = mechanism(name.trim())?;
    let mutant = AnyMutant::from(lacks);
    let (falls, model) = (mutant.violates(), mutant.system().name);
    let followed = mutant.system().follow(Some(lacks.into()), text, None);
    if let Some(stuck) = followed.stuck {
        return Err(stuck);
    }
    let sight = mutant.system().look(Some(lacks.into()), &followed.trace.path);
    let sight = sight.filter(|sight| sight.fallen.contains(&falls)).ok_or_else(|| {
        format!("where these steps end in {model}, `{falls}` is not violated: nothing can be shown")
    })?;
    Ok((lacks, Picture { title: format!("{model}, {}", lacks.mutant()), ..sight.picture }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(mutant: &str) -> String {
        let lacks = mechanism(mutant).expect("a mutant");
        text(lacks, &counterexample(lacks).expect("it fails"))
    }

    #[test]
    fn a_script_is_read_as_the_run_that_was_written() {
        for mutant in ["dirty key answered locally", "quorum of one"] {
            let script = written(mutant);
            for saved in [script.clone(), format!("\u{feff}\n{}", script.replace('\n', " \r\n"))] {
                let file = tempfile::NamedTempFile::new().expect("a file");
                std::fs::write(&file, saved).expect("it is ours");
                let (lacks, picture) = read(file.path()).expect("it is a script");
                assert_eq!(text(lacks, &picture), script);
            }
        }
    }

    #[test]
    fn a_script_that_shows_nothing_gets_a_sentence() {
        let script = written("dirty key answered locally");
        let shorter = script.lines().take(4).collect::<Vec<_>>().join("\n");
        for (wrong, said) in [
            (String::new(), "a script begins with `// mutant: NAME`"),
            (script.replace("locally", "localy"), "Similar names are `dirty key answered locally`"),
            (shorter.clone(), "`linearizable` is not violated"),
            (format!("{shorter}\nr0: crash"), "`r0: crash`, is not possible"),
            (format!("{shorter}\nr9: crash"), "no actor `r9`"),
            (format!("{shorter}\ncrash"), "`crash` is not a step"),
        ] {
            let why = follow(&wrong).map(|(lacks, _)| lacks).expect_err(said);
            assert!(why.contains(said), "{why}");
        }
    }
}
