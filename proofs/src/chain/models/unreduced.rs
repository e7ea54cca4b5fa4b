//! Chain models that run without the reductions whose assumptions the checker cannot assert: see
//! [`reduce`](crate::checker::reduce).

use crate::chain::{Client, Config, Mortal, Reached};
use crate::checker::entry::Entry;
use crate::checker::reduce::Pruning;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Config>> {
    use Reached::*;
    let count = || Op::Increment(1);
    let writes =
        |replicas| Config { deadlines: true, ..Config::new(replicas, [Client::new([count()])]) };
    let unreduced = |config| Config { pruning: Pruning::Off, ..config };
    let reads = Config::new(2, [Client::new([count(), Op::Get])]);
    vec![
        Entry::new(
            "chain-stepwise-three",
            "any of three replicas is removed, before or after each notice of a sync",
            Config { pruning: Pruning::Steps, ..writes(3) }
                .views(1, 1)
                .reached([HeadLost, MiddleLost, TailLost]),
        ),
        Entry::new(
            "chain-unreduced-crash",
            "every message stays, while the middle replica hears late of its syncs, and crashes",
            unreduced(Config { hears_late: true, ..writes(3) })
                .crashes(1, Mortal::Replica(1))
                .reached([RecoveredAndServed]),
        ),
        Entry::new(
            "chain-unreduced-clients",
            "every message stays, while a slow client meets a new view and deadlines",
            unreduced(Config { slow_clients: true, deadlines: true, ..reads })
                .views(1, 1)
                .reached([ReadFound, HeadLost, TailLost]),
        ),
        Entry::new(
            "chain-unreduced-grow",
            "every message stays, while a learner joins and a write meets its deadline",
            unreduced(writes(1)).teaching(1).views(1, 1).without_suspects().reached([HandedOver]),
        ),
    ]
}
