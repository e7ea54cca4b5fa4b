//! The models of the ring, by name.

mod batches;
mod disks;
mod groups;
mod shipped;
mod unreduced;

pub use crate::compat::ring_setup::all;
pub(super) use groups::with_listed_traffic;

use super::config::{Client, Config, How, Mortal, Planted};
use super::reached::Reached;
use crate::checker::crash_points::Order;
use crate::checker::entry::{Entry, Steps};
use chainring_model::kv::{Op, Value};

/// A model of the ring.
type Named = Entry<Config>;

fn put(value: &str) -> Op {
    Op::Put(value.into())
}

fn swap(expected: &str, new: &str) -> Op {
    Op::CompareAndSwap { expected: expected.into(), new: Value::from(new) }
}

/// The models whose values carry an expiry time, a name and a write time. They cover each way in
/// which a value travels: proposals, reads, fetches, repairs, listings and restarts.
const ANNOTATED: &[&str] = &[
    "ring-list",
    "ring-rider-swap",
    "ring-rider-delete",
    "ring-rider-move",
    "ring-crash",
    "ring-purge-alone",
    "ring-repair-told",
    "ring-repair-write",
    "ring-repair-move",
    "ring-move-shrinks",
    "ring-move-newest",
    "ring-pair-writers",
    "ring-pair-crash",
    "ring-shipped-join",
];

/// The models whose single operations are sent as they are, as a node does to rewrite, list and
/// flush keys. All other models send each as a batch, as a node does with its clients' commands.
const OF_OPERATIONS: &[&str] =
    &["ring-once", "ring-compete", "ring-purge-rewrite", "ring-list-copy", "ring-batch-mixed"];

/// Returns every model of the ring. `chainring check --list` marks those that are explored only in
/// part.
pub(crate) fn built_in() -> Vec<Named> {
    // Use function pointers, because inlining all these functions here makes compilation slow.
    let families: &[fn() -> Vec<Named>] = &[
        reads,
        reads_deep,
        recent,
        riders,
        riders_faults,
        riders_beside,
        faults,
        faults_alone,
        purges,
        purges_early,
        purges_in_turn,
        copies_as_votes,
        repairs,
        repairs_beside,
        moves,
        moves_two,
        moves_late,
        moves_in_parts,
        moves_to_one,
        pairs,
        pairs_coordinated,
        pairs_told,
        coordinated,
        reforms,
        batches::models,
        batches::retries,
        batches::expiring,
        disks::models,
        shipped::models,
        groups::writes,
        groups::crashes,
        groups::features,
        groups::views,
        unreduced::stepwise,
        unreduced::unreduced,
    ];
    let sent = |entry: Named| match entry.name {
        name if OF_OPERATIONS.contains(&name) => entry,
        name if ANNOTATED.contains(&name) => entry.map(Config::annotated),
        _ => entry.map(Config::in_batches),
    };
    families.iter().flat_map(|family| family()).map(sent).map(with_listed_traffic).collect()
}

fn entry(name: &'static str, about: &'static str, config: Config) -> Named {
    Entry::new(name, about, config)
}

/// Returns a configuration in which two clients, on separate gateways, each write and then read.
fn write_and_read() -> Config {
    Config::new([Client::new(0, [put("a"), Op::Get]), Client::new(1, [put("b"), Op::Get])])
}

/// Returns a configuration in which one client increments a key, while another does a
/// compare-and-swap on the key and then deletes it.
fn count_and_delete() -> Config {
    Config::new([Client::new(0, [Op::Increment(1)]), Client::new(1, [swap("2", "5"), Op::Delete])])
}

/// Returns the models of reads and writes on three nodes in one view.
fn reads() -> Vec<Named> {
    use Reached::*;
    // The `Accept` with which a read writes back its finding that the key is absent.
    let nothing = Planted { how: How::Proposed, ..Planted::tombstone(1) };
    vec![
        entry(
            "ring-read",
            "a slow writer and a reader who reads twice: what one read returned, the next one must",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [Op::Get, Op::Get])])
                .attempts(1)
                .reached([ReadFound, ReadCompletes]),
        ),
        entry(
            "ring-once",
            "two gateways that write, in one attempt each",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [put("b")])]).attempts(1),
        ),
        entry(
            "ring-write",
            "two gateways that write, in up to two attempts each",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [put("b")])])
                .attempts(2)
                .reached([Contended]),
        ),
        entry(
            "ring-rounds",
            "two gateways that write, in up to three attempts each",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [put("b")])])
                .attempts(3)
                .reached([Contended, ContendedTwice]),
        )
        .deep(),
        entry(
            "ring-write-read",
            "two gateways that write and then read",
            write_and_read().attempts(1).reached([ReadFound]),
        ),
        entry(
            "ring-list",
            "a client writes a key and lists all keys, while another one deletes that key",
            Config::new([
                Client::new(0, [put("a"), Op::Get]).listing(),
                Client::new(1, [Op::Delete]),
            ])
            .attempts(1)
            .reached([Listed, ListedInDoubt]),
        ),
        entry(
            "ring-list-copy",
            "a write has come to one of three, and as a copy to another, which has promised a \
             later ballot: a client lists all keys, and writes",
            Config::new([Client::new(0, [Op::Get, Op::Increment(1)]).listing()])
                .planted([0], Planted::half_done(0, "1"))
                .planted([1], Planted::half_done(0, "1").copied().promising(1))
                .planted([2], nothing)
                .late(2, 1, nothing)
                .attempts(1)
                .reached([ListedInDoubt, CopyHeld]),
        ),
        entry(
            "ring-rounds-read",
            "two gateways that write and then read, with ballots of up to three rounds",
            write_and_read().attempts(3).rounds(3).reached([ReadFound, ContendedTwice]),
        )
        .deep(),
    ]
}

