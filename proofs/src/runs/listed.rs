//! The mutants that a model of the catalogue catches.

use super::AnyMutant;
use crate::checker::run::Watcher;
use crate::models::{Model, controls};
use crate::mutants::MutantResult;
use crate::{claim, components};

/// A mutant of a protocol or of a component.
pub enum Mutant {
    /// The mutant of a system of actors.
    Actors(Box<AnyMutant>),
    /// The mutant of a component, with its model.
    Component(components::System, components::Mutant),
}

/// Returns the mutants that these models catch: those of the protocols first.
pub fn mutants(models: &[Model]) -> Vec<Mutant> {
    let is_caught = |model: &str| models.iter().any(|it| it.name() == model);
    let of_actors = controls::all().filter(|control| is_caught(control.model));
    let of_actors = of_actors.filter_map(|control| AnyMutant::without(control.rule));
    let mut all = Vec::from_iter(of_actors.map(Box::new).map(Mutant::Actors));
    for model in models {
        if let Model::Component(system) = model {
            let own = system.mutants.iter().cloned();
            all.extend(own.map(|mutant| Mutant::Component(system.clone(), mutant)));
        }
    }
    all
}

impl Mutant {
    /// Returns the name for `chainring check --mutant`.
    pub fn name(&self) -> &'static str {
        match self {
            Mutant::Actors(mutant) => mutant.name(),
            Mutant::Component(_, mutant) => mutant.name,
        }
    }

    /// Returns the name of the model that catches the mutant.
    pub fn model(&self) -> &'static str {
        match self {
            Mutant::Actors(mutant) => mutant.system.name,
            Mutant::Component(system, _) => system.name,
        }
    }

    /// Returns the property that the mutant must violate.
    pub fn property(&self) -> &'static str {
        match self {
            Mutant::Actors(mutant) => mutant.violates(),
            Mutant::Component(_, mutant) => mutant.property,
        }
    }

    /// Describes the rule that the mutant breaks. For a component, that is the property.
    pub fn rule(&self) -> String {
        match self {
            Mutant::Actors(mutant) => mutant.rule(),
            Mutant::Component(_, mutant) => {
                claim::sentence(mutant.property).unwrap_or_default().to_string()
            }
        }
    }

    /// Searches for the mutant's counterexample. A component's model reports no progress.
    pub fn hunt(&self, progress: Option<Watcher>) -> MutantResult {
        match self {
            Mutant::Actors(mutant) => mutant.hunt(progress),
            Mutant::Component(system, mutant) => system.hunt(mutant),
        }
    }
}
