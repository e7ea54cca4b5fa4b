//! The models of the chain, by name.

mod batches;
mod changes;
mod disks;
mod shipped;
mod unreduced;

pub use crate::compat::chain_setup::all;

use super::config::{Client, Config, Fault, Mortal, Since, Stored};
use super::reached::Reached;
use crate::checker::crash_points::Order;
use crate::checker::entry::{Entry, Steps};
use chainring_model::chain::Reads;
use chainring_model::kv::{Op, Value};

/// A model of the chain.
type Named = Entry<Config>;

/// The models whose single operations are sent as they are, as programs of earlier releases send
/// them. All other models send each as a batch, as nodes do.
const OF_OPERATIONS: &[&str] = &[
    "chain-keys",
    "chain-list",
    "chain-list-size",
    "chain-list-page",
    "chain-list-lease",
    "sync-list",
    "sync-return",
    "grow-list",
    "grow-one",
    "batch-mixed",
];

/// Returns every model of the chain.
pub(crate) fn built_in() -> Vec<Named> {
    // Use function pointers, because inlining all these functions here makes compilation slow.
    let families: &[fn() -> Vec<Named>] = &[
        reads,
        writers,
        syncs,
        syncs_with_views,
        syncs_of_coordinators,
        competitors,
        outcomes,
        lossy,
        views,
        leases,
        paused_readers,
        council_of_one_crash,
        rivals,
        copies,
        outages,
        faulty_disks,
        begins_anew,
        waits,
        losses,
        grows,
        learners,
        grows_two,
        returns,
        learned,
        removed,
        returns_lossy,
        changes::models,
        changes::leases,
        disks::models,
        shipped::models,
        unreduced::models,
        batches::failures,
        batches::transfers,
        batches::commands,
        batches::ranges,
        large,
    ];
    let sent = |entry: Named| match OF_OPERATIONS.contains(&entry.name) {
        true => entry,
        false => entry.map(Config::in_batches),
    };
    families.iter().flat_map(|family| family()).map(sent).collect()
}

fn entry(name: &'static str, about: &'static str, config: Config) -> Named {
    Entry::new(name, about, config)
}

fn put(value: &str) -> Op {
    Op::Put(value.into())
}

fn swap(expected: &str, new: &str) -> Op {
    Op::CompareAndSwap { expected: expected.into(), new: Value::from(new) }
}

/// Returns a configuration with four operations: two clients each do a put and a get.
fn four() -> Config {
    Config::new(3, [Client::new([put("a"), Op::Get]).near(0), Client::new([put("b"), Op::Get])])
}

/// Returns a configuration with three operations: two clients each do a put, and one then does a
/// get.
fn three() -> Config {
    Config::new(3, [Client::new([put("a"), Op::Get]).near(0), Client::new([put("b")])])
}

fn four_crash(name: &'static str, mortal: Mortal) -> Named {
    use Reached::{HeadLost, MiddleLost, ReadFound, RecoveredAndServed, TailLost};
    let config = four().views(1, 1).crashes(1, mortal);
    let config = config.reached([ReadFound, HeadLost, MiddleLost, TailLost, RecoveredAndServed]);
    entry(name, "two who put and get, a view change, and a crash", config).partial()
}

fn twice(name: &'static str, suspects: [usize; 2], lost: [Reached; 2]) -> Named {
    let config = three().views(1, 2).suspects(suspects);
    let config = config.reached(lost).reached([Reached::ReadFound, Reached::RemovedUnaware]);
    entry(name, "two who put, of which one then gets, and two view changes", config).partial()
}

/// Returns the models of read policies and key listings.
fn reads() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-one",
            "a chain of one commits when its own disk has synced",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get]), Client::new([put("a")])])
                .crashes(1, Mortal::All)
                .reached([ReadFound, Acknowledged, RecoveredAndServed, GivenUp]),
        ),
        entry(
            "chain-reads",
            "clean reads at every replica, dirty reads through the tail",
            Config::new(
                3,
                [Client::new([put("a"), Op::Get]).near(0), Client::new([Op::Get, Op::Get]).near(1)],
            )
            .reached([ReadFound, DirtyForwarded, SuccessorLags, StableLags, AllAgree]),
        ),
        entry(
            "chain-reads-tail",
            "reads at the tail alone, as the client asks",
            Config::new(
                3,
                [
                    Client::new([put("a"), Op::Get]).near(0).reading(Reads::Tail),
                    Client::new([Op::Get, Op::Get]).near(1).reading(Reads::Tail),
                ],
            )
            .reached([ReadFound, SuccessorLags, AllAgree]),
        ),
        entry(
            "chain-list",
            "two who write a key, and list all keys from any replica: what was acknowledged is \
             there",
            Config::new(
                3,
                [
                    Client::new([put("a"), Op::Get]).listing(8),
                    Client::new([put("b"), Op::Get]).on(0, "y").listing(8),
                ],
            )
            .reached([Listed, ListingForwarded, SuccessorLags, StableLags, AllAgree]),
        ),
        entry(
            "chain-list-size",
            "one writes a key, another deletes it, and both count all keys",
            Config::new(
                3,
                [
                    Client::new([put("a"), Op::Get]).listing(0),
                    Client::new([Op::Delete, Op::Get]).listing(0),
                ],
            )
            .reached([Listed, ListingForwarded, SuccessorLags, StableLags, AllAgree]),
        ),
        entry(
            "chain-list-page",
            "a client deletes the last key of a full page, and lists it",
            Config::new(2, [Client::new([Op::Delete, Op::Get]).on(0, "y").listing(2)])
                .stored(Stored::Values)
                .reached([Listed, ListingForwarded]),
        ),
    ]
}

