//! The sending side of the transport, which packs messages for the same peer into shared datagrams.

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use serde::Serialize;
use stateright::actor::Id;

use super::book::Reader;
use super::bundle::Bundle;
use super::counters::{AtomicCounters, add};
use super::fragmenter::Fragmenter;
use super::lossy::LossyLink;
use super::path::{Admitted, Path, Paths, Sender};
use super::peer_errors::{ErrorTable, PeerErrorKind};
use super::probe::Probe;
use super::request::Request;
use super::session::Sessions;
use super::transfers::{Purpose, Transfers};
use super::wire::{self, HEADER, Kind, Rejection};
use crate::codec::{self, CodecError};
use crate::driver::Outbox;

/// Capacity that an outbox keeps for encoding long messages, for all peers together.
const SPARE_BYTES: usize = 2 << 20;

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
    pub transfers: Transfers,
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
        self.transfers.fragmenter().set_limits(to, size, window / 4 * 3);
    }
}

impl SharedSocket {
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
        if self.sessions.seal(&mut datagram, to)
            && let Ok(length) = self.transmit(&datagram, to)
        {
            self.count(to, Ok(length));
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
    fn send_with(&self, bundle: &mut Bundle, datagram: &mut [u8], to: SocketAddr) {
        if self.lossy.is_some() {
            self.send(datagram, to);
        } else if self.seal(datagram, to) {
            bundle.push(datagram, to);
        }
        if bundle.is_full() {
            self.send_all(bundle);
        }
    }

    fn send_all(&self, bundle: &mut Bundle) {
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

    /// Locks the fragmenter, ignoring poisoning, since no update can panic halfway.
    pub fn fragmenter(&self) -> MutexGuard<'_, Fragmenter> {
        self.fragmenter.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The callback for incoming requests. It is wrapped in `AssertUnwindSafe` so that [`UdpOutbox`],
/// which never calls it, stays unwind safe.
type Listener = AssertUnwindSafe<Box<dyn Fn(Request) + Send + Sync>>;

/// An outbox that sends over UDP. Each actor has its own, and all share the node's socket.
///
/// Messages are encoded straight into their peer's datagram. The datagram is normally sent at the
/// next flush. It is sent earlier if the batch of outgoing datagrams fills up, or later if flow
/// control queues it.
pub struct UdpOutbox<Msg> {
    shared: Arc<SharedSocket>,
    book: Reader,
    /// Maps each destination `Id` to the index of its node in `peers`.
    indexes: hashbrown::HashMap<Id, usize>,
    peers: Vec<Peer>,
    bundle: Bundle,
    large: Option<LargeSender<Msg>>,
}

/// An outbox's way to the thread for [large](super::large) messages.
pub(super) struct LargeSender<Msg> {
    pub purpose: fn(&Msg) -> Purpose,
    pub send: Box<SendLarge<Msg>>,
}

/// Queues a message for a peer, with its source and destination. Returns `false` if it is dropped.
type SendLarge<Msg> =
    dyn Fn(SocketAddr, (Id, Id), Msg) -> bool + Send + Sync + UnwindSafe + RefUnwindSafe;

/// The datagram being assembled for one peer. Invariant: `datagram` is either empty, or holds a
/// header and at least one message and is no longer than the MTU.
struct Peer {
    path: Arc<Path>,
    datagram: Vec<u8>,
    /// Source and destination of the last message; `None` if there was none since the last flush.
    ids: Option<(Id, Id)>,
}

impl<Msg> UdpOutbox<Msg> {
    pub(super) fn new(
        shared: Arc<SharedSocket>,
        book: Reader,
        large: Option<LargeSender<Msg>>,
    ) -> Self {
        let (indexes, peers, bundle) = Default::default();
        Self { shared, book, indexes, peers, bundle, large }
    }

    fn index(&mut self, src: Id, dst: Id) -> Option<usize> {
        if let Some(index) = self.indexes.get(&dst) {
            return Some(*index);
        }
        let address = self.book.address(dst)?;
        let known = self.peers.iter().position(|peer| peer.path.to == address);
        let index = known.unwrap_or_else(|| {
            let path = self.shared.paths.to(address, (src, dst), &*self.shared);
            let datagram = Vec::with_capacity(self.shared.mtu);
            self.peers.push(Peer { path, datagram, ids: None });
            self.peers.len() - 1
        });
        self.indexes.insert(dst, index);
        Some(index)
    }
}

impl<Msg: Serialize> Outbox<Msg> for UdpOutbox<Msg> {
    fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        let Some(index) = self.index(src, dst) else {
            add(&self.shared.counters.no_address, 1);
            return;
        };
        let shared = &*self.shared;
        let spare = (SPARE_BYTES / self.peers.len()).max(wire::LARGEST_DATAGRAM);
        let Peer { path, datagram, ids } = &mut self.peers[index];
        let (ids, size) = (*ids.insert((src, dst)), path.size());
        if datagram.is_empty() {
            wire::begin(datagram, Kind::Messages, shared.cluster);
        }
        let record = datagram.len();
        let message = wire::begin_record(datagram, src, dst);
        let encoded = codec::encode_within(&msg, datagram, shared.largest);
        let arrivals = &shared.transfers.arrivals;
        let is_needless = |large: &LargeSender<Msg>| {
            !arrivals.is_empty()
                && arrivals.makes_needless(ids, (large.purpose)(&msg), &datagram[message..])
        };
        if encoded.is_err() || self.large.as_ref().is_some_and(is_needless) {
            datagram.truncate(if record == HEADER { 0 } else { record });
            datagram.shrink_to(spare);
            match (encoded, &self.large) {
                (Ok(()), _) => {}
                (Err(CodecError::TooLong { .. }), Some(large)) => {
                    path.note_fragmented(ids, Instant::now());
                    let is_queued = (large.send)(path.to, ids, msg);
                    add(&shared.counters.large_given_up, u64::from(!is_queued));
                }
                (Err(_), _) => add(&shared.counters.not_sendable, 1),
            }
            return;
        }
        add(&shared.counters.messages_sent, 1);
        if HEADER + (datagram.len() - record) > size {
            // The message is too large for one datagram and must be fragmented. Send the earlier
            // messages first, to preserve the order where possible.
            let bytes = datagram[message..].to_vec();
            datagram.truncate(record);
            dispatch(shared, &mut self.bundle, path, datagram, ids, false);
            datagram.clear();
            shared.send_all(&mut self.bundle);
            datagram.shrink_to(spare);
            add(&shared.counters.large_sent, 1);
            let mut send = |datagram: &mut [u8], to| shared.send(datagram, to);
            let now = Instant::now();
            path.note_fragmented(ids, now);
            shared.fragmenter().start(path.to, ids, bytes, now, &shared.counters, &mut send);
            return;
        }
        wire::end_record(datagram, message);
        if datagram.len() > size {
            // The new message does not fit: send the earlier messages, and start the next datagram
            // with the new message.
            let end = datagram.len();
            dispatch(shared, &mut self.bundle, path, &mut datagram[..record], ids, true);
            datagram.copy_within(record..end, HEADER);
            datagram.truncate(HEADER + end - record);
        }
    }

    fn flush(&mut self) {
        for Peer { path, datagram, ids } in &mut self.peers {
            if let Some(ids) = *ids {
                dispatch(&self.shared, &mut self.bundle, path, datagram, ids, false);
                datagram.clear();
            }
        }
        self.shared.send_all(&mut self.bundle);
        for Peer { path, ids, .. } in &mut self.peers {
            if ids.take().is_some() {
                path.pump(&*self.shared);
            }
        }
        if self.book.refresh() {
            self.indexes.clear();
            self.peers.clear();
        }
    }
}

/// Adds a non-empty datagram to the batch, unless flow control queues or drops it.
fn dispatch(
    shared: &SharedSocket,
    bundle: &mut Bundle,
    path: &Path,
    datagram: &mut [u8],
    ids: (Id, Id),
    is_full: bool,
) {
    if datagram.len() <= HEADER {
        return;
    }
    match path.admit(datagram, ids, is_full) {
        Admitted::Now => shared.send_with(bundle, datagram, path.to),
        Admitted::Later => {
            // Send the batched datagrams now, so that the datagram that flow control has just
            // queued cannot overtake them.
            shared.send_all(bundle);
            shared.is_pacing.store(true, Ordering::Relaxed);
        }
        Admitted::Never => add(&shared.counters.send_failed, 1),
    }
}
