//! Receives the datagrams of the [earlier transport](crate::transport::compat).

use std::net::SocketAddr;
use std::time::Instant;

use serde::de::DeserializeOwned;

use super::Receiver;
use crate::codec;
use crate::transport::compat::fragmenter;
use crate::transport::compat::probe::Probe;
use crate::transport::compat::reassembly::{FragmentOutcome, answers};
use crate::transport::counters::add;
use crate::transport::transfers::Event;
use crate::transport::wire::{self, Acknowledgement, Fragment, Kind, Record, Rejection};

/// Minimum and maximum number of shares into which the receive buffer is divided. Each peer may
/// fill one share. Eight shares are enough for any number of peers, since not all peers send bursts
/// at once.
const SHARES: (usize, usize) = (2, 8);

impl<Msg: DeserializeOwned> Receiver<Msg> {
    /// Replies to a peer's path probe, or processes the peer's reply to a probe from this node.
    /// Datagrams from unknown addresses are ignored.
    pub(super) fn probed(&self, from: SocketAddr, probe: &Probe) {
        let shared = &*self.shared;
        if !probe.is_echo && self.is_known(from) {
            let share = shared.buffer / self.peers.len().clamp(SHARES.0, SHARES.1);
            shared.probe(&probe.echo(share), from);
        } else if let Some(path) = shared.paths.get(from).filter(|_| probe.is_echo) {
            path.echoed(probe, shared);
        }
    }

    /// Sends the handshakes that are due.
    pub(super) fn handshake(&mut self, now: Instant) {
        let shared = &*self.shared;
        shared.sessions.handshake(now, &mut |datagram, to| shared.send_sealed(datagram, to));
        self.next_handshake = shared.sessions.next_handshake();
    }

    pub(super) fn messages(
        &mut self,
        from: SocketAddr,
        mut records: &[u8],
    ) -> Result<(), Rejection> {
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

    pub(super) fn fragment(&mut self, from: SocketAddr, fragment: Fragment, bytes: &[u8]) {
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