/// Returns the models of reads and writes with more attempts or more clients.
fn reads_deep() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "ring-rounds-read-5",
            "two gateways that write and then read, with ballots of up to five rounds",
            write_and_read().attempts(3).rounds(5).reached([ReadFound, ContendedTwice]),
        )
        .deep(),
        entry(
            "ring-rounds-each",
            "two gateways that write and then read, in up to three attempts each, whatever the \
             round",
            write_and_read().attempts(3).reached([ReadFound, ContendedTwice]),
        )
        .partial(),
        entry(
            "ring-rounds-reader",
            "two gateways that write, in up to three attempts each, of which one then reads",
            Config::new([Client::new(0, [put("a"), Op::Get]), Client::new(1, [put("b")])])
                .attempts(3)
                .reached([ReadFound, ContendedTwice]),
        )
        .deep(),
        entry(
            "ring-again-read",
            "two gateways that write and then read, in up to two attempts each",
            write_and_read().attempts(2).reached([ReadFound, Contended]),
        )
        .deep(),
        entry(
            "ring-compete",
            "create, compare-and-swap and delete compete",
            Config::new([
                Client::new(0, [Op::Create("1".into()), swap("1", "5")]),
                Client::new(1, [Op::Create("2".into()), Op::Delete]),
            ])
            .attempts(1)
            .reached([RefusalProposed]),
        ),
        entry(
            "ring-compete-again",
            "a compare-and-swap builds upon a write that may be half done, and tries again",
            Config::new([Client::new(0, [put("1")]), Client::new(1, [swap("1", "5"), Op::Get])])
                .planted([0, 1, 2], Planted::value(1, "0"))
                .attempts(2)
                .reached([Contended, RefusalProposed]),
        ),
    ]
}

/// Returns the models in which registers record only a few recent operations for deduplication.
fn recent() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "ring-recent-1",
            "registers that remember one operation: a retry is told, found, or unknown",
            Config::new([
                Client::new(0, [Op::Increment(1)]),
                Client::new(1, [Op::Increment(1), Op::Increment(1)]),
            ])
            .recent(1)
            .attempts(2)
            .reached([Contended, UnknownByVersion]),
        ),
        entry(
            "ring-recent-2",
            "registers that remember two operations",
            Config::new([
                Client::new(0, [Op::Increment(1)]),
                Client::new(1, [Op::Increment(1), Op::Increment(1)]),
            ])
            .recent(2)
            .attempts(2)
            .reached([Contended, FoundBuiltUpon, UnknownByVersion]),
        ),
        entry(
            "ring-recent-3",
            "registers that remember an operation and all that can come after it: nothing is \
             unknown",
            Config::new([
                Client::new(0, [Op::Increment(1)]),
                Client::new(1, [Op::Increment(1), Op::Increment(1)]),
            ])
            .recent(3)
            .attempts(2)
            .reached([Contended, FoundBuiltUpon]),
        ),
        entry(
            "ring-recent-lost",
            "an attempt finds its operation, is refused, and the next one may find it no more",
            Config::new([Client::new(0, [Op::Increment(1)]), Client::new(1, [Op::Increment(1)])])
                .recent(1)
                .attempts(3)
                .reached([ContendedTwice, UnknownByVersion]),
        ),
    ]
}

/// Returns a configuration with two gateways, one client each, that piggyback the next `Prepare` on
/// an `Accept`.
fn riding(first: impl IntoIterator<Item = Op>, second: impl IntoIterator<Item = Op>) -> Config {
    Config::new([Client::new(0, first), Client::new(1, second)]).riders()
}

/// Returns a configuration in which one gateway increments a key twice, the second time in a single
/// round trip, while another gateway increments it once.
fn twice_and_once() -> Config {
    let count = || Op::Increment(1);
    riding([count(), count()], [count()]).reached([Reached::OneRound])
}

/// Limits `config` to one attempt for each operation. A gateway's first ballot is too low to
/// preempt a piggybacked `Prepare`, so the second client writes another key first, which raises its
/// gateway's ballot.
fn rival_ahead(mut config: Config) -> Config {
    config.clients[1].ops.insert(0, ("y".into(), put("z")));
    config.attempts(1).reached([Reached::RiderOutbid])
}

/// Returns the models of single-round-trip writes with competing writers.
fn riders() -> Vec<Named> {
    use Reached::*;
    let count = || Op::Increment(1);
    vec![
        entry(
            "ring-rider",
            "a gateway counts up twice, the second time in one round, and a rival outbids it",
            rival_ahead(twice_and_once()),
        ),
        entry(
            "ring-rider-read",
            "a gateway writes twice, the second time in one round, and another one reads twice",
            riding([put("a"), put("b")], [Op::Get, Op::Get]).attempts(1).reached([
                OneRound,
                RiderOutbid,
                ReadFound,
                ReadCompletes,
            ]),
        ),
        entry(
            "ring-rider-again",
            "a write in one round is refused and tries again, while its rival writes and reads",
            riding([put("a"), put("b")], [put("c"), Op::Get]).of_two().reached([
                OneRound,
                OneRoundRefused,
                RiderOutbid,
                ReadFound,
            ]),
        ),
        entry(
            "ring-rider-recent",
            "a count in one round is refused and tries again, where registers remember one \
             operation",
            twice_and_once().of_two().recent(1).reached([OneRoundRefused, UnknownByVersion]),
        ),
        entry(
            "ring-rider-swap",
            "the content that a gateway keeps would refuse its compare-and-swap, and may be stale",
            riding([count(), swap("2", "5")], [count()]).of_two().reached([RiderOutbid]),
        ),
        entry(
            "ring-rider-lanes",
            "two lanes of one gateway name riders for one key",
            Config::new([Client::new(0, [count(), count()]), Client::new(0, [count()])])
                .riders()
                .of_two()
                .reached([OneRound]),
        ),
    ]
}

/// Returns the models that combine single-round-trip writes with crashes and timeouts.
fn riders_faults() -> Vec<Named> {
    use Reached::*;
    let crash =
        |config: Config| config.crashes(1, Mortal::All).reached([RecoveredAndServed, GivenUp]);
    vec![
        entry(
            "ring-rider-crash",
            "a rival's ballot lies below a rider, and any node or gateway crashes",
            crash(twice_and_once().attempts(1)),
        ),
        entry(
            "ring-rider-crash-outbid",
            "a rival outbids a rider in a ring of two, and any node or gateway crashes",
            crash(rival_ahead(twice_and_once()).of_two()),
        ),
        entry(
            "ring-rider-unknown",
            "deadlines pass at any moment, before a rider has its quorum or after it was used",
            Config { deadlines: true, ..twice_and_once() }
                .of_two()
                .attempts(1)
                .reached([UnknownTookEffect]),
        ),
    ]
}

