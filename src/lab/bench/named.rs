//! The loads that `--load` names.

use super::load::Load;
use clap::ValueEnum;

/// A load with a fixed number of clients, depth of pipeline and share of reads.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Named {
    /// Writes of one client.
    LoneWrites,
    /// Writes of 64 clients.
    Writes,
    /// Writes of 64 clients, all to one key.
    HotKey,
    /// Writes of 50 clients, 16 at a time.
    PipelinedWrites,
    /// Reads of 64 clients.
    Reads,
    /// Reads of 50 clients, 16 at a time.
    PipelinedReads,
}

impl Named {
    /// This load, with the other settings of `usual`.
    pub fn load(self, usual: Load) -> Load {
        let (clients, pipeline, reads, keys) = match self {
            Named::LoneWrites => (1, 1, 0, usual.keys),
            Named::Writes => (64, 1, 0, usual.keys),
            Named::HotKey => (64, 1, 0, 1),
            Named::PipelinedWrites => (50, 16, 0, usual.keys),
            Named::Reads => (64, 1, 100, usual.keys),
            Named::PipelinedReads => (50, 16, 100, usual.keys),
        };
        Load { clients, pipeline, reads, keys, ..usual }
    }
}
