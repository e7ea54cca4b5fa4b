//! Chain models whose clients send batches of commands, as real nodes do. The replicas execute them
//! with the simplified state machine in `crate::machine`.

use crate::chain::{Client, Config, Mortal, Reached, Since, Stored};
use crate::checker::crash_points::Order;
use crate::checker::entry::{Entry, Steps};
use crate::machine::{reading, writing};
use chainring_model::kv::Op;

/// Creates a client that sends one write batch.
fn writer(runs: &str) -> Client {
    Client::sending([writing(runs)])
}

/// Creates a client that sends one write batch, and then reads the keys `x` and `y`.
fn reader(runs: &str) -> Client {
    Client::sending([writing(runs), reading("get x, get y")])
}

/// Returns the batch models that cover reads, crashes, disk syncs, view changes and leases.
pub(super) fn failures() -> Vec<Entry<Config>> {
    use Reached::*;
    let both = "incr x, incr y";
    vec![
        Entry::new(
            "batch-reads",
            "runs are read at any member, and those that are dirty are left to the tail",
            Config::new(
                3,
                [
                    Client::sending([writing("incr y"), writing("swap | incr y")]),
                    Client::sending([reading("get x | get y"), reading("get x, get y")]).near(1),
                ],
            )
            .reached([AllAgree]),
        ),
        Entry::new(
            "batch-range",
            "a key enters a range that is read at the head, and leaves it",
            Config::new(
                2,
                [Client::sending([writing("incr y"), reading("list"), writing("swap, list")])
                    .near(0)],
            ),
        ),
        Entry::new(
            "batch-crash",
            "a transaction and a run on both keys, a read, and a crash of any actor",
            Config::new(2, [reader(both).near(0), writer("swap | incr x")])
                .crashes(1, Mortal::All)
                .reached([RecoveredAndServed, GivenUp, UnknownTookEffect]),
        ),
        Entry::new(
            "batch-sync",
            "every disk is slow, and a crash loses the newest saves of a batch",
            Config { all_disks_slow: true, ..Config::new(3, [reader(both).near(1)]) }
                .crashes(1, Mortal::Replicas)
                .reached([RecoveredAndServed]),
        ),
        Entry {
            steps: Steps::CrashPoints(Order::SaveFirst),
            ..Entry::new(
                "batch-torn",
                "a replica crashes between any two commands of a step: a batch is applied whole",
                Config::new(1, [reader(both)])
                    .crashes(1, Mortal::Replicas)
                    .reached([RecoveredAndServed]),
            )
        },
        Entry::new(
            "batch-sync-twice",
            "the head crashes twice, and executes the same batch on another prefix",
            Config::new(2, [writer(both), writer("swap, incr x")])
                .crashes(2, Mortal::Replica(0))
                .reached([RecoveredAndServed]),
        ),
        Entry::new(
            "batch-views",
            "a new head executes behind the entries of the old one",
            Config::new(3, [writer(both), writer("swap, incr x")])
                .views(1, 1)
                .suspects([0])
                .reached([HeadLost, InstalledBusy]),
        ),
        Entry::new(
            "batch-lease",
            "a paused member reads both keys: its lease has lapsed before it is left out",
            Config::new(2, [reader(both).near(1)]).views(1, 1).slow_leases(0).reached([
                HeadLost,
                TailLost,
                RemovedUnaware,
                LeaseLapsed,
                VoteWaits,
            ]),
        ),
        Entry::new(
            "batch-mixed",
            "an operation of an earlier release is in the log, and a batch waits for its commit",
            Config::new(2, [Client::new([Op::Put("5".into())]), reader("incr x, swap")])
                .reached([AllAgree]),
        ),
        Entry {
            steps: Steps::Graph,
            ..Entry::new(
                "batch-lossy",
                "any message may be lost for good: a batch that is sent again is executed once",
                Config { lossy: true, ..Config::new(2, [reader(both).near(0)]) },
            )
        },
        Entry::new(
            "batch-shipped",
            "three replicas with every feature but partial failures, and one coordinator",
            Config::new(3, [reader(both)]).shipped(1, 1).suspects([0]).reached([HeadLost]),
        ),
    ]
}

