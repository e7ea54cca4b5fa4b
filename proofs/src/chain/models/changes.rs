//! Chain models in which the set of coordinators changes.

use crate::chain::setup::Change;
use crate::chain::{Client, Mortal, Setup};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Setup>> {
    let idle = |change| Setup::new(2, []).suspects([1]).changing(change);
    let served = |change| {
        let clients = [Client::new([Op::Put("a".into()), Op::Get]).near(1)];
        Setup::new(2, clients).suspects([1]).changing(change)
    };
    vec![
        Entry::new(
            "change-only",
            "the only coordinator is replaced while a client writes and reads",
            served(Change::Only),
        ),
        Entry::new(
            "change-leases",
            "the old coordinators grant a lease while the new ones remove its member",
            idle(Change::Leases).slow_leases(1),
        ),
        Entry::new(
            "change-rivals",
            "two coordinators each propose to replace the other, and the third crashes",
            idle(Change::Rivals).crashes(1, Mortal::Coordinator(1)),
        ),
        Entry::new(
            "change-removed",
            "a removed coordinator crashes and comes back, with or without the newer view",
            idle(Change::Removed).suspects([]).crashes(1, Mortal::Coordinators),
        ),
        Entry::new(
            "change-shrink",
            "five coordinators have become three, and a member still gets grants of the five",
            idle(Change::Shrink).slow_leases(0),
        ),
        Entry::new(
            "change-back",
            "a change is undone, and two coordinators see neither of the two changes",
            idle(Change::Back),
        ),
        Entry::new(
            "change-recover",
            "two of three coordinators are lost, and an operator recovers with the third",
            Setup { heartbeats: 1, ..served(Change::Recovery) },
        ),
    ]
}