/// Returns the models that combine single-round-trip writes with deletes, repairs and ring changes.
fn riders_beside() -> Vec<Named> {
    use Reached::*;
    let count = || Op::Increment(1);
    let alone = |ops: Vec<Op>| Config::new([Client::new(0, ops)]).riders().reached([OneRound]);
    let pair: &[(&[usize], &[usize])] = &[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])];
    vec![
        entry(
            "ring-rider-delete",
            "a delete in one round, its tombstone is purged at any moment, and the key is written \
             again",
            alone(vec![put("a"), Op::Delete, put("b")]).of_two().sweeps().reached([PurgedByAll]),
        ),
        entry(
            "ring-rider-purge",
            "a rival deletes the key whose content a gateway keeps, and the tombstone is purged",
            rival_ahead(riding([put("a"), put("b")], [Op::Delete]))
                .of_two()
                .sweeps()
                .reached([OneRound, PurgedByAll]),
        ),
        entry(
            "ring-rider-purge-again",
            "a rival may build on a count in one round and delete the key; the count tries again",
            riding([count(), count()], [Op::Delete]).of_two().recent(1).sweeps().reached([
                OneRound,
                PurgedByAll,
                UnknownByVersion,
            ]),
        )
        .deep(),
        entry(
            "ring-rider-repair",
            "a node copies writes without their riders",
            alone(vec![count(), count(), Op::Get]).attempts(1).repairs([2]).reached([Repaired]),
        ),
        entry(
            "ring-rider-move",
            "a ring of two moves, while a gateway keeps a rider from one write, over a read, to \
             the next",
            alone(vec![count(), Op::Get, count()]).of_two().plan(pair).reached([
                ReadFound,
                Fetched,
                NewRingServes,
            ]),
        ),
        entry(
            "ring-rider-move-outbid",
            "a ring of two moves, and a rival outbids a rider in any of its views",
            rival_ahead(twice_and_once()).of_two().plan(pair).reached([Fetched, NewRingServes]),
        ),
        entry(
            "ring-rider-move-three",
            "a ring of three moves, while a gateway counts up twice",
            alone(vec![count(), count()])
                .attempts(1)
                .plan(&[(&[0, 1, 2], &[1, 2, 3]), (&[1, 2, 3], &[1, 2, 3])])
                .reached([Fetched, NewRingServes]),
        ),
    ]
}

/// Returns the models of crashes, concurrent requests, lost messages and timeouts.
fn faults() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "ring-crash",
            "a crash of any node or gateway at any moment",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [Op::Get])])
                .attempts(1)
                .crashes(1, Mortal::All)
                .reached([ReadFound, ReadCompletes, RecoveredAndServed]),
        ),
        entry(
            "ring-crash-write",
            "two writers, and a crash of a node",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [put("b")])])
                .attempts(1)
                .crashes(1, Mortal::Nodes)
                .reached([RecoveredAndServed]),
        ),
        entry(
            "ring-crash-gateway",
            "a gateway crashes, and its client goes on through its next start",
            Config::new([Client::new(0, [Op::Increment(1), Op::Increment(1)])])
                .attempts(2)
                .crashes(1, Mortal::Gateways)
                .reached([RecoveredAndServed, GivenUp, UnknownTookEffect]),
        ),
        Entry {
            steps: Steps::CrashPoints(Order::SaveFirst),
            ..entry(
                "ring-torn",
                "crashes of nodes between any two commands of a step: persist, then speak",
                Config::new([Client::new(0, [put("a")])])
                    .of_two()
                    .attempts(1)
                    .crashes(1, Mortal::Nodes)
                    .reached([RecoveredAndServed]),
            )
        },
        entry(
            "ring-lanes",
            "two lanes of one gateway work on one key",
            Config::new([Client::new(0, [Op::Increment(1)]), Client::new(0, [Op::Increment(2)])])
                .attempts(2)
                .reached([Contended]),
        ),
        entry(
            "ring-lanes-move",
            "two lanes of one gateway, of which one reads and one writes, and a ring of two moves",
            Config::new([Client::new(0, [put("a")]), Client::new(0, [Op::Get])])
                .of_two()
                .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])])
                .attempts(2)
                .reached([ReadFound, Fetched, NewRingServes]),
        ),
        Entry {
            steps: Steps::Graph,
            ..entry(
                "ring-lossy",
                "any message may be lost for good: what is sent again keeps things going",
                Config { lossy: true, ..Config::new([Client::new(0, [put("a")])]) }.attempts(1),
            )
        },
        entry(
            "ring-unknown",
            "deadlines pass at any moment, and the client goes on",
            Config {
                deadlines: true,
                ..Config::new([Client::new(0, [Op::Increment(1), Op::Increment(1), Op::Get])])
            }
            .attempts(2)
            .reached([ReadFound, UnknownTookEffect]),
        ),
    ]
}

/// Returns the models of slow disks, and of a gateway with an outdated ballot.
fn faults_alone() -> Vec<Named> {
    use Reached::*;
    vec![
        entry(
            "ring-sync",
            "a crash of a node takes back what it has promised and accepted, unless its disk has \
             that",
            Config::new([Client::new(0, [put("a"), Op::Get])])
                .attempts(1)
                .crashes(1, Mortal::Nodes)
                .syncs()
                .reached([ReadFound, RecoveredAndServed]),
        )
        .deep(),
        entry(
            "ring-lanes-behind",
            "two lanes of one gateway work on one key, of which nodes have promised a higher \
             ballot to another gateway",
            Config::new([Client::new(0, [Op::Increment(1)]), Client::new(0, [Op::Increment(2)])])
                .planted([0, 1, 2], Planted::promise(3))
                .attempts(2)
                .reached([Contended]),
        ),
    ]
}