/// Returns the batch models with a state transfer to a learner or a rejoining member.
pub(super) fn transfers() -> Vec<Entry<Config>> {
    use Reached::*;
    let twice = || Client::sending([writing("incr x, incr y"), writing("set x 100 | incr y")]);
    vec![
        Entry::new(
            "batch-grow",
            "a learner gets rows one by one, while a second batch replaces those of the first",
            Config::new(1, [twice()]).teaching(1).retaining(8).views(1, 1).suspects([1]).reached([
                Appended,
                LearnerDropped,
                HandedOver,
            ]),
        ),
        Entry::new(
            "batch-grow-crash",
            "rows of all three tables come and go during a transfer, and a replica crashes",
            Config::new(1, [Client::sending([writing("swap"), writing("swap, incr x")])])
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 1)
                .without_suspects()
                .crashes(1, Mortal::Replica(1))
                .reached([Appended, HandedOver, Buried, RecoveredAndServed]),
        ),
        Entry::new(
            "batch-return",
            "a member is removed at any moment, and returns to the batches that it missed",
            Config::new(2, [twice()])
                .retaining(8)
                .views(1, 3)
                .suspects([1])
                .reached([TailLost, Returned, GoesOn]),
        ),
        Entry::new(
            "batch-return-away",
            "a member returns to the operations of an earlier release, and to a batch behind them",
            Config::new(1, [reader("swap, incr x")])
                .stored(Stored::Away(Since::All))
                .teaching(1)
                .retaining(8)
                .views(1, 1)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, GoesOn]),
        ),
    ]
}

/// Returns the batch models that cover key expiry, `WATCH`, pops and `PUBLISH`.
pub(super) fn commands() -> Vec<Entry<Config>> {
    use Reached::*;
    let expiring = || writing("set y 1, expire y");
    vec![
        Entry::new(
            "batch-expiry",
            "one node's clock is past a deadline, and another one's is not",
            Config::new(
                2,
                [
                    Client::sending([expiring(), reading("get y")]),
                    Client::sending([reading("late get y"), writing("late get y")]).near(0),
                ],
            ),
        ),
        Entry::new(
            "batch-sweep",
            "a sweep meets a key that is due, or that was written again without a deadline",
            Config::new(
                2,
                [
                    Client::sending([expiring(), writing("set y 2"), reading("get y")]),
                    writer("late sweep"),
                ],
            ),
        ),
        Entry::new(
            "batch-watch",
            "writes come before a watch, in its batch, and between it and its transaction",
            Config::new(
                2,
                [
                    Client::sending([writing("incr x, watch x | incr x"), writing("exec")]),
                    writer("swap, swap"),
                ],
            ),
        ),
        Entry::new(
            "batch-pop",
            "two clients pop one element, one tries again, and the head forgets what it has said",
            Config::new(
                2,
                [writer("pop x"), Client::sending([writing("pop x"), writing("pop x")])],
            )
            .stored(Stored::Value)
            .crashes(1, Mortal::Replica(0))
            .reached([RecoveredAndServed]),
        ),
        Entry::new(
            "batch-publish",
            "two clients publish, every member tells its listener, and any replica crashes",
            Config::new(2, [writer("publish"), writer("incr x, publish")])
                .crashes(1, Mortal::Replicas)
                .reached([RecoveredAndServed]),
        ),
    ]
}

/// Returns the batch models that cover scans, counts of keys, and entries with long values.
pub(super) fn ranges() -> Vec<Entry<Config>> {
    use Reached::*;
    let writes = |batches: &[&str]| Client::sending(batches.iter().map(|runs| writing(runs)));
    let read_at_head = |runs| {
        let reader = Client::sending([reading(runs)]).near(0);
        Config::new(2, [writes(&["incr y", "incr z", "pop y", "incr y, pop z"]), reader])
    };
    let long = format!("set x {:0>300}, incr y, incr z", 5);
    vec![
        Entry::new(
            "batch-scan",
            "keys enter and leave a range at both ends, while the head scans it and counts keys",
            read_at_head("first | list | count | get x"),
        ),
        Entry::new(
            "batch-overlay",
            "batches scan and count behind up to four uncommitted entries that write their keys",
            Config::new(
                2,
                [writes(&[
                    "incr y, incr z",
                    "first, list, count, pop y",
                    "first, list, count, incr z",
                    "first, list, count, incr y, pop z",
                    "first, list, count, get y, get z",
                ])],
            ),
        ),
        Entry::new(
            "batch-long",
            "the log retains only the keys of a long entry, and a member returns that missed it",
            Config::new(2, [writes(&["incr y", &long, "pop z, pop z"])])
                .retaining(8)
                .views(1, 3)
                .suspects([1])
                .reached([TailLost, Returned, GoesOn]),
        ),
    ]
}
