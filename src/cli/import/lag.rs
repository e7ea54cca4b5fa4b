//! How far the cluster is behind its source, from samples of the end of the source's log.

use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
use std::collections::VecDeque;
use std::time::{Duration, Instant, SystemTime};

/// The most samples that wait. Beyond that the newest replaces the one before it.
const SAMPLES: usize = 10_000;

/// The most servers on the way from the source to its primary.
pub const DEPTH: usize = 4;

/// Allows for a server that does not tell its time.
const MARGIN_MS: i64 = 1000;

/// The end of the log at one moment.
#[derive(Clone, Copy)]
pub struct Sample {
    pub taken: Instant,
    /// A time before which the primary wrote nothing beyond `offset`, by its clock and in ms since
    /// 1970. It is 0 if none is known.
    pub time: i64,
    pub offset: u64,
}

pub struct Lag {
    /// The source at the newest sample.
    pub server: Server,
    /// The source's primary, if the source is a replica and the primary answers.
    primary: Option<Primary>,
    /// The samples that the cluster has not reached.
    ahead: VecDeque<Sample>,
    /// The newest sample that the cluster has reached.
    pub reached: Option<Sample>,
    /// Whether the source is waiting for its replicas in order to shut down.
    pub is_shutting_down: bool,
}

impl Lag {
    pub fn new(source: &Source) -> Result<Lag, String> {
        let server = Server::connect(source.clone())?;
        let primary = Primary::of(&server);
        Ok(Lag { server, primary, ahead: VecDeque::new(), reached: None, is_shutting_down: false })
    }

    /// Asks the source where the log `id` ends.
    pub fn sample(&mut self, id: &str) -> Result<(), String> {
        self.primary = self.primary.take().and_then(|primary| primary.sample(id));
        let mut sample = end_of_log(&mut self.server, id)?;
        self.is_shutting_down = self.server.field("shutdown_in_milliseconds").is_some();
        // A replica does not know how far it is behind.
        if self.server.primary().is_some() {
            sample.time = self.primary.as_mut().map_or(0, |it| it.time_at(sample.offset));
        }
        self.ahead.truncate(SAMPLES);
        self.ahead.push_back(sample);
        Ok(())
    }

    /// Notes that the log is read up to `offset`. Returns the bytes and the time that are missing.
    pub fn advance(&mut self, offset: u64) -> (u64, Duration) {
        while let Some(sample) = self.ahead.pop_front_if(|sample| sample.offset <= offset) {
            self.reached = Some(sample);
        }
        let bytes = self.ahead.back().map_or(0, |newest| newest.offset.saturating_sub(offset));
        (bytes, self.ahead.front().map_or(Duration::ZERO, |oldest| oldest.taken.elapsed()))
    }
}

/// The server that writes a replica's log.
struct Primary {
    server: Server,
    /// The samples that the replica has not reached.
    ahead: VecDeque<Sample>,
    /// The time of the newest sample that it has reached.
    time: i64,
}

impl Primary {
    fn of(replica: &Server) -> Option<Primary> {
        let above = |it: &Server| Server::connect(it.source.at(&it.primary()?)).ok();
        let mut servers = std::iter::successors(above(replica), above).take(DEPTH);
        let server = servers.find(|server| server.primary().is_none())?;
        Some(Primary { server, ahead: VecDeque::new(), time: 0 })
    }

    fn sample(mut self, id: &str) -> Option<Primary> {
        self.ahead.truncate(SAMPLES);
        self.ahead.push_back(end_of_log(&mut self.server, id).ok()?);
        self.server.primary().is_none().then_some(self)
    }

    fn time_at(&mut self, offset: u64) -> i64 {
        while let Some(sample) = self.ahead.pop_front_if(|sample| sample.offset <= offset) {
            self.time = sample.time;
        }
        self.time
    }
}

fn end_of_log(server: &mut Server, id: &str) -> Result<Sample, String> {
    let taken = Instant::now();
    let own = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |it| it.as_micros() as u64);
    server.refresh()?;
    let has = |name, value| server.field(name).as_deref() == Some(value);
    let is_same = has("master_replid", id) && !has("master_link_status", "down");
    let offset = server.number("master_repl_offset").filter(|_| is_same);
    let offset = offset.ok_or("the source has failed over, or has lost its primary")?;
    let time = (server.number("server_time_usec").unwrap_or(own) / 1000) as i64 - MARGIN_MS;
    Ok(Sample { taken, time, offset })
}
