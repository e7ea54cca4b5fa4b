//! Chain models that run without the reductions whose assumptions the checker cannot assert: see
//! [`reduce`](crate::checker::reduce). A model's name selects its reductions.

use crate::chain::{Client, Mortal, Reached, Setup};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Setup>> {
    use Reached::*;
    let count = || Op::Increment(1);
    let writes =
        |replicas| Setup { deadlines: true, ..Setup::new(replicas, [Client::new([count()])]) };
    let reads = Setup::new(2, [Client::new([count(), Op::Get])]);
    vec![
        Entry::new(
            "chain-stepwise-three",
            "any of three replicas is removed, before or after each notice of a sync",
            writes(3).views(1, 1).reached([HeadLost, MiddleLost, TailLost]),
        ),
        Entry::new(
            "chain-unreduced-crash",
            "every message stays, while the middle replica hears late of its syncs, and crashes",
            Setup { hears_late: true, ..writes(3) }
                .crashes(1, Mortal::Replica(1))
                .reached([RecoveredAndServed]),
        ),
        Entry::new(
            "chain-unreduced-clients",
            "every message stays, while a slow client meets a new view and deadlines",
            Setup { slow_clients: true, deadlines: true, ..reads }
                .views(1, 1)
                .reached([ReadFound, HeadLost, TailLost]),
        ),
        Entry::new(
            "chain-unreduced-grow",
            "every message stays, while a learner joins and a write meets its deadline",
            writes(1).teaching(1).views(1, 1).without_suspects().reached([HandedOver]),
        ),
    ]
}
