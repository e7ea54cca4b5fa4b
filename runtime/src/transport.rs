//! Messages between nodes, over UDP.
//!
//! A transport promises little, because the protocols ask for little: a message arrives whole or
//! not at all, once or several times, in any order. What it does promise is that whatever a network
//! or a stranger does to it stays small:
//!
//! - **Packing.** Messages that one actor releases together for the same peer share datagrams up to
//!   [`TransportConfig::mtu`]. The datagrams for all peers leave in one system call.
//! - **Paths.** Probes find out how long a datagram may be on the way to each peer, and how much
//!   its socket buffer takes. No more than that is sent (`path` says how).
//! - **Large messages** are cut into fragments and put together again; only what is missing is
//!   repeated. This repair is an optimization and no promise: a message of a thousand fragments
//!   would otherwise hardly ever arrive. One that does not make it within
//!   [`TransportConfig::patience`] is lost, and counted.
//! - **Bounds.** Messages on their way in and out are bounded in bytes, per peer and in total.
//!   Nothing is allocated by a length that was sent.
//! - **Refusals.** A datagram counts only if a node that knows the cluster's [`Key`] has sealed it
//!   for this very process (`seal` says how), and a message only if it comes from the address of
//!   its source in the [`AddressBook`]. Everything else is dropped and counted. Without keys a
//!   datagram has a checksum instead: that keeps accidents out and stops no forger, and is possible
//!   on a loopback device only.
//! - **A failed send is a loss**, counted like every other.
//! - **Troubles** say of which peer datagrams are refused, and to which they cannot be sent, and
//!   why.
//! - **Greetings.** What a node was given to say of itself is sent to each peer every few seconds,
//!   and at once where it is new, and kept there. No actor depends on it. A greeting of another
//!   cluster's number is taken from a known address, too, since it may say why the number is
//!   another one.
//! - **Requests.** A program that has the key can ask a node something from any address, and gets
//!   one datagram back (`request` says how). No actor sees them.
//!
//! One socket serves all actors of a node; each sender has a [`Post`]. A [`Receiver`] takes what
//! arrives, on a thread of its own ([`Endpoint::start`]) or on one that has other work, too
//! ([`Endpoint::attach`]). `wire` describes the bytes.

mod advice;
mod book;
mod bundle;
mod counters;
mod large;
mod lossy;
mod path;
mod post;
mod probe;
mod reassembly;
mod request;
mod seal;
mod troubles;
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
pub use self::lossy::{Faults, LossyLink};
pub use self::post::Post;
pub use self::request::{LONGEST_REPLY, Request, Requester};
pub use self::seal::Key;
pub use self::troubles::{Trouble, Troubled};
pub use self::wire::VERSION as WIRE_VERSION;

use self::book::Reader;
use self::counters::add;
use self::large::{Large, Limits};
use self::post::Carrier;
use self::probe::Probe;
use self::reassembly::{Reassembly, Taken, answers};
use self::seal::{Heard, Seals};
use self::troubles::plain;
use self::wire::{
    Acknowledgement, Call, FRAGMENT_HEADER, Fragment, Kind, LARGEST_DATAGRAM, Record, Refusal,
};
use crate::codec;
use crate::driver::Routes;

