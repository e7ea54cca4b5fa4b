//! The register workload's commands, and what their replies reveal about each key.

use chainring_model::kv::{Op, Outcome, Refusal, Value};
use chainring_proofs::history::search::Told;
use chainring_proofs::simulate::dice::Dice;
use std::collections::HashMap;

/// A key, identified by a number and a generation.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Key {
    /// Whether the key is a counter.
    pub counts: bool,
    /// The number among those that are in use at the same time.
    pub number: u64,
    /// How many keys have had this number before.
    pub age: u64,
}

impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Key { counts, number, age } = self;
        write!(f, "{}:{number}:{age}", if *counts { "count" } else { "key" })
    }
}

/// A command, and what it does to which keys.
pub struct Ask {
    pub command: redis::Cmd,
    pub ops: Vec<(Key, Op)>,
    reply: Reply,
}

/// How a reply is read.
#[derive(Clone, Copy)]
enum Reply {
    /// A value, or nil; of several keys a list of these.
    Values,
    /// `OK`, or nil if a condition was not met.
    Written,
    /// The value before, or nil.
    Before,
    /// The new number.
    Number,
    /// How many keys were there.
    Removed,
}

/// Generates a client's commands, from random numbers and the values that it has seen.
pub struct Habits {
    client: u64,
    dice: Dice,
    written: u64,
    /// The generation of the keys in use.
    age: u64,
    /// The value that it saw last, of each key.
    seen: HashMap<Key, Value>,
}

/// How many keys of each sort clients use at a time.
const KEYS: u64 = 3;

impl Habits {
    /// Creates the generator of one client.
    pub fn new(seed: u64, client: u64) -> Self {
        let dice = Dice::new(seed.wrapping_mul(1_000_003).wrapping_add(client));
        Habits { client, dice, written: 0, age: 0, seen: HashMap::new() }
    }

    /// Returns the client's random number generator.
    pub fn dice(&mut self) -> &mut Dice {
        &mut self.dice
    }

    /// A value that is written once in the whole run.
    fn fresh(&mut self) -> Value {
        self.written += 1;
        Value::from(format!("{}-{}", self.client, self.written).as_str())
    }

    /// Generates the next command, on keys of generation `age`.
    pub fn ask(&mut self, age: u64) -> Ask {
        self.age = age;
        let (counts, number) = (self.dice.below(5) == 0, self.dice.below(KEYS));
        let key = self.key(counts, number);
        if counts { self.count(key) } else { self.register(key) }
    }

    /// Returns a key of the current generation. Key 0 of each kind stays the same for the whole
    /// run.
    fn key(&self, counts: bool, number: u64) -> Key {
        Key { counts, number, age: if number == 0 { 0 } else { self.age } }
    }

    fn count(&mut self, key: Key) -> Ask {
        let by = 1 + self.dice.below(3) as i64;
        let (words, op, reply) = match self.dice.below(20) {
            0..8 => (vec!["INCR".to_string()], Op::Increment(1), Reply::Number),
            8..11 => (vec!["DECR".to_string()], Op::Increment(-1), Reply::Number),
            11..13 => {
                (vec!["INCRBY".to_string(), by.to_string()], Op::Increment(by), Reply::Number)
            }
            13 => (vec!["DEL".to_string()], Op::Delete, Reply::Removed),
            _ => (vec!["GET".to_string()], Op::Get, Reply::Values),
        };
        let mut command = redis::cmd(&words[0]);
        command.arg(key.to_string()).arg(&words[1..]);
        Ask { command, ops: vec![(key, op)], reply }
    }

    fn register(&mut self, key: Key) -> Ask {
        match self.dice.below(100) {
            0..40 => one("GET", key, Op::Get, Reply::Values),
            40..45 => self.several("MGET", key, Reply::Values),
            45..50 => self.several("MSET", key, Reply::Written),
            50..53 => self.several("DEL", key, Reply::Removed),
            53..60 => one("DEL", key, Op::Delete, Reply::Removed),
            _ => self.set(key),
        }
    }

    /// Writes, on a condition or none, and perhaps asks for the value before.
    fn set(&mut self, key: Key) -> Ask {
        let new = self.fresh();
        let expected = self.seen.get(&key).cloned();
        let (op, condition) = match (self.dice.below(10), expected) {
            (0, _) => (Op::Create(new.clone()), vec!["NX".into()]),
            (1, _) => (Op::Update(new.clone()), vec!["XX".into()]),
            (2..5, Some(expected)) => {
                let words = vec!["IFEQ".into(), expected.to_vec()];
                (Op::CompareAndSwap { expected, new: new.clone() }, words)
            }
            _ => (Op::Put(new.clone()), Vec::<Vec<u8>>::new()),
        };
        let mut command = redis::cmd("SET");
        command.arg(key.to_string()).arg(&*new).arg(condition);
        let reply = if self.dice.below(5) == 0 {
            command.arg("GET");
            Reply::Before
        } else {
            Reply::Written
        };
        Ask { command, ops: vec![(key, op)], reply }
    }

    /// A command on this key and the one of the next number.
    fn several(&mut self, name: &str, key: Key, reply: Reply) -> Ask {
        let next = self.key(key.counts, (key.number + 1) % KEYS);
        let mut command = redis::cmd(name);
        let mut ops = Vec::new();
        for key in [key, next] {
            command.arg(key.to_string());
            let op = match reply {
                Reply::Values => Op::Get,
                Reply::Removed => Op::Delete,
                Reply::Written | Reply::Before | Reply::Number => Op::Put(self.fresh()),
            };
            if let Op::Put(new) = &op {
                command.arg(&**new);
            }
            ops.push((key, op));
        }
        Ask { command, ops, reply }
    }

