//! The `front-*` models, of servers that send the cluster one key-value operation per request.
//! Chainring nodes send batches instead, which the `connection` module models.

use super::{Reached, Setup};
use crate::checker::entry::Entry;
use crate::history::linearizable::Command;
use chainring_model::front::Exchange;
use chainring_model::kv::{Key, Op};

fn put(value: &str) -> Op {
    Op::Put(value.into())
}

/// Pairs each command with `key`.
fn on<C: Into<Command>>(key: &str, commands: impl IntoIterator<Item = C>) -> Vec<(Key, Command)> {
    commands.into_iter().map(|command| (key.into(), command.into())).collect()
}

/// Turns each update into a `SET … GET` command on the key `x`.
pub(super) fn exchanges(updates: impl IntoIterator<Item = Op>) -> Vec<(Key, Command)> {
    on("x", updates.into_iter().map(Exchange).map(Command::Exchange))
}

/// Returns all `front-*` models.
pub fn all() -> Vec<Entry<Setup>> {
    vec![
        Entry::new(
            "front-order",
            "the library's `Queues`, which no node runs: two clients pipeline on two keys",
            Setup {
                clients: vec![
                    [on("x", [put("a"), Op::Get]), on("y", [Op::Increment(1), Op::Get])].concat(),
                    [on("x", [put("b")]), on("y", [Op::Increment(1)])].concat(),
                ],
                deadlines: false,
                room: None,
                reached: vec![Reached::Answered, Reached::SideBySide],
            },
        ),
        Entry::new(
            "front-withdrawn",
            "the library's `Queues`, which no node runs: a read between two writes is withdrawn",
            Setup {
                clients: vec![on("x", [put("a"), Op::Get, put("b")])],
                deadlines: false,
                room: Some(2),
                reached: vec![Reached::Answered, Reached::Unknown],
            },
        ),
        Entry::new(
            "front-exchange",
            "SET … GET for a program's own service: two clients, and any write may stay unknown",
            Setup {
                clients: vec![
                    [exchanges([put("a")]), on("x", [Op::Delete])].concat(),
                    exchanges([put("b"), Op::Update("c".into())]),
                ],
                deadlines: true,
                room: None,
                reached: vec![Reached::Answered, Reached::Repeated, Reached::Unknown],
            },
        ),
    ]
}
