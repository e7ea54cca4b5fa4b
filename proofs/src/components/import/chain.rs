//! A chain as one copy of its rows, on which commands run atomically.

use crate::sorted::VecMap;
use chainring_commands::import_state::{ImportState, ROW};
use chainring_commands::inputs::Inputs;
use chainring_commands::limits::Limits;
use chainring_commands::{Answer, Answers, Header, Level, MemoryRows, RunWriter, Table};

const TABLES: [Table; 3] = [Table::Strings, Table::Keys, Table::Parts];

/// The first bytes of the rows that only serve the clock, `WATCH` and statistics.
const IGNORED: &[u8] = b"twx";

#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Chain {
    rows: VecMap<(usize, Vec<u8>), Vec<u8>>,
    /// The index of each entry. It only has to differ between those that create an object.
    pub index: u64,
}

impl Chain {
    /// Executes a command, or a sweep if there are no words, and returns the reply. A mutant loses
    /// the writes of the rows of `Parts` that start with a byte of `lost`.
    pub fn run(&mut self, now: i64, words: &[&str], lost: &[u8]) -> String {
        let mut run = RunWriter::new(&Header::at(Level::NEWEST, Limits::CHAIN));
        match words {
            [] => run.sweep(),
            _ => run.command(0, words, false, 0),
        }
        let mut rows = MemoryRows::default();
        for ((table, key), value) in self.rows.iter() {
            rows.apply(0, &[(TABLES[*table], key[..].into(), Some(value[..].into()))]);
        }
        let done = Inputs::isolated(Level::NEWEST, Some(now * 1000), |inputs| {
            chainring_commands::execute_with(inputs, &[run.as_bytes()], &[], self.index + 1, &rows)
        });
        for (table, key, value) in done.writes {
            let is_lost = table == Table::Parts && [IGNORED, lost].concat().contains(&key[0]);
            match value {
                _ if is_lost => {}
                Some(value) => self.rows.insert((table as usize, key.to_vec()), value.to_vec()),
                None => _ = self.rows.remove(&(table as usize, key.to_vec())),
            }
        }
        match Answers::new(&done.replies[0]).next() {
            Some(Answer::Reply(reply)) => String::from_utf8_lossy(reply).into(),
            other => unreachable!("the model's commands neither block nor grow: {other:?}"),
        }
    }

    pub fn import(&self) -> ImportState {
        let row = self.rows.get(&(Table::Parts as usize, ROW.into()));
        row.and_then(|row| ImportState::decode(row)).unwrap_or_default()
    }

    /// Returns the digit that the chain's one key holds, even if it is due.
    pub fn value(&self) -> Option<u8> {
        let (_, row) = self.rows.iter().find(|((table, _), _)| *table != Table::Parts as usize)?;
        row.last().map(|digit| digit - b'0')
    }
}
