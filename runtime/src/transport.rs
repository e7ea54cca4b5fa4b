//! Messages between nodes, over UDP.
//!
//! A message arrives intact or not at all, possibly duplicated or reordered; the protocols need no
//! more. The transport also limits the harm that a network or an attacker can do:
//!
//! - **Packing.** Messages that one actor sends together to the same peer share datagrams up to
//!   [`TransportConfig::mtu`]. The datagrams for all peers leave in one system call.
//! - **Paths.** Probes measure each peer's path MTU and socket buffer, and sending stays within
//!   both (module `path`).
//! - **Large messages** are fragmented and reassembled, and only missing fragments are
//!   retransmitted. Retransmission is best effort; without it, a message of a thousand fragments
//!   would hardly ever arrive. A message that makes no progress for [`TransportConfig::patience`]
//!   is lost, and counted. A Chainring node also carries messages of up to 2 GiB (module `large`).
//! - **Bounds.** Buffered incoming and outgoing messages are bounded in bytes, per peer and in
//!   total. Memory is filled only as bytes arrive, whatever length a peer declares.
//! - **Authentication.** A datagram must be encrypted for this very process with the cluster's
//!   [`Key`] (module `session`), and a message must come from its source's address in the
//!   [`AddressBook`]. All else is dropped and counted. Without keys, which is allowed only on
//!   loopback, a checksum detects accidents but not forgery.
//! - **A failed send is a loss**, counted like any other loss.
//! - **Errors** in sending and receiving are also counted by peer and cause.
//! - **Greetings.** A node's self-description is sent to each peer every few seconds, and at once
//!   when it changes. No actor depends on it. A greeting from a known address is accepted even with
//!   a different cluster id, since the greeting may explain the mismatch.
//! - **Requests.** A program that has the cluster key can query a node from any address, and gets
//!   one datagram back (module `request`). Requests bypass the actors.
//!
//! One socket serves all actors of a node; each sender has a [`UdpOutbox`]. A [`Receiver`] handles
//! incoming datagrams, either on a dedicated thread ([`Endpoint::start`]) or on the caller's thread
//! ([`Endpoint::attach`]). The module `wire` describes the datagram format.

mod advice;
mod book;
mod bundle;
mod counters;
mod fragmenter;
mod large;
mod lossy;
mod outbox;
mod path;
mod peer_errors;
mod probe;
mod reassembly;
mod request;
mod session;
mod stats;
mod transfers;
mod wire;

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, recvfrom, sockopt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::Id;
use thiserror::Error;

pub use self::advice::bind_advice;
pub use self::book::AddressBook;
pub use self::counters::TransportCounters;
#[doc(hidden)]
pub use self::large::LargeMessages;
pub use self::lossy::{Faults, LossyLink};
pub use self::outbox::UdpOutbox;
pub use self::peer_errors::{PeerErrorKind, PeerErrors};
pub use self::request::{LONGEST_REPLY, Request, Requester};
pub use self::session::Key;
pub use self::stats::LinkStats;
#[doc(hidden)]
pub use self::transfers::Purpose;
pub use self::wire::VERSION as WIRE_VERSION;
pub use crate::compat::{Post, Trouble, Troubled};

use self::book::Reader;
use self::counters::add;
use self::fragmenter::{Fragmenter, Limits};
use self::large::{Event, INBOX_WEIGHT, OnLarge};
use self::outbox::SharedSocket;
use self::peer_errors::normalize;
use self::probe::Probe;
use self::reassembly::{FragmentOutcome, Reassembly, answers};
use self::session::{HandshakeOutcome, Sessions};
use self::transfers::{PATIENCE_FACTOR, Transfers, WINDOW_FACTOR};
use self::wire::{
    Acknowledgement, FRAGMENT_HEADER, Fragment, Handshake, Kind, LARGEST_DATAGRAM, Record,
    Rejection,
};
use crate::codec;
use crate::driver::Routes;

