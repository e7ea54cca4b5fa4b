//! A chain as one copy of its rows, on which commands and the steps of moves run atomically.
//!
//! A search meets few distinct chains in many states. So rows are interned, and each entry is
//! executed once.

use crate::checker::intern::{Interned, QuickMap};
use chainring_commands::inputs::Inputs;
use chainring_commands::internal::{MoveLimits, execute_limited, shared};
use chainring_commands::limits::Limits;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Route, Status};
use chainring_commands::shard_map::Base;
use chainring_commands::{Answer, Answers, Bytes, Header, Level, MemoryRows, RunWriter, Table};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display, Formatter};

const TABLES: [Table; 3] = [Table::Strings, Table::Keys, Table::Parts];

/// The first bytes of the rows of `Parts` that hold or index parts of keys.
const PARTS_OF_KEYS: &[u8] = b"defghp";

/// The encoded answers to a run.
pub(super) type Answered = Interned<Vec<u8>>;

/// What a node sends to a chain as one run.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) enum Run {
    /// Commands with `; ` between them. A first command `MULTI` makes the others a transaction.
    /// A first word `@1` selects database 1, quotes enclose spaces, and `x*9` is nine times `x`.
    Commands(&'static str),
    /// Deletes all keys of the chain.
    Flush,
    Sweep,
    /// Sets the flags of notifications, or reads them.
    Notifications(Option<&'static str>),
    /// Counts each database's keys and deadlines.
    Keyspace,
    Watch(&'static str),
    /// An empty transaction that watches a key, with the answer to its `Watch`.
    Exec(&'static str, Answered),
    Step(Interned<Step>),
    Shared(Interned<shared::Request>),
}

impl Display for Run {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Run::Commands(text) => write!(f, "`{}`", text.replace('\n', " ")),
            Run::Flush => f.write_str("`FLUSHALL`"),
            Run::Notifications(_) => f.write_str("`CONFIG SET notify-keyspace-events`"),
            other => write!(f, "{other:?}"),
        }
    }
}

/// What an entry gets from the nodes that send and execute it.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) struct Conditions {
    /// The number of the map by which the runs were sent.
    pub map: u32,
    pub millis: i64,
    /// Whether the runs have feature level 1, and so write the oldest layouts.
    pub is_old: bool,
    pub is_full: bool,
    pub seed: u64,
    pub limits: MoveLimits,
    /// Whether rows keep the indexes that `WATCH` needs. They multiply the states.
    pub has_versions: bool,
    pub fault: Fault,
}

impl Conditions {
    pub const PLAIN: Conditions = Conditions {
        map: 0,
        millis: 0,
        is_old: false,
        is_full: false,
        seed: 0,
        limits: MoveLimits::NODE,
        has_versions: false,
        fault: Fault::NONE,
    };
}

/// What a mutant keeps from the code.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) struct Fault {
    /// The first bytes of the rows of `Parts` that are not read.
    pub hidden: &'static [u8],
    /// The same for those that are not written.
    pub lost: &'static [u8],
    /// Whether the deletions of keys are lost.
    pub keeps_keys: bool,
}

impl Fault {
    pub const NONE: Fault = Fault { hidden: b"", lost: b"", keeps_keys: false };
}

#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) struct Chain {
    rows: Interned<Rows>,
    /// What the chain would report now.
    pub status: Interned<Status>,
}

#[derive(Clone, Hash, PartialEq)]
struct Rows {
    chain: u32,
    /// The last index that a row may depend on. Other entries share the next one.
    index: u64,
    /// The index and the value of each row, by its table and its key.
    all: BTreeMap<(usize, Bytes), (u64, Bytes)>,
}

/// An entry: its chain, a client's run that shares it, and its last run.
type Entry = (Chain, Option<Run>, Run, Conditions);

/// The chain after an entry, and the answers to its two runs.
type Outcome = (Chain, Answered, Answered);

impl Chain {
    pub fn new(chain: u32) -> Chain {
        Chain::of(Rows { chain, index: 0, all: BTreeMap::new() })
    }

    fn of(rows: Rows) -> Chain {
        let status = Run::Step(Interned::new(Step::Status));
        let answers = rows.read(status, &Conditions::PLAIN).expect("a status is a read");
        Chain { status: Interned::new(report(&answers).status), rows: Interned::new(rows) }
    }

