//! The sequential specification and the text form of the command batches that the models' [toy
//! state machine](crate::machine) executes.
//!
//! The keys `x`, `y` and `z` form one object, and a batch takes effect at one instant, command
//! after command. A history that is linearizable in that sense is strictly serializable (Herlihy &
//! Wing, TOPLAS 1990, section 3.3). This specification is independent of stored rows, log indexes
//! and log entries.

use crate::machine::{parse, single, writing};
use chainring_model::chain::Entry;
use chainring_model::kv::{Batch, Key, Op, Outcome, Table, Value};
use stateright::actor::Id;
use std::collections::BTreeMap;

/// Maximum number of bytes to print of a command list, a reply, a key or a value.
const MAX_SHOWN_BYTES: usize = 40;

/// The abstract state of the keys `x`, `y` and `z`.
#[derive(Clone, Copy, Default)]
struct Object {
    x: Option<u32>,
    y: Option<u32>,
    z: Option<u32>,
    /// Whether the key `y` has an expiry time.
    expires: bool,
    /// Whether the key `x` is watched and has not been written since the `watch` command.
    is_watched: bool,
}

/// One possible partial execution of a batch.
#[derive(Clone)]
struct Execution {
    object: Object,
    /// The replies so far, grouped by run (the commands of one connection).
    replies: Vec<Vec<String>>,
    /// Whether execution of the current connection's commands stopped early. In a write batch, the
    /// commands of later connections are then skipped too.
    has_ended: bool,
}

/// The commit notices that replicas have sent to their listeners.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Deliveries {
    /// The entry announced as committed at each log index.
    pub entries: BTreeMap<u64, Entry>,
    /// The newest log index that each replica has announced as committed since it last started.
    newest: BTreeMap<Id, u64>,
    /// Whether a committed log index was announced out of order, or with two different entries.
    pub is_disordered: bool,
}

/// Returns the reserved key under which a history stores all keys as one object.
pub fn object() -> Key {
    Key::of(Table::Parts, b"all keys".as_slice().into())
}

/// Encodes the initial `Object`, in which the key `x` has the given value and no other exists.
pub fn holding(x: Option<&Value>) -> Value {
    let x = x.and_then(|x| str::from_utf8(x).ok()?.parse().ok());
    Object { x, ..Object::default() }.encode()
}

/// Converts a put to the equivalent batch. A put is the only single-key operation that models mix
/// with batches.
pub fn as_batch(key: &Key, op: &Op) -> Op {
    let (Op::Put(value), None) = (op, op.batch()) else { return op.clone() };
    writing(&format!("set {} {}", key.escape_ascii(), value.escape_ascii())).1
}

/// Returns each possible state and outcome after a batch. The state is one key's value for a
/// [`single`] command, and otherwise that of all keys.
pub fn apply(batch: &Batch, current: Option<&Value>) -> Vec<(Option<Value>, Outcome)> {
    if let Some((_, op)) = single::parse(&batch.runs) {
        let (write, reply) = single::apply(&op, current);
        return vec![(write.unwrap_or(current.cloned()), Outcome::of_runs(vec![Some(reply)]))];
    }
    let object = current.map_or_else(Object::default, Object::decode);
    let mut executions = vec![Execution { object, replies: Vec::new(), has_ended: false }];
    for run in &batch.runs {
        for execution in &mut executions {
            execution.replies.push(Vec::new());
            execution.has_ended &= !batch.is_read;
        }
        let (is_late, commands) = parse(run);
        for words in commands {
            let next = |execution: Execution| execution.next(&words, is_late, batch.is_read);
            executions = executions.into_iter().flat_map(next).collect();
        }
    }
    let end = |Execution { object, replies, .. }| {
        let replies = replies.iter().map(|run| Some(run.join(" ").as_str().into()));
        (Some(object.encode()), Outcome::of_runs(replies.collect()))
    };
    executions.into_iter().map(end).collect()
}