/// Returns the models of several writers, with crashes.
fn writers() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-crash",
            "two writers who read, and a crash of any replica or gateway at any moment",
            four().crashes(1, Mortal::All).reached([
                ReadFound,
                DirtyForwarded,
                SuccessorLags,
                TwoLinksBusy,
                StableLags,
                AllAgree,
                Acknowledged,
                DuplicateAnswered,
                RecoveredAndServed,
                GivenUp,
                UnknownTookEffect,
            ]),
        ),
        entry(
            "chain-crash-head",
            "one who writes and reads at the middle, and the head forgets what it has said",
            Config::new(3, [Client::new([put("a"), Op::Get]).near(1)])
                .crashes(1, Mortal::Replica(0))
                .reached([ReadFound, DirtyForwarded, RecoveredAndServed]),
        ),
        entry(
            "chain-keys",
            "two keys, whose histories are judged one by one",
            Config::new(
                3,
                [
                    Client::new([put("a"), Op::Get]).near(1),
                    Client::new([put("b"), Op::Get]).on(0, "y").near(0),
                ],
            )
            .reached([ReadFound, TwoLinksBusy, AllAgree, DuplicateAnswered]),
        ),
    ]
}

/// Returns the models in which a crash loses disk writes that are not yet synced.
fn syncs() -> Vec<Named> {
    use Reached::*;
    let two = || Config::new(2, [Client::new([put("a"), Op::Get]), Client::new([put("b")])]);
    let of = |replicas| Config::new(replicas, [Client::new([put("a")]), Client::new([put("b")])]);
    vec![
        entry(
            "sync-two",
            "a crash takes back what was logged and passed on: by the head, or by the tail",
            two().crashes(1, Mortal::Replicas).reached([ReadFound, RecoveredAndServed]),
        ),
        entry(
            "sync-twice",
            "the same with two crashes",
            of(2).crashes(2, Mortal::Replicas).reached([RecoveredAndServed]),
        ),
        entry(
            "sync-three",
            "the same in a chain of three",
            of(3).crashes(1, Mortal::Replicas).reached([RecoveredAndServed]),
        ),
        entry(
            "sync-three-twice",
            "the head of three crashes twice, and others have what it has lost",
            of(3).crashes(2, Mortal::Replica(0)).reached([RecoveredAndServed]),
        )
        .deep(),
        Entry {
            steps: Steps::Graph,
            ..entry(
                "sync-lossy",
                "any message may be lost for good, and a crash takes back what was committed",
                Config {
                    lossy: true,
                    ..Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
                }
                .crashes(1, Mortal::Replicas)
                .reached([ReadFound, RecoveredAndServed]),
            )
        },
        Entry {
            steps: Steps::Graph,
            ..entry(
                "sync-full",
                "windows of one entry, and a crash fills one again with what was committed",
                Config { lossy: true, window: Some(1), ..of(2) }
                    .crashes(1, Mortal::Replicas)
                    .reached([WindowFull, AllAgree, RecoveredAndServed]),
            )
        },
    ]
}

/// Returns the models that combine unsynced disk writes with a view change.
fn syncs_with_views() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "sync-grow",
            "a chain of two teaches a learner, and a crash takes back what its tail has committed",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
                .teaching(1)
                .views(1, 1)
                .without_suspects()
                .crashes(1, Mortal::Replicas)
                .reached([ReadFound, Appended, HandedOver, RecoveredAndServed]),
        ),
        entry(
            "sync-return",
            "a learner that has committed entries forgets that in a crash, and hears what they \
             changed",
            Config::new(1, [Client::new([Op::Increment(1)]), Client::new([Op::Increment(1)])])
                .teaching(1)
                .retaining(8)
                .views(1, 1)
                .without_suspects()
                .crashes(1, Mortal::Replicas)
                .reached([Appended, HandedOver, RecoveredAndServed]),
        ),
        entry(
            "sync-late",
            "replicas hear late what their disks have, also behind a view or a handover",
            Config {
                hears_late: true,
                ..Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
            }
            .views(1, 1)
            .crashes(1, Mortal::Replicas)
            .reached([ReadFound, HeadLost, TailLost, RecoveredAndServed]),
        ),
        entry(
            "sync-late-grow",
            "the same of a chain of one that teaches a learner",
            Config {
                hears_late: true,
                ..Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
            }
            .stored(Stored::Value)
            .teaching(1)
            .views(1, 1)
            .suspects([1])
            .crashes(1, Mortal::Replicas)
            .reached([
                ReadFound,
                Appended,
                LearnerDropped,
                HandedOver,
                RecoveredAndServed,
            ]),
        ),
        entry(
            "sync-lost",
            "a tail has what its head has lost: it is read, and a learner is taught, all the same",
            Config::new(2, [Client::new([Op::Get, Op::Increment(1)])])
                .stored(Stored::Lost)
                .teaching(1)
                .views(1, 1)
                .without_suspects()
                .reached([Appended, HandedOver]),
        ),
        entry(
            "sync-views",
            "the same with a view change",
            Config::new(3, [Client::new([put("a")]), Client::new([put("b")])])
                .views(1, 1)
                .crashes(1, Mortal::Replicas)
                .reached([HeadLost, MiddleLost, TailLost, RecoveredAndServed]),
        )
        .deep(),
    ]
}

/// Returns the models in which a crash loses a coordinator's unsynced disk writes.
fn syncs_of_coordinators() -> Vec<Named> {
    use Reached::*;
    vec![entry(
        "sync-council",
        "a crash takes back which view a coordinator has decided, unless its disk has that",
        Config { slow_council: true, ..Config::new(2, [Client::new([put("a")])]) }
            .views(1, 1)
            .slow_leases(0)
            .crashes(1, Mortal::Coordinators)
            .reached([HeadLost, TailLost, RecoveredAndServed]),
    )]
}

