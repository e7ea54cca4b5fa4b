//! Send and receive errors, counted by peer.
//!
//! The global counters do not show which peer is cut off, so errors are also counted for each
//! address in the [`AddressBook`](super::AddressBook). All other addresses share one entry, so that
//! spoofed addresses cannot fill memory.

use std::collections::{HashMap, HashSet};
use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Why a datagram was rejected or could not be sent.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum PeerErrorKind {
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
    /// A message arrived intact, but this program cannot decode it.
    Undecodable,
    /// The datagram's source address differs from the claimed sender's entry in the address book.
    WrongSource,
    /// There is no route to the peer.
    Unreachable,
    /// The operating system denied permission to send.
    Forbidden,
    /// The datagram is too large for the network.
    TooLong,
    /// Sending failed for another reason, such as a full buffer.
    NotTaken,
}

/// Statistics of one kind of error for one peer.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PeerErrors {
    /// The peer's address; `None` for all addresses that are not in the address book.
    pub peer: Option<SocketAddr>,
    /// The kind of error.
    pub trouble: PeerErrorKind,
    /// Number of affected datagrams.
    pub count: u64,
    /// Remote address of the last affected datagram.
    pub last: SocketAddr,
    /// Time since the last error.
    pub ago: Duration,
}

impl PeerErrorKind {
    /// Classifies a send error.
    pub(super) fn of(error: &io::Error) -> Self {
        use io::ErrorKind::{
            AddrNotAvailable, HostUnreachable, NetworkDown, NetworkUnreachable, PermissionDenied,
        };
        const TOO_LONG: i32 = rustix::io::Errno::MSGSIZE.raw_os_error();
        // Sending from a loopback address to a remote one gives `EINVAL`.
        const NO_ROUTE: i32 = rustix::io::Errno::INVAL.raw_os_error();
        match error.kind() {
            HostUnreachable | NetworkDown | NetworkUnreachable | AddrNotAvailable => {
                PeerErrorKind::Unreachable
            }
            PermissionDenied => PeerErrorKind::Forbidden,
            _ if error.raw_os_error() == Some(NO_ROUTE) => PeerErrorKind::Unreachable,
            _ if error.raw_os_error() == Some(TOO_LONG) => PeerErrorKind::TooLong,
            _ => PeerErrorKind::NotTaken,
        }
    }

    /// Returns whether this is an error in sending, as opposed to receiving.
    pub fn is_sending(self) -> bool {
        use PeerErrorKind::{Forbidden, NotTaken, TooLong, Unreachable};
        matches!(self, Unreachable | Forbidden | TooLong | NotTaken)
    }
}

impl Display for PeerErrorKind {
    /// Writes a phrase that completes "N datagrams …".
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PeerErrorKind::Foreign => "come from another program",
            PeerErrorKind::OtherVersion => "have the wire format of another version",
            PeerErrorKind::OtherCluster => "carry another cluster id, or incompatible settings",
            PeerErrorKind::Damaged => "are damaged",
            PeerErrorKind::OtherKey => "are not encrypted with this node's key",
            PeerErrorKind::Forged => "fail authentication",
            PeerErrorKind::NoLink => {
                "belong to a session from before this node restarted, or are forged"
            }
            PeerErrorKind::Undecodable => "contain messages that this version does not know",
            PeerErrorKind::WrongSource => {
                "do not come from the sender's address in this node's cluster file"
            }
            PeerErrorKind::Unreachable => "could not be sent: there is no route",
            PeerErrorKind::Forbidden => "could not be sent: permission denied",
            PeerErrorKind::TooLong => "could not be sent: they are too long for the network",
            PeerErrorKind::NotTaken => "could not be sent: the operating system refused them",
        })
    }
}

/// Error counts by peer and kind of error. All unknown addresses count as a single peer.
#[derive(Default)]
pub(super) struct ErrorTable(Mutex<State>);

#[derive(Default)]
struct State {
    known: HashSet<SocketAddr>,
    entries: HashMap<(Option<SocketAddr>, PeerErrorKind), Entry>,
}

