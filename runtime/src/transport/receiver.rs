//! The receiving side of the transport, which also runs its timers.

mod compat;
#[cfg(fuzzing)]
mod fuzzing;

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quinn_udp::{RecvMeta, UdpSocketState};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, recvfrom};
use serde::de::DeserializeOwned;
use stateright::actor::Id;

use super::book::{AddressBook, Reader};
use super::compat::reassembly::Reassembly;
use super::counters::add;
use super::peer_errors::{PeerErrorKind, normalize};
use super::quic::{Received, SMALLEST_PATH, is_quic, records};
use super::request::Request;
use super::socket::SharedSocket;
use super::transfers::{Event, INBOX_WEIGHT, OnLarge, PATIENCE_FACTOR};
use super::wire::{self, Fragment, Kind, Record, Rejection};
use super::{LONGEST_GREETING, TransportConfig};
use crate::codec;
use crate::driver::Routes;

/// Maximum datagrams to receive before sending acknowledgements.
const RECEIVE_BATCH: usize = 64;
/// The same bound in bytes, for a transport that speaks QUIC.
const RECEIVE_BYTES: usize = 512 << 10;
/// Number of datagrams that one system call receives, and the space for each. The system may put
/// several datagrams of one sender into a slot.
const SLOTS: usize = if quinn_udp::BATCH_SIZE < 8 { quinn_udp::BATCH_SIZE } else { 8 };
const SLOT: usize = 1 << 16;
/// Interval for checking retransmissions and timeouts.
const TICK: Duration = Duration::from_millis(5);
/// The receiver's polling interval while path MTU discovery is active, or flow control has queued
/// datagrams.
const PACE: Duration = Duration::from_millis(20);
/// Target interval at which this node's greeting (its self-description) is resent to each peer. In
/// a large cluster, the actual interval is longer.
const GREETING_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum sleep of the receiving thread, which bounds how long it takes to notice a stop request.
const MAX_SLEEP: Duration = Duration::from_millis(50);
/// Polling interval of an idle receiver, unless a handshake is due sooner.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

/// Receives datagrams from the socket, and delivers their messages.
pub struct Receiver<Msg> {
    pub(super) shared: Arc<SharedSocket>,
    pub(super) routes: Arc<Routes<Msg>>,
    book: Reader,
    own: SocketAddr,
    greeting: Vec<u8>,
    /// The address book's addresses except this node's, sorted.
    peers: Vec<SocketAddr>,
    /// For each of `peers`, whether it has sent anything since the last tick.
    heard: Vec<bool>,
    /// Index in `peers` of the next peer to send this node's greeting to, and the time at which to
    /// send it.
    next_greeting: (usize, Instant),
    /// When the next handshake is due, if traffic is encrypted.
    next_handshake: Option<Instant>,
    reassembly: Reassembly,
    pub(super) large_reassembly: Reassembly,
    /// `None` if messages above [`TransportConfig::largest`] are refused.
    pub(super) on_large: Option<OnLarge>,
    pub(super) stop: Arc<AtomicBool>,
    /// Fragments to acknowledge after the current batch of datagrams, at most one per message.
    to_answer: Vec<(SocketAddr, Fragment)>,
    bitmap: Vec<u8>,
    datagram: Vec<u8>,
    /// The QUIC packets of the current batch, and what they have delivered.
    packets: Vec<(SocketAddr, BytesMut)>,
    received: Vec<(SocketAddr, Received)>,
    /// The receive buffer.
    buffer: Vec<u8>,
    /// When timeouts were last checked.
    ticked: Instant,
}

impl<Msg> Receiver<Msg> {
    /// Returns a clone of the socket, to poll for readability.
    ///
    /// # Errors
    /// When there are too many open files.
    pub fn socket(&self) -> io::Result<UdpSocket> {
        self.shared.socket.try_clone()
    }

