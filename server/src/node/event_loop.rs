//! A node's event loop, which shares its thread with client connections.

use super::activity::Activity;
use super::alarm::Alarm;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::driver::{Detached, DriverError, Loop, Next, Outbox, Turn};
use chainring_runtime::internal::detach_timers;
use chainring_runtime::transport::Receiver;
use serde::de::DeserializeOwned;
use stateright::actor::Actor;
use std::future::poll_fn;
use std::io;
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::Ordering::Release;
use std::task::{Poll, Waker};
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// A node's actors, with the socket and the timer that wake them.
pub(super) struct EventLoop<A: Actor + 'static, O> {
    pub actors: Loop<A, O>,
    receiver: Receiver<A::Msg>,
    socket: AsyncFd<UdpSocket>,
    alarm: Alarm,
    activity: Arc<Activity>,
    /// Whether the socket may still hold datagrams.
    more: bool,
    waits: ShortWaits,
}

impl<A: Actor<Msg: DeserializeOwned> + 'static, O: Outbox<A::Msg>> EventLoop<A, O> {
    /// Registers the socket and a timer with the current runtime.
    ///
    /// # Errors
    /// When there are too many open files.
    pub fn new(
        mut actors: Loop<A, O>,
        timer_may_take_long: fn(&A::State, &A::Timer) -> bool,
        receiver: Receiver<A::Msg>,
        activity: &Arc<Activity>,
    ) -> Result<Self, DriverError> {
        detach_timers(&mut actors, timer_may_take_long);
        let activity = Arc::clone(activity);
        let socket = socket(&receiver).map_err(DriverError::Socket)?;
        let (alarm, waits) = (Alarm::new().map_err(DriverError::Socket)?, ShortWaits::default());
        Ok(EventLoop { actors, receiver, socket, alarm, activity, more: false, waits })
    }

    /// Receives datagrams and runs the actors, up to a step that may take long. Returns `None` once
    /// they have stopped. With `is_resumed`, first completes the turn of the last such step.
    ///
    /// The future may be dropped at any time. It blocks the thread only when a turn waits for the
    /// disk, or briefly for the inbox's lock.
    ///
    /// # Errors
    /// When an actor, the socket or the timer fails.
    pub async fn run(&mut self, mut is_resumed: bool) -> Result<Option<Detached<A>>, DriverError> {
        let EventLoop { actors, receiver, socket, alarm, activity, more, waits } = self;
        let (mut arrived, follows_step) = (true, is_resumed);
        loop {
            let next = if std::mem::take(&mut is_resumed) {
                let next = actors.end_turn()?;
                // The step's writes are now on their way to the disks.
                chainring_commands::collect_garbage();
                next
            } else {
                *more = arrived && receiver.turn();
                let now = BootClock.now();
                activity.begin_turn(now);
                activity.backlog.track(actors.is_behind(), now);
                let turn = actors.begin_turn()?;
                if follows_step {
                    activity.lease_is_unknown.store(false, Release);
                }
                match turn {
                    Turn::Paused(step) => return Ok(Some(step)),
                    Turn::Done(next) => next,
                }
            };
            let pause = match next {
                Next::Ended => return Ok(None),
                Next::Now => None,
                Next::Wait(pause) if !*more => {
                    let timeout = receiver.patience();
                    Some(pause.map_or(timeout, |pause| pause.min(timeout)))
                }
                Next::Wait(_) => None,
            };
            let Some(pause) = pause.filter(|pause| !pause.is_zero()) else {
                // Let connections run before the next iteration.
                tokio::task::yield_now().await;
                arrived = true;
                continue;
            };
            alarm.set(pause).map_err(DriverError::Socket)?;
            let began = BootClock.now();
            activity.turn.set(Some(began + pause));
            activity.backlog.track(actors.is_behind(), began);
            let mut woken = poll_fn(|cx| {
                // Clearing readiness loses nothing: the receiver drains the socket, and later
                // datagrams wake the next wait.
                let readable = socket.poll_read_ready(cx);
                let arrived = readable.is_ready();
                if let Poll::Ready(Ok(mut readable)) = readable {
                    readable.clear_ready();
                }
                let due = alarm.poll(cx).is_ready();
                // If an iteration starts now, messages delivered during it need not wake the task
                // again.
                let waker = if arrived || due { Waker::noop() } else { cx.waker() };
                let called = actors.poll_ready(waker).is_ready();
                if arrived || due || called { Poll::Ready(arrived || due) } else { Poll::Pending }
            });
            arrived = tokio::select! {
                biased;
                arrived = &mut woken => arrived,
                () = spin(began), if waits.should_spin() => woken.await,
            };
            waits.note(BootClock.now().saturating_sub(began), arrived);
        }
    }
}

/// How long the thread spins for a fast client's next command: about the cost of sleeping and
/// waking in a virtual machine.
const SPIN_TIME: Duration = Duration::from_micros(100);

/// Number of consecutive waits shorter than [`SPIN_TIME`] after which the thread spins.
const SHORT_WAITS: u8 = 8;

/// Counts consecutive short waits of the event loop that were ended by a local message, such as a
/// client's read.
///
/// A client that reads again as soon as it is answered spends half of its time waiting for the node
/// to wake up. So the node spins briefly before it sleeps. Spinning does not help when other nodes
/// take part in each operation: they may need the processor.
#[derive(Default)]
struct ShortWaits(u8);

impl ShortWaits {
    /// Records a wait of the event loop. `arrived` is true if a datagram or the timer ended the
    /// wait.
    fn note(&mut self, waited: Duration, arrived: bool) {
        self.0 = if waited < SPIN_TIME && !arrived { SHORT_WAITS.min(self.0 + 1) } else { 0 };
    }

    fn should_spin(&self) -> bool {
        self.0 == SHORT_WAITS
    }
}

/// Busy-waits until `SPIN_TIME` after `since`, yielding the CPU to any other runnable thread.
async fn spin(since: Duration) {
    while BootClock.now() < since + SPIN_TIME {
        tokio::task::yield_now().await; // lets tokio poll all sockets
        std::thread::yield_now();
    }
}

/// Registers the receiver's socket for readability only, so that sending wakes no task.
fn socket<Msg>(receiver: &Receiver<Msg>) -> io::Result<AsyncFd<UdpSocket>> {
    let socket = receiver.socket()?;
    // This makes sending nonblocking too, since it uses the same socket.
    socket.set_nonblocking(true)?;
    #[expect(deprecated, reason = "it is sound for a socket, which keeps its descriptor open")]
    AsyncFd::with_interest(socket, Interest::READABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_stays_awake_only_while_its_inbox_alone_ends_its_waits_soon() {
        let mut waits = ShortWaits::default();
        for (waited, arrived) in [(SPIN_TIME, false), (Duration::ZERO, true)] {
            for _ in 0..SHORT_WAITS {
                assert!(!waits.should_spin());
                waits.note(SPIN_TIME / 2, false);
            }
            (0..1000).for_each(|_| waits.note(SPIN_TIME / 2, false));
            assert!(waits.should_spin());
            waits.note(waited, arrived);
            assert!(!waits.should_spin());
        }
    }
}