/// Returns the models of tombstone purging without view changes.
fn purges() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    vec![
        entry(
            "ring-purge",
            "a delete and a late duplicate of the write before it, purged at any moment",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [Op::Delete, Op::Get])])
                .attempts(1)
                .sweeps()
                .reached([Purged, PurgedByAll, ReadCompletes]),
        )
        .deep(),
        entry(
            "ring-purge-again",
            "a retry that comes after the delete and the purge, in a ring of two",
            count_and_delete()
                .of_two()
                .planted([0, 1], value)
                .recent(3)
                .attempts(2)
                .sweeps()
                .reached([Purged, PurgedByAll, UnknownByVersion]),
        ),
        entry(
            "ring-purge-missed",
            "a delete has missed one of three, its tombstone is swept at any moment, a client reads",
            Config::new([Client::new(0, [Op::Get])])
                .planted([0, 1], Planted::tombstone(2))
                .planted([2], value)
                .attempts(2)
                .sweeps()
                .reached([ReadCompletes]),
        ),
        entry(
            "ring-purge-late",
            "a delete and the write before it have missed one of three, and the write comes late, \
             while the tombstone is swept at any moment",
            Config::new([Client::new(0, [Op::Get])])
                .planted([0, 1], Planted::tombstone(2))
                .late(1, 2, Planted::proposed(1, "1"))
                .attempts(2)
                .sweeps()
                .reached([Purged, PurgedByAll]),
        ),
        entry(
            "ring-purge-twice",
            "two tombstones are purged in either order, and a write from between them comes late",
            Config::new([Client::new(0, [Op::Get])])
                .of_two()
                .planted([0, 1], Planted::tombstone(3))
                .behind(Planted::tombstone(1))
                .late(0, 1, Planted::proposed(2, "1"))
                .sweeps()
                .reached([Purged]),
        ),
        entry(
            "ring-purge-write",
            "two gateways write where a tombstone is, which is purged at any moment",
            Config::new([Client::new(0, [Op::Increment(1)]), Client::new(1, [Op::Increment(1)])])
                .planted([0, 1, 2], Planted::tombstone(1))
                .attempts(1)
                .sweeps()
                .reached([Purged, PurgedByAll]),
        ),
    ]
}

/// Returns a model in which a node starts to purge a tombstone before the delete is chosen. The
/// history records the delete as a decrement from 1 to 0, since a client that increments cannot
/// tell 0 from an absent key.
fn purges_early() -> Vec<Named> {
    use Reached::*;
    let (tombstone, value) = (Planted::tombstone(1), Planted::value(0, "1"));
    vec![entry(
        "ring-purge-half",
        "a delete has come to one of three and is under way to another, its tombstone is swept at \
         any moment, and a client writes",
        Config::new([Client::new(0, [Op::Increment(1)])])
            .planted([0], Planted { how: How::HalfDone, ..tombstone })
            .planted([1, 2], value)
            .late(0, 1, Planted { how: How::Proposed, ..tombstone })
            .attempts(1)
            .sweeps()
            .reached([CopyHeld, Purged]),
    )]
}

/// Returns the models in which a value that was only copied, or only accepted by a minority, could
/// be mistaken for a chosen value.
fn copies_as_votes() -> Vec<Named> {
    use Reached::*;
    let (old, new): (&[usize], &[usize]) = (&[0, 1, 2], &[1, 2, 3]);
    let moving = |clients: Vec<Client>| Config::new(clients).plan(&[(old, new), (new, new)]);
    let lister = |gateway| Client::new(gateway, [Op::Get, Op::Delete]).listing();
    let half_deleted = |n| Planted { how: How::HalfDone, ..Planted::tombstone(n) };
    let swap = Op::CompareAndSwap { expected: "".into(), new: "".into() };
    vec![
        entry(
            "ring-purge-copy",
            "a delete, a count and two reads, while replicas copy, sweep and purge at any moment",
            Config::new([
                Client::new(0, [Op::Delete]),
                Client::new(1, [Op::Increment(1)]),
                Client::new(2, [Op::Get, Op::Get]),
            ])
            .planted([0, 1], Planted::value(0, "1"))
            .attempts(1)
            .sweeps()
            .repairs([1, 2])
            .reached([CopyHeld, Purged]),
        )
        .partial(),
        entry(
            "ring-purge-rewrite",
            "one of two has copied a tombstone below a promise; a client writes the key again as \
             it is, and then all purge it",
            Config::new([Client::new(0, [swap, Op::Get])])
                .of_two()
                .planted([0], Planted::tombstone(0))
                .planted([1], Planted::tombstone(0).copied().promising(1))
                .attempts(1)
                .riders()
                .sweeps()
                .repairs([1])
                .reached([PurgedByAll]),
        ),
        entry(
            "ring-list-moved",
            "two writes are half done, a newcomer may fetch the earlier one, and a client lists \
             all keys in the new ring and deletes",
            moving(vec![lister(0)])
                .listing_in(2)
                .planted([0], Planted::promise(2))
                .planted([1], Planted::half_done(1, "1"))
                .planted([2], half_deleted(2))
                .attempts(1)
                .reached([Fetched, ListedInDoubt]),
        ),
        entry(
            "ring-list-joint",
            "a client writes while a ring moves; another lists all keys in the joint view, and \
             deletes",
            moving(vec![Client::new(0, [put("a")]), lister(1)]).listing_in(1).reached([
                Fetched,
                Listed,
                ListedInDoubt,
            ]),
        )
        .partial(),
    ]
}

