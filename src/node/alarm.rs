//! What wakes a node's thread when something is due.
//!
//! On Linux that is a timer of the system. With one of tokio's, an idle node wakes up for nothing
//! between two things that are due:
//!
//! - to set it after it has rung wakes the thread that waits for it, which is the one that sets it;
//! - where it is due beyond the next multiple of 64 ms, the thread wakes up there, too, to sort it
//!   in.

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

    /// How much earlier or later than it was asked to an alarm may ring, so that it is not set
    /// anew for the same thing.
    const SLACK: Duration = Duration::from_micros(100);

    /// For so long after it was set, an alarm is not moved to a later time. So it may ring early.
    /// Under load what is due next changes with each turn, and each move is a system call.
    const PUT_OFF: Duration = Duration::from_millis(4);

    /// An alarm, which rings once each time that it is set.
    pub struct Alarm {
        timer: AsyncFd<OwnedFd>,
        /// When it rings, or has rung. Invariant: it has not rung before.
        at: Instant,
        /// When it was set.
        since: Instant,
    }

    impl Alarm {
        /// One that is not set.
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

        /// Lets it ring after this pause. It may ring earlier: see [`PUT_OFF`].
        ///
        /// # Errors
        /// When the system does not take the time.
        pub fn set(&mut self, pause: Duration) -> io::Result<()> {
            let now = Instant::now();
            let at = now + pause;
            let differs = at.max(self.at) - at.min(self.at);
            let stays = differs <= SLACK || self.at < at && now < self.since + PUT_OFF;
            if self.at > now && stays {
                return Ok(());
            }
            // None at all would mean never.
            let pause = pause.max(Duration::from_nanos(1));
            let it_value = Timespec::try_from(pause).map_err(io::Error::other)?;
            let time = Itimerspec { it_interval: Timespec::default(), it_value };
            timerfd_settime(self.timer.get_ref(), TimerfdTimerFlags::empty(), &time)?;
            (self.at, self.since) = (at, now);
            Ok(())
        }

        /// Whether it has rung since it was last asked. Where it has not, the task is woken when it
        /// does.
        pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
            let rung = self.timer.poll_read_ready(cx);
            rung.map(|rung| {
                // It is not read: to set it anew makes it forget that it has rung.
                if let Ok(mut rung) = rung {
                    rung.clear_ready();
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

    /// An alarm, which rings each time that it is set.
    pub struct Alarm(Pin<Box<Sleep>>);

    impl Alarm {
        /// One that has rung.
        pub fn new() -> io::Result<Self> {
            Ok(Alarm(Box::pin(sleep(Duration::ZERO))))
        }

        /// Lets it ring after this pause, and at no other time.
        pub fn set(&mut self, pause: Duration) -> io::Result<()> {
            self.0.as_mut().reset(Instant::now() + pause);
            Ok(())
        }

        /// Whether it has rung. Where it has not, the task is woken when it does.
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

    /// Also where it is set for nearly the moment in which it has just rung, or sooner than before.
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
