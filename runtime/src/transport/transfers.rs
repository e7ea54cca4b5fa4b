//! The state of [large](super::large) messages on their way, and the bounds on their memory.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use stateright::actor::Id;

use super::wire::Fingerprint;
use crate::codec::MAX_LARGE_BYTES;

/// Maximum bytes of large messages that a node encodes for sending, and the same for receiving.
pub(super) const BUFFERED_BYTES: usize = MAX_LARGE_BYTES + (512 << 20);

/// A transfer is abandoned after this multiple of the transport's `patience` without progress.
pub(super) const PATIENCE_FACTOR: u32 = 4;

/// The window for large messages is at most this multiple of the usual one.
pub(super) const WINDOW_FACTOR: usize = 4;

/// How long a transfer counts as making progress after a fragment has arrived.
const PROGRESS: Duration = Duration::from_millis(500);

/// Maximum length of a short message, in bytes.
pub(super) const SHORT: usize = 64 << 10;

/// Age from which the transfer of a longer message is slow.
pub(super) const SLOW: Duration = Duration::from_millis(500);

/// Returns whether a transfer takes so long that its progress is worth reporting.
pub(super) fn is_slow(length: usize, began: Instant, now: Instant) -> bool {
    length > SHORT && now.saturating_duration_since(began) >= SLOW
}

/// The most that one message counts towards an inbox's size. A node's inbox of 2 GiB then
/// takes three large messages, and still has space for small ones.
pub(super) const INBOX_WEIGHT: usize = 640 << 20;

/// Passes what a peer has sent to the thread for large messages.
pub(super) type OnLarge = Box<dyn Fn(SocketAddr, Event) + Send + Sync>;

/// Something that a peer has sent about a large message.
pub(super) enum Event {
    /// The message has arrived whole.
    Arrived(Fingerprint, Vec<u8>, Reservation),
    /// The sender's protocol has sent the message again.
    Repeat(Fingerprint),
    /// The receiver has no copy to deliver again.
    Missing(Fingerprint),
}

/// How a protocol uses a message, which decides how it travels and how its retries are handled.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Purpose {
    /// A request whose answer may be large, and which is retried unchanged.
    Request,
    /// A request for the next page of a state transfer, which is retried until a page arrives.
    PageRequest,
    /// A page of a state transfer. It is built anew for each request, so it is not kept.
    Page,
    /// Any other message. If it is large, its clones must share their memory.
    Other,
    /// A short message without users' data, such as a heartbeat, which must not wait behind others.
    Urgent,
    /// An entry of a log, which the receiver needs in order. Otherwise it is like `Other`.
    Log,
}

/// The state of large messages that a transport's threads share.
pub(super) struct Transfers {
    /// Whether large messages are accepted.
    pub is_enabled: AtomicBool,
    pub arrivals: Arc<Arrivals>,
    /// Whether the thread is encoding or decoding.
    pub is_working: AtomicBool,
    pub progressed: Mutex<Option<Instant>>,
    /// How long an unused copy of a message is kept at least.
    pub retention: Duration,
    /// Bytes that may wait for one peer, besides one message of any size.
    pub allowance: usize,
}

impl Transfers {
    pub fn new(retention: Duration, allowance: usize) -> Self {
        let (is_enabled, arrivals, is_working, progressed) = Default::default();
        Transfers { is_enabled, arrivals, is_working, progressed, retention, allowance }
    }

    pub fn note_progress(&self, now: Instant) {
        *lock(&self.progressed) = Some(now);
    }

    pub fn is_progressing(&self) -> bool {
        self.is_working.load(Relaxed)
            || lock(&self.progressed).is_some_and(|at| at.elapsed() < PROGRESS)
    }
}

/// The large messages that are being reassembled or decoded.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    /// The messages' total length. It changes only under the lock.
    bytes: AtomicUsize,
    messages: Mutex<Vec<Arrival>>,
}

#[derive(Debug)]
struct Arrival {
    ids: (Id, Id),
    /// Checksums of the requests that the recipient has sent to the sender meanwhile.
    requests: HashSet<u32>,
}

/// The memory for one arriving message, which is given back when this is dropped.
#[derive(Debug)]
pub(super) struct Reservation {
    arrivals: Arc<Arrivals>,
    ids: (Id, Id),
    bytes: usize,
    pub since: Instant,
}

impl Arrivals {
    /// Maximum number of requests that are remembered for one message.
    const REQUESTS: usize = 1 << 16;

    /// Reserves memory for a whole message, so that half-received messages cannot block each other.
    pub fn reserve(self: &Arc<Self>, ids: (Id, Id), bytes: usize) -> Option<Reservation> {
        let mut messages = lock(&self.messages);
        if self.bytes.load(Relaxed) + bytes > BUFFERED_BYTES {
            return None;
        }
        self.bytes.fetch_add(bytes, Relaxed);
        messages.push(Arrival { ids, requests: HashSet::new() });
        Some(Reservation { arrivals: Arc::clone(self), ids, bytes, since: Instant::now() })
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.load(Relaxed) == 0
    }

    /// Returns whether an outgoing message is a retry whose answer may be arriving.
    pub fn makes_needless(&self, (src, dst): (Id, Id), purpose: Purpose, encoded: &[u8]) -> bool {
        let mut messages = lock(&self.messages);
        let Some(Arrival { requests, .. }) = messages.iter_mut().find(|it| it.ids == (dst, src))
        else {
            return false;
        };
        if requests.len() == Self::REQUESTS {
            requests.clear();
        }
        match purpose {
            Purpose::Request => !requests.insert(crc32fast::hash(encoded)),
            Purpose::PageRequest => true,
            Purpose::Page | Purpose::Other | Purpose::Urgent | Purpose::Log => false,
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut messages = lock(&self.arrivals.messages);
        self.arrivals.bytes.fetch_sub(self.bytes, Relaxed);
        if let Some(at) = messages.iter().position(|it| it.ids == self.ids) {
            messages.remove(at);
        }
    }
}

/// Locks a mutex, ignoring poisoning, since no update can panic halfway.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
