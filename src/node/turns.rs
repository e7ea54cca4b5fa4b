//! A node's event loop, which shares its thread with client connections.

use super::alarm::Alarm;
use chainring_runtime::driver::{DriverError, Loop, Next, Outbox};
use chainring_runtime::transport::Receiver;
use serde::de::DeserializeOwned;
use stateright::actor::Actor;
use std::future::poll_fn;
use std::io;
use std::net::UdpSocket;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Receives datagrams and runs the actors until they stop. It blocks the thread only when an
/// iteration waits for the disk, or briefly for the inbox's lock.
///
/// # Errors
/// When an actor, the socket or the timer fails.
pub(super) async fn turn<A, O>(
    mut actors: Loop<A, O>,
    mut receiver: Receiver<A::Msg>,
) -> Result<(), DriverError>
where
    A: Actor + 'static,
    A::Msg: DeserializeOwned,
    O: Outbox<A::Msg>,
{
    let socket = socket(&receiver).map_err(DriverError::Socket)?;
    let mut alarm = Alarm::new().map_err(DriverError::Socket)?;
    let (mut arrived, mut waits) = (true, ShortWaits::default());
    loop {
        let more = arrived && receiver.turn();
        let next = actors.turn()?;
        let pause = match next {
            Next::Ended => return Ok(()),
            Next::Now => None,
            Next::Wait(pause) if !more => {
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
        let began = Instant::now();
        let mut woken = poll_fn(|cx| {
            // Clearing readiness loses nothing: the receiver drains the socket, and later datagrams
            // wake the next wait.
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
        waits.note(began.elapsed(), arrived);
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
async fn spin(since: Instant) {
    while since.elapsed() < SPIN_TIME {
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
