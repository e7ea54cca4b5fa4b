//! The thread that encodes and decodes large messages, and keeps them for a protocol's retries.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::Id;

use crate::driver::Routes;
use crate::transport::PeerErrorKind;
use crate::transport::counters::add;
use crate::transport::quic::{Route, records};
use crate::transport::socket::SharedSocket;
use crate::transport::transfers::{BUFFERED_BYTES, Event, INBOX_WEIGHT, Purpose, Transfers};
use crate::transport::wire::{self, Fingerprint, Kind};
use crate::{allocator, codec};

/// Interval at which kept messages are checked for expiry.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

/// An unused copy is kept longer by this multiple of the time that its transfer took. A retry may
/// come only after the message has passed several more links and disks.
const RETENTION_FACTOR: u32 = 8;

/// The most pages in transit between two actors. A learner asks for rows and changes separately.
const PAGES: usize = 2;

pub(super) enum Job<Msg> {
    /// A message for a peer, with its source and destination, and a token that its outbox counts.
    Send(SocketAddr, (Id, Id), Msg, Arc<()>),
    Receive(SocketAddr, Event),
}

/// A message that was sent or received lately.
struct Kept<Msg> {
    peer: SocketAddr,
    name: Fingerprint,
    /// The message; `None` for a [`Purpose::Page`].
    msg: Option<Msg>,
    bytes: usize,
    used: Instant,
    /// The start and the end of the transfer.
    transfer: Range<Instant>,
    /// Lives until QUIC has delivered or lost the record.
    record: Weak<()>,
}

/// A part of a record, which is in transit until all its parts are dropped.
struct Part {
    bytes: Bytes,
    _in_transit: Arc<()>,
}

impl AsRef<[u8]> for Part {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Lists the long byte strings of a message.
pub(super) type Strings<Msg> = Box<dyn Fn(&Msg) -> Vec<Bytes> + Send>;

/// The thread's state. Its references are weak, so that it keeps no socket open.
pub(super) struct Worker<Msg> {
    routes: Weak<Routes<Msg>>,
    purpose: fn(&Msg) -> Purpose,
    strings: Strings<Msg>,
    sent: Vec<Kept<Msg>>,
    received: Vec<Kept<Msg>>,
}

impl<Msg: Clone + PartialEq + Serialize + DeserializeOwned> Worker<Msg> {
    pub fn new(
        routes: Weak<Routes<Msg>>,
        purpose: fn(&Msg) -> Purpose,
        strings: Strings<Msg>,
    ) -> Self {
        Worker { routes, purpose, strings, sent: Vec::new(), received: Vec::new() }
    }

