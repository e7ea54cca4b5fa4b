//! Packs messages into the datagrams of the [earlier transport](crate::transport::compat).

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use stateright::actor::Id;

use crate::transport::bundle::Bundle;
use crate::transport::compat::path::{Admitted, Path};
use crate::transport::counters::add;
use crate::transport::socket::SharedSocket;
use crate::transport::wire::{self, HEADER, Kind};

/// The datagram being assembled for one peer. Invariant: `datagram` is either empty, or holds a
/// header and at least one message and is no longer than the MTU.
pub(super) struct Packer {
    path: Arc<Path>,
    datagram: Vec<u8>,
    /// Source and destination of the last message; `None` if there was none since the last flush.
    ids: Option<(Id, Id)>,
}

impl Packer {
    pub fn new(shared: &SharedSocket, to: SocketAddr, ids: (Id, Id)) -> Self {
        Packer { path: shared.paths.to(to, ids, shared), datagram: Vec::new(), ids: None }
    }

    /// Adds an encoded message to the datagram, or starts to send it in fragments.
    pub fn push(
        &mut self,
        shared: &SharedSocket,
        bundle: &mut Bundle,
        ids: (Id, Id),
        encoded: &[u8],
    ) {
        let Packer { path, datagram, .. } = self;
        let (ids @ (src, dst), size) = (*self.ids.insert(ids), path.size());
        if datagram.is_empty() {
            wire::begin(datagram, Kind::Messages, shared.cluster);
        }
        let record = datagram.len();
        let message = wire::begin_record(datagram, src, dst);
        if HEADER + (message - record) + encoded.len() > size {
            // The message is too large for one datagram and must be fragmented. Send the earlier
            // messages first, to preserve the order where possible.
            dispatch(shared, bundle, path, &mut datagram[..record], ids, false);
            datagram.clear();
            shared.send_all(bundle);
            add(&shared.counters.large_sent, 1);
            let mut send = |datagram: &mut [u8], to| shared.send(datagram, to);
            let (bytes, now) = (encoded.to_vec(), Instant::now());
            path.note_fragmented(ids, now);
            shared.fragmenter().start(path.to, ids, bytes, now, &shared.counters, &mut send);
            return;
        }
        datagram.extend_from_slice(encoded);
        wire::end_record(datagram, message);
        if datagram.len() > size {
            // The new message does not fit: send the earlier messages, and start the next datagram
            // with the new message.
            let end = datagram.len();
            dispatch(shared, bundle, path, &mut datagram[..record], ids, true);
            datagram.copy_within(record..end, HEADER);
            datagram.truncate(HEADER + end - record);
        }
    }

    /// Adds the datagram to the batch.
    pub fn finish(&mut self, shared: &SharedSocket, bundle: &mut Bundle) {
        if let Some(ids) = self.ids {
            dispatch(shared, bundle, &self.path, &mut self.datagram, ids, false);
            self.datagram.clear();
        }
    }

    /// Sends what flow control has queued, once the batch has left.
    pub fn pump(&mut self, shared: &SharedSocket) {
        if self.ids.take().is_some() {
            self.path.pump(shared);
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
