//! Selects the models of a node's components, such as `connection`, which are not in the catalogue.

use super::{CheckArgs, quick};
use crate::lab::variant::is_spelled;
use chainring_proofs::catalogue::{self, Effort};
use chainring_proofs::components::{self, System};

/// The name that means all of these models.
const ALL: &str = "components";

/// The models that a command line names, by where they are kept.
pub(super) struct Selection {
    pub components: Vec<System>,
    /// The patterns for the catalogue, or `None` if only components are named.
    pub others: Option<Vec<String>>,
}

/// Splits the names of models. Without names, all components are selected, unless an option is only
/// for systems of actors.
pub(super) fn select(args: &CheckArgs) -> Result<Selection, String> {
    let is_for_actors = [
        (args.bounds, "--bounds"),
        (args.liveness, "--liveness"),
        (args.refinement, "--refinement"),
        (args.certificate.is_some(), "--certificate"),
    ];
    let option = is_for_actors.iter().find_map(|(is_given, name)| is_given.then_some(*name));
    let is_pattern = |model: &String| {
        model.ends_with('*')
            && catalogue::select(std::slice::from_ref(model), Effort::Partial).is_ok()
    };
    let mut components = components::all();
    let is_other =
        |model: &&String| is_pattern(model) || !components.iter().any(|it| names(model, it));
    let others = Vec::from_iter(args.models.iter().filter(is_other).cloned());
    if let Some(option) = option {
        if let Some(model) = args.models.iter().find(|model| !others.contains(model)) {
            return Err(format!("`{model}` names a model of a component: leave out {option}"));
        }
        components.clear();
    }
    if args.models.is_empty() {
        return Ok(Selection { components, others: Some(others) });
    }
    components.retain(|system| args.models.iter().any(|model| names(model, system)));
    Ok(Selection { components, others: Some(quick::expand(&others)).filter(|it| !it.is_empty()) })
}

fn names(model: &str, system: &System) -> bool {
    [ALL, system.family(), system.name].contains(&model)
        || model.strip_suffix('*').is_some_and(|prefix| system.name.starts_with(prefix))
}

/// Returns the names of a component's mutant and of its model, if one is spelled so.
pub(super) fn with_mutant(typed: &str) -> Option<(&'static str, &'static str)> {
    components::all().iter().find_map(|system| {
        Some((system.mutants.iter().find(|it| is_spelled(it.name, typed))?.name, system.name))
    })
}
