//! Tells when new writes must wait for a checkpoint.
//!
//! Once both journal files are full, every commit waits, and with it every heartbeat. So the space
//! of the active file is handed out in step with the checkpoint of the other one.
//!
//! A pause lasts until a transaction of the checkpoint ends, and at most two seconds. The node logs
//! once if pauses go on for ten seconds. Meanwhile checkpoints must write 1 MiB a second. The time
//! by which they miss that adds up across checkpoints, and only faster transactions lower it.
//! Beyond ten seconds the node warns, holds nothing back and no longer says that it is busy. So its
//! journal fills, and it counts as failed.
//!
//! Both files can still fill up: with large saves beyond the bounds in `plan`, with a save of very
//! many rows, with a joining node's copy, or if LMDB's disk hangs.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The part of the free space that is handed out at once: for a large store, for a small one, whose
/// checkpoints are short, and after a pause of [`MAX_PAUSE`].
const LARGE_LEAD: f64 = 0.125;
const SMALL_LEAD: f64 = 0.75;
const LATER_LEAD: f64 = 1.0 / 64.0;
/// The part of the rest that is kept for writes which are under way.
const RESERVE: f64 = 0.08;

/// The longest that writes wait. If the checkpoint has made no progress in that time, they go on
/// until it does. So a disk that hangs still fills its journal, and is seen to have failed.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The bytes a second that a checkpoint must write while writes wait: a twelfth of 3,000 IOPS.
const MIN_RATE: f64 = (1 << 20) as f64;
/// The time that any transaction may take, however small it is.
const MIN_TIME: Duration = Duration::from_millis(500);
/// How far checkpoints may fall behind that rate in all. Beyond it they count as hung.
const MAX_DEFICIT: Duration = Duration::from_secs(10);
/// The time of pressure after which it is logged, and without it after which it has ended.
const LASTING: Duration = Duration::from_secs(10);
const OVER: Duration = Duration::from_secs(300);

/// A live view of whether a journal is ahead of its checkpoint.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Pressure(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    is_ahead: AtomicBool,
    /// `None` while the other file is empty.
    pace: Mutex<Option<Pace>>,
    /// Whether the journal has been ahead since the last transaction.
    was_ahead: AtomicBool,
    is_too_slow: AtomicBool,
    history: Mutex<History>,
}

/// What outlasts a checkpoint.
#[derive(Debug, Default)]
struct History {
    /// The time by which transactions have missed [`MIN_RATE`]. Only faster ones lower it.
    deficit: Duration,
    /// The time of the recent transactions for which writes waited, and the end of the last.
    waited: Duration,
    last: Option<Instant>,
}

#[derive(Debug, Default)]
struct Pace {
    /// The used fraction of the active file, and the finished fraction of the checkpoint.
    share: f64,
    progress: f64,
    /// The share that was allowed at some earlier progress.
    start: (f64, f64),
    /// When writes began to wait, and the progress at that time.
    paused: Option<(Instant, f64)>,
    is_stalled: bool,
}

