//! The toy state machine that models execute in place of Redis's commands.
//!
//! Most models send batches of a [`single`] command. The others use three numeric keys: `x` is
//! stored in `Table::Plain`, and `y` and `z` in `Table::Keys`. A *run* (the commands that one
//! connection sends together) is a string of commands separated by `, `. Its reply has one word for
//! each executed command.
//!
//! | command | does | replies |
//! |---|---|---|
//! | `get K` | reads | the value, or `nil` |
//! | `set K N` | writes, and removes any expiry time | `ok` |
//! | `incr K` | adds 1 | the sum |
//! | `pop K` | reads and deletes | the value, or `nil` |
//! | `swap` | a transaction that exchanges `x` and `y` | `ok` |
//! | `list`; `first` | scans the range of `y` and `z` | its last key; its first; or `none` |
//! | `count` | reads the number of keys, expired ones included | the number |
//! | `expire y` | gives `y` an expiry time, if it exists | `ok` |
//! | `sweep` | deletes `y` if it has expired | `ok` |
//! | `watch x` | notes the version of `x` | `ok` |
//! | `exec` | adds 1 to `x`, unless `x` was written since the watch | the sum, or `aborted` |
//! | `publish` | adds a message to the log entry | `ok` |
//!
//! Commands prefixed with `late ` execute after every expiry time, and all others before any expiry
//! time. A read that requires a write (to delete an expired key) replies `again` and stops. A
//! modelled client cannot pass a reply to its next command, so the version that `watch` saw is
//! stored in a row.
//!
//! `history::batches` specifies the same commands independently, without stored rows.

pub mod single;

use chainring_model::chain::Entry;
use chainring_model::internal::Rule;
use chainring_model::kv::{Batch, Effects, Key, Op, Table, Value};
use chainring_model::machine::{Machine, Order, Range, Rows, copy_row};
use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;
use std::ops::RangeBounds;

/// The correct state machine, with no injected defect.
pub const INTACT: &dyn Machine = &Small(None);

/// The suffix that marks a stored value whose key has an expiry time.
const EXPIRES: char = '!';

/// The toy state machine. The field is the rule that it breaks, if it is a mutant.
#[derive(Debug)]
struct Small(Option<Rule>);

/// Returns the mutant state machine that breaks `rule`, or `None` if the rule does not concern the
/// state machine.
pub fn breaking(rule: Rule) -> Option<&'static dyn Machine> {
    static BROKEN: [Small; 4] = [
        Small(Some(Rule::DueNeedsWrite)),
        Small(Some(Rule::ExpiredDeleted)),
        Small(Some(Rule::SweepChecksDeadline)),
        Small(Some(Rule::WatchEndsEntry)),
    ];
    Some(BROKEN.iter().find(|machine| machine.0 == Some(rule))?)
}

/// Builds a batch that may write. In `runs`, ` | ` separates the command lists of different
/// connections.
pub fn writing(runs: &str) -> (Key, Op) {
    let runs = runs.split(" | ").map(Value::from).collect();
    (Batch::chain_key(), Op::of_batch(Batch::writing(runs, Vec::new())))
}

/// Builds a read-only batch, which any chain member may answer.
pub fn reading(runs: &str) -> (Key, Op) {
    (Batch::chain_key(), Op::of_batch(Batch::reading(runs.split(" | ").map(Value::from).collect())))
}

/// Parses one connection's command list. Returns whether it has the prefix `late` (it executes
/// after all expiry times), and each command's name and arguments.
pub fn parse(run: &Value) -> (bool, Vec<Vec<&str>>) {
    let text = str::from_utf8(run).unwrap_or_default();
    let commands = text.strip_prefix("late ").unwrap_or(text).split(", ");
    (text.starts_with("late "), commands.map(|command| command.split(' ').collect()).collect())
}

/// Returns the storage key for `name`, which is a client's key (`x`, `y` or `z`) or an internal
/// bookkeeping row.
fn row(name: &str) -> Key {
    let table = match name {
        "x" => Table::Plain,
        "y" | "z" => Table::Keys,
        _ => Table::Parts,
    };
    Key::of(table, name.as_bytes().into())
}

/// The state of a running batch, with its writes so far.
struct Execution<'a> {
    breaks: Option<Rule>,
    rows: &'a dyn Rows,
    index: u64,
    writes: BTreeMap<Key, Option<Value>>,
    messages: Vec<Value>,
    is_read: bool,
    is_late: bool,
    /// Whether the batch has stopped early, so that its remaining commands are skipped.
    is_over: bool,
}

