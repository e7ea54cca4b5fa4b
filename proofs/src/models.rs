//! The catalogue of all models that `chainring check` runs.

mod checks;
pub(crate) mod controls;
pub mod custom;
pub(crate) mod lack;
mod question;
pub mod quick;
mod select;
mod system;

pub use crate::checker::entry::{Effort, Steps};
pub(crate) use question::{Question, named_pruning};
pub(crate) use select::select_among;
pub use select::{nearest, select, select_endings, unknown};
pub use system::{ActorSystem, Config, HasSystem};

use crate::checker::entry::Entry;
use crate::checker::intern::Interned;
use crate::checker::run::{Options, Report};
use crate::simulate::dice::Dice;
use crate::{chain, components, coordinators, front, membership, ring, witness};
use std::sync::LazyLock;

/// A model of the catalogue.
#[derive(Clone)]
pub enum Model {
    /// A system of actors, for Chainring's checker.
    Actors(Box<ActorSystem>),
    /// A plain stateright model of a state machine beside the protocols.
    Component(components::System),
}

impl Model {
    /// Returns the name on the command line. Its first word is the model's family.
    pub fn name(&self) -> &'static str {
        match self {
            Model::Actors(system) => system.name,
            Model::Component(system) => system.name,
        }
    }

    /// Describes the model in one line.
    pub fn about(&self) -> &'static str {
        match self {
            Model::Actors(system) => system.about,
            Model::Component(system) => system.configuration,
        }
    }

    /// Describes what the model contains, with its bounds.
    pub fn configuration(&self) -> String {
        self.actors().map_or_else(|| self.about().to_string(), ActorSystem::configuration)
    }

    /// Returns the cost class, which decides whether the model is checked by default.
    pub fn effort(&self) -> Effort {
        self.actors().map_or(Effort::Default, |system| system.effort)
    }

    /// Returns whether the model checks liveness, and no safety.
    pub fn is_of_liveness(&self) -> bool {
        self.actors().is_some_and(|system| system.steps == Steps::Fair)
    }

    /// Returns the system, if the model consists of actors.
    pub fn actors(&self) -> Option<&ActorSystem> {
        match self {
            Model::Actors(system) => Some(system),
            Model::Component(_) => None,
        }
    }

    /// Checks the model. A component's is always searched breadth first, to its end.
    pub fn run(&self, options: &Options) -> Report {
        match self {
            Model::Actors(system) => system.run(None, options),
            Model::Component(system) => system.search(),
        }
    }
}

impl From<ActorSystem> for Model {
    fn from(system: ActorSystem) -> Self {
        Model::Actors(Box::new(system))
    }
}

/// Returns all models: the [`systems`], and then those of components.
pub fn all() -> Vec<Model> {
    let systems = systems().iter().cloned().map(Model::from);
    systems.chain(components::all().into_iter().map(Model::Component)).collect()
}

/// Returns the systems of actors: first those for safety, and then those for liveness.
pub fn systems() -> &'static [ActorSystem] {
    fn of<C>(entries: Vec<Entry<C>>, config: fn(C) -> Config) -> Vec<ActorSystem> {
        entries.into_iter().map(|entry| entry.map(config).into()).collect()
    }
    static SYSTEMS: LazyLock<Vec<ActorSystem>> = LazyLock::new(|| {
        let families = [
            of(coordinators::models::all(), Config::Coordinators),
            of(membership::models::all(), Config::Membership),
            of(witness::models::all(), Config::Witnesses),
            of(front::models::all(), Config::Front),
            of(chain::models::built_in(), Config::Chain),
            of(ring::models::built_in(), Config::Ring),
            of(coordinators::liveness::models(), Config::Coordinators),
            of(membership::liveness::models(), Config::Membership),
            of(witness::liveness::models(), Config::Witnesses),
            of(front::liveness::models(), Config::Front),
            of(chain::liveness::built_in(), Config::Chain),
            of(ring::liveness::built_in(), Config::Ring),
        ];
        families.into_iter().flatten().collect()
    });
    &SYSTEMS
}

/// Finds a system of actors by name. Also accepts the unlisted models of [walks](crate::walk):
/// `walk-ring-7` is the ring model generated from seed 7. `chain,replicas=4` is a custom system,
/// and `walk-chain,replicas=4` the model of its walks.
pub fn find(name: &str) -> Option<ActorSystem> {
    if custom::is_custom(name) {
        return custom::entry(name).ok();
    }
    if let Some(system) = name.strip_prefix("walk-").filter(|it| custom::is_custom(it)) {
        let config = match custom::walked(system).ok()? {
            Config::Chain(config) => Config::Chain(chain::walk::unbounded(config).0),
            Config::Ring(config) => Config::Ring(ring::walk::unbounded(config).0),
            _ => return None,
        };
        return Some(of_walk(name, config));
    }
    if let Some((protocol, seed)) = name.strip_prefix("walk-").and_then(|it| it.split_once('-')) {
        return Some(of_walk(name, drawn(protocol, seed.parse().ok()?)?));
    }
    systems().iter().find(|system| system.name == name).cloned()
}

fn of_walk(name: &str, config: Config) -> ActorSystem {
    let name = Interned::get(Interned::new(name.to_string()));
    Entry::new(name, "the system of a random walk", config).partial().into()
}

/// Generates the configuration for a random walk from a protocol's name and a seed.
pub(crate) fn drawn(protocol: &str, seed: u64) -> Option<Config> {
    let dice = &mut Dice::new(seed);
    match protocol {
        "chain" => Some(Config::Chain(chain::walk::draw(dice))),
        "ring" => Some(Config::Ring(ring::walk::draw(dice))),
        _ => None,
    }
}
