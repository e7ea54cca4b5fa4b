//! How messages are framed on a stream.
//!
//! A record is a source and a destination (LEB128 varints), a length (4 bytes, little endian), and
//! a message of that length.
//!
//! A QUIC datagram is a kind of the module `wire` (1, 4, 8 or 9) and its body, where kind 1 has one
//! such record. A datagram of 1,160 zeros probes the path, and is ignored.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use bytes::{Buf, Bytes};
use stateright::actor::Id;

use super::io::{Host, Received};
use crate::codec::MAX_LARGE_BYTES;
use crate::transport::counters::add;
use crate::transport::transfers::{Event, Reservation, SHORT, is_slow};
use crate::transport::wire::{self, Fields, Record, Rejection};

const LONGEST_HEADER: usize = 24;

/// Writes a header. The caller appends the message, and passes the returned offset to [`end`].
pub fn begin(bytes: &mut Vec<u8>, (src, dst): (Id, Id)) -> usize {
    wire::variable(bytes, src);
    wire::variable(bytes, dst);
    bytes.extend_from_slice(&[0; 4]);
    bytes.len()
}

/// Writes the length of the message that starts at `message`, which must be below 4 GiB.
pub fn end(bytes: &mut [u8], message: usize) {
    let length = (bytes.len() - message) as u32;
    bytes[message - 4..message].copy_from_slice(&length.to_le_bytes());
}

/// Returns the header for a message of this length, which must be below 4 GiB.
pub fn header_of(ids: (Id, Id), length: usize) -> Vec<u8> {
    let mut header = Vec::new();
    let end = begin(&mut header, ids);
    header[end - 4..].copy_from_slice(&(length as u32).to_le_bytes());
    header
}

/// Parses the first record, and returns it with the remaining bytes.
pub(in crate::transport) fn split(bytes: &[u8]) -> Result<(Record<'_>, &[u8]), Rejection> {
    let mut fields = Fields(bytes);
    let ((src, dst), length) = header(&mut fields)?;
    Ok((Record { src, dst, message: fields.take(length)? }, fields.0))
}

fn header(fields: &mut Fields<'_>) -> Result<((Id, Id), usize), Rejection> {
    Ok(((fields.variable()?, fields.variable()?), fields.u32()? as usize))
}

/// The memory for long messages that have partly arrived, on all of a transport's streams.
pub(super) struct Budget {
    largest: usize,
    free: AtomicUsize,
    mtu: usize,
}

impl Budget {
    pub fn new(largest: usize, held: usize, mtu: usize) -> Arc<Self> {
        Arc::new(Budget { largest, free: held.into(), mtu })
    }

    /// Short messages are free, since each stream has only one partial message.
    fn take(self: &Arc<Self>, length: usize) -> Option<Share> {
        let bytes = if length > SHORT { length } else { 0 };
        self.free.try_update(Relaxed, Relaxed, |free| free.checked_sub(bytes)).ok()?;
        Some(Share(Arc::clone(self), bytes))
    }
}

struct Share(Arc<Budget>, usize);

impl Drop for Share {
    fn drop(&mut self) {
        self.0.free.fetch_add(self.1, Relaxed);
    }
}

/// Cuts one stream into records.
#[derive(Default)]
pub(super) struct Reader {
    /// What has arrived of the current record. A large message has no header here.
    bytes: Vec<u8>,
    /// `None` until that record's header is complete.
    body: Option<Body>,
}

struct Body {
    ids: (Id, Id),
    length: usize,
    missing: usize,
    since: Instant,
    memory: Memory,
}

enum Memory {
    Usual {
        _share: Share,
    },
    Large(Reservation, crc32fast::Hasher),
    /// The message is skipped.
    Refused,
}

impl Reader {
    /// Takes the stream's next bytes.
    ///
    /// # Errors
    /// If a header is malformed. The rest of the stream is then unreadable.
    pub fn feed(
        &mut self,
        mut chunk: Bytes,
        (budget, host, now): (&Arc<Budget>, &dyn Host, Instant),
        emit: &mut dyn FnMut(Received),
    ) -> Result<(), Rejection> {
        while !chunk.is_empty() {
            if self.body.is_none() && self.bytes.is_empty() {
                let mut rest = &chunk[..];
                while let Ok((record, after)) = split(rest)
                    && record.message.len() <= budget.largest
                {
                    rest = after;
                }
                match chunk.len() - rest.len() {
                    0 => {}
                    whole => emit(Received::Records(chunk.split_to(whole))),
                }
            }
            if self.body.is_none() && !chunk.is_empty() {
                self.body = self.read_header(&mut chunk, budget, host, now)?;
            }
            let Some(body) = &mut self.body else { break };
            let part = &chunk[..body.missing.min(chunk.len())];
            if !matches!(body.memory, Memory::Refused) {
                self.bytes.extend_from_slice(part);
            }
            if let Memory::Large(_, checksum) = &mut body.memory {
                checksum.update(part);
            }
            if body.length > budget.largest || is_slow(body.length, body.since, now) {
                host.transfers().note_progress(now);
            }
            body.missing -= part.len();
            chunk.advance(part.len());
            let Some(Body { ids, length, memory, .. }) = self.body.take_if(|it| it.missing == 0)
            else {
                break;
            };
            let bytes = std::mem::take(&mut self.bytes);
            emit(match memory {
                Memory::Usual { .. } => Received::Records(bytes.into()),
                Memory::Large(reservation, checksum) => {
                    let name = (ids.0, ids.1, checksum.finalize());
                    Received::Large(ids, Event::Arrived(name, bytes, reservation))
                }
                Memory::Refused => continue,
            });
            add(&host.counters().large_received, u64::from(length > budget.mtu));
        }
        Ok(())
    }

    /// Returns whether a record has partly arrived.
    pub fn is_waiting(&self) -> bool {
        self.body.is_some()
    }

    /// Takes a header's bytes from `chunk`. Once it is complete, reserves memory for its message.
    fn read_header(
        &mut self,
        chunk: &mut Bytes,
        budget: &Arc<Budget>,
        host: &dyn Host,
        now: Instant,
    ) -> Result<Option<Body>, Rejection> {
        let before = self.bytes.len();
        self.bytes.extend_from_slice(&chunk[..chunk.len().min(LONGEST_HEADER - before)]);
        let mut fields = Fields(&self.bytes);
        let Ok((ids, length)) = header(&mut fields) else {
            return (self.bytes.len() < LONGEST_HEADER).then_some(None).ok_or(Rejection::Damaged);
        };
        let end = self.bytes.len() - fields.0.len();
        chunk.advance(end - before);
        let transfers = host.transfers();
        let memory = if length <= budget.largest {
            self.bytes.truncate(end);
            budget.take(length).map(|_share| Memory::Usual { _share })
        } else if length <= MAX_LARGE_BYTES && transfers.is_enabled.load(Relaxed) {
            self.bytes.clear();
            let reservation = transfers.arrivals.reserve(ids, length);
            reservation.map(|it| Memory::Large(it, crc32fast::Hasher::new()))
        } else {
            None
        };
        let memory = memory.filter(|_| self.bytes.try_reserve_exact(length).is_ok());
        add(&host.counters().fragments_refused, u64::from(memory.is_none()));
        let memory = memory.unwrap_or(Memory::Refused);
        Ok(Some(Body { ids, length, missing: length, since: now, memory }))
    }
}
