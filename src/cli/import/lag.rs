//! How far the cluster is behind its source, from samples of the end of the source's log.

use crate::cli::common::source::Source;
use chainring_client::Connection;
use redis::InfoDict;
use std::collections::VecDeque;
use std::time::{Duration, Instant, SystemTime};

/// The most samples that wait. Beyond that the newest replaces the one before it.
const SAMPLES: usize = 10_000;

/// Allows for a source that is itself a replica, and for one that does not tell its time.
const MARGIN_MS: i64 = 1000;

/// The end of the log at one moment.
#[derive(Clone, Copy)]
pub struct Sample {
    pub taken: Instant,
    /// By the source's clock, in ms since 1970.
    pub time: i64,
    pub offset: u64,
}

pub struct Lag {
    connection: Connection,
    /// The samples that the cluster has not reached.
    ahead: VecDeque<Sample>,
    /// The newest sample that the cluster has reached.
    pub reached: Option<Sample>,
    /// Whether the source is waiting for its replicas in order to shut down.
    pub is_shutting_down: bool,
}

impl Lag {
    pub fn new(source: &Source) -> Result<Lag, String> {
        Ok(Lag {
            connection: source.connect()?,
            ahead: VecDeque::new(),
            reached: None,
            is_shutting_down: false,
        })
    }

    /// Asks the source where the log `id` ends.
    pub fn sample(&mut self, id: &str) -> Result<(), String> {
        let taken = Instant::now();
        let own = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |it| it.as_micros() as i64);
        let info = redis::cmd("INFO").query::<InfoDict>(&mut self.connection);
        let info = info.map_err(|error| format!("the source does not answer INFO: {error}"))?;
        self.is_shutting_down = info.contains_key(&"shutdown_in_milliseconds");
        let has = |name, value| info.get::<String>(name).as_deref() == Some(value);
        let is_same = has("master_replid", id) && !has("master_link_status", "down");
        let offset = info.get("master_repl_offset").filter(|_| is_same);
        let offset = offset.ok_or("the source has failed over, or has lost its primary")?;
        let time = info.get("server_time_usec").unwrap_or(own) / 1000 - MARGIN_MS;
        self.ahead.truncate(SAMPLES);
        self.ahead.push_back(Sample { taken, time, offset });
        Ok(())
    }

    /// Notes that the log is read up to `offset`. Returns the bytes and the time that are missing.
    pub fn advance(&mut self, offset: u64) -> (u64, Duration) {
        while self.ahead.front().is_some_and(|sample| sample.offset <= offset) {
            self.reached = self.ahead.pop_front();
        }
        let bytes = self.ahead.back().map_or(0, |newest| newest.offset.saturating_sub(offset));
        (bytes, self.ahead.front().map_or(Duration::ZERO, |oldest| oldest.taken.elapsed()))
    }
}
