//! The named models of the failure detector.

use super::{Reached, Setup};
use crate::checker::entry::{Entry, Steps};

/// Returns the failure detector's safety models.
pub fn all() -> Vec<Entry<Setup>> {
    let families = [lossless(), lossy(), three()];
    families.into_iter().flatten().collect()
}

/// Returns the models whose network only delays and duplicates messages.
fn lossless() -> Vec<Entry<Setup>> {
    vec![
        Entry::new(
            "members-two",
            "two members probe, suspect, declare dead and refute, each at any moment",
            Setup::new([3, 3]).reached([
                Reached::WronglySuspected,
                Reached::WronglyDead,
                Reached::DeadToEachOther,
                Reached::Refuted,
            ]),
        ),
        Entry::new(
            "members-crash",
            "either of two members crashes: its new incarnation overrides a tombstone",
            Setup::new([3, 1]).crashes(1, [0, 1]).reached([
                Reached::Found,
                Reached::StaleUnderWay,
                Reached::Restarted,
                Reached::Refuted,
            ]),
        ),
        Entry::new(
            "members-stale",
            "a member is declared dead, while a stale table lists it as alive",
            Setup { cut_off: Some(2), ..Setup::new([3, 0, 0]) }
                .comparing([0])
                .reached([Reached::StaleUnderWay]),
        ),
        Entry::new(
            "members-confirm",
            "two members suspect a third, and confirm each other's suspicion",
            Setup { cut_off: Some(2), ..Setup::new([2, 2, 0]) }
                .reached([Reached::Confirmed, Reached::StaleUnderWay]),
        ),
        Entry::new(
            "members-relay",
            "probes are retried through other members",
            Setup { tries: 1, ..Setup::new([2, 0, 0]) }.reached([Reached::Relayed]),
        ),
        Entry::new(
            "members-unreduced",
            "every message stays, while two members probe each other and one crashes",
            Setup::new([1, 1]).crashes(1, [1]).reached([Reached::Restarted]),
        ),
        Entry::new(
            "members-leave",
            "one of two members leaves, while they probe each other and exchange tables",
            Setup { leaver: Some(1), ..Setup::new([2, 1]) }
                .comparing([0])
                .crashes(1, [1])
                .reached([Reached::Left, Reached::Restarted, Reached::StaleUnderWay]),
        ),
    ]
}

/// Returns the models in which membership tables must converge despite message loss.
fn lossy() -> Vec<Entry<Setup>> {
    vec![
        Entry {
            steps: Steps::Graph,
            ..Entry::new(
                "members-join",
                "a new member knows one seed; any message may be lost for good",
                Setup { newcomer: true, lossy: true, ..Setup::new([0, 0, 0]) }
                    .comparing([2])
                    .reached([Reached::Joined]),
            )
        },
        Entry {
            steps: Steps::Graph,
            ..Entry::new(
                "members-lossy",
                "any message may be lost: a member refutes its death, and tables converge",
                Setup { lossy: true, ..Setup::new([3, 0]) }
                    .comparing([0])
                    .reached([Reached::WronglyDead, Reached::Refuted]),
            )
        },
        Entry {
            steps: Steps::Graph,
            ..Entry::new(
                "members-resume",
                "any message may be lost for good, and a member crashes",
                Setup { lossy: true, ..Setup::new([1, 1]) }
                    .comparing([0])
                    .crashes(1, [1])
                    .reached([Reached::Restarted]),
            )
        },
    ]
}

/// Returns the model with three members and a crash.
fn three() -> Vec<Entry<Setup>> {
    vec![Entry::new(
        "members-three",
        "a member probes two others, and one of them may crash",
        Setup::new([3, 0, 0]).crashes(1, [2]).reached([
            Reached::Found,
            Reached::StaleUnderWay,
            Reached::Restarted,
            Reached::Refuted,
        ]),
    )]
}
