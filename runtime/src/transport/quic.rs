//! Carries messages over QUIC (RFC 9000), by `quinn-proto`, which does no I/O of its own.
//!
//! Two processes share one connection, which either may open ([`peer`]). TLS 1.3 proves that both
//! have the cluster key, and says who they are ([`tls`]). A broken connection loses its messages,
//! as any network may.
//!
//! - Messages are [`records`] on a few long-lived [streams](Stream), so that long messages
//!   do not hold up short ones. Each stream has a bounded [`queue`].
//! - Urgent messages are QUIC datagrams (RFC 9221). They pass all queues, and up to a low rate also
//!   the congestion window ([`congestion`]).
//!
//! Senders and the receiver drive this state under one lock. Nothing is delivered under that lock,
//! since a listener may send.

mod config;
mod congestion;
mod io;
mod link;
mod mtu;
mod peer;
mod queue;
pub(super) mod records;
#[cfg(test)]
mod tests;
mod tls;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use hashbrown::HashMap;
use quinn_proto::{DatagramEvent, Endpoint, Incoming};
use stateright::actor::Id;

pub(super) use self::config::{SMALLEST_PATH, is_quic};
pub(super) use self::io::{Host, Received};
pub(super) use self::peer::Route;
pub(super) use self::queue::{Batch, Stream};

use self::config::Settings;
use self::io::{Buffers, Io};
use self::link::Link;
use self::peer::Peer;
use self::tls::{Credentials, Identity};
use super::TransportConfig;
use super::book::AddressBook;
use super::counters::add;
use super::key::Key;
use super::peer_errors::normalize;
use super::stats::LinkStats;
use super::wire::{Kind, Rejection};

/// Minimum interval between checks of each peer's connections.
const MAINTENANCE: Duration = Duration::from_millis(50);

/// The time without a turn after which the receiver counts as stalled.
const STALL: Duration = Duration::from_millis(500);

/// How late a timer may fire before a sender wakes the receiver for it.
const TIMER_SLACK: Duration = Duration::from_millis(2);

/// A transport's QUIC endpoint and connections.
pub(super) struct Quic {
    endpoint: Endpoint,
    settings: Settings,
    /// One for each cluster key, newest first.
    credentials: Vec<Credentials>,
    own: Identity,
    book: AddressBook,
    peers: HashMap<SocketAddr, Peer>,
    /// Whether this side opens connections. It always accepts them.
    is_dialing: bool,
    next_maintenance: Instant,
    /// Until when the receiver sleeps, if it does.
    sleeps_until: Option<Instant>,
    buffers: Buffers,
}

impl Quic {
    /// Creates the endpoint. Returns `None` if there is no key.
    pub fn new(config: &TransportConfig, boot_id: u128, book: AddressBook) -> Option<Self> {
        let settings = Settings::of(config);
        let credentials = Credentials::of(&config.keys, config.cluster);
        let own = Identity { actor: Id::from(0), boot_id, generation: 0 };
        Some(Quic {
            endpoint: config::endpoint(credentials.first()?.server(own)),
            settings,
            credentials,
            own,
            book,
            peers: HashMap::new(),
            is_dialing: false,
            next_maintenance: Instant::now(),
            sleeps_until: None,
            buffers: Buffers::default(),
        })
    }

    /// Opens connections from now on. A peer that is in contact keeps the earlier transport until
    /// its connection is ready.
    pub fn start_dialing(&mut self, host: &dyn Host) {
        if !std::mem::replace(&mut self.is_dialing, true) {
            for (address, peer) in &mut self.peers {
                peer.falls_back = peer.current().is_none() && host.has_session(*address);
            }
        }
    }

    /// Closes all connections, which need a receiver. Later messages take the earlier transport.
    pub fn stop(&mut self, host: &dyn Host, now: Instant) {
        self.close(host, now, |_, _| true);
        self.peers.clear();
    }

    /// Returns whether nobody reads acknowledgements, so that connections may have ended unnoticed.
    pub fn is_stalled(&self, now: Instant) -> bool {
        now > self.next_maintenance + STALL
    }