/// Returns the models of concurrent operations, from several clients or request slots.
fn competitors() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-compete",
            "create, compare-and-swap and delete compete",
            Config::new(
                3,
                [
                    Client::new([Op::Create("1".into()), swap("1", "5")]),
                    Client::new([Op::Delete, Op::Get]).near(0),
                ],
            )
            .reached([
                ReadFound,
                AllAgree,
                Acknowledged,
                DuplicateAnswered,
                TwoLinksBusy,
            ]),
        ),
        entry(
            "chain-count",
            "increments and updates compete: an outcome shows what was applied twice",
            Config::new(
                2,
                [
                    Client::new([Op::Increment(1), Op::Update("7".into())]),
                    Client::new([Op::Increment(1), Op::Get]).near(0),
                ],
            )
            .crashes(1, Mortal::All)
            .reached([ReadFound, Acknowledged, DuplicateAnswered, RecoveredAndServed]),
        ),
        entry(
            "chain-lanes",
            "two lanes of one gateway side by side, and a crash of any actor",
            Config::new(
                2,
                [Client::new([Op::Increment(1), Op::Get]).beside(Client::new([Op::Increment(1)]))],
            )
            .crashes(1, Mortal::All)
            .reached([
                ReadFound,
                AllAgree,
                DuplicateAnswered,
                RecoveredAndServed,
                GivenUp,
            ]),
        ),
        entry(
            "chain-lanes-views",
            "two lanes of one gateway on a key each, and a view change",
            Config::new(
                2,
                [Client::new([Op::Increment(1)]).beside(Client::new([put("7")]).on(0, "y"))],
            )
            .views(1, 1)
            .suspects([0])
            .reached([HeadLost, DuplicateAnswered]),
        ),
    ]
}

/// Returns the models of unknown outcomes and outdated views.
fn outcomes() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-unknown",
            "deadlines pass at any moment, and clients go on",
            Config {
                deadlines: true,
                ..Config::new(
                    2,
                    [
                        Client::new([Op::Increment(1), Op::Increment(1), Op::Get]),
                        Client::new([put("7")]),
                    ],
                )
            }
            .reached([ReadFound, UnknownTookEffect, DuplicateAnswered]),
        ),
        entry(
            "chain-redirect",
            "gateways begin with an older view and are redirected",
            Config {
                stale_gateways: true,
                ..Config::new(
                    2,
                    [Client::new([put("a"), Op::Get]).near(0), Client::new([put("b")])],
                )
            }
            .crashes(1, Mortal::Gateways)
            .reached([ReadFound, Redirected, RecoveredAndServed]),
        ),
    ]
}

/// Returns the models with message loss, full log windows, or crashes in the middle of a step.
fn lossy() -> Vec<Named> {
    use Reached::*;
    vec![
        Entry {
            steps: Steps::Graph,
            ..entry(
                "chain-lossy",
                "any message may be lost for good: what is sent again keeps things going",
                Config {
                    lossy: true,
                    ..Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
                }
                .reached([ReadFound, Acknowledged, DuplicateAnswered]),
            )
        },
        Entry {
            steps: Steps::Graph,
            ..entry(
                "chain-resume",
                "any message may be lost for good, and any actor may crash",
                Config { lossy: true, ..Config::new(2, [Client::new([Op::Increment(1)])]) }
                    .crashes(1, Mortal::All)
                    .reached([Acknowledged, RecoveredAndServed]),
            )
        },
        Entry {
            steps: Steps::Graph,
            ..entry(
                "chain-full",
                "windows of one entry: what does not fit waits, and is logged later",
                Config {
                    lossy: true,
                    window: Some(1),
                    ..Config::new(
                        2,
                        [Client::new([Op::Increment(1)]), Client::new([Op::Increment(1)])],
                    )
                }
                .reached([Acknowledged, AllAgree, WindowFull]),
            )
        },
        Entry {
            steps: Steps::CrashPoints(Order::SaveFirst),
            ..entry(
                "chain-torn",
                "crashes between any two commands of a step: persist, then speak",
                Config::new(2, [Client::new([put("a"), Op::Get]).near(0)])
                    .crashes(1, Mortal::All)
                    .reached([ReadFound, RecoveredAndServed, GivenUp]),
            )
        },
    ]
}

/// Returns the models with one view change, decided by a single coordinator.
fn views() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-views",
            "head, middle or tail suspected at any moment, rightly or wrongly",
            three().views(1, 1).reached([
                ReadFound,
                DirtyForwarded,
                HeadLost,
                MiddleLost,
                TailLost,
                RemovedUnaware,
                LeaseLapsed,
                InstalledBusy,
                VoteWaits,
            ]),
        ),
        entry(
            "chain-views-crash",
            "a view change, and a crash of any replica, gateway or coordinator",
            Config::new(3, [Client::new([Op::Increment(1), Op::Get]).near(0)])
                .views(1, 1)
                .crashes(1, Mortal::All)
                .reached([ReadFound, HeadLost, MiddleLost, TailLost, RecoveredAndServed]),
        ),
        entry(
            "chain-views-node",
            "a view change, and a crash of any node: its replica, gateway and coordinator at once",
            Config::new(
                2,
                [Client::new([Op::Increment(1), Op::Get]).near(1), Client::new([put("a")])],
            )
            .views(1, 1)
            .crashes(1, Mortal::Whole)
            .reached([ReadFound, HeadLost, TailLost, RecoveredAndServed, GivenUp]),
        )
        .deep(),
        entry(
            "chain-views-four",
            "two who put and get, and a view change",
            four().views(1, 1).reached([ReadFound, HeadLost, MiddleLost, TailLost]),
        )
        .deep(),
        // A replica, a gateway or a coordinator crashes: the three models cover any one crash.
        four_crash("chain-views-four-crash-replica", Mortal::Replicas),
        four_crash("chain-views-four-crash-gateway", Mortal::Gateways),
        four_crash("chain-views-four-crash-coordinator", Mortal::Coordinators),
    ]
}

