//! Fragments and retransmits messages that do not fit in a datagram.
//!
//! The receiver acknowledges fragments selectively. A missing fragment is retransmitted once enough
//! later fragments have arrived, or after a timeout that doubles each time. A message is kept until
//! it is fully acknowledged, however long that takes. It is lost only if it makes no progress for
//! a whole timeout, which also bounds the time that it waits for its turn. Only the message next
//! after a slow transfer waits longer, so that a protocol's retries cannot pile up.
//!
//! Each peer has one window, in bytes, which keeps bursts from overflowing its socket buffer.
//! Short messages use it in FIFO order, and so do long ones. When both kinds wait, each gets half
//! of the bytes, so that a large value neither blocks other messages nor starves behind them.
//!
//! Fragment size and window depend on the [path](super::path). If a message's fragments turn out
//! too large, the message is fragmented again and resent under a new message number.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use stateright::actor::Id;

use crate::transport::counters::{AtomicCounters, add};
use crate::transport::transfers::{self, SHORT};
use crate::transport::wire::{
    self, Acknowledgement, BITMAP, FRAGMENT_HEADER, Fingerprint, Fragment, Kind,
};

/// Reordering threshold: a fragment is considered lost once the peer acknowledges a fragment that
/// was sent more than this many fragments later.
const OVERTAKEN: u64 = 16;
/// Keeps a single peer from exhausting the retransmission buffer. Messages to an unresponsive peer
/// may fill at most `1 / SHARE` of the buffer, and messages to a responsive peer at most
/// `1 - 1 / SHARE`.
const SHARE: usize = 4;
/// Age at which an unacknowledged fragment counts as lost, even if other fragments are being
/// acknowledged. It is far above a round trip, and far below a client operation's deadline.
const LOST: Duration = Duration::from_millis(200);
/// How long an idle peer's round-trip estimate is kept.
const REMEMBERED: Duration = Duration::from_secs(60);
/// Maximum retransmission timeout.
const MAX_RTO: Duration = Duration::from_millis(500);

/// Limits for sending fragmented messages.
#[derive(Clone, Copy)]
pub(in crate::transport) struct Limits {
    pub cluster: u64,
    /// Payload bytes per fragment, until the path MTU is known.
    pub fragment: u16,
    /// Maximum bytes in flight to one peer.
    pub window: usize,
    /// Maximum bytes of fragmented messages kept for retransmission.
    pub kept: usize,
    /// How long a message may make no progress before it is abandoned.
    pub timeout: Duration,
    /// Minimum retransmission timeout for fragments.
    pub repeat: Duration,
}

/// All fragmented messages being sent. Invariant: `kept` is their total length.
pub(in crate::transport) struct Fragmenter {
    limits: Limits,
    nonce: u64,
    started: u64,
    kept: usize,
    peers: HashMap<SocketAddr, Peer>,
    /// Per-peer overrides of `limits`, for peers whose path MTU or window has been measured.
    peer_limits: HashMap<SocketAddr, Limits>,
    datagram: Vec<u8>,
}

/// Send state for one peer. Invariant: `in_flight` is the total size of its messages' `flying`
/// fragments.
struct Peer {
    messages: VecDeque<Message>,
    summary: QueueSummary,
    in_flight: usize,
    /// How many fragments were sent to this peer so far.
    sent: u64,
    /// Smoothed round-trip time, from sending a fragment to receiving its acknowledgement.
    round_trip: Duration,
    rto: Duration,
    /// Start of the retransmission timer: the last acknowledgement or timeout.
    acked: Instant,
    /// Bytes sent of short messages, less those of long ones, while both kinds have been waiting.
    short_lead: isize,
    /// Whether nothing was acknowledged since the last timeout. The peer may just be busy, with a
    /// full buffer, so only part of a window is resent.
    is_backing_off: bool,
}

/// A summary of a peer's queued messages, which avoids scanning them.
#[derive(Default)]
struct QueueSummary {
    /// The messages' fingerprints, to detect duplicates.
    known: HashSet<Fingerprint>,
    /// The messages' total length.
    kept: usize,
    /// Number of messages longer than [`SHORT`].
    long: usize,
}