/// Keys, limits and timeouts of a transport.
#[derive(Clone, Debug)]
pub struct TransportConfig {
    /// The cluster id, shared by all nodes of a cluster and unique to it. Datagrams with a
    /// different id are rejected. A program whose message format has changed must also use a new
    /// id.
    pub cluster: u64,
    /// Encryption keys, newest first. Without any, traffic is unencrypted and must use a loopback
    /// address.
    pub keys: Vec<Key>,
    /// Maximum size of an outgoing datagram, in bytes of UDP payload. Shorter datagrams are sent if
    /// path MTU discovery finds a lower limit. On loopback, a larger value is more efficient.
    pub mtu: usize,
    /// Maximum size of an encoded message in bytes, capped at [`codec::MAX_BYTES`]. A larger
    /// message is dropped, and counted as `not_sendable`.
    pub largest: usize,
    /// Maximum bytes of fragmented messages in flight to one peer. The window is further capped at
    /// an eighth of the socket buffer on either node, so that several peers can send at the same
    /// time without overflowing it.
    pub window: usize,
    /// Maximum bytes of fragmented messages kept for retransmission.
    pub kept: usize,
    /// Maximum bytes of partially reassembled messages to buffer for one peer.
    pub held_per_peer: usize,
    /// Maximum bytes of partially reassembled messages to buffer for all peers together.
    pub held: usize,
    /// How long a fragmented message may make no progress: a sender waits so long for its turn or
    /// for the next acknowledgement, and a receiver for the next fragment.
    pub patience: Duration,
    /// Minimum retransmission timeout for fragments.
    pub repeat: Duration,
    /// Size in bytes to request for the socket's send and receive buffers. The operating system may
    /// grant less.
    pub socket_buffer: usize,
    /// Enables fault injection, for tests. `Some(Faults::default())` injects no faults until they
    /// are set through [`Transport::lossy`].
    pub faults: Option<Faults>,
    /// An opaque description of this node, which is sent to each peer every few seconds, unless it
    /// is empty or longer than [`LONGEST_GREETING`].
    pub greeting: Vec<u8>,
}

impl Default for TransportConfig {
    fn default() -> Self {
        Self {
            cluster: 0,
            keys: Vec::new(),
            mtu: 1400,
            largest: 8 << 20,
            window: 256 << 10,
            kept: 128 << 20,
            held_per_peer: 32 << 20,
            held: 128 << 20,
            patience: Duration::from_secs(5),
            repeat: Duration::from_millis(20),
            socket_buffer: 4 << 20,
            faults: None,
            greeting: Vec::new(),
        }
    }
}

/// Why a transport did not start.
#[derive(Debug, Error)]
pub enum TransportError {
    /// The address cannot be bound.
    #[error(
        "could not bind UDP {address}: {source}. {}",
        bind_advice(source).unwrap_or("Is another node running there?")
    )]
    Bind {
        /// The local address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },

    /// The MTU is out of range.
    #[error(
        "datagrams of {mtu} bytes are not possible; choose from {SMALLEST_MTU} to {LARGEST_DATAGRAM}"
    )]
    Mtu {
        /// The requested MTU.
        mtu: usize,
    },

    /// The address is not a loopback address, and there is no encryption key.
    #[error(
        "traffic through {address} must be encrypted, but there is no key: only loopback \
         addresses may be used without one"
    )]
    Unsealed {
        /// The local address.
        address: SocketAddr,
    },

    /// The system's random number generator failed.
    #[error("cannot generate a random number: {0}")]
    Random(io::Error),

    /// A thread could not be started.
    #[error("cannot start the receiving thread: {0}")]
    Thread(io::Error),
}

/// Maximum length of a [`TransportConfig::greeting`], in bytes.
pub const LONGEST_GREETING: usize = 1024;

/// Minimum allowed value of [`TransportConfig::mtu`].
pub const SMALLEST_MTU: usize = 256;

/// A bound socket that is not receiving yet, so that a node can learn its port before it fills its
/// address book.
pub struct Endpoint {
    socket: UdpSocket,
    address: SocketAddr,
    sessions: Sessions,
    config: TransportConfig,
}

