//! The crate, used as a node uses it.

use crate::draw::Words;
use crate::thresholds;
use crate::value::Value;
use chainring_commands::inputs::Inputs;
use chainring_commands::limits::{Limits, READ_REPLY_BYTES};
use chainring_commands::{Answer, Answers, Header, MemoryRows, Message, Order, Rows, RunWriter};
use chainring_commands::{Level, Table, Version, execute_with, read_with};
use std::collections::BTreeSet;
use std::ops::Bound::Unbounded;
use std::time::SystemTime;

pub struct Ours {
    pub rows: MemoryRows,
    index: u64,
    runs: u64,
    pub resp3: bool,
    /// The feature level of the node.
    pub level: Level,
    has_packed: bool,
    /// The shapes of the rows that it has written.
    pub shapes: BTreeSet<String>,
    pub db: u8,
    pub scripts: Vec<Vec<u8>>,
    watched: Vec<(u8, Vec<u8>, Version)>,
    /// The channel and payload of each message.
    pub messages: Vec<Vec<Vec<u8>>>,
}

impl Ours {
    pub fn at(level: Level) -> Ours {
        let (rows, shapes, scripts, watched, messages) = Default::default();
        let (index, runs, resp3, has_packed, db) = Default::default();
        Ours { rows, index, runs, resp3, level, has_packed, shapes, db, scripts, watched, messages }
    }

    /// Tries a run as a read, and executes it if it needs a write.
    fn run(&mut self, write: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
        let now = Some(SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_micros() as i64);
        self.runs += 1;
        let mut header = Header::at(self.level, Limits::CHAIN);
        (header.resp3, header.seed) = (self.resp3, self.runs);
        self.has_packed |= self.level.packs_rows();
        let mut run = RunWriter::new(&header);
        if self.level.reads_scripts() {
            self.scripts.iter().for_each(|script| run.script(script));
        }
        write(&mut run);
        let answers = Inputs::isolated(self.level, now, |it| {
            read_with(it, run.as_bytes(), &self.rows, READ_REPLY_BYTES)
        });
        if Answers::new(&answers).next() != Some(Answer::NeedsWrite) {
            return answers;
        }
        self.index += 1;
        let scripts: Vec<_> = self.scripts.iter().map(Vec::as_slice).collect();
        let mut executed = Inputs::isolated(self.level, now, |it| {
            execute_with(it, &[run.as_bytes()], &scripts, self.index, &self.rows)
        });
        self.rows.apply(self.index, &executed.writes);
        for (table, key, row) in &executed.writes {
            self.shapes.extend(row.iter().flat_map(|row| thresholds::shapes(*table, key, row)));
        }
        let is_of_format_5 = executed.writes.iter().all(|(table, key, row)| match table {
            Table::Strings => true,
            Table::Keys => row.as_ref().is_none_or(|row| row[1] < 4),
            Table::Parts => b"cdegnwx".contains(&key[0]),
        });
        assert!(is_of_format_5 || self.has_packed);
        assert_eq!(executed.keys, self.rows.keys());
        for message in executed.messages.iter().filter_map(|it| Message::decode(it)) {
            self.messages.push(vec![message.channel.to_vec(), message.payload.to_vec()]);
        }
        executed.replies.remove(0)
    }

    /// The reply, or `None` if the command blocks.
    fn reply(&mut self, write: impl FnOnce(&mut RunWriter)) -> Option<Value> {
        match Answers::new(&self.run(write)).next().expect("an answer") {
            Answer::Reply(mut bytes) => {
                let value = Value::read(&mut bytes).expect("a reply");
                assert!(bytes.is_empty(), "bytes follow {value:?}");
                Some(value)
            }
            Answer::Blocked(_) => None,
            other => Some(Value::Leaf(b'-', format!("{other:?}").into_bytes())),
        }
    }

    /// The reply, or `None` if the command blocks.
    pub fn try_command(&mut self, words: &[impl AsRef<[u8]>]) -> Option<Value> {
        let db = self.db;
        self.reply(|run| run.command(db, words, true, 0))
    }

    pub fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> Value {
        self.try_command(words).expect("it does not block")
    }

    pub fn watch(&mut self, key: &[u8]) {
        let db = self.db;
        let answers = self.run(|run| run.watch(db, [key]));
        let Some(Answer::Watched(versions)) = Answers::new(&answers).next() else {
            panic!("WATCH is refused")
        };
        self.watched.push((db, key.to_vec(), versions[0]));
    }

    pub fn exec(&mut self, steps: &[Words]) -> Value {
        let (db, watched) = (self.db, std::mem::take(&mut self.watched));
        let reply = self.reply(|run| {
            run.exec(db, watched, steps.len());
            steps.iter().for_each(|words| run.command(db, words, false, 0));
        });
        reply.expect("it does not block")
    }

    pub fn enable_notifications(&mut self) {
        self.run(|run| run.notifications(Some(b"EAn")));
    }

    /// Takes one slice of a sweep. It has no time, so due keys stay, as they do in Redis.
    pub fn sweep(&mut self) {
        let mut run = RunWriter::new(&Header::at(self.level, Limits::CHAIN));
        run.sweep();
        self.index += 1;
        let executed = Inputs::isolated(self.level, None, |it| {
            execute_with(it, &[run.as_bytes()], &[], self.index, &self.rows)
        });
        self.rows.apply(self.index, &executed.writes);
    }

    /// Deletes all keys, and returns the rows that are left although they belonged to one.
    pub fn flush(&mut self) -> Vec<String> {
        while self.rows.keys() > 0 {
            self.run(|run| run.flush(None, None));
        }
        while self.reply(RunWriter::sweep).and_then(|more| more.integer()) == Some(1) {}
        let rows = self.rows.scan(Table::Parts, Unbounded, Unbounded, Order::Ascending, usize::MAX);
        let left = rows.iter().filter(|(key, _)| !b"ntwx".contains(&key[0]));
        left.map(|(key, _)| key.escape_ascii().to_string()).collect()
    }
}
