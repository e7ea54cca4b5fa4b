//! Keeps datagrams of packed messages from overflowing a peer's socket buffer.
//!
//! Each probe carries the amount sent before it, and its echo shows that this much has left the
//! peer's buffer or was lost. Datagrams more than a window beyond that are queued here, in order.
//! Nothing is retransmitted.
//!
//! Flow control is off before the first echo, and after [`STALLED`] without one.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// How long datagrams wait for a peer that does not answer.
const STALLED: Duration = Duration::from_millis(500);
/// Capacity of the send queue in bytes.
const WAITING: usize = 8 << 20;

/// Flow control for one peer. Amounts are bytes of socket buffer, as estimated by [`cost`].
pub(super) struct Flow {
    window: u64,
    sent: u64,
    /// Value of `sent` at the last probe.
    marked: u64,
    /// Amount that echoes have confirmed; `None` while the peer does not answer.
    taken: Option<u64>,
    waiting: VecDeque<Vec<u8>>,
    waiting_bytes: usize,
    /// Time of the last echo, or at which the queue became non-empty, whichever is later.
    moved: Instant,
}

/// Flow control's decision on a datagram.
#[derive(Debug, Eq, PartialEq)]
pub(in crate::transport) enum Admitted {
    /// The caller should send it now.
    Now,
    /// A copy was queued.
    Later,
    /// It is dropped, because the queue is full.
    Never,
}

/// Estimates what Linux charges a socket buffer for a datagram of this length.
fn cost(length: usize) -> u64 {
    (length + length / 2 + 768) as u64
}

impl Flow {
    pub fn new(window: usize, now: Instant) -> Self {
        let (window, waiting) = (window as u64, VecDeque::new());
        Flow { window, sent: 0, marked: 0, taken: None, waiting, waiting_bytes: 0, moved: now }
    }

    pub fn admit(&mut self, datagram: &[u8], now: Instant) -> Admitted {
        if self.waiting.is_empty() {
            if self.is_open() {
                self.sent += cost(datagram.len());
                return Admitted::Now;
            }
            self.moved = now;
        }
        if self.waiting_bytes + datagram.len() > WAITING {
            return Admitted::Never;
        }
        self.waiting_bytes += datagram.len();
        self.waiting.push_back(datagram.to_vec());
        Admitted::Later
    }

    /// Dequeues the next datagram, if the window allows.
    pub fn release(&mut self, now: Instant) -> Option<Vec<u8>> {
        if self.is_waiting() && now >= self.moved + STALLED {
            self.stop_waiting();
        }
        let datagram = self.is_open().then(|| self.waiting.pop_front())??;
        self.waiting_bytes -= datagram.len();
        self.sent += cost(datagram.len());
        Some(datagram)
    }

    /// Turns flow control off until the next echo.
    pub fn stop_waiting(&mut self) {
        self.taken = None;
    }

    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns whether so much was sent since the last probe that it is time for another.
    pub fn wants_mark(&self) -> bool {
        self.sent - self.marked > self.window / 4
    }

    /// Records that a probe is sent, and returns the amount sent so far for it to carry.
    pub fn mark(&mut self) -> u64 {
        self.marked = self.sent;
        self.sent
    }

    /// Records that the peer has confirmed `mark`, and sets the new window.
    pub fn echoed(&mut self, mark: u64, window: usize, now: Instant) {
        self.taken = self.taken.max(Some(mark.min(self.sent)));
        (self.window, self.moved) = (window as u64, now);
    }

    fn is_open(&self) -> bool {
        self.taken.is_none_or(|taken| self.sent - taken <= self.window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_exceeds_the_window_waits_in_order_and_not_for_ever() {
        let (now, window) = (Instant::now(), 3 * cost(100) as usize - 1);
        let mut flow = Flow::new(window, now);
        assert!((0..10).all(|_| flow.admit(&[0; 100], now) == Admitted::Now), "it never answered");
        let mark = flow.mark();
        flow.echoed(mark, window, now);
        let sent = (0..10).filter(|n| flow.admit(&[*n; 100], now) == Admitted::Now).count();
        let released = |flow: &mut Flow, now| -> Vec<u8> {
            std::iter::from_fn(|| flow.release(now)).map(|datagram| datagram[0]).collect()
        };
        assert_eq!((sent, released(&mut flow, now)), (3, vec![]));
        let mark = flow.mark();
        flow.echoed(mark, window, now);
        assert_eq!(released(&mut flow, now), [3, 4, 5]);
        assert_eq!(flow.admit(&vec![0; WAITING], now), Admitted::Never);
        assert_eq!(released(&mut flow, now + STALLED), [6, 7, 8, 9]);
    }
}