/// Builds a model with three coordinators, leases, and one crash among the `mortal` actors.
fn council_crash(name: &'static str, about: &'static str, mortal: Mortal) -> Named {
    use Reached::*;
    let config = Config::new(2, [Client::new([put("a"), Op::Get]).near(1)])
        .views(3, 1)
        .suspects([1])
        .slow_leases(0)
        .crashes(1, mortal)
        .reached([ReadFound, TailLost, RemovedUnaware, VoteWaits, RecoveredAndServed]);
    entry(name, about, Config { ends_early: true, ..config }).partial()
}

/// Returns a configuration in which a client writes, and then reads from a tail that may be paused.
fn paused() -> Config {
    use Reached::*;
    Config::new(2, [Client::new([put("a"), Op::Get]).near(1)])
        .suspects([1])
        .slow_leases(0)
        .reached([ReadFound, TailLost, RemovedUnaware, LeaseLapsed, VoteWaits])
}

/// Returns the models in which a member's lease expires.
fn leases() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-lease",
            "a paused reader in a chain of two: its lease has lapsed before it is left out",
            Config::new(
                2,
                [Client::new([put("a"), Op::Get]), Client::new([Op::Get, Op::Get]).near(1)],
            )
            .views(1, 1)
            .slow_leases(1)
            .reached([
                ReadFound,
                HeadLost,
                TailLost,
                RemovedUnaware,
                LeaseLapsed,
                VoteWaits,
            ]),
        ),
        entry(
            "chain-list-lease",
            "a member that is left out, and does not know it, lists nothing any more",
            Config::new(2, [Client::new([put("a"), Op::Get]).listing(8)])
                .views(1, 1)
                .slow_leases(0)
                .reached([
                    Listed,
                    ListingForwarded,
                    HeadLost,
                    TailLost,
                    RemovedUnaware,
                    LeaseLapsed,
                ]),
        ),
        entry(
            "chain-lease-crash",
            "the same with a crash of a replica or of the coordinator",
            Config::new(2, [Client::new([put("a")]), Client::new([Op::Get, Op::Get]).near(1)])
                .views(1, 1)
                .suspects([1])
                .slow_leases(0)
                .crashes(1, Mortal::Members)
                .reached([ReadFound, TailLost, RemovedUnaware, LeaseLapsed, RecoveredAndServed]),
        ),
    ]
}

/// Returns the models in which a member with a lease is paused.
fn paused_readers() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-lease-tail",
            "a client that reads at the tail alone, which is paused",
            Config::new(2, [Client::new([put("a"), Op::Get]).near(1).reading(Reads::Tail)])
                .views(1, 1)
                .suspects([1])
                .slow_leases(0)
                .reached([ReadFound, TailLost, RemovedUnaware, LeaseLapsed, VoteWaits]),
        ),
        entry(
            "chain-lease-often",
            "a paused replica has sent three heartbeats, each with a time of its own",
            paused().views(1, 1).slow_leases(2),
        ),
        entry(
            "chain-lease-voted",
            "a coordinator has granted a lease and voted for a view that came to nothing, and is \
             back with no more than its vote",
            paused().views(3, 1).voted(),
        ),
        entry(
            "chain-lease-council",
            "three coordinators, and a client that reads what it wrote at a paused replica",
            paused().views(3, 1),
        ),
        entry(
            "chain-lease-behind",
            "one of three coordinators has missed that the paused replica was left out, and has \
             returned",
            paused().views(3, 1).behind(),
        ),
        entry(
            "chain-lease-again",
            "a paused replica is left out, returns, and is left out again",
            paused().views(1, 4),
        ),
        council_crash(
            "chain-lease-council-crash",
            "the same with a crash of any coordinator",
            Mortal::Coordinators,
        ),
        council_crash(
            "chain-lease-council-node",
            "the same with a crash of any node: its replica, gateway and coordinator at once",
            Mortal::Whole,
        ),
        entry(
            "chain-views-leases",
            "a member whose lease was granted in one view is left out by the next but one",
            Config::new(3, [Client::new([put("a"), Op::Get]).near(1)])
                .views(1, 2)
                .suspects([1, 2])
                .reached([ReadFound, MiddleLost, TailLost, RemovedUnaware, VoteWaits]),
        ),
    ]
}

/// Returns the models in which one of three coordinators crashes. The suspecting coordinator
/// proposes, and the other two are symmetric, so the first two models cover any one crash. The rest
/// check only leases, without a client.
fn council_of_one_crash() -> Vec<Named> {
    use Reached::*;
    let crash = |place, rounds| {
        let config = paused().views(3, 1).rounds(rounds).crashes(1, Mortal::Coordinator(place));
        config.reached([RecoveredAndServed, ForgottenGrantAwaited, VoteAgainstLease])
    };
    vec![
        entry(
            "chain-lease-acceptor",
            "one of three coordinators has granted a paused replica its lease, and forgets that in \
             a crash",
            crash(1, 1),
        ),
        entry(
            "chain-lease-proposer",
            "the coordinator that suspects a paused replica crashes, and begins a second ballot",
            Config { ends_early: true, ..crash(0, 2) },
        )
        .deep(),
        entry(
            "chain-lease-each",
            "two of three coordinators have granted a paused replica a heartbeat each, which makes \
             no lease, and one of them is lost",
            Config::new(2, [])
                .views(3, 1)
                .suspects([1])
                .rounds(1)
                .slow_leases(1)
                .granted()
                .reached([RemovedUnaware, LeaseLapsed, VoteWaits]),
        ),
        entry(
            "chain-lease-overtaken",
            "the same, and a ballot of the lost one comes to a coordinator that has voted: its \
             vote is still against the lease",
            Config::new(2, [])
                .views(3, 1)
                .suspects([1])
                .rounds(1)
                .slow_leases(1)
                .overtaken()
                .reached([RemovedUnaware, LeaseLapsed, VoteWaits, VoteAgainstLease]),
        ),
    ]
}

