//! When to open a connection to a peer, and which one to use.
//!
//! Both sides dial while they have no connection. They hardly back off, since that would
//! delay healing. So several connections may arise, and another does when the cluster key
//! changes. Both sides send on the one with the highest [rank](Link::rank). The others deliver what
//! they have, and then time out.
//!
//! A node that waits for an acknowledgement asks for one about every 200 ms. A connection ends
//! after 5 s without progress, however long its transfers take. Both nodes then dial every 200 ms,
//! and after 5 s of silence every second. A restarted node dials at once. An idle connection sends
//! a long packet every 2 s, and ends too if only short ones pass. A new cluster key opens a new
//! connection before the old one ends.
//!
//! # Falling back
//!
//! QUIC cannot connect over a path that drops its packets of 1,200 bytes, or to a peer that has it
//! switched off. Messages then have to take the earlier transport. Mere loss must not cause that,
//! so each attempt to connect goes with one short probe of that transport. Both need one round
//! trip, so loss stops them equally often. A node falls back only after [`ECHOES`] probes have come
//! back and no attempt has succeeded. A prompt echo brings the next attempt forward, so that takes
//! about a second on a short link. With a round trip above 3 s no echo counts, since a full queue
//! may then be what stops the handshakes. The node goes on dialing, and the first connection ends
//! the fallback. When a cluster begins to use QUIC, a link keeps the earlier transport until it
//! connects.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quinn_proto::Endpoint;

use super::io::{Host, Io};
use super::link::Link;
use super::tls::{Credentials, Identity};

/// Interval between attempts to connect; the longer one holds while messages get through anyway.
const DIAL_INTERVAL: Duration = Duration::from_millis(200);
const SLOW_DIAL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a silent peer is dialed at the short interval. Once Linux has forgotten the hardware
/// address of a dead machine, each packet to it takes up the socket's send buffer for seconds.
const EAGER: Duration = Duration::from_secs(5);

/// How many probes must come back in vain before messages take the earlier transport. Each halves
/// the chance that loss is the reason.
const ECHOES: u32 = 16;

/// An echo after so many further attempts proves nothing, since its own may have been given up.
const LATE_ECHO: u64 = HANDSHAKES as u64 / 2 - 1;

/// Maximum number of unfinished handshakes with one peer, in each direction.
const HANDSHAKES: usize = 8;

/// Which transport carries messages to a peer.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Route {
    Quic,
    /// Only urgent messages take the earlier transport, which has no forward secrecy.
    Connecting,
    Compat,
}

pub(super) struct Peer {
    pub links: Vec<Link>,
    /// Whether messages take the earlier transport until a connection is ready.
    pub falls_back: bool,
    probes: Probes,
    /// When it last had a connection, or answered the earlier transport.
    heard: Instant,
    /// The boot id from the latest handshake.
    boot_id: Option<u128>,
    /// The highest generation so far.
    generation: u64,
    pub next_dial: Instant,
}

/// The probes that go with the attempts to connect.
#[derive(Default)]
struct Probes {
    /// The number of the last one sent, and the highest whose echo can no longer count.
    sent: u64,
    settled: u64,
    /// How many have come back in time since the last connection.
    echoes: u32,
    /// Whether one has come back late, so that attempts need more time.
    is_late: bool,
}

impl Peer {
    pub fn new(now: Instant) -> Self {
        Peer {
            links: Vec::new(),
            falls_back: false,
            probes: Probes::default(),
            heard: now,
            boot_id: None,
            generation: 0,
            next_dial: now,
        }
    }

    /// Returns the connection on which to send.
    pub fn current(&self) -> Option<&Link> {
        self.links.iter().filter(|link| link.is_open()).max_by_key(|link| link.rank())
    }

    pub fn current_mut(&mut self) -> Option<&mut Link> {
        self.links.iter_mut().filter(|link| link.is_open()).max_by_key(|link| link.rank())
    }

    pub fn route(&self) -> Route {
        match self.current() {
            Some(_) => Route::Quic,
            None if self.falls_back => Route::Compat,
            None => Route::Connecting,
        }
    }

