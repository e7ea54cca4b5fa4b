//! The border between QUIC and the rest of the transport.

use std::net::SocketAddr;
use std::time::Instant;

use bytes::Bytes;
use stateright::actor::Id;

use crate::transport::bundle::Bundle;
use crate::transport::counters::AtomicCounters;
use crate::transport::transfers::{Event, Transfers};
use crate::transport::wire::Rejection;

/// What QUIC needs of its transport.
pub(in crate::transport) trait Host {
    /// Adds a datagram to a batch.
    fn send_packet(&self, bundle: &mut Bundle, packet: &[u8], to: SocketAddr);
    /// Sends a batch.
    fn send_bundle(&self, bundle: &mut Bundle);
    /// Returns whether half of the send buffer is free.
    fn is_writable(&self) -> bool;
    /// Sends consecutive datagrams of `size` bytes. Returns `false` if the send buffer is full.
    fn send_segments(&self, packets: &[u8], size: usize, to: SocketAddr) -> bool;
    /// Sends a datagram that may be too long for the path.
    fn send_probe(&self, packet: &[u8], to: SocketAddr);
    /// Returns whether a peer answers the earlier transport's handshakes.
    fn has_session(&self, peer: SocketAddr) -> bool;
    /// Sends a peer one short probe of the earlier transport, in the name of a local actor.
    fn ask_for_echo(&self, src: Id, to: SocketAddr, number: u64);
    /// Counts a rejected datagram.
    fn refuse(&self, from: SocketAddr, rejection: Rejection);
    fn counters(&self) -> &AtomicCounters;
    fn transfers(&self) -> &Transfers;
}

/// Something that has arrived from a peer.
pub(in crate::transport) enum Received {
    /// A connection is ready.
    Connected { has_restarted: bool },
    /// Some authenticated packet.
    Packet,
    /// A [kind](crate::transport::wire::Kind), and its body.
    Datagram(Bytes),
    /// Whole records.
    Records(Bytes),
    /// A large message, with its source and destination.
    Large((Id, Id), Event),
}

#[derive(Default)]
pub(super) struct Buffers {
    pub packets: Vec<u8>,
    pub bundle: Bundle,
}

/// What a connection needs in order to send.
pub(super) struct Io<'a> {
    pub host: &'a dyn Host,
    pub now: Instant,
    pub buffers: &'a mut Buffers,
}

impl Io<'_> {
    /// Sends the batched datagrams.
    pub fn finish(&mut self) {
        self.host.send_bundle(&mut self.buffers.bundle);
    }
}