/// Returns the models in which one coordinator wants to remove the tail, and another the head. They
/// check leases without clients, which keeps them small enough for several ballots.
fn rivals() -> Vec<Named> {
    use Reached::*;
    let swift = |config| Config { swift_leases: true, ..config };
    let duel = |rounds| {
        let config = Config::new(2, []).views(3, 1).suspects([1]).rival(0).rounds(rounds);
        let config = config.slow_leases(0).reached([RemovedUnaware, LeaseLapsed, VoteWaits]);
        config.reached([VoteAgainstLease, VotesDiffer])
    };
    vec![
        entry(
            "chain-lease-rivals",
            "two of three coordinators propose a view each: one without the tail, one without the \
             head",
            duel(1),
        )
        .deep(),
        entry(
            "chain-lease-rivals-crash",
            "the same with a crash of any coordinator, and leases that are granted at once",
            swift(duel(1).crashes(1, Mortal::Coordinators)),
        ),
        entry(
            "chain-lease-rivals-node",
            "the same with a crash of any node: its replica and its coordinator at once",
            swift(duel(1).crashes(1, Mortal::Whole)),
        ),
        entry(
            "chain-lease-rivals-again",
            "two proposers with two ballots each, a crash of any coordinator, and leases that are \
             granted at once",
            swift(duel(2).impatient().crashes(1, Mortal::Coordinators)),
        )
        .deep(),
    ]
}

/// Returns the models of `min-copies`.
fn copies() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "copies",
            "two copies are kept of three, whoever is suspected in two view changes",
            Config::new(3, [Client::new([put("a"), Op::Get]).near(1)])
                .copies(2)
                .views(1, 2)
                .reached([ReadFound, HeadLost, MiddleLost, TailLost, KeptForCopies]),
        ),
        entry(
            "copies-crash",
            "the same with a crash of any member or the coordinator, and one view change",
            Config::new(3, [Client::new([put("a"), Op::Get]).near(0)])
                .copies(2)
                .views(1, 1)
                .crashes(1, Mortal::Members)
                .reached([ReadFound, HeadLost, MiddleLost, TailLost, RecoveredAndServed]),
        ),
        entry(
            "copies-return",
            "a tail is removed, and returns, while anyone is suspected",
            Config::new(3, [Client::new([Op::Increment(1)])])
                .copies(2)
                .views(1, 3)
                .suspects([1, 2])
                .reached([MiddleLost, TailLost, KeptForCopies, Returned]),
        ),
        entry(
            "copies-lax",
            "three coordinators, of which the one that suspects would keep one copy, and the \
             others two",
            Config {
                lax: true,
                ..Config::new(2, [Client::new([put("a"), put("b")])]).copies(2).views(3, 1)
            }
            .suspects([1])
            .reached([AllAgree]),
        ),
        entry(
            "copies-reform",
            "an operator gives two of three up, at any time, and anyone is suspected beside",
            Config::new(3, [Client::new([put("a"), Op::Get])])
                .copies(2)
                .giving_up([1, 2])
                .views(1, 1)
                .reached([ReadFound, HeadLost, MiddleLost, TailLost]),
        ),
        entry(
            "copies-again",
            "an operator gives one of two up, which lives and joins again: then both are kept",
            Config::new(2, [Client::new([put("a")])])
                .copies(2)
                .giving_up([1])
                .views(1, 4)
                .suspects([1])
                .reached([TailLost, Returned, LostReturned]),
        ),
        entry(
            "copies-gateway",
            "a gateway waits for more copies than the others keep, and a member is left out: at its \
             deadline an update is unknown if it was sent before, and denied if it never was",
            Config {
                deadlines: true,
                wary_gateways: true,
                ..Config::new(2, [Client::new([Op::Increment(1), Op::Increment(1)])])
            }
            .views(1, 1)
            .suspects([1])
            .reached([TailLost, Denied, UnknownTookEffect]),
        ),
    ]
}

/// Returns the models in which a two-member chain with `min-copies = 2` adds its learner while one
/// member is unavailable.
fn outages() -> Vec<Named> {
    use Reached::*;
    let two =
        || Config::new(2, [Client::new([Op::Increment(1), Op::Get])]).like_a_node().teaching(8);
    vec![
        entry(
            "copies-head",
            "a tail restarts and hands over with its log, uncommitted; then the head is removed",
            two().views(1, 2).suspects([0]).crashes(1, Mortal::Replica(1)).reached([
                ReadFound,
                Appended,
                HandedOver,
                RecoveredAndServed,
            ]),
        ),
        entry(
            "copies-tail",
            "a tail is suspected, rightly or wrongly, and moved to the front: the head teaches",
            Config { complaints: true, ..two() }
                .views(1, 2)
                .suspects([1])
                .reached([ReadFound, Appended, HandedOver]),
        ),
    ]
}

/// Returns the models in which members compare their commit indexes and their data.
fn faulty_disks() -> Vec<Named> {
    use Reached::*;
    let one = || Client::new([Op::Increment(1)]);
    let reader = Client::new([Op::Increment(1), Op::Get]);
    vec![
        entry(
            "copies-probes",
            "members probe each other, and a crash takes back what was not synced: none stops",
            Config::new(2, [one()])
                .like_a_node()
                .crashes(2, Mortal::Replicas)
                .reached([RecoveredAndServed]),
        ),
        entry(
            "chain-older-head",
            "a head starts with a disk that lacks a committed entry, and logs another one there",
            Config::new(3, [reader])
                .like_a_node()
                .faulty(0, Fault::WentBack)
                .views(1, 1)
                .suspects([0])
                .reached([ReadFound, HeadLost]),
        ),
        entry(
            "return-differs",
            "a member is told at any time that its rows differ: it returns with the tail's",
            Config::new(3, [one()])
                .retaining(8)
                .faulty(1, Fault::Differs)
                .views(1, 3)
                .suspects([1]),
        ),
        entry(
            "return-differs-late",
            "the same while the coordinator removes any member: a view may keep the one that differs",
            Config::new(3, []).faulty(1, Fault::Differs).views(1, 3).suspects([1, 2]),
        ),
    ]
}