    /// Bounds the work that replayed first packets cause.
    pub fn may_accept(&self, now: Instant) -> bool {
        let recent =
            self.links.iter().filter(|it| !it.is_client() && now < it.since + DIAL_INTERVAL);
        recent.count() < HANDSHAKES
    }

    /// Adds a handshake, and ends the oldest if there are too many.
    pub fn add(&mut self, link: Link, now: Instant) {
        let is_alike = |it: &&mut Link| it.peer.is_none() && it.is_client() == link.is_client();
        let excess = self.links.iter_mut().rev().filter(is_alike).skip(HANDSHAKES - 1);
        excess.for_each(|link| link.close(now));
        self.links.push(link);
    }

    /// Opens the link at `index` for messages. Returns whether the peer has restarted.
    pub fn on_connected(&mut self, index: usize, other: Identity, now: Instant) -> bool {
        let is_stale = |link: &&mut Link| link.peer.is_some_and(|it| it.boot_id != other.boot_id);
        self.links.iter_mut().filter(is_stale).for_each(|link| link.close(now));
        self.links[index].peer = Some(other);
        self.generation = self.generation.max(other.generation);
        self.falls_back = false;
        let sent = self.probes.sent;
        self.probes = Probes { sent, settled: sent, ..Probes::default() };
        self.next_dial = self.next_dial.min(now + DIAL_INTERVAL);
        self.boot_id.replace(other.boot_id).is_some_and(|before| before != other.boot_id)
    }

    pub fn remove_closed(&mut self, endpoint: &mut Endpoint, io: &mut Io<'_>) {
        while let Some(index) = self.links.iter().position(Link::is_closed) {
            self.links.remove(index).discard(endpoint, io);
        }
    }

    /// Checks the connections.
    pub fn maintain(&mut self, address: SocketAddr, host: &dyn Host, now: Instant) {
        let current = self.current().map(|link| link.handle);
        for link in &mut self.links {
            link.maintain(current == Some(link.handle), host, now);
        }
        if current.is_some() || host.has_session(address) {
            self.heard = now;
        }
    }

    /// Returns the number of the probe for an attempt to connect, if that needs one.
    pub fn next_probe(&mut self) -> Option<u64> {
        self.is_probing().then(|| {
            self.probes.sent += 1;
            self.probes.sent
        })
    }

    /// Returns whether there is neither a connection nor the evidence that there can be none.
    fn is_probing(&self) -> bool {
        self.current().is_none() && self.probes.echoes < ECHOES
    }

    /// Counts a probe that has come back, and decides whether to fall back.
    pub fn on_echo(&mut self, address: SocketAddr, number: u64, now: Instant) {
        let Probes { sent, settled, .. } = self.probes;
        if number <= settled || sent < number || !self.is_probing() {
            return;
        }
        self.probes.settled = number;
        if sent - number >= LATE_ECHO {
            self.probes.is_late = true;
            return;
        }
        if number == sent {
            self.next_dial = now;
        }
        self.probes.echoes += 1;
        if self.probes.echoes == ECHOES {
            self.falls_back = true;
            tracing::warn!(
                peer = %address,
                "this peer answers, but not over QUIC: sending without congestion control and \
                 forward secrecy. QUIC needs a path and an `mtu` of 1,200 bytes"
            );
        }
    }

    /// Returns with how many of the newest keys to dial now.
    pub fn keys_to_dial(&mut self, keys: &[Credentials], now: Instant) -> usize {
        let is_used =
            |key: &_| self.links.iter().any(|link| link.key == *key && link.is_adequate(now));
        let wanted = keys.iter().take_while(|it| !is_used(&it.key)).count();
        if wanted == 0 || now < self.next_dial {
            return 0;
        }
        let is_eager = self.is_probing() && !self.probes.is_late && now < self.heard + EAGER;
        self.next_dial = now + if is_eager { DIAL_INTERVAL } else { SLOW_DIAL_INTERVAL };
        wanted
    }

    pub fn next_generation(&mut self) -> u64 {
        self.generation = self.generation.saturating_add(1);
        self.generation
    }
}
