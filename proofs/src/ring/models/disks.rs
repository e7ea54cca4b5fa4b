//! Ring models with delayed disk syncs, or with two crashes.

use crate::checker::entry::Entry;
use crate::ring::{Client, Config, Mortal, Planted, Reached};
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Config>> {
    use Reached::*;
    let count = || Op::Increment(1);
    let rivals = || Config::new([0, 1].map(|gateway| Client::new(gateway, [count()]))).attempts(1);
    vec![
        Entry::new(
            "ring-sync-rivals",
            "two gateways write, and a crash of a node loses a promise that its disk lacks",
            rivals().crashes(1, Mortal::Nodes).syncs().reached([RecoveredAndServed]),
        ),
        Entry::new(
            "ring-sync-all",
            "every disk is slow, also those of the actors that do not crash",
            rivals()
                .of_two()
                .crashes(1, Mortal::All)
                .slow_disks_everywhere()
                .reached([RecoveredAndServed]),
        ),
        Entry::new(
            "ring-sync-purge",
            "every disk is slow, while a tombstone is copied, purged and written over",
            Config::new([Client::new(0, [count()])])
                .of_two()
                .planted([0], Planted::tombstone(1))
                .attempts(1)
                .sweeps()
                .repairs([1])
                .crashes(1, Mortal::All)
                .slow_disks_everywhere()
                .reached([Purged, RecoveredAndServed]),
        ),
        Entry::new(
            "ring-sync-twice",
            "two crashes, of the same node or of two different ones",
            Config::new([Client::new(0, [count(), Op::Get])])
                .attempts(1)
                .crashes(2, Mortal::Nodes)
                .syncs()
                .reached([ReadFound, RecoveredAndServed]),
        ),
        Entry::new(
            "ring-gateway-twice",
            "a gateway crashes twice, while the writes of its earlier starts are under way",
            Config::new([Client::new(0, [count(), count(), Op::Get])])
                .of_two()
                .crashes(2, Mortal::Gateways)
                .reached([GivenUp]),
        ),
    ]
}
