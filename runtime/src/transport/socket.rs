//! The socket, and the state that its senders and its receiver share.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use quinn_udp::{Transmit, UdpSocketState};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use stateright::actor::Id;

use super::bundle::Bundle;
use super::compat::fragmenter::Fragmenter;
use super::compat::path::{Paths, Sender};
use super::compat::probe::Probe;
use super::compat::session::Sessions;
use super::counters::{AtomicCounters, add};
use super::lossy::LossyLink;
use super::peer_errors::{ErrorTable, PeerErrorKind};
use super::quic::{Host, Quic, Route};
use super::request::Request;
use super::transfers::Transfers;
use super::wire::{self, Kind, Rejection};

/// The socket and state that a node's outboxes and its receiver share.
pub(super) struct SharedSocket {
    pub cluster: u64,
    pub mtu: usize,
    pub largest: usize,
    pub socket: UdpSocket,
    /// Size of the socket's receive buffer.
    pub buffer: usize,
    pub paths: Paths,
    /// Whether path MTU discovery is active for any peer, or flow control has queued datagrams.
    pub is_pacing: AtomicBool,
    pub sessions: Sessions,
    pub lossy: Option<LossyLink>,
    pub counters: AtomicCounters,
    pub troubles: ErrorTable,
    /// The latest greeting (self-description) received from each peer.
    pub greetings: Mutex<HashMap<SocketAddr, Vec<u8>>>,
    /// For how long each peer had sent nothing at the receiver's last tick.
    pub silences: Mutex<Vec<(SocketAddr, Duration)>>,
    /// A pending replacement for this node's greeting (its self-description). The local `Receiver`
    /// takes it and sends it to the peers.
    pub new_greeting: Mutex<Option<Vec<u8>>>,
    pub fragmenter: Mutex<Fragmenter>,
    pub large_fragmenter: Mutex<Fragmenter>,
    pub transfers: Transfers,
    /// `None` if the transport does not speak QUIC.
    pub quic: Option<Mutex<Quic>>,
    /// Sends and receives several datagrams at once, if the transport speaks QUIC.
    pub offload: Option<UdpSocketState>,
    pub listener: OnceLock<Listener>,
}

impl Sender for SharedSocket {
    fn mtu(&self) -> usize {
        self.mtu
    }

    fn buffer(&self) -> usize {
        self.buffer
    }

    fn send(&self, datagram: &mut [u8], to: SocketAddr) {
        SharedSocket::send(self, datagram, to);
    }

    fn probe(&self, probe: &Probe, to: SocketAddr) {
        SharedSocket::probe(self, probe, to);
    }

    fn set_limits(&self, to: SocketAddr, size: usize, window: usize) {
        self.fragmenter().set_limits(to, size, window);
        // Both windows together must leave space in the peer's buffer for short messages.
        self.large_fragmenter().set_limits(to, size, window / 4 * 3);
    }
}

impl Host for SharedSocket {
    fn send_packet(&self, bundle: &mut Bundle, packet: &[u8], to: SocketAddr) {
        if self.lossy.is_some() {
            return self.send_sealed(packet, to);
        }
        bundle.push(packet, to);
        if bundle.is_full() {
            self.send_all(bundle);
        }
    }

    fn send_bundle(&self, bundle: &mut Bundle) {
        self.send_all(bundle);
    }

    fn is_writable(&self) -> bool {
        let mut socket = [PollFd::new(&self.socket, PollFlags::OUT)];
        poll(&mut socket, Some(&Timespec::default())) != Ok(0)
    }

