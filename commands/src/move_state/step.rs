//! What a mover asks of a chain, and what it gets back.
//!
//! A step whose condition does not hold changes nothing. So any step may arrive twice, or late.

use super::{Counts, Outcome, Plan, Position, Status};
use crate::codec::{Reader, from_bincode, put_bytes, to_bincode};
use crate::shard_map::ShardMap;
use serde::{Deserialize, Serialize};

/// A step of a move. The `u32` is the number of the move.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Step {
    /// Asks only for the status.
    Status,
    /// At chain 0: orders a move, if the last order has this number and has ended.
    Order(u32, Plan),
    /// At chain 0: ends the order.
    EndOrder(u32),
    /// At the source: starts to note changes.
    Begin(Plan),
    /// At the source: deletes the notes before the target's position, and walks on.
    Advance(u32, Position),
    /// At the source: reads the rows that the notes from this position on name.
    Read(u32, Position),
    /// At the source: gives the keys up, if the target's position is near the end of the notes.
    Seal(u32, Position),
    /// At the source: ends a move that is not sealed.
    Cancel(u32, Outcome),
    /// At the source: starts to erase the keys, of which the target has taken so many.
    Finish(u32, Box<Counts>),
    /// At the source: takes the keys back from a target that has left the move without them. Only a
    /// forced recovery of one of the two chains leads to that.
    Reclaim(u32),
    /// At the target: starts to accept pages.
    Open(Plan),
    /// At the target: stores a page. With the last one it takes the keys.
    Apply(Page),
    /// At the target: starts to erase its copies. With a position, only if it is still there.
    Discard(u32, Option<Position>),
    /// Deletes a slice of what a move has left.
    Erase,
    /// Takes a newer map, which no move can take back any more.
    Adopt(ShardMap),
    /// Closes a chain without keys for good.
    Close,
}

/// The present content of the rows that some notes name.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Page {
    /// The number of the move.
    pub number: u32,
    /// The position before the page.
    pub from: Position,
    /// The position after it.
    pub to: Position,
    /// Whether the walk is done, and no further note exists.
    pub is_last: bool,
    /// Whether the source has sealed the move, so that no further note will be written.
    pub is_sealed: bool,
    /// The time that the source has stored, in µs since 1970.
    pub(crate) time: Option<i64>,
    /// The records, which travel behind the encoding of the rest.
    #[serde(skip)]
    pub records: Vec<u8>,
}

/// The answer to a step.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Report {
    /// The chain's state after the step.
    pub status: Status,
    /// What [`Step::Read`] has read, unless the source lacks the notes that it asks for.
    pub page: Option<Page>,
}

impl Step {
    /// Says whether the step changes nothing, and so need not go through the log.
    pub fn is_read(&self) -> bool {
        matches!(self, Step::Status | Step::Read(..))
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &to_bincode(self));
        put_bytes(out, if let Step::Apply(page) = self { &page.records } else { &[] });
    }

    pub(crate) fn decode(reader: &mut Reader) -> Option<Step> {
        let (mut step, records) = (from_bincode(reader.bytes()?)?, reader.bytes()?);
        if let Step::Apply(page) = &mut step {
            page.records = records.into();
        }
        Some(step)
    }
}

impl Report {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes(&mut out, &to_bincode(self));
        out.extend(self.page.iter().flat_map(|page| &page.records));
        out
    }

    /// Decodes the bytes of an [`Answer::Report`](crate::Answer::Report).
    pub fn decode(bytes: &[u8]) -> Option<Report> {
        let mut reader = Reader(bytes);
        let mut report: Report = from_bincode(reader.bytes()?)?;
        report.page.iter_mut().for_each(|page| page.records = reader.0.into());
        Some(report)
    }
}
