//! Keeps datagrams of packed messages from overflowing a peer's socket buffer.
//!
//! Each probe carries the total amount of data sent before it. The peer's reply shows that all of
//! that data has left the peer's buffer or was lost. While more than a window of data is
//! unacknowledged in this way, new datagrams are queued here, in order. Nothing is retransmitted.
//!
//! Flow control is off until the first probe reply arrives, and turns off again after [`STALLED`]
//! without a reply.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// How long queued datagrams wait for a probe reply before flow control is turned off and they are
/// sent anyway.
const STALLED: Duration = Duration::from_millis(500);
/// Capacity of the send queue in bytes.
const WAITING: usize = 8 << 20;

/// Flow control for one peer. Amounts are bytes of socket buffer, as estimated by [`cost`].
pub(super) struct Flow {
    window: u64,
    sent: u64,
    /// Value of `sent` at the last probe.
    marked: u64,
    /// The highest value of `sent` that the peer has acknowledged in a probe reply; `None` while
    /// the peer does not answer probes.
    taken: Option<u64>,
    waiting: VecDeque<Vec<u8>>,
    waiting_bytes: usize,
    /// When the last probe reply arrived or the queue last became non-empty, whichever is later.
    moved: Instant,
}

/// Flow control's decision on a datagram.
#[derive(Debug, Eq, PartialEq)]
pub(in crate::transport) enum Admitted {
    /// The caller should send the datagram now.
    Now,
    /// A copy of the datagram was queued, and will be sent when the window opens.
    Later,
    /// The datagram is dropped, because the queue is full.
    Never,
}

/// Estimates how many bytes of a Linux socket buffer a datagram of this length occupies, including
/// kernel overhead.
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

    /// Turns flow control off until the next probe reply arrives.
    pub fn stop_waiting(&mut self) {
        self.taken = None;
    }

    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns whether another probe is due, because more than a quarter of a window was sent since
    /// the last probe.
    pub fn wants_mark(&self) -> bool {
        self.sent - self.marked > self.window / 4
    }

    /// Records that a probe is being sent. Returns the total amount sent so far, which the probe
    /// carries to the peer.
    pub fn mark(&mut self) -> u64 {
        self.marked = self.sent;
        self.sent
    }

    /// Handles a probe reply, which acknowledges everything sent up to the offset `mark`, and sets
    /// the new window size.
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
