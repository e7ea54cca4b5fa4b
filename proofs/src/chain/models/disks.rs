//! Models of the chain with several slow disks or several crashes.

use crate::chain::{Client, Config, Mortal, Reached};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Config>> {
    use Reached::*;
    let count = || Op::Increment(1);
    let reader = || Client::new([count(), Op::Get]);
    let slow =
        |config: Config| Config { all_disks_slow: true, ..config }.reached([RecoveredAndServed]);
    let rivals = Config::new(2, []).views(3, 1).suspects([1]).rival(0).rounds(1);
    vec![
        Entry::new(
            "sync-all",
            "every disk is slow, also those of the replicas that do not crash",
            slow(Config::new(3, [reader()]).crashes(1, Mortal::Replicas)),
        ),
        Entry::new(
            "sync-all-writers",
            "every disk is slow, and two clients write",
            slow(Config::new(2, [Client::new([count()]), reader().near(0)]))
                .crashes(1, Mortal::Replicas),
        ),
        Entry::new(
            "sync-all-views",
            "every disk is slow, the view changes, and a whole node crashes",
            slow(Config::new(2, [reader()]).views(1, 1).crashes(1, Mortal::Whole)),
        ),
        Entry::new(
            "sync-votes",
            "two of three coordinators propose, and a crash loses a vote that no disk has",
            Config { slow_council: true, ends_early: true, ..rivals }
                .crashes(1, Mortal::Coordinators)
                .reached([VotesDiffer]),
        ),
        Entry::new(
            "sync-list",
            "a tail restarts with an acknowledged write in its log, and is asked to list keys",
            Config::new(2, [Client::new([Op::Put("a".into()), Op::Get]).listing(8)])
                .crashes(1, Mortal::Replicas)
                .reached([Listed]),
        ),
        Entry::new(
            "sync-any-two",
            "two crashes, of the same actor or of two different ones",
            Config::new(3, [reader()]).crashes(2, Mortal::All).reached([RecoveredAndServed]),
        ),
        Entry::new(
            "sync-gateway-twice",
            "a gateway crashes twice, while the writes of its earlier starts are under way",
            Config::new(2, [Client::new([count(), count(), Op::Get])])
                .crashes(2, Mortal::Gateways)
                .reached([GivenUp]),
        ),
    ]
}