/// Returns the models that re-bootstrap a chain after the loss of its only member.
fn begins_anew() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-anew",
            "an operator says that the only member is lost, which may be wrong: the chain begins \
             anew from an old disk",
            Config::new(1, [Client::new([put("a"), Op::Get]), Client::new([Op::Get])])
                .anew()
                .reached([ReadFound, BegunAnew]),
        ),
        entry(
            "chain-anew-heard",
            "an operator says that the only member is lost, and two of three coordinators hear it: \
             nothing begins anew",
            Config {
                ends_early: true,
                ..Config::new(1, [Client::new([put("a")])]).anew().views(3, 1).suspects([0])
            }
            .reached([VoteWaits]),
        ),
        entry(
            "learner-anew",
            "a chain begins anew from the learner of its lost member, unless that learner has \
             begun to overwrite its old disk",
            Config::new(1, [Client::new([Op::Get, Op::Get]).on(0, "y")])
                .anew()
                .stored(Stored::Away(Since::Some))
                .teaching(8)
                .retaining(8)
                .views(1, 2)
                .suspects([0])
                .reached([ReadFound, BegunAnew, BeginsAnew]),
        ),
        entry(
            "return-anew",
            "a chain begins anew from an old disk, and the member that was lost returns with its \
             own",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .anew()
                .stored(Stored::Away(Since::All))
                .joining(8)
                .retaining(8)
                .views(1, 3)
                .suspects([0])
                .reached([ReadFound, BegunAnew, BeginsAnew, LostReturned]),
        ),
    ]
}

/// Returns the models of writes that wait for `min-copies`, and of rejoining or partitioned
/// members.
fn waits() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "grow-copies",
            "a chain of one is to keep two copies: updates wait until its learner is a member",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .copies(2)
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 1)
                .without_suspects()
                .reached([ReadFound, Appended]),
        ),
        entry(
            "grow-copies-deadlines",
            "the same, where deadlines pass at any moment, and the learner may be dropped",
            Config {
                deadlines: true,
                ..Config::new(1, [Client::new([Op::Increment(1), Op::Increment(1), Op::Get])])
            }
            .copies(2)
            .stored(Stored::Value)
            .teaching(1)
            .views(1, 1)
            .suspects([1])
            .reached([ReadFound, Appended, LearnerDropped, Denied, UnknownTookEffect]),
        ),
        entry(
            "chain-return-tail",
            "a tail is removed, returns and is a member again",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
                .views(1, 3)
                .suspects([1])
                .reached([ReadFound, TailLost, Returned]),
        ),
        entry(
            "chain-return-head",
            "a head is removed, returns and is a member again",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
                .views(1, 3)
                .suspects([0])
                .reached([ReadFound, HeadLost, Returned]),
        ),
        entry(
            "chain-leave",
            "an operator tells a tail to leave and to join, again and again",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get])])
                .views(1, 3)
                .suspects([1])
                .leaving(1)
                .reached([ReadFound, TailLost, Returned]),
        ),
        entry(
            "chain-silent",
            "two neighbours hear nothing from each other, and coordinators hear both",
            Config {
                complaints: true,
                cut: true,
                ..Config::new(2, [Client::new([Op::Increment(1), Op::Get]).near(1)])
            }
            .views(1, 1)
            .without_suspects()
            .reached([ReadFound, TailLost]),
        ),
        entry(
            "grow-silent",
            "a tail calls its learner silent at any moment, before the handover and after it",
            Config {
                complaints: true,
                ..Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
            }
            .stored(Stored::Value)
            .teaching(1)
            .views(1, 1)
            .without_suspects()
            .reached([ReadFound, Appended, LearnerDropped, HandedOver, LearnerLags]),
        ),
    ]
}

/// Returns the models with message loss during a state transfer, or with two view changes.
fn losses() -> Vec<Named> {
    use Reached::*;
    vec![
        Entry {
            steps: Steps::Graph,
            ..entry(
                "grow-lossy",
                "any message of a transfer may be lost for good, and still the learner becomes a \
                 member",
                Config {
                    lossy: true,
                    grows: true,
                    ..Config::new(1, [Client::new([Op::Increment(1)])])
                }
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 1)
                .without_suspects()
                .crashes(1, Mortal::Members)
                .reached([Appended, HandedOver, LearnerLags]),
            )
        },
        // Two view changes remove two of three members: the three models cover every pair.
        twice("chain-views-twice-head-middle", [0, 1], [HeadLost, MiddleLost]),
        twice("chain-views-twice-head-tail", [0, 2], [HeadLost, TailLost]),
        twice("chain-views-twice-middle-tail", [1, 2], [MiddleLost, TailLost]),
    ]
}