/// Returns whether the reply `told` is consistent with `outcome`. A `None` in `told` means that
/// those reads were redirected to the tail, and matches any reply.
pub fn fits(outcome: &Outcome, told: &Outcome) -> bool {
    match (outcome.replies(), told.replies()) {
        (Some(replies), Some(told)) => {
            replies.len() == told.len()
                && replies.iter().zip(told).all(|(reply, told)| told.is_none() || reply == told)
        }
        // The client sent a put, which the history treats as a batch.
        (Some(replies), None) => *told == Outcome::Done && *replies == [Some("ok".into())],
        (None, _) => outcome == told,
    }
}

impl Execution {
    /// Returns the possible executions after one more command. The batch may stop early after a
    /// `watch` command, and a read of an expired key may ask to be retried as a write.
    fn next(self, words: &[&str], is_late: bool, is_read: bool) -> Vec<Execution> {
        if self.has_ended {
            return vec![self];
        }
        let with = |object, reply: &str, has_ended| {
            let mut replies = self.replies.clone();
            replies.last_mut().into_iter().for_each(|run| run.push(reply.to_string()));
            Execution { object, replies, has_ended }
        };
        let mut object = self.object;
        let reply = object.apply(words, is_late);
        let mut executions = vec![with(object, &reply, false)];
        if words[0] == "watch" {
            executions.push(with(object, &reply, true));
        }
        if is_read && object.y != self.object.y {
            executions.push(with(self.object, "again", true));
        }
        executions
    }
}

impl Object {
    fn apply(&mut self, words: &[&str], is_late: bool) -> String {
        let meets_y =
            words.contains(&"y") || matches!(words, ["swap" | "sweep" | "list" | "first"]);
        if meets_y && is_late && self.expires {
            self.set("y", None);
        }
        let shown = |value: Option<u32>| value.map_or("nil".to_string(), |it| it.to_string());
        let Object { x, y, z, expires, is_watched } = *self;
        let of = |key| match key {
            "x" => x,
            "y" => y,
            _ => z,
        };
        let mut range = y.and(Some("y")).into_iter().chain(z.and(Some("z")));
        let sum = |key| Some(of(key).unwrap_or(0) + 1);
        match *words {
            ["get", key] => return shown(of(key)),
            ["list"] => return range.next_back().unwrap_or("none").to_string(),
            ["first"] => return range.next().unwrap_or("none").to_string(),
            ["count"] => return [x, y, z].iter().flatten().count().to_string(),
            ["incr", key] => {
                self.set(key, sum(key));
                self.expires = expires;
                return shown(sum(key));
            }
            ["pop", key] => {
                self.set(key, None);
                return shown(of(key));
            }
            ["exec"] if is_watched => return self.apply(&["incr", "x"], is_late),
            ["exec"] => return "aborted".to_string(),
            ["set", key, value] => self.set(key, value.parse().ok()),
            ["swap"] => {
                self.set("x", y);
                self.set("y", x);
            }
            ["expire", "y"] => self.expires = y.is_some(),
            ["watch", "x"] => self.is_watched = true,
            _ => {}
        }
        "ok".to_string()
    }

    fn set(&mut self, key: &str, value: Option<u32>) {
        if key == "x" {
            self.is_watched &= self.x.or(value).is_none();
            self.x = value;
        } else if key == "z" {
            self.z = value;
        } else {
            (self.y, self.expires) = (value, false);
        }
    }

    fn encode(self) -> Value {
        let Object { x, y, z, expires, is_watched } = self;
        let [x, y, z] = [x, y, z].map(|it| it.map(|it| it.to_string()).unwrap_or_default());
        format!("x={x} y={y} z={z} expires={expires} watched={is_watched}").as_str().into()
    }

    fn decode(value: &Value) -> Self {
        let text = String::from_utf8_lossy(value);
        let field = |name| text.split(' ').find_map(|it| it.strip_prefix(name)).unwrap_or_default();
        let [x, y, z] = ["x=", "y=", "z="].map(|name| field(name).parse().ok());
        Object {
            x,
            y,
            z,
            expires: field("expires=") == "true",
            is_watched: field("watched=") == "true",
        }
    }
}

