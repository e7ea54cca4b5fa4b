//! The Redis commands that can be expressed as single-key operations, and their replies.

use super::operation::{each, exchange, one};
use crate::resp::command::{ALL_KEYS, Call, Command, CommandResult, Flags, READ};
use crate::resp::split;
use crate::resp::syntax::{Argument, KEYS, Kind};
use crate::resp::users::Rights;
use crate::resp::words::SYNTAX;
use chainring_commands::Reply;
use chainring_model::kv::{Op, Outcome, Refusal, Value};

const KEY: Argument = Argument::new("key", Kind::Key);
const VALUE: Argument = Argument::new("value", Kind::Text);
const WRITE: Flags = Flags::new(&["write", "denyoom"], Rights::WRITE);
const WRITE_FAST: Flags = Flags::new(&["write", "denyoom", "fast"], Rights::WRITE);
const ON_KEY: Command =
    Command { arity: 2, flags: READ, keys: (1, 1, 1), arguments: &[KEY], ..Command::NEW };
const ON_KEYS: Command = Command { arity: -2, keys: ALL_KEYS, arguments: &[KEYS], ..ON_KEY };

pub(super) static ROWS: &[Command] = &[
    Command {
        name: "GET",
        summary: "Returns the value of a key.",
        run: |call| one(call, Op::Get, value),
        ..ON_KEY
    },
    Command {
        name: "SET",
        arity: -3,
        flags: WRITE,
        summary: "Writes a value: always, only if the key is absent (NX) or present (XX), or only \
            if it holds a given value (IFEQ, compare-and-swap). With GET it atomically returns the \
            previous value. Keys do not expire: EX, PX, EXAT, PXAT and KEEPTTL are refused.",
        arguments: &[
            KEY,
            VALUE,
            Argument::new(
                "condition",
                Kind::OneOf(&[
                    Argument::word("nx", "NX"),
                    Argument::word("xx", "XX"),
                    Argument::new("comparison-value", Kind::Text).token("IFEQ"),
                ]),
            )
            .optional(),
            Argument::word("get", "GET").optional(),
        ],
        run: set,
        ..ON_KEY
    },
    Command {
        name: "SETNX",
        arity: 3,
        flags: WRITE_FAST,
        summary: "Writes a value if the key is absent. Returns 1 if it was written.",
        arguments: &[KEY, VALUE],
        run: |call| one(call, Op::Create(call.words[2].into()), count),
        ..ON_KEY
    },
    Command {
        name: "GETSET",
        arity: 3,
        flags: Flags::new(WRITE_FAST.words, Rights::READ.and(Rights::WRITE)),
        summary: "Writes a value and returns the previous one, like SET … GET.",
        arguments: &[KEY, VALUE],
        run: |call| exchange(call, Op::Put(call.words[2].into()), value),
        ..ON_KEY
    },
    Command {
        name: "STRLEN",
        since: "2.2.0",
        summary: "Returns the length of a value, or 0 for an absent key.",
        run: |call| one(call, Op::Get, length),
        ..ON_KEY
    },
    Command {
        name: "INCR",
        flags: WRITE_FAST,
        summary: "Adds 1 to a number; an absent key counts as 0.",
        run: |call| add(call, 1),
        ..ON_KEY
    },
    Command {
        name: "INCRBY",
        arity: 3,
        flags: WRITE_FAST,
        summary: "Adds to a number; an absent key counts as 0.",
        arguments: &[KEY, Argument::new("increment", Kind::Integer)],
        run: |call| add(call, call.integer(2)?),
        ..ON_KEY
    },
    Command {
        name: "DECR",
        flags: WRITE_FAST,
        summary: "Subtracts 1 from a number; an absent key counts as 0.",
        run: |call| add(call, -1),
        ..ON_KEY
    },
    Command {
        name: "DECRBY",
        arity: 3,
        flags: WRITE_FAST,
        summary: "Subtracts from a number; an absent key counts as 0.",
        arguments: &[KEY, Argument::new("decrement", Kind::Integer)],
        run: |call| add(call, call.integer(2)?.checked_neg().ok_or(OVERFLOW)?),
        ..ON_KEY
    },
    Command {
        name: "MGET",
        summary: "Returns the values of several keys. Each read is linearizable, but together \
            they are not a snapshot.",
        run: |call| each(call, split::Kind::Get, value),
        ..ON_KEYS
    },
    Command {
        name: "MSET",
        arity: -3,
        flags: WRITE,
        keys: (1, -1, 2),
        since: "1.0.1",
        summary: "Writes several keys, one operation for each. It is not atomic.",
        arguments: &[Argument::new("data", Kind::Block(&[KEY, VALUE])).many()],
        run: |call| each(call, split::Kind::Set, written),
        ..ON_KEY
    },
    Command {
        name: "DEL",
        flags: Flags::new(&["write"], Rights::WRITE),
        group: "generic",
        summary: "Deletes keys, one operation for each. Returns how many existed.",
        run: |call| each(call, split::Kind::Delete, count),
        ..ON_KEYS
    },
    Command {
        name: "UNLINK",
        flags: Flags::new(&["write", "fast"], Rights::WRITE),
        group: "generic",
        since: "4.0.0",
        summary: "The same as DEL.",
        run: |call| each(call, split::Kind::Delete, count),
        ..ON_KEYS
    },
    Command {
        name: "EXISTS",
        group: "generic",
        summary: "Returns how many of the keys exist.",
        run: |call| each(call, split::Kind::Exists, count),
        ..ON_KEYS
    },
    Command {
        name: "TYPE",
        group: "generic",
        summary: "Returns `string` if the key exists, otherwise `none`.",
        run: |call| one(call, Op::Get, kind),
        ..ON_KEY
    },
];

