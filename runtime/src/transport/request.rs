//! One-off requests from any address. They let a program that has the cluster key query a node
//! without being in the node's address book.
//!
//! A request and its reply are one datagram each, and the node keeps no state. Each datagram has
//! its own encryption key, derived from the cluster key and a random salt. A reply's key also
//! depends on the request's salt, which binds the reply to its request.
//!
//! An attacker can replay a request from any address. So requests must be idempotent, and a reply
//! is never longer than its request.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use super::key::{Key, SessionKey};
use super::wire::{self, HEADER, Kind, LARGEST_DATAGRAM};

/// Maximum length of a reply's payload, small enough for any IPv6 path. Requests are padded to this
/// length, so that a reply is never longer than its request.
pub const LONGEST_REPLY: usize = 1100;

/// Length of the salt at the end of the datagram.
const SALT: usize = 16;

/// Interval at which an unanswered request is retransmitted.
const REPEAT: Duration = Duration::from_millis(200);

/// A request that a node has received: see [`Transport::on_request`](super::Transport::on_request).
#[derive(Debug)]
pub struct Request {
    pub(super) from: SocketAddr,
    key: Key,
    salt: u128,
    bytes: Vec<u8>,
}

impl Request {
    /// Returns the request's payload.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Decrypts a request in place. Returns `None` if it is not valid under any of `keys`.
    pub(super) fn open(keys: &[Key], datagram: &mut [u8], from: SocketAddr) -> Option<Self> {
        let (key, salt, body) = open(keys, Kind::Request, 0, datagram)?;
        let (length, padded) = body.split_first_chunk()?;
        let bytes = padded.get(..usize::from(u16::from_le_bytes(*length)))?.to_vec();
        (body.len() >= LONGEST_REPLY).then(|| Request { from, key: key.clone(), salt, bytes })
    }

    /// Encrypts a reply. Returns `None` if it is too long.
    pub(super) fn reply(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let salt = salt().ok().filter(|_| bytes.len() <= LONGEST_REPLY)?;
        Some(seal(&self.key, Kind::Reply, (salt, self.salt), bytes))
    }
}

/// Sends requests to nodes, each from a socket of its own.
#[derive(Clone, Debug)]
pub struct Requester {
    pub(super) keys: Vec<Key>,
    /// The local IP address to send from; `None` lets the operating system choose.
    pub(super) local: Option<IpAddr>,
}

impl Requester {
    /// Creates a requester for nodes that have any of these keys.
    pub fn new(keys: Vec<Key>) -> Self {
        Requester { keys, local: None }
    }

    /// Sends a request, retransmitting it as needed, and blocks until the reply arrives or
    /// `timeout` expires.
    ///
    /// # Errors
    /// When the request cannot be sent, nothing listens at that port, or no reply arrives in time.
    /// A node with another key does not reply.
    pub fn ask(&self, to: SocketAddr, bytes: &[u8], timeout: Duration) -> io::Result<Vec<u8>> {
        if HEADER + 2 + bytes.len() + SALT > LARGEST_DATAGRAM {
            return Err(io::Error::other("the request does not fit into a datagram"));
        }
        let mut body = [&(bytes.len() as u16).to_le_bytes(), bytes].concat();
        body.resize(body.len().max(LONGEST_REPLY), 0);
        let any =
            if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((self.local.unwrap_or(any), 0))?;
        socket.connect(to)?;
        socket.set_read_timeout(Some(REPEAT))?;
        let (salt, start, mut buffer) = (salt()?, Instant::now(), [0; 2048]);
        let mut sent: Option<Instant> = None;
        while start.elapsed() < timeout {
            if sent.is_none_or(|sent| sent.elapsed() >= REPEAT) {
                for key in &self.keys {
                    socket.send(&seal(key, Kind::Request, (salt, 0), &body))?;
                }
                sent = Some(Instant::now());
            }
            let length = match socket.recv(&mut buffer) {
                Ok(length) => length,
                Err(error) if is_pause(&error) => continue,
                Err(error) => return Err(error),
            };
            if let Some((.., reply)) = open(&self.keys, Kind::Reply, salt, &mut buffer[..length]) {
                return Ok(reply.to_vec());
            }
        }
        Err(ErrorKind::TimedOut.into())
    }
}