    fn send_segments(&self, contents: &[u8], size: usize, to: SocketAddr) -> bool {
        let packets = contents.chunks(size);
        let offload = self.offload.as_ref().filter(|it| it.max_gso_segments() >= packets.len());
        if let Some(offload) = offload.filter(|_| self.lossy.is_none()) {
            let segment_size = Some(size);
            let all = Transmit { destination: to, ecn: None, contents, segment_size, src_ip: None };
            match offload.try_send((&self.socket).into(), &all) {
                Ok(()) => {
                    add(&self.counters.datagrams_sent, packets.len() as u64);
                    add(&self.counters.bytes_sent, contents.len() as u64);
                    return true;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return false,
                Err(_) => {} // the device may lack segmentation
            }
        }
        let mut bundle = Bundle::default();
        packets.for_each(|packet| self.send_packet(&mut bundle, packet, to));
        self.send_all(&mut bundle);
        true
    }

    fn send_probe(&self, packet: &[u8], to: SocketAddr) {
        if let Ok(length) = self.transmit(packet, to) {
            self.count(to, Ok(length));
        }
    }

    fn has_session(&self, peer: SocketAddr) -> bool {
        self.sessions.answers(peer)
    }

    fn ask_for_echo(&self, src: Id, to: SocketAddr, number: u64) {
        self.probe(&Probe::beside_quic(src, number), to);
    }

    fn refuse(&self, from: SocketAddr, rejection: Rejection) {
        SharedSocket::refuse(self, from, rejection);
    }

    fn counters(&self) -> &AtomicCounters {
        &self.counters
    }

    fn transfers(&self) -> &Transfers {
        &self.transfers
    }
}

impl SharedSocket {
    /// Locks QUIC's state. After a panic in it, the transport goes on without QUIC.
    pub fn quic(&self) -> Option<MutexGuard<'_, Quic>> {
        self.quic.as_ref()?.lock().ok()
    }

    /// Returns which transport carries messages to a peer.
    pub fn route(&self, to: SocketAddr) -> Route {
        self.quic().map_or(Route::Compat, |quic| quic.route(to))
    }

    /// Sends the reply to a request. Unlike QUIC's packets, IPv4 may fragment it.
    pub fn send_reply(&self, datagram: &[u8], to: SocketAddr) {
        #[cfg(target_os = "linux")]
        if let Some(_no_other_sender) = self.quic() {
            use rustix::net::sockopt::{Ipv4PathMtuDiscovery, set_ip_mtu_discover};
            _ = set_ip_mtu_discover(&self.socket, Ipv4PathMtuDiscovery::DONT);
            self.send_sealed(datagram, to);
            _ = set_ip_mtu_discover(&self.socket, Ipv4PathMtuDiscovery::PROBE);
            return;
        }
        self.send_sealed(datagram, to);
    }

    /// Lists the peers that answer over QUIC.
    pub fn responsive(&self) -> Vec<SocketAddr> {
        self.quic().map(|quic| quic.responsive(Instant::now())).unwrap_or_default()
    }

    /// Ends the receiver's wait for the socket, with an empty datagram. If that is lost, a timer
    /// fires late.
    pub fn wake_receiver(&self) {
        let Ok(mut own) = self.socket.local_addr() else { return };
        match &mut own {
            SocketAddr::V4(own) if own.ip().is_unspecified() => own.set_ip(Ipv4Addr::LOCALHOST),
            SocketAddr::V6(own) if own.ip().is_unspecified() => own.set_ip(Ipv6Addr::LOCALHOST),
            _ => {}
        }
        _ = self.socket.send_to(&[], own);
    }

    /// Sends one of the transport's own messages, over QUIC if there is a connection.
    pub fn notify(&self, kind: Kind, body: &[u8], to: SocketAddr) {
        if let Some(mut quic) = self.quic()
            && quic.submit_datagram(to, kind, body)
        {
            return quic.flush(self, Instant::now());
        }
        let mut datagram = Vec::new();
        wire::begin(&mut datagram, kind, self.cluster);
        datagram.extend_from_slice(body);
        self.send(&mut datagram, to);
    }

    /// Encrypts a datagram in place, and sends it. It is dropped if the peer has no session.
    pub fn send(&self, datagram: &mut [u8], to: SocketAddr) {
        if self.seal(datagram, to) {
            self.send_sealed(datagram, to);
        }
    }

    /// Sends an already encrypted datagram, and counts the result.
    pub fn send_sealed(&self, datagram: &[u8], to: SocketAddr) {
        self.count(to, self.transmit(datagram, to));
    }

