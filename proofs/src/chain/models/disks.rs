//! Models of the chain with several slow disks or several crashes.

use crate::chain::{Client, Mortal, Reached, Setup};
use crate::checker::entry::Entry;
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Setup>> {
    use Reached::*;
    let count = || Op::Increment(1);
    let reader = || Client::new([count(), Op::Get]);
    let slow = |setup: Setup| Setup { slow_council: true, ..setup }.reached([RecoveredAndServed]);
    let rivals = Setup::new(2, []).views(3, 1).suspects([1]).rival(0).rounds(1);
    vec![
        Entry::new(
            "sync-all",
            "every disk is slow, also those of the replicas that do not crash",
            slow(Setup::new(3, [reader()]).crashes(1, Mortal::Replicas)),
        ),
        Entry::new(
            "sync-all-writers",
            "every disk is slow, and two clients write",
            slow(Setup::new(2, [Client::new([count()]), reader().near(0)]))
                .crashes(1, Mortal::Replicas),
        ),
        Entry::new(
            "sync-all-views",
            "every disk is slow, the view changes, and a whole node crashes",
            slow(Setup::new(2, [reader()]).views(1, 1).crashes(1, Mortal::Whole)),
        ),
        Entry::new(
            "sync-votes",
            "two of three coordinators propose, and a crash loses a vote that no disk has",
            Setup { slow_council: true, ends_early: true, ..rivals }
                .crashes(1, Mortal::Coordinators)
                .reached([VotesDiffer]),
        ),
        Entry::new(
            "sync-list",
            "a tail restarts with an acknowledged write in its log, and is asked to list keys",
            Setup::new(2, [Client::new([Op::Put("a".into()), Op::Get]).listing(8)])
                .crashes(1, Mortal::Replicas)
                .reached([Listed]),
        ),
        Entry::new(
            "sync-any-two",
            "two crashes, of the same actor or of two different ones",
            Setup::new(3, [reader()]).crashes(2, Mortal::All).reached([RecoveredAndServed]),
        ),
        Entry::new(
            "sync-gateway-twice",
            "a gateway crashes twice, while the writes of its earlier starts are under way",
            Setup::new(2, [Client::new([count(), count(), Op::Get])])
                .crashes(2, Mortal::Gateways)
                .reached([GivenUp]),
        ),
    ]
}
