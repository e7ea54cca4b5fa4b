//! Chain models with production settings. Enabling all features with three coordinators gives too
//! many states for an exhaustive search, so only random walks cover that combination.

use crate::chain::{Client, CrashTargets, Reached, Setup};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Setup>> {
    use Reached::*;
    let three = || {
        let setup = Setup::new(3, [Client::new([Op::Put("a".into()), Op::Get])]);
        setup.reached([ReadFound, HeadLost, MiddleLost, TailLost])
    };
    vec![
        Entry::new(
            "chain-default",
            "the default cluster: three replicas, three coordinators, two copies, retention",
            three().like_a_node().views(3, 1),
        ),
        Entry::new(
            "chain-shipped",
            "three replicas with every feature of a node, and one coordinator",
            three().shipped(1, 1),
        ),
        Entry::new(
            "chain-failover",
            "three replicas, a write and a read: any replica crashes, and any is removed",
            three().like_a_node().views(1, 1).crashes(1, CrashTargets::Replicas),
        ),
        Entry::new(
            "chain-new-head",
            "three replicas, a write and a read: the head crashes, and its successor takes over",
            Setup::new(3, [Client::new([Op::Put("a".into()), Op::Get]).near(0)])
                .like_a_node()
                .views(1, 1)
                .suspects([0])
                .crashes(1, CrashTargets::Replica(0))
                .reached([ReadFound, HeadLost, RemovedUnaware, RecoveredAndServed]),
        ),
    ]
}