impl Endpoint {
    /// Binds a UDP socket; port 0 lets the system choose.
    ///
    /// # Errors
    /// If the address cannot be bound, if it is not loopback and there is no key, or if
    /// [`TransportConfig::mtu`] is out of range.
    pub fn bind(address: SocketAddr, config: TransportConfig) -> Result<Self, TransportError> {
        if !(SMALLEST_MTU..=LARGEST_DATAGRAM).contains(&config.mtu) {
            return Err(TransportError::Mtu { mtu: config.mtu });
        }
        if config.keys.is_empty() && !address.ip().is_loopback() {
            return Err(TransportError::Unsealed { address });
        }
        let mut start = [0; 16];
        getrandom::fill(&mut start)
            .map_err(|error| TransportError::Random(io::Error::other(error)))?;
        let sessions = Sessions::new(config.cluster, u128::from_le_bytes(start), &config.keys);
        let failed = |source| TransportError::Bind { address, source };
        let socket = UdpSocket::bind(address).map_err(failed)?;
        // If the send buffer is full, a send blocks for at most this long, and then drops the
        // datagram.
        (socket.set_write_timeout(Some(Duration::from_millis(100)))).map_err(failed)?;
        // The system may grant smaller buffers.
        let _ = sockopt::set_socket_recv_buffer_size(&socket, config.socket_buffer);
        let _ = sockopt::set_socket_send_buffer_size(&socket, config.socket_buffer);
        let address = socket.local_addr().map_err(failed)?;
        Ok(Self { socket, address, sessions, config })
    }

    /// Returns the socket's local address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts the transport with a receiving thread, which delivers messages to the actors and
    /// listeners in `routes`.
    ///
    /// # Errors
    /// If the thread cannot start.
    pub fn start<Msg>(
        self,
        book: AddressBook,
        routes: Arc<Routes<Msg>>,
    ) -> Result<Transport, TransportError>
    where
        Msg: Serialize + DeserializeOwned + Send + 'static,
    {
        let (mut transport, receiver) = self.attach(book, routes);
        let thread = thread::Builder::new()
            .name(format!("udp-{}", transport.address.port()))
            .spawn(move || receiver.run())
            .map_err(TransportError::Thread)?;
        transport.thread = Some(thread);
        Ok(transport)
    }

    /// Starts the transport without a receiving thread. The caller must call [`Receiver::turn`]
    /// repeatedly until [`Receiver::is_over`] returns `true`.
    pub fn attach<Msg>(
        self,
        book: AddressBook,
        routes: Arc<Routes<Msg>>,
    ) -> (Transport, Receiver<Msg>)
    where
        Msg: Serialize + DeserializeOwned + Send + 'static,
    {
        let config = self.config;
        let buffer = granted(&self.socket, config.socket_buffer);
        let limits = Limits {
            cluster: config.cluster,
            // No underflow: the MTU is at least 256.
            fragment: (config.mtu.min(path::BASE) - FRAGMENT_HEADER) as u16,
            window: config.window.min(buffer / 8),
            kept: config.kept,
            timeout: config.patience,
            repeat: config.repeat,
        };
        let shared = Arc::new(SharedSocket {
            cluster: config.cluster,
            mtu: config.mtu,
            largest: config.largest.min(codec::MAX_BYTES),
            socket: self.socket,
            buffer,
            paths: Default::default(),
            is_pacing: Default::default(),
            sessions: self.sessions,
            lossy: config.faults.map(LossyLink::new),
            counters: Default::default(),
            troubles: Default::default(),
            greetings: Default::default(),
            silences: Default::default(),
            new_greeting: Default::default(),
            listener: Default::default(),
            fragmenter: Mutex::new(Fragmenter::new(limits, fastrand::u64(..))),
            transfers: Transfers::new(
                limits,
                config.window.saturating_mul(WINDOW_FACTOR).min(buffer / 8),
            ),
        });
        let has_greeting = (1..=LONGEST_GREETING).contains(&config.greeting.len());
        let mut receiver = Receiver {
            shared: Arc::clone(&shared),
            routes,
            book: book.reader(),
            own: normalize(self.address),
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
            buffer: vec![0; 1 << 16],
            ticked: Instant::now(),
        };
        receiver.update_peers();
        let stop = Arc::clone(&receiver.stop);
        (Transport { shared, book, address: self.address, stop, thread: None }, receiver)
    }
}