/// A message being sent. Invariant: each fragment below `next` is acknowledged, in `flying` or in
/// `missing`.
struct Message {
    whole: Fragment,
    bytes: Vec<u8>,
    /// When its first fragment was first sent.
    began: Option<Instant>,
    /// When a fragment was last acknowledged; before that, when the message began or was queued.
    progressed: Instant,
    /// Index of the first fragment that was never sent.
    next: u32,
    flying: Vec<InFlight>,
    missing: Vec<u32>,
}

struct InFlight {
    index: u32,
    /// Sequence number among all fragments sent to the peer.
    order: u64,
    at: Instant,
    /// Whether this is a retransmission, which gives no valid round-trip sample.
    again: bool,
}

impl Fragmenter {
    pub fn new(limits: Limits, nonce: u64) -> Self {
        let (peers, peer_limits, datagram) = Default::default();
        Self { limits, nonce, started: 0, kept: 0, peers, peer_limits, datagram }
    }

    /// Returns the total length of the messages that a peer has not fully acknowledged.
    pub fn queued(&self, to: SocketAddr) -> usize {
        self.peers.get(&to).map_or(0, |peer| peer.summary.kept)
    }

    /// Returns whether this message is queued for a peer.
    pub fn is_sending(&self, to: SocketAddr, name: Fingerprint) -> bool {
        self.peers.get(&to).is_some_and(|peer| peer.summary.known.contains(&name))
    }

    /// Sets the maximum datagram size and the window for a peer, in bytes.
    pub fn set_limits(&mut self, to: SocketAddr, size: usize, window: usize) {
        // The cast is safe: `size` is between 256 and 65,507.
        let (fragment, window) = ((size - FRAGMENT_HEADER) as u16, window.min(self.limits.window));
        let before = self.peer_limits.insert(to, Limits { fragment, window, ..self.limits });
        let has_changed = before.unwrap_or(self.limits).fragment != fragment;
        let Some(peer) = self.peers.get_mut(&to).filter(|_| has_changed) else { return };
        // A transfer starts again only for much larger fragments, and only early on. If its
        // fragments no longer pass, `tick` finds it stalled.
        let restarts = |Message { whole, next, .. }: &Message| {
            whole.size < fragment / 2 && *next < whole.count() / 8
        };
        peer.refragment(fragment, &mut self.started, |it| it.next == 0 || restarts(it));
    }

    /// Drops the limits of addresses that `is_known` rejects.
    pub fn retain(&mut self, is_known: impl Fn(SocketAddr) -> bool) {
        self.peer_limits.retain(|to, _| is_known(*to));
    }

    /// Queues a message, and sends what the window allows. A duplicate of a queued message is
    /// dropped, since protocols may retry while a large message is still being transferred.
    pub fn start(
        &mut self,
        to: SocketAddr,
        (src, dst): (Id, Id),
        bytes: Vec<u8>,
        now: Instant,
        counters: &AtomicCounters,
        send: &mut dyn FnMut(&mut [u8], SocketAddr),
    ) {
        self.start_named(to, (src, dst, crc32fast::hash(&bytes)), bytes, now, counters, send);
    }

    /// Works like [`start`](Self::start), for a message whose checksum is known.
    pub fn start_named(
        &mut self,
        to: SocketAddr,
        name @ (src, dst, checksum): Fingerprint,
        bytes: Vec<u8>,
        now: Instant,
        counters: &AtomicCounters,
        send: &mut dyn FnMut(&mut [u8], SocketAddr),
    ) {
        if self.is_sending(to, name) {
            return;
        }
        let peer = self.peers.get(&to).filter(|peer| !peer.messages.is_empty());
        let share = self.limits.kept / SHARE;
        let is_over = peer.is_some_and(|peer| {
            let is_silent = peer.rto >= MAX_RTO;
            peer.summary.kept + bytes.len()
                > if is_silent { share } else { self.limits.kept - share }
        });
        if self.kept + bytes.len() > self.limits.kept || is_over {
            add(&counters.large_given_up, 1);
            return;
        }
        self.kept += bytes.len();
        let limits = self.peer_limits.get(&to).unwrap_or(&self.limits);
        let whole = Fragment {
            src,
            dst,
            nonce: self.nonce,
            number: self.started,
            // The cast is safe: the caller limits the length to 2 GiB.
            total: bytes.len() as u32,
            checksum,
            size: limits.fragment,
            index: 0,
        };
        self.started += 1;
        let peer = self.peers.entry(to).or_insert_with(|| Peer {
            messages: VecDeque::new(),
            summary: QueueSummary::default(),
            in_flight: 0,
            sent: 0,
            round_trip: Duration::ZERO,
            rto: self.limits.repeat,
            acked: now,
            short_lead: 0,
            is_backing_off: false,
        });
        if peer.messages.is_empty() {
            peer.acked = now;
        }
        let message = Message {
            whole,
            bytes,
            began: None,
            progressed: now,
            next: 0,
            flying: Vec::new(),
            missing: Vec::new(),
        };
        peer.summary.insert(&message);
        peer.messages.push_back(message);
        peer.pump(to, limits, &mut self.datagram, now, counters, send);
    }

