//! Path MTU discovery ([`size`]) and flow control ([`flow`]) for one peer.
//!
//! Both use *probes*, which the peer answers at once with an *echo*. A short probe marks a position
//! in the sent data; a padded one also tests a size. Probes are sent at first contact, and then
//! only for large or many datagrams, so an idle path costs nothing.
//!
//! Chainring 0.1.0 ignores probes. A live peer that answers none gets the full MTU, without flow
//! control.

mod flow;
mod size;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use stateright::actor::Id;

pub(super) use self::flow::Admitted;
pub(super) use self::size::BASE;

use self::flow::Flow;
use self::size::Search;
use super::peer_errors::normalize;
use super::probe::Probe;

/// The socket operations that a path needs.
pub(super) trait Sender {
    /// Returns the longest datagram that may be sent.
    fn mtu(&self) -> usize;
    /// Returns the size of the socket's receive buffer.
    fn buffer(&self) -> usize;
    /// Encrypts a datagram in place, and sends it.
    fn send(&self, datagram: &mut [u8], to: SocketAddr);
    /// Sends a probe or an echo.
    fn probe(&self, probe: &Probe, to: SocketAddr);
    /// Sets the datagram size and window for fragmented messages to a peer.
    fn set_limits(&self, to: SocketAddr, size: usize, window: usize);
}

/// Delay before MTU discovery starts on a new path, since a few messages are not worth it.
const DISCOVERY_DELAY: Duration = Duration::from_millis(250);
/// How long the path MTU keeps being probed after the last large datagram.
const IN_USE: Duration = Duration::from_secs(10);
/// How long to wait for a padded probe's echo, beyond a round trip, once the next probe is
/// answered.
const OVERTAKEN: Duration = Duration::from_millis(10);
/// How long an echo is waited for, beyond two round trips.
const ECHO_TIMEOUT: Duration = Duration::from_millis(200);
/// Probe interval while flow control holds datagrams.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// Echoes that take longer than this are ignored.
const STALE: Duration = Duration::from_secs(5);
/// Unanswered probes after which a live peer is assumed not to support them.
const IGNORED: u8 = 5;
/// The round trip that windows are sized for. They scale up with a longer one, where most data is
/// in transit and not in the peer's buffer.
const BASE_ROUND_TRIP: Duration = Duration::from_millis(2);

/// A node's paths, by normalized peer address.
#[derive(Default)]
pub(super) struct Paths(Mutex<HashMap<SocketAddr, Arc<Path>>>);

pub(super) struct Path {
    pub to: SocketAddr,
    /// The longest datagram to send.
    size: AtomicUsize,
    /// Bytes of the peer's socket buffer that this node may fill.
    share: AtomicUsize,
    state: Mutex<State>,
}

struct State {
    /// Source and destination of a recent message, which probes reuse.
    ids: (Id, Id),
    search: Search,
    flow: Flow,
    /// Start time and random offset. A probe's number is the offset plus the elapsed microseconds.
    origin: (Instant, u64),
    /// When the last probe left.
    asked: Instant,
    trial: Option<Trial>,
    /// When traffic last needed datagrams larger than [`BASE`].
    wanted: Option<Instant>,
    /// Whether the last MTU probe was answered.
    answers: bool,
    /// Whether anything arrived from the peer since the last MTU probe.
    is_heard: bool,
    /// Consecutive unanswered MTU probes while the peer sent other traffic.
    ignored: u8,
    /// The shortest round trip so far.
    round_trip: Option<Duration>,
}

/// An MTU test: a padded probe followed by a short one. An unresponsive peer gets only the short
/// one.
struct Trial {
    size: Option<usize>,
    at: Instant,
    /// Whether a short probe sent after the padded one was answered.
    is_overtaken: bool,
}

impl Paths {
    /// Returns or creates the path to a peer. `ids` are the source and destination for its probes.
    pub fn to(&self, to: SocketAddr, ids: (Id, Id), shared: &impl Sender) -> Arc<Path> {
        let new = || Arc::new(Path::new(to, ids, shared));
        Arc::clone(self.lock().entry(normalize(to)).or_insert_with(new))
    }

