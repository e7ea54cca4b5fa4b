//! Congestion control: quinn's CUBIC (RFC 9438), with four adjustments.
//!
//! - Single packets can be exempt from the window and from pacing. They still count as in flight.
//! - The window grows if much of it was in use when a packet was *sent*, as in Linux. quinn asks
//!   whether data waits when the acknowledgement arrives, which is rarely so between requests.
//! - Slow start is limited, as in RFC 3742. quinn ends a connection that has over 1,024 gaps in a
//!   stream, which doubling a large window can cause.
//! - The window never falls below the number of packets that a peer acknowledges at once.
//!
//! Overdue acknowledgements, and at most 32 urgent packets in 50 ms, are sent even when the window
//! is full. So they need no second connection. Streams leave half of the socket's send buffer free
//! for them.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use quinn_proto::RttEstimator;
use quinn_proto::congestion::{Controller, ControllerFactory, Cubic, CubicConfig};

const INITIAL_WINDOW: u64 = 40_000;
const MIN_PACKETS: u64 = 5;

/// The most that the window grows in one round trip.
const MAX_GROWTH: u64 = 1 << 20;

/// The length from which an acknowledged packet shows that the path carries streams.
const LONG_PACKET: u64 = 1150;

/// What a connection's owner and its controller tell each other.
#[derive(Default)]
pub struct Signals {
    /// Whether the next packet is exempt.
    pub is_exempt: AtomicBool,
    /// The number of acknowledged packets, and of the long ones among them.
    pub acked: AtomicU64,
    pub long_acked: AtomicU64,
    /// The bytes that are neither acknowledged nor lost.
    pub in_flight: AtomicU64,
}

impl ControllerFactory for Signals {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let mut config = CubicConfig::default();
        config.initial_window(INITIAL_WINDOW);
        let cubic = Cubic::new(Arc::new(config), now, mtu);
        Box::new(Congestion { cubic, signals: self, mtu, used: now })
    }
}

#[derive(Clone)]
struct Congestion {
    cubic: Cubic,
    signals: Arc<Signals>,
    mtu: u16,
    /// When much of the window was last in use.
    used: Instant,
}

impl Controller for Congestion {
    fn on_sent(&mut self, now: Instant, bytes: u64, _: u64) {
        let in_flight = self.signals.in_flight.load(Relaxed) + bytes;
        self.signals.in_flight.store(in_flight, Relaxed);
        // Pacing spreads a window over a round trip. With room to spare, a burst takes less.
        if in_flight * 4 >= self.cubic.window() {
            self.used = now;
        }
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, _: bool, rtt: &RttEstimator) {
        let Signals { acked, long_acked, .. } = &*self.signals;
        acked.store(acked.load(Relaxed) + 1, Relaxed);
        long_acked.store(long_acked.load(Relaxed) + u64::from(bytes >= LONG_PACKET), Relaxed);
        let growth = bytes * MAX_GROWTH / self.cubic.window().max(MAX_GROWTH);
        self.cubic.on_ack(now, sent, growth, sent > self.used, rtt);
    }

    fn on_end_acks(&mut self, _: Instant, in_flight: u64, _: bool, _: Option<u64>) {
        self.signals.in_flight.store(in_flight, Relaxed);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, persistent: bool, lost: u64) {
        self.cubic.on_congestion_event(now, sent, persistent, lost);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.mtu = mtu;
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        match self.signals.is_exempt.load(Relaxed) {
            // quinn does not pace a window above 4 GiB.
            true => 1 << 33,
            false => self.cubic.window().max(MIN_PACKETS * u64::from(self.mtu)),
        }
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        INITIAL_WINDOW
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