/// The sizes of a transport.
#[derive(Clone, Debug)]
pub struct TransportConfig {
    /// A number that the nodes of a cluster share, and no other cluster has: datagrams with another
    /// one are refused. A program whose messages have changed needs another number, too.
    pub cluster: u64,
    /// What links are sealed with, the newest key first. Where there is none, links are not sealed,
    /// and the address has to be on a loopback device.
    pub keys: Vec<Key>,
    /// The largest datagram that is sent, in bytes of UDP payload. On a path that drops datagrams
    /// of this size, shorter ones are sent. On a loopback device larger ones are cheaper.
    pub mtu: usize,
    /// The largest message, in encoded bytes: [`codec::MAX_BYTES`] at the most. A larger one is
    /// lost, and counted as `not_sendable`.
    pub largest: usize,
    /// How many bytes of large messages may be in flight to one peer. Never more than an eighth of
    /// the socket buffer that the system granted, here or at the peer, so that several peers may do
    /// the same at once.
    pub window: usize,
    /// How many bytes of large messages are kept for repetition.
    pub kept: usize,
    /// How many bytes of incomplete messages of one peer are held.
    pub held_per_peer: usize,
    /// How many bytes of incomplete messages are held.
    pub held: usize,
    /// How long a large message is kept by its sender, and how long its receiver waits for more of
    /// it.
    pub patience: Duration,
    /// The shortest silence after which fragments are sent again.
    pub repeat: Duration,
    /// The size of socket buffers to ask for. The system may grant less.
    pub socket_buffer: usize,
    /// Makes the link misbehave on purpose, for tests. With `Some(Faults::default())` it is a good
    /// one, until [`Transport::lossy`] changes or cuts it.
    pub faults: Option<Faults>,
    /// What the node says of itself to each peer, every few seconds; nothing where it is empty, or
    /// longer than [`LONGEST_GREETING`].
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
    /// When the address cannot be had.
    #[error(
        "could not bind UDP {address}: {source}. {}",
        bind_advice(source).unwrap_or("Is another node running there?")
    )]
    Bind {
        /// Which address.
        address: SocketAddr,
        /// What the operating system said.
        source: io::Error,
    },

    /// When the datagram size makes no sense.
    #[error(
        "datagrams of {mtu} bytes are not possible; choose from {SMALLEST_MTU} to {LARGEST_DATAGRAM}"
    )]
    Mtu {
        /// What was asked for.
        mtu: usize,
    },

    /// When links would go through a network without a seal.
    #[error(
        "traffic through {address} must be encrypted, but there is no key: only loopback \
         addresses may be used without one"
    )]
    Unsealed {
        /// Which address.
        address: SocketAddr,
    },

    /// When the system gives no random numbers.
    #[error("cannot generate a random number: {0}")]
    Random(io::Error),

    /// When there is no thread to be had.
    #[error("cannot start the receiving thread: {0}")]
    Thread(io::Error),
}

/// The longest [`TransportConfig::greeting`].
pub const LONGEST_GREETING: usize = 1024;

/// The smallest [`TransportConfig::mtu`].
pub const SMALLEST_MTU: usize = 256;

/// A bound socket that does not listen yet, so that a node can learn its port before it fills its
/// address book.
pub struct Endpoint {
    socket: UdpSocket,
    address: SocketAddr,
    seals: Seals,
    config: TransportConfig,
}

