//! The wire format of requests, and of the [earlier transport](super::compat).
//!
//! Every datagram begins with a header; all integers are little endian.
//!
//! | bytes | meaning |
//! |---|---|
//! | 4 | `CHRG` |
//! | 1 | version of this layout: [`VERSION`] |
//! | 1 | kind: 1 messages, 2 fragment, 3 ack, 4 greeting, 5 handshake, 6 request, 7 reply, |
//! | | 8 repeat, 9 missing |
//! | 8 | cluster |
//! | 4 | session id; 0 without encryption |
//! | 8 | the sender's datagram counter, used as the nonce |
//! | 16 | authentication tag; without encryption, the CRC-32 of all other bytes, and zeros |
//!
//! The body is [encrypted](super::compat::session). Its plaintext depends on the kind:
//!
//! *Messages*: a sequence of records that fills the rest of the datagram. Each record has a source
//! and a destination (LEB128 varints), a length (2 bytes), and a message of that length in the
//! [`codec`](crate::codec) format.
//!
//! *Fragment*: a part of one message that is too large for a datagram, after these fields:
//!
//! | bytes | meaning |
//! |---|---|
//! | 8, 8 | source and destination of the message |
//! | 8 | nonce: chosen at random each time the sending process starts |
//! | 8 | sequence number of the message since the sending process started |
//! | 4 | length of the whole message |
//! | 4 | CRC-32 of the whole message |
//! | 2 | length of every fragment but the last |
//! | 4 | index of this fragment, from 0 |
//!
//! *Acknowledgement*: its own source and destination, and the message's nonce and number, 8 bytes
//! each; the index of the first missing fragment (4 bytes); then a bitmap of received fragments
//! from that index on, lowest bit first.
//!
//! *Repeat* asks a receiver to deliver a [large](super::large) message again, and *missing* answers
//! that it has no copy. Both have the message's source and destination (8 bytes each) and CRC-32.
//!
//! *Greeting*: the sender's self-description. It is accepted with any cluster id.
//!
//! *Handshake*: not encrypted, but followed by the HMAC-SHA256 of all preceding bytes, under a key
//! derived from the cluster key. Session id, counter and tag are 0, and any cluster id is accepted.
//!
//! | bytes | meaning |
//! |---|---|
//! | 8 | the `Id` of an actor on the sending node |
//! | 4 | key id |
//! | 16 | the sender's boot id |
//! | 8 | challenge; 0 for none |
//! | 16, 8 | response: the challenger's boot id and its challenge; 0 for none |
//!
//! *Request* and *reply*: see [`request`](super::request). The header has the key id instead of the
//! cluster id, and counter 0. A request has a length (2 bytes), the payload and padding; a reply
//! has only its payload. Both end in an unencrypted salt of 16 bytes.

use stateright::actor::Id;

pub(super) const HEADER: usize = 42;
/// Length of the header prefix that is authenticated as associated data.
pub(super) const CLEAR: usize = 14;
/// Size of all headers before a fragment's payload.
pub(super) const FRAGMENT_HEADER: usize = HEADER + 46;
/// The largest payload of a UDP datagram over IPv4.
pub(super) const LARGEST_DATAGRAM: usize = 65_507;
/// Minimum size of every fragment of a message except the last. This bounds the number of fragments
/// per message.
pub(super) const SMALLEST_FRAGMENT: u16 = 128;
/// Maximum length in bytes of an acknowledgement's bitmap of received fragments.
pub(super) const BITMAP: usize = 128;

const MAGIC: [u8; 4] = *b"CHRG";
/// The wire format's version. Nodes of different versions ignore each other.
pub const VERSION: u8 = 6;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Kind {
    Messages = 1,
    Fragment = 2,
    Acknowledgement = 3,
    Greeting = 4,
    Handshake = 5,
    Request = 6,
    Reply = 7,
    Repeat = 8,
    Missing = 9,
}

impl Kind {
    pub fn of(byte: u8) -> Result<Self, Rejection> {
        Ok(match byte {
            1 => Kind::Messages,
            2 => Kind::Fragment,
            3 => Kind::Acknowledgement,
            4 => Kind::Greeting,
            5 => Kind::Handshake,
            6 => Kind::Request,
            7 => Kind::Reply,
            8 => Kind::Repeat,
            9 => Kind::Missing,
            _ => return Err(Rejection::Damaged),
        })
    }
}

/// Why an incoming datagram is rejected.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Rejection {
    /// The datagram belongs to another protocol.
    Foreign,
    /// The datagram has another wire version.
    OtherVersion,
    /// The datagram has another cluster's id.
    OtherCluster,
    /// The datagram is malformed, or has a wrong checksum.
    Damaged,
    /// The datagram uses an unknown key, or lacks the required encryption.
    OtherKey,
    /// The datagram failed authentication.
    Forged,
    /// The datagram belongs to an unknown session.
    NoLink,
    /// The session is unknown, which is expected just after either node has started.
    Late,
    /// The datagram uses an unknown key, but the peer still answers handshakes under a shared key,
    /// as during a key rotation. This is not reported as a peer error.
    RotatingKey,
}