struct Entry {
    count: u64,
    last: SocketAddr,
    at: Instant,
}

impl ErrorTable {
    /// Replaces the set of peers, and clears errors from before an address became a peer.
    pub fn set_peers(&self, peers: impl IntoIterator<Item = SocketAddr>) {
        let mut state = self.lock();
        state.known = peers.into_iter().map(normalize).collect();
        let State { known, entries } = &mut *state;
        entries.retain(|(peer, _), entry| match peer {
            Some(peer) => known.contains(peer),
            None => !known.contains(&normalize(entry.last)),
        });
    }

    /// Counts an error for `peer`. `last` is the datagram's actual remote address.
    pub fn note(&self, peer: SocketAddr, trouble: PeerErrorKind, last: SocketAddr) {
        let mut state = self.lock();
        let peer = Some(normalize(peer)).filter(|peer| state.known.contains(peer));
        let at = Instant::now();
        let entry = state.entries.entry((peer, trouble)).or_insert(Entry { count: 0, last, at });
        (entry.count, entry.last, entry.at) = (entry.count.saturating_add(1), last, at);
    }

    /// Clears these kinds of error for a peer.
    pub fn clear(&self, peer: SocketAddr, troubles: &[PeerErrorKind]) {
        let peer = Some(normalize(peer));
        self.lock().entries.retain(|(of, trouble), _| *of != peer || !troubles.contains(trouble));
    }

    /// Returns all entries, sorted by peer and kind.
    pub fn all(&self) -> Vec<PeerErrors> {
        let state = self.lock();
        let entries = state.entries.iter().map(|((peer, trouble), entry)| PeerErrors {
            peer: *peer,
            trouble: *trouble,
            count: entry.count,
            last: entry.last,
            ago: entry.at.elapsed(),
        });
        let mut all: Vec<_> = entries.collect();
        all.sort_by_key(|entry| (entry.peer.is_none(), entry.peer, entry.trouble));
        all
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Poisoning is ignored, since no update can panic halfway.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Strips the IPv6 flow label and scope, which differ between the two ends.
pub(super) fn normalize(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip(), address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strangers_are_counted_as_one() {
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let troubles = ErrorTable::default();
        troubles.set_peers([at(1), at(2)]);
        for port in 1..=1000 {
            troubles.note(at(port), PeerErrorKind::Foreign, at(port));
        }
        troubles.note(at(1), PeerErrorKind::WrongSource, at(77));
        let reported: Vec<_> = (troubles.all().iter())
            .map(|it| (it.peer, it.trouble, it.count, it.last.port()))
            .collect();
        let expected = [
            (Some(at(1)), PeerErrorKind::Foreign, 1, 1),
            (Some(at(1)), PeerErrorKind::WrongSource, 1, 77),
            (Some(at(2)), PeerErrorKind::Foreign, 1, 2),
            (None, PeerErrorKind::Foreign, 998, 1000),
        ];
        assert_eq!(reported, expected);
        troubles.set_peers([at(2)]);
        assert_eq!(troubles.all().len(), 2, "one that is in the book no more is forgotten");
        troubles.set_peers([at(2), at(1000)]);
        assert_eq!(troubles.all().len(), 1, "and so is what a newcomer sent before it was in it");
    }

    #[test]
    fn what_the_system_says_is_told_apart() {
        use rustix::io::Errno;
        for (errno, trouble) in [
            (Errno::NETUNREACH, PeerErrorKind::Unreachable),
            (Errno::HOSTUNREACH, PeerErrorKind::Unreachable),
            (Errno::INVAL, PeerErrorKind::Unreachable),
            (Errno::PERM, PeerErrorKind::Forbidden),
            (Errno::MSGSIZE, PeerErrorKind::TooLong),
            (Errno::AGAIN, PeerErrorKind::NotTaken),
        ] {
            assert_eq!(PeerErrorKind::of(&io::Error::from(errno)), trouble, "{errno:?}");
            assert!(trouble.is_sending());
        }
    }
}