fn is_pause(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

fn salt() -> io::Result<u128> {
    let mut salt = [0; SALT];
    getrandom::fill(&mut salt).map_err(io::Error::other)?;
    Ok(u128::from_le_bytes(salt))
}

/// Builds an encrypted datagram. Its header has the key's id instead of the cluster id, which a new
/// node does not know.
fn seal(key: &Key, kind: Kind, (salt, answered): (u128, u128), body: &[u8]) -> Vec<u8> {
    let mut datagram = Vec::with_capacity(HEADER + body.len() + SALT);
    wire::begin(&mut datagram, kind, key.number().into());
    datagram.extend_from_slice(body);
    SessionKey::once(key, salt, answered).seal(&mut datagram, 0);
    datagram.extend_from_slice(&salt.to_le_bytes());
    datagram
}

/// Decrypts a request or reply. Returns the matching key, the salt and the body.
fn open<'k, 'd>(
    keys: &'k [Key],
    kind: Kind,
    answered: u128,
    datagram: &'d mut [u8],
) -> Option<(&'k Key, u128, &'d [u8])> {
    let (datagram, salt) = datagram.split_last_chunk_mut::<SALT>()?;
    let salt = u128::from_le_bytes(*salt);
    let (key, header) = keys
        .iter()
        .find_map(|key| Some((key, wire::header(datagram, key.number().into()).ok()?)))?;
    let cipher = SessionKey::once(key, salt, answered);
    let cipher = Some(cipher).filter(|cipher| (header.kind, header.link) == (kind, cipher.name))?;
    Some((key, salt, cipher.open(&header, datagram)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> Key {
        Key::from_bytes([byte; 32])
    }

    fn request(padded_to: usize) -> Vec<u8> {
        let mut body = b"\x05\0hello".to_vec();
        body.resize(padded_to, 0);
        seal(&key(1), Kind::Request, (7, 0), &body)
    }

    fn opened(keys: &[Key], datagram: &[u8]) -> Option<Request> {
        Request::open(keys, &mut datagram.to_vec(), ([127, 0, 0, 1], 1).into())
    }

    #[test]
    fn a_request_opens_only_whole_and_with_its_key() {
        let datagram = request(LONGEST_REPLY);
        assert_eq!(opened(&[key(2), key(1)], &datagram).unwrap().bytes(), b"hello");
        assert!(!datagram.windows(5).any(|bytes| bytes == b"hello"));
        assert!(opened(&[key(2)], &datagram).is_none() && opened(&[], &datagram).is_none());
        for at in (0..HEADER + 8).chain(datagram.len() - SALT - 1..datagram.len()) {
            let mut changed = datagram.clone();
            changed[at] ^= 1;
            assert!(opened(&[key(1)], &changed).is_none(), "byte {at}");
            assert!(opened(&[key(1)], &datagram[..at]).is_none(), "{at} bytes");
        }
    }

    #[test]
    fn a_reply_answers_one_request_and_is_not_longer() {
        assert!(opened(&[key(1)], &request(LONGEST_REPLY - 1)).is_none());
        let datagram = request(LONGEST_REPLY);
        let asked = opened(&[key(1)], &datagram).unwrap();
        assert_eq!(asked.reply(&[0; LONGEST_REPLY]).unwrap().len(), datagram.len());
        assert!(asked.reply(&[0; LONGEST_REPLY + 1]).is_none());
        let reply = asked.reply(b"yes").unwrap();
        let read = |salt| Some(open(&[key(1)], Kind::Reply, salt, &mut reply.clone())?.2.to_vec());
        assert_eq!((read(7), read(8)), (Some(b"yes".to_vec()), None));
        assert!(opened(&[key(1)], &reply).is_none());
    }
}

#[cfg(test)]
mod golden;