/// A message's source, destination and checksum. Collisions have a chance of one in 4 billion.
pub(super) type Fingerprint = (Id, Id, u32);

/// The parsed header of a datagram.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Header {
    pub kind: Kind,
    pub link: u32,
    pub number: u64,
    pub tag: [u8; 16],
}

/// Writes a header into an empty buffer. [`close`] fills in the encryption fields.
pub(super) fn begin(datagram: &mut Vec<u8>, kind: Kind, cluster: u64) {
    debug_assert!(datagram.is_empty());
    datagram.extend_from_slice(&MAGIC);
    datagram.extend_from_slice(&[VERSION, kind as u8]);
    datagram.extend_from_slice(&cluster.to_le_bytes());
    datagram.resize(HEADER, 0);
}

/// Writes the session id, nonce and authentication tag into the header.
pub(super) fn close(datagram: &mut [u8], link: u32, number: u64, tag: &[u8]) {
    datagram[CLEAR..18].copy_from_slice(&link.to_le_bytes());
    datagram[18..26].copy_from_slice(&number.to_le_bytes());
    datagram[26..HEADER].copy_from_slice(tag);
}

/// Parses the header, without authenticating the datagram.
pub(super) fn header(datagram: &[u8], cluster: u64) -> Result<Header, Rejection> {
    // Check the version before the length, since another version may have a shorter header.
    match datagram.strip_prefix(&MAGIC) {
        Some([VERSION, ..]) => {}
        Some([_, ..]) => return Err(Rejection::OtherVersion),
        _ => return Err(Rejection::Foreign),
    }
    let header: &[u8; HEADER] = datagram.first_chunk().ok_or(Rejection::Foreign)?;
    let kind = Kind::of(header[5])?;
    let mut fields = Fields(&header[6..]);
    let theirs = fields.u64()?;
    if theirs != cluster && !matches!(kind, Kind::Greeting | Kind::Handshake) {
        return Err(Rejection::OtherCluster);
    }
    Ok(Header { kind, link: fields.u32()?, number: fields.u64()?, tag: fields.array()? })
}

/// Returns whether the unauthenticated header claims this kind.
pub(super) fn is_of(kind: Kind, datagram: &[u8]) -> bool {
    datagram.strip_prefix(&MAGIC).is_some_and(|rest| rest.starts_with(&[VERSION, kind as u8]))
}

/// Computes the tag of an unencrypted datagram, which detects damage but not forgery.
pub(super) fn checksum(datagram: &[u8]) -> [u8; 16] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&datagram[..26]);
    hasher.update(&datagram[HEADER..]);
    let mut tag = [0; 16];
    tag[..4].copy_from_slice(&hasher.finalize().to_le_bytes());
    tag
}

/// Writes the header for one message in a datagram. The caller must then append the message, and
/// pass the returned offset to [`end_record`].
pub(super) fn begin_record(datagram: &mut Vec<u8>, src: Id, dst: Id) -> usize {
    variable(datagram, src);
    variable(datagram, dst);
    datagram.extend_from_slice(&[0, 0]);
    datagram.len()
}

/// Writes the length of a record's message, which must be below 64 KiB.
pub(super) fn end_record(datagram: &mut [u8], message: usize) {
    let length = (datagram.len() - message) as u16;
    datagram[message - 2..message].copy_from_slice(&length.to_le_bytes());
}

/// One of the messages packed into a datagram, with its source and destination.
pub(super) struct Record<'a> {
    pub src: Id,
    pub dst: Id,
    pub message: &'a [u8],
}

/// Parses the first record, and returns it with the remaining bytes.
pub(super) fn record(bytes: &[u8]) -> Result<(Record<'_>, &[u8]), Rejection> {
    let mut fields = Fields(bytes);
    let (src, dst, length) = (fields.variable()?, fields.variable()?, fields.u16()?);
    let message = fields.take(usize::from(length))?;
    Ok((Record { src, dst, message }, fields.0))
}

/// The fields of a fragment.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Fragment {
    pub src: Id,
    pub dst: Id,
    pub nonce: u64,
    pub number: u64,
    pub total: u32,
    pub checksum: u32,
    pub size: u16,
    pub index: u32,
}

impl Fragment {
    /// Returns how many fragments the message has.
    pub fn count(&self) -> u32 {
        self.total.div_ceil(u32::from(self.size))
    }