    /// Returns whether an acknowledgement is for this fragmenter.
    pub fn is_addressed(&self, acknowledgement: &Acknowledgement<'_>) -> bool {
        acknowledgement.nonce == self.nonce
    }

    /// Processes an acknowledgement, and refills the window. Returns whether it shows the progress
    /// of a [slow](is_slow) transfer.
    pub fn acknowledged(
        &mut self,
        from: SocketAddr,
        acknowledgement: &Acknowledgement<'_>,
        now: Instant,
        counters: &AtomicCounters,
        send: &mut dyn FnMut(&mut [u8], SocketAddr),
    ) -> bool {
        if !self.is_addressed(acknowledgement) {
            return false;
        }
        let Some(peer) = self.peers.get_mut(&from) else {
            return false;
        };
        let number = acknowledgement.number;
        let Some(at) = (peer.messages.iter()).position(|message| message.whole.number == number)
        else {
            return false;
        };
        let message = &mut peer.messages[at];
        let mut shows_progress = false;
        let mut round_trip = None;
        if acknowledgement.below >= message.whole.count() {
            let first = message.flying.iter().filter(|flying| !flying.again);
            round_trip = first.map(|flying| now.saturating_duration_since(flying.at)).min();
            self.kept -= message.bytes.len();
            peer.in_flight -= message.flying_bytes();
            peer.summary.remove(message);
            peer.messages.remove(at);
            peer.on_ack(now, round_trip, &self.limits);
        } else {
            if message.is_long() {
                peer.in_flight -= message.resume(acknowledgement, peer.is_backing_off);
            }
            let (mut acked, mut newest) = (false, 0);
            let mut landed = 0;
            let whole = message.whole;
            message.flying.retain(|flying| {
                let covered = acknowledgement.covers(flying.index);
                if covered {
                    acked = true;
                    landed += length(&whole, flying.index);
                    // The acknowledgement of a retransmitted fragment may be for its first copy, so
                    // it cannot be used to measure the round trip or to infer that earlier
                    // fragments were lost.
                    if !flying.again {
                        newest = newest.max(flying.order);
                        round_trip = Some(now.saturating_duration_since(flying.at));
                    }
                }
                !covered
            });
            let missing = message.missing.len();
            message.missing.retain(|index| !acknowledgement.covers(*index));
            if acked || message.missing.len() < missing {
                message.progressed = now;
                shows_progress = message.began.is_some_and(|began| is_slow(&whole, began, now));
            }
            if acked {
                message.flying.retain(|flying| {
                    let overtaken = flying.order + OVERTAKEN < newest;
                    if overtaken {
                        landed += length(&whole, flying.index);
                        message.missing.push(flying.index);
                    }
                    !overtaken
                });
                peer.in_flight -= landed;
                peer.on_ack(now, round_trip, &self.limits);
            }
        }
        let is_waiting = |it: &&mut Message| it.is_long() && it.began.is_none();
        if shows_progress && let Some(next) = peer.messages.iter_mut().find(is_waiting) {
            next.progressed = now;
        }
        let limits = self.peer_limits.get(&from).unwrap_or(&self.limits);
        peer.pump(from, limits, &mut self.datagram, now, counters, send);
        shows_progress
    }