impl Endpoint {
    /// Binds a UDP socket; port 0 lets the system choose.
    ///
    /// # Errors
    /// When the address cannot be had, when it is not on a loopback device and there is no key, or
    /// when [`TransportConfig::mtu`] makes no sense.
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
        let seals = Seals::new(config.cluster, u128::from_le_bytes(start), &config.keys);
        let failed = |source| TransportError::Bind { address, source };
        let socket = UdpSocket::bind(address).map_err(failed)?;
        // A sender that meets a full buffer waits this long; then the datagram is lost.
        (socket.set_write_timeout(Some(Duration::from_millis(100)))).map_err(failed)?;
        // The system may refuse to give so much, and then gives what it wants.
        let _ = sockopt::set_socket_recv_buffer_size(&socket, config.socket_buffer);
        let _ = sockopt::set_socket_send_buffer_size(&socket, config.socket_buffer);
        let address = socket.local_addr().map_err(failed)?;
        Ok(Self { socket, address, seals, config })
    }

    /// Where it is bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts a thread that receives, for the actors and listeners in `routes`.
    ///
    /// # Errors
    /// When there is no thread to be had.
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

    /// Gives the receiver to the caller, which has to turn it until it
    /// [is over](Receiver::is_over).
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
            // The MTU is at least 256.
            fragment: (config.mtu.min(path::BASE) - FRAGMENT_HEADER) as u16,
            window: config.window.min(buffer / 8),
            kept: config.kept,
            patience: config.patience,
            repeat: config.repeat,
        };
        let carrier = Arc::new(Carrier {
            cluster: config.cluster,
            mtu: config.mtu,
            largest: config.largest.min(codec::MAX_BYTES),
            socket: self.socket,
            buffer,
            paths: Default::default(),
            is_pacing: Default::default(),
            seals: self.seals,
            lossy: config.faults.map(LossyLink::new),
            counters: Default::default(),
            troubles: Default::default(),
            greetings: Default::default(),
            news: Default::default(),
            listener: Default::default(),
            large: Mutex::new(Large::new(limits, fastrand::u64(..))),
        });
        let has_greeting = (1..=LONGEST_GREETING).contains(&config.greeting.len());
        let mut receiver = Receiver {
            carrier: Arc::clone(&carrier),
            routes,
            book: book.reader(),
            own: plain(self.address),
            greeting: if has_greeting { config.greeting } else { Vec::new() },
            peers: Vec::new(),
            heard: Vec::new(),
            next_greeting: (0, Instant::now()),
            next_call: None,
            reassembly: Reassembly::new(config.held_per_peer, config.held, config.patience),
            stop: Arc::new(AtomicBool::new(false)),
            to_answer: Vec::new(),
            bitmap: Vec::new(),
            datagram: Vec::new(),
            buffer: vec![0; 1 << 16],
            ticked: Instant::now(),
        };
        receiver.know_peers();
        let stop = Arc::clone(&receiver.stop);
        (Transport { carrier, book, address: self.address, stop, thread: None }, receiver)
    }
}

