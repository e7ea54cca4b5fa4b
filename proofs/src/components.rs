//! Models of the state machines that a node runs beside its replication protocol.
//!
//! Each runs the same code as a node does, and abstracts the rest of the cluster to what
//! the protocols' own models verify. They are plain stateright models, and not systems of actors.

mod audit;
mod busy;
mod clocks;
mod connection;
mod fatal;
mod fetch;
mod gossip;
mod group;
pub(crate) mod group_writes;
mod import;
mod leaving;
mod listing;
mod memory;
mod metadata;
mod moves;
mod operations;
mod pages;
pub(crate) mod partial;
mod race;
mod reader;
mod recovery;
mod resume;
mod rollback;
mod roster;
mod route;
mod snapshot;
mod spec_steps;
mod steps;

use crate::checker::erased::{Searchable, search};
use crate::checker::plain::PlainModel;
use crate::checker::run::Report;
use crate::mutants::Catch;
use crate::record;
use chainring_commands::internal::cold;
use std::sync::Arc;

/// Returns all models. The first word of a model's name is its family.
pub fn all() -> Vec<System> {
    let mut all = connection::systems();
    all.extend([audit::system(), fetch::system(), listing::system()]);
    all.extend(group::systems());
    all.extend(group_writes::systems());
    all.extend(busy::systems());
    all.extend(clocks::systems());
    all.extend(fatal::systems());
    all.extend([race::system(), resume::system(), snapshot::system()]);
    all.extend(pages::systems());
    all.extend(partial::systems());
    all.extend(import::systems());
    all.extend(reader::systems());
    all.extend(roster::systems());
    all.push(gossip::system());
    all.push(rollback::system());
    all.extend(leaving::systems());
    all.extend(memory::systems());
    all.extend(metadata::systems());
    all.push(operations::system());
    all.push(recovery::system());
    all.extend(moves::systems());
    all.push(route::system());
    cold::sort_by_key(&mut all, System::family);
    all
}

type Build = Arc<dyn Fn() -> Box<dyn Searchable> + Send + Sync>;

/// A named model.
#[derive(Clone)]
pub struct System {
    /// The name for `chainring check`.
    pub name: &'static str,
    /// What the model contains, with its bounds.
    pub configuration: &'static str,
    /// The pinned number of unique states.
    pub states: usize,
    /// The mutants that this model catches.
    pub mutants: Vec<Mutant>,
    build: Build,
}

/// A model with one rule disabled.
#[derive(Clone)]
pub struct Mutant {
    /// The name for `chainring check --mutant`.
    pub name: &'static str,
    /// The property that it must violate.
    pub property: &'static str,
    build: Build,
}

impl System {
    /// Describes a model. `build` takes the rule to disable, and each mutant is a name, a rule and
    /// the violated property.
    pub(crate) fn new<R: Copy + Send + Sync + 'static, M: Searchable + 'static>(
        name: &'static str,
        configuration: &'static str,
        build: impl Fn(Option<R>) -> M + Copy + Send + Sync + 'static,
        mutants: &[(&'static str, R, &'static str)],
    ) -> Self {
        let without = |rule| -> Build { Arc::new(move || Box::new(build(rule))) };
        let mutant =
            |&(name, rule, property)| Mutant { name, property, build: without(Some(rule)) };
        let mutants = mutants.iter().map(mutant).collect();
        let states = record::of(name).map_or(0, |it| it.unique_states);
        System { name, configuration, states, mutants, build: without(None) }
    }

    /// Returns the name that selects this model and its siblings.
    pub fn family(&self) -> &'static str {
        self.name.split_once('-').map_or(self.name, |(family, _)| family)
    }

    /// Builds the model.
    pub fn model(&self) -> PlainModel {
        PlainModel((self.build)())
    }

    /// Explores every reachable state.
    pub fn search(&self) -> Report {
        self.named(search((self.build)(), None))
    }

    /// Searches for a shortest counterexample of one of this model's mutants.
    pub fn hunt(&self, Mutant { name: mutant, property, build }: &Mutant) -> Catch {
        let report = self.named(search(build(), Some(property)));
        let violated = report.verdict(property).filter(|verdict| !verdict.stands);
        let length = violated.and_then(|verdict| Some(verdict.trace.as_ref()?.steps.len()));
        let (model, states, caught) = (self.name, report.unique_states, length.is_some());
        let length = length.unwrap_or(0);
        Catch { mutant, model, property, caught, stuck: None, length, states, report }
    }

    fn named(&self, report: Report) -> Report {
        Report { name: self.name.into(), configuration: self.configuration.into(), ..report }
    }
}

impl Mutant {
    /// Builds the model that lacks the rule.
    pub fn model(&self) -> PlainModel {
        PlainModel((self.build)())
    }
}
