//! The messages of one stream, from their outbox until the peer has acknowledged them.
//!
//! A chain's entries have one stream, so that they arrive in order. Pages for a learner have
//! another, and so do other messages of up to 64 KiB, of up to 8 MiB, and beyond.
//!
//! A node bounds the queues by a share of its `memory`. A stream takes no more while its oldest
//! message is older than 5 s. A resend is dropped while an equal message is unacknowledged, except
//! for short ones that have left already.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use bytes::Bytes;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use quinn_proto::{Connection, Dir, StreamId};
use xxhash_rust::xxh3::xxh3_64;

use crate::transport::transfers::{Purpose, SHORT};

/// Maximum bytes that QUIC is given at once. Acknowledgements are noticed in these units.
const PIECE: usize = 64 << 10;

/// The length below which a copy costs less than waiting for the protocol's next retry.
const TINY: usize = 256;

/// A connection's streams in each direction. All but the first share the link evenly.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Stream {
    /// Urgent messages that do not fit into a datagram.
    Urgent,
    Short,
    Long,
    Log,
    Pages,
    /// Messages above the transport's `largest`.
    Large,
}

impl Stream {
    pub const COUNT: usize = Stream::Large as usize + 1;

    pub fn of(purpose: Purpose, length: usize) -> Self {
        match purpose {
            Purpose::Urgent => Stream::Urgent,
            Purpose::Log => Stream::Log,
            Purpose::Page => Stream::Pages,
            _ if length > SHORT => Stream::Long,
            _ => Stream::Short,
        }
    }
}

/// The records that an outbox has collected for one peer.
#[derive(Default)]
pub struct Batch {
    pub bytes: Vec<u8>,
    /// Each record's stream and length.
    pub records: Vec<(Stream, usize)>,
    /// Whether a log entry has been queued since the outbox was last flushed.
    pub has_logged: bool,
}

impl Batch {
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.records.clear();
    }
}

/// One outgoing stream. Invariant: `acked <= written <= end`, all of which are offsets in it.
#[derive(Default)]
pub struct Queue {
    id: Option<StreamId>,
    acked: Arc<AtomicU64>,
    written: u64,
    /// The congestion window, beyond which hardly anything has left yet.
    window: u64,
    end: u64,
    /// The bytes after `written`: first `pieces`, and then `tail`.
    pieces: VecDeque<Bytes>,
    tail: Vec<u8>,
    /// The unacknowledged messages, oldest first.
    messages: VecDeque<Message>,
    /// The end of the latest of them with each hash.
    ends: HashMap<u64, u64>,
}

pub struct Message {
    pub length: usize,
    pub since: Instant,
    end: u64,
    hash: Option<u64>,
}

/// Bytes that QUIC drops when they and all before them are acknowledged.
struct Piece<T: AsRef<[u8]>>(T, Arc<AtomicU64>);

impl<T: AsRef<[u8]>> AsRef<[u8]> for Piece<T> {
    fn as_ref(&self) -> &[u8] {
        self.0.as_ref()
    }
}

impl<T: AsRef<[u8]>> Drop for Piece<T> {
    fn drop(&mut self) {
        self.1.fetch_add(self.0.as_ref().len() as u64, Relaxed);
    }
}

impl Queue {
    /// Appends a record, unless an equal one is on its way. Returns whether it was appended.
    ///
    /// `follows` says that the receiver needs it after the record before it. An original that has
    /// left already will then arrive too early, so a short copy is sent.
    pub fn push(&mut self, record: &[u8], follows: bool, now: Instant) -> bool {
        let (length, end) = (record.len(), self.end + record.len() as u64);
        let hash = (length >= TINY || !self.pieces.is_empty()).then(|| xxh3_64(record));
        if let Some(hash) = hash {
            let is_cheap = length < TINY || follows && length <= SHORT;
            let gone = self.acked.load(Relaxed) + if is_cheap { self.window } else { 0 };
            let latest = self.ends.entry(hash).or_default();
            if *latest > gone {
                return false;
            }
            *latest = end;
        }
        self.messages.push_back(Message { length, since: now, end, hash });
        self.end = end;
        for part in record.chunks(PIECE) {
            if self.tail.len() + part.len() > PIECE {
                self.close_tail();
            }
            self.tail.extend_from_slice(part);
        }
        true
    }

    /// Appends the parts of one record without copying them.
    pub fn push_shared(&mut self, record: Vec<Bytes>, now: Instant) {
        self.close_tail();
        let length = record.iter().map(Bytes::len).sum();
        self.end += length as u64;
        self.messages.push_back(Message { length, since: now, end: self.end, hash: None });
        for mut part in record {
            while !part.is_empty() {
                let piece = Piece(part.split_to(PIECE.min(part.len())), Arc::clone(&self.acked));
                self.pieces.push_back(Bytes::from_owner(piece));
            }
        }
    }

    /// Returns the oldest unacknowledged message.
    pub fn oldest(&self) -> Option<&Message> {
        self.messages.front()
    }

    /// Returns the memory that the unacknowledged messages take.
    pub fn bytes(&self) -> usize {
        (self.end - self.acked.load(Relaxed)) as usize + self.messages.len() * size_of::<Message>()
    }

    /// Forgets the acknowledged messages, and returns whether there were any.
    pub fn forget_acked(&mut self) -> bool {
        let (acked, before) = (self.acked.load(Relaxed), self.messages.len());
        while let Some(&Message { end, hash, .. }) = self.oldest().filter(|it| it.end <= acked) {
            self.messages.pop_front();
            if let Some(Entry::Occupied(latest)) = hash.map(|hash| self.ends.entry(hash))
                && *latest.get() == end
            {
                latest.remove();
            }
        }
        self.messages.len() < before
    }

    /// Gives the memory of a past backlog back.
    pub fn shrink(&mut self) {
        const SPARE: usize = 1024;
        if self.messages.is_empty() {
            self.messages.shrink_to(SPARE);
            self.pieces.shrink_to(SPARE);
            self.ends.shrink_to(SPARE);
        }
    }

    /// Gives QUIC as much as it may send while it repairs a loss.
    pub fn write(&mut self, connection: &mut Connection, is_urgent: bool) {
        if self.written == self.end {
            return;
        }
        let Some(id) = self.id.or_else(|| connection.streams().open(Dir::Uni)) else { return };
        self.window = connection.congestion_state().window();
        let mut stream = connection.send_stream(id);
        if self.id.replace(id).is_none() {
            _ = stream.set_priority(is_urgent.into()); // it was just opened
        }
        let limit = self.acked.load(Relaxed) + 3 * self.window + PIECE as u64;
        while self.written < limit.min(self.end) {
            if self.pieces.is_empty() {
                self.close_tail();
            }
            let piece = std::slice::from_mut(&mut self.pieces[0]);
            let Ok(written) = stream.write_chunks(piece) else { return };
            self.written += written.bytes as u64;
            if written.chunks == 0 {
                return;
            }
            self.pieces.pop_front();
        }
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            let piece = Piece(std::mem::take(&mut self.tail), Arc::clone(&self.acked));
            self.pieces.push_back(Bytes::from_owner(piece));
        }
    }
}