    /// Returns the path to a peer, if something was sent there.
    pub fn get(&self, to: SocketAddr) -> Option<Arc<Path>> {
        self.lock().get(&normalize(to)).cloned()
    }

    pub fn all(&self) -> Vec<Arc<Path>> {
        self.lock().values().cloned().collect()
    }

    /// Drops the paths to addresses that `is_known` rejects.
    pub fn retain(&self, is_known: impl Fn(SocketAddr) -> bool) {
        self.lock().retain(|to, _| is_known(*to));
    }

    /// Ignores lock poisoning, since no update can panic halfway.
    fn lock(&self) -> MutexGuard<'_, HashMap<SocketAddr, Arc<Path>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Path {
    /// Creates a path, assuming until the first echo that the peer's buffer is as large as ours.
    fn new(to: SocketAddr, ids: (Id, Id), shared: &impl Sender) -> Self {
        let (now, share) = (Instant::now(), shared.buffer() / 2);
        let state = State {
            ids,
            search: Search::new(shared.mtu()),
            flow: Flow::new(share / 2, now),
            origin: (now, fastrand::u64(..)),
            asked: now,
            trial: None,
            wanted: None,
            answers: false,
            is_heard: false,
            ignored: 0,
            round_trip: None,
        };
        let size = state.search.size(now).into();
        Path { to, size, share: share.into(), state: Mutex::new(state) }
    }

    /// Returns the longest datagram to send.
    pub fn size(&self) -> usize {
        self.size.load(Relaxed)
    }

    /// Returns how many bytes of fragments may be in flight. They use up to twice that in the
    /// peer's buffer, which leaves half of our share for other messages.
    pub fn window(&self) -> usize {
        self.share.load(Relaxed) / 4
    }

    /// Applies flow control to a datagram. `ids` belong to its last message, and `is_full` says
    /// that the next message did not fit.
    pub fn admit(&self, datagram: &[u8], ids: (Id, Id), is_full: bool) -> Admitted {
        let (mut state, now) = (self.lock(), Instant::now());
        state.ids = ids;
        if is_full || datagram.len() > BASE {
            state.wanted = Some(now);
        }
        state.flow.admit(datagram, now)
    }

    /// Records that a message is being fragmented, which keeps MTU discovery active.
    pub fn note_fragmented(&self, ids: (Id, Id), now: Instant) {
        let mut state = self.lock();
        (state.ids, state.wanted) = (ids, Some(now));
    }

    /// Sends the queued datagrams that flow control allows, and any due probes.
    pub fn pump(&self, shared: &impl Sender) {
        self.lock().pump(self.to, shared, Instant::now());
    }

    /// Sends all queued datagrams at shutdown, since no more echoes will be received.
    pub fn close(&self, shared: &impl Sender) {
        self.lock().flow.stop_waiting();
        self.pump(shared);
    }

    /// Updates the round trip, window and MTU from a probe's echo.
    pub fn echoed(&self, echo: &Probe, shared: &impl Sender) {
        let (mut state, now) = (self.lock(), Instant::now());
        let round_trip = Duration::from_micros(state.number(now).wrapping_sub(echo.number));
        if round_trip > STALE {
            return;
        }
        let shortest = state.round_trip.map_or(round_trip, |before| before.min(round_trip));
        (state.round_trip, state.answers, state.ignored) = (Some(shortest), true, 0);
        let share =
            (f64::from(echo.share) * shortest.div_duration_f64(BASE_ROUND_TRIP).max(1.0)) as usize;
        state.flow.echoed(echo.mark, share / 2, now);
        let length = echo.length as usize;
        state.search.passed(length, now);
        let origin = state.origin;
        if let Some(trial) = &mut state.trial
            && echo.number.wrapping_sub(origin.1) >= micros(origin.0, trial.at)
        {
            trial.is_overtaken = true;
            if trial.size.is_none_or(|size| size == length) {
                state.trial = None;
            }
        }
        state.pump(self.to, shared, now);
        self.publish(state, share, shared, now);
    }