/// Returns the models in which a learner joins a single-member chain.
fn grows() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "grow-one",
            "a chain of one teaches a learner under increments and a delete",
            Config::new(
                1,
                [Client::new([Op::Increment(1), Op::Get]), Client::new([Op::Delete]).on(0, "y")],
            )
            .stored(Stored::Values)
            .teaching(1)
            .views(1, 1)
            .suspects([1])
            .reached([ReadFound, Appended, LearnerDropped, HandedOver]),
        ),
        entry(
            "grow-list",
            "a learner lists nothing, nor does a tail that has handed over what its learner may \
             have committed",
            Config::new(1, [Client::new([put("a"), Op::Get]).listing(8)])
                .stored(Stored::Lanes)
                .teaching(1)
                .views(1, 1)
                .suspects([1])
                .reached([Listed, Appended, LearnerDropped, HandedOver]),
        ),
        entry(
            "grow-join",
            "a newcomer is named, taught and appended",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .stored(Stored::Value)
                .joining(2)
                .views(1, 2)
                .without_suspects()
                .reached([ReadFound, Appended]),
        ),
        entry(
            "grow-keys",
            "a key comes and goes during the transfer",
            Config::new(1, [Client::new([put("7"), Op::Delete]).on(0, "z").on(1, "z")])
                .stored(Stored::Values)
                .teaching(1)
                .views(1, 1)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, LearnerLags, Buried]),
        ),
        entry(
            "grow-ahead",
            "a tail reads pages ahead, from any moment and at any pace, while a key is deleted",
            Config {
                hears_late: true,
                is_upgraded: true,
                ..Config::new(1, [Client::new([Op::Delete]).on(0, "y")])
            }
            .stored(Stored::Values)
            .teaching(1)
            .reached([HandedOver, LearnerLags, Buried]),
        ),
        entry(
            "grow-batch",
            "two clients change two keys, and a learner gets both changes in one message",
            Config::new(1, [Client::new([Op::Increment(1)]), Client::new([Op::Delete]).on(0, "y")])
                .stored(Stored::Values)
                .teaching(2)
                .views(1, 1)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, LearnerLags, ChangesTogether]),
        ),
        entry(
            "grow-empty",
            "a chain that holds nothing yet has a learner",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .teaching(1)
                .views(1, 1)
                .suspects([1])
                .reached([ReadFound, Appended, LearnerDropped, HandedOver, LearnerLags]),
        ),
        entry(
            "grow-lanes",
            "a chain that holds no value any more has operations to transfer",
            Config::new(1, [Client::new([Op::Increment(1)]), Client::new([Op::Get])])
                .stored(Stored::Lanes)
                .teaching(1)
                .views(1, 1)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, LearnerLags]),
        ),
    ]
}

/// Returns the models of learners with old data, crashes, repeated joins or concurrent writes.
fn learners() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "grow-old",
            "a removed head returns with its old disk",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .stored(Stored::OldDisk)
                .teaching(2)
                .views(1, 1)
                .suspects([1])
                .reached([ReadFound, Appended, LearnerDropped, HandedOver, LearnerLags]),
        ),
        entry(
            "grow-crash",
            "a crash of the tail, the learner or the coordinator during the transfer",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .stored(Stored::OldDisk)
                .teaching(1)
                .views(1, 1)
                .suspects([1])
                .crashes(1, Mortal::Members)
                .reached([ReadFound, Appended, LearnerDropped, HandedOver, LearnerLags]),
        ),
        entry(
            "grow-again",
            "a learner is dropped, named again, and appended",
            Config::new(1, [Client::new([Op::Increment(1)])])
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 3)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, LearnerLags]),
        ),
        entry(
            "grow-beside",
            "a client writes in two lanes at once, and the learner has to know both operations",
            Config::new(1, [Client::new([Op::Increment(1)]).beside(Client::new([put("7")]))])
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 1)
                .without_suspects()
                .reached([Appended, HandedOver, LearnerLags]),
        ),
        entry(
            "grow-stale",
            "a gateway that has not heard that the learner is none of the chain reads there",
            Config {
                stale_gateways: true,
                ..Config::new(1, [Client::new([Op::Get, Op::Increment(1), Op::Get]).near(1)])
                    .stored(Stored::Value)
                    .teaching(2)
            }
            .views(1, 1)
            .suspects([1])
            .reached([ReadFound, Redirected]),
        ),
    ]
}

/// Returns the models of joining a chain of two, joining after a lost disk, and concurrent joins.
fn grows_two() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "grow-two",
            "a chain of two teaches a learner; head, tail or learner are suspected at any moment",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get]).near(0)])
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 1)
                .reached([ReadFound, Appended, LearnerDropped, HeadLost, TailLost, HandedOver]),
        ),
        entry(
            "grow-two-twice",
            "the same with two view changes",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get]).near(0)])
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 2)
                .reached([ReadFound, Appended, LearnerDropped, HeadLost, TailLost, HandedOver]),
        )
        .deep(),
        entry(
            "grow-late",
            "one who was removed and has returned is the predecessor again, and its old update \
             arrives",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get]).near(0)])
                .late()
                .reached([ReadFound, AllAgree]),
        ),
        entry(
            "grow-disk",
            "who lost its disk stays away",
            Config { disks_lost: true, ..Config::new(2, [Client::new([put("a"), Op::Get])]) }
                .crashes(1, Mortal::Members)
                .views(1, 1)
                .suspects([1])
                .reached([ReadFound, TailLost]),
        ),
        Entry {
            steps: Steps::Graph,
            ..entry(
                "grow-joiners",
                "two would join at once, and two view changes suffice for one of them",
                Config {
                    joiners: 2,
                    grows: true,
                    ..Config::new(1, [Client::new([put("a")])]).joining(8).views(1, 2)
                }
                .without_suspects()
                .reached([Appended]),
            )
        },
    ]
}

/// Returns the models in which a returning member does a partial or a full resync.
fn returns() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "return-away",
            "a member that was away goes on where it was: values, a delete, entries of nobody else",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .stored(Stored::Away(Since::All))
                .teaching(1)
                .retaining(8)
                .views(1, 1)
                .suspects([1])
                .reached([ReadFound, Appended, LearnerDropped, HandedOver, GoesOn]),
        ),
        entry(
            "return-trimmed",
            "a member that was away too long: what was deleted meanwhile is not retained any more",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .stored(Stored::Away(Since::Some))
                .teaching(2)
                .retaining(2)
                .views(1, 1)
                .suspects([1])
                .reached([ReadFound, Appended, LearnerDropped, HandedOver, BeginsAnew]),
        ),
        entry(
            "return-other",
            "a member returns with the store of another history",
            Config::new(1, [Client::new([Op::Increment(1), Op::Get])])
                .stored(Stored::Away(Since::AllOfAnother))
                .teaching(2)
                .retaining(8)
                .views(1, 1)
                .suspects([1])
                .reached([ReadFound, Appended, LearnerDropped, HandedOver, BeginsAnew]),
        ),
        entry(
            "return-crash",
            "a member goes on where it was; it, the tail or the coordinator crashes",
            Config::new(1, [Client::new([Op::Increment(1)])])
                .stored(Stored::Away(Since::All))
                .teaching(2)
                .retaining(8)
                .views(1, 1)
                .suspects([1])
                .crashes(1, Mortal::Members)
                .reached([Appended, LearnerDropped, HandedOver, GoesOn]),
        ),
    ]
}

