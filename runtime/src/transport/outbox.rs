//! The sending side of the transport, which packs messages for the same peer into shared datagrams.

mod compat;

use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Instant;

use serde::Serialize;
use stateright::actor::Id;

use self::compat::Packer;
use super::book::Reader;
use super::bundle::Bundle;
use super::counters::add;
use super::quic::{Batch, Route, Stream, records};
use super::socket::SharedSocket;
use super::transfers::Purpose;
use crate::codec::{self, CodecError};
use crate::driver::Outbox;

/// Capacity that an outbox keeps for encoding long messages, for all peers together.
const SPARE_BYTES: usize = 2 << 20;

/// The bytes for one peer from which an outbox queues them without waiting for a flush.
const BATCH_BYTES: usize = 64 << 10;

/// An outbox that sends over UDP. Each actor has its own, and all share the node's socket.
///
/// Messages are normally sent at the next flush. They are sent earlier if there are many, or later
/// if flow control or congestion control queues them.
pub struct UdpOutbox<Msg> {
    shared: Arc<SharedSocket>,
    book: Reader,
    /// Maps each destination `Id` to the index of its node in `peers`.
    indexes: hashbrown::HashMap<Id, usize>,
    peers: Vec<Peer>,
    bundle: Bundle,
    purpose: fn(&Msg) -> Purpose,
    /// The way to the thread for [large](super::large) messages. Only the receiver's own thread has
    /// one, so such an outbox never wakes the receiver.
    large: Option<Box<SendLarge<Msg>>>,
}

/// Queues a message for a peer, with its source and destination. Returns `false` if it is dropped.
type SendLarge<Msg> =
    dyn Fn(SocketAddr, (Id, Id), Msg) -> bool + Send + Sync + UnwindSafe + RefUnwindSafe;

/// The messages for one peer since the last flush.
struct Peer {
    address: SocketAddr,
    /// `None` if there are none.
    route: Option<Route>,
    batch: Batch,
    packer: Option<Packer>,
}

impl<Msg> UdpOutbox<Msg> {
    pub(super) fn new(
        shared: Arc<SharedSocket>,
        book: Reader,
        purpose: fn(&Msg) -> Purpose,
        large: Option<Box<SendLarge<Msg>>>,
    ) -> Self {
        let (indexes, peers, bundle) = Default::default();
        Self { shared, book, indexes, peers, bundle, purpose, large }
    }

    fn index(&mut self, dst: Id) -> Option<usize> {
        if let Some(index) = self.indexes.get(&dst) {
            return Some(*index);
        }
        let address = self.book.address(dst)?;
        let known = self.peers.iter().position(|peer| peer.address == address);
        let index = known.unwrap_or_else(|| {
            self.peers.push(Peer { address, route: None, batch: Batch::default(), packer: None });
            self.peers.len() - 1
        });
        self.indexes.insert(dst, index);
        Some(index)
    }
}

impl<Msg: Serialize> Outbox<Msg> for UdpOutbox<Msg> {
    fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        let Some(index) = self.index(dst) else {
            return add(&self.shared.counters.no_address, 1);
        };
        let (shared, ids, purpose) = (&*self.shared, (src, dst), (self.purpose)(&msg));
        let peer = &mut self.peers[index];
        let route = *peer.route.get_or_insert_with(|| shared.route(peer.address));
        if route == Route::Connecting && purpose != Purpose::Urgent {
            return add(&shared.counters.no_link, 1);
        }
        let bytes = &mut peer.batch.bytes;
        let (record, message) = (bytes.len(), records::begin(bytes, ids));
        let arrivals = &shared.transfers.arrivals;
        match (codec::encode_within(&msg, bytes, shared.largest), &self.large) {
            (Ok(()), Some(_))
                if !arrivals.is_empty()
                    && arrivals.makes_needless(ids, purpose, &bytes[message..]) => {}
            (Ok(()), _) => {
                return peer.push(shared, &mut self.bundle, ids, purpose, (record, message));
            }
            (Err(CodecError::TooLong { .. }), Some(send)) => {
                add(&shared.counters.large_given_up, u64::from(!send(peer.address, ids, msg)));
            }
            (Err(_), _) => add(&shared.counters.not_sendable, 1),
        }
        bytes.truncate(record);
    }

    fn flush(&mut self) {
        flush(&self.shared, &mut self.peers, &mut self.bundle, self.large.is_none());
        if self.book.refresh() {
            self.indexes.clear();
            self.peers.clear();
        }
    }
}

impl Peer {
    /// Takes the record at the end of the batch's bytes, given its offset and that of its message.
    fn push(
        &mut self,
        shared: &SharedSocket,
        bundle: &mut Bundle,
        ids: (Id, Id),
        purpose: Purpose,
        (record, message): (usize, usize),
    ) {
        let Peer { address, batch, packer, .. } = self;
        add(&shared.counters.messages_sent, 1);
        if self.route != Some(Route::Quic) {
            let packer = packer.get_or_insert_with(|| Packer::new(shared, *address, ids));
            packer.push(shared, bundle, ids, &batch.bytes[message..]);
            return batch.clear();
        }
        records::end(&mut batch.bytes, message);
        let length = batch.bytes.len() - message;
        if length > shared.mtu {
            add(&shared.counters.large_sent, 1);
        }
        batch.records.push((Stream::of(purpose, length), batch.bytes.len() - record));
        if batch.bytes.len() >= BATCH_BYTES
            && let Some(mut quic) = shared.quic()
        {
            quic.submit(*address, batch, shared, Instant::now());
        }
    }
}

fn flush(shared: &SharedSocket, peers: &mut [Peer], bundle: &mut Bundle, may_wake: bool) {
    if peers.iter().all(|peer| peer.route.is_none()) {
        return;
    }
    if let Some(mut quic) = shared.quic() {
        let (now, mut needs_timers) = (Instant::now(), false);
        for Peer { address, batch, .. } in
            peers.iter_mut().filter(|it| it.route == Some(Route::Quic))
        {
            let is_urgent = |(stream, _): &(Stream, usize)| *stream == Stream::Urgent;
            needs_timers |= batch.records.is_empty() || !batch.records.iter().all(is_urgent);
            quic.submit(*address, batch, shared, now);
        }
        quic.flush(shared, now);
        if may_wake && needs_timers && quic.take_wakeup() {
            shared.wake_receiver();
        }
    }
    peers.iter_mut().flat_map(|peer| &mut peer.packer).for_each(|it| it.finish(shared, bundle));
    shared.send_all(bundle);
    let spare = (SPARE_BYTES / peers.len()).max(BATCH_BYTES);
    for Peer { route, batch, packer, .. } in peers.iter_mut().filter(|it| it.route.is_some()) {
        packer.iter_mut().for_each(|packer| packer.pump(shared));
        (*route, batch.has_logged) = (None, false);
        batch.clear();
        batch.bytes.shrink_to(spare);
    }
}