    pub fn run(mut self, jobs: &Receiver<Job<Msg>>, shared: &Weak<SharedSocket>) {
        loop {
            // Also when nothing is kept, since other threads free what this one has decoded.
            let job = jobs.recv_timeout(EXPIRY_INTERVAL);
            let Some(shared) = shared.upgrade() else { return };
            match job {
                Ok(Job::Send(to, ids, msg, _token)) => self.send(&shared, to, ids, msg),
                Ok(Job::Receive(from, event)) => self.receive(&shared, from, event),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            expire(&mut self.sent, &shared.transfers, |it| it.is_in_transit(&shared));
            expire(&mut self.received, &shared.transfers, |_| false);
            allocator::release();
        }
    }

    fn send(&mut self, shared: &SharedSocket, to: SocketAddr, (src, dst): (Id, Id), msg: Msg) {
        let SharedSocket { transfers, counters, .. } = shared;
        let is_page = (self.purpose)(&msg) == Purpose::Page;
        let mut earlier =
            self.sent.iter_mut().filter(|it| (it.peer, it.name.0, it.name.1) == (to, src, dst));
        if is_page {
            if earlier.filter(|it| it.msg.is_none() && it.is_in_transit(shared)).count() >= PAGES {
                return;
            }
        } else if let Some(same) = earlier.find(|it| it.msg.as_ref() == Some(&msg)) {
            same.used = Instant::now();
            if !same.is_in_transit(shared) {
                notify(shared, Kind::Repeat, same.name, to);
            }
            return;
        }
        let queued = self.sent.iter().filter(|it| it.record.strong_count() > 0);
        let total: usize = queued.clone().map(|it| it.bytes).sum();
        let queued: usize = queued.filter(|it| it.peer == to).map(|it| it.bytes).sum();
        if queued + shared.large_fragmenter().queued(to) >= transfers.allowance {
            return add(&counters.large_given_up, 1);
        }
        let is_quic = shared.route(to) != Route::Compat;
        let encoded = working(transfers, || {
            let strings = if is_quic { (self.strings)(&msg) } else { Vec::new() };
            let parts = codec::encode_parts(&msg, strings).ok()?;
            let mut checksum = crc32fast::Hasher::new();
            parts.iter().for_each(|part| checksum.update(part));
            Some((parts, (src, dst, checksum.finalize())))
        });
        let Some((mut parts, name)) = encoded else { return add(&counters.not_sendable, 1) };
        let (bytes, now) = (parts.iter().map(Bytes::len).sum::<usize>(), Instant::now());
        if total + bytes > BUFFERED_BYTES {
            return add(&counters.large_given_up, 1);
        }
        add(&counters.messages_sent, 1);
        add(&counters.large_sent, 1);
        let record = if is_quic {
            parts.insert(0, records::header_of((src, dst), bytes).into());
            send_record(shared, to, parts)
        } else {
            let encoded = parts.remove(0).into(); // the only part, since nothing is shared
            let mut send = |datagram: &mut [u8], to| shared.send(datagram, to);
            shared.paths.to(to, (src, dst), shared).note_fragmented((src, dst), now);
            shared.large_fragmenter().start_named(to, name, encoded, now, counters, &mut send);
            Weak::new()
        };
        self.sent.push(Kept {
            peer: to,
            name,
            msg: (!is_page).then_some(msg),
            bytes,
            used: now,
            transfer: now..now,
            record,
        });
    }

    fn receive(&mut self, shared: &SharedSocket, peer: SocketAddr, event: Event) {
        let SharedSocket { transfers, counters, .. } = shared;
        let Some(routes) = self.routes.upgrade() else { return };
        let deliver = |(src, dst, _): Fingerprint, msg, weight: usize| {
            add(&counters.messages_received, 1);
            // This cannot fail: the receiver has found `dst` in the routes.
            let _ = routes.deliver(src, dst, msg, weight.min(INBOX_WEIGHT));
        };
        match event {
            Event::Arrived(name, encoded, reservation) => {
                let decoded = working(transfers, || codec::decode_large_message::<Msg>(&encoded));
                let (bytes, since) = (encoded.len(), reservation.since);
                drop((encoded, reservation));
                let Ok((msg, weight)) = decoded else {
                    shared.troubles.note(peer, PeerErrorKind::Undecodable, peer);
                    return add(&counters.damaged, 1);
                };
                if (self.purpose)(&msg) != Purpose::Page {
                    let (msg, used) = (Some(msg.clone()), Instant::now());
                    self.received.push(Kept {
                        peer,
                        name,
                        msg,
                        bytes,
                        used,
                        transfer: since..used,
                        record: Weak::new(),
                    });
                }
                deliver(name, msg, weight);
            }
            Event::Repeat(name) => match self.received.iter_mut().rfind(|it| it.name == name) {
                Some(Kept { msg: Some(msg), bytes, used, .. }) => {
                    *used = Instant::now();
                    deliver(name, msg.clone(), *bytes);
                }
                _ => notify(shared, Kind::Missing, name, peer),
            },
            // The protocol's next retry starts a new transfer.
            Event::Missing(name) => {
                self.sent.retain(|it| it.name != name || it.is_in_transit(shared));
            }
        }
    }
}

impl<Msg> Kept<Msg> {
    fn is_in_transit(&self, shared: &SharedSocket) -> bool {
        self.record.strong_count() > 0 || shared.large_fragmenter().is_sending(self.peer, self.name)
    }
}

/// Drops the messages that were not used lately, and the oldest beyond half the allowance. Each
/// pair of actors keeps its newest, since a node may send a request and forward its entry too. A
/// message that is being sent stays.
fn expire<Msg>(
    kept: &mut Vec<Kept<Msg>>,
    transfers: &Transfers,
    is_in_transit: impl Fn(&Kept<Msg>) -> bool,
) {
    let (now, mut total, mut pairs) = (Instant::now(), 0, HashSet::new());
    kept.reverse();
    kept.retain_mut(|it| {
        let is_wanted = pairs.insert((it.name.0, it.name.1)) || total <= transfers.allowance / 2;
        total += it.bytes;
        let has_space = is_wanted && total <= BUFFERED_BYTES;
        if is_in_transit(it) {
            (it.used, it.transfer.end) = (now, now);
            return true;
        }
        let extension = (it.transfer.end - it.transfer.start) * RETENTION_FACTOR;
        has_space && now.duration_since(it.used + extension) < transfers.retention
    });
    kept.reverse();
}

/// Runs `work`, which counts as progress of a transfer.
fn working<T>(transfers: &Transfers, work: impl FnOnce() -> T) -> T {
    transfers.is_working.store(true, Relaxed);
    let result = work();
    transfers.note_progress(Instant::now());
    transfers.is_working.store(false, Relaxed);
    result
}

/// Sends a datagram that names a message.
fn notify(shared: &SharedSocket, kind: Kind, name: Fingerprint, to: SocketAddr) {
    let mut body = Vec::new();
    wire::write_fingerprint(&mut body, name);
    shared.notify(kind, &body, to);
}

fn send_record(shared: &SharedSocket, to: SocketAddr, parts: Vec<Bytes>) -> Weak<()> {
    let in_transit = Arc::new(());
    let part = |bytes| Bytes::from_owner(Part { bytes, _in_transit: Arc::clone(&in_transit) });
    let record = parts.into_iter().map(part).collect();
    if let Some(mut quic) = shared.quic() {
        quic.submit_large(to, record, Instant::now());
        quic.flush(shared, Instant::now());
        if quic.take_wakeup() {
            shared.wake_receiver();
        }
    }
    Arc::downgrade(&in_transit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pair_of_actors_keeps_its_newest_message() {
        let (peer, used) = (([127, 0, 0, 1], 1).into(), Instant::now());
        let sizes = [(3, BUFFERED_BYTES), (1, 300), (2, 301), (1, 302), (1, 100)];
        let mut kept = Vec::from(sizes.map(|(src, bytes)| {
            let name = (Id::from(src), Id::from(0), 0);
            Kept {
                peer,
                name,
                msg: Some(()),
                bytes,
                used,
                transfer: used..used,
                record: Weak::new(),
            }
        }));
        expire(&mut kept, &Transfers::new(Duration::from_secs(600), 200), |_| false);
        assert_eq!(Vec::from_iter(kept.iter().map(|it| it.bytes)), [301, 302, 100]);
    }
}
