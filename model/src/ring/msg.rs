//! The contents of a ring's [messages](super::Message).

use super::{Ballot, Content, Floors, Span, place};
pub use crate::compat::ring::Msg;
use crate::kv::{self, Op, OpId, Value};
pub use crate::session::{Opened, Return};
use serde::{Deserialize, Serialize};
use std::hash::{Hash, Hasher};

/// A register as it is sent in a fetch or a repair.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Copied {
    /// The register's key.
    pub key: kv::Key,
    /// The ballot that was accepted.
    pub accepted: Ballot,
    /// Whether the sender accepted the content from a proposer, rather than copying it from a
    /// replica.
    pub voted: bool,
    /// The accepted content.
    pub content: Content,
}

/// A summary of a register, for listings and comparisons.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Listed {
    /// The register's key.
    pub key: kv::Key,
    /// The ballot that was accepted.
    pub accepted: Ballot,
    /// Whether the register holds a value, rather than a tombstone.
    pub is_live: bool,
}

/// A range of the hash ring that two replicas compare.
#[derive(Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Slice {
    /// Exclusive lower bound, as position and key; `None` is the start of the ring.
    pub after: Option<(u64, kv::Key)>,
    /// Inclusive upper bound, as position and key; `None` is the end of the ring.
    pub upto: Option<(u64, kv::Key)>,
}

/// A checksum of the keys and accepted ballots of some registers, independent of their order. It
/// detects accidental differences only.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
)]
pub struct Digest {
    /// Number of registers.
    pub count: u64,
    /// Wrapping sum of the registers' hashes.
    pub sum: u64,
}

/// A client's request to its gateway, which answers with a [`Return`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Invoke {
    /// The operation's id, which the client forms from the gateway's incarnation and a free request
    /// slot.
    pub id: OpId,
    /// The operation's key.
    pub key: kv::Key,
    /// The operation or batch.
    pub op: Op,
}

/// A gateway's read request to every replica of a key. The answer is a [`Vote`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Read {
    /// The gateway's epoch.
    pub epoch: u64,
    /// Id of the client's operation.
    pub id: OpId,
    /// The key to read.
    pub key: kv::Key,
}

/// A replica's answer to a [`Read`], with the value that it accepted last.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Vote {
    /// The epoch of the `Read`.
    pub epoch: u64,
    /// Id of the operation that is answered.
    pub id: OpId,
    /// The ballot that the node has accepted.
    pub accepted: Ballot,
    /// Whether the node accepted the value from a proposer. A value copied from another replica
    /// does not count towards a quorum.
    pub voted: bool,
    /// The key's value at this node, if it has one.
    #[serde(with = "kv::held")]
    pub value: Option<Value>,
}

/// A gateway's request to every replica of a key to promise a ballot (Paxos, phase 1). The answer
/// is a [`Promise`] or a [`Refuse`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Prepare {
    /// Id of the client's operation.
    pub id: OpId,
    /// The register's key.
    pub key: kv::Key,
    /// The attempt's ballot.
    pub ballot: Ballot,
}

/// A replica's promise to accept no lower ballot, which outlasts a crash.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Promise {
    /// Id of the operation that is answered.
    pub id: OpId,
    /// The promised ballot.
    pub ballot: Ballot,
    /// The ballot that the node has accepted.
    pub accepted: Ballot,
    /// Whether the node accepted the content from a proposer. A content copied from another replica
    /// does not count towards a quorum.
    pub voted: bool,
    /// The content of the ballot `accepted`.
    pub content: Content,
}

/// A gateway's proposal to every replica of a key, once a quorum has promised (Paxos, phase 2). The
/// answer is an [`Accepted`] or a [`Refuse`].
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Accept {
    /// Id of the client's operation.
    pub id: OpId,
    /// The register's key.
    pub key: kv::Key,
    /// The attempt's ballot.
    pub ballot: Ballot,
    /// The register's proposed content.
    pub content: Content,
    /// A piggybacked `Prepare`: the ballot for the gateway's next write of the key. A node that
    /// accepts the proposal also promises this ballot. See `gateway/rider.rs`.
    pub rider: Option<Ballot>,
}