    pub fn write(&self, datagram: &mut Vec<u8>) {
        for word in [id(self.src), id(self.dst), self.nonce, self.number] {
            datagram.extend_from_slice(&word.to_le_bytes());
        }
        datagram.extend_from_slice(&self.total.to_le_bytes());
        datagram.extend_from_slice(&self.checksum.to_le_bytes());
        datagram.extend_from_slice(&self.size.to_le_bytes());
        datagram.extend_from_slice(&self.index.to_le_bytes());
    }

    /// Parses a fragment, and validates its size, index and payload length.
    pub fn read(bytes: &[u8]) -> Result<(Self, &[u8]), Rejection> {
        let mut fields = Fields(bytes);
        let fragment = Self {
            src: fields.id()?,
            dst: fields.id()?,
            nonce: fields.u64()?,
            number: fields.u64()?,
            total: fields.u32()?,
            checksum: fields.u32()?,
            size: fields.u16()?,
            index: fields.u32()?,
        };
        if fragment.size < SMALLEST_FRAGMENT || fragment.index >= fragment.count() {
            return Err(Rejection::Damaged);
        }
        // No overflow: the index is below the count, so the offset is below the total.
        let offset = fragment.index * u32::from(fragment.size);
        let expected = (fragment.total - offset).min(u32::from(fragment.size));
        if fields.0.len() != expected as usize {
            return Err(Rejection::Damaged);
        }
        Ok((fragment, fields.0))
    }
}

/// The fields of an acknowledgement.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Acknowledgement<'a> {
    pub src: Id,
    pub dst: Id,
    pub nonce: u64,
    pub number: u64,
    /// Cumulative acknowledgement: all fragments with an index below this have arrived.
    pub below: u32,
    pub bitmap: &'a [u8],
}

impl<'a> Acknowledgement<'a> {
    pub fn write(&self, datagram: &mut Vec<u8>) {
        for word in [id(self.src), id(self.dst), self.nonce, self.number] {
            datagram.extend_from_slice(&word.to_le_bytes());
        }
        datagram.extend_from_slice(&self.below.to_le_bytes());
        datagram.extend_from_slice(self.bitmap);
    }

    pub fn read(bytes: &'a [u8]) -> Result<Self, Rejection> {
        let mut fields = Fields(bytes);
        let acknowledgement = Self {
            src: fields.id()?,
            dst: fields.id()?,
            nonce: fields.u64()?,
            number: fields.u64()?,
            below: fields.u32()?,
            bitmap: fields.0,
        };
        if acknowledgement.bitmap.len() > BITMAP {
            return Err(Rejection::Damaged);
        }
        Ok(acknowledgement)
    }

    /// Returns whether the fragment with this index is acknowledged.
    pub fn covers(&self, index: u32) -> bool {
        match index.checked_sub(self.below) {
            None => true,
            Some(bit) => {
                (self.bitmap.get(bit as usize / 8)).is_some_and(|byte| byte & (1 << (bit % 8)) != 0)
            }
        }
    }
}

/// Writes a message's source, destination and checksum.
pub(super) fn write_fingerprint(datagram: &mut Vec<u8>, (src, dst, checksum): (Id, Id, u32)) {
    datagram.extend([src, dst].into_iter().flat_map(|it| id(it).to_le_bytes()));
    datagram.extend_from_slice(&checksum.to_le_bytes());
}

/// Parses a message's source, destination and checksum.
pub(super) fn read_fingerprint(bytes: &[u8]) -> Result<(Id, Id, u32), Rejection> {
    let mut fields = Fields(bytes);
    Ok((fields.id()?, fields.id()?, fields.u32()?))
}

/// A handshake message.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) struct Handshake {
    /// An actor of the sending node.
    pub src: Id,
    /// Id of the signing key.
    pub key: u32,
    /// The sender's boot id.
    pub boot_id: u128,
    /// The sender's challenge; 0 for none.
    pub challenge: u64,
    /// The boot id and challenge that this message answers; 0 for none.
    pub answers: (u128, u64),
}

impl Handshake {
    /// Encoded length, without the signature.
    pub const LENGTH: usize = 60;

    pub fn write(&self, datagram: &mut Vec<u8>) {
        datagram.extend_from_slice(&id(self.src).to_le_bytes());
        datagram.extend_from_slice(&self.key.to_le_bytes());
        datagram.extend_from_slice(&self.boot_id.to_le_bytes());
        datagram.extend_from_slice(&self.challenge.to_le_bytes());
        datagram.extend_from_slice(&self.answers.0.to_le_bytes());
        datagram.extend_from_slice(&self.answers.1.to_le_bytes());
    }

    pub fn read(bytes: &[u8]) -> Result<Self, Rejection> {
        let mut fields = Fields(bytes);
        Ok(Self {
            src: fields.id()?,
            key: fields.u32()?,
            boot_id: fields.array().map(u128::from_le_bytes)?,
            challenge: fields.u64()?,
            answers: (fields.array().map(u128::from_le_bytes)?, fields.u64()?),
        })
    }
}

