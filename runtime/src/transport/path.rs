//! What is known of the way to one peer: how long datagrams may be ([`size`]), and how many of them
//! its socket buffer takes ([`flow`]).
//!
//! Both are learned from *probes*, which the peer answers at once with an *echo*. A short probe
//! marks a place in what was sent; a padded one also tries a size. Probes are sent when two nodes
//! first hear each other, and then only while there are long datagrams or many: an idle path costs
//! nothing.
//!
//! Chainring 0.1.0 ignores probes. A peer that is heard and answers none is sent what the MTU
//! allows, without waiting.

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
use super::probe::Probe;
use super::troubles::plain;

/// What a path needs of the node's socket.
pub(super) trait Sender {
    /// The longest datagram that may be sent.
    fn mtu(&self) -> usize;
    /// The size of the socket's receive buffer.
    fn buffer(&self) -> usize;
    /// Encrypts a datagram in its place, and sends it.
    fn send(&self, datagram: &mut [u8], to: SocketAddr);
    /// Sends a probe or an echo.
    fn probe(&self, probe: &Probe, to: SocketAddr);
    /// Large messages to a peer have to fit this size of datagrams and this window from now on.
    fn fit(&self, to: SocketAddr, size: usize, window: usize);
}

/// A new path is not searched for so long: a few messages are not worth it.
const AT_FIRST: Duration = Duration::from_millis(250);
/// For how long after the last long datagram its size is kept confirmed.
const IN_USE: Duration = Duration::from_secs(10);
/// How long the echo of a padded probe may be later than that of the short one behind it.
const OVERTAKEN: Duration = Duration::from_millis(10);
/// How long an echo is waited for, beyond two round trips.
const SILENCE: Duration = Duration::from_millis(200);
/// How often a peer is asked while datagrams wait for it.
const AGAIN: Duration = Duration::from_millis(20);
/// An echo that is later than this says nothing of the present.
const STALE: Duration = Duration::from_secs(5);
/// A peer that was heard between so many probes and has answered none does not know them.
const IGNORED: u8 = 5;
/// Windows are for a round trip of this length. On a longer one, most is on the wire and not in the
/// peer's buffer, and they grow in proportion.
const NEAR: Duration = Duration::from_millis(2);

/// The paths of a node, by the plain addresses of their peers.
#[derive(Default)]
pub(super) struct Paths(Mutex<HashMap<SocketAddr, Arc<Path>>>);

pub(super) struct Path {
    pub to: SocketAddr,
    /// The longest datagram to send.
    size: AtomicUsize,
    /// How many bytes of the peer's socket buffer may be under way.
    share: AtomicUsize,
    state: Mutex<State>,
}

struct State {
    /// Of a message that was sent here: probes are of the same actors.
    ids: (Id, Id),
    search: Search,
    flow: Flow,
    /// A probe's number is the microseconds since this moment, beyond this random number.
    origin: (Instant, u64),
    /// When the last probe left.
    asked: Instant,
    trial: Option<Trial>,
    /// When a datagram was last longer than [`BASE`], or would have been.
    wanted: Option<Instant>,
    /// Whether the last trial had an echo.
    answers: bool,
    /// Whether the peer was heard since the last trial began.
    is_heard: bool,
    /// How many trials in a row had no echo, although the peer was heard.
    ignored: u8,
    /// The shortest round trip so far.
    round_trip: Option<Duration>,
}

/// A padded probe and a short one behind it. A peer that does not answer gets the short one only.
struct Trial {
    size: Option<usize>,
    at: Instant,
    /// Whether a short probe was answered that left behind it.
    is_overtaken: bool,
}

impl Paths {
    /// The path to a peer, for a message between these actors.
    pub fn to(&self, to: SocketAddr, ids: (Id, Id), carrier: &impl Sender) -> Arc<Path> {
        let new = || Arc::new(Path::new(to, ids, carrier));
        Arc::clone(self.lock().entry(plain(to)).or_insert_with(new))
    }

    /// The path to a peer, if something was sent there.
    pub fn get(&self, to: SocketAddr) -> Option<Arc<Path>> {
        self.lock().get(&plain(to)).cloned()
    }

    pub fn all(&self) -> Vec<Arc<Path>> {
        self.lock().values().cloned().collect()
    }

    /// Forgets the paths to all other addresses.
    pub fn retain(&self, is_known: impl Fn(SocketAddr) -> bool) {
        self.lock().retain(|to, _| is_known(*to));
    }

