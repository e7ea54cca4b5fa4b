//! Chain models in which the set of coordinators changes.

use crate::chain::config::Change;
use crate::chain::{Client, Config, Mortal};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

/// Returns a chain of two without clients, whose tail may be suspected.
fn idle(change: Change) -> Config {
    Config::new(2, []).suspects([1]).changing(change)
}

pub(super) fn models() -> Vec<Entry<Config>> {
    let served = |change| {
        let clients = [Client::new([Op::Put("a".into()), Op::Get]).near(1)];
        Config::new(2, clients).suspects([1]).changing(change)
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
            Config { suspects: None, ..idle(Change::Removed) }.crashes(1, Mortal::Coordinators),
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
            Config { heartbeats: 1, ..served(Change::Recovery) },
        ),
    ]
}

/// Returns the models of leases during changes with further ballots, a crash, or sets of different
/// sizes.
pub(super) fn leases() -> Vec<Entry<Config>> {
    vec![
        Entry::new(
            "change-again",
            "a coordinator votes for a change, begins a second ballot, and gets a heartbeat",
            idle(Change::Again).slow_leases(1).rounds(2),
        ),
        Entry::new(
            "change-overtaken",
            "a coordinator that has voted for a change promises a rival, and gets a heartbeat",
            idle(Change::Overtaken).slow_leases(1),
        ),
        Entry::new(
            "change-crash",
            "a coordinator that has voted for a change restarts, and gets a heartbeat",
            idle(Change::Leases).slow_leases(1).crashes(1, Mortal::Coordinator(1)),
        ),
        Entry::new(
            "change-fewer",
            "three coordinators become one, which has granted no part of a member's lease",
            idle(Change::Fewer).slow_leases(1),
        ),
        Entry::new(
            "change-more",
            "one coordinator becomes three, and the two new ones remove a member",
            idle(Change::More).suspects([0]),
        ),
    ]
}
