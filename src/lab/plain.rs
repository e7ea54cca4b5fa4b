//! The models that are no systems of actors: those of components, and the specifications.

use crate::cli::me;
use crate::lab::spec;
use crate::lab::variant::{has_moved, is_spelled};
use chainring_proofs::checker::plain::{PlainModel, Run};
use chainring_proofs::checker::run::Finding;
use chainring_proofs::components::{self, System};
use chainring_proofs::internal::catalogue;
use chainring_spec::Specification;

/// A model of a component, perhaps as a mutant, or the small system of a specification.
#[derive(Clone)]
pub struct Plain {
    /// The name for `check`.
    pub name: String,
    /// What the model contains, with its bounds.
    pub configuration: &'static str,
    /// The mutant's name, and the property that it violates.
    pub mutant: Option<(&'static str, &'static str)>,
    /// The specification, if the model is of one.
    pub specification: Option<&'static Specification>,
}

impl Plain {
    /// Lists the specifications, the components' models, and their mutants.
    pub fn all() -> Vec<Plain> {
        let mut all = Vec::from_iter(Specification::all().iter().map(|specification| Plain {
            name: format!("spec-{}", specification.name()),
            configuration: specification.configuration(),
            mutant: None,
            specification: Some(specification),
        }));
        for System { name, configuration, mutants, .. } in components::all() {
            let mutants = mutants.iter().map(|it| Some((it.name, it.property)));
            let plain =
                |mutant| Plain { name: name.into(), configuration, mutant, specification: None };
            all.extend([None].into_iter().chain(mutants).map(plain));
        }
        all
    }

    /// Finds what a command line names. A mutant alone means the model that catches it. Returns
    /// `None` if the names are of a system of actors, or unknown.
    pub fn named(model: Option<&str>, mutant: Option<&str>) -> Result<Option<Plain>, String> {
        if let Some(name) = model.filter(|name| spec::is_spec(name)) {
            spec::named(name)?;
        }
        let all = Plain::all();
        let is_mutant = |it: &&Plain| match (it.mutant, mutant) {
            (Some((name, _)), Some(typed)) => is_spelled(name, typed),
            (own, typed) => own.is_none() && typed.is_none(),
        };
        let caught = all.iter().find(is_mutant).filter(|_| mutant.is_some());
        let model = model.filter(|model| !mutant.is_some_and(|it| has_moved(it, model)));
        let Some(model) = model else { return Ok(caught.cloned()) };
        let own: Vec<_> = all.iter().filter(|it| it.name == model).collect();
        if let Some(found) = own.iter().copied().find(is_mutant) {
            return Ok(Some(found.clone()));
        }
        let is_sibling = |it: &&Plain| {
            it.mutant.is_none()
                && it.name.split_once('-').is_some_and(|(family, _)| family == model)
        };
        let family: Vec<_> = all.iter().filter(is_sibling).map(|it| &*it.name).collect();
        match (own.first(), caught, mutant) {
            (Some(Plain { specification: Some(_), .. }), ..) => Err(format!(
                "`{model}` is a specification: leave out --mutant. `{} prove --mutants` drops its \
                 rules",
                me()
            )),
            (_, Some(Plain { name, .. }), Some(mutant)) => {
                Err(format!("the mutant `{mutant}` runs only in `{name}`: leave out `{model}`"))
            }
            (Some(_), _, Some(mutant)) => Err(format!(
                "`{model}` has no mutant `{mutant}`: `{} check {model} --mutants --list` prints \
                 the names",
                me()
            )),
            _ if family.is_empty() || catalogue::find(model).is_some() => Ok(None),
            _ => Err(format!("`{model}` is several models: choose one of {}", family.join(", "))),
        }
    }

    /// Returns the names of the model and of the mutant.
    pub fn title(&self) -> String {
        self.mutant.map_or(self.name.clone(), |(mutant, _)| format!("{}, {mutant}", self.name))
    }

    /// Says what the model is.
    pub fn about(&self) -> String {
        let about = match self.specification {
            Some(it) => format!(
                "A small system of the specification “{}” ({}). Nodes have letters, and other \
                 elements a sort and a number. A state leaves out what is zero or false.",
                it.name(),
                self.configuration
            ),
            None => format!("A model of a node's component: {}.", self.configuration),
        };
        let mutant = self.mutant.map(|(name, property)| {
            format!(" The mutant “{name}” has one deliberate bug, which violates “{property}”.")
        });
        about + &mutant.unwrap_or_default()
    }

    /// Builds the model.
    pub fn model(&self) -> PlainModel {
        if let Some(specification) = self.specification {
            return PlainModel::of_specification(specification);
        }
        let system = components::all().into_iter().find(|it| it.name == self.name);
        let system = system.expect("the name is from this list");
        let is_named =
            |it: &&components::Mutant| self.mutant.is_some_and(|(name, _)| name == it.name);
        system.mutants.iter().find(is_named).map_or_else(|| system.model(), |it| it.model())
    }

    /// Follows a path that a check has printed.
    pub fn follow(&self, path: &str) -> Result<Run, String> {
        self.model().follow(path).ok_or_else(|| {
            format!("`{}` has no run `{path}`: give a --path as a check prints it", self.title())
        })
    }

    /// Returns the path of a run that violates or reaches the property `shows`. Without one, that
    /// is a violation, or else the longest example.
    pub fn search(&self, shows: Option<&str>) -> Result<String, String> {
        let known = |shows: &str| {
            let all = self.model().properties();
            all.iter().copied().find(|name| *name == shows).ok_or_else(|| {
                let near = catalogue::nearest(shows, all.iter().copied());
                format!("`{}` has no property `{shows}`. Similar names are {near}", self.name)
            })
        };
        let until = shows.map(known).transpose()?.or(self.mutant.map(|(_, property)| property));
        let verdicts = self.model().search(until).properties.into_iter();
        let wanted = verdicts.filter(|it| until.is_none_or(|name| it.property == name));
        let found = wanted.filter_map(|it| Some((it.finding == Finding::Falls, it.trace?)));
        let best = found.max_by_key(|(is_violation, trace)| (*is_violation, trace.steps.len()));
        let none = || format!("no run of `{}` shows that: give a --path", self.title());
        best.map(|(_, trace)| trace.path).ok_or_else(none)
    }
}