    /// Executes a run, as a read if that is enough.
    pub fn run(&mut self, run: Run, conditions: Conditions) -> Answered {
        self.run_after(None, run, conditions).1
    }

    /// Executes a run in one entry with an earlier one, and returns the answers to both.
    pub fn run_after(
        &mut self,
        first: Option<Run>,
        last: Run,
        conditions: Conditions,
    ) -> (Answered, Answered) {
        thread_local! {
            static KNOWN: RefCell<QuickMap<Entry, Outcome>> = RefCell::default();
        }
        let entry = (*self, first, last, conditions);
        let (after, to_first, to_last) =
            KNOWN.with_borrow_mut(|known| *known.entry(entry).or_insert_with(|| execute(entry)));
        *self = after;
        (to_first, to_last)
    }

    /// Returns the answers to a run, and drops its writes.
    pub fn ask(mut self, run: Run, conditions: Conditions) -> Answered {
        self.run(run, conditions)
    }

    /// Sweeps until nothing is left, and counts the rows of keys and of their parts.
    pub fn swept_rows(mut self, conditions: Conditions) -> usize {
        loop {
            let before = self;
            self.run(Run::Sweep, conditions);
            if self == before {
                return self.rows.all.keys().filter(|(table, key)| is_data(*table, key)).count();
            }
        }
    }

    /// Returns the last digit of the first key's value, whoever owns that key, or 0.
    pub fn digit(&self) -> u8 {
        self.first_key().and_then(|(_, row)| row.last()).map_or(0, |digit| digit - b'0')
    }

    /// Returns the index and the row of the first key.
    pub fn first_key(&self) -> Option<&(u64, Bytes)> {
        let mut keys = self.rows.all.iter().filter(|it| it.0.0 != Table::Parts as usize);
        keys.next().map(|(_, row)| row)
    }
}

fn execute((chain, first, last, conditions): Entry) -> Outcome {
    // A read gets no limits of moves, so a page is read in an entry.
    if first.is_none()
        && !matches!(last, Run::Step(_))
        && let Some(answers) = chain.rows.read(last, &conditions)
    {
        return (chain, Interned::new(Vec::new()), Interned::new(answers));
    }
    let mut rows = Rows::clone(&chain.rows);
    let runs = Vec::from_iter(first.into_iter().chain([last]));
    let mut answers = rows.write(&runs, &conditions);
    let mut pop = || Interned::new(answers.pop().unwrap_or_default());
    let to_last = pop();
    (Chain::of(rows), pop(), to_last)
}

/// Decodes the answer to a step.
pub(super) fn report(answers: &[u8]) -> Report {
    match Answers::new(answers).next() {
        Some(Answer::Report(report)) => Report::decode(report).expect("a report decodes"),
        other => panic!("a step of a move has failed: {other:?}"),
    }
}

/// Says whether a command has got an error reply.
pub(super) fn has_error(answers: &[u8]) -> bool {
    Answers::new(answers).any(|answer| matches!(answer, Answer::Reply([b'-', ..])))
}

/// Says whether a chain has refused a run because it does not own the keys.
pub(super) fn is_refused(answers: &[u8]) -> bool {
    Answers::new(answers).any(|answer| match answer {
        Answer::Reply(reply) => reply.starts_with(b"-CROSSSLOT"),
        answer => matches!(answer, Answer::Moved(_)),
    })
}

fn is_data(table: usize, key: &[u8]) -> bool {
    table != Table::Parts as usize || PARTS_OF_KEYS.contains(&key[0])
}

impl Rows {
    /// Returns the answers to a run, unless it has to write.
    fn read(&self, run: Run, conditions: &Conditions) -> Option<Vec<u8>> {
        let run = self.encode(run, conditions);
        let rows = self.visible(conditions.fault);
        let answers = Inputs::isolated(conditions.level(), conditions.micros(), |inputs| {
            chainring_commands::read_with(inputs, &run, &rows, usize::MAX)
        });
        let needs_write = Answers::new(&answers).any(|it| it == Answer::NeedsWrite);
        (!needs_write).then_some(answers)
    }