    /// Abandons expired messages, and retransmits timed-out fragments.
    pub fn tick(
        &mut self,
        now: Instant,
        counters: &AtomicCounters,
        send: &mut dyn FnMut(&mut [u8], SocketAddr),
    ) {
        for (to, peer) in &mut self.peers {
            let Peer { messages, summary, in_flight, .. } = peer;
            let stalled = |message: &Message| now.saturating_duration_since(message.progressed);
            messages.retain(|message| {
                let keep = stalled(message) < self.limits.timeout;
                if !keep {
                    self.kept -= message.bytes.len();
                    summary.remove(message);
                    *in_flight -= message.flying_bytes();
                    add(&counters.large_given_up, 1);
                }
                keep
            });
            if peer.in_flight > 0 && now.saturating_duration_since(peer.acked) >= peer.rto {
                for message in &mut peer.messages {
                    let flying = message.flying.drain(..).map(|flying| flying.index);
                    message.missing.extend(flying);
                }
                (peer.in_flight, peer.is_backing_off) = (0, true);
                peer.rto = (peer.rto * 2).min(MAX_RTO);
                peer.acked = now;
            } else {
                peer.detect_losses(now);
            }
            let limits = self.peer_limits.get(to).unwrap_or(&self.limits);
            let is_blocked =
                |it: &Message| it.whole.size > limits.fragment && stalled(it) > MAX_RTO;
            peer.refragment(limits.fragment, &mut self.started, is_blocked);
            peer.pump(*to, limits, &mut self.datagram, now, counters, send);
        }
        // Keep idle peers for a while, to reuse their round-trip estimates.
        self.peers.retain(|_, peer| {
            let idle = now.saturating_duration_since(peer.acked);
            !peer.messages.is_empty() || idle < REMEMBERED
        });
    }

    /// Resends every pending message to a peer from its first fragment, because the peer has
    /// restarted and lost the fragments that it had received. (Without encryption, restarts go
    /// unnoticed and these messages expire.)
    pub fn restart(&mut self, peer: SocketAddr) {
        let Some(peer) = self.peers.get_mut(&peer) else { return };
        (peer.in_flight, peer.rto) = (0, self.limits.repeat);
        peer.messages.iter_mut().for_each(Message::restart);
    }

    /// Returns whether any message is still unacknowledged.
    pub fn is_busy(&self) -> bool {
        self.kept > 0
    }
}

impl Peer {
    /// Starts the chosen messages again under new numbers, in fragments of `size` bytes.
    fn refragment(&mut self, size: u16, number: &mut u64, is_chosen: impl Fn(&Message) -> bool) {
        for message in self.messages.iter_mut().filter(|message| is_chosen(message)) {
            self.in_flight -= message.flying_bytes();
            message.restart();
            (message.whole.size, message.whole.number) = (size, *number);
            *number += 1;
        }
    }

    /// Sends as many fragments as the window allows, retransmissions first.
    fn pump(
        &mut self,
        to: SocketAddr,
        limits: &Limits,
        datagram: &mut Vec<u8>,
        now: Instant,
        counters: &AtomicCounters,
        send: &mut dyn FnMut(&mut [u8], SocketAddr),
    ) {
        let window = if self.is_backing_off { limits.window / 4 } else { limits.window };
        // The first message of each kind that may have a fragment to send.
        let end = self.messages.len();
        let (mut short, mut long) = (0, if self.summary.long > 0 { 0 } else { end });
        while self.in_flight < window.max(1) {
            (short, long) = (self.next_unsent(short, false), self.next_unsent(long, true));
            if short == end || long == end {
                self.short_lead = 0;
            }
            let turn = if short < end && self.short_lead <= 0 { short } else { long };
            let Some(message) = self.messages.get_mut(turn) else { return };
            // An acknowledgement's bitmap covers only so many fragments.
            if self.in_flight >= usize::from(message.whole.size) * BITMAP * 8 {
                return;
            }
            let (index, again) = message.take_fragment(now);
            datagram.clear();
            wire::begin(datagram, Kind::Fragment, limits.cluster);
            Fragment { index, ..message.whole }.write(datagram);
            let start = index as usize * usize::from(message.whole.size);
            let length = length(&message.whole, index);
            datagram.extend_from_slice(&message.bytes[start..start + length]);
            send(datagram, to);
            add(&counters.fragments_sent, 1);
            add(&counters.fragments_repeated, u64::from(again));
            message.flying.push(InFlight { index, order: self.sent, at: now, again });
            self.in_flight += length;
            self.sent += 1;
            self.short_lead += if turn == short { length as isize } else { -(length as isize) };
        }
    }

