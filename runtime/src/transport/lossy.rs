//! Network fault injection.
//!
//! Loopback hardly ever loses or reorders datagrams, so it would not test a protocol's tolerance of
//! those faults. A transport with [`Faults`] randomly drops, duplicates and delays the datagrams
//! that it *sends*. Other transports are unaffected.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet};
use std::net::{SocketAddr, UdpSocket};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How often, and how, a lossy link misbehaves. Probabilities are between 0 and 1.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// Probability that a datagram is dropped.
    pub drop: f64,
    /// Probability that a datagram is duplicated.
    pub duplicate: f64,
    /// Probability that a datagram is delayed, so that later datagrams may overtake it.
    pub delay: f64,
    /// Range of the added delay.
    pub delay_for: Range<Duration>,
    /// Random seed.
    pub seed: u64,
}

/// A handle to a transport's fault injector. It can change the fault rates or cut off peers while
/// the transport runs. Clones control the same injector.
#[derive(Clone)]
pub struct LossyLink(Arc<Mutex<State>>);

struct State {
    faults: Faults,
    rng: fastrand::Rng,
    cut: HashSet<SocketAddr>,
    longest: usize,
    held: BinaryHeap<Reverse<Held>>,
    held_so_far: u64,
}

/// A delayed datagram. Ordered by release time, and then by the order of sending.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
struct Held {
    due: Instant,
    age: u64,
    to: SocketAddr,
    datagram: Vec<u8>,
}

impl LossyLink {
    /// Creates a link with these faults.
    pub fn new(faults: Faults) -> Self {
        Self(Arc::new(Mutex::new(State {
            rng: fastrand::Rng::with_seed(faults.seed),
            faults,
            cut: HashSet::new(),
            longest: usize::MAX,
            held: BinaryHeap::new(),
            held_so_far: 0,
        })))
    }

    /// Replaces the fault settings. `faults.seed` is ignored: the random number generator is not
    /// reseeded.
    pub fn set(&self, faults: Faults) {
        self.lock().faults = faults;
    }

    /// Drops all datagrams sent to this address from now on.
    pub fn cut(&self, to: SocketAddr) {
        self.lock().cut.insert(to);
    }

    /// Undoes [`LossyLink::cut`].
    pub fn mend(&self, to: SocketAddr) {
        self.lock().cut.remove(&to);
    }

    /// Drops all datagrams longer than `longest` from now on, to simulate a path with a small MTU,
    /// such as a tunnel.
    pub fn narrow(&self, longest: usize) {
        self.lock().longest = longest;
    }

    /// Sends a datagram, randomly dropping, duplicating or delaying it according to the fault
    /// settings.
    ///
    /// # Errors
    /// If sending on the socket fails.
    pub fn send(&self, socket: &UdpSocket, datagram: &[u8], to: SocketAddr) -> std::io::Result<()> {
        let mut state = self.lock();
        let state = &mut *state;
        let is_lost = state.cut.contains(&to) || datagram.len() > state.longest;
        if is_lost || state.rng.f64() < state.faults.drop {
            return Ok(());
        }
        let copies = 1 + u32::from(state.rng.f64() < state.faults.duplicate);
        for _ in 0..copies {
            if state.rng.f64() < state.faults.delay {
                let range = &state.faults.delay_for;
                let spread = range.end.saturating_sub(range.start);
                let delay = range.start + spread.mul_f64(state.rng.f64());
                state.held.push(Reverse(Held {
                    due: Instant::now() + delay,
                    age: state.held_so_far,
                    to,
                    datagram: datagram.to_vec(),
                }));
                state.held_so_far += 1;
            } else {
                socket.send_to(datagram, to)?;
            }
        }
        Ok(())
    }

    /// Sends the delayed datagrams that are due.
    pub fn release(&self, socket: &UdpSocket, now: Instant) {
        let mut state = self.lock();
        while let Some(Reverse(held)) = state.held.peek()
            && held.due <= now
        {
            if let Some(Reverse(held)) = state.held.pop()
                && !state.cut.contains(&held.to)
            {
                // A send error is treated as packet loss.
                let _ = socket.send_to(&held.datagram, held.to);
            }
        }
    }

    /// Returns when [`LossyLink::release`] next has a datagram to send.
    #[doc(hidden)]
    pub fn next_release(&self) -> Option<Instant> {
        self.lock().held.peek().map(|Reverse(held)| held.due)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