fn id(id: Id) -> u64 {
    usize::from(id) as u64
}

pub(super) fn variable(datagram: &mut Vec<u8>, number: Id) {
    let mut rest = id(number);
    while rest >= 0x80 {
        datagram.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    datagram.push(rest as u8);
}

/// A cursor over the unparsed bytes of a datagram.
pub(super) struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], Rejection> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(Rejection::Damaged)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Rejection> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(Rejection::Damaged)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn u16(&mut self) -> Result<u16, Rejection> {
        self.array().map(u16::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32, Rejection> {
        self.array().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, Rejection> {
        self.array().map(u64::from_le_bytes)
    }

    fn id(&mut self) -> Result<Id, Rejection> {
        let number = usize::try_from(self.u64()?).map_err(|_| Rejection::Damaged)?;
        Ok(Id::from(number))
    }

    pub fn variable(&mut self) -> Result<Id, Rejection> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            if shift == 63 && byte > 1 {
                break;
            }
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                let number = usize::try_from(number).map_err(|_| Rejection::Damaged)?;
                return Ok(Id::from(number));
            }
        }
        Err(Rejection::Damaged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_come_back() {
        let mut datagram = Vec::new();
        begin(&mut datagram, Kind::Messages, 9);
        let ids = [0, 1, 127, 128, 300, usize::MAX].map(Id::from);
        for (n, src) in ids.into_iter().enumerate() {
            let message = begin_record(&mut datagram, src, ids[5 - n]);
            datagram.extend(std::iter::repeat_n(n as u8, n));
            end_record(&mut datagram, message);
        }
        assert_eq!(header(&datagram, 9).unwrap().kind, Kind::Messages);
        let mut rest = &datagram[HEADER..];
        for (n, src) in ids.into_iter().enumerate() {
            let (record, more) = record(rest).unwrap();
            assert_eq!((record.src, record.dst), (src, ids[5 - n]));
            assert_eq!(record.message, vec![n as u8; n]);
            rest = more;
        }
        assert!(rest.is_empty());
        assert_eq!(header(&datagram, 8), Err(Rejection::OtherCluster));
    }

    #[test]
    fn a_header_comes_back_and_greetings_and_calls_may_name_any_cluster() {
        for kind in [Kind::Greeting, Kind::Handshake] {
            let mut datagram = Vec::new();
            begin(&mut datagram, kind, 9);
            close(&mut datagram, 5, 6, &[7; 16]);
            assert_eq!(datagram[..6], [b'C', b'H', b'R', b'G', VERSION, kind as u8]);
            for cluster in [9, 8] {
                let expected = Header { kind, link: 5, number: 6, tag: [7; 16] };
                assert_eq!(header(&datagram, cluster), Ok(expected));
            }
            datagram[4] = 1;
            assert_eq!(header(&datagram, 9), Err(Rejection::OtherVersion));
        }
    }

    #[test]
    fn a_call_comes_back() {
        let (src, boot_id) = (Id::from(3), u128::MAX - 5);
        let handshake =
            Handshake { src, key: 7, boot_id, challenge: 8, answers: (u128::MAX / 3, 9) };
        let mut bytes = Vec::new();
        handshake.write(&mut bytes);
        assert_eq!((bytes.len(), Handshake::read(&bytes)), (Handshake::LENGTH, Ok(handshake)));
        assert_eq!(Handshake::read(&bytes[1..]), Err(Rejection::Damaged));
    }

    #[test]
    fn a_fragment_holds_exactly_what_belongs_there() {
        let fragment = Fragment {
            src: Id::from(1),
            dst: Id::from(2),
            nonce: 3,
            number: 4,
            total: 1000,
            checksum: 5,
            size: 300,
            index: 3,
        };
        let mut bytes = Vec::new();
        fragment.write(&mut bytes);
        bytes.extend_from_slice(&[7; 100]);
        assert_eq!(Fragment::read(&bytes), Ok((fragment, &[7; 100][..])));
        bytes.push(7);
        assert_eq!(Fragment::read(&bytes), Err(Rejection::Damaged));
        for wrong in [
            Fragment { index: 4, ..fragment },
            Fragment { index: u32::MAX, ..fragment },
            Fragment { size: 0, ..fragment },
            Fragment { size: 1, ..fragment },
            Fragment { total: 0, ..fragment },
            Fragment { total: u32::MAX, ..fragment },
        ] {
            bytes.clear();
            wrong.write(&mut bytes);
            bytes.extend_from_slice(&[7; 100]);
            assert_eq!(Fragment::read(&bytes), Err(Rejection::Damaged), "{wrong:?}");
        }
    }
}
