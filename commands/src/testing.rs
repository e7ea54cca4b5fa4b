//! A store in memory that runs lines of words, for the tests of commands.

use crate::inputs::Inputs;
use crate::layout::{CHUNK, DETACHED, ELEMENT, ELEMENT_PREFIX, FIELD_DEADLINE, GARBAGE};
use crate::layout::{IMPORT_ROW, OWNERSHIP_ROW, TIME_ROW};
use crate::limits::{Limits, ROW_BYTES, exceeded};
use crate::rows::{Bytes, Row};
use crate::{Answer, Answers, Header, MemoryRows, Message, Order, Rows, RunWriter, Table};
use crate::{Executed, Interrupts, Level, execute_with, read_with};
use std::cell::Cell;
use std::ops::Bound::{self, Unbounded};
use std::ops::Range;

/// Makes two tests of each function that takes a [`Level`]: `newest` and `level_1`.
macro_rules! at_each_level {
    ($($(#[$attribute:meta])* $name:ident),+ $(,)?) => {$(
        mod $name {
            #[test]
            $(#[$attribute])*
            fn newest() {
                super::$name(crate::Level::NEWEST);
            }

            #[test]
            $(#[$attribute])*
            fn level_1() {
                super::$name(crate::Level::ONE);
            }
        }
    )+};
}
pub(crate) use at_each_level;

/// Returns the header of a chain's run with the default limits.
pub(crate) fn header(level: Level) -> Header<'static> {
    Header::at(level, Limits::CHAIN)
}

/// Each call is one entry, and is applied at once.
pub(crate) struct Store {
    pub rows: MemoryRows,
    pub index: u64,
    pub header: Header<'static>,
    /// The node's time in milliseconds.
    pub now: Option<i64>,
    /// Whether batches get a node's inputs, which a caller of the public API does not have.
    pub is_node: bool,
    /// Whether the limits on time apply. They do not in a replay.
    pub is_timed: bool,
    pub db: u8,
    pub may_block: bool,
    /// Each is 40 hex digits and a body.
    pub scripts: Vec<Vec<u8>>,
    /// What has been published, each as "channel payload".
    pub messages: Vec<String>,
}

impl Store {
    /// An empty store that speaks RESP2, at the time 1,000,000 ms.
    pub fn at(level: Level) -> Store {
        Store {
            rows: MemoryRows::default(),
            index: 0,
            header: header(level),
            now: Some(1_000_000),
            is_node: true,
            is_timed: true,
            db: 0,
            may_block: true,
            scripts: Vec::new(),
            messages: Vec::new(),
        }
    }

    /// An empty store at the newest feature level.
    pub fn newest() -> Store {
        Store::at(Level::NEWEST)
    }

    /// Goes on at the newest feature level.
    pub fn upgrade(&mut self) {
        let Header { limits, later_level, .. } = header(Level::NEWEST);
        (self.header.limits, self.header.later_level) = (limits, later_level);
    }

    /// Lowers the limits on size and work to those of level 1, which a test can reach quickly.
    pub fn lower_limits(&mut self) {
        if let Some(limits) = &mut self.header.limits {
            *limits = Limits { script_time: limits.script_time, ..Limits::FIXED };
        }
    }

    /// The answer to a command that exceeds the limit on work.
    pub fn out_of_work(&self) -> String {
        if !self.header.level().carries_limits() {
            return "TooLarge".into();
        }
        let limit = format!("{} units of work", self.header.item_limits().work);
        format!("-{}", exceeded(&limit, "`command-work` in [limits]"))
    }

    /// Calls `execute` with the inputs of the next batch.
    pub fn with_inputs<T>(&self, execute: impl FnOnce(Option<&Inputs>) -> T) -> T {
        let micros = self.now.map(|now| now * 1000);
        Inputs::isolated(self.header.level(), micros, |inputs| {
            match inputs.filter(|_| self.is_node) {
                Some(inputs) if !self.is_timed => execute(Some(&Inputs {
                    interrupts: &Interrupts::replaying(Vec::new()),
                    ..*inputs
                })),
                inputs => execute(inputs),
            }
        })
    }

    /// Executes runs as the next entry. Nothing is applied.
    pub fn effects(&self, runs: &[&[u8]]) -> Executed {
        self.effects_on(runs, &self.rows)
    }

    /// The same on other rows.
    pub fn effects_on(&self, runs: &[&[u8]], rows: &dyn Rows) -> Executed {
        let scripts: Vec<_> = self.scripts.iter().map(Vec::as_slice).collect();
        self.with_inputs(|inputs| execute_with(inputs, runs, &scripts, self.index + 1, rows))
    }

    /// Executes a run as a read.
    pub fn read(&self, run: &[u8], room: usize) -> Vec<u8> {
        self.with_inputs(|inputs| read_with(inputs, run, &self.rows, room))
    }

    /// Runs a command that goes on with some words for each number.
    pub fn fill(&mut self, start: &str, numbers: Range<usize>, words: fn(usize) -> String) {
        let reply = self.run(&format!("{start} {}", Vec::from_iter(numbers.map(words)).join(" ")));
        assert!(!reply.starts_with(['-', 'T']), "{start}: {reply}");
    }

    /// Sweeps until nothing is left, and counts the rows that hold or index parts of values.
    pub fn parts(&mut self) -> usize {
        self.element_rows();
        let rows = self.rows.scan(Table::Parts, Unbounded, Unbounded, Order::Ascending, usize::MAX);
        let tags = [CHUNK, DETACHED, ELEMENT, FIELD_DEADLINE, GARBAGE];
        rows.iter().filter(|(key, _)| tags.contains(&key[0])).count()
    }

    /// Executes the run that `write` writes, and returns the encoded answers.
    pub fn execute(&mut self, write: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
        let mut run = RunWriter::new(&self.header);
        write(&mut run);
        let mut executed = self.effects(&[run.as_bytes()]);
        self.index += 1;
        self.rows.apply(self.index, &executed.writes);
        assert!(executed.writes.iter().flat_map(|it| &it.2).all(|row| row.len() <= ROW_BYTES));
        assert_eq!(executed.keys, self.rows.keys());
        for message in &executed.messages {
            let Some(Message { channel, payload, .. }) = Message::decode(message) else { continue };
            self.messages.push(format!("{} {}", channel.escape_ascii(), payload.escape_ascii()));
        }
        executed.replies.remove(0)
    }

    /// Runs a command, and returns its answer as [`show`] prints it.
    pub fn run_words(&mut self, words: &[impl AsRef<[u8]>]) -> String {
        let (db, may_block) = (self.db, self.may_block);
        show(&self.execute(|run| run.command(db, words, may_block, 0)))
    }

    /// Runs a line of words. Single quotes enclose a word that is empty or has spaces.
    pub fn run(&mut self, line: &str) -> String {
        self.run_words(&split(line))
    }

    /// Runs each line, and compares its answer.
    #[track_caller]
    pub fn check(&mut self, cases: &[(&str, &str)]) {
        for (line, expected) in cases {
            assert_eq!(self.run(line), *expected, "{line}");
        }
    }

    pub fn advance(&mut self, ms: i64) {
        self.now = self.now.map(|now| now + ms);
    }

    /// Turns on a message on `__keyevent@0__:EVENT` for every event but `new`.
    pub fn notify_all(&mut self) {
        self.execute(|run| run.notifications(Some(b"EA")));
    }

    /// Sweeps until nothing is left, and returns the number of element rows.
    pub fn element_rows(&mut self) -> usize {
        while show(&self.execute(RunWriter::sweep)) == "1" {}
        self.elements().len()
    }

    /// The suffix and the value of each element row.
    pub fn elements(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let parts =
            self.rows.scan(Table::Parts, Unbounded, Unbounded, Order::Ascending, usize::MAX);
        let elements = parts.iter().filter(|(key, _)| key[0] == ELEMENT);
        elements.map(|(key, row)| (key[ELEMENT_PREFIX..].to_vec(), row.value.to_vec())).collect()
    }

    /// How many rows a line of words would read. Nothing is applied.
    pub fn rows_read(&self, line: &str) -> usize {
        self.rows_read_by(&[line])
    }

    /// The same for several lines in one entry.
    pub fn rows_read_by(&self, lines: &[&str]) -> usize {
        self.cost(lines)[0]
    }

    /// Counts the rows that such an entry would read, the bytes of their values, the rows that it
    /// would write or delete, and their bytes.
    pub fn cost(&self, lines: &[&str]) -> [usize; 4] {
        self.answer_and_cost(lines).1
    }

    /// The same, with the answers as [`show`] prints them.
    pub fn answer_and_cost(&self, lines: &[&str]) -> (String, [usize; 4]) {
        let mut run = RunWriter::new(&self.header);
        lines.iter().for_each(|line| run.command(self.db, split(line), self.may_block, 0));
        let rows = Counting(&self.rows, Cell::new(0), Cell::new(0));
        let Executed { writes, replies, .. } = self.effects_on(&[run.as_bytes()], &rows);
        let bytes =
            writes.iter().map(|(_, key, row)| key.len() + row.as_ref().map_or(0, |it| it.len()));
        (show(&replies[0]), [rows.1.get(), rows.2.get(), writes.len(), bytes.sum()])
    }
}

/// Counts each row that is asked for by its key, or returned by a scan, and their bytes.
struct Counting<'a>(&'a MemoryRows, Cell<usize>, Cell<usize>);

impl Rows for Counting<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Row> {
        // An entry looks for these rows once, whatever its commands.
        if table == Table::Parts && [IMPORT_ROW, OWNERSHIP_ROW, TIME_ROW].contains(&key) {
            return self.0.get(table, key);
        }
        self.1.set(self.1.get() + 1);
        self.0.get(table, key).inspect(|row| self.2.set(self.2.get() + row.value.len()))
    }

    fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Vec<(Bytes, Row)> {
        let rows = self.0.scan(table, from, to, order, limit);
        self.1.set(self.1.get() + rows.len());
        self.2.set(self.2.get() + rows.iter().map(|it| it.1.value.len()).sum::<usize>());
        rows
    }

    fn keys(&self) -> u64 {
        self.0.keys()
    }
}

