//! Ring models whose gateways execute command batches on one key, using the [simplified state
//! machine](crate::machine).

use crate::checker::entry::Entry;
use crate::machine::{reading, single, writing};
use crate::ring::{Client, Config, Mortal, Planted, Reached};
use chainring_model::kv::Op;

/// Builds a configuration with one client, on its own gateway, for each list of batches in
/// `clients`.
fn config(clients: &[&[Op]]) -> Config {
    let client = |(gateway, ops): (usize, &&[Op])| {
        let ops = ops.iter().map(|op| ("y".into(), op.clone())).collect();
        Client { gateway, ops, lists: false }
    };
    Config { key: "y", ..Config::new(clients.iter().enumerate().map(client)) }
}

fn write(runs: &str) -> Op {
    writing(runs).1
}

fn read(runs: &str) -> Op {
    reading(runs).1
}

pub(super) fn models() -> Vec<Entry<Config>> {
    use Reached::*;
    let rivals = || config(&[&[write("incr y | incr y")], &[write("incr y")]]);
    vec![
        Entry::new(
            "ring-batch",
            "two gateways that execute batches, in up to two attempts each: a rival may build upon \
             a batch that was refused",
            rivals().reached([Contended, FoundBuiltUpon]),
        ),
        Entry::new(
            "ring-batch-replies",
            "the same in three attempts, so that a batch is proposed twice, with different \
             replies, and either proposal may take effect",
            rivals().attempts(3).rounds(4).reached([ContendedTwice, FoundBuiltUpon]),
        ),
        Entry::new(
            "ring-batch-unchanged",
            "batches without writes, and of reads, beside a write that may stay half done",
            config(&[&[write("incr y")], &[write("get y"), read("get y")]])
                .attempts(1)
                .reached([ReadCompletes]),
        ),
        Entry::new(
            "ring-batch-expiry",
            "a key gets a deadline, and a client with a late clock and then an early one reads it",
            config(&[
                &[write("set y 1, expire y")],
                &[read("late get y"), write("late get y"), read("get y")],
            ])
            .attempts(1)
            .reached([ReadFound]),
        ),
        Entry::new(
            "ring-batch-rider",
            "a gateway's second batch takes one round, unless a rival has prepared",
            config(&[&[write("pop y")], &[write("incr y"), write("incr y")]])
                .attempts(1)
                .riders()
                .reached([OneRound]),
        ),
        Entry::new(
            "ring-batch-crash",
            "a gateway crashes with a batch under way, and an expired key is purged",
            config(&[&[write("set y 1, expire y"), write("late get y")]])
                .attempts(1)
                .crashes(1, Mortal::Gateways)
                .of_two()
                .sweeps()
                .reached([Purged]),
        ),
    ]
}

/// Shrinks a ring to one node, which leaves room for more attempts and views.
fn of_one(config: Config) -> Config {
    Config { nodes: 1, ring: vec![0], ..config }
}

/// The views in which a second node replaces the only one.
const REPLACED: &[(&[usize], &[usize])] = &[(&[0], &[1]), (&[1], &[1])];

/// Returns the models in which a batch is proposed more than once, or meets a single operation.
pub(super) fn retries() -> Vec<Entry<Config>> {
    use Reached::*;
    let twice = || write("incr y | incr y");
    let put = single::batch(&"x".into(), &Op::Put("1".into()));
    vec![
        Entry::new(
            "ring-batch-move",
            "a batch is executed again in each view, with other replies if a rival has written",
            of_one(config(&[&[twice()], &[write("incr y")]]))
                .plan(REPLACED)
                .attempts(3)
                .rounds(3)
                .reached([ContendedTwice, FoundBuiltUpon, NewRingServes]),
        ),
        Entry::new(
            "ring-batch-often",
            "two gateways execute batches on one node, in up to four attempts each",
            of_one(config(&[&[twice()], &[write("incr y")]])).attempts(4).reached([ContendedTwice]),
        ),
        Entry::new(
            "ring-batch-rider-again",
            "a batch in one round is refused, executed again, and found by a later attempt",
            of_one(config(&[&[write("incr y"), twice()], &[write("pop y")]]))
                .riders()
                .attempts(3)
                .reached([OneRound, ContendedTwice]),
        ),
        Entry::new(
            "ring-batch-withdrawn",
            "a batch writes in one attempt and nothing in the next, and deadlines pass",
            Config {
                deadlines: true,
                ..Config::new([0, 1].map(|it| Client::new(it, [Op::Delete])))
            }
            .of_two()
            .planted([0, 1], Planted::value(0, "1"))
            .reached([Contended, RefusalProposed, UnknownTookEffect]),
        ),
        Entry::new(
            "ring-batch-mixed",
            "a batch writes the value that a key has, and a single operation deletes the key",
            Config::new([Client::new(0, put), Client::new(1, [Op::Delete])])
                .of_two()
                .planted([0, 1], Planted::value(0, "1"))
                .reached([Contended, FoundBuiltUpon]),
        ),
    ]
}

/// Returns the models in which a key expires beside view changes, repairs and purges.
pub(super) fn expiring() -> Vec<Entry<Config>> {
    use Reached::*;
    let expires = || {
        let reads = read("get y | late get y");
        config(&[&[write("set y 1, expire y"), reads, write("get y | late get y")]])
    };
    vec![
        Entry::new(
            "ring-batch-expiry-move",
            "a key with a deadline moves to another node, expires and is purged",
            of_one(expires()).plan(REPLACED).riders().sweeps().reached([NewRingServes, Purged]),
        ),
        Entry::new(
            "ring-batch-expiry-repair",
            "a key with a deadline is repaired, expires and is purged",
            expires().of_two().attempts(1).sweeps().repairs([1]).reached([CopyHeld, Purged]),
        ),
    ]
}