    /// Nothing panics half-way through a change, so a poisoned lock is sound.
    fn lock(&self) -> MutexGuard<'_, HashMap<SocketAddr, Arc<Path>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Path {
    /// Until the peer tells, its buffer is taken to be like this node's.
    fn new(to: SocketAddr, ids: (Id, Id), carrier: &impl Sender) -> Self {
        let (now, share) = (Instant::now(), carrier.buffer() / 2);
        let state = State {
            ids,
            search: Search::new(carrier.mtu()),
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

    /// The longest datagram to send.
    pub fn size(&self) -> usize {
        self.size.load(Relaxed)
    }

    /// How many bytes of fragments may be under way. They take up to twice that in the peer's
    /// buffer, and packed messages the other half of the share.
    pub fn window(&self) -> usize {
        self.share.load(Relaxed) / 4
    }

    /// Says what becomes of a datagram of packed messages, of which the last is of these actors.
    /// `is_full` if there would have been more in it.
    pub fn admit(&self, datagram: &[u8], ids: (Id, Id), is_full: bool) -> Admitted {
        let (mut state, now) = (self.lock(), Instant::now());
        state.ids = ids;
        if is_full || datagram.len() > BASE {
            state.wanted = Some(now);
        }
        state.flow.admit(datagram, now)
    }

    /// A message between these actors is sent in fragments.
    pub fn cuts(&self, ids: (Id, Id), now: Instant) {
        let mut state = self.lock();
        (state.ids, state.wanted) = (ids, Some(now));
    }

    /// Sends what has waited and may leave, and the probes that mark it.
    pub fn pump(&self, carrier: &impl Sender) {
        self.lock().pump(self.to, carrier, Instant::now());
    }

    /// Sends all that waits: no echo will be received any more.
    pub fn close(&self, carrier: &impl Sender) {
        self.lock().flow.stop_waiting();
        self.pump(carrier);
    }

    /// Takes an echo from the peer.
    pub fn echoed(&self, echo: &Probe, carrier: &impl Sender) {
        let (mut state, now) = (self.lock(), Instant::now());
        let round_trip = Duration::from_micros(state.number(now).wrapping_sub(echo.number));
        if round_trip > STALE {
            return;
        }
        let shortest = state.round_trip.map_or(round_trip, |before| before.min(round_trip));
        (state.round_trip, state.answers, state.ignored) = (Some(shortest), true, 0);
        let share = (f64::from(echo.share) * shortest.div_duration_f64(NEAR).max(1.0)) as usize;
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
        state.pump(self.to, carrier, now);
        self.publish(state, share, carrier, now);
    }

    /// Does what is due. Returns whether more will be soon.
    pub fn tick(&self, is_heard: bool, carrier: &impl Sender, now: Instant) -> bool {
        let mut state = self.lock();
        state.is_heard |= is_heard;
        state.pump(self.to, carrier, now);
        let is_probing = state.try_sizes(self.to, carrier, now);
        let is_busy = is_probing || state.flow.is_waiting();
        self.publish(state, self.share.load(Relaxed), carrier, now);
        is_busy
    }

    /// Tells senders, and the log, what has changed.
    fn publish(
        &self,
        mut state: MutexGuard<'_, State>,
        share: usize,
        by: &impl Sender,
        now: Instant,
    ) {
        let (peer, mtu) = (self.to, by.mtu());
        match state.search.news(now) {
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
            by.fit(self.to, self.size(), self.window());
        }
    }

    /// As in [`Paths`].
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn pump(&mut self, to: SocketAddr, carrier: &impl Sender, now: Instant) {
        loop {
            if self.flow.wants_mark() || self.flow.is_waiting() && now >= self.asked + AGAIN {
                self.probe(Probe::SHORT, to, carrier, now);
            }
            let Some(mut datagram) = self.flow.release(now) else { return };
            carrier.send(&mut datagram, to);
        }
    }

    /// Ends a trial and begins the next, where it is time. Returns whether sizes are of interest.
    fn try_sizes(&mut self, to: SocketAddr, carrier: &impl Sender, now: Instant) -> bool {
        if let Some(Trial { size, at, is_overtaken }) = self.trial {
            let round_trip = self.round_trip.unwrap_or_default();
            if now
                < at + if is_overtaken { round_trip + OVERTAKEN } else { 2 * round_trip + SILENCE }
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
        if now >= self.origin.0 + AT_FIRST
            && let Some(size) = self.search.candidate(now)
        {
            let size = Some(size).filter(|_| self.answers);
            for length in size.into_iter().chain([Probe::SHORT]) {
                self.probe(length, to, carrier, now);
            }
            (self.trial, self.is_heard) =
                (Some(Trial { size, at: now, is_overtaken: false }), false);
        }
        true
    }

    fn probe(&mut self, length: usize, to: SocketAddr, carrier: &impl Sender, now: Instant) {
        let ((src, dst), number, mark) = (self.ids, self.number(now), self.flow.mark());
        let length = length as u32;
        carrier.probe(&Probe { src, dst, is_echo: false, number, length, mark, share: 0 }, to);
        self.asked = now;
    }

    fn number(&self, now: Instant) -> u64 {
        self.origin.1.wrapping_add(micros(self.origin.0, now))
    }
}

fn micros(from: Instant, to: Instant) -> u64 {
    to.saturating_duration_since(from).as_micros() as u64
}