impl Machine for Small {
    fn execute(&self, batch: &Batch, index: u64, rows: &dyn Rows) -> Effects {
        if let Some((key, op)) = single::parse(&batch.runs) {
            return single::execute(key, &op, rows);
        }
        let mut execution = Execution { index, ..self.begin(rows, false) };
        let replies = batch.runs.iter().map(|run| execution.run(run)).collect();
        let keys = execution.count();
        let mut effects = Effects::new(execution.writes.into_iter().collect(), keys, replies);
        effects.messages = execution.messages;
        effects
    }

    fn read(&self, run: &Value, _: usize, rows: &dyn Rows) -> Value {
        if let Some((key, op)) = single::parse(std::slice::from_ref(run)) {
            return single::apply(&op, copy_row(rows, &key).map(|(_, value)| value).as_ref()).1;
        }
        self.begin(rows, true).run(run)
    }
}

impl Small {
    fn begin<'a>(&self, rows: &'a dyn Rows, is_read: bool) -> Execution<'a> {
        let (breaks, writes, messages) = (self.0, BTreeMap::new(), Vec::new());
        let (index, is_late, is_over) = (0, false, false);
        Execution { breaks, rows, index, writes, messages, is_read, is_late, is_over }
    }
}

impl Execution<'_> {
    fn run(&mut self, run: &Value) -> Value {
        let (is_late, commands) = parse(run);
        self.is_late = is_late;
        let mut replies = Vec::new();
        for words in commands {
            if self.is_over {
                break;
            }
            let reply = self.command(&words);
            self.is_over |= reply.is_none();
            replies.push(reply.unwrap_or_else(|| "again".to_string()));
        }
        replies.join(" ").as_str().into()
    }

    /// Executes a command and returns its reply, or `None` if the command must write but the batch
    /// is read-only.
    fn command(&mut self, words: &[&str]) -> Option<String> {
        let shown = |value: Option<String>| {
            Some(value.map_or("nil".to_string(), |it| it.trim_end_matches(EXPIRES).to_string()))
        };
        match *words {
            ["get", key] => return shown(self.live(key)?),
            ["list"] => return self.end_of_range(Order::Descending),
            ["first"] => return self.end_of_range(Order::Ascending),
            ["count"] => return Some(self.count().to_string()),
            _ if self.is_read => return None,
            ["incr", key] => return shown(self.increment(key)),
            ["pop", key] => {
                let value = self.live(key)?;
                self.put(key, None);
                return shown(value);
            }
            ["exec"] => {
                let watched = self.get("watch").map(|(_, version)| version);
                self.put("watch", None);
                if watched != Some(self.version()) {
                    return Some("aborted".to_string());
                }
                return shown(self.increment("x"));
            }
            // `set` clears the key's expiry but leaves the expiry index row `due`, so `sweep` must
            // recheck the key before deleting it.
            ["set", key, value] => self.put(key, Some(value.to_string())),
            ["swap"] => {
                let (x, y) = (self.live("x")?, self.live("y")?);
                self.put("x", y.map(|y| y.trim_end_matches(EXPIRES).to_string()));
                self.put("y", x);
            }
            ["expire", "y"] => {
                if let Some(y) = self.live("y")?.filter(|y| !y.ends_with(EXPIRES)) {
                    self.put("y", Some(format!("{y}{EXPIRES}")));
                    self.put("due", Some("y".to_string()));
                }
            }
            ["sweep"] => self.sweep(),
            ["watch", "x"] => {
                self.put("watch", Some(self.version()));
                self.is_over = self.breaks != Some(Rule::WatchEndsEntry);
            }
            ["publish"] => self.messages.push("message".into()),
            _ => return Some("error".to_string()),
        }
        Some("ok".to_string())
    }

    /// Returns the index of the log entry that last wrote a row, and the row's value.
    fn get(&self, name: &str) -> Option<(u64, String)> {
        let (index, value) = match self.writes.get(&row(name)) {
            Some(written) => (self.index, written.clone()?),
            None => copy_row(self.rows, &row(name))?,
        };
        Some((index, String::from_utf8_lossy(&value).into_owned()))
    }

    /// Writes a row, or deletes it if `value` is `None`. Deleting `x` also writes the row
    /// `deleted`, which records the log index of the deletion.
    fn put(&mut self, name: &str, value: Option<String>) {
        if value.is_none() && self.get(name).is_none() {
            return;
        }
        if value.is_none() && name == "x" {
            self.put("deleted", Some("x".to_string()));
        }
        self.writes.insert(row(name), value.map(|value| value.as_str().into()));
    }

    /// Returns a key's value, first deleting the key if it has expired. The outer `None` means that
    /// the key has expired but a read-only batch cannot delete it.
    fn live(&mut self, key: &str) -> Option<Option<String>> {
        let value = self.get(key).map(|(_, value)| value);
        if !(self.is_late && value.as_ref().is_some_and(|value| value.ends_with(EXPIRES))) {
            return Some(value);
        }
        if self.is_read {
            return (self.breaks == Some(Rule::DueNeedsWrite)).then_some(None);
        }
        if self.breaks != Some(Rule::ExpiredDeleted) {
            self.put(key, None);
        }
        Some(None)
    }

    /// Increments a key and preserves its expiry time. Returns the new value.
    fn increment(&mut self, key: &str) -> Option<String> {
        let value = self.live(key)?.unwrap_or_default();
        let (digits, deadline) = value.split_at(value.trim_end_matches(EXPIRES).len());
        let sum = format!("{}{deadline}", digits.parse().unwrap_or(0) + 1);
        self.put(key, Some(sum.clone()));
        Some(sum)
    }

    /// Returns the key of `Table::Keys` that comes first in `order`. Scans as few rows as it can,
    /// so that pages are full.
    fn end_of_range(&mut self, order: Order) -> Option<String> {
        if self.is_late {
            self.live("y")?;
        }
        let written = || self.writes.iter().filter(|(key, _)| key.table() == Table::Keys);
        let page =
            self.rows.scan((Table::Keys, Unbounded, Unbounded), order, 1 + written().count());
        let kept = page.iter().map(|(key, ..)| key).filter(|key| !self.writes.contains_key(key));
        let keys = kept.chain(written().filter_map(|(key, value)| value.as_ref().and(Some(key))));
        let end = if order == Order::Ascending { keys.min() } else { keys.max() };
        Some(end.map_or("none".to_string(), |key| key.escape_ascii().to_string()))
    }

    /// Returns the number of keys after the writes so far.
    fn count(&self) -> u64 {
        let counted = self.writes.iter().filter(|(key, _)| key.table() != Table::Parts);
        counted.fold(self.rows.keys(), |keys, (key, value)| {
            let existed = copy_row(self.rows, key).is_some();
            (keys + u64::from(value.is_some())).saturating_sub(existed.into())
        })
    }

    fn sweep(&mut self) {
        if self.is_late && self.get("due").is_some() {
            self.put("due", None);
            let is_due = self.get("y").is_some_and(|(_, y)| y.ends_with(EXPIRES));
            if is_due || self.breaks == Some(Rule::SweepChecksDeadline) {
                self.put("y", None);
            }
        }
    }

    /// Returns the index of the newest log entry that wrote or deleted `x`.
    fn version(&self) -> String {
        self.get("x").or_else(|| self.get("deleted")).map_or(0, |(index, _)| index).to_string()
    }
}