/// Returns the purge models with tombstones of several keys, or with a single replica.
fn purges_in_turn() -> Vec<Named> {
    use Reached::*;
    let sweeps = |clients: Vec<Client>| Config::new(clients).of_two().attempts(1).sweeps();
    let count = |gateway| Client::new(gateway, [Op::Increment(1), Op::Get]);
    vec![
        entry(
            "ring-purge-behind",
            "a tombstone below a promise stays, the one behind it is purged, and a client writes",
            sweeps(vec![count(0)])
                .behind(Planted { promised: 2, ..Planted::tombstone(1) })
                .planted([0, 1], Planted::tombstone(1))
                .reached([Purged, PurgedByAll]),
        ),
        entry(
            "ring-purge-floor",
            "a node has missed a delete, and the purge of another key raises its floor above it",
            sweeps(vec![Client::new(0, [Op::Get])])
                .behind(Planted::tombstone(3))
                .planted([0], Planted::tombstone(2))
                .planted([1], Planted::value(1, "1"))
                .attempts(2)
                .reached([CopyHeld, PurgedByAll]),
        ),
        entry(
            "ring-purge-alone",
            "an only replica purges a tombstone at any moment, while two gateways write",
            Config { nodes: 1, ring: vec![0], ..sweeps(vec![count(0), count(1)]) }
                .planted([0], Planted::tombstone(1))
                .attempts(2)
                .reached([PurgedByAll]),
        ),
        entry(
            "ring-purge-other",
            "two gateways count up a new key, which has another version at a node that has purged",
            Config {
                floored: Some(2),
                ..Config::new([0, 1].map(|it| Client::new(it, [Op::Increment(1)])))
            }
            .recent(1)
            .attempts(3),
        )
        .deep(),
    ]
}

/// Returns the models that move keys to a single node, so that no other replica hides a missing
/// key.
fn moves_to_one() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    let reader = || Config::new([Client::new(0, [Op::Get])]).reached([ReadFound]);
    let moves = |old: &[usize], new: &[usize]| {
        Config { ring: old.to_vec(), ..reader() }.plan(&[(old, new), (new, new)])
    };
    let missed = |new: &[usize]| {
        let config = moves(&[0, 1, 2], new).attempts(1);
        config.planted([0, 1], Planted::value(2, "2")).planted([2], value)
    };
    vec![
        entry(
            "ring-move-merged",
            "a newcomer fetches spans that meet as one, and the key is in the later of them",
            moves(&[0], &[1]).planted([0], value).spans("k", 1, 4),
        ),
        entry(
            "ring-move-between",
            "a node fetches two spans, and keeps its key between them",
            moves(&[0, 1], &[1]).planted([1], value).spans("k", 1, 4),
        ),
        entry(
            "ring-move-shrinks",
            "three replicas shrink to the one that has missed a write",
            missed(&[2]),
        ),
        entry(
            "ring-move-newest",
            "an only newcomer fetches from three replicas, one of which has missed a write",
            missed(&[3]),
        ),
        entry(
            "ring-pair-stay-fetch",
            "a newcomer is told to leave and to stay while it fetches the only copy of a key",
            reader()
                .attempts(2)
                .of_two()
                .nodes(3)
                .planted([0, 1], value)
                .spans("y", 1, 4)
                .leaves(2)
                .stays()
                .views(1, 2),
        ),
    ]
}

/// Returns the models that repair a replica which has missed a write.
fn repairs() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    vec![
        entry(
            "ring-repair",
            "a write is half done at one of three, another compares and copies it, and a writer \
             goes on",
            Config::new([Client::new(0, [put("b")])])
                .attempts(1)
                .planted([0], value)
                .repairs([2])
                .reached([CopyHeld, Repaired]),
        ),
        entry(
            "ring-repair-read",
            "a writer, one who reads twice, and a node that compares and is told that it is behind",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [Op::Get, Op::Get])])
                .attempts(1)
                .repairs([2])
                .reached([ReadFound, CopyHeld, Repaired, BehindTold]),
        ),
        entry(
            "ring-repair-told",
            "a value is in place at two of three, and who reads it tells the third",
            Config::new([Client::new(0, [Op::Get, Op::Increment(1)])])
                .attempts(1)
                .planted([0, 1], value)
                .repairs([])
                .reached([ReadFound, CopyHeld, Repaired, BehindTold]),
        ),
        entry(
            "ring-repair-write",
            "two gateways write, and a node compares and copies",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [put("b")])])
                .attempts(1)
                .repairs([2])
                .reached([CopyHeld, Repaired]),
        ),
    ]
}

/// Returns the models that combine replica repair with crashes, purges and ring changes.
fn repairs_beside() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    vec![
        entry(
            "ring-repair-two",
            "two gateways write, a third client reads twice, and a node compares and copies",
            Config::new([
                Client::new(0, [put("a")]),
                Client::new(1, [put("b")]),
                Client::new(1, [Op::Get, Op::Get]),
            ])
            .attempts(1)
            .repairs([2])
            .reached([ReadFound, CopyHeld, Repaired]),
        )
        .partial(),
        entry(
            "ring-repair-crash",
            "a write ends at two of three, a node compares and copies, and any node crashes",
            Config::new([Client::new(0, [put("a"), Op::Get])])
                .attempts(1)
                .repairs([2])
                .crashes(1, Mortal::Nodes)
                .reached([ReadFound, CopyHeld, Repaired, RecoveredAndServed]),
        ),
        entry(
            "ring-repair-purge",
            "a copy of what was deleted is late, while the tombstone is swept at any moment",
            Config::new([Client::new(0, [Op::Get])])
                .attempts(1)
                .planted([0, 1, 2], Planted::tombstone(2))
                .late(1, 2, value)
                .sweeps()
                .repairs([2])
                .reached([Purged, PurgedByAll]),
        ),
        entry(
            "ring-repair-move",
            "a write is half done at one of two, the other copies it, and a ring of two moves",
            Config::new([Client::new(0, [Op::Increment(1)])])
                .of_two()
                .attempts(2)
                .planted([0], value)
                .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])])
                .repairs([1, 2])
                .reached([Fetched, CopyHeld, NewRingServes]),
        ),
    ]
}

