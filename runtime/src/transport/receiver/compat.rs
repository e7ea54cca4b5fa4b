//! Receives the datagrams of the [earlier transport](crate::transport::compat).

use std::net::SocketAddr;
use std::time::Instant;

use serde::de::DeserializeOwned;

use super::{IDLE_INTERVAL, Receiver};
use crate::codec;
use crate::transport::compat::fragmenter;
use crate::transport::compat::probe::Probe;
use crate::transport::compat::reassembly::{FragmentOutcome, answers};
use crate::transport::compat::session::HandshakeOutcome;
use crate::transport::counters::add;
use crate::transport::peer_errors::normalize;
use crate::transport::transfers::Event;
use crate::transport::wire::{self, Acknowledgement, Fragment, Handshake, Kind, Rejection};

/// Minimum and maximum number of shares into which the receive buffer is divided. Each peer may
/// fill one share. Eight shares are enough for any number of peers, since not all peers send bursts
/// at once.
const SHARES: (usize, usize) = (2, 8);

impl<Msg: DeserializeOwned> Receiver<Msg> {
    pub(super) fn on_compat_datagram(
        &mut self,
        from: SocketAddr,
        datagram: &mut [u8],
    ) -> Result<(), Rejection> {
        let (kind, body) = self.shared.sessions.open(datagram, from)?;
        if let Some(probe) = Probe::read(kind, body) {
            self.probed(from, &probe);
            return Ok(());
        }
        if kind != Kind::Handshake {
            self.on_heard(from);
        }
        match kind {
            Kind::Messages => self.messages(from, body, wire::record),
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
                    let mut large = shared.large_fragmenter();
                    if is_slow || large.is_addressed(&acknowledgement) {
                        shared.transfers.note_progress(now);
                    }
                    large.acknowledged(from, &acknowledgement, now, counters, &mut send);
                }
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
                        self.shared.large_fragmenter().restart(from);
                        self.large_reassembly.forget(from);
                        self.on_boot(from, handshake.boot_id);
                    }
                    if is_established {
                        self.on_established(from);
                    }
                }
                Ok(())
            }
            kind => self.on_notice(from, kind, body),
        }
    }

    /// Replies to a peer's path probe, or processes the peer's reply to a probe from this node.
    /// Datagrams from unknown addresses are ignored.
    fn probed(&self, from: SocketAddr, probe: &Probe) {
        let shared = &*self.shared;
        if !probe.is_echo && self.is_known(from) {
            let share = shared.buffer / self.peers.len().clamp(SHARES.0, SHARES.1);
            shared.probe(&probe.echo(share), from);
        } else if probe.is_for_quic() {
            if let Some(mut quic) = shared.quic() {
                quic.on_echo(from, probe.mark, Instant::now());
            }
        } else if let Some(path) = shared.paths.get(from).filter(|_| probe.is_echo) {
            path.echoed(probe, shared);
        }
    }

    /// Forgets a peer's earlier process, unless QUIC has met the new one first.
    fn on_boot(&self, peer: SocketAddr, boot_id: u128) {
        let shared = &*self.shared;
        if !shared.quic().is_some_and(|mut it| it.on_boot(peer, boot_id, shared, Instant::now())) {
            shared.greetings().remove(&normalize(peer));
        }
    }

    /// Sends the handshakes that are due.
    pub(super) fn handshake(&mut self, now: Instant) {
        let shared = &*self.shared;
        if self.next_handshake.is_some_and(|next| next <= now) {
            shared.sessions.postpone(&shared.responsive(), now + IDLE_INTERVAL);
        }
        shared.sessions.handshake(now, &mut |datagram, to| shared.send_sealed(datagram, to));
        self.next_handshake = shared.sessions.next_handshake();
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

    pub(super) fn acknowledge(&mut self) {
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
}