/// A replica's vote for a proposal. It is saved before it is sent.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Accepted {
    /// Id of the operation that is answered.
    pub id: OpId,
    /// The accepted ballot.
    pub ballot: Ballot,
}

/// A replica's rejection of a [`Prepare`] or an [`Accept`], because of a higher promise.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Refuse {
    /// Id of the operation that is answered.
    pub id: OpId,
    /// The refused ballot.
    pub ballot: Ballot,
    /// The ballot that the replica has promised.
    pub promised: Ballot,
}

/// A tombstone that a node wants to purge, sent to the key's other replicas. A replica that has
/// nothing newer stores it, and answers with a [`Held`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Sweep {
    /// The sender's epoch.
    pub epoch: u64,
    /// The deleted key.
    pub key: kv::Key,
    /// The ballot that the sender has accepted.
    pub ballot: Ballot,
    /// The tombstone.
    pub content: Content,
}

/// A replica's confirmation that it holds the tombstone of a [`Sweep`], or has purged it.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Held {
    /// The epoch of the `Sweep`.
    pub epoch: u64,
    /// The deleted key.
    pub key: kv::Key,
    /// The tombstone's ballot.
    pub ballot: Ballot,
}

/// A new replica's request to each old replica for the next page of a token range. The answer is
/// [`Rows`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Fetch {
    /// The sender's epoch.
    pub epoch: u64,
    /// The range of positions that is fetched.
    pub span: Span,
    /// The position and key after which the page starts, or `None` for the start of `span`.
    pub after: Option<(u64, kv::Key)>,
}

/// A page of the registers in a token range, which an old replica sends to a new replica.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Rows {
    /// The epoch of the `Fetch`.
    pub epoch: u64,
    /// The range of positions that is fetched.
    pub span: Span,
    /// The cursor before this page, copied from the `Fetch`.
    pub after: Option<(u64, kv::Key)>,
    /// The registers, in ascending order of position and key.
    pub rows: Vec<Copied>,
    /// Whether more pages follow.
    pub more: bool,
    /// The ballot and the version that the sender assumes for missing registers.
    pub floors: Floors,
}

/// A client's request to a node for a page of keys in ring order (`node/list.rs`). The answer is a
/// [`Scanned`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Scan {
    /// The epoch of the sender's gateway.
    pub epoch: u64,
    /// A number that the client chooses, to match the answer to this request.
    pub ticket: u64,
    /// The position and key after which the page starts, or `None` for the start of the ring.
    pub after: Option<(u64, kv::Key)>,
    /// Maximum number of registers in the page. The node also has a limit of its own.
    pub limit: u32,
}

/// A node's answer to a [`Scan`], with the keys that it is a replica of in the view's old ring.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Scanned {
    /// The epoch of the `Scan`.
    pub epoch: u64,
    /// The ticket of the `Scan`.
    pub ticket: u64,
    /// The registers, in ascending order of position and key. A key with an expiry time has a
    /// second row: see [`Listed::deadline`].
    pub rows: Vec<Listed>,
    /// The last register scanned, or `None` if the scan reached the end of the ring.
    pub upto: Option<(u64, kv::Key)>,
}

/// An operator's order to a node to join or leave the ring. It holds until the next such order.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Belong {
    /// Whether the node should be a member.
    pub wanted: bool,
}

/// A periodic request to another replica to compare a range of registers (`node/repair.rs`). The
/// answer is a [`Compared`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Compare {
    /// The sender's epoch.
    pub epoch: u64,
    /// The range to compare.
    pub slice: Slice,
    /// Digest of the sender's registers in the range, covering only keys that both nodes replicate.
    pub digest: Digest,
}

