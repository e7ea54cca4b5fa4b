//! The groups in which `check --list` and the explorer's index show the models.

use chainring_proofs::catalogue::{Entry, Steps, Subject};

/// The place and the title of a group.
pub type Group = (usize, &'static str);

/// Returns a model's group.
pub fn group(entry: &Entry) -> Group {
    if entry.steps == Steps::Fair {
        return (11, "Liveness");
    }
    match (&entry.subject, entry.name.split('-').next()) {
        (Subject::Chain(_), Some("sync")) => (1, "Chain: slow disks"),
        (Subject::Chain(_), Some("copies")) => (2, "Chain: minimum copies"),
        (Subject::Chain(_), Some("grow")) => (3, "Chain: a replica joins"),
        (Subject::Chain(_), Some("return")) => (4, "Chain: a replica returns"),
        (Subject::Chain(_), Some("batch")) => (0, "Chain: transactions, expiry"),
        (Subject::Chain(_), Some("change")) => (4, "Chain: coordinators change"),
        (Subject::Chain(_), _) => (0, "Chain replication"),
        (Subject::Ring(setup), _) if setup.plan.is_empty() && setup.coordinators == 0 => {
            (5, "Quorum ring")
        }
        (Subject::Ring(_), _) => (6, "Ring: membership changes"),
        (Subject::Coordinators(_), _) => (7, "Consensus on views"),
        (Subject::Membership(_), _) => (8, "Failure detection"),
        (Subject::Witnesses(_), _) => (9, "Disk rollback detection"),
        (Subject::Front(_), _) => (10, "Client connections"),
    }
}
