//! The sending side of the transport, which packs messages for the same peer into shared datagrams.

use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use serde::Serialize;
use stateright::actor::Id;

use super::book::Reader;
use super::bundle::Bundle;
use super::compat::path::{Admitted, Path};
use super::counters::add;
use super::socket::SharedSocket;
use super::transfers::Purpose;
use super::wire::{self, HEADER, Kind};
use crate::codec::{self, CodecError};
use crate::driver::Outbox;

/// Capacity that an outbox keeps for encoding long messages, for all peers together.
const SPARE_BYTES: usize = 2 << 20;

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