/// Returns the size of the socket's receive buffer, and logs if it is less than `asked`.
fn granted(socket: &UdpSocket, asked: usize) -> usize {
    let buffer = sockopt::socket_recv_buffer_size(socket).unwrap_or(0);
    // Linux reports twice the granted size, to cover its own overhead.
    let (granted, sysctl) = match cfg!(target_os = "linux") {
        true => (buffer / 2, "net.core.rmem_max"),
        false => (buffer, "kern.ipc.maxsockbuf"),
    };
    if granted < asked {
        tracing::info!(
            granted,
            asked,
            "the UDP receive buffer is smaller than requested, so peers send less at a time: for \
             full throughput, raise the sysctl {sysctl} to {asked}"
        );
    }
    buffer
}

/// A running transport. Dropping it stops the receiving thread, or, if there is no such thread,
/// makes [`Receiver::is_over`] return `true`. Any remaining [`UdpOutbox`] can still send.
#[must_use = "dropping it stops the thread that receives"]
pub struct Transport {
    shared: Arc<SharedSocket>,
    book: AddressBook,
    address: SocketAddr,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Transport {
    /// Creates an outbox for one actor.
    pub fn post<Msg: Serialize>(&self) -> UdpOutbox<Msg> {
        UdpOutbox::new(Arc::clone(&self.shared), self.book.reader(), None)
    }

    /// Returns whether a slow transfer, or one above [`TransportConfig::largest`], has made
    /// progress in the last half second, in either direction.
    #[doc(hidden)]
    pub fn is_carrying_large(&self) -> bool {
        self.shared.transfers.is_progressing()
    }

    /// Returns for how long the process of this actor had sent nothing when the socket was last
    /// read. Returns `None` if it has no address.
    #[doc(hidden)]
    pub fn silence(&self, actor: Id) -> Option<Duration> {
        let peer = normalize(self.book.address(actor)?);
        self.shared.silences().iter().find(|it| it.0 == peer).map(|it| it.1)
    }

    /// Returns the socket's local address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the measurements of each link that has any.
    pub fn links(&self) -> Vec<LinkStats> {
        self.shared.paths.all().iter().filter_map(|path| path.stats()).collect()
    }

    /// Returns the measurements of the link to an actor's process, if there are any.
    pub fn link(&self, actor: Id) -> Option<LinkStats> {
        self.shared.paths.get(self.book.address(actor)?)?.stats()
    }

    /// Returns the transport's address book.
    pub fn book(&self) -> &AddressBook {
        &self.book
    }

    /// Returns the traffic and loss counters.
    pub fn counters(&self) -> TransportCounters {
        self.shared.counters.snapshot()
    }

    /// Returns the send and receive errors, by peer and cause.
    pub fn troubles(&self) -> Vec<PeerErrors> {
        self.shared.troubles.all()
    }

    /// Returns each peer's latest [greeting](TransportConfig::greeting), by address.
    pub fn greetings(&self) -> HashMap<SocketAddr, Vec<u8>> {
        self.shared.greetings().clone()
    }

    /// Replaces this node's [greeting](TransportConfig::greeting).
    pub fn greet(&self, greeting: Vec<u8>) {
        *self.shared.new_greeting() = Some(greeting).filter(|it| it.len() <= LONGEST_GREETING);
    }

    /// Replaces the encryption keys, newest first, without losing a datagram: an older key stays in
    /// use for a peer that lacks the newest. An unencrypted transport stays unencrypted.
    pub fn renew(&self, keys: &[Key]) {
        self.shared.sessions.renew(keys);
    }

    /// Returns the fingerprints of the encryption keys, newest first.
    pub fn keys(&self) -> Vec<String> {
        self.shared.sessions.keys().iter().map(Key::name).collect()
    }

    /// Returns the peers that have never answered a handshake, or have not answered one for about
    /// two seconds. Without encryption there are no handshakes, and the list is empty.
    pub fn silent(&self) -> Vec<SocketAddr> {
        self.shared.sessions.silent()
    }

    /// Returns a client for sending one-off requests to other nodes, using this transport's
    /// encryption keys and IP address.
    pub fn requester(&self) -> Requester {
        Requester { keys: self.shared.sessions.keys(), local: Some(self.address.ip()) }
    }

    /// Sets the request handler, which runs on the receiving thread and must not block. Later calls
    /// have no effect.
    pub fn on_request(&self, listener: impl Fn(Request) + Send + Sync + 'static) {
        self.shared.listener.get_or_init(|| AssertUnwindSafe(Box::new(listener)));
    }

    /// Answers a request. A reply longer than [`LONGEST_REPLY`] is dropped and counted.
    pub fn reply(&self, request: &Request, bytes: &[u8]) {
        match request.reply(bytes) {
            Some(datagram) => self.shared.send_sealed(&datagram, request.from),
            None => add(&self.shared.counters.not_sendable, 1),
        }
    }

    /// Returns the fault injector, if [`TransportConfig::faults`] is set.
    pub fn lossy(&self) -> Option<LossyLink> {
        self.shared.lossy.clone()
    }
}

impl Drop for Transport {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
        {
            // Ignore a panic in the receiving thread: the panic hook has already printed it.
            let _ = thread.join();
        }
    }
}