    /// Executes runs as one entry, and applies it.
    fn write(&mut self, runs: &[Run], conditions: &Conditions) -> Vec<Vec<u8>> {
        let Conditions { limits, has_versions, fault, .. } = conditions;
        let runs = Vec::from_iter(runs.iter().map(|run| self.encode(*run, conditions)));
        let runs = Vec::from_iter(runs.iter().map(Vec::as_slice));
        let index = self.index + 1;
        let rows = self.visible(*fault);
        let done = Inputs::isolated(conditions.level(), conditions.micros(), |inputs| {
            execute_limited(inputs, &runs, &[], index, &rows, limits)
        });
        for (table, key, value) in done.writes {
            let is_lost = match table {
                Table::Parts if key[0] == b'w' => !has_versions,
                Table::Parts => key[0] == b'x' || fault.lost.contains(&key[0]),
                _ => value.is_none() && fault.keeps_keys,
            };
            if is_lost {
                continue;
            }
            let is_versioned = *has_versions && (table != Table::Parts || key[0] == b'w');
            // The index is part of the object number of a new collection.
            if is_versioned || table == Table::Keys {
                self.index = index;
            }
            let version = if is_versioned { index } else { 0 };
            match value {
                Some(value) => self.all.insert((table as usize, key), (version, value)),
                None => self.all.remove(&(table as usize, key)),
            };
        }
        done.replies
    }

    fn visible(&self, fault: Fault) -> MemoryRows {
        let mut rows = MemoryRows::default();
        for ((table, key), (index, value)) in &self.all {
            if *table != Table::Parts as usize || !fault.hidden.contains(&key[0]) {
                rows.apply(*index, &[(TABLES[*table], key.clone(), Some(value.clone()))]);
            }
        }
        rows
    }

    fn encode(&self, run: Run, conditions: &Conditions) -> Vec<u8> {
        let mut header = Header::at(conditions.level(), Limits::CHAIN);
        let route = Route { number: conditions.map, chain: self.chain, base: Base::ONE };
        header.route = (!conditions.is_old).then_some(route);
        header.over_memory = conditions.is_full;
        header.seed = conditions.seed;
        let mut writer = RunWriter::new(&header);
        match run {
            Run::Commands(text) => write_commands(text, &mut writer),
            Run::Flush => writer.flush(None, None),
            Run::Sweep => writer.sweep(),
            Run::Notifications(flags) => writer.notifications(flags.map(str::as_bytes)),
            Run::Keyspace => writer.keyspace(),
            Run::Watch(key) => writer.watch(0, [key]),
            Run::Exec(key, watched) => match Answers::new(&watched).next() {
                Some(Answer::Watched(versions)) => writer.exec(0, [(0, key, versions[0])], 0),
                other => panic!("`WATCH` has failed: {other:?}"),
            },
            Run::Step(step) => writer.step(&step),
            Run::Shared(request) => request.write(&mut writer),
        }
        writer.into_bytes()
    }
}

impl Conditions {
    fn level(&self) -> Level {
        if self.is_old { Level::ONE } else { Level::NEWEST }
    }

    fn micros(&self) -> Option<i64> {
        Some(self.millis * 1000)
    }
}

/// Adds the items of a [`Run::Commands`].
fn write_commands(text: &str, writer: &mut RunWriter) {
    let transaction = text.strip_prefix("MULTI; ");
    let commands = Vec::from_iter(transaction.unwrap_or(text).split("; "));
    if transaction.is_some() {
        writer.exec(0, None::<(u8, &str, _)>, commands.len());
    }
    for command in commands {
        let (db, command) = command.strip_prefix("@1 ").map_or((0, command), |rest| (1, rest));
        let mut words = Vec::new();
        for (place, part) in command.split('\'').enumerate() {
            if place % 2 == 1 {
                words.push(part.to_string());
            } else {
                words.extend(part.split_whitespace().map(expand));
            }
        }
        writer.command(db, words, false, 0);
    }
}

/// Turns `x*3` into `xxx`, and `x*3y` into `xxxy`.
fn expand(word: &str) -> String {
    let Some((repeated, rest)) = word.split_once('*').filter(|it| !it.0.is_empty()) else {
        return word.into();
    };
    let (count, end) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    repeated.repeat(count.parse().expect("a count follows the star")) + end
}

impl Debug for Rows {
    /// Lists the rows of keys, with the ends of long names and values.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let end = |bytes: &[u8]| bytes[bytes.len().saturating_sub(16)..].escape_ascii().to_string();
        let rows = self.all.iter().filter(|((table, key), _)| is_data(*table, key));
        f.debug_map().entries(rows.map(|((_, key), (_, value))| (end(key), end(value)))).finish()
    }
}
