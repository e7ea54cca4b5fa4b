//! Messages between nodes, over UDP.
//!
//! A message arrives intact or not at all, possibly duplicated or reordered; the protocols need no
//! more. The transport also limits the harm that a network or an attacker can do:
//!
//! - **QUIC**, after [`Endpoint::with_quic`], controls congestion and repairs losses (module
//!   `quic`). It takes the place of the probes, fragments and sessions below (module `compat`).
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
mod compat;
mod counters;
mod key;
mod large;
mod lossy;
mod outbox;
mod peer_errors;
mod quic;
mod receiver;
mod request;
mod socket;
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

use quinn_udp::UdpSocketState;
use rustix::net::sockopt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::Id;
use thiserror::Error;

pub use self::advice::bind_advice;
pub use self::book::AddressBook;
pub use self::counters::TransportCounters;
pub use self::key::Key;
#[doc(hidden)]
pub use self::large::LargeMessages;
pub use self::lossy::{Faults, LossyLink};
pub use self::outbox::UdpOutbox;
pub use self::peer_errors::{PeerErrorKind, PeerErrors};
pub use self::receiver::Receiver;
pub use self::request::{LONGEST_REPLY, Request, Requester};
pub use self::stats::LinkStats;
#[doc(hidden)]
pub use self::transfers::Purpose;
pub use self::wire::VERSION as WIRE_VERSION;
pub use crate::compat::{Post, Trouble, Troubled};

use self::compat::fragmenter::{Fragmenter, Limits};
use self::compat::path;
use self::compat::session::Sessions;
use self::counters::add;
use self::peer_errors::normalize;
use self::quic::{Quic, Route};
use self::socket::SharedSocket;
use self::transfers::{BUFFERED_BYTES, PATIENCE_FACTOR, Transfers, WINDOW_FACTOR};
use self::wire::{FRAGMENT_HEADER, LARGEST_DATAGRAM};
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
    /// time without overflowing it. QUIC finds its own window.
    pub window: usize,
    /// Maximum bytes of fragmented messages kept for retransmission, and of QUIC's queues.
    pub kept: usize,
    /// Maximum bytes of partially reassembled messages to buffer for one peer.
    pub held_per_peer: usize,
    /// Maximum bytes of partially reassembled messages to buffer for all peers together.
    pub held: usize,
    /// How long a fragmented message may make no progress: a sender waits so long for its turn or
    /// for the next acknowledgement, and a receiver for the next fragment. A QUIC connection ends
    /// after this time without progress, or after two seconds if that is longer.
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
    accepts_quic: bool,
    dials_quic: bool,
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
        Ok(Self { socket, address, sessions, config, accepts_quic: false, dials_quic: false })
    }

    /// Makes the transport speak QUIC, which adds congestion control, the repair of losses and
    /// forward secrecy. Messages of up to 64 KiB then usually keep their order.
    ///
    /// This has no effect without a key, or with an [`mtu`](TransportConfig::mtu) below 1,200. A
    /// peer that does not speak QUIC is reached without it, from about a second after first
    /// contact.
    #[must_use]
    pub fn with_quic(self) -> Self {
        Self { dials_quic: true, ..self.accepting_quic() }
    }

    /// Works like [`Self::with_quic`] from when a peer connects or [`Transport::start_quic`] is
    /// called.
    #[doc(hidden)]
    #[must_use]
    pub fn accepting_quic(self) -> Self {
        Self { accepts_quic: self.config.mtu >= quic::SMALLEST_PATH, ..self }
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
        let large_limits = Limits {
            window: config.window.saturating_mul(WINDOW_FACTOR).min(buffer / 8),
            kept: BUFFERED_BYTES,
            timeout: config.patience.saturating_mul(PATIENCE_FACTOR),
            ..limits
        };
        let quic =
            self.accepts_quic.then(|| Quic::new(&config, self.sessions.boot_id, book.clone()));
        let quic = quic.flatten().map(Mutex::new);
        let shared = Arc::new(SharedSocket {
            offload: quic.as_ref().and_then(|_| UdpSocketState::new((&self.socket).into()).ok()),
            quic,
            cluster: config.cluster,
            mtu: config.mtu,
            largest: config.largest.min(codec::MAX_BYTES),
            socket: self.socket,
            buffer,
            paths: Default::default(),
            is_pacing: Default::default(),
            sessions: self.sessions,
            lossy: config.faults.clone().map(LossyLink::new),
            counters: Default::default(),
            troubles: Default::default(),
            greetings: Default::default(),
            silences: Default::default(),
            new_greeting: Default::default(),
            listener: Default::default(),
            fragmenter: Mutex::new(Fragmenter::new(limits, fastrand::u64(..))),
            large_fragmenter: Mutex::new(Fragmenter::new(large_limits, fastrand::u64(..))),
            transfers: Transfers::new(config.patience, config.kept),
        });
        let receiver = Receiver::new(Arc::clone(&shared), routes, &book, self.address, config);
        let stop = Arc::clone(&receiver.stop);
        let transport = Transport { shared, book, address: self.address, stop, thread: None };
        if self.dials_quic {
            transport.start_quic();
        }
        (transport, receiver)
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
        self.post_by(|_| Purpose::Other)
    }

    /// Creates an outbox for a few short messages that must not wait behind others, such as
    /// heartbeats. QUIC does not repair their loss. While it connects, they are sent without it.
    pub fn urgent_post<Msg: Serialize>(&self) -> UdpOutbox<Msg> {
        self.post_by(|_| Purpose::Urgent)
    }

    /// Creates an outbox that sends each message as its purpose calls for.
    #[doc(hidden)]
    pub fn post_by<Msg: Serialize>(&self, purpose: fn(&Msg) -> Purpose) -> UdpOutbox<Msg> {
        UdpOutbox::new(Arc::clone(&self.shared), self.book.reader(), purpose, None)
    }

    /// Opens QUIC connections from now on: see [`Endpoint::accepting_quic`].
    #[doc(hidden)]
    pub fn start_quic(&self) {
        if let Some(mut quic) = self.shared.quic() {
            quic.start_dialing(&*self.shared);
        }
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
        let peers = Vec::from_iter(self.shared.silences().iter().map(|(peer, _)| *peer));
        peers.into_iter().filter_map(|peer| self.link_to(peer)).collect()
    }

    /// Returns the measurements of the link to an actor's process, if there are any.
    pub fn link(&self, actor: Id) -> Option<LinkStats> {
        self.link_to(self.book.address(actor)?)
    }

    fn link_to(&self, peer: SocketAddr) -> Option<LinkStats> {
        match self.shared.route(peer) {
            Route::Compat => self.shared.paths.get(peer)?.stats(),
            _ => self.shared.quic()?.stats(peer, Instant::now()),
        }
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
        if let Some(mut quic) = self.shared.quic() {
            quic.renew(keys, &*self.shared, Instant::now());
        }
    }

    /// Returns the fingerprints of the encryption keys, newest first.
    pub fn keys(&self) -> Vec<String> {
        self.shared.sessions.keys().iter().map(Key::name).collect()
    }

    /// Returns the peers that have never answered a handshake, or have not answered one for about
    /// two seconds. Without encryption there are no handshakes, and the list is empty.
    pub fn silent(&self) -> Vec<SocketAddr> {
        let (mut silent, responsive) = (self.shared.sessions.silent(), self.shared.responsive());
        silent.retain(|peer| !responsive.contains(peer));
        silent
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
            Some(datagram) => self.shared.send_reply(&datagram, request.from),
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