const OVERFLOW: Reply = Reply::error("ERR decrement would overflow");
const NO_EXPIRY: Reply = Reply::error(
    "ERR keys do not expire here: EX, PX, EXAT, PXAT and KEEPTTL need a chain; nothing was stored",
);

fn set(call: &mut Call<'_>) -> CommandResult {
    let new = Value::from(call.words[2]);
    let (mut op, mut gets, mut options) = (Op::Put(new.clone()), false, call.words[3..].iter());
    while let Some(option) = options.next() {
        let new = new.clone();
        let conditional = match &option.to_ascii_uppercase()[..] {
            b"GET" => {
                gets = true;
                continue;
            }
            b"NX" => Op::Create(new),
            b"XX" => Op::Update(new),
            b"IFEQ" => {
                Op::CompareAndSwap { expected: Value::from(*options.next().ok_or(SYNTAX)?), new }
            }
            b"EX" | b"PX" | b"EXAT" | b"PXAT" if options.next().is_some() => return Err(NO_EXPIRY),
            b"KEEPTTL" => return Err(NO_EXPIRY),
            _ => return Err(SYNTAX),
        };
        // Check for conflicting options by comparing only the conditions. Comparing the new value
        // too would be slow for a large value with many options.
        op = match (&op, &conditional) {
            (Op::Put(_), _) | (Op::Create(_), Op::Create(_)) | (Op::Update(_), Op::Update(_)) => {
                conditional
            }
            (Op::CompareAndSwap { expected, .. }, Op::CompareAndSwap { expected: again, .. })
                if expected == again =>
            {
                conditional
            }
            _ => return Err(SYNTAX),
        };
    }
    if gets {
        call.needs(Rights::READ)?;
        return exchange(call, op, value);
    }
    one(call, op, written)
}

fn add(call: &Call<'_>, increment: i64) -> CommandResult {
    one(call, Op::Increment(increment), |outcome| match outcome {
        Outcome::Number(number) => Ok(Reply::Integer(number)),
        other => Err(other),
    })
}

fn value(outcome: Outcome) -> Result<Reply, Outcome> {
    match outcome {
        Outcome::Value(value) => Ok(Reply::Bulk(value.into_shared())),
        Outcome::Refused(Refusal::Absent) => Ok(Reply::Nil),
        other => Err(other),
    }
}

fn written(outcome: Outcome) -> Result<Reply, Outcome> {
    match outcome {
        Outcome::Done => Ok(Reply::OK),
        Outcome::Refused(Refusal::Absent | Refusal::Exists | Refusal::Mismatch) => Ok(Reply::Nil),
        other => Err(other),
    }
}

fn count(outcome: Outcome) -> Result<Reply, Outcome> {
    match outcome {
        Outcome::Done | Outcome::Value(_) => Ok(Reply::Integer(1)),
        Outcome::Refused(Refusal::Absent | Refusal::Exists) => Ok(Reply::Integer(0)),
        other => Err(other),
    }
}

fn length(outcome: Outcome) -> Result<Reply, Outcome> {
    value(outcome).map(|value| Reply::count(if let Reply::Bulk(it) = value { it.len() } else { 0 }))
}

fn kind(outcome: Outcome) -> Result<Reply, Outcome> {
    Ok(Reply::Simple(if value(outcome)? == Reply::Nil { "none" } else { "string" }.into()))
}