impl Deliveries {
    pub(super) fn note(&mut self, replica: Id, index: u64, entry: &Entry) {
        self.is_disordered |= self.newest.insert(replica, index) >= Some(index)
            || self.entries.entry(index).or_insert_with(|| entry.clone()) != entry;
    }

    pub(super) fn has_told(&self, replica: Id) -> bool {
        self.newest.contains_key(&replica)
    }

    pub(super) fn forget(&mut self, replica: Id) {
        self.newest.remove(&replica);
    }
}

/// Formats a batch or its effects. Returns `None` for a single-key operation.
pub fn spell(op: &Op) -> Option<String> {
    if let Some(batch) = op.batch() {
        let runs: Vec<_> = batch.runs.iter().map(|run| text(run)).collect();
        return Some(format!(
            "{} [{}]",
            if batch.is_read { "read" } else { "do" },
            runs.join(" | ")
        ));
    }
    let writes = op.effects()?.writes.iter().map(|(key, value)| match value {
        Some(value) => format!("{} = {}", text(key), text(value)),
        None => format!("delete {}", text(key)),
    });
    let writes = writes.collect::<Vec<_>>().join(", ");
    Some(if writes.is_empty() { "no writes".to_string() } else { writes })
}

/// Formats the replies to a batch. Returns `None` for other outcomes.
pub fn spell_replies(outcome: &Outcome) -> Option<String> {
    let reply = |reply: &Option<Value>| reply.as_deref().map_or("ask the tail".to_string(), text);
    Some(format!("[{}]", outcome.replies()?.iter().map(reply).collect::<Vec<_>>().join(" | ")))
}

fn text(bytes: &[u8]) -> String {
    let more = if bytes.len() > MAX_SHOWN_BYTES { "…" } else { "" };
    format!("{}{more}", bytes[..bytes.len().min(MAX_SHOWN_BYTES)].escape_ascii())
}

#[cfg(test)]
mod tests {
    use crate::history::linearizable::Linearizations;
    use crate::machine::{reading, writing};
    use chainring_model::kv::{Key, Op, OpId, Outcome};

    /// Returns whether a sequence of batches can produce these replies. The reply `?` stands for
    /// reads that were redirected to the tail.
    fn is_possible(steps: &[((Key, Op), &str)]) -> bool {
        let mut object = Linearizations::default();
        for (seq, ((_, op), replies)) in (1..).zip(steps) {
            let id = OpId { gateway: 0.into(), incarnation: 1, lane: 0, seq };
            let replies = replies.split(" | ").map(|run| (run != "?").then(|| run.into()));
            object.invoke(id, op.clone());
            object.end(id, &Outcome::of_runs(replies.collect()));
        }
        object.is_possible()
    }

    #[test]
    fn a_read_sees_all_of_a_batch_and_commands_take_effect_in_the_order_sent() {
        let read = |replies| {
            let write = (writing("incr x, swap | incr y"), "1 ok | 2");
            is_possible(&[write, (reading("get x, get y | list"), replies)])
        };
        assert!(read("nil 2 | y") && read("? | y"));
        assert!(!read("1 2 | y") && !read("nil 2 | none") && !read("nil 2"));
        assert!(!is_possible(&[(writing("incr x, get x"), "1 nil")]));
    }

    #[test]
    fn a_key_that_was_absent_by_its_deadline_does_not_come_back() {
        let reads = |late, early| {
            let write = (writing("set y 1, expire y"), "ok ok");
            is_possible(&[write, (reading("late get y"), late), (reading("get y"), early)])
        };
        assert!(reads("again", "1") && reads("nil", "nil"));
        assert!(!reads("nil", "1") && !reads("1", "1") && !reads("again", "nil"));
    }

    #[test]
    fn a_transaction_is_aborted_exactly_by_a_write_behind_its_watch() {
        let exec = |first, second| {
            is_possible(&[(writing("watch x, incr x"), first), (writing("exec"), second)])
        };
        assert!(exec("ok", "1") && exec("ok 1", "aborted"));
        assert!(!exec("ok", "aborted") && !exec("ok 1", "2"));
    }
}