    /// Sends a path probe, or a reply to a probe. Errors are not counted, since an oversized probe
    /// is expected to fail.
    pub fn probe(&self, probe: &Probe, to: SocketAddr) {
        let mut datagram = probe.datagram(self.cluster);
        if self.sessions.seal(&mut datagram, to) {
            self.send_probe(&datagram, to);
        }
    }

    fn transmit(&self, datagram: &[u8], to: SocketAddr) -> io::Result<usize> {
        let result = match &self.lossy {
            None => self.socket.send_to(datagram, to).and_then(|sent| {
                if sent == datagram.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
            }),
            Some(link) => link.send(&self.socket, datagram, to),
        };
        result.map(|()| datagram.len())
    }

    /// Encrypts a datagram in place, and adds it to a batch, which is sent when full.
    pub fn send_with(&self, bundle: &mut Bundle, datagram: &mut [u8], to: SocketAddr) {
        if self.seal(datagram, to) {
            self.send_packet(bundle, datagram, to);
        }
    }

    pub fn send_all(&self, bundle: &mut Bundle) {
        bundle.send(&self.socket, |to, sent| self.count(to, sent));
    }

    /// Encrypts a datagram. Returns `false`, and counts a loss, if the peer has no session.
    fn seal(&self, datagram: &mut [u8], to: SocketAddr) -> bool {
        let is_sealed = self.sessions.seal(datagram, to);
        if !is_sealed {
            add(&self.counters.no_link, 1);
        }
        is_sealed
    }

    /// Counts the result of sending a datagram.
    fn count(&self, to: SocketAddr, sent: io::Result<usize>) {
        match sent {
            Ok(length) => {
                add(&self.counters.datagrams_sent, 1);
                add(&self.counters.bytes_sent, length as u64);
            }
            Err(error) => {
                add(&self.counters.send_failed, 1);
                self.troubles.note(to, PeerErrorKind::of(&error), to);
            }
        }
    }

    /// Counts a rejected incoming datagram.
    pub fn refuse(&self, from: SocketAddr, rejection: Rejection) {
        let counters = &self.counters;
        let (counter, trouble) = match rejection {
            Rejection::Foreign => (&counters.foreign, PeerErrorKind::Foreign),
            Rejection::OtherVersion => (&counters.foreign, PeerErrorKind::OtherVersion),
            Rejection::OtherCluster => (&counters.other_cluster, PeerErrorKind::OtherCluster),
            Rejection::Damaged => (&counters.damaged, PeerErrorKind::Damaged),
            Rejection::OtherKey => (&counters.other_key, PeerErrorKind::OtherKey),
            Rejection::Forged => (&counters.forged, PeerErrorKind::Forged),
            Rejection::NoLink => (&counters.of_no_link, PeerErrorKind::NoLink),
            Rejection::Late => return add(&counters.of_no_link, 1),
            Rejection::RotatingKey => return add(&counters.other_key, 1),
        };
        add(counter, 1);
        self.troubles.note(from, trouble, from);
    }

    /// Locks the peers' greetings, ignoring poisoning, since a greeting is replaced in one
    /// assignment.
    pub fn greetings(&self) -> MutexGuard<'_, HashMap<SocketAddr, Vec<u8>>> {
        self.greetings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the peers' silences, ignoring poisoning, since each is replaced in one assignment.
    pub fn silences(&self) -> MutexGuard<'_, Vec<(SocketAddr, Duration)>> {
        self.silences.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks this node's pending greeting, ignoring poisoning, since it is replaced in one
    /// assignment.
    pub fn new_greeting(&self) -> MutexGuard<'_, Option<Vec<u8>>> {
        self.new_greeting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Works like [`Self::fragmenter`] for large messages.
    pub fn large_fragmenter(&self) -> MutexGuard<'_, Fragmenter> {
        self.large_fragmenter.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the fragmenter, ignoring poisoning, since no update can panic halfway.
    pub fn fragmenter(&self) -> MutexGuard<'_, Fragmenter> {
        self.fragmenter.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The callback for incoming requests. It is wrapped in `AssertUnwindSafe` so that `UdpOutbox`,
/// which never calls it, stays unwind safe.
type Listener = AssertUnwindSafe<Box<dyn Fn(Request) + Send + Sync>>;
