//! Ring models whose gateways execute command batches on one key, using the [simplified state
//! machine](crate::machine).

use crate::checker::entry::Entry;
use crate::machine::{reading, writing};
use crate::ring::{Client, Mortal, Reached, Setup};
use chainring_model::kv::Op;

/// Builds a setup with one client, on its own gateway, for each list of batches in `clients`.
fn setup(clients: &[&[Op]]) -> Setup {
    let client = |(gateway, ops): (usize, &&[Op])| {
        let ops = ops.iter().map(|op| ("y".into(), op.clone())).collect();
        Client { gateway, ops, lists: false }
    };
    Setup { key: "y", ..Setup::new(clients.iter().enumerate().map(client)) }
}

fn write(runs: &str) -> Op {
    writing(runs).1
}

fn read(runs: &str) -> Op {
    reading(runs).1
}

pub(super) fn models() -> Vec<Entry<Setup>> {
    use Reached::*;
    let rivals = || setup(&[&[write("incr y | incr y")], &[write("incr y")]]);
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
            setup(&[&[write("incr y")], &[write("get y"), read("get y")]])
                .attempts(1)
                .reached([ReadCompletes]),
        ),
        Entry::new(
            "ring-batch-expiry",
            "a key gets a deadline, and a client with a late clock and then an early one reads it",
            setup(&[
                &[write("set y 1, expire y")],
                &[read("late get y"), write("late get y"), read("get y")],
            ])
            .attempts(1)
            .reached([ReadFound]),
        ),
        Entry::new(
            "ring-batch-rider",
            "a gateway's second batch takes one round, unless a rival has prepared",
            setup(&[&[write("pop y")], &[write("incr y"), write("incr y")]])
                .attempts(1)
                .riders()
                .reached([OneRound]),
        ),
        Entry::new(
            "ring-batch-crash",
            "a gateway crashes with a batch under way, and an expired key is purged",
            setup(&[&[write("set y 1, expire y"), write("late get y")]])
                .attempts(1)
                .crashes(1, Mortal::Gateways)
                .of_two()
                .sweeps()
                .reached([Purged]),
        ),
    ]
}
