//! The keys that tell of an incomplete restore, and of one that is running.
//!
//! Two restores at once would both append to each list. A user whose patterns exclude these keys
//! restores without them.
//!
//! The keys start with `chainring:restoring:`. A second restore waits up to 20 s, and then fails. A
//! user without these keys must run one restore at a time, and send `FLUSHALL` before a second
//! attempt.

use super::fence::{Fence, Fenced};
use crate::cli::common::archive::Manifest;
use crate::cli::common::pages;
use crate::cli::common::way::explain_read as explain;
use chainring::internal::ClusterFile;
use chainring_runtime::clock::{BootClock, Clock};
use redis::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// How long a restore counts as running after its last sign of life, in seconds.
const LEASE: u64 = 20;

/// For how many seconds an interrupted restore can be continued. A cluster that lacks only a few
/// keys may be put to use instead.
const INCOMPLETE: &str = "3600";

const RUNNING: &str = "another restore of this backup is running: let it end";
const HELD_UP: &str = "it was held up, and another restore may have run";

/// The keys of one backup in one cluster.
#[derive(Clone)]
pub struct Marker {
    cluster: ClusterFile,
    fence: Fence,
    incomplete: String,
    running: String,
    /// The value of `running` while this process has it.
    own: String,
    lease: Lease,
}

/// The time until which this process surely has `running`, in seconds since boot.
#[derive(Clone, Default)]
pub struct Lease(Arc<AtomicU64>);

impl Lease {
    /// Fails if another restore may have taken over. This stops a restore that has no fence.
    pub fn check(&self) -> Result<(), String> {
        let is_held = BootClock.now().as_secs() < self.0.load(Relaxed);
        is_held.then_some(()).ok_or(HELD_UP.into())
    }
}

/// A marker that a thread keeps alive.
pub struct Marked(Marker, SyncSender<()>, JoinHandle<()>);

impl Marker {
    pub fn of(cluster: &ClusterFile, manifest: &Manifest) -> Self {
        let incomplete = format!("chainring:restoring:{}:{}", manifest.cluster, manifest.began);
        let (running, own) = (format!("{incomplete}:running"), fastrand::u64(..).to_string());
        let cluster = cluster.clone();
        let lease = Lease::default();
        Marker { cluster, fence: Fence::default(), incomplete, running, own, lease }
    }

    /// Waits until a restore that was killed no longer counts as running. Returns whether one is
    /// incomplete.
    pub fn await_end(&self) -> Result<bool, String> {
        let began = Instant::now();
        while self.ask(&["EXISTS", &self.running])? == Some(Value::Int(1)) {
            if began.elapsed().as_secs() > LEASE {
                return Err(RUNNING.to_string());
            }
            thread::sleep(Duration::from_millis(200));
        }
        Ok(self.ask(&["EXISTS", &self.incomplete])? == Some(Value::Int(1)))
    }

    /// Marks the restore as incomplete and running, unless another one runs.
    pub fn set(mut self, fence: Fence) -> Result<Marked, String> {
        self.fence = fence;
        self.ask(&["SET", &self.running, &self.own, "NX", "EX", &LEASE.to_string()])?;
        if !self.renew()? {
            return Err(RUNNING.to_string());
        }
        let ((stop, stopped), marker) = (sync_channel(1), self.clone());
        let thread = thread::spawn(move || {
            let interval = Duration::from_secs(LEASE / 10);
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                _ = marker.renew(); // the end notices if the lease was lost
            }
        });
        Ok(Marked(self, stop, thread))
    }

    /// Returns whether this process still has the lease.
    fn renew(&self) -> Result<bool, String> {
        let (own, lease) = (&self.own, &LEASE.to_string());
        let connection = &mut self.fence.connect(&self.cluster)?;
        let began = BootClock.now().as_secs();
        let end = match ask(connection, &["SET", &self.running, own, "IFEQ", own, "EX", lease])? {
            Some(Value::Nil) => return Ok(false),
            Some(_) => began + LEASE,
            None => u64::MAX,
        };
        self.lease.0.store(end, Relaxed);
        ask(connection, &["SET", &self.incomplete, "incomplete", "EX", INCOMPLETE]).map(|_| true)
    }

    /// Deletes both keys after a complete restore. It goes on at another node if one fails, since
    /// a second run is refused if a `DEL` without an answer has taken effect.
    pub fn remove(&self) -> Result<(), String> {
        let fence = self.fence.for_harmless_commands();
        let check_lease = || if fence.has_entry() { Ok(()) } else { self.lease.check() };
        let delete = |key| {
            let connection = &mut fence.connect(&self.cluster)?;
            check_lease()?;
            ask(connection, &["DEL", key])
        };
        let mut first_failure = None;
        while let Err(why) = delete(&self.incomplete).and_then(|_| delete(&self.running)) {
            let failing = first_failure.get_or_insert_with(Instant::now).elapsed();
            if check_lease().is_err() || failing >= pages::PATIENCE {
                return Err(why);
            }
            thread::sleep(pages::PAUSE);
        }
        Ok(())
    }

    fn ask(&self, words: &[&str]) -> Result<Option<Value>, String> {
        ask(&mut self.fence.connect(&self.cluster)?, words)
    }
}

/// Returns `None` if the user may not use the key.
fn ask(connection: &mut Fenced, words: &[&str]) -> Result<Option<Value>, String> {
    let command = redis::cmd(words[0]).arg(&words[1..]).take();
    let replies = connection.exchange(|connection| pages::all(connection, [command]));
    match replies.and_then(|mut replies| replies.remove(0).extract_error()) {
        Ok(reply) => Ok(Some(reply)),
        Err(error) if error.code() == Some("NOPERM") => Ok(None),
        Err(error) => Err(explain(&error)),
    }
}

impl Marked {
    pub fn lease(&self) -> Lease {
        self.0.lease.clone()
    }

    /// Stops renewing the lease. If all was written under it, returns the marker, which is then to
    /// be [removed](Marker::remove).
    pub fn end(self, written: Result<(), String>) -> Result<Marker, String> {
        let Marked(marker, stop, thread) = self;
        drop(stop);
        _ = thread.join(); // its panic would show as a lost lease
        // A late renewal would bring the mark back.
        let written = written.and_then(|()| marker.fence.settle(&marker.cluster));
        let has_lease = marker.renew();
        if written.is_err() && has_lease == Ok(true) {
            _ = marker.ask(&["DEL", &marker.running]); // it also expires
        }
        written?;
        has_lease?.then_some(marker).ok_or(HELD_UP.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_stops_the_writes_once_it_may_have_expired() {
        let lasting = |left| Lease(AtomicU64::new(BootClock.now().as_secs() + left).into());
        assert_eq!(lasting(LEASE).check(), Ok(()));
        assert_eq!(lasting(0).check(), Err(HELD_UP.into()));
    }
}