    /// Remembers what was read.
    pub fn learn(&mut self, key: Key, told: &Told) {
        if let Told::Outcome(Outcome::Value(value)) | Told::Before(Some(value)) = told {
            self.seen.insert(key, value.clone());
        }
    }
}

fn one(name: &str, key: Key, op: Op, reply: Reply) -> Ask {
    let mut command = redis::cmd(name);
    command.arg(key.to_string());
    Ask { command, ops: vec![(key, op)], reply }
}

impl Ask {
    /// Returns each operation's result, or `None` if this command cannot have such a reply.
    pub fn told(&self, reply: &redis::Value) -> Option<Vec<Told>> {
        use redis::Value::{Array, BulkString, Int, Nil, Okay};
        let value = |reply: &redis::Value| match reply {
            BulkString(bytes) => Some(Some(Value::from(&bytes[..]))),
            Nil => Some(None),
            _ => None,
        };
        let read = |reply: &redis::Value| {
            Some(Told::Outcome(match value(reply)? {
                Some(value) => Outcome::Value(value),
                None => Outcome::Refused(Refusal::Absent),
            }))
        };
        let all = |told: Told| self.ops.iter().map(|_| told.clone()).collect();
        match (self.reply, reply) {
            (Reply::Values, Array(replies)) if replies.len() == self.ops.len() => {
                replies.iter().map(read).collect()
            }
            (Reply::Values, reply) if self.ops.len() == 1 => Some(vec![read(reply)?]),
            (Reply::Written, Okay) => Some(all(Told::Outcome(Outcome::Done))),
            (Reply::Written, Nil) => Some(all(Told::Refused)),
            (Reply::Before, reply) => Some(vec![Told::Before(value(reply)?)]),
            (Reply::Number, Int(number)) => Some(vec![Told::Outcome(Outcome::Number(*number))]),
            (Reply::Removed, Int(0)) => Some(all(Told::Outcome(Outcome::Refused(Refusal::Absent)))),
            (Reply::Removed, Int(count)) if *count == self.ops.len() as i64 => {
                Some(all(Told::Outcome(Outcome::Done)))
            }
            // The count does not say which of the keys existed.
            (Reply::Removed, Int(1)) => Some(all(Told::Nothing)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redis::Value::{Array, BulkString, Int, Nil, Okay};

    fn ask(reply: Reply, ops: &[Op]) -> Ask {
        let key = Key { counts: false, number: 0, age: 0 };
        let ops = ops.iter().map(|op| (key, op.clone())).collect();
        Ask { command: redis::cmd("X"), ops, reply }
    }

    #[test]
    fn replies_tell_of_each_key() {
        let bulk = |text: &str| BulkString(text.as_bytes().to_vec());
        let [done, absent] = [Outcome::Done, Outcome::Refused(Refusal::Absent)].map(Told::Outcome);
        let value = Told::Outcome(Outcome::Value("a".into()));
        let (gets, put, deletes) =
            ([Op::Get, Op::Get], [Op::Put("a".into())], [Op::Delete, Op::Delete]);
        let (get, delete) = (&gets[..1], &deletes[..1]);
        for (reply, ops, said, told) in [
            (Reply::Values, get, bulk("a"), Some(vec![value.clone()])),
            (Reply::Values, &gets, Array(vec![Nil, bulk("a")]), Some(vec![absent.clone(), value])),
            (Reply::Values, &gets, Array(vec![Nil]), None),
            (Reply::Values, get, Int(1), None),
            (Reply::Written, &put, Okay, Some(vec![done.clone()])),
            (Reply::Written, &put, Nil, Some(vec![Told::Refused])),
            (Reply::Before, &put, Nil, Some(vec![Told::Before(None)])),
            (Reply::Before, &put, Okay, None),
            (Reply::Removed, delete, Int(0), Some(vec![absent])),
            (Reply::Removed, delete, Int(1), Some(vec![done])),
            (Reply::Removed, &deletes, Int(1), Some(vec![Told::Nothing; 2])),
            (Reply::Removed, delete, Int(2), None),
        ] {
            assert_eq!(ask(reply, ops).told(&said), told, "{said:?}");
        }
    }

    #[test]
    fn clients_ask_everything_and_never_write_the_same_twice() {
        let mut written = std::collections::BTreeSet::new();
        let mut names = std::collections::BTreeSet::new();
        for client in 0..3 {
            let mut habits = Habits::new(7, client);
            for _ in 0..2000 {
                let Ask { command, ops, .. } = habits.ask(3);
                let packed = String::from_utf8(command.get_packed_command()).expect("text");
                names.extend(packed.split("\r\n").nth(2).map(str::to_string));
                for (key, op) in ops {
                    assert!(packed.contains(&key.to_string()), "{packed}");
                    let [new, _] = op.values();
                    assert!(new.is_none_or(|new| written.insert(new.clone())), "{op:?}");
                    habits.learn(key, &Told::Before(new.cloned()));
                }
            }
        }
        let all = ["DECR", "DEL", "GET", "INCR", "INCRBY", "MGET", "MSET", "SET"];
        assert!(names.iter().map(String::as_str).eq(all), "{names:?}");
    }
}