/// The answer to a [`Compare`], which lists the sender's registers if they differ.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Compared {
    /// The epoch of the `Compare`.
    pub epoch: u64,
    /// The compared range.
    pub slice: Slice,
    /// The registers of the keys that both nodes replicate, ascending; `None` if the digests match.
    pub rows: Option<Vec<Listed>>,
    /// The last register scanned, or `None` if the scan covered the whole range.
    pub looked: Option<(u64, kv::Key)>,
}

/// A request to another replica for registers that the sender has missed. The answer is [`Copies`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Want {
    /// The sender's epoch.
    pub epoch: u64,
    /// The keys of the missed registers.
    pub keys: Vec<kv::Key>,
    /// The range to compare next, which the answer carries back.
    pub then: Option<Slice>,
}

/// The answer to a [`Want`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Copies {
    /// The epoch of the `Want`.
    pub epoch: u64,
    /// As many of the requested registers as fit into a message.
    pub rows: Vec<Copied>,
    /// The requested keys that did not fit.
    pub rest: Vec<kv::Key>,
    /// The range to compare next, copied from the `Want`.
    pub then: Option<Slice>,
}

/// A gateway's notice to a replica that the replica has missed a write. The released [`Msg`] also
/// uses it for a [`Rewrite`](super::Message::Rewrite).
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Behind {
    /// The sender's epoch.
    pub epoch: u64,
    /// The key to repair or rewrite.
    pub key: kv::Key,
}

/// A node's notice to a gateway that another gateway has superseded its piggybacked ballot, so its
/// cached content may be stale. The notice is only a hint, and is not resent.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Outbid {
    /// The register's key.
    pub key: kv::Key,
    /// The piggybacked ballot that was outbid.
    pub rider: Ballot,
}

impl Hash for Accept {
    /// Hashes all fields, but skips `rider` if it is `None`. Symmetry reduction picks
    /// representative states by hash, so this keeps the field from affecting the state counts of
    /// models that never set it.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Accept { id, key, ballot, content, rider } = self;
        (id, key, ballot, content).hash(hasher);
        if let Some(rider) = rider {
            rider.hash(hasher);
        }
    }
}

impl Digest {
    /// Adds a register's key and accepted ballot to the digest.
    pub fn add(&mut self, row: &Listed) {
        let Ballot { epoch, n, gateway, incarnation } = row.accepted;
        let mut bytes = Vec::with_capacity(row.key.len() + size_of::<[u64; 4]>());
        bytes.extend_from_slice(&row.key);
        for part in [epoch, n, usize::from(gateway) as u64, incarnation.into()] {
            bytes.extend(part.to_be_bytes());
        }
        self.count += 1;
        self.sum = self.sum.wrapping_add(place::position(&bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::hash::DefaultHasher;

    #[test]
    fn proposals_that_differ_have_different_hashes() {
        let id = OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq: 1 };
        let of = |n| Ballot { n, ..Ballot::default() };
        let hashes = [(1, None), (2, None), (1, Some(2)), (1, Some(3))].map(|(n, rider)| {
            let (key, content, mut hasher) = ("k".into(), Content::default(), DefaultHasher::new());
            Accept { id, key, ballot: of(n), content, rider: rider.map(of) }.hash(&mut hasher);
            hasher.finish()
        });
        assert_eq!(BTreeSet::from(hashes).len(), hashes.len());
    }

    #[test]
    fn a_digest_counts_its_registers_in_any_order() {
        let digest = |keys: [&str; 2]| {
            let mut digest = Digest::default();
            for key in keys {
                digest.add(&Listed { key: key.into(), accepted: Ballot::default(), is_live: true });
            }
            digest
        };
        assert_eq!(digest(["a", "b"]).count, 2);
        assert_eq!(digest(["a", "b"]), digest(["b", "a"]));
        assert_ne!(digest(["a", "b"]), digest(["a", "c"]));
    }
}