    /// Returns whether the [`Transport`](super::Transport) was dropped. [`turn`](Self::turn) still
    /// works after that.
    pub fn is_over(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

impl<Msg> Drop for Receiver<Msg> {
    fn drop(&mut self) {
        if let Some(mut quic) = self.shared.quic() {
            quic.stop(&*self.shared, Instant::now());
        }
        self.shared.paths.all().iter().for_each(|path| path.close(&*self.shared));
    }
}

impl<Msg: DeserializeOwned> Receiver<Msg> {
    pub(super) fn new(
        shared: Arc<SharedSocket>,
        routes: Arc<Routes<Msg>>,
        book: &AddressBook,
        address: SocketAddr,
        config: TransportConfig,
    ) -> Self {
        let has_greeting = (1..=LONGEST_GREETING).contains(&config.greeting.len());
        let mut receiver = Receiver {
            shared: Arc::clone(&shared),
            routes,
            book: book.reader(),
            own: normalize(address),
            greeting: if has_greeting { config.greeting } else { Vec::new() },
            peers: Vec::new(),
            heard: Vec::new(),
            next_greeting: (0, Instant::now()),
            next_handshake: None,
            reassembly: Reassembly::new(config.held_per_peer, config.held, config.patience),
            large_reassembly: Reassembly::of_large(
                Arc::clone(&shared.transfers.arrivals),
                config.patience.saturating_mul(PATIENCE_FACTOR),
            ),
            on_large: None,
            stop: Arc::new(AtomicBool::new(false)),
            to_answer: Vec::new(),
            bitmap: Vec::new(),
            datagram: Vec::new(),
            packets: Vec::new(),
            received: Vec::new(),
            buffer: vec![0; SLOT * if shared.offload.is_some() { SLOTS } else { 1 }],
            ticked: Instant::now(),
        };
        receiver.update_peers();
        receiver
    }

    pub(super) fn run(mut self) {
        while !self.is_over() {
            if !self.turn() {
                self.sleep();
            }
        }
    }

    /// Receives a batch of datagrams without blocking, and handles timeouts. Returns whether more
    /// datagrams may be waiting.
    pub fn turn(&mut self) -> bool {
        if self.book.refresh() {
            self.update_peers();
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        let has_more = match &Arc::clone(&self.shared).offload {
            Some(offload) => self.receive_batches(offload, &mut buffer),
            None => self.round(&mut buffer) == RECEIVE_BATCH,
        };
        self.buffer = buffer;
        self.turn_quic();
        self.acknowledge();
        let now = Instant::now();
        let elapsed = now.saturating_duration_since(self.ticked);
        if elapsed >= TICK {
            for ((_, silence), is_heard) in self.shared.silences().iter_mut().zip(&self.heard) {
                *silence = if *is_heard { Duration::ZERO } else { *silence + elapsed };
            }
            self.ticked = now;
            self.tick(now);
        }
        has_more
    }

    /// Returns how long the caller may wait for a datagram before it must call
    /// [`turn`](Self::turn). Returns zero if the call is overdue.
    pub fn patience(&self) -> Duration {
        if self.shared.lossy.is_some() {
            return Duration::from_millis(1);
        }
        let is_sending =
            || self.shared.fragmenter().is_busy() || self.shared.large_fragmenter().is_busy();
        let pause = if self.reassembly.is_waiting() || is_sending() {
            TICK
        } else if self.shared.is_pacing.load(Ordering::Relaxed) {
            PACE
        } else {
            let until = |next: Instant| next.saturating_duration_since(self.ticked);
            self.next_handshake
                .map_or(IDLE_INTERVAL, |next| until(next).clamp(MAX_SLEEP, IDLE_INTERVAL))
        };
        let tick = self.ticked + pause;
        self.shared
            .quic()
            .map_or(tick, |mut quic| quic.sleep(tick))
            .saturating_duration_since(Instant::now())
    }

    /// Updates the per-peer state from the address book.
    fn update_peers(&mut self) {
        let own = self.own;
        self.peers = self.book.addresses().map(normalize).filter(|peer| *peer != own).collect();
        self.peers.sort_unstable();
        self.peers.dedup();
        self.heard = vec![false; self.peers.len()];
        *self.shared.silences() = self.peers.iter().map(|peer| (*peer, Duration::ZERO)).collect();
        self.shared.paths.retain(|to| self.is_known(to));
        self.shared.fragmenter().retain(|to| self.is_known(to));
        self.shared.large_fragmenter().retain(|to| self.is_known(to));
        self.shared.troubles.set_peers(self.peers.iter().copied());
        let here = self.book.ids().filter(|id| self.routes.contains(*id));
        let actor = here.min().unwrap_or(Id::from(0));
        self.shared.sessions.set_peers(&self.peers, actor);
        if let Some(mut quic) = self.shared.quic() {
            quic.set_peers(&self.peers, actor, &*self.shared, Instant::now());
        }
        self.handshake(Instant::now());
        self.shared.greetings().retain(|peer, _| self.peers.binary_search(peer).is_ok());
    }

    /// Returns whether this is a peer's address, or the node's own.
    fn is_known(&self, address: SocketAddr) -> bool {
        normalize(address) == self.own || self.peers.binary_search(&normalize(address)).is_ok()
    }

    /// Receives up to [`RECEIVE_BATCH`] datagrams without blocking, and returns how many it
    /// received.
    fn round(&mut self, buffer: &mut [u8]) -> usize {
        for received in 0..RECEIVE_BATCH {
            match recvfrom(&self.shared.socket, &mut *buffer, RecvFlags::DONTWAIT) {
                Ok((length, _, from)) => {
                    let from = from.and_then(|from| SocketAddr::try_from(from).ok());
                    let Some(from) = from else { continue };
                    self.on_datagram(from, &mut buffer[..length]);
                }
                Err(e) => {
                    if e != rustix::io::Errno::AGAIN && e != rustix::io::Errno::INTR {
                        add(&self.shared.counters.receive_failed, 1);
                    }
                    return received;
                }
            }
        }
        RECEIVE_BATCH
    }

    /// Empties the socket's buffer, which a fast link fills within milliseconds. Returns `true` if
    /// it stops early, because datagrams keep arriving.
    fn receive_batches(&mut self, offload: &UdpSocketState, buffer: &mut [u8]) -> bool {
        let mut slots = buffer.chunks_mut(SLOT);
        let mut slots = [(); SLOTS].map(|()| IoSliceMut::new(slots.next().unwrap_or_default()));
        let (mut filled, mut bytes) = ([RecvMeta::default(); SLOTS], 0);
        while bytes < RECEIVE_BYTES {
            let count = match offload.recv((&self.shared.socket).into(), &mut slots, &mut filled) {
                Ok(count) => count,
                Err(error) => {
                    let has_failed = error.kind() != io::ErrorKind::WouldBlock;
                    add(&self.shared.counters.receive_failed, has_failed.into());
                    return false;
                }
            };
            for (slot, RecvMeta { addr, len, stride, .. }) in
                slots.iter_mut().zip(filled).take(count)
            {
                // An empty datagram only wakes this thread.
                slot[..len].chunks_mut(stride.max(1)).for_each(|it| self.on_datagram(addr, it));
                bytes += len.max(SMALLEST_PATH);
            }
            if count < SLOTS {
                return false;
            }
        }
        true
    }

    fn on_datagram(&mut self, from: SocketAddr, datagram: &mut [u8]) {
        add(&self.shared.counters.datagrams_received, 1);
        add(&self.shared.counters.bytes_received, datagram.len() as u64);
        if !is_quic(datagram) {
            self.datagram(from, datagram).unwrap_or_else(|why| self.shared.refuse(from, why));
        } else if self.shared.quic.is_some() {
            self.packets.push((from, BytesMut::from(&*datagram)));
        } else {
            self.shared.refuse(from, Rejection::Late); // the peer will fall back
        }
    }

    /// Waits for a datagram or the next timeout.
    fn sleep(&self) {
        let patience = self.patience().min(MAX_SLEEP);
        let timeout = Timespec { tv_sec: 0, tv_nsec: patience.subsec_nanos().into() };
        let mut sockets = [PollFd::new(&self.shared.socket, PollFlags::IN)];
        // An interrupted poll is harmless, since the caller loops.
        let _ = poll(&mut sockets, Some(&timeout));
    }

    fn datagram(&mut self, from: SocketAddr, datagram: &mut [u8]) -> Result<(), Rejection> {
        if wire::is_of(Kind::Request, datagram) {
            // If decryption fails, reject the request as `RotatingKey`, which records no per-peer
            // error. A peer with the wrong key is already reported when its handshakes fail.
            let request = Request::open(&self.shared.sessions.keys(), datagram, from);
            let request = request.ok_or(Rejection::RotatingKey)?;
            if let Some(listener) = self.shared.listener.get() {
                listener(request);
            }
            return Ok(());
        } else if wire::is_of(Kind::Reply, datagram) {
            return Err(Rejection::Late); // replies belong on a requester's own socket
        }
        self.on_compat_datagram(from, datagram)
    }

    /// Lets QUIC handle the received packets and its timers, and delivers what it has read.
    fn turn_quic(&mut self) {
        let mut received = std::mem::take(&mut self.received);
        if let Some(mut quic) = self.shared.quic() {
            quic.turn(&mut self.packets, &mut received, &*self.shared, Instant::now());
        }
        self.packets.clear();
        for (from, item) in received.drain(..) {
            if let Err(rejection) = self.on_received(from, item) {
                self.shared.refuse(from, rejection);
            }
        }
        self.received = received;
    }

    fn on_received(&mut self, from: SocketAddr, item: Received) -> Result<(), Rejection> {
        match item {
            Received::Connected { has_restarted } => {
                if has_restarted {
                    self.shared.greetings().remove(&from);
                }
                self.on_established(from);
            }
            Received::Packet => self.on_heard(from),
            Received::Records(bytes) => self.messages(from, &bytes, records::split)?,
            Received::Datagram(bytes) => {
                let (kind, body) = bytes.split_first().ok_or(Rejection::Damaged)?;
                match Kind::of(*kind)? {
                    Kind::Messages => self.messages(from, body, records::split)?,
                    kind => self.on_notice(from, kind, body)?,
                }
            }
            Received::Large((_, dst), _) if !self.routes.contains(dst) => {
                add(&self.shared.counters.nobody_here, 1);
            }
            Received::Large((src, _), event) => {
                if self.is_from(src, from) {
                    self.pass_large(from, event);
                }
            }
        }
        Ok(())
    }

    fn on_heard(&mut self, from: SocketAddr) {
        if let Ok(peer) = self.peers.binary_search(&normalize(from)) {
            self.heard[peer] = true;
        }
    }

    /// Follows a successful handshake, which makes earlier key and session errors obsolete.
    fn on_established(&self, peer: SocketAddr) {
        self.shared.troubles.clear(peer, &[PeerErrorKind::OtherKey, PeerErrorKind::NoLink]);
        self.greet_one(peer);
    }

    /// Handles the transport's own messages, which are the same with and without QUIC.
    fn on_notice(&mut self, from: SocketAddr, kind: Kind, body: &[u8]) -> Result<(), Rejection> {
        let (sender, event) = match (kind, wire::read_fingerprint(body)) {
            (Kind::Greeting, _) => {
                self.greeted(from, body);
                return Ok(());
            }
            (Kind::Repeat, Ok(name @ (src, ..))) => (src, Event::Repeat(name)),
            (Kind::Missing, Ok(name @ (_, dst, _))) => (dst, Event::Missing(name)),
            _ => return Err(Rejection::Damaged),
        };
        if self.is_from(sender, from) {
            self.pass_large(from, event);
        }
        Ok(())
    }

    fn messages(
        &self,
        from: SocketAddr,
        mut records: &[u8],
        split: impl Fn(&[u8]) -> Result<(Record<'_>, &[u8]), Rejection>,
    ) -> Result<(), Rejection> {
        // A datagram's messages usually have one source, so its address is checked only once.
        let mut trusted = None;
        while !records.is_empty() {
            let (Record { src, dst, message }, rest) = split(records)?;
            records = rest;
            if trusted != Some(src) {
                if !self.is_from(src, from) {
                    continue;
                }
                trusted = Some(src);
            }
            self.deliver(from, src, dst, message);
        }
        Ok(())
    }

    /// Stores the self-description (greeting) that a peer has sent. Unknown addresses are ignored.
    fn greeted(&mut self, from: SocketAddr, greeting: &[u8]) {
        let from = normalize(from);
        if greeting.len() <= LONGEST_GREETING && self.peers.binary_search(&from).is_ok() {
            let mut greetings = self.shared.greetings();
            if greetings.get(&from).is_none_or(|before| before != greeting) {
                greetings.insert(from, greeting.to_vec());
            }
        }
    }

    /// Sends this node's greeting (its self-description) to the peers in round-robin order, spread
    /// over [`GREETING_INTERVAL`]. If the greeting has changed, it is sent to all peers
    /// immediately.
    fn greet(&mut self, now: Instant) {
        let mut count = usize::from(now >= self.next_greeting.1).min(self.peers.len());
        let new_greeting = self.shared.new_greeting().take();
        if let Some(greeting) = new_greeting {
            (self.greeting, count) = (greeting, self.peers.len());
        }
        for _ in 0..count {
            let next = self.next_greeting.0 % self.peers.len();
            self.next_greeting = (next + 1, now + GREETING_INTERVAL / self.peers.len() as u32);
            self.greet_one(self.peers[next]);
        }
    }

    fn greet_one(&self, peer: SocketAddr) {
        if !self.greeting.is_empty() {
            self.shared.notify(Kind::Greeting, &self.greeting, peer);
        }
    }

    fn pass_large(&self, from: SocketAddr, event: Event) {
        if let Some(on_large) = &self.on_large {
            on_large(from, event);
        }
    }

    fn deliver(&self, from: SocketAddr, src: Id, dst: Id, message: &[u8]) {
        let counters = &self.shared.counters;
        if !self.routes.contains(dst) {
            let is_taken = self.routes.pass_on(src, dst, message);
            add(if is_taken { &counters.messages_received } else { &counters.nobody_here }, 1);
            return;
        }
        // A message of many short rows can be large in memory only.
        let decoded = match self.on_large {
            Some(_) => codec::decode_large_message::<Msg>(message)
                .map(|(msg, weight)| (msg, weight.min(INBOX_WEIGHT))),
            None => codec::decode_message(message),
        };
        match decoded {
            Ok((msg, weight)) => {
                add(&counters.messages_received, 1);
                // This cannot fail: `dst` was just found in the routes.
                let _ = self.routes.deliver(src, dst, msg, weight);
            }
            Err(_) => {
                add(&counters.damaged, 1);
                self.shared.troubles.note(from, PeerErrorKind::Undecodable, from);
            }
        }
    }

    /// Returns whether `from` is the address book's address for `src`. If not, counts a
    /// wrong-source error.
    fn is_from(&self, src: Id, from: SocketAddr) -> bool {
        let address = self.book.address(src);
        let right = address.is_some_and(|address| normalize(address) == normalize(from));
        if !right {
            add(&self.shared.counters.wrong_source, 1);
            // Attribute the error to the claimed sender, if it is in the address book.
            self.shared.troubles.note(address.unwrap_or(from), PeerErrorKind::WrongSource, from);
        }
        right
    }

    fn tick(&mut self, now: Instant) {
        let shared = &*self.shared;
        let mut send = |datagram: &mut [u8], to| shared.send(datagram, to);
        shared.is_pacing.store(false, Ordering::Relaxed);
        for path in shared.paths.all() {
            let peer = self.peers.binary_search(&normalize(path.to));
            let is_heard = peer.is_ok_and(|peer| self.heard[peer]);
            let queued = shared.fragmenter().queued(path.to);
            if queued + shared.large_fragmenter().queued(path.to) > 0 {
                path.keep_probing(now);
            }
            shared.is_pacing.fetch_or(path.tick(is_heard, shared, now), Ordering::Relaxed);
        }
        self.heard.fill(false);
        shared.fragmenter().tick(now, &shared.counters, &mut send);
        shared.large_fragmenter().tick(now, &shared.counters, &mut send);
        let expired = self.reassembly.expire(now) + self.large_reassembly.expire(now);
        add(&shared.counters.large_incomplete, expired);
        if let Some(link) = &shared.lossy {
            link.release(&shared.socket, now);
        }
        self.handshake(now);
        self.greet(now);
    }
}