pub(crate) fn split(line: &str) -> Vec<&str> {
    let parts = line.split('\'').enumerate();
    let words =
        |(at, part)| if at % 2 == 1 { vec![part] } else { str::split_whitespace(part).collect() };
    parts.flat_map(words).collect()
}

/// Answers as text, with `; ` between them. Replies look like `OK`, `-ERR text`, `7`, `"bulk"`,
/// `nil`, `nil-array`, `[1, "a"]`, `{"key": 1}`, `~[1]`, `,1.5` and `#t`.
pub(crate) fn show(answers: &[u8]) -> String {
    let words = |words: &[&[u8]]| words.join(&b' ').escape_ascii().to_string();
    let shown = Answers::new(answers).map(|answer| match answer {
        Answer::Reply(mut reply) => show_reply(&mut reply),
        Answer::Blocked(it) => {
            let next = it.words.map(|next| format!(" as {}", words(&next))).unwrap_or_default();
            format!("blocked {} ms on {}{next}", it.timeout_ms, words(&it.keys))
        }
        other => format!("{other:?}"),
    });
    shown.collect::<Vec<_>>().join("; ")
}

fn show_reply(rest: &mut &[u8]) -> String {
    let end = rest.windows(2).position(|pair| pair == b"\r\n").expect("a line");
    let (tag, line) = (rest[0], String::from_utf8_lossy(&rest[1..end]).into_owned());
    *rest = &rest[end + 2..];
    let mut each = |show: fn(&mut &[u8]) -> String| {
        (0..line.parse().expect("a count")).map(|_: u32| show(rest)).collect::<Vec<_>>().join(", ")
    };
    match (tag, line.as_str()) {
        (b'_', _) | (b'$', "-1") => "nil".into(),
        (b'*', "-1") => "nil-array".into(),
        (b'+' | b':', _) => line,
        (b'*', _) => format!("[{}]", each(show_reply)),
        (b'~', _) => format!("~[{}]", each(show_reply)),
        (b'%', _) => format!("{{{}}}", each(|rest| show_reply(rest) + ": " + &show_reply(rest))),
        (b'$' | b'=', _) => {
            let (bytes, after) = rest.split_at(line.parse().expect("a length"));
            *rest = &after[2..];
            format!("\"{}\"", bytes.escape_ascii())
        }
        _ => format!("{}{line}", char::from(tag)),
    }
}