    /// Replaces the set of peers. `actor` is a local one, by which they know this process.
    pub fn set_peers(&mut self, peers: &[SocketAddr], actor: Id, host: &dyn Host, now: Instant) {
        let book = self.book.clone();
        self.close(host, now, |address, link| {
            !peers.contains(&address) || link.peer.is_some_and(|it| !it.is_at(address, &book))
        });
        self.peers.retain(|address, _| peers.contains(address));
        for address in peers {
            self.peers.entry(*address).or_insert_with(|| Peer::new(now));
        }
        (self.own.actor, self.next_maintenance) = (actor, now);
    }

    /// Replaces the cluster keys, and closes the connections under any other key.
    pub fn renew(&mut self, keys: &[Key], host: &dyn Host, now: Instant) {
        if keys.is_empty() {
            return;
        }
        self.credentials = Credentials::of(keys, self.settings.cluster);
        self.close(host, now, |_, link| !keys.contains(&link.key));
        self.peers.values_mut().for_each(|peer| peer.next_dial = now);
        self.next_maintenance = now;
    }

    /// Closes the connections to a peer's earlier processes. Returns whether one to this is open.
    pub fn on_boot(
        &mut self,
        at: SocketAddr,
        boot_id: u128,
        host: &dyn Host,
        now: Instant,
    ) -> bool {
        self.close(host, now, |address, link| {
            address == normalize(at) && link.peer.is_some_and(|it| it.boot_id != boot_id)
        });
        self.route(at) == Route::Quic
    }