/// The size of a socket's buffer for what it receives. Logs it where it is less than was asked for.
fn granted(socket: &UdpSocket, asked: usize) -> usize {
    let buffer = sockopt::socket_recv_buffer_size(socket).unwrap_or(0);
    // Linux doubles what it grants, for its own bookkeeping.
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

/// A node's transport while it runs. Dropping it stops the receiving thread, or says to the caller
/// that turns the receiver that it is [over](Receiver::is_over). A [`Post`] that is still there
/// goes on sending.
#[must_use = "dropping it stops the thread that receives"]
pub struct Transport {
    carrier: Arc<Carrier>,
    book: AddressBook,
    address: SocketAddr,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Transport {
    /// A way out for one actor.
    pub fn post<Msg: Serialize>(&self) -> Post<Msg> {
        Post::new(Arc::clone(&self.carrier), self.book.reader())
    }

    /// Where it is bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The book that it looks addresses up in.
    pub fn book(&self) -> &AddressBook {
        &self.book
    }

    /// What it has done so far, and lost.
    pub fn counters(&self) -> TransportCounters {
        self.carrier.counters.snapshot()
    }

    /// Of which peers datagrams do not come through, and why.
    pub fn troubles(&self) -> Vec<Troubled> {
        self.carrier.troubles.all()
    }

    /// What the peers have said of themselves last, by their addresses in the book.
    pub fn greetings(&self) -> HashMap<SocketAddr, Vec<u8>> {
        self.carrier.greetings().clone()
    }

    /// Says this of the node from now on, in place of its [greeting](TransportConfig::greeting).
    pub fn greet(&self, greeting: Vec<u8>) {
        *self.carrier.news() = Some(greeting).filter(|it| it.len() <= LONGEST_GREETING);
    }

    /// Seals with other keys from now on, the newest first, without losing a datagram: a peer that
    /// does not know the newest one yet is sent what an older one has sealed. Links that began
    /// without keys stay so.
    pub fn renew(&self, keys: &[Key]) {
        self.carrier.seals.renew(keys);
    }

    /// The names of the keys that links are sealed with, the newest first.
    pub fn keys(&self) -> Vec<String> {
        self.carrier.seals.keys().iter().map(Key::name).collect()
    }

    /// The peers that have never answered a handshake, or not for about two seconds. Where links
    /// are not sealed there are no handshakes, and no peer is silent.
    pub fn silent(&self) -> Vec<SocketAddr> {
        self.carrier.seals.silent()
    }

    /// Sends requests with this transport's keys, and from its IP address.
    pub fn requester(&self) -> Requester {
        Requester { keys: self.carrier.seals.keys(), local: Some(self.address.ip()) }
    }

    /// Passes each request from now on to this function, which runs on the thread that receives
    /// and must not block. Only the first function that is given counts.
    pub fn on_request(&self, listener: impl Fn(Request) + Send + Sync + 'static) {
        self.carrier.listener.get_or_init(|| AssertUnwindSafe(Box::new(listener)));
    }

    /// Answers a request. More than [`LONGEST_REPLY`] bytes are lost, and counted.
    pub fn reply(&self, request: &Request, bytes: &[u8]) {
        match request.reply(bytes) {
            Some(datagram) => self.carrier.send_sealed(&datagram, request.from),
            None => add(&self.carrier.counters.not_sendable, 1),
        }
    }

    /// The link that misbehaves, if [`TransportConfig::faults`] asked for one.
    pub fn lossy(&self) -> Option<LossyLink> {
        self.carrier.lossy.clone()
    }
}

impl Drop for Transport {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
        {
            // If it panicked, that was reported on stderr, and there is nothing to add.
            let _ = thread.join();
        }
    }
}

/// How many datagrams are taken before acknowledgements go out.
const ROUND: usize = 64;
/// How often what waits is looked after.
const TICK: Duration = Duration::from_millis(5);
/// How often paths are looked after while they probe, or datagrams wait for a peer.
const PACE: Duration = Duration::from_millis(20);
/// Among how many peers the socket buffer is shared out: two even where there is one, and eight
/// where there are more, as not all send much at once.
const SHARES: (usize, usize) = (2, 8);
/// How often each peer is greeted, where there are few.
const GREET: Duration = Duration::from_secs(2);
/// How long the receiving thread sleeps when nothing waits: so late it sees that it is to end.
const NAP: Duration = Duration::from_millis(50);
/// How long a receiver may be left alone when nothing waits, and no peer is to be called sooner.
const REST: Duration = Duration::from_millis(250);

/// Takes what arrives at a socket, and passes it on.
pub struct Receiver<Msg> {
    carrier: Arc<Carrier>,
    routes: Arc<Routes<Msg>>,
    book: Reader,
    own: SocketAddr,
    greeting: Vec<u8>,
    /// The other addresses of the book, in order.
    peers: Vec<SocketAddr>,
    /// Of each of them, whether it was heard since the last tick.
    heard: Vec<bool>,
    /// Which of them is greeted next, and when.
    next_greeting: (usize, Instant),
    /// When one of them is to be called next, if links are sealed.
    next_call: Option<Instant>,
    reassembly: Reassembly,
    stop: Arc<AtomicBool>,
    /// The fragments of this round that are to be acknowledged, one for each message.
    to_answer: Vec<(SocketAddr, Fragment)>,
    bitmap: Vec<u8>,
    datagram: Vec<u8>,
    /// What a datagram is received into.
    buffer: Vec<u8>,
    /// When what waits was last looked after.
    ticked: Instant,
}

impl<Msg> Receiver<Msg> {
    /// The socket again, which becomes readable when something has arrived.
    ///
    /// # Errors
    /// When there are too many open files.
    pub fn socket(&self) -> io::Result<UdpSocket> {
        self.carrier.socket.try_clone()
    }

    /// Whether the [`Transport`] was dropped. A receiver that is turned all the same goes on
    /// receiving.
    pub fn is_over(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

impl<Msg> Drop for Receiver<Msg> {
    fn drop(&mut self) {
        self.carrier.paths.all().iter().for_each(|path| path.close(&*self.carrier));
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

    /// Takes what has arrived, up to a limit and without waiting, and looks after what waits.
    /// Whether more may have arrived.
    pub fn turn(&mut self) -> bool {
        if self.book.refresh() {
            self.know_peers();
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        let received = self.round(&mut buffer);
        self.buffer = buffer;
        self.acknowledge();
        let now = Instant::now();
        if now.saturating_duration_since(self.ticked) >= TICK {
            self.ticked = now;
            self.tick(now);
        }
        received == ROUND
    }

    /// How long the receiver may be left alone while nothing arrives. Nothing at all where it was
    /// for too long already, because there was other work.
    pub fn patience(&self) -> Duration {
        if self.carrier.lossy.is_some() {
            return Duration::from_millis(1);
        }
        let pause = if self.reassembly.is_waiting() || self.carrier.large().is_busy() {
            TICK
        } else if self.carrier.is_pacing.load(Ordering::Relaxed) {
            PACE
        } else {
            let until = |next: Instant| next.saturating_duration_since(self.ticked);
            self.next_call.map_or(REST, |next| until(next).clamp(NAP, REST))
        };
        (self.ticked + pause).saturating_duration_since(Instant::now())
    }

    /// The book is new, or has changed.
    fn know_peers(&mut self) {
        let own = self.own;
        self.peers = self.book.addresses().map(plain).filter(|peer| *peer != own).collect();
        self.peers.sort_unstable();
        self.peers.dedup();
        self.heard = vec![false; self.peers.len()];
        self.carrier.paths.retain(|to| self.is_known(to));
        self.carrier.large().retain(|to| self.is_known(to));
        self.carrier.troubles.know(self.peers.iter().copied());
        let here = self.book.ids().filter(|id| self.routes.contains(*id));
        self.carrier.seals.know(&self.peers, here.min().unwrap_or(Id::from(0)));
        self.call(Instant::now());
        self.carrier.greetings().retain(|peer, _| self.peers.binary_search(peer).is_ok());
    }

    /// Whether this is a peer's address, or the node's own.
    fn is_known(&self, address: SocketAddr) -> bool {
        plain(address) == self.own || self.peers.binary_search(&plain(address)).is_ok()
    }

    /// Takes what has arrived, up to a limit, without waiting.
    fn round(&mut self, buffer: &mut [u8]) -> usize {
        for received in 0..ROUND {
            match recvfrom(&self.carrier.socket, &mut *buffer, RecvFlags::DONTWAIT) {
                Ok((length, _, from)) => {
                    let from = from.and_then(|from| SocketAddr::try_from(from).ok());
                    let Some(from) = from else { continue };
                    add(&self.carrier.counters.datagrams_received, 1);
                    add(&self.carrier.counters.bytes_received, length as u64);
                    if let Err(refusal) = self.datagram(from, &mut buffer[..length]) {
                        self.carrier.refuse(from, refusal);
                    }
                }
                Err(e) => {
                    if e != rustix::io::Errno::AGAIN && e != rustix::io::Errno::INTR {
                        add(&self.carrier.counters.receive_failed, 1);
                    }
                    return received;
                }
            }
        }
        ROUND
    }

    /// Waits for a datagram, or for as long as what waits may be left alone.
    fn sleep(&self) {
        let patience = self.patience().min(NAP);
        let timeout = Timespec { tv_sec: 0, tv_nsec: patience.subsec_nanos().into() };
        let mut sockets = [PollFd::new(&self.carrier.socket, PollFlags::IN)];
        // Interrupted or not, the next round looks.
        let _ = poll(&mut sockets, Some(&timeout));
    }

    fn datagram(&mut self, from: SocketAddr, datagram: &mut [u8]) -> Result<(), Refusal> {
        if wire::is_of(Kind::Request, datagram) {
            // Peers with another key send them too, and their calls are trouble enough.
            let request = Request::open(&self.carrier.seals.keys(), datagram, from);
            let request = request.ok_or(Refusal::Exchanged)?;
            if let Some(listener) = self.carrier.listener.get() {
                listener(request);
            }
            return Ok(());
        } else if wire::is_of(Kind::Reply, datagram) {
            return Err(Refusal::Late); // requests leave by other sockets
        }
        let (kind, body) = self.carrier.seals.open(datagram, from)?;
        if let Some(probe) = Probe::read(kind, body) {
            self.probed(from, &probe);
            return Ok(());
        }
        if kind != Kind::Call
            && let Ok(peer) = self.peers.binary_search(&plain(from))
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
                    let carrier = &*self.carrier;
                    let mut send = |datagram: &mut [u8], to| carrier.send(datagram, to);
                    let (now, counters) = (Instant::now(), &carrier.counters);
                    let mut large = carrier.large();
                    large.acknowledged(from, &acknowledgement, now, counters, &mut send);
                }
                Ok(())
            }
            Kind::Greeting => {
                self.greeted(from, body);
                Ok(())
            }
            Kind::Call => {
                let call = Call::read(body)?;
                if self.is_from(call.src, from) {
                    let Heard { answer, is_made, is_new } = self.carrier.seals.hear(from, &call);
                    self.next_call = self.carrier.seals.next_call();
                    if let Some(answer) = answer {
                        self.carrier.send_sealed(&answer, from);
                    }
                    if is_new {
                        self.carrier.large().begin_anew(from);
                        self.carrier.greetings().remove(&plain(from));
                    }
                    if is_made {
                        // What came before both knew the same key and each other's start is over.
                        self.carrier.troubles.settle(from, &[Trouble::OtherKey, Trouble::NoLink]);
                        self.greet_one(from);
                    }
                }
                Ok(())
            }
            Kind::Request | Kind::Reply => Err(Refusal::Damaged), // taken above
        }
    }

    /// A peer asks for an echo, or sends one. From elsewhere it is not heard.
    fn probed(&self, from: SocketAddr, probe: &Probe) {
        let carrier = &*self.carrier;
        if !probe.is_echo && self.is_known(from) {
            let share = carrier.buffer / self.peers.len().clamp(SHARES.0, SHARES.1);
            carrier.probe(&probe.echo(share), from);
        } else if let Some(path) = carrier.paths.get(from).filter(|_| probe.is_echo) {
            path.echoed(probe, carrier);
        }
    }

    /// A peer says what it has to say of itself. From elsewhere it is not heard.
    fn greeted(&mut self, from: SocketAddr, greeting: &[u8]) {
        let from = plain(from);
        if greeting.len() <= LONGEST_GREETING && self.peers.binary_search(&from).is_ok() {
            let mut greetings = self.carrier.greetings();
            if greetings.get(&from).is_none_or(|before| before != greeting) {
                greetings.insert(from, greeting.to_vec());
            }
        }
    }

    /// Asks the peers for links that have not answered yet, if it is time.
    fn call(&mut self, now: Instant) {
        let carrier = &*self.carrier;
        carrier.seals.call(now, &mut |datagram, to| carrier.send_sealed(datagram, to));
        self.next_call = carrier.seals.next_call();
    }

    /// Greets the next of the peers, if it is time: one after the other, all within [`GREET`]. All
    /// of them hear at once what is new.
    fn greet(&mut self, now: Instant) {
        let mut count = usize::from(now >= self.next_greeting.1).min(self.peers.len());
        let news = self.carrier.news().take();
        if let Some(greeting) = news {
            (self.greeting, count) = (greeting, self.peers.len());
        }
        for _ in 0..count {
            let next = self.next_greeting.0 % self.peers.len();
            self.next_greeting = (next + 1, now + GREET / self.peers.len() as u32);
            self.greet_one(self.peers[next]);
        }
    }

    fn greet_one(&mut self, peer: SocketAddr) {
        if !self.greeting.is_empty() {
            let datagram = &mut self.datagram;
            datagram.clear();
            wire::begin(datagram, Kind::Greeting, self.carrier.cluster);
            datagram.extend_from_slice(&self.greeting);
            self.carrier.send(datagram, peer);
        }
    }

    fn messages(&mut self, from: SocketAddr, mut records: &[u8]) -> Result<(), Refusal> {
        // Records of one datagram come from one actor, so one look into the book does for all.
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
        let counters = &self.carrier.counters;
        if !self.routes.contains(fragment.dst) {
            add(&counters.nobody_here, 1);
            return;
        }
        if fragment.total as usize > self.carrier.largest {
            add(&counters.fragments_refused, 1);
            return;
        }
        let now = Instant::now();
        match self.reassembly.take(from, &fragment, bytes, now) {
            Taken::Kept => {}
            Taken::Complete(message) => {
                add(&counters.large_received, 1);
                self.deliver(from, fragment.src, fragment.dst, &message);
            }
            Taken::Damaged => add(&counters.damaged, 1),
            Taken::Useless => add(&counters.fragments_useless, 1),
            Taken::Refused => {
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

    fn deliver(&self, from: SocketAddr, src: Id, dst: Id, message: &[u8]) {
        let counters = &self.carrier.counters;
        if !self.routes.contains(dst) {
            let is_taken = self.routes.pass_on(src, dst, message);
            add(if is_taken { &counters.messages_received } else { &counters.nobody_here }, 1);
            return;
        }
        match codec::decode_message::<Msg>(message) {
            Ok((msg, weight)) => {
                add(&counters.messages_received, 1);
                // It lives here, as was just seen.
                let _ = self.routes.deliver(src, dst, msg, weight);
            }
            Err(_) => {
                add(&counters.damaged, 1);
                self.carrier.troubles.note(from, Trouble::Undecodable, from);
            }
        }
    }

    /// Whether this source lives at this address; counts it when not.
    fn is_from(&self, src: Id, from: SocketAddr) -> bool {
        let address = self.book.address(src);
        let right = address.is_some_and(|address| plain(address) == plain(from));
        if !right {
            add(&self.carrier.counters.wrong_source, 1);
            // Of the peer that it says it is, if it is one.
            self.carrier.troubles.note(address.unwrap_or(from), Trouble::WrongSource, from);
        }
        right
    }

    fn acknowledge(&mut self) {
        for (to, fragment) in self.to_answer.drain(..) {
            let bitmap = &mut self.bitmap;
            let Some(below) = self.reassembly.progress(to, &fragment, bitmap) else {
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
            wire::begin(datagram, Kind::Acknowledgement, self.carrier.cluster);
            acknowledgement.write(datagram);
            self.carrier.send(datagram, to);
        }
    }

    fn tick(&mut self, now: Instant) {
        let carrier = &*self.carrier;
        let mut send = |datagram: &mut [u8], to| carrier.send(datagram, to);
        carrier.is_pacing.store(false, Ordering::Relaxed);
        for path in carrier.paths.all() {
            let peer = self.peers.binary_search(&plain(path.to));
            let is_heard = peer.is_ok_and(|peer| std::mem::take(&mut self.heard[peer]));
            carrier.is_pacing.fetch_or(path.tick(is_heard, carrier, now), Ordering::Relaxed);
        }
        carrier.large().tick(now, &carrier.counters, &mut send);
        add(&carrier.counters.large_incomplete, self.reassembly.expire(now));
        if let Some(link) = &carrier.lossy {
            link.release(&carrier.socket, now);
        }
        self.call(now);
        self.greet(now);
    }
}
