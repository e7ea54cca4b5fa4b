//! The groups in which `check --list` and the explorer's index show the models.

use chainring_proofs::internal::catalogue::{ActorSystem, Config, Model, Steps};

/// The place and the title of a group.
pub type Group = (usize, &'static str);

/// The group of the models that are no systems of actors.
pub const COMPONENTS: Group = (12, "Components of a node");

/// Returns a model's group.
pub fn group(model: &Model) -> Group {
    model.actors().map_or(COMPONENTS, group_of_system)
}

/// Returns the group of a system of actors.
pub fn group_of_system(entry: &ActorSystem) -> Group {
    if entry.steps == Steps::Fair {
        return (11, "Liveness");
    }
    match (&entry.config, entry.name.split('-').next()) {
        (Config::Chain(_), Some("sync")) => (1, "Chain: slow disks"),
        (Config::Chain(_), Some("copies")) => (2, "Chain: minimum copies"),
        (Config::Chain(_), Some("grow")) => (3, "Chain: a replica joins"),
        (Config::Chain(_), Some("return")) => (4, "Chain: a replica returns"),
        (Config::Chain(_), Some("batch")) => (0, "Chain: transactions, expiry"),
        (Config::Chain(_), Some("change")) => (4, "Chain: coordinators change"),
        (Config::Chain(_), _) => (0, "Chain replication"),
        (Config::Ring(config), _) if config.plan.is_empty() && config.coordinators == 0 => {
            (5, "Quorum ring")
        }
        (Config::Ring(_), _) => (6, "Ring: membership changes"),
        (Config::Coordinators(_), _) => (7, "Consensus on views"),
        (Config::Membership(_), _) => (8, "Failure detection"),
        (Config::Witnesses(_), _) => (9, "Disk rollback detection"),
        (Config::Front(_), _) => (10, "Client connections"),
    }
}
