//! Published messages, and signals from one node to the others.

use crate::codec::{Reader, put_bytes};

/// The first byte of a signal. That of a message is 0 or 1.
const SIGNAL: u8 = 2;

/// The content of a [signal](crate::RunWriter::signal), if these bytes of an entry are one.
pub fn decode_signal(bytes: &[u8]) -> Option<&[u8]> {
    bytes.strip_prefix(&[SIGNAL])
}

pub(crate) fn encode_signal(content: &[u8]) -> Vec<u8> {
    [&[SIGNAL], content].concat()
}

/// Which subscribers get a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// Those of `SUBSCRIBE` and `PSUBSCRIBE`.
    Plain,
    /// Those of `SSUBSCRIBE`.
    Sharded,
}

/// A message of `PUBLISH` or `SPUBLISH`, or a keyspace notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message<'a> {
    /// Which subscribers get it.
    pub kind: MessageKind,
    /// The channel's name.
    pub channel: &'a [u8],
    /// The content.
    pub payload: &'a [u8],
}

impl<'a> Message<'a> {
    /// The bytes that stand for the message in a log entry.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(5 + self.channel.len() + self.payload.len());
        out.push((self.kind == MessageKind::Sharded).into());
        put_bytes(&mut out, self.channel);
        out.extend_from_slice(self.payload);
        out
    }

    /// The reverse of [`encode`](Self::encode), or `None` for other bytes.
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let kind = if reader.bool()? { MessageKind::Sharded } else { MessageKind::Plain };
        Some(Message { kind, channel: reader.bytes()?, payload: reader.0 })
    }
}