    /// Notes that a peer has answered [`Host::ask_for_echo`].
    pub fn on_echo(&mut self, from: SocketAddr, number: u64, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&normalize(from)) {
            peer.on_echo(from, number, now);
        }
    }

    /// Returns which transport carries messages to a peer.
    pub fn route(&self, to: SocketAddr) -> Route {
        self.peers
            .get(&normalize(to))
            .filter(|_| self.is_dialing)
            .map_or(Route::Compat, Peer::route)
    }

    /// Lists the peers that have acknowledged a packet lately.
    pub fn responsive(&self, now: Instant) -> Vec<SocketAddr> {
        let links = self.peers.iter().filter_map(|(at, peer)| Some((at, peer.current()?)));
        links.filter(|(_, link)| link.is_responsive(now)).map(|(at, _)| *at).collect()
    }

    pub fn stats(&self, to: SocketAddr, now: Instant) -> Option<LinkStats> {
        Some(self.peers.get(&normalize(to))?.current()?.stats(now))
    }

    /// Queues a batch for the next [`flush`](Self::flush), and empties it.
    pub fn submit(&mut self, to: SocketAddr, batch: &mut Batch, host: &dyn Host, now: Instant) {
        let links = self.peers.values().flat_map(|peer| &peer.links);
        let free = self.settings.kept.saturating_sub(links.map(|link| link.queued).sum());
        match self.link_to(to) {
            Some(link) => link.submit(batch, free, host, now),
            None => add(&host.counters().no_link, 1),
        }
        batch.clear();
    }

    /// Queues the record of a large message. The caller bounds their memory.
    pub fn submit_large(&mut self, to: SocketAddr, record: Vec<Bytes>, now: Instant) {
        if let Some(link) = self.link_to(to) {
            link.submit_large(record, now);
        }
    }

    /// Queues one of the transport's own messages. Returns `false` if there is no connection.
    pub fn submit_datagram(&mut self, to: SocketAddr, kind: Kind, body: &[u8]) -> bool {
        self.link_to(to).is_some_and(|link| link.submit_datagram(kind, body))
    }

    /// Sends what congestion control allows.
    pub fn flush(&mut self, host: &dyn Host, now: Instant) {
        let mut io = Io { host, now, buffers: &mut self.buffers };
        let links = self.peers.values_mut().flat_map(|peer| &mut peer.links);
        links.filter(|link| link.is_touched).for_each(|link| link.transmit(&mut io));
        io.finish();
    }

    /// Returns when the receiver must wake, if it would otherwise sleep until `latest`.
    pub fn sleep(&mut self, latest: Instant) -> Instant {
        *self.sleeps_until.insert(self.due().map_or(latest, |due| due.min(latest)))
    }

    /// Returns whether the caller must wake the receiver, which would sleep past a timer.
    pub fn take_wakeup(&mut self) -> bool {
        let due = self.due();
        self.sleeps_until.take_if(|until| due.is_some_and(|it| it + TIMER_SLACK < *until)).is_some()
    }

    /// Handles packets and timers, and appends what has arrived to `received`.
    pub fn turn(
        &mut self,
        packets: &mut Vec<(SocketAddr, BytesMut)>,
        received: &mut Vec<(SocketAddr, Received)>,
        host: &dyn Host,
        now: Instant,
    ) {
        self.sleeps_until = None;
        for (from, packet) in packets.drain(..) {
            // The earlier transport's handshake tells the operator why a peer cannot connect.
            if !self.on_packet(normalize(from), packet, now) {
                host.refuse(from, Rejection::Late);
            }
        }
        let Quic { endpoint, own, book, buffers, .. } = self;
        let (mut io, mut has_connected) = (Io { host, now, buffers }, false);
        for (address, peer) in &mut self.peers {
            for index in 0..peer.links.len() {
                let link = &mut peer.links[index];
                if !link.is_touched && link.due.is_none_or(|due| now < due) {
                    continue;
                }
                if let Some(other) = link.poll(endpoint, now) {
                    if other.boot_id == own.boot_id || !other.is_at(*address, book) {
                        add(&host.counters().wrong_source, 1);
                        link.close(now);
                        continue;
                    }
                    let has_restarted = peer.on_connected(index, other, now);
                    received.push((*address, Received::Connected { has_restarted }));
                    has_connected = true;
                }
                peer.links[index].read(host, now, &mut |it| received.push((*address, it)));
            }
            peer.remove_closed(endpoint, &mut io);
        }
        if has_connected {
            self.start_dialing(host);
        }
        if self.is_dialing && now >= self.next_maintenance {
            self.next_maintenance = now + MAINTENANCE;
            self.maintain(host, now);
        }
        self.flush(host, now);
    }

    fn link_to(&mut self, to: SocketAddr) -> Option<&mut Link> {
        self.peers.get_mut(&normalize(to)).and_then(Peer::current_mut)
    }

    fn due(&self) -> Option<Instant> {
        self.peers.values().flat_map(|peer| &peer.links).filter_map(|link| link.due).min()
    }

    /// Returns whether the packet was of use.
    fn on_packet(&mut self, from: SocketAddr, packet: BytesMut, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&from) else { return false };
        match self.endpoint.handle(now, from, None, None, packet, &mut Vec::new()) {
            Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                let link = peer.links.iter_mut().find(|link| link.handle == handle);
                link.is_some_and(|link| link.on_packet(event, now))
            }
            Some(DatagramEvent::NewConnection(incoming)) => self.accept(incoming, now).is_some(),
            // An unauthenticated packet gets no answer.
            Some(DatagramEvent::Response(_)) | None => false,
        }
    }

    fn accept(&mut self, incoming: Incoming, now: Instant) -> Option<()> {
        let credentials = self.credentials.iter().find(|it| it.has_made(incoming.orig_dst_cid()));
        let peer = self.peers.get_mut(&incoming.remote_address()).filter(|it| it.may_accept(now));
        let Some((credentials, peer)) = credentials.zip(peer) else {
            self.endpoint.ignore(incoming);
            return None;
        };
        let link =
            Link::accept(&mut self.endpoint, incoming, credentials, self.own, &self.settings, now)?;
        peer.add(link, now);
        Some(())
    }

    fn maintain(&mut self, host: &dyn Host, now: Instant) {
        let Quic { endpoint, settings, credentials, .. } = self;
        for (address, peer) in &mut self.peers {
            peer.maintain(*address, host, now);
            let keys = peer.keys_to_dial(credentials, now);
            if keys > 0
                && host.has_session(*address)
                && let Some(number) = peer.next_probe()
            {
                host.ask_for_echo(self.own.actor, *address, number);
            }
            // The newest key comes last, and so has the highest generation.
            for credentials in credentials[..keys].iter().rev() {
                let own = Identity { generation: peer.next_generation(), ..self.own };
                if let Some(link) = Link::dial(endpoint, *address, credentials, own, settings, now)
                {
                    peer.add(link, now);
                }
            }
        }
    }

    fn close(
        &mut self,
        host: &dyn Host,
        now: Instant,
        selects: impl Fn(SocketAddr, &Link) -> bool,
    ) {
        let mut io = Io { host, now, buffers: &mut self.buffers };
        for (address, peer) in &mut self.peers {
            let selected = peer.links.iter_mut().filter(|link| selects(*address, link));
            selected.for_each(|link| link.close(now));
            peer.remove_closed(&mut self.endpoint, &mut io);
        }
        io.finish();
    }
}