/// Returns the basic models in which a view change moves a key to other replicas.
fn moves() -> Vec<Named> {
    use Reached::*;
    let (old, new): (&[usize], &[usize]) = (&[0, 1, 2], &[1, 2, 3]);
    let (pair, three): (&[usize], &[usize]) = (&[0, 1], &[0, 1, 2]);
    let value = Planted::value(1, "1");
    let count = [Op::Increment(1), Op::Get];
    vec![
        entry(
            "ring-move",
            "a value is in place at two of three, the ring moves, and a client reads",
            Config::new([Client::new(0, [Op::Get])])
                .planted([0, 1], value)
                .plan(&[(old, new), (new, new)])
                .attempts(2)
                .reached([ReadFound, Fetched, CopyHeld, NewRingServes]),
        ),
        entry(
            "ring-move-stale",
            "the newcomer holds what was deleted and purged while it was away",
            Config::new([Client::new(0, [Op::Get])])
                .planted([3], value)
                .plan(&[(old, new), (new, new)])
                .attempts(2)
                .reached([Fetched, NewRingServes]),
        ),
        entry(
            "ring-move-spans",
            "a newcomer that holds what was deleted and purged fetches two spans, one after the \
             other: the later has the key",
            Config::new([Client::new(0, [Op::Get])])
                .of_two()
                .planted([2], value)
                .plan(&[(pair, three), (three, three)])
                .spans("y", 2, 1)
                .attempts(2)
                .reached([Fetched, NewRingServes]),
        ),
        entry(
            "ring-move-spans-write",
            "the same, and a client writes and reads",
            Config::new([Client::new(0, count.clone())])
                .of_two()
                .planted([0, 1], Planted::value(2, "2"))
                .planted([2], value)
                .plan(&[(pair, three), (three, three)])
                .spans("y", 2, 1)
                .attempts(2)
                .reached([ReadFound, Fetched, NewRingServes]),
        ),
        entry(
            "ring-move-write",
            "the ring moves, and a client writes and reads",
            Config::new([Client::new(0, count)])
                .planted([0, 1, 2], value)
                .plan(&[(old, new), (new, new)])
                .attempts(3)
                .reached([ReadFound, Fetched, NewRingServes]),
        ),
    ]
}

