//! A named system of actors.

use crate::checker::crash_points::Order;
use crate::checker::entry::{Effort, Entry, Steps};
use crate::{chain, coordinators, front, membership, ring, witness};
use chainring_model::shipped::Feature;

/// A model that consists of actors.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ActorSystem {
    /// The name on the command line. Its first word is the model's family.
    pub name: &'static str,
    /// A one-line description of the model's purpose.
    pub about: &'static str,
    /// The cost class, which decides whether the model is checked by default.
    pub effort: Effort,
    /// The kind of search to run.
    pub steps: Steps,
    /// The configuration to build the model from.
    pub config: Config,
}

/// The configuration of a model, for any family of actors.
#[derive(Clone, Debug)]
pub enum Config {
    /// A chain.
    Chain(chain::Config),
    /// A ring.
    Ring(ring::Config),
    /// Coordinators without replicas or clients.
    Coordinators(coordinators::Setup),
    /// The ring's failure detector alone.
    Membership(membership::Setup),
    /// Rollback detectors, with disks that are rolled back.
    Witnesses(witness::Setup),
    /// Client connections in front of an abstract store.
    Front(front::Setup),
}

/// A mutant or a variant, which belongs to a system of actors.
pub trait HasSystem {
    /// Returns that system.
    fn system(&self) -> &ActorSystem;
}

impl From<Entry<Config>> for ActorSystem {
    fn from(Entry { name, about, effort, subject, steps }: Entry<Config>) -> Self {
        ActorSystem { name, about, effort, steps, config: subject }
    }
}

impl ActorSystem {
    /// Lists the node features that this model disables. Returns `None` unless it models a chain or
    /// a ring.
    pub fn switched_off(&self) -> Option<Vec<&'static str>> {
        let (coordinators, has_batches, is_reconfigurable, off) = match &self.config {
            Config::Chain(config) => (
                config.coordinators,
                config.has_batches(),
                config.is_reconfigurable(),
                config.switched_off(),
            ),
            Config::Ring(config) => (
                config.coordinators,
                config.has_batches(),
                config.is_reconfigurable(),
                config.switched_off(),
            ),
            Config::Coordinators(_)
            | Config::Membership(_)
            | Config::Witnesses(_)
            | Config::Front(_) => return None,
        };
        let absent = [
            (!has_batches).then_some("batches"),
            (coordinators == 0).then_some("coordinators"),
            (coordinators > 0 && !is_reconfigurable).then_some("changeable coordinators"),
        ];
        let off = absent.into_iter().flatten().chain(off.into_iter().map(Feature::name));
        Some(off.collect())
    }

    /// Describes the model's actors and bounds.
    pub fn configuration(&self) -> String {
        let torn = match self.steps {
            Steps::Whole | Steps::Graph | Steps::Fair => "",
            Steps::CrashPoints(Order::SaveFirst) => ", crashes within steps, saves first",
            Steps::CrashPoints(Order::SendFirst) => ", crashes within steps, sends first",
        };
        match &self.config {
            Config::Chain(config) => format!("{config}{torn}"),
            Config::Ring(config) => format!("{config}{torn}"),
            Config::Coordinators(config) => format!("{config}{torn}"),
            Config::Membership(config) => format!("{config}{torn}"),
            Config::Witnesses(config) => format!("{config}{torn}"),
            Config::Front(config) => format!("{config}{torn}"),
        }
    }
}