impl Pressure {
    /// Returns whether new writes should wait.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.0.is_ahead.load(Relaxed) && self.is_on_at(Instant::now())
    }

    fn is_on_at(&self, now: Instant) -> bool {
        self.update(|pace| {
            let Some(pace) = pace.as_mut().filter(|pace| pace.is_ahead()) else { return };
            let (since, progress) = *pace.paused.get_or_insert((now, pace.progress));
            if now >= since + MAX_PAUSE {
                pace.is_stalled = progress == pace.progress;
                pace.restart(LATER_LEAD);
            }
        })
    }

    /// Notes that the other file is full, while this `share` of the active one is used.
    pub(super) fn begin(&self, share: f64, is_large: bool) {
        let lead = if is_large { LARGE_LEAD } else { SMALL_LEAD };
        self.update(|pace| pace.insert(Pace { share, ..Pace::default() }).restart(lead));
    }

    /// Notes the used `share` of the active file. Returns how far that is ahead of the checkpoint.
    pub(super) fn filled(&self, share: f64) -> f64 {
        let mut lead = 0.0;
        self.update(|pace| {
            let Some(pace) = pace else { return };
            (pace.share, lead) = (share, share - pace.progress);
        });
        lead
    }

    /// Notes that the checkpoint has done this `part` of what it had left.
    pub(super) fn advanced(&self, part: f64) {
        self.update(|pace| {
            let Some(pace) = pace else { return };
            pace.progress += (1.0 - pace.progress) * part;
            if std::mem::take(&mut pace.is_stalled) {
                pace.restart(LATER_LEAD);
            }
        });
    }

    /// Notes that a transaction of a checkpoint `took` so long for its `bytes`.
    pub(super) fn wrote(&self, bytes: u64, took: Duration) {
        let mut history = self.0.history.lock().unwrap_or_else(PoisonError::into_inner);
        let History { deficit, waited, last } = &mut *history;
        let allowed = Duration::from_secs_f64(bytes as f64 / MIN_RATE);
        *deficit = deficit.saturating_sub(allowed.saturating_sub(took));
        if self.0.was_ahead.swap(false, Relaxed) {
            // One stall, as of the whole machine, is not a rate.
            let late = took.saturating_sub(allowed.max(MIN_TIME)).min(MAX_PAUSE);
            *deficit = (*deficit + late).min(MAX_DEFICIT * 2);
            if last.replace(Instant::now()).is_some_and(|last| last.elapsed() > OVER) {
                *waited = Duration::ZERO;
            }
            if *waited < LASTING && *waited + took >= LASTING {
                tracing::info!("writes are waiting for checkpoints: this node's disk limits them");
            }
            *waited += took;
        }
        let is_too_slow = *deficit > MAX_DEFICIT;
        if !self.0.is_too_slow.swap(is_too_slow, Relaxed) && is_too_slow {
            tracing::warn!(
                "checkpoints write less than 1 MiB a second, so this node will count as failed \
                 when its journal is full. Check its disk"
            );
        }
    }

    /// Returns whether the active file has used what a small store may before a checkpoint ends.
    pub(super) fn is_nearly_full(&self) -> bool {
        let pace = self.0.pace.lock().unwrap_or_else(PoisonError::into_inner);
        pace.as_ref().is_some_and(|pace| pace.share > SMALL_LEAD)
    }

    /// Notes that the other file is empty again.
    pub(super) fn end(&self) {
        self.update(|pace| *pace = None);
    }

    /// Makes a change, and returns whether the journal is ahead after it.
    fn update(&self, change: impl FnOnce(&mut Option<Pace>)) -> bool {
        let mut pace = self.0.pace.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut pace);
        let is_ahead = pace.as_ref().is_some_and(Pace::is_ahead);
        self.0.was_ahead.fetch_or(is_ahead, Relaxed);
        let is_ahead = is_ahead && !self.0.is_too_slow.load(Relaxed);
        if let Some(pace) = pace.as_mut().filter(|_| !is_ahead) {
            pace.paused = None;
        }
        self.0.is_ahead.store(is_ahead, Relaxed);
        is_ahead
    }
}

impl Pace {
    fn is_ahead(&self) -> bool {
        let (share, progress) = self.start;
        let done = (self.progress - progress) / (1.0 - progress).max(f64::EPSILON);
        !self.is_stalled && self.share > share + (1.0 - share) * (1.0 - RESERVE) * done
    }

    /// Spreads the space that is left over the work that is left.
    fn restart(&mut self, lead: f64) {
        self.start = (self.share + (1.0 - self.share).max(0.0) * lead, self.progress);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_is_handed_out_in_step_with_the_checkpoint() {
        let pressure = Pressure::default();
        let is_on = |share| (pressure.filled(share), pressure.is_on()).1;
        for (used, is_large, progress, allowed) in [
            (0.0, true, 0.0, 0.12),
            (0.0, true, 0.5, 0.52),
            (0.0, true, 1.0, 0.925),
            (0.0, false, 0.0, 0.745),
            (0.8, true, 0.5, 0.9),
        ] {
            pressure.begin(used, is_large);
            pressure.advanced(progress);
            assert_eq!([allowed, allowed + 0.01].map(is_on), [false, true], "{allowed}");
            pressure.end();
            assert!(!is_on(1.0));
        }
    }

    #[test]
    fn a_pause_is_bounded_and_nothing_waits_for_a_checkpoint_that_hangs() {
        let (pressure, start) = (Pressure::default(), Instant::now());
        let is_on = |share, seconds| {
            pressure.filled(share);
            pressure.is_on_at(start + Duration::from_secs(seconds))
        };
        pressure.begin(0.0, true);
        assert!(is_on(0.5, 0));
        pressure.advanced(0.01);
        assert_eq!([is_on(0.5, 1), is_on(0.5, 2), is_on(0.6, 2)], [true, false, true]);
        assert_eq!([is_on(0.6, 3), is_on(0.6, 4), is_on(0.8, 4)], [true, false, false]);
        pressure.advanced(0.01);
        assert_eq!([is_on(0.8, 5), is_on(0.9, 5)], [false, true]);
    }

    #[test]
    fn nothing_waits_for_checkpoints_that_stay_too_slow_until_they_are_faster() {
        let pressure = Pressure::default();
        for (checkpoints, millis, is_on) in
            [(99, 450, true), (7, 1900, true), (1, 1900, false), (99, 500, false), (3, 40, true)]
        {
            for _ in 0..checkpoints {
                pressure.end();
                pressure.begin(0.0, true);
                pressure.filled(0.5);
                pressure.wrote(512 << 10, Duration::from_millis(millis));
                pressure.advanced(0.01);
            }
            assert_eq!(pressure.is_on(), is_on, "{checkpoints} of {millis} ms");
        }
    }
}