/// Returns the models in which a key moves to other replicas while two clients use it.
fn moves_two() -> Vec<Named> {
    use Reached::*;
    let (old, new, other): (&[usize], &[usize], &[usize]) = (&[0, 1, 2], &[1, 2, 3], &[0, 2, 3]);
    let value = Planted::value(1, "1");
    let count = [Op::Increment(1), Op::Get];
    vec![
        entry(
            "ring-move-read",
            "the ring moves, with a writer and one who reads twice",
            Config::new([Client::new(0, [put("a")]), Client::new(1, [Op::Get, Op::Get])])
                .planted([0, 1, 2], value)
                .plan(&[(old, new), (new, new)])
                .attempts(1)
                .reached([ReadFound, Fetched, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-move-writers",
            "the ring moves, with two who count up",
            Config::new([Client::new(0, [Op::Increment(1)]), Client::new(1, [Op::Increment(1)])])
                .planted([0, 1, 2], value)
                .plan(&[(old, new), (new, new)])
                .attempts(1)
                .reached([Fetched, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-move-two",
            "the ring moves, with two who write, of which one then reads",
            Config::new([Client::new(0, [put("a"), Op::Get]), Client::new(1, [put("b")])])
                .planted([0, 1, 2], value)
                .plan(&[(old, new), (new, new)])
                .attempts(1)
                .reached([ReadFound, Fetched, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-move-epoch",
            "two writers, one of whom need not hear that the ring moves",
            Config::new([
                Client::new(0, count),
                Client::new(1, [Op::Increment(1), Op::Increment(1)]),
            ])
            .planted([0, 1, 2], value)
            .plan(&[(old, other), (other, other)])
            .attempts(2)
            .reached([ReadFound, Fetched, NewRingServes]),
        )
        .partial(),
    ]
}

/// Returns the models in which a key moves to other replicas during unfinished writes or tombstone
/// purges.
fn moves_late() -> Vec<Named> {
    use Reached::*;
    let (old, other): (&[usize], &[usize]) = (&[0, 1, 2], &[0, 2, 3]);
    let value = Planted::value(1, "1");
    vec![
        entry(
            "ring-move-half",
            "two writes are half done, at one of three each, the ring moves, a client reads twice",
            Config::new([Client::new(0, [Op::Get, Op::Get])])
                .planted([0], Planted::half_done(1, "1"))
                .planted([1], Planted::promise(2))
                .planted([2], Planted::half_done(2, "10"))
                .plan(&[(old, other), (other, other)])
                .attempts(1)
                .reached([ReadFound, ReadCompletes, Fetched, CopyHeld, NewRingServes]),
        ),
        entry(
            "ring-move-over",
            "two writes are half done, the third node has the value before them, and the ring moves",
            Config::new([])
                .planted([0], Planted::half_done(2, "2"))
                .planted([1], value.promising(3))
                .planted([2], Planted::half_done(3, "11"))
                .plan(&[(old, other), (other, other)])
                .attempts(1)
                .reached([Fetched, CopyHeld]),
        ),
        entry(
            "ring-move-copied",
            "a write is half done at one of three, another has a copy, and two nodes come",
            Config::new([])
                .planted([0], Planted::half_done(1, "1"))
                .planted([1], Planted::half_done(1, "1").copied().promising(2))
                .planted([2], Planted::half_done(2, "10"))
                .plan(&[(old, &[2, 3, 4]), (&[2, 3, 4], &[2, 3, 4])])
                .attempts(1)
                .reached([Fetched, CopyHeld]),
        ),
        entry(
            "ring-move-missed",
            "a newcomer fetches, misses a write, and fetches again for the view that comes instead",
            Config::new([Client::new(0, [put("a")])])
                .plan(&[(old, &[1, 2, 3]), (old, other), (other, other)])
                .attempts(1)
                .reached([Fetched, NewRingServes]),
        ),
        entry(
            "ring-move-again",
            "a newcomer fetches, misses the end of that move, and fetches for the same move again",
            Config::new([])
                .planted([0, 1], value)
                .plan(&[(old, &[1, 2, 3]), (old, old), (old, &[1, 2, 3])])
                .attempts(1)
                .reached([Fetched]),
        ),
        entry(
            "ring-parts",
            "a newcomer gets two keys, one at a time, while a client reads the second",
            Config::new([Client::new(0, [Op::Get])])
                .planted([0, 1], value)
                .plan(&[(old, &[1, 2, 3]), (&[1, 2, 3], &[1, 2, 3])])
                .parts()
                .attempts(2)
                .reached([ReadFound, Fetched, NewRingServes]),
        ),
        entry(
            "ring-parts-crash",
            "the same of a ring of two, and a node crashes",
            Config::new([Client::new(0, [Op::Get])])
                .of_two()
                .planted([0, 1], value)
                .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])])
                .parts()
                .attempts(1)
                .crashes(1, Mortal::Nodes)
                .reached([ReadFound, Fetched, NewRingServes, RecoveredAndServed]),
        ),
        entry(
            "ring-move-purged",
            "a retry that comes after delete, purge and move of two of three replicas",
            count_and_delete()
                .planted([0, 1, 2], value)
                .plan(&[(old, &[2, 3, 4]), (&[2, 3, 4], &[2, 3, 4])])
                .recent(1)
                .attempts(2)
                .sweeps()
                .reached([Purged, Fetched]),
        )
        .partial(),
    ]
}

/// Returns the models in which a joining replica fetches interleaved chunks from several nodes, or
/// fetches many keys.
fn moves_in_parts() -> Vec<Named> {
    use Reached::*;
    let (old, other): (&[usize], &[usize]) = (&[0, 1, 2], &[0, 2, 3]);
    let (pair, new): (&[usize], &[usize]) = (&[0, 1], &[2, 3]);
    vec![
        entry(
            "ring-parts-half",
            "two writes are half done, and a newcomer gets two keys, one at a time: a node that \
             lacks the first has told so, and not yet given the second",
            Config::new([])
                .first_of_parts()
                .planted([0], Planted::half_done(1, "1"))
                .planted([1], Planted::promise(2))
                .planted([2], Planted::half_done(2, "10"))
                .plan(&[(old, other), (other, other)])
                .attempts(1)
                .reached([Fetched, CopyHeld]),
        ),
        entry(
            "ring-move-crowd",
            "two newcomers hold what was deleted and purged while they were away, behind more keys \
             than are read from a store at a time: they forget it, and get all that there is",
            Config::new([Client::new(0, [Op::Get, Op::Get])])
                .of_two()
                .planted([2, 3], Planted::value(1, "1"))
                .plan(&[(pair, new), (new, new)])
                .crowded()
                .attempts(2)
                .reached([ReadFound, Fetched, NewRingServes]),
        ),
    ]
}

/// Returns the models of two nodes, which are small enough to combine view changes, writes and
/// crashes.
fn pairs() -> Vec<Named> {
    use Reached::*;
    let (old, new, other): (&[usize], &[usize], &[usize]) = (&[0, 1], &[1, 2], &[0, 2]);
    let value = Planted::value(1, "1");
    let pair = |clients: Vec<Client>| Config::new(clients).of_two().planted([0, 1], value);
    let count = || Client::new(0, [Op::Increment(1), Op::Get]);
    let writers = || {
        let writer = |gateway| Client::new(gateway, [Op::Increment(1)]);
        pair(vec![writer(0), writer(1)]).plan(&[(old, new), (new, new)])
    };
    vec![
        entry(
            "ring-pair-move",
            "a ring of two moves, with a writer and one who reads twice",
            pair(vec![Client::new(0, [put("a")]), Client::new(1, [Op::Get, Op::Get])])
                .plan(&[(old, new), (new, new)])
                .attempts(2)
                .reached([ReadFound, Fetched, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-pair-writers",
            "a ring of two moves, with two who count up, in one attempt each",
            writers().attempts(1).reached([Fetched, NewRingServes]),
        ),
        entry(
            "ring-pair-writers-again",
            "the same, in up to two attempts each",
            writers().attempts(2).reached([Contended, Fetched, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-pair-back",
            "a ring of two begins to move to two others, and goes back",
            pair(vec![count()]).plan(&[(old, &[2, 3]), (old, old)]).attempts(3).reached([
                ReadFound,
                Fetched,
                OldRingServes,
            ]),
        ),
        entry(
            "ring-pair-twice",
            "the next change is decided while one is under way",
            pair(vec![count()])
                .plan(&[(old, new), (old, other), (other, other)])
                .attempts(3)
                .reached([ReadFound, Fetched, NewRingServes]),
        ),
        entry(
            "ring-pair-sweep",
            "a tombstone is swept at any moment, while its key moves away from a node and comes \
             back",
            Config::new([Client::new(0, [Op::Get])])
                .of_two()
                .planted([0, 1], Planted::tombstone(1))
                .plan(&[(old, new), (new, new), (new, old), (old, old)])
                .attempts(1)
                .sweeps()
                .reached([Purged, Fetched, NewRingServes]),
        ),
        entry(
            "ring-pair-crash",
            "a ring of two moves, and a node crashes",
            pair(vec![Client::new(0, [Op::Increment(1), Op::Get])])
                .plan(&[(old, new), (new, new)])
                .attempts(2)
                .crashes(1, Mortal::Nodes)
                .reached([ReadFound, Fetched, NewRingServes, RecoveredAndServed]),
        ),
    ]
}

/// Returns the models of two-node rings whose views are decided by a coordinator.
fn pairs_coordinated() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    let pair = |clients: Vec<Client>| Config::new(clients).of_two().planted([0, 1], value);
    let count = || Client::new(0, [Op::Increment(1), Op::Get]);
    vec![
        entry(
            "ring-pair-join",
            "a third node joins a ring of two, decided by a coordinator",
            pair(vec![count()]).nodes(3).views(1, 2).attempts(2).reached([
                ReadFound,
                Fetched,
                NewRingServes,
            ]),
        ),
        entry(
            "ring-pair-node",
            "the same, and any node crashes: its replica, gateway and coordinator at once",
            pair(vec![count()])
                .nodes(3)
                .views(1, 2)
                .attempts(2)
                .crashes(1, Mortal::Whole)
                .reached([ReadFound, Fetched, NewRingServes, RecoveredAndServed, GivenUp]),
        ),
        entry(
            "ring-pair-leave",
            "one of two leaves of its own will, decided by a coordinator",
            pair(vec![count()])
                .leaves(1)
                .views(1, 2)
                .attempts(2)
                .reached([ReadFound, NewRingServes]),
        ),
        entry(
            "ring-change",
            "the only coordinator is replaced while a node joins and a client writes",
            Config { ring: vec![0], ..Config::new([Client::new(0, [Op::Increment(1)])]).of_two() }
                .planted([0], value)
                .views(1, 3)
                .with_standby()
                .reached([Fetched, NewRingServes]),
        ),
        entry(
            "ring-pair-gone",
            "a newcomer of a joint view is gone",
            pair(vec![Client::new(0, [Op::Get])])
                .nodes(3)
                .gone([2])
                .views(1, 2)
                .attempts(3)
                .reached([ReadFound]),
        ),
        entry(
            "ring-pair-late",
            "a newcomer has all that one joint view gives it, and says so late: the next one gives \
             it more",
            Config { deadlines: true, ..Config::new([Client::new(0, [Op::Increment(1)])]) }
                .of_two()
                .nodes(3)
                .planted([1], value)
                .spans("k", 1, 4)
                .gone([1])
                .views(1, 3)
                .attempts(2)
                .reached([Fetched, NewRingServes]),
        ),
    ]
}

/// Returns the models of two nodes in which a third joins, or an operator cancels a `leave`.
fn pairs_told() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    let pair = |ops: Vec<Op>| {
        Config::new([Client::new(0, ops)]).of_two().nodes(3).planted([0, 1], value).views(1, 2)
    };
    vec![
        entry(
            "ring-pair-stay",
            "one of two is told to leave, which waits until a third node joins, and to stay, again \
             and again",
            pair(vec![Op::Increment(1), Op::Get])
                .spans("y", 2, 1)
                .leaves(1)
                .stays()
                .attempts(2)
                .reached([ReadFound, Fetched, NewRingServes, WishTakenBack]),
        ),
        entry(
            "ring-pair-join-stay",
            "a node that would join a ring of two is told to stay outside, and to join, again and \
             again",
            pair(vec![Op::Get]).leaves(2).stays().attempts(2).reached([
                ReadFound,
                Fetched,
                NewRingServes,
            ]),
        ),
    ]
}

/// Returns the models in which coordinators decide views from reports of nodes and failure
/// detectors.
fn coordinated() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    let count = || Client::new(0, [Op::Increment(1), Op::Get]);
    vec![
        entry(
            "ring-join",
            "a fourth node joins a ring of three",
            Config::new([count()])
                .nodes(4)
                .planted([0, 1, 2], value)
                .views(1, 2)
                .attempts(3)
                .reached([ReadFound, Fetched, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-leave",
            "one of four leaves of its own will",
            Config { ring: vec![0, 1, 2, 3], ..Config::new([count()]) }
                .nodes(4)
                .planted([0, 1, 2, 3], value)
                .leaves(1)
                .views(1, 2)
                .attempts(3)
                .reached([ReadFound, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-gone",
            "one of four is gone, and while the ring moves so is another: one who reads",
            Config { ring: vec![0, 1, 2, 3], ..Config::new([Client::new(0, [Op::Get])]) }
                .nodes(4)
                .planted([0, 1, 2, 3], value)
                .gone([0])
                .gone([1])
                .views(1, 3)
                .attempts(4)
                .reached([ReadFound, NewRingServes]),
        )
        .deep(),
        entry(
            "ring-council",
            "three coordinators hear of different suspicions",
            Config { ring: vec![0, 1, 2, 3], ..Config::new([Client::new(0, [Op::Get])]) }
                .nodes(4)
                .planted([0, 1, 2, 3], value)
                .gone([0])
                .gone([1])
                .views(3, 1)
                .attempts(2)
                .reached([ReadFound]),
        )
        .partial(),
    ]
}

/// Returns the models in which failed nodes are force-removed.
fn reforms() -> Vec<Named> {
    use Reached::*;
    let value = Planted::value(1, "1");
    vec![
        entry(
            "ring-reform",
            "an operator gives up two of three, who live and have not heard: not linearizable",
            Config::new([Client::new(0, [put("a"), Op::Get])])
                .planted([0, 1, 2], value)
                .gone([1, 2])
                .reform()
                .views(1, 2)
                .attempts(3)
                .reached([ReadFound, WriteLost]),
        ),
        entry(
            "ring-give-up",
            "two of three are gone, as some report, and two of three coordinators would give \
             them up",
            Config::new([])
                .planted([0, 1, 2], value)
                .gone([1, 2])
                .views(3, 1)
                .gives_up([0, 1])
                .reached([GivenUpByVote]),
        ),
        entry(
            "ring-give-up-one",
            "the same, and one of three coordinators would give them up",
            Config::new([]).planted([0, 1, 2], value).gone([1, 2]).views(3, 1).gives_up([0]),
        ),
        entry(
            "ring-reform-move",
            "the only old replica is force-removed during a move: the newcomer keeps its copy",
            Config { ring: vec![0], ..Config::new([Client::new(0, [Op::Get])]).of_two() }
                .planted([0], value)
                .gone([0])
                .reform_during_move()
                .views(1, 2)
                .attempts(3)
                .reached([ReadFound, Fetched]),
        ),
        entry(
            "ring-reform-all",
            "an operator gives up all who have a key: whoever gets it then does not show what it \
             had before",
            Config::new([Client::new(0, [Op::Get, Op::Get])])
                .of_two()
                .planted([1], value)
                .spans("y", 1, 1)
                .gone([0])
                .reform()
                .views(1, 2)
                .attempts(3)
                .reached([NewRingServes]),
        ),
        entry(
            "ring-reform-five",
            "two of five replicas are force-removed: a write that one survivor has is kept",
            Config {
                ring: (0..5).collect(),
                replicas: 5,
                ..Config::new([Client::new(0, [Op::Get])])
            }
            .nodes(5)
            .planted([2, 3, 4], value)
            .gone([3, 4])
            .reform()
            .views(1, 1)
            .attempts(1)
            .reached([ReadFound]),
        ),
    ]
}
