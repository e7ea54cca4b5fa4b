//! Path MTU discovery ([`size`]) and flow control ([`flow`]) for one peer.
//!
//! Both use *probes*, which the peer answers at once with an *echo*. A short probe marks a position
//! in the sent data; a padded probe also tests whether a datagram of that size gets through. Probes
//! are sent at first contact, and then only for large or many datagrams, so an idle path costs
//! nothing.
//!
//! Chainring 0.1.0 ignores probes. If a peer is alive but answers no probes, it is sent datagrams
//! of the full configured MTU, without flow control.

mod flow;
mod size;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use stateright::actor::Id;

pub(in crate::transport) use self::flow::Admitted;
pub(in crate::transport) use self::size::BASE;

use self::flow::Flow;
use self::size::Search;
use super::probe::Probe;
use crate::transport::peer_errors::normalize;
use crate::transport::stats::{LinkStats, log_path_mtu};

/// The socket operations needed for path MTU discovery and flow control.
pub(in crate::transport) trait Sender {
    /// Returns the configured maximum datagram size, in bytes.
    fn mtu(&self) -> usize;
    /// Returns the size of the socket's receive buffer.
    fn buffer(&self) -> usize;
    /// Encrypts a datagram in place, and sends it.
    fn send(&self, datagram: &mut [u8], to: SocketAddr);
    /// Sends a path probe, or a reply to a probe.
    fn probe(&self, probe: &Probe, to: SocketAddr);
    /// Sets the datagram size and window for fragmented messages to a peer.
    fn set_limits(&self, to: SocketAddr, size: usize, window: usize);
}

/// Delay before MTU discovery starts on a new path, since probing is not worthwhile for only a few
/// messages.
const DISCOVERY_DELAY: Duration = Duration::from_millis(250);
/// How long the path MTU keeps being probed after the last large datagram.
const IN_USE: Duration = Duration::from_secs(10);
/// Reordering allowance for MTU probes. If a later probe has been answered, an MTU probe counts as
/// lost one round trip plus this long after it was sent.
const OVERTAKEN: Duration = Duration::from_millis(10);
/// A probe times out if no reply arrives within two round trips plus this long.
const ECHO_TIMEOUT: Duration = Duration::from_millis(200);
/// Interval between probes while flow control has datagrams queued. The replies reopen the window.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// A probe reply is ignored if its round trip took longer than this.
const STALE: Duration = Duration::from_secs(5);
/// Number of unanswered probes after which a live peer is assumed not to support probing.
const IGNORED: u8 = 5;
/// The round-trip time that flow control windows are sized for. On a slower path the window grows
/// in proportion, because most data is then in transit rather than in the peer's buffer.
const BASE_ROUND_TRIP: Duration = Duration::from_millis(2);

/// The MTU and flow control state for each peer, by normalized peer address.
#[derive(Default)]
pub(in crate::transport) struct Paths(Mutex<HashMap<SocketAddr, Arc<Path>>>);

pub(in crate::transport) struct Path {
    pub to: SocketAddr,
    /// Current maximum datagram size for this peer, in bytes.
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
    /// The path's creation time and a random offset. A probe's number is the offset plus the
    /// microseconds since creation, so a reply reveals the round-trip time.
    origin: (Instant, u64),
    /// When the last probe was sent.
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
    /// A moving average of the round trips.
    smoothed: Option<Duration>,
}

/// A test of one datagram size: a probe padded to that size, followed by a short control probe. An
/// unresponsive peer is sent only the short probe.
struct Trial {
    size: Option<usize>,
    at: Instant,
    /// Whether the peer has answered a short probe that was sent after the padded MTU probe.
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

    /// Locks the table of paths, ignoring poisoning, since no update can panic halfway.
    fn lock(&self) -> MutexGuard<'_, HashMap<SocketAddr, Arc<Path>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Path {
    /// Creates the state for a new peer. Until the first probe reply arrives, the peer's socket
    /// buffer is assumed to be as large as the local buffer.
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
            smoothed: None,
        };
        let size = state.search.size(now).into();
        Path { to, size, share: share.into(), state: Mutex::new(state) }
    }

    /// Returns the current maximum datagram size for this peer, in bytes.
    pub fn size(&self) -> usize {
        self.size.load(Relaxed)
    }

    /// Returns the measurements, once a probe has been answered.
    pub fn stats(&self) -> Option<LinkStats> {
        let (peer, round_trip, queue_delay) = (self.to, self.lock().smoothed?, Duration::ZERO);
        Some(LinkStats { peer, is_quic: false, round_trip, loss: None, queue_delay })
    }

    /// Returns the maximum bytes of fragments in flight: a quarter of this node's share of the
    /// peer's socket buffer. With kernel overhead, fragments take up to twice their size, which
    /// leaves half of the share for other messages.
    pub fn window(&self) -> usize {
        self.share.load(Relaxed) / 4
    }

    /// Applies flow control to a datagram. `ids` are the source and destination of the most recent
    /// message. `is_full` means that another message did not fit in the datagram.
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

    /// Keeps MTU discovery active during a long transfer.
    pub fn keep_probing(&self, now: Instant) {
        self.lock().wanted = Some(now);
    }

    /// Sends the queued datagrams that flow control allows, and any due probes.
    pub fn pump(&self, shared: &impl Sender) {
        self.lock().pump(self.to, shared, Instant::now());
    }

    /// Sends all queued datagrams at shutdown, since no more probe replies will arrive to open the
    /// flow control window.
    pub fn close(&self, shared: &impl Sender) {
        self.lock().flow.stop_waiting();
        self.pump(shared);
    }

    /// Updates the round-trip time, the flow control window and the path MTU from the peer's reply
    /// to a probe.
    pub fn echoed(&self, echo: &Probe, shared: &impl Sender) {
        let (mut state, now) = (self.lock(), Instant::now());
        let round_trip = Duration::from_micros(state.number(now).wrapping_sub(echo.number));
        if round_trip > STALE {
            return;
        }
        state.smoothed = Some((state.smoothed.unwrap_or(round_trip) * 3 + round_trip) / 4);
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
        if let Some(passes) = state.search.take_change(now) {
            log_path_mtu(self.to, passes, by.mtu());
        }
        let is_old = state.ignored >= IGNORED;
        let size = if is_old { state.search.unprobed() } else { state.search.size(now) };
        let before = (self.size.swap(size, Relaxed), self.share.swap(share, Relaxed));
        drop(state);
        if before != (size, share) {
            by.set_limits(self.to, self.size(), self.window());
        }
    }

    /// Locks the path's state, ignoring poisoning, since no update can panic halfway.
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

    /// Finishes a timed-out MTU test, and starts the next test if it is due. Returns whether
    /// discovery is active.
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
            let size = self.answers.then_some(size);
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
