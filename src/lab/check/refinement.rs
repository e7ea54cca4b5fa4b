//! `chainring check --mutants --refinement`: mutants against the specifications alone.

use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::output::print_json;
use crate::lab::table::count;
use chainring_proofs::internal::catalogue::{HasSystem, Mutant};
use chainring_proofs::refinement::{self, Tally};
use chainring_proofs::runs::refinement::{hunt, unspecified};
use std::collections::BTreeMap;
use std::process::ExitCode;

/// Prints how many steps this process has checked against the specifications, if any.
pub fn say_total() {
    let total = refinement::total();
    if total != Tally::default() {
        say!("{total}");
    }
}

/// Runs each mutant whose rule is in a specification, and lists the others. Succeeds only if all
/// of the former fail the refinement check.
pub fn check(mutants: Vec<Mutant>, verbose: bool, json: bool) -> ExitCode {
    let mutants = Vec::from_iter(mutants.into_iter().filter_map(|mutant| match mutant {
        Mutant::Actors(mutant) => Some(mutant),
        Mutant::Component(..) => None,
    }));
    let (mut objects, mut others) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    let (mut specified, mut caught) = (0, 0);
    for mutant in &mutants {
        let (name, model, reason) = (mutant.name(), mutant.system().name, unspecified(mutant));
        let failure = reason.map_or_else(|| hunt(mutant), |_| None);
        specified += usize::from(reason.is_none());
        caught += usize::from(failure.is_some());
        if json {
            objects.push(serde_json::json!({
                "mutant": name, "model": model, "failure": failure, "unspecified": reason,
            }));
        } else if let Some(reason) = reason {
            others.entry(reason).or_default().push(name);
        } else {
            let text = failure.as_deref().unwrap_or("NOT CAUGHT");
            let text = if verbose { text } else { text.lines().last().unwrap_or(text) };
            say!("{name} ({model})\n  {}", text.replace('\n', "\n  "));
        }
    }
    if json {
        print_json(&objects);
    } else {
        others.iter().for_each(|(reason, names)| say!("\n{reason}\n  {}", names.join("\n  ")));
        say!(
            "\n{caught} of {} caught by refinement alone; {} more with a rule in no specification",
            count(specified, "mutant"),
            mutants.len() - specified
        );
    }
    let is_empty = specified == 0 && !mutants.is_empty();
    let evidence =
        if is_empty { Evidence::Empty } else { Evidence::of(caught, caught < specified) };
    Claims::one("refinement catches each mutant", evidence).exit_code(super::limits::INCOMPLETE)
}
