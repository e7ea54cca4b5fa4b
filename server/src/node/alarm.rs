//! The timer that wakes a node's thread for its actors' next timeout.
//!
//! On Linux it is a `timerfd`. A tokio timer would wake an idle node needlessly in two ways:
//!
//! - resetting it after it has fired wakes the waiting thread, which is the one that resets it;
//! - a deadline beyond the next multiple of 64 ms also wakes the thread at that multiple, to move
//!   the entry within the timer wheel.

pub(super) use system::Alarm;

#[cfg(any(target_os = "linux", target_os = "android"))]
mod system {
    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use std::io;
    use std::os::fd::OwnedFd;
    use std::task::{Context, Poll};
    use std::time::{Duration, Instant};
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    /// A new deadline this close to the current one does not reset the timer.
    const SLACK: Duration = Duration::from_micros(100);

    /// Minimum time after a reset before the timer is moved to a later deadline, so the timer may
    /// fire early. Under load the deadline changes in every event-loop iteration, and each reset is
    /// a system call.
    const MIN_POSTPONE_INTERVAL: Duration = Duration::from_millis(4);

    /// A one-shot timer that can be set again.
    pub struct Alarm {
        timer: AsyncFd<OwnedFd>,
        /// The current or last deadline. Invariant: the timer does not fire before it.
        at: Instant,
        /// When the timer was last set.
        since: Instant,
    }

    impl Alarm {
        /// Creates a timer that is not set.
        ///
        /// # Errors
        /// When there are too many open files.
        pub fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
            let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
            #[expect(deprecated, reason = "it is sound for a descriptor that is owned")]
            let timer = AsyncFd::with_interest(timer, Interest::READABLE)?;
            Ok(Alarm { timer, at: Instant::now(), since: Instant::now() })
        }

        /// Sets the timer to fire after `pause`. It may fire earlier: see
        /// [`MIN_POSTPONE_INTERVAL`].
        ///
        /// # Errors
        /// When the system rejects the duration.
        pub fn set(&mut self, pause: Duration) -> io::Result<()> {
            let now = Instant::now();
            let at = now + pause;
            let differs = at.max(self.at) - at.min(self.at);
            let stays =
                differs <= SLACK || self.at < at && now < self.since + MIN_POSTPONE_INTERVAL;
            if self.at > now && stays {
                return Ok(());
            }
            // A duration of zero would disarm the timer.
            let pause = pause.max(Duration::from_nanos(1));
            let it_value = Timespec::try_from(pause).map_err(io::Error::other)?;
            let time = Itimerspec { it_interval: Timespec::default(), it_value };
            timerfd_settime(self.timer.get_ref(), TimerfdTimerFlags::empty(), &time)?;
            (self.at, self.since) = (at, now);
            Ok(())
        }

        /// Polls whether the timer has fired since the last poll.
        pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
            let fired = self.timer.poll_read_ready(cx);
            fired.map(|fired| {
                // The descriptor need not be read: setting the timer clears its expirations.
                if let Ok(mut fired) = fired {
                    fired.clear_ready();
                }
            })
        }
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
mod system {
    use std::future::Future;
    use std::io;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use std::time::Duration;
    use tokio::time::{Instant, Sleep, sleep};

    /// A one-shot timer that can be set again.
    pub struct Alarm(Pin<Box<Sleep>>);

    impl Alarm {
        /// Creates a timer that has already fired.
        pub fn new() -> io::Result<Self> {
            Ok(Alarm(Box::pin(sleep(Duration::ZERO))))
        }

        /// Sets the timer to fire after `pause`, replacing its deadline.
        pub fn set(&mut self, pause: Duration) -> io::Result<()> {
            self.0.as_mut().reset(Instant::now() + pause);
            Ok(())
        }

        /// Polls whether the timer has fired.
        pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
            self.0.as_mut().poll(cx)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::time::{Duration, Instant};
    use tokio::time::timeout;

    /// Covers a deadline just after the previous deadline, and a deadline that is moved earlier.
    #[tokio::test]
    async fn an_alarm_rings_each_time_that_it_is_set() {
        let mut alarm = Alarm::new().unwrap();
        alarm.set(Duration::from_secs(3600)).unwrap();
        for micros in [3000, 0, 1, 90, 0, 50, 50, 1500] {
            let (began, pause) = (Instant::now(), Duration::from_micros(micros));
            alarm.set(pause).unwrap();
            let rings = timeout(Duration::from_secs(20), poll_fn(|cx| alarm.poll(cx)));
            assert!(rings.await.is_ok(), "it never rings after {pause:?}");
            assert!(began.elapsed() >= pause, "it rings before {pause:?} are over");
        }
    }
}
