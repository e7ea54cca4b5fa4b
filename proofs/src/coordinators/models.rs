//! The named models of the coordinators.

use super::Setup;
use crate::checker::entry::Entry;

/// Returns the coordinators' safety models.
pub fn all() -> Vec<Entry<Setup>> {
    let setup = |epochs, rounds, crashes| Setup { epochs, rounds, crashes, ..Setup::of(3, 2) };
    vec![
        Entry::new(
            "coordinators",
            "two proposers duel over two epochs, with a crash: one view an epoch",
            setup(2, 1, 1),
        ),
        Entry::new(
            "coordinators-votes",
            "two proposers duel over one epoch with second ballots, and find different votes",
            setup(1, 2, 0),
        ),
        Entry::new(
            "coordinators-late",
            "two proposers duel over an epoch while some coordinators have missed the previous one",
            Setup { epochs: 2, in_turn: true, ..Setup::of(3, 3) },
        ),
        Entry::new(
            "coordinators-four",
            "two of four coordinators propose in one epoch: three decide",
            Setup::of(4, 2),
        ),
        Entry::new(
            "coordinators-return",
            "a removed member asks to rejoin, and one coordinator cannot reach it",
            Setup { returns: true, ..Setup::of(3, 1) },
        ),
        Entry::new(
            "coordinators-unreduced",
            "every message stays, while two coordinators duel over one epoch, and one crashes",
            Setup { crashes: 1, ..Setup::of(2, 2) },
        ),
        Entry::new(
            "coordinators-votes-crash",
            "as coordinators-votes, with a crash",
            setup(1, 2, 1),
        )
        .deep(),
        Entry::new("coordinators-again", "two epochs, second ballots, and a crash", setup(2, 2, 1))
            .partial(),
    ]
}
