//! The named models of the rollback detector.

use super::{Reached, Setup};
use crate::checker::entry::Entry;

/// Returns the rollback detector's safety models.
pub fn all() -> Vec<Entry<Setup>> {
    vec![
        Entry::new(
            "disks-two",
            "a node starts with an older copy of its disk, and another one has seen more",
            Setup::new(2, [Reached::Refused, Reached::Harmless]),
        ),
        Entry::new(
            "disks-new",
            "a new store, with as many records, replaces a node's disk",
            Setup { renewed: true, ..Setup::new(2, [Reached::Refused, Reached::Harmless]) },
        ),
        Entry::new(
            "disks-crash",
            "an older copy, and a crash of the node that has seen more",
            Setup { crashes: 1, ..Setup::new(2, [Reached::Refused, Reached::Harmless]) },
        ),
        Entry::new(
            "disks-three",
            "an older copy, and two other nodes, of which one may have seen less",
            Setup { records: 1, ..Setup::new(3, [Reached::Refused, Reached::Harmless]) },
        ),
        Entry::new(
            "disks-silent",
            "a rolled-back node starts without waiting for silent peers",
            Setup { impatient: true, ..Setup::new(2, [Reached::Refused, Reached::Unseen]) },
        ),
        Entry::new(
            "disks-again",
            "an older copy serves undetected, and its node starts once more",
            Setup {
                impatient: true,
                again: true,
                ..Setup::new(2, [Reached::Refused, Reached::Unseen])
            },
        ),
        Entry::new(
            "disks-unreduced",
            "every message stays, while a node starts with an older copy of its disk",
            Setup { records: 1, ..Setup::new(2, [Reached::Refused, Reached::Harmless]) },
        ),
        Entry::new(
            "disks-joined",
            "an older copy, and the node that has seen more joined after the start of this one",
            Setup { joined: true, ..Setup::new(2, [Reached::Refused, Reached::Harmless]) },
        ),
    ]
}
