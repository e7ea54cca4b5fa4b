//! Chain models with production settings. Enabling all features with three coordinators gives too
//! many states for an exhaustive search, so only random walks cover that combination.

use crate::chain::Reached::*;
use crate::chain::{Client, Config, CrashTargets};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Config>> {
    vec![
        Entry::new(
            "chain-default",
            "the default cluster: three replicas, three coordinators, two copies, retention",
            three().like_a_node().views(3, 1),
        ),
        Entry::new(
            "chain-shipped",
            "three replicas with every feature but partial failures, and one coordinator",
            three().shipped(1, 1),
        ),
        Entry::new(
            "chain-failover",
            "three replicas, a write and a read: any replica crashes, and any is removed",
            Config { shows_failover: true, ..failover() },
        ),
        Entry::new(
            "chain-new-head",
            "three replicas, a write and a read: the head crashes, and its successor takes over",
            Config { shows_failover: true, ..new_head() },
        ),
    ]
}

fn three() -> Config {
    let config = Config::new(3, [Client::new([Op::Put("a".into()), Op::Get])]);
    config.reached([ReadFound, HeadLost, MiddleLost, TailLost])
}

fn failover() -> Config {
    three().like_a_node().views(1, 1).crashes(1, CrashTargets::Replicas)
}

/// The README's model. It retains no entries and has no probes for rolled-back disks, so that
/// stateright's Explorer can search all its states.
fn new_head() -> Config {
    Config::new(3, [Client::new([Op::Put("a".into()), Op::Get]).near(0)])
        .copies(2)
        .views(1, 1)
        .suspects([0])
        .crashes(1, CrashTargets::Replica(0))
        .reached([ReadFound, HeadLost, RemovedUnaware, RecoveredAndServed])
}
