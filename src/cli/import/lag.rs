//! How far the cluster is behind its source, from samples of the end of the source's log.

use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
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
    /// The source at the newest sample.
    pub server: Server,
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
            server: Server::connect(source.clone())?,
            ahead: VecDeque::new(),
            reached: None,
            is_shutting_down: false,
        })
    }

    /// Asks the source where the log `id` ends.
    pub fn sample(&mut self, id: &str) -> Result<(), String> {
        let taken = Instant::now();
        let own = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |it| it.as_micros() as u64);
        self.server.refresh()?;
        let server = &self.server;
        self.is_shutting_down = server.field("shutdown_in_milliseconds").is_some();
        let has = |name, value| server.field(name).as_deref() == Some(value);
        let is_same = has("master_replid", id) && !has("master_link_status", "down");
        let offset = server.number("master_repl_offset").filter(|_| is_same);
        let offset = offset.ok_or("the source has failed over, or has lost its primary")?;
        // A replica's log ends when it has last heard its primary.
        let silence = server.number("master_last_io_seconds_ago").unwrap_or(0).saturating_mul(1000);
        let time =
            (server.number("server_time_usec").unwrap_or(own) / 1000).saturating_sub(silence);
        let time = time as i64 - MARGIN_MS;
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