/// Maximum datagrams to receive before sending acknowledgements.
const RECEIVE_BATCH: usize = 64;
/// Interval for checking retransmissions and timeouts.
const TICK: Duration = Duration::from_millis(5);
/// The receiver's polling interval while path MTU discovery is active, or flow control has queued
/// datagrams.
const PACE: Duration = Duration::from_millis(20);
/// Minimum and maximum number of shares into which the receive buffer is divided. Each peer may
/// fill one share. Eight shares are enough for any number of peers, since not all peers send bursts
/// at once.
const SHARES: (usize, usize) = (2, 8);
/// Target interval at which this node's greeting (its self-description) is resent to each peer. In
/// a large cluster, the actual interval is longer.
const GREETING_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum sleep of the receiving thread, which bounds how long it takes to notice a stop request.
const MAX_SLEEP: Duration = Duration::from_millis(50);
/// Polling interval of an idle receiver, unless a handshake is due sooner.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

/// Receives datagrams from the socket, and delivers their messages.
pub struct Receiver<Msg> {
    shared: Arc<SharedSocket>,
    routes: Arc<Routes<Msg>>,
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
    large_reassembly: Reassembly,
    /// `None` if messages above [`TransportConfig::largest`] are refused.
    on_large: Option<OnLarge>,
    stop: Arc<AtomicBool>,
    /// Fragments to acknowledge after the current batch of datagrams, at most one per message.
    to_answer: Vec<(SocketAddr, Fragment)>,
    bitmap: Vec<u8>,
    datagram: Vec<u8>,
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

