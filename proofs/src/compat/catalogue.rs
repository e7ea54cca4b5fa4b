//! The released catalogue. Its types are closed, so it has only the systems of actors, and an entry
//! lacks the options for which the released `Setup`s have no room.

use crate::checker::entry;
use crate::models::{self, ActorSystem, Config, Effort, Model, Steps, named_pruning};
use crate::record::{RECORDS, Record};
use crate::{chain, coordinators, front, membership, ring, witness};
use std::sync::OnceLock;

/// A model of any protocol.
pub type Entry = entry::Entry<Subject>;

/// The [`Entry`] that a released method lends, once that has been called.
pub(crate) type Released = OnceLock<Entry>;

/// The configuration of a model, for any family of actors.
#[derive(Clone, Debug)]
pub enum Subject {
    /// A chain.
    Chain(chain::Setup),
    /// A ring.
    Ring(ring::Setup),
    /// Coordinators without replicas or clients.
    Coordinators(coordinators::Setup),
    /// The ring's failure detector alone.
    Membership(membership::Setup),
    /// Rollback detectors, with disks that are rolled back.
    Witnesses(witness::Setup),
    /// Client connections in front of an abstract store.
    Front(front::Setup),
}

impl From<ActorSystem> for Entry {
    fn from(ActorSystem { name, about, effort, steps, config }: ActorSystem) -> Self {
        let subject = match config {
            Config::Chain(config) => Subject::Chain(config.into()),
            Config::Ring(config) => Subject::Ring(config.into()),
            Config::Coordinators(setup) => Subject::Coordinators(setup),
            Config::Membership(setup) => Subject::Membership(setup),
            Config::Witnesses(setup) => Subject::Witnesses(setup),
            Config::Front(setup) => Subject::Front(setup),
        };
        Entry { name, about, effort, subject, steps }
    }
}

impl From<&Entry> for ActorSystem {
    /// Returns the catalogue's own model if the entry has its name and its setup. Any other entry
    /// has the options that its setup encodes.
    fn from(entry: &Entry) -> Self {
        let own = models::find(entry.name).map(|system| system.config);
        let config = match (entry.subject.clone(), own) {
            (Subject::Chain(setup), Some(Config::Chain(own))) if setup == own.clone().into() => {
                Config::Chain(own)
            }
            (Subject::Ring(setup), Some(Config::Ring(own))) if setup == own.clone().into() => {
                Config::Ring(own)
            }
            (Subject::Chain(setup), _) => {
                let config = setup.config();
                let pruning = named_pruning(entry.name, config.pruning);
                Config::Chain(chain::Config { pruning, ..config })
            }
            (Subject::Ring(setup), _) => {
                let config = setup.config();
                let pruning = named_pruning(entry.name, config.pruning);
                Config::Ring(ring::Config { pruning, ..config })
            }
            (Subject::Coordinators(setup), _) => Config::Coordinators(setup),
            (Subject::Membership(setup), _) => Config::Membership(setup),
            (Subject::Witnesses(setup), _) => Config::Witnesses(setup),
            (Subject::Front(setup), _) => Config::Front(setup),
        };
        let Entry { name, about, effort, steps, .. } = *entry;
        ActorSystem { name, about, effort, steps, config }
    }
}

/// Returns the models that match `patterns`, or all if there is no pattern. `chain-one` is the
/// model of that name. `chain` is no model's name, so it means all models whose names begin with
/// `chain-`. `chain-v*` means all whose names begin with `chain-v`.
///
/// # Errors
/// When a pattern matches no model. The message suggests similar names.
pub fn select(patterns: &[String], effort: Effort) -> Result<Vec<Entry>, String> {
    let systems = models::systems().iter().cloned().map(Model::from).collect();
    models::select_among(systems, patterns, effort).map(entries)
}

/// Selects among the liveness models, with the patterns of [`select`].
///
/// # Errors
/// When a pattern matches no liveness model.
pub fn select_endings(patterns: &[String], effort: Effort) -> Result<Vec<Entry>, String> {
    models::select_endings(patterns, effort).map(entries)
}

fn entries(models: Vec<Model>) -> Vec<Entry> {
    models.iter().filter_map(Model::actors).cloned().map(Entry::from).collect()
}

/// Finds a model by name. Also accepts the unlisted models of [walks](crate::walk): `walk-ring-7`
/// is the ring model generated from seed 7. `chain,replicas=4` is a custom system, and
/// `walk-chain,replicas=4` the model of its walks.
pub fn find(name: &str) -> Option<Entry> {
    models::find(name).map(Entry::from)
}

/// Returns all liveness models.
pub fn endings() -> Vec<Entry> {
    let systems = models::systems().iter().filter(|system| system.steps == Steps::Fair);
    systems.cloned().map(Entry::from).collect()
}

/// Returns all safety models.
pub fn all() -> Vec<Entry> {
    let systems = models::systems().iter().filter(|system| system.steps != Steps::Fair);
    systems.cloned().map(Entry::from).collect()
}

/// Returns the records of all systems of actors that have been searched exhaustively.
pub fn records() -> impl Iterator<Item = Record> {
    let is_of_actors = |record: &Record| models::systems().iter().any(|it| it.name == record.name);
    RECORDS.iter().copied().filter(is_of_actors)
}

/// Models whose sizes and operations come from the command line.
pub mod custom {
    use super::Entry;
    use crate::models::custom;

    pub use custom::is_custom;

    /// Builds the model that a name describes.
    ///
    /// # Errors
    /// When a setting is unknown or out of range.
    pub fn entry(name: &str) -> Result<Entry, String> {
        custom::entry(name).map(Entry::from)
    }

    /// Says why a system with crashes or view changes has no failover, if it has none.
    pub fn caveat(entry: &Entry) -> Option<&'static str> {
        custom::caveat(&entry.into())
    }
}

#[cfg(test)]
mod tests;