/// Returns the models in which a dropped learner tries again, or a member rejoins a two-member
/// chain.
fn learned() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "return-learner",
            "a learner is dropped in the middle of its scan, or after it, and named again",
            Config::new(1, [Client::new([Op::Increment(1)])])
                .stored(Stored::Values)
                .teaching(1)
                .retaining(8)
                .views(1, 3)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, GoesOn]),
        ),
        entry(
            "return-two",
            "a chain of two has a member back; head, tail or learner are suspected at any moment",
            Config::new(2, [Client::new([Op::Increment(1)])])
                .stored(Stored::Away(Since::All))
                .teaching(2)
                .retaining(8)
                .views(1, 1)
                .reached([Appended, LearnerDropped, HeadLost, TailLost, HandedOver, GoesOn]),
        ),
    ]
}

/// Returns the models in which a member is removed and then rejoins.
fn removed() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "return-tail",
            "a tail is removed at any moment, rightly or wrongly, and returns to what it missed",
            Config::new(2, [Client::new([Op::Increment(1), Op::Increment(1), Op::Get])])
                .retaining(8)
                .views(1, 3)
                .suspects([1])
                .reached([ReadFound, TailLost, Returned, GoesOn]),
        ),
        entry(
            "return-head",
            "a head is removed at any moment, rightly or wrongly, and returns to what it missed",
            Config::new(2, [Client::new([Op::Increment(1), Op::Increment(1), Op::Get])])
                .retaining(8)
                .views(1, 3)
                .suspects([0])
                .reached([ReadFound, HeadLost, Returned, GoesOn]),
        ),
        entry(
            "return-late",
            "the same where one entry is retained: whether that suffices depends",
            Config::new(2, [Client::new([Op::Increment(1), Op::Increment(1), Op::Increment(1)])])
                .retaining(1)
                .views(1, 3)
                .suspects([1])
                .reached([TailLost, Returned, GoesOn, BeginsAnew]),
        ),
        entry(
            "return-twice",
            "both members of a chain are removed in turn, and return: who returned teaches who \
             returns",
            Config::new(2, [Client::new([Op::Increment(1), Op::Increment(1)])])
                .retaining(8)
                .views(1, 6)
                .suspects([0, 1])
                .reached([HeadLost, TailLost, Returned, GoesOn]),
        )
        .deep(),
    ]
}

/// Returns the models of a member that rejoins under message loss or further faults.
fn returns_lossy() -> Vec<Named> {
    use Reached::*;
    vec![
        Entry {
            steps: Steps::Graph,
            ..entry(
                "return-lossy",
                "any message may be lost for good, and still a member returns",
                Config {
                    lossy: true,
                    grows: true,
                    ..Config::new(1, [Client::new([Op::Increment(1)])])
                }
                .stored(Stored::Away(Since::All))
                .teaching(2)
                .retaining(8)
                .views(1, 1)
                .without_suspects()
                .reached([Appended, HandedOver, GoesOn]),
            )
        },
        Entry {
            steps: Steps::Graph,
            ..entry(
                "return-lossy-crash",
                "the same, and a replica or coordinator may crash",
                Config {
                    lossy: true,
                    grows: true,
                    ..Config::new(1, [Client::new([Op::Increment(1)])])
                }
                .stored(Stored::Away(Since::All))
                .teaching(2)
                .retaining(8)
                .views(1, 1)
                .without_suspects()
                .crashes(1, Mortal::Members)
                .reached([Appended, HandedOver, GoesOn]),
            )
        }
        .deep(),
        entry(
            "return-keys",
            "a key that was deleted while a member was away comes and goes while it catches up",
            Config::new(1, [Client::new([put("7"), Op::Delete]).on(0, "z").on(1, "z")])
                .stored(Stored::Away(Since::All))
                .teaching(1)
                .retaining(8)
                .views(1, 1)
                .suspects([1])
                .reached([Appended, LearnerDropped, HandedOver, GoesOn]),
        ),
        entry(
            "return-two-twice",
            "a chain of two has a member back, and two view changes",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get]).near(0)])
                .stored(Stored::Away(Since::All))
                .teaching(2)
                .retaining(8)
                .views(1, 2)
                .reached([Appended, LearnerDropped, HeadLost, TailLost, HandedOver, GoesOn]),
        )
        .deep(),
    ]
}

/// Returns larger versions of the small models.
fn large() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "chain-crash-twice",
            "as chain-crash, with two crashes",
            Config::new(
                3,
                [Client::new([put("a"), Op::Get]).near(0), Client::new([put("b"), Op::Get])],
            )
            .crashes(2, Mortal::All)
            .reached([
                ReadFound,
                DirtyForwarded,
                RecoveredAndServed,
                GivenUp,
                UnknownTookEffect,
            ]),
        )
        .deep(),
        entry(
            "chain-four",
            "four replicas and three clients",
            Config::new(
                4,
                [
                    Client::new([Op::Increment(1), Op::Get]).near(1),
                    Client::new([Op::Increment(2), Op::Get]).near(2),
                    Client::new([Op::Delete]),
                ],
            )
            .reached([ReadFound, DirtyForwarded, TwoLinksBusy, AllAgree]),
        )
        .deep(),
    ]
}
