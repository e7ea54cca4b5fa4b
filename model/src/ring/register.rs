//! Registers, which hold one key at one node, with their ballots and contents.

use super::gateway;
use crate::kv::{OpId, Outcome, Value};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;

/// Default number of recent operations that a register remembers, to recognize retries.
pub const RECENT: usize = 16;

/// Maximum size in bytes of a register content that a gateway caches to skip its next `Prepare`.
pub(super) const RIDER_BYTES: usize = 4096;

/// A Paxos ballot, which identifies one attempt to change a register. Ballots are ordered by epoch
/// first, so no promise or message from an earlier epoch outranks a ballot of a later epoch.
///
/// Invariant: no two attempts of any operations share a ballot: `n` grows with each ballot that one
/// incarnation of a gateway uses or piggybacks.
#[derive(Clone, Copy, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ballot {
    /// Epoch of the gateway's view.
    pub epoch: u64,
    /// The gateway's ballot counter, kept above the highest counter that the gateway has seen.
    pub n: u64,
    /// The proposing gateway, which breaks ties.
    pub gateway: Id,
    /// The gateway's restart counter, so that no ballot is reused after a restart.
    pub incarnation: u32,
}

/// The replicated state of one key, on which its replicas reach consensus.
#[derive(Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Content {
    /// The number of writes so far. After the key is purged, it continues from `Floors::version`.
    pub version: u64,
    /// The key's value, or `None` if it is absent.
    #[serde(with = "crate::kv::held")]
    pub value: Option<Value>,
    /// The latest writes with their outcomes, oldest first. Invariant: their ids differ, and their
    /// number is at most the cluster's `recent`. It comes last, so that reads can skip it.
    pub recent: Vec<(OpId, Outcome)>,
}

/// An acceptor's state for one key.
///
/// Invariants: `promised >= accepted`, and neither decreases while the node serves the key; two
/// registers of a key that accepted the same ballot have equal contents.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Register {
    /// The highest ballot that the node has promised: it accepts no lower one.
    pub promised: Ballot,
    /// The ballot in which `content` was accepted, or the lowest ballot if nothing was accepted.
    pub accepted: Ballot,
    /// Whether the node accepted `content` from a proposer, rather than copying it from a replica.
    pub voted: bool,
    /// The content of the ballot `accepted`.
    pub content: Content,
}

/// The ballot and the version that a node assumes for keys without a register. They stand in for
/// purged tombstones.
///
/// Invariant: neither decreases.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
)]
pub struct Floors {
    /// The ballot that a missing register is assumed to have promised. It is at least the ballot of
    /// every purged tombstone.
    pub ballot: Ballot,
    /// The version assumed for a missing register. It exceeds that of every purged tombstone by at
    /// least the number of operations that a register remembers.
    pub version: u64,
}

impl Default for Ballot {
    /// Returns a ballot below every ballot in use.
    fn default() -> Self {
        Ballot { epoch: 0, n: 0, gateway: Id::from(0), incarnation: 0 }
    }
}

impl std::fmt::Debug for Ballot {
    /// Prints `epoch:n@gateway.incarnation`, short enough for sequence diagrams.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Ballot { epoch, n, gateway, incarnation } = self;
        write!(f, "{epoch}:{n}@{}.{incarnation}", usize::from(*gateway))
    }
}

impl Content {
    /// Returns an operation's outcome, if it is among the recent ones.
    pub fn outcome(&self, id: &OpId) -> Option<&Outcome> {
        self.recent.iter().find(|(recent, _)| recent == id).map(|(_, outcome)| outcome)
    }

    /// Returns the approximate size in bytes.
    pub fn bytes(&self) -> usize {
        let outcome = |(_, outcome): &(OpId, Outcome)| match outcome {
            Outcome::Value(value) => 32 + value.len(),
            Outcome::Done | Outcome::Number(_) | Outcome::Refused(_) | Outcome::Unknown => 32,
        };
        self.value.as_ref().map_or(0, Value::weight)
            + self.recent.iter().map(outcome).sum::<usize>()
    }

    /// Tells whether a gateway should piggyback its next ballot when it proposes this content.
    /// `gateway/rider.rs` gives the reasons.
    pub(super) fn takes_rider(&self, gateway: Id) -> bool {
        self.value.is_some()
            && self.recent.iter().all(|(id, _)| id.gateway == gateway)
            && self.bytes() <= RIDER_BYTES
    }

    /// Returns the content after one more write, remembering the last `keep` operations.
    pub fn after(&self, value: Option<Value>, id: OpId, outcome: Outcome, keep: usize) -> Content {
        let forgotten = (self.recent.len() + 1).saturating_sub(keep);
        let recent = self.recent.iter().cloned().chain([(id, outcome)]).skip(forgotten).collect();
        Content { version: self.version + 1, value, recent }
    }
}

impl Ballot {
    /// Returns the Paxos round number: `n` without the jumps that gateways make after a refusal. A
    /// piggybacked ballot counts as a round.
    pub fn round(self) -> u64 {
        self.n % gateway::STRIDE
    }
}

impl Register {
    /// Returns the empty register that a node assumes for a missing key, with the promised ballot
    /// and the version from `floors`.
    pub fn missing(floors: &Floors) -> Self {
        Register {
            promised: floors.ballot,
            accepted: Ballot::default(),
            voted: true,
            content: Content { version: floors.version, ..Content::default() },
        }
    }

    /// Returns another gateway's piggybacked ballot that a promise of `ballot` would supersede. A
    /// register does not record how its promise arrived, so this may be the ballot of an ordinary
    /// `Prepare`, whose gateway ignores the resulting `Outbid` message.
    pub(super) fn outbid_by(&self, ballot: Ballot) -> Option<Ballot> {
        let Register { promised, accepted, content, .. } = self;
        let is_rider = promised > accepted && content.takes_rider(promised.gateway);
        (is_rider && promised.gateway != ballot.gateway).then_some(*promised)
    }

    /// Tells whether the register has accepted a content without a value.
    pub fn is_tombstone(&self) -> bool {
        self.accepted > Ballot::default() && self.content.value.is_none()
    }
}

impl Floors {
    /// Raises the ballot and the version to at least those of `other`.
    pub fn raise(&mut self, other: &Floors) {
        self.ballot = self.ballot.max(other.ballot);
        self.version = self.version.max(other.version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_outranks_every_ballot_before_it() {
        let ballot = |epoch, n, gateway: usize, incarnation| Ballot {
            epoch,
            n,
            gateway: Id::from(gateway),
            incarnation,
        };
        let ordered = [
            Ballot::default(),
            ballot(1, 1, 1, 2),
            ballot(1, 1, 2, 1),
            ballot(1, 2, 0, 1),
            ballot(2, 1, 0, 1),
        ];
        assert!(ordered.is_sorted_by(|one, other| one < other));
    }

    #[test]
    fn a_round_counts_attempts_whatever_leaps_there_were() {
        let of = |n| Ballot { n, ..Ballot::default() }.round();
        assert_eq!([of(1), of(2), of(gateway::STRIDE + 3)], [1, 2, 3]);
    }

    #[test]
    fn a_content_remembers_the_last_operations() {
        let id = |seq| OpId { gateway: Id::from(1), incarnation: 1, lane: 0, seq };
        let step = |content: Content, seq| content.after(None, id(seq), Outcome::Done, 2);
        let content = (1..=3).fold(Content::default(), step);
        assert_eq!(content.version, 3);
        assert_eq!(content.outcome(&id(1)), None);
        assert_eq!(content.outcome(&id(2)), Some(&Outcome::Done));
    }
}