    /// Sends due datagrams and probes. Returns whether another tick is needed soon.
    pub fn tick(&self, is_heard: bool, shared: &impl Sender, now: Instant) -> bool {
        let mut state = self.lock();
        state.is_heard |= is_heard;
        state.pump(self.to, shared, now);
        let is_probing = state.try_sizes(self.to, shared, now);
        let is_busy = is_probing || state.flow.is_waiting();
        self.publish(state, self.share.load(Relaxed), shared, now);
        is_busy
    }

    /// Publishes the current datagram size and window to senders, and logs MTU changes.
    fn publish(
        &self,
        mut state: MutexGuard<'_, State>,
        share: usize,
        by: &impl Sender,
        now: Instant,
    ) {
        let (peer, mtu) = (self.to, by.mtu());
        match state.search.take_change(now) {
            Some(passes) if passes < mtu => tracing::warn!(
                %peer, passes, mtu,
                "the path MTU to this peer is smaller than `mtu`: sending shorter datagrams"
            ),
            Some(_) => tracing::info!(%peer, mtu, "datagrams of `mtu` bytes reach this peer again"),
            None => {}
        }
        let is_old = state.ignored >= IGNORED;
        let size = if is_old { state.search.unprobed() } else { state.search.size(now) };
        let before = (self.size.swap(size, Relaxed), self.share.swap(share, Relaxed));
        drop(state);
        if before != (size, share) {
            by.set_limits(self.to, self.size(), self.window());
        }
    }

    /// Ignores lock poisoning, since no update can panic halfway.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn pump(&mut self, to: SocketAddr, shared: &impl Sender, now: Instant) {
        loop {
            if self.flow.wants_mark()
                || self.flow.is_waiting() && now >= self.asked + PROBE_INTERVAL
            {
                self.probe(Probe::SHORT, to, shared, now);
            }
            let Some(mut datagram) = self.flow.release(now) else { return };
            shared.send(&mut datagram, to);
        }
    }

    /// Finishes a timed-out MTU test, and starts the next if due. Returns whether discovery is
    /// active.
    fn try_sizes(&mut self, to: SocketAddr, shared: &impl Sender, now: Instant) -> bool {
        if let Some(Trial { size, at, is_overtaken }) = self.trial {
            let round_trip = self.round_trip.unwrap_or_default();
            if now
                < at + if is_overtaken {
                    round_trip + OVERTAKEN
                } else {
                    2 * round_trip + ECHO_TIMEOUT
                }
            {
                return true;
            }
            (self.trial, self.answers) = (None, is_overtaken);
            match size.filter(|_| is_overtaken) {
                Some(size) => self.search.was_lost(size),
                None => self.ignored = self.ignored.saturating_add(self.is_heard.into()),
            }
        }
        let is_wanted = self.wanted.is_some_and(|at| now < at + IN_USE);
        let is_there = self.answers || self.is_heard && self.ignored < IGNORED;
        if !(is_wanted || is_there && self.search.is_open()) {
            return false;
        }
        if now >= self.origin.0 + DISCOVERY_DELAY
            && let Some(size) = self.search.candidate(now)
        {
            let size = Some(size).filter(|_| self.answers);
            for length in size.into_iter().chain([Probe::SHORT]) {
                self.probe(length, to, shared, now);
            }
            (self.trial, self.is_heard) =
                (Some(Trial { size, at: now, is_overtaken: false }), false);
        }
        true
    }

    fn probe(&mut self, length: usize, to: SocketAddr, shared: &impl Sender, now: Instant) {
        let ((src, dst), number, mark) = (self.ids, self.number(now), self.flow.mark());
        let length = length as u32;
        shared.probe(&Probe { src, dst, is_echo: false, number, length, mark, share: 0 }, to);
        self.asked = now;
    }

    fn number(&self, now: Instant) -> u64 {
        self.origin.1.wrapping_add(micros(self.origin.0, now))
    }
}

fn micros(from: Instant, to: Instant) -> u64 {
    to.saturating_duration_since(from).as_micros() as u64
}
