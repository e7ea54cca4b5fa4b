//! Exposes a server's statistics to the node's HTTP endpoints.

use super::commands::info;
use super::shared::Shared;
use super::stats::CommandStats;
use super::{Executor, Lines};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A handle for reading a server's statistics. All counters are totals since startup.
#[derive(Clone)]
pub(crate) struct ServerMetrics(pub(super) Arc<Shared>);

impl ServerMetrics {
    /// Returns the fields of `INFO` about connections, commands and the process.
    pub fn fields(&self) -> Lines {
        info::figures(&self.0)
    }

    /// Returns the statistics of each command that has been called, by name.
    pub fn commands(&self) -> BTreeMap<String, CommandStats> {
        self.0.stats.commands()
    }

    /// Returns the number of error replies, by code.
    pub fn errors(&self) -> BTreeMap<String, u64> {
        self.0.stats.own_errors()
    }

    /// Returns whether the server has been told to shut down.
    pub fn is_stopping(&self) -> bool {
        self.0.is_stopping.load(Ordering::Relaxed)
    }

    /// Returns the chains behind the server, if it has any.
    pub fn chains(&self) -> Option<&Executor> {
        self.0.mode.chains()
    }
}