/// All rows at one index of a log, each with the index of the entry that wrote it.
#[derive(Default)]
pub struct Snapshot(pub BTreeMap<Key, (u64, Value)>);

impl Snapshot {
    /// Applies the writes of the next log entry.
    pub fn apply(&mut self, index: u64, entry: &Entry) {
        let before = self.get(&entry.key).map(|(_, value)| value);
        let own = entry.op.is_plain().then(|| entry.op.apply(before.as_ref()).0);
        let own = own.filter(|after| *after != before).map(|after| (entry.key.clone(), after));
        let writes = entry.op.effects().into_iter().flat_map(|effects| effects.writes.clone());
        for (key, value) in writes.chain(own) {
            match value {
                Some(value) => self.0.insert(key, (index, value)),
                None => self.0.remove(&key),
            };
        }
    }
}

impl Rows for Snapshot {
    fn get(&self, key: &Key) -> Option<(u64, Value)> {
        self.0.get(key).cloned()
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(Key, u64, Value)> {
        let (table, from, to) = range;
        let is_within = |key: &Key| {
            key.table() == table && RangeBounds::<[u8]>::contains(&(from, to), &key[..])
        };
        let rows = self.0.iter().filter(|(key, _)| is_within(key));
        let mut rows: Vec<_> = rows.map(|(key, row)| (key.clone(), row.0, row.1.clone())).collect();
        if order == Order::Descending {
            rows.reverse();
        }
        rows.truncate(limit);
        rows
    }

    fn keys(&self) -> u64 {
        self.0.keys().filter(|key| key.table() != Table::Parts).count() as u64
    }
}
