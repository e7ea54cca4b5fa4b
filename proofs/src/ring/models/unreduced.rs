//! Ring models that run without the reductions whose assumptions the checker cannot assert: see
//! [`reduce`](crate::checker::reduce).

use crate::checker::entry::Entry;
use crate::checker::reduce::Pruning;
use crate::ring::{Client, Config, Planted, Reached};
use chainring_model::kv::Op;

const PAIR: &[usize] = &[0, 1];

fn count() -> Op {
    Op::Increment(1)
}

/// Returns a configuration of one client, whose operations may time out at any moment.
fn alone<const N: usize>(ops: [Op; N]) -> Config {
    Config { deadlines: true, ..Config::new([Client::new(0, ops)]) }
}

fn with_pruning<const N: usize>(
    models: [Entry<Config>; N],
    pruning: Pruning,
) -> Vec<Entry<Config>> {
    models.map(|entry| entry.map(|config| Config { pruning, ..config })).into()
}

/// Returns the models that drop only obsolete messages.
pub(super) fn stepwise() -> Vec<Entry<Config>> {
    use Reached::*;
    let value = Planted::value(1, "1");
    let rivals = [Client::new(0, [count(), count()]), Client::new(1, [count()])];
    let models = [
        Entry::new(
            "ring-stepwise-write",
            "a write and a read meet a new view and a deadline after any of their replies",
            alone([count(), Op::Get]).of_two().plan(&[(PAIR, PAIR)]).reached([ReadFound]),
        ),
        Entry::new(
            "ring-stepwise-read",
            "a read that has to write back meets a new view and a deadline after any reply",
            alone([Op::Get])
                .of_two()
                .planted([0], Planted::half_done(1, "1"))
                .plan(&[(PAIR, PAIR)])
                .reached([ReadCompletes]),
        ),
        Entry::new(
            "ring-stepwise-refused",
            "a write is refused twice, and meets a new view and a deadline while it backs off",
            alone([count()])
                .of_two()
                .attempts(3)
                .planted([0], value.promising(2))
                .planted([1], value.promising(5))
                .plan(&[(PAIR, PAIR)])
                .reached([ContendedTwice]),
        ),
        Entry::new(
            "ring-stepwise-three",
            "one of three nodes refuses a write, before or after another one has promised",
            alone([count()]).planted([0], Planted::promise(2)).reached([Contended]),
        ),
        Entry::new(
            "ring-stepwise-joint",
            "a write counts the two majorities of a joint view, while a newcomer fetches",
            alone([count()])
                .of_two()
                .planted([0, 1], value)
                .plan(&[(PAIR, &[1, 2])])
                .reached([Fetched]),
        ),
        Entry::new(
            "ring-stepwise-fetch",
            "a newcomer meets a new view when one of its two sources has answered",
            Config::new([])
                .of_two()
                .planted([0, 1], value)
                .plan(&[(PAIR, &[1, 2]), (PAIR, &[1, 2]), (&[1, 2], &[1, 2])])
                .reached([NewRingServes]),
        ),
        Entry::new(
            "ring-stepwise-purge",
            "a node meets a new view when one of two others has confirmed its tombstone",
            Config::new([])
                .planted([0, 1, 2], Planted::tombstone(1))
                .sweeps()
                .plan(&[(&[0, 1, 2], &[0])])
                .reached([Purged]),
        ),
        Entry::new(
            "ring-stepwise-clients",
            "a slow client's next write comes after a new view, and may take one round",
            Config { slow_clients: true, ..alone([count(), count()]) }
                .of_two()
                .riders()
                .attempts(1)
                .plan(&[(PAIR, PAIR)])
                .reached([OneRound]),
        ),
        Entry::new(
            "ring-stepwise-outbid",
            "a gateway's piggybacked ballot is outbid between two writes of its slow client",
            Config {
                nodes: 1,
                ring: vec![0],
                deadlines: true,
                slow_clients: true,
                ..Config::new(rivals)
            }
            .riders()
            .attempts(1)
            .reached([OneRound]),
        ),
    ];
    with_pruning(models, Pruning::Steps)
}

/// Returns the models that keep every message for ever.
pub(super) fn unreduced() -> Vec<Entry<Config>> {
    use Reached::*;
    let rivals = [0, 1].map(|gateway| Client::new(gateway, [count()]));
    let models = [
        Entry::new(
            "ring-unreduced-rivals",
            "every message stays, while two writes meet refusals and deadlines",
            Config { deadlines: true, ..Config::new(rivals) }.of_two().attempts(1),
        ),
        Entry::new(
            "ring-unreduced-view",
            "every message stays, while a write and a read meet a new view and deadlines",
            Config { nodes: 1, ring: vec![0], ..alone([count(), Op::Get]) }
                .plan(&[(&[0], &[0])])
                .reached([Contended, ReadFound]),
        ),
        Entry::new(
            "ring-unreduced-move",
            "every message stays, while a key moves to another node",
            Config { nodes: 1, ring: vec![0], ..Config::new([]) }
                .planted([0], Planted::value(1, "1"))
                .plan(&[(&[0], &[1]), (&[1], &[1])])
                .reached([NewRingServes]),
        ),
        Entry::new(
            "ring-unreduced-purge",
            "every message stays, while a tombstone is copied and purged, and the view changes",
            Config::new([])
                .of_two()
                .planted([0], Planted::tombstone(1))
                .sweeps()
                .plan(&[(PAIR, PAIR)])
                .reached([PurgedByAll]),
        ),
    ];
    with_pruning(models, Pruning::Off)
}