    /// Returns the position of the first long or short message, at or after `from`, that has a
    /// fragment to send; or else the length of the queue.
    fn next_unsent(&self, from: usize, is_long: bool) -> usize {
        let has_unsent = |it: &Message| !it.missing.is_empty() || it.next < it.whole.count();
        let is_skipped = |it: &&Message| it.is_long() != is_long || !has_unsent(it);
        from + self.messages.range(from..).take_while(is_skipped).count()
    }

    /// Marks old unacknowledged fragments as lost, even if the peer acknowledges others.
    fn detect_losses(&mut self, now: Instant) {
        let Peer { messages, in_flight, rto, .. } = self;
        let timeout = LOST.max(*rto);
        for Message { whole, flying, missing, .. } in messages {
            flying.retain(|flying| {
                let is_lost = now.saturating_duration_since(flying.at) >= timeout;
                if is_lost {
                    *in_flight -= length(whole, flying.index);
                    missing.push(flying.index);
                }
                !is_lost
            });
        }
    }

    /// Updates the retransmission timeout after an acknowledgement. Without a round-trip sample,
    /// the timeout keeps its backed-off value (Karn & Partridge, SIGCOMM '87). Otherwise a slow
    /// peer would get everything twice, and slow down further.
    fn on_ack(&mut self, now: Instant, round_trip: Option<Duration>, limits: &Limits) {
        (self.acked, self.is_backing_off) = (now, false);
        if let Some(round_trip) = round_trip {
            let before = if self.round_trip.is_zero() { round_trip } else { self.round_trip };
            self.round_trip = (before * 7 + round_trip) / 8;
            let longest = MAX_RTO.max(limits.repeat);
            self.rto = (self.round_trip * 4).clamp(limits.repeat, longest);
        }
    }
}

impl QueueSummary {
    fn insert(&mut self, message: &Message) {
        self.known.insert(message.name());
        self.kept += message.bytes.len();
        self.long += usize::from(message.is_long());
    }

    fn remove(&mut self, message: &Message) {
        self.known.remove(&message.name());
        self.kept -= message.bytes.len();
        self.long -= usize::from(message.is_long());
    }
}

impl Message {
    fn is_long(&self) -> bool {
        self.bytes.len() > SHORT
    }

    /// Returns the index of the next fragment to send, and whether that is a retransmission.
    fn take_fragment(&mut self, now: Instant) -> (u32, bool) {
        if self.began.is_none() {
            (self.began, self.progressed) = (Some(now), now);
        }
        if let Some(index) = self.missing.pop() {
            return (index, true);
        }
        self.next += 1;
        (self.next - 1, false)
    }

    fn restart(&mut self) {
        self.next = 0;
        self.flying.clear();
        self.missing.clear();
    }

    /// Continues at the receiver's first missing fragment if that is ahead, or if the receiver has
    /// lost what it had acknowledged. A late acknowledgement looks like such a loss, so it counts
    /// only when the transfer stalls or has no other fragment outstanding. Returns the bytes that
    /// are no longer in flight.
    fn resume(&mut self, acknowledgement: &Acknowledgement<'_>, is_stalled: bool) -> usize {
        let first_missing = acknowledgement.below;
        self.next = self.next.max(first_missing);
        let mut open = self.flying.iter().map(|it| &it.index).chain(&self.missing);
        let is_last = self.next == self.whole.count()
            && open.clone().all(|index| acknowledgement.covers(*index));
        if !(is_stalled || is_last)
            || first_missing == self.next
            || open.any(|index| *index <= first_missing)
        {
            return 0;
        }
        let flying = self.flying_bytes();
        self.restart();
        self.next = first_missing;
        flying
    }

    fn name(&self) -> Fingerprint {
        (self.whole.src, self.whole.dst, self.whole.checksum)
    }

    fn flying_bytes(&self) -> usize {
        let lengths = (self.flying.iter()).map(|flying| length(&self.whole, flying.index));
        lengths.sum()
    }
}

/// Returns whether a message has been on its way for so long, because of its size, that a protocol
/// could take the delay for a failure.
pub(in crate::transport) fn is_slow(whole: &Fragment, began: Instant, now: Instant) -> bool {
    transfers::is_slow(whole.total as usize, began, now)
}

/// Returns the payload length of the fragment with this index.
fn length(whole: &Fragment, index: u32) -> usize {
    let offset = index * u32::from(whole.size);
    (whole.total - offset).min(u32::from(whole.size)) as usize
}

#[cfg(test)]
mod tests;
