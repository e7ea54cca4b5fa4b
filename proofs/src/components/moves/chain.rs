//! A chain as one copy of its rows, on which commands and the steps of moves run atomically.

use crate::sorted::VecMap;
use chainring_commands::inputs::Inputs;
use chainring_commands::limits::Limits;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Route, Status};
use chainring_commands::shard_map::Base;
use chainring_commands::{Answer, Answers, Header, Level, MemoryRows, RunWriter, Table};

const TABLES: [Table; 3] = [Table::Strings, Table::Keys, Table::Parts];

/// The first bytes of the rows that only serve the clock, `WATCH` and statistics.
const IGNORED: &[u8] = b"twx";

/// The one key.
pub(super) const KEY: &str = "k";

/// What a mutant keeps from the code.
#[derive(Clone, Copy, Default)]
pub(super) struct Fault {
    /// The first bytes of the rows of `Parts` that are not read.
    pub hidden: &'static [u8],
    /// The same for those that are not written.
    pub lost: &'static [u8],
    /// Whether a deletion of the key is lost.
    pub keeps_key: bool,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct Chain {
    rows: Rows,
    /// What the chain would report now.
    pub status: Status,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct Rows {
    chain: u32,
    all: VecMap<(usize, Vec<u8>), Vec<u8>>,
}

impl Chain {
    pub fn new(chain: u32) -> Chain {
        let mut rows = Rows { chain, all: VecMap::new() };
        Chain { status: rows.take(&Step::Status, Fault::default()).status, rows }
    }

    /// Executes a command that is sent by this chain's map. Returns the reply unless it is refused.
    pub fn run(&mut self, words: &[&str], fault: Fault) -> Option<Vec<u8>> {
        let number = if fault.hidden.is_empty() { self.status.ownership.map.number } else { 0 };
        let answers = self.rows.execute(number, fault, &|run| run.command(0, words, false, 0));
        self.status = self.rows.take(&Step::Status, Fault::default()).status;
        match Answers::new(&answers).next()? {
            Answer::Reply(reply) if !reply.starts_with(b"-") => Some(reply.into()),
            _ => None,
        }
    }

    pub fn take(&mut self, step: &Step, fault: Fault) -> Report {
        let report = self.rows.take(step, fault);
        self.status = report.status.clone();
        report
    }

    /// Returns the digit that the chain stores for the key, whoever owns it, or 0.
    pub fn stored(&self) -> u8 {
        let row = self.rows.all.iter().find(|((table, _), _)| *table != Table::Parts as usize);
        row.and_then(|(_, row)| row.last()).map_or(0, |digit| digit - b'0')
    }

    pub fn owns(&self) -> bool {
        self.status.ownership.owns(0, KEY.as_bytes())
    }
}

impl Rows {
    fn take(&mut self, step: &Step, fault: Fault) -> Report {
        let answers = self.execute(0, fault, &|run| run.step(step));
        match Answers::new(&answers).next() {
            Some(Answer::Report(report)) => Report::decode(report).expect("a report decodes"),
            other => unreachable!("the model's steps are valid: {other:?}"),
        }
    }

    fn execute(&mut self, number: u32, fault: Fault, write: &dyn Fn(&mut RunWriter)) -> Vec<u8> {
        let mut header = Header::at(Level::NEWEST, Limits::CHAIN);
        header.route = Some(Route { number, chain: self.chain, base: Base::ONE });
        let (mut run, mut rows) = (RunWriter::new(&header), MemoryRows::default());
        write(&mut run);
        for ((table, key), value) in self.all.iter() {
            if *table != Table::Parts as usize || !fault.hidden.contains(&key[0]) {
                rows.apply(0, &[(TABLES[*table], key[..].into(), Some(value[..].into()))]);
            }
        }
        let mut done = Inputs::isolated(Level::NEWEST, Some(0), |inputs| {
            chainring_commands::execute_with(inputs, &[run.as_bytes()], &[], 1, &rows)
        });
        for (table, key, value) in done.writes {
            let is_lost = match table {
                Table::Parts => IGNORED.contains(&key[0]) || fault.lost.contains(&key[0]),
                _ => value.is_none() && fault.keeps_key,
            };
            match value {
                _ if is_lost => {}
                Some(value) => self.all.insert((table as usize, key.to_vec()), value.to_vec()),
                None => _ = self.all.remove(&(table as usize, key.to_vec())),
            }
        }
        done.replies.swap_remove(0).to_vec()
    }
}