    /// Returns whether the [`Transport`] was dropped. [`turn`](Self::turn) still works after that.
    pub fn is_over(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

impl<Msg> Drop for Receiver<Msg> {
    fn drop(&mut self) {
        self.shared.paths.all().iter().for_each(|path| path.close(&*self.shared));
    }
}

impl<Msg: DeserializeOwned> Receiver<Msg> {
    fn run(mut self) {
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
        let received = self.round(&mut buffer);
        self.buffer = buffer;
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
        received == RECEIVE_BATCH
    }

    /// Returns how long the caller may wait for a datagram before it must call
    /// [`turn`](Self::turn). Returns zero if the call is overdue.
    pub fn patience(&self) -> Duration {
        if self.shared.lossy.is_some() {
            return Duration::from_millis(1);
        }
        let is_sending =
            || self.shared.fragmenter().is_busy() || self.shared.transfers.fragmenter().is_busy();
        let pause = if self.reassembly.is_waiting() || is_sending() {
            TICK
        } else if self.shared.is_pacing.load(Ordering::Relaxed) {
            PACE
        } else {
            let until = |next: Instant| next.saturating_duration_since(self.ticked);
            self.next_handshake
                .map_or(IDLE_INTERVAL, |next| until(next).clamp(MAX_SLEEP, IDLE_INTERVAL))
        };
        (self.ticked + pause).saturating_duration_since(Instant::now())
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
        self.shared.transfers.fragmenter().retain(|to| self.is_known(to));
        self.shared.troubles.set_peers(self.peers.iter().copied());
        let here = self.book.ids().filter(|id| self.routes.contains(*id));
        self.shared.sessions.set_peers(&self.peers, here.min().unwrap_or(Id::from(0)));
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
                    add(&self.shared.counters.datagrams_received, 1);
                    add(&self.shared.counters.bytes_received, length as u64);
                    if let Err(rejection) = self.datagram(from, &mut buffer[..length]) {
                        self.shared.refuse(from, rejection);
                    }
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
        let (kind, body) = self.shared.sessions.open(datagram, from)?;
        if let Some(probe) = Probe::read(kind, body) {
            self.probed(from, &probe);
            return Ok(());
        }
        if kind != Kind::Handshake
            && let Ok(peer) = self.peers.binary_search(&normalize(from))
        {
            self.heard[peer] = true;
        }
        match kind {
            Kind::Messages => self.messages(from, body),
            Kind::Fragment => {
                let (fragment, bytes) = Fragment::read(body)?;
                self.fragment(from, fragment, bytes);
                Ok(())
            }
            Kind::Acknowledgement => {
                let acknowledgement = Acknowledgement::read(body)?;
                if self.is_from(acknowledgement.src, from) {
                    let shared = &*self.shared;
                    let mut send = |datagram: &mut [u8], to| shared.send(datagram, to);
                    let (now, counters) = (Instant::now(), &shared.counters);
                    let is_slow = shared.fragmenter().acknowledged(
                        from,
                        &acknowledgement,
                        now,
                        counters,
                        &mut send,
                    );
                    let mut large = shared.transfers.fragmenter();
                    if is_slow || large.is_addressed(&acknowledgement) {
                        shared.transfers.note_progress(now);
                    }
                    large.acknowledged(from, &acknowledgement, now, counters, &mut send);
                }
                Ok(())
            }
            Kind::Repeat | Kind::Missing => {
                let name @ (src, dst, _) = wire::read_fingerprint(body)?;
                let (sender, event) = match kind {
                    Kind::Repeat => (src, Event::Repeat(name)),
                    _ => (dst, Event::Missing(name)),
                };
                if self.is_from(sender, from) {
                    self.pass_large(from, event);
                }
                Ok(())
            }
            Kind::Greeting => {
                self.greeted(from, body);
                Ok(())
            }
            Kind::Handshake => {
                let handshake = Handshake::read(body)?;
                if self.is_from(handshake.src, from) {
                    let HandshakeOutcome { answer, is_established, is_new } =
                        self.shared.sessions.on_handshake(from, &handshake);
                    self.next_handshake = self.shared.sessions.next_handshake();
                    if let Some(answer) = answer {
                        self.shared.send_sealed(&answer, from);
                    }
                    if is_new {
                        self.shared.fragmenter().restart(from);
                        self.shared.transfers.fragmenter().restart(from);
                        self.large_reassembly.forget(from);
                        self.shared.greetings().remove(&normalize(from));
                    }
                    if is_established {
                        // The handshake has succeeded, so earlier key and session errors are
                        // obsolete.
                        self.shared
                            .troubles
                            .clear(from, &[PeerErrorKind::OtherKey, PeerErrorKind::NoLink]);
                        self.greet_one(from);
                    }
                }
                Ok(())
            }
            Kind::Request | Kind::Reply => Err(Rejection::Damaged), // handled above
        }
    }

    /// Replies to a peer's path probe, or processes the peer's reply to a probe from this node.
    /// Datagrams from unknown addresses are ignored.
    fn probed(&self, from: SocketAddr, probe: &Probe) {
        let shared = &*self.shared;
        if !probe.is_echo && self.is_known(from) {
            let share = shared.buffer / self.peers.len().clamp(SHARES.0, SHARES.1);
            shared.probe(&probe.echo(share), from);
        } else if let Some(path) = shared.paths.get(from).filter(|_| probe.is_echo) {
            path.echoed(probe, shared);
        }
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

    /// Sends the handshakes that are due.
    fn handshake(&mut self, now: Instant) {
        let shared = &*self.shared;
        shared.sessions.handshake(now, &mut |datagram, to| shared.send_sealed(datagram, to));
        self.next_handshake = shared.sessions.next_handshake();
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

    fn greet_one(&mut self, peer: SocketAddr) {
        if !self.greeting.is_empty() {
            let datagram = &mut self.datagram;
            datagram.clear();
            wire::begin(datagram, Kind::Greeting, self.shared.cluster);
            datagram.extend_from_slice(&self.greeting);
            self.shared.send(datagram, peer);
        }
    }

    fn messages(&mut self, from: SocketAddr, mut records: &[u8]) -> Result<(), Rejection> {
        // A datagram's messages usually have one source, so its address is checked only once.
        let mut trusted = None;
        while !records.is_empty() {
            let (Record { src, dst, message }, rest) = wire::record(records)?;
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

    fn fragment(&mut self, from: SocketAddr, fragment: Fragment, bytes: &[u8]) {
        if !self.is_from(fragment.src, from) {
            return;
        }
        let counters = &self.shared.counters;
        let is_large = fragment.total as usize > self.shared.largest;
        if !self.routes.contains(fragment.dst) && (is_large || !self.routes.is_beside(fragment.dst))
        {
            add(&counters.nobody_here, 1);
            return;
        }
        if is_large && (self.on_large.is_none() || fragment.total as usize > codec::MAX_LARGE_BYTES)
        {
            add(&counters.fragments_refused, 1);
            return;
        }
        let now = Instant::now();
        let reassembly = if is_large { &mut self.large_reassembly } else { &mut self.reassembly };
        match reassembly.take(from, &fragment, bytes, now) {
            FragmentOutcome::Kept(began) => {
                if is_large || fragmenter::is_slow(&fragment, began, now) {
                    self.shared.transfers.note_progress(now);
                }
            }
            FragmentOutcome::CompleteLarge(message, reservation) => {
                add(&counters.large_received, 1);
                let name = (fragment.src, fragment.dst, fragment.checksum);
                self.pass_large(from, Event::Arrived(name, message, reservation));
            }
            FragmentOutcome::Complete(message) => {
                add(&counters.large_received, 1);
                self.deliver(from, fragment.src, fragment.dst, &message);
            }
            FragmentOutcome::Damaged => add(&counters.damaged, 1),
            FragmentOutcome::Duplicate => add(&counters.fragments_useless, 1),
            FragmentOutcome::Refused => {
                add(&counters.fragments_refused, 1);
                return;
            }
        }
        let known = self.to_answer.iter().any(|(peer, other)| {
            *peer == from && (other.nonce, other.number) == (fragment.nonce, fragment.number)
        });
        if !known {
            self.to_answer.push((from, fragment));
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

    fn acknowledge(&mut self) {
        for (to, fragment) in self.to_answer.drain(..) {
            let bitmap = &mut self.bitmap;
            let is_large = fragment.total as usize > self.shared.largest;
            let reassembly = if is_large { &self.large_reassembly } else { &self.reassembly };
            let Some(below) = reassembly.progress(to, &fragment, bitmap) else {
                continue;
            };
            let (src, dst) = answers(&fragment);
            let acknowledgement = Acknowledgement {
                src,
                dst,
                nonce: fragment.nonce,
                number: fragment.number,
                below,
                bitmap,
            };
            let datagram = &mut self.datagram;
            datagram.clear();
            wire::begin(datagram, Kind::Acknowledgement, self.shared.cluster);
            acknowledgement.write(datagram);
            self.shared.send(datagram, to);
        }
    }

    fn tick(&mut self, now: Instant) {
        let shared = &*self.shared;
        let mut send = |datagram: &mut [u8], to| shared.send(datagram, to);
        shared.is_pacing.store(false, Ordering::Relaxed);
        for path in shared.paths.all() {
            let peer = self.peers.binary_search(&normalize(path.to));
            let is_heard = peer.is_ok_and(|peer| self.heard[peer]);
            let queued = shared.fragmenter().queued(path.to);
            if queued + shared.transfers.fragmenter().queued(path.to) > 0 {
                path.keep_probing(now);
            }
            shared.is_pacing.fetch_or(path.tick(is_heard, shared, now), Ordering::Relaxed);
        }
        self.heard.fill(false);
        shared.fragmenter().tick(now, &shared.counters, &mut send);
        shared.transfers.fragmenter().tick(now, &shared.counters, &mut send);
        let expired = self.reassembly.expire(now) + self.large_reassembly.expire(now);
        add(&shared.counters.large_incomplete, expired);
        if let Some(link) = &shared.lossy {
            link.release(&shared.socket, now);
        }
        self.handshake(now);
        self.greet(now);
    }
}
