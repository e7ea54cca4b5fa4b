//! A large message on its way into a QUIC stream.
//!
//! Its long byte strings stay where the message has them. They are copied a piece at a time, when
//! the stream has room.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::{Buf, Bytes};
use stateright::actor::Id;

use crate::transport::quic::records;

/// The bytes of a record that QUIC has not been given yet.
pub struct LargeRecord {
    parts: VecDeque<Bytes>,
    remaining: usize,
    in_transit: Arc<()>,
}

/// Bytes of a record, which is in transit until all of them are dropped.
pub struct RecordPiece {
    bytes: Vec<u8>,
    _in_transit: Arc<()>,
}

impl LargeRecord {
    /// Frames the message that consists of these parts.
    pub fn new(ids: (Id, Id), message: Vec<Bytes>) -> Self {
        let length = message.iter().map(Bytes::len).sum();
        let header = Bytes::from(records::header_of(ids, length));
        let remaining = header.len() + length;
        let parts = [header].into_iter().chain(message).collect();
        LargeRecord { parts, remaining, in_transit: Arc::default() }
    }

    pub fn remaining(&self) -> usize {
        self.remaining
    }

    /// Returns a reference that lives until QUIC has delivered or lost the whole record.
    pub fn in_transit(&self) -> Weak<()> {
        Arc::downgrade(&self.in_transit)
    }

    /// Takes up to `most` bytes from the front. QUIC searches its pieces for each packet, so it
    /// must not get the many short parts themselves.
    pub fn take(&mut self, most: usize) -> RecordPiece {
        let mut bytes = Vec::with_capacity(most.min(self.remaining));
        while let Some(part) = self.parts.front_mut().filter(|_| bytes.len() < most) {
            let length = part.len().min(most - bytes.len());
            bytes.extend_from_slice(&part[..length]);
            part.advance(length);
            if part.is_empty() {
                self.parts.pop_front();
            }
        }
        self.remaining -= bytes.len();
        RecordPiece { bytes, _in_transit: Arc::clone(&self.in_transit) }
    }
}

impl AsRef<[u8]> for RecordPiece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn the_pieces_are_the_usual_record_and_keep_it_in_transit() {
        static TEXT: &str = "a string that the message shares";
        let (ids, copy) = ((Id::from(300), Id::from(2)), TEXT.to_string());
        let msg = (7, TEXT, &TEXT[..9], &copy, TEXT);
        let mut expected = Vec::new();
        let start = records::begin(&mut expected, ids);
        codec::encode_into(&msg, &mut expected).unwrap();
        records::end(&mut expected, start);
        for size in 1..=expected.len() + 1 {
            let parts = codec::encode_parts(&msg, vec![TEXT.into(), "unused".into()]).unwrap();
            assert_eq!(parts.iter().filter(|it| it.as_ptr() == TEXT.as_ptr()).count(), 2);
            let (mut record, mut pieces) = (LargeRecord::new(ids, parts), Vec::new());
            let in_transit = record.in_transit();
            while record.remaining() > 0 {
                pieces.push(record.take(size));
            }
            drop(record);
            assert!(pieces.iter().map(AsRef::as_ref).eq(expected.chunks(size)));
            while in_transit.strong_count() > 0 {
                pieces.pop().unwrap();
            }
            assert!(pieces.is_empty());
        }
    }
}
